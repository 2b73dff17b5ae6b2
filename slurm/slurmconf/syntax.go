package slurmconf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"muster/internal/textfile"
)

// Limits on a configuration, which includes the companions of slurm.conf.
const (
	// MaxBytes bounds the size of all files together.
	MaxBytes = 16 << 20
	// maxIncludeDepth stops include cycles.
	maxIncludeDepth = 32
	maxFiles        = 10_000 // a file counts each time that it is included
	maxParams       = 10_000 // on one line, and for the whole cluster
	maxNodes        = 1 << 18
)

var (
	// A value is either quoted or free of whitespace. Slurm accepts operators such as += and
	// treats them as =. Typographic quotes, which word processors put for straight ones, quote too.
	assignmentRE = regexp.MustCompile(`^\s*([A-Za-z0-9_.]+)\s*[-+*/]?=\s*(?:"([^"]*)"|["“”„]([^"“”„]*)["“”]|(\S*))(?:\s|$)`)
	includeRE    = regexp.MustCompile(`(?i)^\s*include\s+(\S+)\s*$`)
	escapeRE     = regexp.MustCompile(`(?s)\\(.)`)
	quotedPathRE = regexp.MustCompile(`"/[^"]*"`)
	// booleanRE matches the names of the parameters outside partitions for which a misspelled yes must not pass for no.
	booleanRE = regexp.MustCompile(`(?i)^(Constrain(Cores|Devices|RAMSpace|SwapSpace)|Archive(Event|Job|Resv|Step|Suspend|TXN|Usage)s?|DisableRootJobs|PriorityFavorSmall|TrackWCKey)$`)
	// freeTextRE matches the names of the parameters in whose values any character may be meant.
	freeTextRE = regexp.MustCompile(`(?i)^(reason|comment|extra)$|pass|params$|parameters$`)
)

// ReadCompanion returns the lines of a file in slurm.conf's syntax that lies next to slurm.conf,
// such as cgroup.conf. A missing file yields no lines. The file and its includes are added to
// c.Files.
func (c *Config) ReadCompanion(name string) ([]Line, error) {
	path := c.Resolve(name)
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return c.readFile(path, 0)
}

// Resolve returns the local path of a file that the configuration names. A relative name is
// resolved against the directory of slurm.conf. So that a copy of the configuration directory can
// be read, an absolute name is first looked up in the copy by its longest matching tail:
// /etc/slurm/conf.d/a.conf matches conf.d/a.conf. If the named file exists as well, the copy is
// preferred only if the file belongs to another directory with a slurm.conf.
func (c *Config) Resolve(name string) string {
	dir := filepath.Dir(c.Path)
	if !filepath.IsAbs(name) {
		return filepath.Join(dir, name)
	}
	name = filepath.Clean(name)
	for i, char := range name {
		if char != '/' {
			continue
		}
		local := filepath.Join(dir, name[i:])
		if local == filepath.Clean(c.Path) || !exists(local) {
			continue
		}
		if !exists(name) || exists(name[:i]+"/slurm.conf") {
			return local
		}
	}
	return name
}

// exists reports whether any file matches the path, which may contain *.
func exists(path string) bool {
	if strings.Contains(path, "*") {
		matches, _ := filepath.Glob(path) // a malformed pattern matches nothing
		return len(matches) > 0
	}
	_, err := os.Stat(path)
	return err == nil
}

// isOtherFile reports whether both paths exist and name different files.
func isOtherFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && !os.SameFile(infoA, infoB)
}

// readFile returns the lines of a file, with its Include directives expanded.
func (c *Config) readFile(path string, depth int) ([]Line, error) {
	data, err := textfile.ReadFile(path, MaxBytes)
	if err != nil {
		return nil, err
	}
	c.filesRead++
	c.bytesRead += len(data)
	if c.filesRead > maxFiles || c.bytesRead > MaxBytes {
		return nil, fmt.Errorf("%s: the configuration exceeds the limit of %d files or %d MiB; check its Include lines", path, maxFiles, MaxBytes>>20)
	}
	if !slices.Contains(c.Files, path) {
		c.Files = append(c.Files, path)
	}
	var lines []Line
	rest := strings.Split(string(data), "\n")
	for number := 1; len(rest) > 0; {
		text, count := joinLines(rest)
		at := Param{File: path, Line: number}
		rest = rest[count:]
		number += count
		if match := includeRE.FindStringSubmatch(text); match != nil {
			at.Name = "Include"
			included, err := c.include(at.WithValue(match[1]), depth)
			if err != nil {
				return nil, err
			}
			lines = append(lines, included...)
			continue
		}
		line, err := c.parseLine(at, text)
		if err != nil {
			return nil, err
		}
		if len(line) > 0 {
			lines = append(lines, line)
		}
	}
	return lines, nil
}

// joinLines returns the logical line that starts at lines[0], without comments and escapes, and
// the number of physical lines that it spans. Continued lines are joined without a separator.
func joinLines(lines []string) (text string, count int) {
	var joined strings.Builder
	for _, line := range lines {
		count++
		line = plainSpaces(stripComment(line))
		trimmed := strings.TrimRight(line, " \t\r\v\f")
		if !endsInEscape(trimmed) {
			joined.WriteString(line)
			break
		}
		joined.WriteString(strings.TrimSuffix(trimmed, `\`))
	}
	return escapeRE.ReplaceAllString(joined.String(), "$1"), count
}

// plainSpaces replaces the pasted spaces of a line, except in a quoted path, where they may be meant.
func plainSpaces(line string) string {
	var plain strings.Builder
	end := 0
	for _, path := range quotedPathRE.FindAllStringIndex(line, -1) {
		plain.WriteString(textfile.Spaces(line[end:path[0]]) + line[path[0]:path[1]])
		end = path[1]
	}
	return plain.String() + textfile.Spaces(line[end:])
}

// stripComment cuts a line at its first unescaped #. Quotes do not protect a #.
func stripComment(line string) string {
	for i := range len(line) {
		if line[i] == '#' && !endsInEscape(line[:i]) {
			return line[:i]
		}
	}
	return line
}

// endsInEscape reports whether text ends in an odd number of backslashes.
func endsInEscape(text string) bool {
	backslashes := len(text) - len(strings.TrimRight(text, `\`))
	return backslashes%2 == 1
}

// include returns the lines of the files that an Include directive names. %c stands for the
// cluster name.
func (c *Config) include(directive Param, depth int) ([]Line, error) {
	if depth >= maxIncludeDepth {
		return nil, directive.errorf("includes are nested more than %d deep; check for an include cycle", maxIncludeDepth)
	}
	name := directive.Value
	if strings.Contains(name, "%c") {
		if c.clusterName == "" {
			return nil, directive.errorf("%%c needs a ClusterName on an earlier line")
		}
		name = strings.ReplaceAll(name, "%c", c.clusterName)
	}
	paths := []string{c.Resolve(name)}
	if filepath.IsAbs(name) && isOtherFile(name, paths[0]) {
		reason := "the copy " + paths[0] + " was read instead of this file; if Slurm reads the original, move the copy away and repeat the import"
		c.Warnings = append(c.Warnings, Warning{directive, reason, true})
	}
	if strings.Contains(name, "*") {
		c.Warnings = append(c.Warnings, Warning{directive, "Slurm does not expand patterns in Include; all matching files were read", true})
		paths, _ = filepath.Glob(paths[0]) // a malformed pattern matches nothing
	}
	var lines []Line
	for _, path := range paths {
		included, err := c.readFile(path, depth+1)
		_, isUnreadable := err.(*fs.PathError) // an error from a nested file already has its position
		if isUnreadable {
			return nil, directive.errorf("%w; copy the file next to slurm.conf", err)
		}
		if err != nil {
			return nil, err
		}
		lines = append(lines, included...)
	}
	return lines, nil
}

// parseLine returns the parameters on a logical line. Text that is not an assignment is an error, because it could
// hide a restriction.
func (c *Config) parseLine(at Param, text string) (Line, error) {
	var line Line
	for strings.TrimSpace(text) != "" {
		match := assignmentRE.FindStringSubmatch(text)
		if match == nil {
			return nil, syntaxError(at, line, strings.TrimSpace(text))
		}
		p := Param{File: at.File, Line: at.Line, Name: match[1], Value: match[2] + match[3] + match[4]}
		if !strings.HasPrefix(p.Value, "/") && !freeTextRE.MatchString(p.Name) {
			p.Value = textfile.Plain(p.Value)
			if suspect := textfile.Suspect(p.Value); suspect != "" {
				return nil, fmt.Errorf("%s:%d: the value of %s contains %s; type it again, and save the file as UTF-8", p.File, p.Line, p.Name, suspect)
			}
		}
		if bare := textfile.Plain(match[4]); strings.HasPrefix(bare, `"`) && strings.Count(bare, `"`) == 1 {
			return nil, fmt.Errorf("%s:%d: the quotation mark after %s= is not closed; a # starts a comment even in quotes, unless it is written \\#", p.File, p.Line, p.Name)
		}
		if booleanRE.MatchString(p.Name) && !p.isBoolean() {
			return nil, p.errorf("want YES or NO")
		}
		if p.Is("NodeName") && p.Value == "" {
			return nil, p.errorf("want the names of nodes")
		}
		if p.Is("ClusterName") {
			c.clusterName = strings.ToLower(p.Value)
		}
		if line = append(line, p); len(line) > maxParams {
			return nil, fmt.Errorf("%s:%d: the line exceeds the limit of %d parameters", p.File, p.Line, maxParams)
		}
		text = text[len(match[0]):]
	}
	return line, nil
}

// syntaxError describes the text that follows the given parameters on a line. It quotes the text only in the definition
// of a node or partition, because elsewhere it may be part of a password.
func syntaxError(at Param, before Line, text string) error {
	if len(before) == 0 {
		return fmt.Errorf("%s:%d: expected NAME=VALUE or Include FILE%s; correct the line, or start it with # if it is a comment", at.File, at.Line, textfile.Note(text))
	}
	last := before[len(before)-1]
	advice := "put a value with spaces in double quotes, and start a comment with #"
	if strings.HasSuffix(last.Value, ",") || strings.HasPrefix(text, ",") {
		advice = "remove the spaces around the commas of the list"
	}
	if before[0].Is("PartitionName") || before[0].Is("NodeName") {
		return before[0].errorf("expected NAME=VALUE at %.60q%s; %s", text, textfile.Note(text), advice)
	}
	return fmt.Errorf("%s:%d: expected NAME=VALUE after the value of %s%s; %s", at.File, at.Line, last.Name, textfile.Note(text), advice)
}
