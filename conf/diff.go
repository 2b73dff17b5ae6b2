package conf

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strings"

	"muster/internal/hostlist"
)

// Change is one difference between two cluster files.
type Change struct {
	Table string // TOML table, such as "node" or "timers"; "" for top-level keys
	Names string // entry in an array of tables (a name or hostlist), else ""
	Key   string // "" if the whole entry was added or removed
	Old   string // "" if added
	New   string // "" if removed
}

// IsCleared reports whether the change leaves its key without a value.
func (c Change) IsCleared() bool { return c.New == none }

// String formats the change as one line starting with + (added), - (removed) or ~ (modified).
func (c Change) String() string {
	where := strings.TrimSpace(c.Table + " " + c.Names)
	switch {
	case c.Key != "" && where == "":
		return fmt.Sprintf("~ %s: %s -> %s", c.Key, c.Old, c.New)
	case c.Key != "":
		return fmt.Sprintf("~ %s: %s: %s -> %s", where, c.Key, c.Old, c.New)
	case c.Old == "":
		return fmt.Sprintf("+ %s: %s", where, c.New)
	}
	return "- " + where
}

// Diff returns the differences between two cluster files in the order of the reference page. Comments, key order and
// equivalent spellings of a value are ignored.
func Diff(before, after *File) []Change {
	var out []Change
	for _, t := range tables {
		for i, next := range after.settings {
			switch k, old := next.key, before.settings[i]; {
			case !k.isTableArray() || k.table != "": // the entries of nested arrays have no names to match them by
				if k.table == t.name {
					out = append(out, diffSettings(k.table, "", []setting{old}, []setting{next})...)
				}
			case k.name != t.name:
			case k.name == "node":
				out = append(out, diffNodes(nodeTables(before, old), nodeTables(after, next))...)
			case k.name == "partition" && before.implicitPartition != nil && after.implicitPartition != nil:
				out = append(out, diffSettings(k.name, implicitPartitionName, before.implicitPartition, after.implicitPartition)...)
			default:
				out = append(out, diffList(k.name, namedTables(old), namedTables(next))...)
			}
		}
	}
	return out
}

// setting is the value of a key in one file, formatted for display.
type setting struct {
	key       *key
	value     string
	entries   [][]setting // of an array of tables
	stated    any         // the TOML value; nil if the file omits the key
	isAssumed bool        // the value is the recommended default
}

// findSetting returns the setting of a key that list is known to have.
func findSetting(list []setting, path string) *setting {
	return &list[slices.IndexFunc(list, func(s setting) bool { return s.key.path() == path })]
}

func (s setting) text() string {
	var entries []string
	for _, entry := range s.entries {
		entries = append(entries, "{"+formatSettings(entry)+"}")
	}
	return cmp.Or(strings.Join(entries, ", "), s.value)
}

// namedTable is one entry of an array of tables.
type namedTable struct {
	name     string
	settings []setting
}

// namedTables returns the entries of an array of tables, whose first key must be the name.
// Switch and block names are unique only within a topology, which is their second key.
func namedTables(array setting) []namedTable {
	var out []namedTable
	for _, entry := range array.entries {
		name := entry[0].value
		if array.key.name == "switch" || array.key.name == "block" {
			name += " of topology " + entry[1].value
		}
		out = append(out, namedTable{name, entry[1:]})
	}
	return out
}

// nodeTables returns one entry per node, with the settings of its [[node]] table.
func nodeTables(f *File, array setting) []namedTable {
	daemons := make(map[string]Daemon, len(f.Nodes))
	for _, d := range f.Nodes {
		daemons[d.Name] = d
	}
	out := make([]namedTable, 0, len(f.Nodes))
	for i, entry := range array.entries {
		names, _ := hostlist.Expand(f.schema.Nodes[i].Names) // validated during parsing
		for _, name := range names {
			d := daemons[name]
			settings := slices.Clone(entry[1:])
			for k := range settings {
				switch settings[k].key.name {
				case "addresses":
					settings[k].value = formatValue(d.Addresses)
					if slices.Equal(d.Addresses, []string{name}) {
						settings[k].value = none
					}
				case "port":
					settings[k].value = formatValue(d.Port)
				}
			}
			out = append(out, namedTable{name, settings})
		}
	}
	return out
}

// diffNodes compares the nodes, merging identical changes into one with a hostlist.
func diffNodes(before, after []namedTable) []Change {
	var out []Change
	group := map[Change][]string{}
	for _, c := range diffList("node", before, after) {
		name := c.Names
		c.Names = ""
		if group[c] == nil {
			out = append(out, c)
		}
		group[c] = append(group[c], name)
	}
	for i, c := range out {
		out[i].Names = hostlist.Compress(group[c])
	}
	return out
}

func diffList(table string, before, after []namedTable) []Change {
	var out []Change
	byName := make(map[string]*namedTable, len(before))
	for i := range before {
		byName[before[i].name] = &before[i]
	}
	for _, n := range after {
		old := byName[n.name]
		if old == nil {
			out = append(out, Change{Table: table, Names: n.name, New: formatSettings(n.settings)})
			continue
		}
		delete(byName, n.name)
		out = append(out, diffSettings(table, n.name, old.settings, n.settings)...)
	}
	for _, n := range before {
		if byName[n.name] != nil {
			out = append(out, Change{Table: table, Names: n.name, Old: formatSettings(n.settings)})
		}
	}
	return out
}

func diffSettings(table, name string, before, after []setting) []Change {
	var out []Change
	for i := range after {
		if old, next := before[i].text(), after[i].text(); old != next && !(after[i].key.name == "state" && strings.EqualFold(old, next)) {
			out = append(out, Change{Table: table, Names: name, Key: after[i].key.name, Old: old, New: next})
		}
	}
	return out
}

// formatSettings formats the settings that have non-zero values.
func formatSettings(list []setting) string {
	var parts []string
	for _, s := range list {
		if s.value != none && s.value != "0" && s.value != "false" && (s.key.name != "state" || s.value != "UNKNOWN") {
			parts = append(parts, s.key.name+" = "+s.value)
		}
	}
	return strings.Join(parts, ", ")
}

// none is displayed for an unset value.
const none = "(none)"

// formatValue formats a value for display.
func formatValue(value any) string {
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.String, reflect.Slice, reflect.Map:
		if v.Len() == 0 {
			return none
		}
	}
	if text, ok := value.(string); ok && strings.Contains(text, "\n") { // such as a script
		return fmt.Sprintf("(%d bytes, checksum %08x)", len(text), crc32.ChecksumIEEE([]byte(text)))
	}
	return fmt.Sprint(value)
}
