package conf

import (
	"fmt"
	"slices"
	"strings"
)

// Comments that enclose the [[controller]] tables that muster join maintains.
const (
	joinedBegin = "# BEGIN controllers added by muster join\n"
	joinedEnd   = "# END controllers added by muster join\n"
)

// cutJoined splits text around the block of joined controllers. If there is none, block is empty and
// the split is after the last [[controller]] table.
func cutJoined(text string) (before, block, after string) {
	start := strings.Index(text, "\n"+joinedBegin)
	end := strings.Index(text, joinedEnd)
	if start >= 0 && end > start {
		end += len(joinedEnd)
		return text[:start], text[start:end], text[end:]
	}
	if !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	index := scanLines(text)
	lines := strings.SplitAfter(text, "\n")
	end = len(lines)
	if headers := tableLines(index, "controller"); len(headers) > 0 {
		end = tableEnd(index, lines, len(headers)-1)
	}
	return strings.Join(lines[:end], ""), "", strings.Join(lines[end:], "")
}

// tableLines returns the line of each header of an array of tables.
func tableLines(index lineIndex, table string) []int {
	var lines []int
	for i := 0; index[tablePath(table, i)] != 0; i++ {
		lines = append(lines, index[tablePath(table, i)])
	}
	return lines
}

// tableEnd returns the last line of the i-th [[controller]] table that is not blank or a comment.
func tableEnd(index lineIndex, lines []string, i int) int {
	path := tablePath("controller", i)
	end := len(lines)
	for other, line := range index {
		if line > index[path] && !strings.HasPrefix(other, path+".") {
			end = min(end, line-1)
		}
	}
	for {
		text := strings.TrimSpace(lines[end-1])
		if text != "" && !strings.HasPrefix(text, "#") {
			return end
		}
		end--
	}
}

// DeclaresControllers reports whether the file has a [[controller]] table, as opposed to the default
// controller on localhost.
func (f *File) DeclaresControllers() bool { return len(f.schema.Controllers) > 0 }

// JoinedControllers returns the controllers that muster join added to the file.
func (f *File) JoinedControllers() []Daemon {
	_, block, _ := cutJoined(f.Cluster.Source)
	if !strings.Contains(block, "[[controller]]") {
		return nil
	}
	joined, err := ParseDaemons("joined controllers", []byte(block))
	if err != nil {
		return nil // the comments are part of a multi-line string
	}
	return joined.Controllers
}

// WithJoinedControllers returns the valid cluster file text with joined as the controllers that
// muster join added. To keep the number of voters odd, they vote in pairs; Voter is ignored.
func WithJoinedControllers(text string, joined []Daemon) string {
	before, _, after := cutJoined(text)
	if len(joined) == 0 {
		return before + after
	}
	var b strings.Builder
	b.WriteString("\n" + joinedBegin)
	for i, c := range joined {
		if c.DataDir == DefaultControllerDataDir {
			c.DataDir = ""
		}
		writeController(&b, c)
		if c.HTTPPort == 0 {
			b.WriteString("http_port = 0\n")
		}
		writeString(&b, "http_bind", c.HTTPBind)
		if i == len(joined)-1 && i%2 == 0 {
			b.WriteString("votes = false # until another controller joins\n")
		}
	}
	return before + b.String() + joinedEnd + after
}

// CopyJoinedControllers returns the valid cluster file text with the joined controllers of the file
// from in place of its own.
func CopyJoinedControllers(text, from string) string {
	_, block, _ := cutJoined(from)
	before, old, after := cutJoined(text)
	if old == block {
		return text
	}
	return before + block + after
}

// WithOnlyController returns text, which must be valid TOML, with c as its only controller.
func WithOnlyController(text string, c Daemon) string {
	index := scanLines(text)
	lines := strings.SplitAfter(text, "\n")
	headers := tableLines(index, "controller")
	var table strings.Builder
	writeController(&table, c)
	if len(headers) == 0 {
		return text + "\n" + table.String()
	}
	edited := slices.Clone(lines)
	for i, header := range headers {
		clear(edited[header-1 : tableEnd(index, lines, i)])
	}
	edited[headers[0]-1] = strings.TrimPrefix(table.String(), "\n")
	return strings.Join(edited, "")
}

// SetString returns text, which must be valid TOML, with a top-level key set to value. An existing
// value must be on a single line.
func SetString(text, key, value string) string {
	setting := key + " = " + quote(value) + "\n"
	line, ok := scanLines(text)[key]
	if !ok {
		return setting + text
	}
	lines := strings.SplitAfter(text, "\n")
	lines[line-1] = setting
	return strings.Join(lines, "")
}

// SetPort returns text, which must be valid TOML, with key set to port in every table of an array
// such as "node". An existing value must be on a single line.
func SetPort(text, table, key string, port uint16) string {
	setting := fmt.Sprintf("%s = %d\n", key, port)
	index := scanLines(text)
	lines := strings.SplitAfter(text, "\n")
	for i, header := range tableLines(index, table) {
		if line, ok := index[tablePath(table, i)+"."+key]; ok {
			lines[line-1] = setting
		} else {
			lines[header-1] += setting
		}
	}
	return strings.Join(lines, "")
}

// WithAdministrators returns the text of f with users added to its administrators. It fails unless the file has no policy
// at all or writes it as a [policy] table.
func (f *File) WithAdministrators(users []string) (string, error) {
	text, listed := f.Cluster.Source, f.Cluster.Policy.Permissions.Administrators
	missing := slices.DeleteFunc(slices.Clone(users), func(user string) bool { return slices.Contains(listed, user) })
	if len(missing) == 0 {
		return text, nil
	}
	var setting strings.Builder
	writeList(&setting, "administrators", slices.Concat(listed, missing))
	text = strings.TrimRight(text, "\n") + "\n"
	index := scanLines(text)
	lines := strings.SplitAfter(text, "\n")
	if line, ok := index["policy.administrators"]; ok {
		old := lineScanner{text: strings.Join(lines[line-1:], "")}
		old.skipValue()
		text = strings.Join(lines[:line-1], "") + setting.String() + old.text[old.pos+1:]
	} else if header, ok := index["policy"]; ok {
		lines[header-1] += setting.String()
		text = strings.Join(lines, "")
	} else {
		text += "\n[policy]\n" + setting.String()
	}
	if edited, err := Parse("", []byte(text)); err != nil || len(edited.Cluster.Policy.Permissions.Administrators) != len(listed)+len(missing) {
		return "", fmt.Errorf("cannot add %s to the administrators; list that user in the key administrators of a [policy] table", strings.Join(missing, ", "))
	}
	return text, nil
}

// MayVote reports whether the named controller may be promoted to a voter. That includes those that muster join has added.
func (f *File) MayVote(name string) bool {
	declared, _ := f.Controller(name)
	return declared.Voter || slices.ContainsFunc(f.JoinedControllers(), func(d Daemon) bool { return d.Name == name })
}
