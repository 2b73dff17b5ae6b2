package conf

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// key is the declaration of a key, or of an array of tables. Package settings describes the tags.
type key struct {
	reflect.StructField // Index starts at the struct that was passed to keysOf

	table   string // "" at the top level and in an array of tables
	name    string
	subject string
	syntax  valueType // zero for an array of tables

	// tags holds the tags that every table of an array needs again, because a lookup has to scan past the long doc tag.
	tags map[string]string
}

// keysOf returns the keys that a struct and the structs within it declare.
func keysOf(t reflect.Type) []key {
	var keys []key
	for f := range t.Fields() {
		subject := f.Tag.Get("subject")
		if path := f.Tag.Get("toml"); path != "" {
			table, name := splitPath(path)
			keys = append(keys, key{StructField: f, table: table, name: name, subject: subject, syntax: typeOf(f), tags: decodingTags(f.Tag)})
		} else if f.Type.Kind() == reflect.Struct {
			for _, k := range keysOf(f.Type) {
				k.Index = slices.Concat(f.Index, k.Index)
				k.subject = cmp.Or(k.subject, subject)
				keys = append(keys, k)
			}
		}
	}
	return keys
}

func decodingTags(tag reflect.StructTag) map[string]string {
	tags := map[string]string{}
	for _, name := range []string{"default", "recommended", "min", "max", "since", "names"} {
		if text, ok := tag.Lookup(name); ok {
			tags[name] = text
		}
	}
	return tags
}

// Key is the declaration of a key that has a value.
type Key struct {
	Path  string // such as timers.kill_wait or partition.max_time
	Field reflect.StructField
}

// Keys returns all keys of cluster.toml, including those in arrays of tables.
func Keys() []Key { return keysBelow("", reflect.TypeFor[schema]()) }

func keysBelow(table string, t reflect.Type) (list []Key) {
	for _, k := range keysOf(t) {
		if path := joinPath(table, k.path()); k.isTableArray() {
			list = append(list, keysBelow(path, k.Type.Elem())...)
		} else {
			list = append(list, Key{path, k.StructField})
		}
	}
	return list
}

// splitPath splits a path such as health.repair.steps at its last dot.
func splitPath(path string) (table, name string) {
	dot := strings.LastIndexByte(path, '.')
	return path[:max(dot, 0)], path[dot+1:]
}

func (k *key) path() string { return joinPath(k.table, k.name) }

func (k *key) isTableArray() bool {
	return k.syntax.parse == nil && k.Type.Kind() == reflect.Slice && k.Type.Elem().Kind() == reflect.Struct
}

// isList reports whether the key is a list of strings, each of which has the key's syntax.
func (k *key) isList() bool { return k.Type.Kind() == reflect.Slice && !k.syntax.yieldsSlice }

// isRecommended reports whether the key's default depends on the cluster's choice of defaults.
func (k *key) isRecommended() bool { return k.tags["recommended"] != "" }

// tagValue returns a default, recommended, min or max tag as the TOML parser would, or nil if there is none.
func (k *key) tagValue(name string) any {
	text, ok := k.tags[name]
	if !ok {
		return nil
	}
	if name == "recommended" && k.isList() {
		var items []any
		for item := range strings.SplitSeq(text, ",") {
			items = append(items, item)
		}
		return items
	}
	if text == "true" || text == "false" {
		return text == "true"
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && k.Type.Kind() != reflect.String {
		return n
	}
	return text
}

// parse converts a TOML value, or an item of a list, and checks it against min and max.
func (k *key) parse(raw any) (reflect.Value, error) {
	value, err := k.syntax.parse(raw)
	if high := k.tags["max"]; err != nil && high != "" && k.Tag.Get("type") == "" {
		return value, fmt.Errorf("want a number from %s to %s, got %s", cmp.Or(k.Tag.Get("min"), "0"), high, describe(raw))
	}
	if err != nil || !value.CanUint() {
		return value, err
	}
	for tag, beyond := range map[string]int{"min": -1, "max": +1} {
		written := k.tagValue(tag)
		if written == nil {
			continue
		}
		bound, err := k.syntax.parse(written)
		if err != nil {
			return value, fmt.Errorf("invalid %s tag: %w", tag, err)
		}
		if cmp.Compare(value.Uint(), bound.Uint()) == beyond {
			hint := strings.TrimSuffix("; "+k.Tag.Get("hint"), "; ")
			return value, fmt.Errorf("want %s, got %s%s", k.rangeText(), describe(raw), hint)
		}
	}
	return value, nil
}

// rangeText describes the min and max tags. It returns "" if there are none.
func (k *key) rangeText() string {
	switch low, high := k.Tag.Get("min"), k.Tag.Get("max"); {
	case low != "" && high != "":
		return low + " to " + high
	case low != "":
		return "at least " + low
	case high != "":
		return "at most " + high
	}
	return ""
}
