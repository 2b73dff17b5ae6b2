package conf

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"muster/internal/version"
	"muster/internal/wire"
)

// decoder stores parsed TOML values in the schema and collects problems with them.
type decoder struct {
	lines    lineIndex
	problems []Problem
	need     wire.Need // of the keys so far
}

// fail records a problem at a key path such as "node#0.names".
func (d *decoder) fail(path, format string, args ...any) {
	d.problems = append(d.problems, Problem{d.lines.lookup(path), fmt.Sprintf(format, args...)})
}

// setter is implemented by schema types that parse and validate their own values.
type setter interface {
	// set parses a TOML value. Its error describes the accepted forms.
	set(v any) error
}

// decodeTable fills the struct that into points to, first with its defaults and then with the
// values in raw.
func (d *decoder) decodeTable(path string, raw map[string]any, into any) {
	v := reflect.ValueOf(into).Elem()
	known := map[string]reflect.Value{}
	var names []string
	for i := range v.NumField() {
		f := v.Type().Field(i)
		name := f.Tag.Get("toml")
		known[name] = v.Field(i)
		names = append(names, name)
		since, _ := strconv.Atoi(f.Tag.Get("since")) // 0 if it is missing
		if raw[name] != nil && version.Cluster(since) > d.need.Version {
			d.need = wire.Need{Version: version.Cluster(since), Field: "the key " + name + inTableSuffix(path)}
		}
		if text, ok := f.Tag.Lookup("default"); ok {
			if err := assign(v.Field(i), defaultValue(v.Field(i), text)); err != nil {
				d.fail(path, "default of %s: %v", name, err)
			}
		}
		if f.Type.Kind() == reflect.Struct && raw[name] == nil {
			d.decodeTable(joinPath(path, name), nil, v.Field(i).Addr().Interface())
		}
	}
	for _, key := range d.keysInFileOrder(path, raw) {
		at := joinPath(path, key)
		field, ok := known[key]
		if !ok {
			d.fail(at, "unknown key %s%s%s", key, inTableSuffix(path), suggestKey(key, names))
			continue
		}
		d.decodeValue(at, key, raw[key], field)
	}
}

// keysInFileOrder returns the keys of a table in the order they appear in the file.
func (d *decoder) keysInFileOrder(path string, raw map[string]any) []string {
	keys := make([]string, 0, len(raw))
	for k := range raw {
		keys = append(keys, k)
	}
	slices.SortFunc(keys, func(a, b string) int {
		return cmp.Or(d.lines.lookup(joinPath(path, a))-d.lines.lookup(joinPath(path, b)), cmp.Compare(a, b))
	})
	return keys
}

func (d *decoder) decodeValue(path, key string, raw any, field reflect.Value) {
	switch field.Kind() {
	case reflect.Struct:
		if table, ok := raw.(map[string]any); ok {
			d.decodeTable(path, table, field.Addr().Interface())
			return
		}
		d.fail(path, "%s is a table: write [%s] and its keys below it", key, path)
	case reflect.Slice:
		if _, ok := field.Addr().Interface().(setter); ok {
			d.decodeScalar(path, key, raw, field)
			return
		}
		if field.Type().Elem().Kind() == reflect.Struct {
			d.decodeTableArray(path, key, raw, field)
			return
		}
		d.decodeStringList(path, key, raw, field)
	case reflect.Map:
		d.decodeStringMap(path, key, raw, field)
	case reflect.Pointer: // optional value
		field.Set(reflect.New(field.Type().Elem()))
		d.decodeValue(path, key, raw, field.Elem())
	default:
		d.decodeScalar(path, key, raw, field)
	}
}

func (d *decoder) decodeScalar(path, key string, raw any, field reflect.Value) {
	if err := assign(field, raw); err != nil {
		d.fail(path, "%s: %v", key, err)
	}
}

// decodeStringMap fills a map[string]string field from a TOML table.
func (d *decoder) decodeStringMap(path, key string, raw any, field reflect.Value) {
	table, ok := raw.(map[string]any)
	if !ok {
		d.fail(path, "%s: want a table of strings, got %s", key, describe(raw))
		return
	}
	out := map[string]string{}
	for _, k := range d.keysInFileOrder(path, table) {
		text, ok := table[k].(string)
		if !ok {
			d.fail(joinPath(path, k), "%s: want a string, got %s", k, describe(table[k]))
			continue
		}
		out[k] = text
	}
	field.Set(reflect.ValueOf(out))
}

// decodeTableArray fills a slice of structs from a TOML array of tables.
func (d *decoder) decodeTableArray(path, key string, raw any, field reflect.Value) {
	list, ok := raw.([]map[string]any)
	if !ok {
		d.fail(path, "%s is a list of tables: write [[%s]] and its keys below it", key, path)
		return
	}
	for i, table := range list {
		elem := reflect.New(field.Type().Elem())
		d.decodeTable(fmt.Sprintf("%s#%d", path, i), table, elem.Interface())
		field.Set(reflect.Append(field, elem.Elem()))
	}
}

// decodeStringList fills a []string field. A single string is treated as a list of one.
func (d *decoder) decodeStringList(path, key string, raw any, field reflect.Value) {
	items, ok := raw.([]any)
	if !ok {
		items = []any{raw}
	}
	texts := []string{}
	for _, item := range items {
		text, ok := item.(string)
		if !ok {
			d.fail(path, "%s: want a list of strings, got %s", key, describe(item))
			return
		}
		texts = append(texts, text)
	}
	field.Set(reflect.ValueOf(texts))
}

// assign stores a scalar TOML value in field.
func assign(field reflect.Value, raw any) error {
	if s, ok := field.Addr().Interface().(setter); ok {
		return s.set(raw)
	}
	switch field.Kind() {
	case reflect.String:
		if s, ok := raw.(string); ok {
			field.SetString(s)
			return nil
		}
		return fmt.Errorf("want a string, got %s", describe(raw))
	case reflect.Bool:
		if b, ok := raw.(bool); ok {
			field.SetBool(b)
			return nil
		}
		return fmt.Errorf("want true or false, got %s", describe(raw))
	case reflect.Uint16, reflect.Uint32:
		limit := uint64(1)<<field.Type().Bits() - 1
		n, ok := raw.(int64)
		if !ok || n < 0 || uint64(n) > limit {
			return fmt.Errorf("want a number from 0 to %d, got %s", limit, describe(raw))
		}
		field.SetUint(uint64(n))
		return nil
	case reflect.Slice:
		field.Set(reflect.ValueOf([]string{raw.(string)}))
		return nil
	}
	return fmt.Errorf("unsupported schema field kind %s", field.Kind())
}

// defaultValue converts the text of a default tag to the value that the TOML parser would produce
// for field.
func defaultValue(field reflect.Value, text string) any {
	if field.Kind() == reflect.Bool {
		return text == "true"
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && field.Kind() != reflect.String {
		return n
	}
	return text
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
