package conf

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// suggest names the known word nearest to a wrong one, or, when none is near,
// lists what there is.
func suggest(wrong string, known []string) string {
	best := ""
	least := 1 + max(2, len(wrong)/3)
	for _, k := range known {
		if n := distance(wrong, k); n < least {
			best = k
			least = n
		}
	}
	if best != "" {
		return fmt.Sprintf("; did you mean %s?", best)
	}
	const most = 12
	if len(known) > most {
		return fmt.Sprintf("; the %d known ones are in docs/cluster-toml.md", len(known))
	}
	return "; known are " + strings.Join(known, ", ")
}

// suggestKey is suggest for the keys of a table. Of one that belongs to others it names these: a line
// that is added at the end of a file falls into its last table.
func suggestKey(wrong string, known []string) string {
	var homes []string
	for top := range reflect.TypeFor[schema]().Fields() {
		name := top.Tag.Get("toml")
		table := top.Type
		if table.Kind() == reflect.Slice {
			name = tableAt(name, 0)
			table = table.Elem()
		}
		if table.Kind() != reflect.Struct {
			if name == wrong {
				homes = append(homes, "above the first table")
			}
			continue
		}
		for f := range table.Fields() {
			if f.Tag.Get("toml") == wrong {
				homes = append(homes, "in "+tableName(name))
			}
		}
	}
	if len(homes) == 0 || slices.ContainsFunc(known, func(k string) bool { return distance(wrong, k) == 1 }) {
		return suggest(wrong, known)
	}
	return "; it belongs " + strings.Join(homes, " or ")
}

// distance is how many bytes must be put in, taken out or replaced to make b
// out of a (Levenshtein's).
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

// tableName is a path as the file writes it: node#0 is [[node]].
func tableName(path string) string {
	name, _, array := strings.Cut(path, "#")
	if array {
		return "[[" + name + "]]"
	}
	return "[" + name + "]"
}
