package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// place is a line of a file.
type place struct {
	file string
	line int
}

// pair is a parameter with its value, as written.
type pair struct {
	place
	name, value string
}

// is compares the name as Slurm does, which takes any case of letters.
func (p *pair) is(name string) bool { return strings.EqualFold(p.name, name) }

// maxFiles bounds files that include each other.
const maxFiles = 1000

var (
	// A value is in quotes or has no blanks; blanks round the sign do not count.
	assignment = regexp.MustCompile(`^\s*([A-Za-z0-9_.]+)\s*[-+*/]?=+[ \t]*("[^"]*"|\S+)`)
	inclusion  = regexp.MustCompile(`(?i)^\s*include\s+(\S+)\s*$`)
)

// read gives the parameters of a file and of those that it includes, by lines.
func (m *migration) read(path string) ([][]pair, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	m.files = append(m.files, path)
	if len(m.files) > maxFiles {
		return nil, fmt.Errorf("%d files are included: is one of them included by itself?", maxFiles)
	}
	var out [][]pair
	raw := strings.Split(string(text), "\n")
	for i := 0; i < len(raw); i++ {
		at := place{path, i + 1}
		line := uncommented(raw[i])
		for strings.HasSuffix(line, `\`) && i+1 < len(raw) {
			i++
			line = strings.TrimSuffix(line, `\`) + " " + uncommented(raw[i])
		}
		if name := inclusion.FindStringSubmatch(line); name != nil {
			more, err := m.read(m.included(name[1]))
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %w", at.file, at.line, err)
			}
			out = append(out, more...)
		} else if pairs := m.pairs(at, line); len(pairs) > 0 {
			out = append(out, pairs)
		}
	}
	return out, nil
}

// uncommented is a line without its comment, and without blanks at its end.
func uncommented(line string) string {
	for i := range len(line) {
		if line[i] == '#' && (i == 0 || line[i-1] != '\\') {
			line = line[:i]
			break
		}
	}
	return strings.TrimRight(strings.ReplaceAll(line, `\#`, "#"), " \t\r")
}

// pairs reads a line. What can't be read is told.
func (m *migration) pairs(at place, line string) []pair {
	var out []pair
	for strings.TrimSpace(line) != "" {
		found := assignment.FindStringSubmatch(line)
		if found == nil {
			m.lose(&pair{place: at, name: strings.TrimSpace(line)}, "can't be read")
			break
		}
		out = append(out, pair{at, found[1], strings.Trim(found[2], `"`)})
		line = line[len(found[0]):]
	}
	return out
}

// included finds a file that is included. Relative names begin at the main file; of a copy
// of /etc/slurm elsewhere, so do names that began there.
func (m *migration) included(name string) string {
	if !filepath.IsAbs(name) {
		return filepath.Join(m.dir, name)
	}
	if _, err := os.Stat(name); err != nil {
		if rest, ok := strings.CutPrefix(name, "/etc/slurm/"); ok {
			return filepath.Join(m.dir, rest)
		}
	}
	return name
}

// beside reads a file that lies beside the main one, if it is there.
func (m *migration) beside(name string) ([][]pair, error) {
	path := filepath.Join(m.dir, name)
	lines, err := m.read(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, fs.ErrPermission): // slurmdbd.conf has a password
		m.lose(&pair{place: place{path, 1}, name: name}, "can't be read by this user: try as root")
		return nil, nil
	}
	return lines, err
}
