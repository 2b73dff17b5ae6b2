package migrate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/slurm"
	"muster/slurm/slurmconf"
)

// converter translates a parameter, or an item of its list, into cluster.toml keys and notes.
type converter func(m *migration, p slurmconf.Param)

// rule assigns a converter to parameters or list items.
type rule struct {
	names   string // separated by spaces; a name that ends in * matches by prefix
	convert converter
}

// findRule returns the converter of the first rule that matches name, ignoring case, or nil.
func findRule(rules []rule, name string) converter {
	name = strings.ToLower(name)
	for _, r := range rules {
		for pattern := range strings.FieldsSeq(strings.ToLower(r.names)) {
			prefix, isPrefix := strings.CutSuffix(pattern, "*")
			if pattern == name || isPrefix && strings.HasPrefix(name, prefix) {
				return r.convert
			}
		}
	}
	return nil
}

// eachItem returns a converter that applies rules to the items of a comma-separated list. An item
// of the form NAME=VALUE is matched by its name.
func eachItem(rules []rule) converter {
	return func(m *migration, p slurmconf.Param) {
		for _, item := range listItems(p) {
			name, _, _ := strings.Cut(item, "=")
			convert := findRule(rules, name)
			switch {
			case convert != nil:
				convert(m, p.WithValue(item))
			case !isNone(item):
				m.noteLost(p.WithValue(name), "not imported: Slurm 26.05 does not document this value; check its spelling")
			}
		}
	}
}

// byPlugin returns a converter that applies rules to plugin names such as sched/backfill. The rules
// name the part after the slash.
func byPlugin(rules []rule) converter {
	return func(m *migration, p slurmconf.Param) {
		for _, item := range p.List() {
			convert := findRule(rules, pluginName(item))
			switch {
			case isNone(item):
				m.noteUnneeded(p.WithValue(item), reasonOff)
			case convert != nil:
				convert(m, p.WithValue(item))
			default:
				m.noteLost(p.WithValue(item), "Muster has no such plugin")
			}
		}
	}
}

// listItems returns the items of a list. It tolerates NAME==LIST, as Slurm does by searching lists
// for substrings.
func listItems(p slurmconf.Param) []string {
	items := p.WithValue(strings.TrimPrefix(p.Value, "=")).List()
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}

// hasItem reports whether a list contains any of the given items, ignoring case.
func hasItem(p slurmconf.Param, items ...string) bool {
	return slices.ContainsFunc(listItems(p), func(item string) bool {
		return slices.ContainsFunc(items, func(want string) bool { return strings.EqualFold(item, want) })
	})
}

// itemValue returns the value of a list item of the form NAME=VALUE.
func itemValue(p slurmconf.Param) string {
	_, value, _ := strings.Cut(p.Value, "=")
	return value
}

// pluginName returns the lowercase name of a plugin without its type: cgroup for task/cgroup.
func pluginName(plugin string) string {
	return strings.ToLower(plugin[strings.LastIndex(plugin, "/")+1:])
}

// isNone reports whether a value disables a feature, as 0, none and jobcomp/none do.
func isNone(value string) bool {
	value = strings.ToLower(value)
	return slices.Contains([]string{"", "0", "no", "false", "none"}, value) || strings.HasSuffix(value, "/none")
}

const (
	reasonOff     = "the feature is off"
	reasonBuiltIn = "Muster always behaves this way"
)

// skip is the converter of parameters that an import method handles, and of values that select
// Muster's own behavior.
func skip(*migration, slurmconf.Param) {}

// noting returns a converter that only records a note.
func noting(kind Kind, reason string) converter {
	return func(m *migration, p slurmconf.Param) { m.note(kind, p, reason) }
}

func unneeded(reason string) converter { return noting(Unneeded, reason) }

// changed returns a converter that reports a behavior change, unless the value disables the feature.
func changed(reason string) converter { return unlessOff(noting(Changed, reason)) }

// notEnforced is like changed for a restriction.
func notEnforced(reason string) converter { return unlessOff(noting(NotEnforced, reason)) }

func unlessOff(convert converter) converter {
	return func(m *migration, p slurmconf.Param) {
		if isNone(p.Value) {
			m.noteUnneeded(p, reasonOff)
			return
		}
		convert(m, p)
	}
}

// fixedAt returns a converter for a setting that has the given fixed value in Muster.
func fixedAt(value, reason string) converter {
	return func(m *migration, p slurmconf.Param) {
		given := p.Value
		if strings.Contains(given, "=") {
			given = itemValue(p)
		}
		if strings.EqualFold(given, value) {
			m.noteUnneeded(p, reasonBuiltIn)
			return
		}
		m.noteLost(p, reason)
	}
}

// setting returns a converter that sets a key to a fixed value.
func setting(section, key, literal string) converter {
	return func(m *migration, _ slurmconf.Param) { m.section(section).set(key, literal) }
}

// The following constructors return converters that reformat a value and store it under the given
// section and key.

func asString(section, key string) converter {
	return func(m *migration, p slurmconf.Param) { m.trySet(p, section, key, stringLiteral(p.Value)) }
}

func asBool(section, key string) converter {
	return func(m *migration, p slurmconf.Param) {
		n, _ := p.Uint()
		m.section(section).setBool(key, p.Bool() || n > 0)
	}
}

// asInt converts a number. UNLIMITED leaves the key at its default.
func asInt(section, key string) converter {
	return func(m *migration, p slurmconf.Param) {
		if n, ok := m.parseNumber(p); ok && n != slurmconf.Infinite {
			m.trySet(p, section, key, strconv.FormatUint(n, 10))
		}
	}
}

// forever stands for an infinite time in keys that have no such value.
const forever = "365d"

func asSeconds(section, key string) converter {
	return func(m *migration, p slurmconf.Param) {
		n, ok := m.parseNumber(p)
		switch {
		case ok && n == slurmconf.Infinite:
			m.trySet(p, section, key, stringLiteral(forever))
		case ok:
			m.trySet(p, section, key, secondsLiteral(n))
		}
	}
}

// asDuration converts a value in time limit format, where a bare number means minutes. It rounds up
// to a multiple of unit seconds, and writes an infinite value as ifInfinite.
func asDuration(section, key string, unit uint64, ifInfinite string) converter {
	return func(m *migration, p slurmconf.Param) {
		n, err := slurm.ParseSeconds(p.Value)
		switch {
		case err != nil:
			m.noteLost(p, "not imported: invalid duration")
		case n > 1<<31:
			m.trySet(p, section, key, stringLiteral(ifInfinite))
		default:
			m.trySet(p, section, key, secondsLiteral((uint64(n)+unit-1)/unit*unit))
		}
	}
}

// secondsLiteral returns a time as a TOML string. Whole days are written as such.
func secondsLiteral(n uint64) string {
	const day = 24 * 60 * 60
	if n > 0 && n%day == 0 {
		return fmt.Sprintf(`"%dd"`, n/day)
	}
	return fmt.Sprintf(`"%ds"`, n)
}

// parseNumber is like p.Uint, but records a note if the value is not a number.
func (m *migration) parseNumber(p slurmconf.Param) (uint64, bool) {
	n, ok := p.Uint()
	if !ok {
		m.noteLost(p, "not imported: invalid number")
	}
	return n, ok
}
