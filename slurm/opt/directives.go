package opt

import (
	"bytes"
	"fmt"
	"strings"
	"unicode"

	"muster/internal/english"
	"muster/internal/textfile"
	"muster/slurm"
)

// Directives holds the options in a batch script, grouped by heterogeneous job component. There is
// always at least one component.
type Directives struct {
	Components [][]ParsedFlag
	Warnings   []string
}

// ReadDirectives parses the #SBATCH lines that precede a script's first command and, unless
// ignorePBS is set, its #PBS and #BSUB lines. name is the script's name for error messages, and
// site lists the site-defined options. An unknown option is an error.
func ReadDirectives(script []byte, name string, ignorePBS bool, site ...Flag) (*Directives, error) {
	r := &directiveReader{file: name, site: site, words: [][]word{nil}}
	number := 0
	for line := range bytes.Lines(script) {
		number++
		more, err := r.readLine(strings.TrimRight(string(line), "\n"), number)
		if err != nil {
			return nil, err
		}
		if !more {
			if late := findLateDirective(script, number); late != 0 {
				r.warn("#SBATCH on line %d is ignored, because it follows the command on line %d", late, number)
			}
			break
		}
	}
	d := new(Directives)
	for i, words := range r.words {
		given, err := r.parse(words)
		if err != nil {
			return nil, err
		}
		if i == 0 && !ignorePBS {
			foreign, err := r.foreignDirectives(script)
			if err != nil {
				return nil, err
			}
			given = append(given, foreign...)
		}
		d.Components = append(d.Components, given)
	}
	d.Warnings = r.warnings
	return d, nil
}

// findLateDirective returns the number of the first #SBATCH line after the script's first command, or 0.
// It skips lines that may be in a here-document or a string, as in a script that writes other scripts.
func findLateDirective(script []byte, firstCommand int) int {
	var number, singleQuotes, doubleQuotes int
	for line := range bytes.Lines(script) {
		number++
		line = bytes.TrimLeftFunc(line, textfile.IsBlank)
		isQuoted := singleQuotes%2 != 0 || doubleQuotes%2 != 0
		switch {
		case number < firstCommand:
		case !isQuoted && bytes.HasPrefix(line, []byte("#SBATCH")):
			return number
		case !isQuoted && bytes.HasPrefix(line, []byte("#")):
		case bytes.Contains(line, []byte("<<")):
			return 0
		default:
			singleQuotes += bytes.Count(line, []byte("'"))
			doubleQuotes += bytes.Count(line, []byte(`"`))
		}
	}
	return 0
}

// directiveReader collects the arguments of the #SBATCH lines, by component.
type directiveReader struct {
	file     string
	site     []Flag
	table    []Flag // see flags
	words    [][]word
	warnings []string
}

// maxDirectiveWarnings bounds the warnings about a generated script that repeats a mistake.
const maxDirectiveWarnings = 20

func (r *directiveReader) warn(format string, args ...any) {
	if len(r.warnings) < maxDirectiveWarnings {
		r.warnings = append(r.warnings, "warning: "+fmt.Sprintf(format, args...))
	}
}

// flags builds the table on first use, because many scripts have no directive.
func (r *directiveReader) flags() []Flag {
	if r.table == nil {
		r.table = append(Flags(Sbatch), r.site...)
	}
	return r.table
}

// readLine processes one script line. It returns false at the first command, where directives end.
func (r *directiveReader) readLine(line string, number int) (bool, error) {
	text := strings.TrimLeftFunc(line, textfile.IsBlank)
	rest, ok := strings.CutPrefix(text, "#SBATCH")
	if ok && text != line && !startsDirective(rest) { // an indented comment about directives
		return true, nil
	}
	if !ok {
		rest, ok = strings.CutPrefix(line, "#SLURM")
		if ok {
			r.warnings = append(r.warnings, "Change from #SLURM to #SBATCH in your script and verify the options are valid in sbatch")
		}
	}
	if ok || number == 1 {
		r.warnOfJoinedLine(text, number)
	}
	if !ok {
		r.warnOfMisspelling(text, number)
		return text == "" || text[0] == '#', nil
	}
	text = strings.TrimLeftFunc(rest, textfile.IsBlank)
	if after, separator := cutSeparator(text); separator != "" {
		if separator == "packjob" {
			r.warn(`The "packjob" component separator is deprecated. Please use "hetjob" instead.`)
		}
		r.words = append(r.words, nil)
		text = after
	}
	words, err := scanWords(text, fmt.Sprintf("%s: line %d", r.file, number))
	for _, w := range joinWords(words) {
		w.line = number
		r.words[len(r.words)-1] = append(r.words[len(r.words)-1], w)
	}
	return err == nil, err
}

// startsDirective reports whether the text after a keyword begins with an option or a component separator.
func startsDirective(text string) bool {
	text = strings.TrimSpace(textfile.Plain(text))
	_, separator := cutSeparator(text)
	return separator != "" || len(text) > 1 && text[0] == '-' && text[1] != ' '
}

// warnOfJoinedLine names a directive that has lost the line break before it, as happens in pasting.
func (r *directiveReader) warnOfJoinedLine(line string, number int) {
	before, after, ok := strings.Cut(line[min(1, len(line)):], "#SBATCH")
	if ok && !strings.Contains(before, "#") && startsDirective(after) {
		r.warn("the #SBATCH in the middle of line %d is ignored; start a new line for it", number)
	}
}

// warnOfMisspelling names a line that would be a directive if its keyword were right. It is not honored, because
// scripts that ran on Slurm may rely on that.
func (r *directiveReader) warnOfMisspelling(line string, number int) {
	end := strings.IndexFunc(line, unicode.IsSpace)
	if end < 0 || !isMisspelledKeyword(line[:end]) || !startsDirective(line[end:]) {
		return
	}
	// A comment that shows how to submit the script has more than options.
	words, err := scanWords(line[end:], "")
	if err != nil {
		return
	}
	if _, rest, _ := Getopt(textsOf(joinWords(words)), r.flags(), true); len(rest) > 0 {
		return
	}
	r.warn("line %d is ignored, because it starts with %s%s instead of #SBATCH", number, line[:end], remarkOn(line[:end]))
}

// isMisspelledKeyword reports whether a line's first word is nearly #SBATCH. People disable a line by putting
// something between the # and the keyword, so such a word is not.
func isMisspelledKeyword(word string) bool {
	const keyword = "#SBATCH"
	if len(word) > 4*len(keyword) {
		return false
	}
	// EditDistance counts bytes.
	upper := strings.Map(func(r rune) rune { return min(unicode.ToUpper(r), '~') }, textfile.Plain(word))
	switch isComment := strings.HasPrefix(upper, "#"); {
	case isComment && strings.Contains(upper[min(2, len(upper)):], keyword[1:]):
		return false
	case !isComment && strings.Contains(word, "sbatch"): // the command
		return false
	}
	for i := range len(keyword) - 1 {
		if upper == keyword[:i]+keyword[i+1:i+2]+keyword[i:i+1]+keyword[i+2:] {
			return true
		}
	}
	return english.EditDistance(upper, keyword) <= 1
}

// cutSeparator cuts a leading "hetjob" or "packjob", which starts the next component. word is ""
// if there is none.
func cutSeparator(text string) (rest, word string) {
	for _, word := range []string{"hetjob", "packjob"} {
		if rest, ok := slurm.CutPrefixFold(text, word); ok && (rest == "" || strings.IndexFunc(rest, textfile.IsBlank) == 0) {
			return rest, word
		}
	}
	return text, ""
}

// parse returns the options of one component.
func (r *directiveReader) parse(words []word) (given []ParsedFlag, err error) {
	args := textsOf(words)
	for i := 0; i < len(args); {
		w := words[i]
		if w.text == "" || w.text == "--" && i == len(args)-1 {
			i++
			continue
		}
		more, used, err := nextOptions(args[i:], r.flags())
		switch {
		case err != nil:
			return nil, onLine(err, w.line)
		case used == 0:
			return nil, &ScriptError{Lines: []string{"Invalid directive found in batch script: " + w.text}, Code: 255,
				Hint: fmt.Sprintf("line %d: %q%s is not an option; quote a value that has spaces, and start a comment with #", w.line, english.Clip(w.text, 80), remarkOn(w.text))}
		}
		last, g := words[i+used-1], &more[len(more)-1]
		if used == 2 && !last.isQuoted && looksLikeOption(last.text, last.line != w.line) {
			return nil, &UsageError{Text: fmt.Sprintf("option '%s' requires an argument", w.text),
				Hint: fmt.Sprintf("line %d: it would take %s for its value; give a value, or remove the option", w.line, english.Clip(last.text, 80))}
		}
		switch {
		case g.Flag.Name == "wrap":
			r.warn("--wrap on line %d is ignored, because it works only on the command line", w.line)
		case last.lostBackslash:
			r.warn("the backslash in the value of --%s on line %d is dropped; separate directories with /, or write \\\\ to keep it", g.Flag.Name, last.line)
		case last.endsAtComment && g.HasValue && g.Flag.holdsText():
			r.warn("the value of --%s on line %d ends at the #, which starts a comment; quote the value to keep the rest", g.Flag.Name, last.line)
		}
		for k := range more {
			more[k].Line = w.line
		}
		given = append(given, more...)
		i += used
	}
	return given, nil
}

// looksLikeOption reports whether a word in the place of a value is rather the next option. A negative number is a value.
func looksLikeOption(text string, startsLine bool) bool {
	text = textfile.Plain(text)
	name := strings.TrimLeft(text, "-")
	dashes := len(text) - len(name)
	return strings.IndexFunc(name, unicode.IsLetter) == 0 && (dashes == 2 || dashes == 1 && startsLine)
}
