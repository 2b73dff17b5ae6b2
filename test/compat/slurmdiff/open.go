package slurmdiff

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// OpenSet is the set of differences that have been neither accepted nor fixed yet. It may only
// shrink: a difference that is not in it fails the test, and an entry that no longer occurs is
// logged.
type OpenSet map[string]bool

// openKey returns the line that identifies d in an OpenSet file: its location and case key,
// separated by a tab.
func (d *Difference) openKey() string {
	return d.Where + "\t" + strings.ReplaceAll(d.Case.Key(), "\n", "\\n")
}

// ReadOpen reads an OpenSet from a file written by WriteOpen.
func ReadOpen(name string) (OpenSet, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, fmt.Errorf("read open differences: %w", err)
	}
	out := make(OpenSet)
	for line := range strings.Lines(string(data)) {
		line = strings.TrimSuffix(line, "\n")
		if line != "" {
			out[line] = true
		}
	}
	return out, nil
}

// WriteOpen overwrites the named file with the given differences, one per line.
func WriteOpen(name string, all []Difference) error {
	var lines []string
	for i := range all {
		lines = append(lines, all[i].openKey())
	}
	slices.Sort(lines)
	lines = slices.Compact(lines)
	return os.WriteFile(name, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}
