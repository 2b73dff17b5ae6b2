package opt

import (
	"fmt"
	"strings"
	"unicode"

	"muster/internal/crontime"
	"muster/internal/textfile"
)

// CronEntry is one entry of a crontab (scrontab(1)): its schedule, its command with variables
// expanded, and the options from the #SCRON lines above it.
type CronEntry struct {
	Spec, Command string
	Options       []string // arguments from the #SCRON lines, unquoted
	Script        string   // generated batch script
	First, Last   int      // zero-based line range, including the #SCRON lines
}

// CronError reports invalid lines in a crontab.
type CronError struct {
	First, Last int // zero-based line range
	Text        string
}

// Error returns the message with its one-based line number.
func (e *CronError) Error() string { return fmt.Sprintf("line %d: %s", e.Last+1, e.Text) }

// maxCronEntries is the maximum number of entries in a crontab.
const maxCronEntries = 1000

// ParseCrontab parses a crontab. A NAME=value line sets a variable for the lines after it; $NAME
// is expanded only in commands. The error is a *CronError.
func ParseCrontab(text string) ([]CronEntry, error) {
	var entries []CronEntry
	var variables [][2]string // name and value, in order of definition
	entry := CronEntry{}
	first := -1
	for n, line := range strings.Split(text, "\n") {
		trimmed := textfile.Trim(line)
		switch {
		case trimmed == "":
			continue
		case strings.HasPrefix(trimmed, "#SCRON"):
			words, err := splitDirective(trimmed[len("#SCRON"):], "#SCRON")
			if err != nil {
				return nil, &CronError{n, n, err.Error()}
			}
			if first < 0 {
				first = n
			}
			entry.Options = append(entry.Options, words...)
			entry.Script += line + "\n"
			continue
		case trimmed[0] == '#':
			if words := strings.Fields(textfile.Plain(trimmed)); len(words) > 1 && words[1][0] == '-' && isNearlySCRON(words[0]) {
				return nil, &CronError{n, n, fmt.Sprintf("%.20q would be a comment; write #SCRON, or ##SCRON to disable the line", words[0]) + textfile.Note(trimmed)}
			}
			continue
		}
		if name, value, ok := parseCronVariable(textfile.Words(trimmed)); ok {
			if name == "CRON_TZ" || name == "TZ" && !strings.Contains(text, "$TZ") {
				return nil, &CronError{n, n, name + " is not supported: entries run in the cluster's time zone, so convert their times and remove this line"}
			}
			variables = setVariable(variables, name, value)
			continue
		}
		spec, command, ok := crontime.Cut(plainSchedule(trimmed))
		if !ok {
			return nil, &CronError{max(first, n), n, "neither an entry (five time fields and a command) nor a variable (NAME=value)" + textfile.Note(trimmed)}
		}
		if _, err := crontime.Parse(spec); err != nil {
			return nil, &CronError{n, n, err.Error() + textfile.Note(spec)}
		}
		entry.Spec = spec
		entry.Command = expandVariables(command, variables)
		entry.First = n
		entry.Last = n
		if first >= 0 {
			entry.First = first
		}
		entry.Script = "#!/bin/sh\n# This job was submitted through scrontab\n" + entry.Script +
			fmt.Sprintf("# crontab time request was: '%s'\n%s\n", entry.Spec, entry.Command)
		entries = append(entries, entry)
		if len(entries) > maxCronEntries {
			return nil, &CronError{n, n, fmt.Sprintf("a crontab has at most %d entries", maxCronEntries)}
		}
		entry = CronEntry{}
		first = -1
	}
	return entries, nil
}

// isNearlySCRON reports whether the first word of a comment was meant to start a directive.
func isNearlySCRON(word string) bool {
	return strings.EqualFold(word, "#SCRON") || strings.EqualFold(word, "#SBATCH") || strings.EqualFold(word, "#CRON")
}

// plainSchedule replaces the pasted spaces and dashes in the time fields of an entry. The command stays as it is.
func plainSchedule(line string) string {
	fields := 5
	if strings.HasPrefix(line, "@") {
		fields = 1
	}
	command := line
	for range fields {
		command = strings.TrimLeftFunc(command, func(r rune) bool { return !unicode.IsSpace(r) })
		command = strings.TrimLeftFunc(command, textfile.IsBlank)
	}
	return textfile.Plain(line[:len(line)-len(command)]) + command
}

// parseCronVariable parses a NAME=value line. Blanks around the equals sign and quotes around the
// value are optional.
func parseCronVariable(line string) (name, value string, ok bool) {
	name, value, ok = strings.Cut(line, "=")
	name = strings.TrimRight(name, " \t")
	value = strings.TrimLeft(value, " \t")
	isValidName := name != "" && !strings.ContainsFunc(name, func(r rune) bool { return !isNameRune(r) })
	if !ok || !isValidName || value == "" {
		return "", "", false
	}
	if q := value[0]; q == '\'' || q == '"' {
		inner, rest, closed := strings.Cut(value[1:], string(q))
		if !closed || strings.TrimLeft(rest, " \t") != "" {
			return "", "", false
		}
		value = inner
	}
	return name, value, true
}

func isNameRune(r rune) bool {
	return r == '_' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
}

func setVariable(list [][2]string, name, value string) [][2]string {
	var out [][2]string
	for _, v := range list {
		if v[0] != name {
			out = append(out, v)
		}
	}
	return append(out, [2]string{name, value})
}

// expandVariables replaces each $NAME in command with its value. Undefined names are left as they
// are.
func expandVariables(command string, variables [][2]string) string {
	var b strings.Builder
	for {
		before, after, found := strings.Cut(command, "$")
		b.WriteString(before)
		if !found {
			return b.String()
		}
		n := 0
		for n < len(after) && isNameRune(rune(after[n])) {
			n++
		}
		value := "$" + after[:n]
		for _, v := range variables {
			if v[0] == after[:n] {
				value = v[1]
			}
		}
		b.WriteString(value)
		command = after[n:]
	}
}

// PrefixLines prepends mark to the non-empty lines first through last (zero-based) of a crontab.
// It is used to comment out entries that are invalid or whose job was canceled.
func PrefixLines(text, mark string, first, last int) string {
	lines := strings.Split(text, "\n")
	for n := max(first, 0); n <= last && n < len(lines); n++ {
		if lines[n] != "" {
			lines[n] = mark + lines[n]
		}
	}
	return strings.Join(lines, "\n")
}
