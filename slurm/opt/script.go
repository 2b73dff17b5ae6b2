package opt

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"muster/internal/textfile"
)

// MaxScriptSize is the size in bytes of the largest script that a command reads. The controller enforces the cluster's own limit.
const MaxScriptSize = 4 << 20

// ScriptError reports an invalid batch script. sbatch prints each of Lines after "sbatch: error: "
// and exits with Code.
type ScriptError struct {
	Lines []string
	Hint  string // the cause, where Slurm's text hides it
	Code  int
}

// Error returns the lines joined by newlines.
func (e *ScriptError) Error() string { return strings.Join(e.Lines, "\n") }

func scriptError(hint string, lines ...string) error {
	return &ScriptError{Lines: lines, Hint: hint, Code: 1}
}

func errLineBreaks(hint string) error {
	return scriptError(hint, "Batch script contains DOS line breaks (\\r\\n)", "instead of expected UNIX line breaks (\\n).")
}

// ReadScript returns the file at path as CleanScript does. Its errors name the path and hold their hint.
func ReadScript(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read the script: %w", err)
	}
	defer f.Close()
	script, err := textfile.ReadBytes(f, MaxScriptSize)
	if err == nil {
		script, err = CleanScript(script)
	}
	if err != nil {
		return nil, fmt.Errorf("read the script %s: %w", path, WithHint(err))
	}
	return script, nil
}

// CleanScript returns the script to store for a file as its author saved it, or a *ScriptError. It removes a byte
// order mark, converts the line ends if the #! line has those of another system, and removes pasted blanks that
// would turn a line above the first command into one. The commands keep all other bytes.
func CleanScript(file []byte) ([]byte, error) {
	script := textfile.Decode(file)
	if !bytes.HasPrefix(script, []byte("#!")) {
		return nil, CheckScript(script)
	}
	if end := firstLineEnd(script); len(end) > 0 && end[0] == '\r' {
		if at := bytes.IndexFunc(script, isBinary); at >= 0 {
			return nil, errLineBreaks(fmt.Sprintf("line %d holds binary data, which converting the line ends would damage; save the script with UNIX line ends",
				1+bytes.Count(script[:at], end)))
		}
		script = bytes.ReplaceAll(bytes.ReplaceAll(script, end, []byte("\n")), []byte("\r\n"), []byte("\n"))
	}
	script = cleanHeader(script)
	return script, CheckScript(script)
}

// firstLineEnd returns LF, CRLF, CR, or the CRCRLF of a file that was converted twice. It is empty for a single line.
func firstLineEnd(script []byte) []byte {
	rest := script[max(bytes.IndexAny(script, "\r\n"), 0):]
	if after := bytes.TrimLeft(rest, "\r"); bytes.HasPrefix(after, []byte("\n")) {
		return rest[:len(rest)-len(after)+1]
	}
	if rest[0] == '\r' {
		return rest[:1]
	}
	return nil
}

// isBinary reports whether r is a control character that people do not type. Bytes that are not UTF-8 do not count,
// because they may be a comment in another encoding.
func isBinary(r rune) bool { return r < ' ' && !strings.ContainsRune("\a\b\t\n\v\f\r\x1b", r) }

// cleanHeader makes the #! line plain, and removes pasted indentation from the comments and empty lines below it.
func cleanHeader(script []byte) []byte {
	var header []byte
	size := 0
	for line := range bytes.Lines(script) {
		text := bytes.TrimLeftFunc(line, func(r rune) bool { return r != '\n' && textfile.IsBlank(r) })
		if len(text) > 0 && text[0] != '#' && text[0] != '\n' {
			break
		}
		switch indent := line[:len(line)-len(text)]; {
		case size == 0:
			header = append(header, plainInterpreter(string(line))...)
		case len(bytes.Trim(indent, " \t")) > 0:
			header = append(header, text...)
		default:
			header = append(header, line...)
		}
		size += len(line)
	}
	if bytes.Equal(header, script[:size]) {
		return script
	}
	return append(header, script[size:]...)
}

// plainInterpreter returns a #! line without pasted blanks and dashes. A dash inside a word may belong to a path.
func plainInterpreter(line string) string {
	if textfile.Plain(line) == line {
		return line
	}
	words := strings.FieldsFunc(line, textfile.IsBlank)
	for i, word := range words {
		if plain := textfile.Plain(word); plain[0] == '-' {
			words[i] = plain
		}
	}
	return strings.Join(words, " ") + "\n"
}

// CheckScript returns a *ScriptError with Slurm's text if script is empty, lacks a #! line, or has NUL bytes or DOS
// line ends in its commands. Unlike Slurm, it allows both in a payload that follows them.
func CheckScript(script []byte) error {
	switch {
	case len(script) == 0:
		return scriptError("", "Batch script is empty!")
	case len(bytes.TrimSpace(script)) == 0:
		return scriptError("", "Batch script contains only whitespace!")
	case !bytes.HasPrefix(script, []byte("#!")):
		return scriptError(explainFirstLine(script), "This does not look like a batch script.  The first",
			"line must start with #! followed by the path to an interpreter.", "For instance: #!/bin/sh")
	case bytes.IndexByte(script, 0) < 0 && bytes.IndexByte(script, '\r') < 0:
		return nil
	}
	number, hasCommand := 0, false
	for line := range bytes.Lines(script) {
		number++
		text := bytes.TrimSpace(line)
		isComment := number > 1 && bytes.HasPrefix(text, []byte("#"))
		switch {
		case hasCommand && bytes.ContainsFunc(line, isBinary):
			return nil
		case bytes.IndexByte(line, 0) >= 0:
			return scriptError(fmt.Sprintf("line %d has a NUL byte; save the script as UTF-8 text", number),
				"The Slurm controller does not allow scripts that", "contain a NULL character '\\0'.")
		case isComment:
		case bytes.HasSuffix(line, []byte("\r\n")) && utf8.Valid(line):
			return errLineBreaks(fmt.Sprintf("line %d ends in CRLF, which the interpreter would take for part of a word; convert the script with dos2unix", number))
		case startsPayload(text):
			return nil
		default:
			hasCommand = hasCommand || number > 1 && len(text) > 0
		}
	}
	return nil
}

// startsPayload reports whether the lines after a command may be data.
func startsPayload(command []byte) bool {
	isLast := func(word string) bool {
		return slices.Contains([]string{"exit", "exec", "__END__", "__DATA__"}, strings.TrimSuffix(word, ";"))
	}
	return bytes.Contains(command, []byte("<<")) || slices.ContainsFunc(strings.Fields(string(command)), isLast)
}

// explainFirstLine returns why a script that seems to start with #! does not, or "".
func explainFirstLine(script []byte) string {
	text := bytes.TrimLeftFunc(script, textfile.IsBlank)
	before := script[:len(script)-len(text)]
	switch {
	case bytes.HasPrefix(bytes.TrimPrefix(script, []byte{0}), []byte("#\x00!")):
		return "the script is UTF-16 without a byte order mark; save it as UTF-8"
	case !bytes.HasPrefix(text, []byte("#!")):
		start := fmt.Sprintf("%.2s", text)
		if suspect := textfile.Suspect(start); suspect != "" && strings.ContainsAny(start, "#＃") {
			return "the first line has " + suspect
		}
		return ""
	case bytes.ContainsAny(before, "\r\n"):
		return "remove the empty lines above the #! line"
	case textfile.Suspect(string(before)) != "":
		return "remove " + textfile.Suspect(string(before)) + " before the #!"
	}
	return "remove the indentation of the #! line"
}
