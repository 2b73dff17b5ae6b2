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

// position identifies a line in a file.
type position struct {
	file string
	line int
}

// param is a Slurm parameter and its value, as written.
type param struct {
	position
	name, value string
}

// is reports whether the parameter has the given name. As in Slurm, case is ignored.
func (p *param) is(name string) bool { return strings.EqualFold(p.name, name) }

// withValue returns a copy of p with another value, to report on one item of a list.
func (p *param) withValue(value string) *param { return &param{p.position, p.name, value} }

// maxFiles limits the number of files read, to stop include cycles.
const maxFiles = 1000

var (
	// A value is either quoted or free of whitespace. Whitespace around the operator is ignored.
	assignmentRE = regexp.MustCompile(`^\s*([A-Za-z0-9_.]+)\s*[-+*/]?=+[ \t]*("[^"]*"|\S+)`)
	includeRE    = regexp.MustCompile(`(?i)^\s*include\s+(\S+)\s*$`)
)

// readFile returns the parameters of a file and its includes, grouped by line.
func (m *migration) readFile(path string) ([][]param, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	m.files = append(m.files, path)
	if len(m.files) > maxFiles {
		return nil, fmt.Errorf("more than %d included files; check for an include cycle", maxFiles)
	}
	var out [][]param
	raw := strings.Split(string(text), "\n")
	for i := 0; i < len(raw); i++ {
		at := position{path, i + 1}
		line := stripComment(raw[i])
		for strings.HasSuffix(line, `\`) && i+1 < len(raw) {
			i++
			line = strings.TrimSuffix(line, `\`) + " " + stripComment(raw[i])
		}
		if name := includeRE.FindStringSubmatch(line); name != nil {
			more, err := m.readFile(m.resolveInclude(name[1]))
			if err != nil {
				return nil, fmt.Errorf("%s:%d: %w", at.file, at.line, err)
			}
			out = append(out, more...)
		} else if pairs := m.parseLine(at, line); len(pairs) > 0 {
			out = append(out, pairs)
		}
	}
	return out, nil
}

// stripComment removes a line's comment and trailing whitespace.
func stripComment(line string) string {
	for i := range len(line) {
		if line[i] == '#' && (i == 0 || line[i-1] != '\\') {
			line = line[:i]
			break
		}
	}
	return strings.TrimRight(strings.ReplaceAll(line, `\#`, "#"), " \t\r")
}

// parseLine returns the parameters on a line. Text that cannot be parsed is recorded as a note.
func (m *migration) parseLine(at position, line string) []param {
	var out []param
	for strings.TrimSpace(line) != "" {
		found := assignmentRE.FindStringSubmatch(line)
		if found == nil {
			m.noteLost(&param{position: at, name: strings.TrimSpace(line)}, "syntax error")
			break
		}
		out = append(out, param{at, found[1], strings.Trim(found[2], `"`)})
		line = line[len(found[0]):]
	}
	return out
}

// resolveInclude returns the path of an included file. Relative names are resolved against the
// directory of slurm.conf. So are missing files under /etc/slurm, which allows importing a copy of
// that directory.
func (m *migration) resolveInclude(name string) string {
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

// readOptional reads the named file in the directory of slurm.conf. A missing file yields no
// lines.
func (m *migration) readOptional(name string) ([][]param, error) {
	path := filepath.Join(m.dir, name)
	lines, err := m.readFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, fs.ErrPermission): // slurmdbd.conf contains a password
		m.noteLost(&param{position: position{path, 1}, name: name}, "permission denied; run the import as root to include this file")
		return nil, nil
	}
	return lines, err
}
