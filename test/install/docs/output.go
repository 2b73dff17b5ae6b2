package docs

import (
	"regexp"
	"strings"
)

var (
	// timePattern matches dates, times of day and durations such as 0:02.
	timePattern = regexp.MustCompile(`\d{4}-\d\d-\d\d([T ]\d\d:\d\d(:\d\d)?(Z|[+-]\d\d:\d\d)?)?|\b\d\d?:\d\d(:\d\d)?\b`)
	// abbreviationPattern matches a word that a page shortens, such as a token.
	abbreviationPattern = regexp.MustCompile(`^\S*\w\.\.\.$`)
)

// Abbreviations maps the words that a page shortens with "..." to the words that commands printed
// in their place.
type Abbreviations map[string]string

// Expand replaces the known abbreviations in a command.
func (a Abbreviations) Expand(command string) string {
	for short, full := range a {
		command = strings.ReplaceAll(command, short, full)
	}
	return command
}

// Match reports whether output matches the output that the page shows for the step. If so, it records the words
// that the page abbreviates.
func (a Abbreviations) Match(step Step, output string) bool {
	if step.Output == nil {
		return true
	}
	var pattern strings.Builder
	var abbreviated []string
	for _, words := range normalize(step, strings.Join(step.Output, "\n")) {
		if len(words) == 1 && words[0] == "..." {
			pattern.WriteString(`(?:.*\n)*`)
			continue
		}
		for _, word := range words {
			switch {
			case word == "...":
				pattern.WriteString(`(?: .*)?`)
			case abbreviationPattern.MatchString(word):
				pattern.WriteString(` (\S+)`)
				abbreviated = append(abbreviated, word)
			default:
				pattern.WriteString(" " + regexp.QuoteMeta(word))
			}
		}
		pattern.WriteString(`\n`)
	}

	var actual strings.Builder
	for _, words := range normalize(step, output) {
		actual.WriteString(" " + strings.Join(words, " ") + "\n")
	}
	match := regexp.MustCompile("^" + pattern.String() + "$").FindStringSubmatch(actual.String())
	if match == nil {
		return false
	}
	for i, short := range abbreviated {
		a[short] = match[i+1]
	}
	return true
}

// normalize masks the parts of output that vary, and returns the words of each nonblank line.
func normalize(step Step, output string) [][]string {
	var lines [][]string
	for line := range strings.Lines(timePattern.ReplaceAllString(output, "<time>")) {
		for _, pattern := range step.Varies {
			line = pattern.ReplaceAllString(line, "<varies>")
		}
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, words)
		}
	}
	return lines
}
