package conf

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"

	"muster/conf/settings"
	"muster/internal/naming"
	"muster/internal/version"
	"muster/internal/wire"
)

// maxProblems bounds the error about a file, which may be no cluster file at all.
const maxProblems = 1000

// decoder stores parsed TOML values in the schema and collects problems with them.
type decoder struct {
	lines    lineIndex
	problems []Problem
	need     wire.Need // of the keys so far
	defaults settings.Defaults
	assumed  map[string]assumption // by path
	names    []Name
	stated   map[string]bool // by path: whether the file gives the key another value than a default
}

func (d *decoder) noteStated(path string, differsFromDefaults bool) {
	if d.stated == nil {
		d.stated = map[string]bool{}
	}
	d.stated[path] = differsFromDefaults
}

// isStated reports whether the file has the key at path.
func (d *decoder) isStated(path string) bool {
	_, ok := d.stated[path]
	return ok
}

// fail records a problem at a key path such as "node#0.names".
func (d *decoder) fail(path, format string, args ...any) {
	if len(d.problems) < maxProblems {
		d.problems = append(d.problems, Problem{d.lines.lookup(path), fmt.Sprintf(format, args...)})
	}
}

// hasFailed reports whether the line of a key path has a problem.
func (d *decoder) hasFailed(path string) bool {
	return slices.ContainsFunc(d.problems, func(p Problem) bool { return p.Line == d.lines.lookup(path) })
}

// decodeTable fills the struct that into points to with the values in raw, or else with its defaults. It returns the
// setting of every key.
func (d *decoder) decodeTable(path string, raw map[string]any, into any) []setting {
	v := reflect.ValueOf(into).Elem()
	keys := keysOf(v.Type())
	return d.decodeKeys(path, raw, keys, namesByTable(keys), v)
}

func (d *decoder) decodeKeys(path string, raw map[string]any, keys []key, known map[string][]string, into reflect.Value) []setting {
	written := map[string]any{}
	d.flatten(path, "", raw, written, known)
	out := make([]setting, len(keys))
	for i := range keys {
		k := &keys[i]
		at := joinPath(path, k.path())
		field := into.FieldByIndex(k.Index)
		out[i] = setting{key: k, value: none}
		if value := k.tagValue("default"); value != nil {
			out[i].value = d.decodeValue(at, k, value, field)
			if k.tags["since"] != "" { // or no file could be applied before the upgrade is finalized
				field.SetZero()
			}
		}
		value, isWritten := written[at]
		if !isWritten {
			d.assume(at, &out[i], field)
			continue
		}
		out[i].stated = value
		if kind := k.tags["names"]; kind != "" {
			value = d.decodeNames(at, k, naming.Kind(kind), value)
		}
		since, _ := strconv.Atoi(k.tags["since"]) // 0 if it is missing
		if version.Cluster(since) > d.need.Version {
			d.need = wire.Need{Version: version.Cluster(since), Field: "the key " + k.name + inTableSuffix(cmp.Or(path, k.table))}
		}
		if k.isTableArray() {
			out[i].entries = d.decodeTableArray(at, k, value, field)
		} else {
			byDefault := out[i].value
			out[i].value = d.decodeValue(at, k, value, field)
			isRecommended := k.isRecommended() && out[i].value == formatValue(k.tagValue("recommended"))
			d.noteStated(at, out[i].value != byDefault && !isRecommended && !(byDefault == none && isEmpty(field)))
		}
	}
	return out
}

// isEmpty reports whether a field has its zero value, or is a list or table without entries.
func isEmpty(field reflect.Value) bool {
	return field.IsZero() || (field.Kind() == reflect.Slice || field.Kind() == reflect.Map) && field.Len() == 0
}

// namesByTable returns the names of the keys and tables that a table with the given keys may contain, under "", and those of
// each table within it.
func namesByTable(keys []key) map[string][]string {
	names := map[string][]string{}
	for i := range keys {
		for at := keys[i].path(); at != ""; {
			table, name := splitPath(at)
			if !slices.Contains(names[table], name) {
				names[table] = append(names[table], name)
			}
			at = table
		}
	}
	return names
}

// flatten adds the values of a table and of the tables within it to byPath, and reports the keys that are not known.
// inner is the table's key in known.
func (d *decoder) flatten(path, inner string, raw, byPath map[string]any, known map[string][]string) {
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		at := joinPath(path, name)
		table, isTable := raw[name].(map[string]any)
		switch {
		case !slices.Contains(known[inner], name):
			d.fail(at, "unknown key %s%s%s", name, inTableSuffix(path), suggestKey(name, known[inner]))
		case known[joinPath(inner, name)] == nil:
			byPath[at] = raw[name]
		case isTable:
			d.flatten(at, joinPath(inner, name), table, byPath, known)
		default:
			d.fail(at, "%s is a table: write [%s] and its keys below it", name, at)
		}
	}
}

// decodeValue stores a TOML value in field, and returns it as Diff shows it.
func (d *decoder) decodeValue(path string, k *key, raw any, field reflect.Value) string {
	switch {
	case k.isList():
		return d.decodeList(path, k, raw, field)
	case field.Kind() == reflect.Map:
		d.decodeStringMap(path, k.name, raw, field)
		return formatValue(raw)
	}
	value, err := k.parse(raw)
	if err != nil {
		d.fail(path, "%s: %v", k.name, err)
		if text, ok := raw.(string); ok && field.Kind() == reflect.String {
			field.SetString(text) // or other keys that need this one would be reported too
		}
		return formatValue(raw)
	}
	if field.Kind() == reflect.Pointer && value.Kind() != reflect.Pointer { // optional value
		field.Set(reflect.New(field.Type().Elem()))
		field = field.Elem()
	}
	if value.CanUint() && field.OverflowUint(value.Uint()) {
		d.fail(path, "%s: %s is too large", k.name, describe(raw))
		return formatValue(raw)
	}
	field.Set(value.Convert(field.Type()))
	if k.syntax.format != nil {
		return k.syntax.format(value.Interface())
	}
	return formatValue(raw)
}

// decodeList is decodeValue for a list of strings.
func (d *decoder) decodeList(path string, k *key, raw any, field reflect.Value) string {
	field.SetZero()
	if len(asList(raw)) == 0 && k.Tag.Get("empty") == "true" { // it differs from an omitted key
		field.Set(reflect.MakeSlice(field.Type(), 0, 0))
		return "[]"
	}
	for _, item := range asList(raw) {
		if _, ok := item.(string); !ok {
			d.fail(path, "%s: want a list of strings, got %s", k.name, describe(item))
			break
		}
		if value, err := k.parse(item); err != nil {
			d.fail(path, "%s: %v", k.name, err)
		} else {
			field.Set(reflect.Append(field, value.Convert(field.Type().Elem())))
		}
	}
	return formatValue(asList(raw))
}

// decodeStringMap fills a map[string]string field from a TOML table.
func (d *decoder) decodeStringMap(path, key string, raw any, field reflect.Value) {
	table, ok := raw.(map[string]any)
	if !ok {
		d.fail(path, "%s: want a table of strings, got %s", key, describe(raw))
		return
	}
	out := map[string]string{}
	for _, k := range slices.Sorted(maps.Keys(table)) {
		text, ok := table[k].(string)
		if !ok {
			d.fail(joinPath(path, k), "%s: want a string, got %s", k, describe(table[k]))
			continue
		}
		out[k] = text
	}
	field.Set(reflect.ValueOf(out))
}

// decodeTableArray fills a slice of structs from a TOML array of tables, and returns the settings of each.
func (d *decoder) decodeTableArray(path string, k *key, raw any, field reflect.Value) [][]setting {
	list, ok := raw.([]map[string]any)
	if !ok {
		d.fail(path, "%s is a list of tables: write [[%s]] and its keys below it", k.name, path)
	}
	keys := keysOf(k.Type.Elem())
	field.Set(reflect.MakeSlice(k.Type, len(list), len(list)))
	known := namesByTable(keys)
	var entries [][]setting
	for i, table := range list {
		entries = append(entries, d.decodeKeys(tablePath(path, i), table, keys, known, field.Index(i)))
	}
	return entries
}

// describe formats a TOML value for an error message.
func describe(raw any) string {
	switch v := raw.(type) {
	case string:
		return strconv.Quote(v)
	case map[string]any:
		return "a table"
	case []any, []map[string]any:
		return "a list"
	default:
		return fmt.Sprint(v)
	}
}

func inTableSuffix(path string) string {
	if path == "" {
		return ""
	}
	return " in " + tableName(path)
}
