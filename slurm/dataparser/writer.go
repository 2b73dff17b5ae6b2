// Package dataparser produces the --json and --yaml output of Slurm's commands and the responses of
// its REST API, with the keys, key order and layout of Slurm's data_parser plugins v0.0.42 to v0.0.45.
//
// A caller creates a Writer, calls one of the Write functions, such as WriteJobs or WriteNodes,
// and finishes with WriteMeta and Close. The Writer is hand-written because the output must match
// Slurm's byte for byte.
package dataparser

import (
	"io"
	"strconv"
	"unicode/utf8"
)

// Writer streams one document, value by value, as JSON in Slurm's layout or as YAML with Slurm's
// tags. Its methods take the key k of the value; inside a list, k is "".
type Writer struct {
	// UserName returns the name for a UID. If it is nil, the UID is printed instead.
	UserName func(uid uint32) string
	// Version selects the shape of the documents. NewWriter sets it to Latest.
	Version Version

	out     io.Writer // nil if the output is only buffered
	err     error
	buf     []byte
	yaml    bool
	depth   int
	empty   bool // the innermost map or list has no element yet
	compact bool // JSON without white space
}

// flushThreshold is the buffer size in bytes above which output is flushed.
const flushThreshold = 64 << 10

// NewWriter returns a Writer that writes JSON, or YAML if yaml is set, to out.
func NewWriter(out io.Writer, yaml bool) *Writer {
	w := &Writer{Version: Latest, out: out, yaml: yaml}
	if yaml {
		w.buf = append(w.buf, "%YAML 1.1\n--- !!map\n"...)
	} else {
		w.buf = append(w.buf, '{')
		w.depth = 1
	}
	w.empty = true
	return w
}

// Compact omits all white space from JSON output (squeue(1), SLURM_JSON). It has no effect on
// YAML.
func (w *Writer) Compact() { w.compact = !w.yaml }

// Close ends the document, flushes it, and returns the first write error.
func (w *Writer) Close() error {
	if w.yaml {
		w.buf = append(w.buf, "...\n\n"...)
	} else {
		w.depth = 0
		w.newline()
		w.buf = append(w.buf, "}\n"...)
	}
	w.flush()
	return w.err
}

// flush writes the buffered output.
func (w *Writer) flush() {
	if w.out == nil {
		return
	}
	if w.err == nil {
		_, w.err = w.out.Write(w.buf)
	}
	w.buf = w.buf[:0]
}

// newlineAndIndent is a newline followed by the maximum indentation.
const newlineAndIndent = "\n                                                                "

// newline starts a new, indented line of JSON.
func (w *Writer) newline() {
	if !w.compact {
		w.buf = append(w.buf, indentedNewline(w.depth)...)
	}
}

func indentedNewline(depth int) string {
	return newlineAndIndent[:min(1+2*depth, len(newlineAndIndent))]
}

// key starts a key-value pair or, if k is empty, a list element.
func (w *Writer) key(k string) {
	if w.yaml {
		w.yamlKey(k)
		return
	}
	if !w.empty {
		w.buf = append(w.buf, ',')
	}
	w.empty = false
	w.newline()
	if k != "" {
		w.buf = append(w.buf, '"')
		w.buf = append(w.buf, k...)
		w.buf = append(w.buf, `": `...)
		if w.compact {
			w.buf = w.buf[:len(w.buf)-1]
		}
	}
}

func (w *Writer) yamlKey(k string) {
	w.empty = false
	for range w.depth {
		w.buf = append(w.buf, ' ', ' ')
	}
	if k == "" {
		w.buf = append(w.buf, "- "...)
		return
	}
	w.buf = append(w.buf, "!!str "...)
	w.buf = append(append(w.buf, k...), ": "...)
}

// open starts a map or list. tag is its YAML tag and mark its JSON bracket.
func (w *Writer) open(k, tag string, mark byte) {
	w.key(k)
	if w.yaml {
		w.buf = append(append(w.buf, tag...), '\n')
	} else {
		w.buf = append(w.buf, mark)
	}
	if !w.yaml || mark == '{' { // YAML list elements are not indented relative to their key
		w.depth++
	}
	w.empty = true
}

// close ends a map or list. none is its YAML notation when empty.
func (w *Writer) close(mark byte, none string) {
	if !w.yaml || mark == '}' {
		w.depth--
	}
	if w.yaml {
		if w.empty { // put {} or [] on the tag's line
			w.buf = append(w.buf[:len(w.buf)-1], none...)
		}
	} else {
		w.newline()
		w.buf = append(w.buf, mark)
	}
	w.empty = false
}

// Map writes a map. fill writes its key-value pairs.
func (w *Writer) Map(k string, fill func()) {
	w.open(k, "!!map", '{')
	fill()
	w.close('}', " {}\n")
	if len(w.buf) > flushThreshold {
		w.flush()
	}
}

// List writes a list. fill writes its elements, each with an empty key.
func (w *Writer) List(k string, fill func()) {
	w.open(k, "!!seq", '[')
	fill()
	w.close(']', " []\n")
}

// Strings writes a list of strings.
func (w *Writer) Strings(k string, list []string) {
	w.List(k, func() {
		for _, s := range list {
			w.String("", s)
		}
	})
}

// String writes a string.
func (w *Writer) String(k, s string) {
	w.key(k)
	if w.yaml {
		w.buf = append(w.buf, "!!str"...)
		if s != "" {
			w.buf = append(w.buf, ' ')
			w.buf = appendYAML(w.buf, s)
		}
		w.buf = append(w.buf, '\n')
		return
	}
	w.buf = appendJSON(w.buf, s)
}

// Int writes an integer.
func (w *Writer) Int(k string, n int64) {
	w.key(k)
	if w.yaml {
		w.buf = append(strconv.AppendInt(append(w.buf, "!!int "...), n, 10), '\n')
		return
	}
	w.buf = strconv.AppendInt(w.buf, n, 10)
}

// Float writes an integer as a floating-point number, as Slurm does for some keys.
func (w *Writer) Float(k string, n int64) {
	w.key(k)
	if w.yaml {
		w.buf = append(strconv.AppendInt(append(w.buf, "!!float "...), n, 10), ".000000\n"...)
		return
	}
	w.buf = append(strconv.AppendInt(w.buf, n, 10), ".0"...)
}

// Decimal writes a floating-point number that is already formatted as digits.
func (w *Writer) Decimal(k, digits string) {
	w.key(k)
	if w.yaml {
		w.buf = append(append(append(w.buf, "!!float "...), digits...), '\n')
		return
	}
	w.buf = append(w.buf, digits...)
}

// Bool writes a boolean.
func (w *Writer) Bool(k string, b bool) {
	w.key(k)
	if w.yaml {
		w.buf = append(strconv.AppendBool(append(w.buf, "!!bool "...), b), '\n')
		return
	}
	w.buf = strconv.AppendBool(w.buf, b)
}

// Null writes null.
func (w *Writer) Null(k string) {
	w.key(k)
	if w.yaml {
		w.buf = append(w.buf, "!!null null\n"...)
		return
	}
	w.buf = append(w.buf, "null"...)
}

// Number writes Slurm's {set, infinite, number} object for a number that may be unset or infinite.
func (w *Writer) Number(k string, set, infinite bool, n int64) {
	if !w.yaml && !w.compact { // fast path: these objects are a third of squeue --json
		w.key(k)
		line := indentedNewline(w.depth + 1)
		b := append(append(append(w.buf, '{'), line...), `"set": `...)
		b = append(strconv.AppendBool(b, set), ',')
		b = append(append(b, line...), `"infinite": `...)
		b = append(strconv.AppendBool(b, infinite), ',')
		b = append(append(b, line...), `"number": `...)
		w.buf = strconv.AppendInt(b, n, 10)
		w.newline()
		w.buf = append(w.buf, '}')
		return
	}
	w.Map(k, func() {
		w.Bool("set", set)
		w.Bool("infinite", infinite)
		w.Int("number", n)
	})
}

// SetNumber writes a Number that is set and finite.
func (w *Writer) SetNumber(k string, n int64) { w.Number(k, true, false, n) }

// NonZeroNumber writes a Number that is unset if n is 0.
func (w *Writer) NonZeroNumber(k string, n int64) { w.Number(k, n != 0, false, n) }

const hexDigits = "0123456789abcdef"

// isJSONSafe reports whether c can appear unescaped in a JSON string.
func isJSONSafe(c byte) bool { return c >= 0x20 && c < 0x7f && c != '"' && c != '\\' && c != '/' }

// appendJSON appends s as a JSON string. Like Slurm, it also escapes slashes. Invalid UTF-8
// becomes the replacement character.
func appendJSON(dst []byte, s string) []byte {
	dst = append(dst, '"')
	for i := 0; i < len(s); {
		c := s[i]
		if isJSONSafe(c) {
			from := i
			for i++; i < len(s) && isJSONSafe(s[i]); i++ {
			}
			dst = append(dst, s[from:i]...)
			continue
		}
		switch {
		case c == '"' || c == '\\' || c == '/':
			dst = append(dst, '\\', c)
		case c == '\n':
			dst = append(dst, '\\', 'n')
		case c == '\t':
			dst = append(dst, '\\', 't')
		case c == '\r':
			dst = append(dst, '\\', 'r')
		case c < 0x20 || c == 0x7f:
			dst = append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		default:
			r, n := utf8.DecodeRuneInString(s[i:])
			dst = utf8.AppendRune(dst, r)
			i += n
			continue
		}
		i++
	}
	return append(dst, '"')
}

// appendYAML appends s as a plain YAML scalar if that is safe, and otherwise as a JSON string,
// which is also valid YAML.
func appendYAML(dst []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		if !isYAMLSafe(s, i) {
			return appendJSON(dst, s)
		}
	}
	return append(dst, s...)
}

// isYAMLSafe reports whether s[i] has no special meaning at its position in a plain YAML scalar.
func isYAMLSafe(s string, i int) bool {
	c := s[i]
	isInterior := i > 0 && i < len(s)-1
	switch c {
	case '_', '.', '/':
		return true
	case '=', ' ', '+', '(', ')', ';':
		return isInterior
	case ',':
		return isInterior && s[i+1] != ' '
	case '-':
		return i > 0 || len(s) > 2 && s[1] == '-'
	}
	isLetter := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
	return isLetter || c >= '0' && c <= '9'
}

// Incomplete ends a document that could not be finished. It is invalid in both JSON and YAML.
const Incomplete = "\n{ the response is incomplete\n"
