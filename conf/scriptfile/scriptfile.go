// Package scriptfile embeds the job submit script and the templates in the text of a cluster file.
//
// The text is all that the cluster replicates, keeps in its history and backs up, so a script has
// to be part of it. The package does not parse TOML, because scontrol links it and must start quickly.
package scriptfile

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"muster/conf/tomltext"
	"muster/internal/textfile"
)

// maxBytes bounds the size of a script.
const maxBytes = 512 << 10

// The patterns are compiled when they are used, because every Slurm command links this package.
const (
	headerPattern   = `^\s*\[+\s*([\w.-]+)\s*\]`
	scriptPattern   = `^\s*script\s*=\s*["']([^"'\\]+)["']`
	embeddedPattern = `^\s*embedded\s*=`
)

// ReadClusterFile returns the text of the cluster file at path, as tomltext.Plain does. If a [submit] or [[template]] table names a script,
// the key embedded is set to that file's content. A cluster file that already has the key, such as one
// that muster join has written, keeps it on a host that lacks the script.
func ReadClusterFile(path string) ([]byte, error) {
	text, err := textfile.ReadFile(path, tomltext.MaxBytes)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(tomltext.Plain(string(text)), "\n")
	for _, t := range slices.Backward(findTables(lines)) { // an insertion moves the later lines
		if t.script == "" || t.name != "submit" && t.name != "template" {
			continue
		}
		source, err := t.readScript(filepath.Dir(path))
		line := `embedded = "` + escape(source, false) + `"`
		switch {
		case errors.Is(err, fs.ErrNotExist) && t.embeddedAt > 0:
		case err != nil: // not wrapped, or callers would take the cluster file for missing
			return nil, fmt.Errorf("%s:%d: script: %v", path, t.scriptAt+1, err)
		case t.embeddedAt > 0:
			lines[t.embeddedAt] = line
		default:
			lines = slices.Insert(lines, t.scriptAt+1, line)
		}
	}
	return []byte(strings.Join(lines, "\n")), nil
}

// table locates the keys script and embedded in a table.
type table struct {
	name, script         string
	scriptAt, embeddedAt int // indexes of lines; 0 if the key is missing
}

func (t *table) readScript(dir string) (string, error) {
	name := t.script
	if !filepath.IsAbs(name) {
		name = filepath.Join(dir, name)
	}
	source, err := textfile.ReadFile(name, textfile.Limit)
	switch {
	case err != nil:
		return "", err
	case len(source) == 0 || len(source) > maxBytes:
		return "", fmt.Errorf("%s must have 1 to %d bytes", name, maxBytes)
	case t.name != "submit" && !utf8.Valid(source): // see escape
		return "", fmt.Errorf("%s must be encoded in UTF-8", name)
	}
	return string(source), nil
}

// findTables returns the tables of a cluster file in order.
func findTables(lines []string) []*table {
	headerRE := regexp.MustCompile(headerPattern)
	scriptRE := regexp.MustCompile(scriptPattern)
	embeddedRE := regexp.MustCompile(embeddedPattern)
	var tables []*table
	t := &table{}
	quote := "" // delimiter of the multi-line string that the line is in
	for i, line := range lines {
		if quote != "" {
			if strings.Contains(line, quote) {
				quote = ""
			}
			continue
		}
		if m := headerRE.FindStringSubmatch(line); m != nil {
			t = &table{name: m[1]}
			tables = append(tables, t)
		}
		if m := scriptRE.FindStringSubmatch(line); m != nil {
			t.script = m[1]
			t.scriptAt = i
		}
		if embeddedRE.MatchString(line) {
			t.embeddedAt = i
		}
		name, value, _ := strings.Cut(line, "=")
		for _, q := range []string{`'''`, `"""`} {
			if !strings.Contains(name, "#") && strings.HasPrefix(strings.TrimSpace(value), q) && strings.Count(value, q) == 1 {
				quote = q
			}
		}
	}
	return tables
}

// Literal returns Lua source as a multi-line TOML string.
func Literal(source string) string {
	isControl := func(r rune) bool { return r < ' ' && r != '\n' && r != '\t' || r == 0x7f }
	if utf8.ValidString(source) && !strings.Contains(source+"'", `'''`) && !strings.ContainsFunc(source, isControl) {
		return "'''\n" + source + "'''"
	}
	return `"""` + "\n" + escape(source, true) + `"""`
}

// escape returns source as the content of a basic TOML string. TOML cannot hold bytes that are not
// UTF-8, so they become Lua's decimal escapes, which mean the same in a quoted string.
func escape(source string, keepsLines bool) string {
	var b strings.Builder
	for len(source) > 0 {
		r, size := utf8.DecodeRuneInString(source)
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `\\%d`, source[0])
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case r == '\n' && !keepsLines:
			b.WriteString(`\n`)
		case r < ' ' && r != '\n' && r != '\t' || r == 0x7f:
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		source = source[size:]
	}
	return b.String()
}
