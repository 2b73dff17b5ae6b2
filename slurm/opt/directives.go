package opt

import (
	"bytes"
	"fmt"
	"strings"

	"muster/slurm"
)

// ScriptError reports an invalid batch script. sbatch prints each of Lines after "sbatch: error: "
// and exits with Code.
type ScriptError struct {
	Lines []string
	Code  int
}

// Error returns the lines joined by newlines.
func (e *ScriptError) Error() string { return strings.Join(e.Lines, "\n") }

func scriptError(lines ...string) error { return &ScriptError{lines, 1} }

// CheckScript returns a *ScriptError with Slurm's text if script is empty, lacks a #! line, or
// contains NUL bytes or DOS line endings.
func CheckScript(script []byte) error {
	switch {
	case len(script) == 0:
		return scriptError("Batch script is empty!")
	case len(bytes.TrimSpace(script)) == 0:
		return scriptError("Batch script contains only whitespace!")
	case !bytes.HasPrefix(script, []byte("#!")):
		return scriptError("This does not look like a batch script.  The first",
			"line must start with #! followed by the path to an interpreter.", "For instance: #!/bin/sh")
	case bytes.IndexByte(script, 0) >= 0:
		return scriptError("The Slurm controller does not allow scripts that", "contain a NULL character '\\0'.")
	case bytes.Contains(script, []byte("\r\n")):
		return scriptError("Batch script contains DOS line breaks (\\r\\n)", "instead of expected UNIX line breaks (\\n).")
	}
	return nil
}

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
	r := &directiveReader{file: name, words: [][]string{nil}}
	number := 0
	for line := range bytes.Lines(script) {
		number++
		more, err := r.readLine(strings.TrimRight(string(line), "\n"), number)
		if err != nil {
			return nil, err
		}
		if !more {
			if late := findLateDirective(script, number); late != 0 {
				r.warnings = append(r.warnings, fmt.Sprintf("warning: #SBATCH on line %d is ignored, because it follows the command on line %d", late, number))
			}
			break
		}
	}
	d := &Directives{Warnings: r.warnings}
	var flags []Flag
	if len(r.words) > 1 || len(r.words[0]) > 0 {
		flags = append(Flags(Sbatch), site...)
	}
	for i, words := range r.words {
		given, rest, err := Getopt(words, flags, true)
		if err != nil {
			return nil, err
		}
		if len(rest) > 0 {
			return nil, &ScriptError{[]string{"Invalid directive found in batch script: " + rest[0]}, 255}
		}
		if i == 0 && !ignorePBS {
			foreign, err := foreignDirectives(script)
			if err != nil {
				return nil, err
			}
			given = append(given, foreign...)
		}
		d.Components = append(d.Components, given)
	}
	return d, nil
}

// findLateDirective returns the number of the first #SBATCH line after the script's first command, or 0.
// It skips lines that may be in a here-document or a string, as in a script that writes other scripts.
func findLateDirective(script []byte, firstCommand int) int {
	var number, singleQuotes, doubleQuotes int
	for line := range bytes.Lines(script) {
		number++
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
	words    [][]string
	warnings []string
}

// readLine processes one script line. It returns false at the first command, where directives end.
func (r *directiveReader) readLine(line string, number int) (bool, error) {
	rest, ok := strings.CutPrefix(line, "#SBATCH")
	if !ok {
		rest, ok = strings.CutPrefix(line, "#SLURM")
		if ok {
			r.warnings = append(r.warnings, "Change from #SLURM to #SBATCH in your script and verify the options are valid in sbatch")
		}
	}
	if !ok {
		text := strings.TrimLeft(line, " \t\r\v\f")
		return text == "" || text[0] == '#', nil
	}
	text := strings.TrimLeft(rest, " \t\r\v\f")
	if after, word := cutSeparator(text); word != "" {
		if word == "packjob" {
			r.warnings = append(r.warnings, `warning: The "packjob" component separator is deprecated. Please use "hetjob" instead.`)
		}
		r.words = append(r.words, nil)
		text = after
	}
	words, err := splitDirective(text, fmt.Sprintf("%s: line %d", r.file, number))
	if err != nil {
		return false, err
	}
	last := len(r.words) - 1
	r.words[last] = append(r.words[last], words...)
	return true, nil
}

// cutSeparator cuts a leading "hetjob" or "packjob", which starts the next component. word is ""
// if there is none.
func cutSeparator(text string) (rest, word string) {
	for _, word := range []string{"hetjob", "packjob"} {
		if rest, ok := slurm.CutPrefixFold(text, word); ok && (rest == "" || strings.ContainsRune(" \t\r", rune(rest[0]))) {
			return rest, word
		}
	}
	return text, ""
}

// splitDirective splits a directive into arguments. Quotes group, a backslash escapes the next
// byte, and # starts a comment. Variables are not expanded. location prefixes error messages.
func splitDirective(text, location string) ([]string, error) {
	var words []string
	for {
		whole := text
		text = strings.TrimLeft(text, " \t\r\v\f")
		if text == "" || text[0] == '#' {
			return words, nil
		}
		if text[0] == ':' {
			return nil, fatalf("%s: Unexpected `:` in [%s]", location, whole)
		}
		word, rest, quote := scanWord(text)
		if quote != 0 {
			return nil, fatalf("%s: Unmatched `%c` in [%s]", location, quote, whole)
		}
		if word == "" { // a bare "" ends the line, as in Slurm
			return words, nil
		}
		words = append(words, word)
		text = rest
	}
}

// scanWord scans one argument from text. quote is the unmatched quote character, or 0. A backslash
// is dropped and the byte after it is taken literally.
func scanWord(text string) (word, rest string, quote byte) {
	var b []byte
	i := 0
	for ; i < len(text); i++ {
		c := text[i]
		switch {
		case c == '\\':
			i++
			if i < len(text) {
				b = append(b, text[i])
			}
			continue
		case quote != 0:
			if c == quote {
				quote = 0
				continue
			}
		case c == '"' || c == '\'':
			quote = c
			continue
		case c == '#':
			return string(b), "", 0
		case strings.IndexByte(" \t\r\v\f", c) >= 0:
			return string(b), text[i:], 0
		}
		b = append(b, c)
	}
	return string(b), "", quote
}
