package conf

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/english"
)

// suggest returns an error message suffix that proposes the entry of known closest to wrong. If
// none is close, it lists the valid entries.
func suggest(wrong string, known []string) string {
	best := ""
	bestDistance := 1 + max(2, len(wrong)/3)
	for _, k := range known {
		if n := english.EditDistance(wrong, k); n < bestDistance {
			best = k
			bestDistance = n
		}
	}
	if best != "" {
		return fmt.Sprintf("; did you mean %s?", best)
	}
	const maxListed = 12
	if len(known) > maxListed {
		return fmt.Sprintf("; see docs/reference/cluster-toml.md for the %d valid names", len(known))
	}
	return "; valid names are " + strings.Join(known, ", ")
}

// suggestKey is like suggest, for an unknown key. If the key is valid in other tables it names
// them, because a line appended to a file often lands in the wrong table.
func suggestKey(wrong string, known []string) string {
	var locations []string
	for _, t := range tableDocs() {
		switch {
		case !slices.ContainsFunc(t.keys, func(k key) bool { return k.name == wrong }):
		case t.name == "":
			locations = append(locations, "above the first table")
		default:
			locations = append(locations, "in "+t.header())
		}
	}
	if len(locations) == 0 || slices.ContainsFunc(known, func(k string) bool { return english.EditDistance(wrong, k) == 1 }) {
		return suggest(wrong, known)
	}
	return "; it belongs " + strings.Join(locations, " or ")
}

// tableName converts a path to its TOML header: "node#0" becomes "[[node]]".
func tableName(path string) string {
	name, _, array := strings.Cut(path, "#")
	if array {
		return "[[" + name + "]]"
	}
	return "[" + name + "]"
}
