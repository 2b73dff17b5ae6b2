package docs

import (
	"slices"

	"github.com/BurntSushi/toml"
)

// MergeTOML returns file with the keys of fragment set, as a reader would edit it. An element of an
// array of tables updates the element that has the same "name" or "names", and is otherwise
// appended. Comments are lost.
func MergeTOML(file, fragment string) (string, error) {
	var base, changes map[string]any
	if _, err := toml.Decode(file, &base); err != nil {
		return "", err
	}
	if _, err := toml.Decode(fragment, &changes); err != nil {
		return "", err
	}
	merged, err := toml.Marshal(mergeTable(base, changes))
	return string(merged), err
}

func mergeTable(base, changes map[string]any) map[string]any {
	if base == nil {
		return changes
	}
	for key, value := range changes {
		switch value := value.(type) {
		case map[string]any:
			table, _ := base[key].(map[string]any)
			base[key] = mergeTable(table, value)
		case []map[string]any:
			tables, _ := base[key].([]map[string]any)
			base[key] = mergeArray(tables, value)
		default:
			base[key] = value
		}
	}
	return base
}

func mergeArray(base, changes []map[string]any) []map[string]any {
	for _, table := range changes {
		i := slices.IndexFunc(base, func(other map[string]any) bool {
			return other["name"] == table["name"] && other["names"] == table["names"]
		})
		if i < 0 {
			base = append(base, table)
		} else {
			mergeTable(base[i], table)
		}
	}
	return base
}
