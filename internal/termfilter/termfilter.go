// Package termfilter makes untrusted program output safe to show on a terminal. It keeps colors and the
// cursor movements of progress bars, and removes all other control functions of ECMA-48, such as titles,
// clipboard access, links, queries and modes.
package termfilter

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	escape = 0x1b
	// maxSequence bounds the bytes of an escape sequence. What follows in a longer one is shown as text.
	maxSequence = 4096
	// maxParameters bounds the bytes of the parameters of a sequence that is kept.
	maxParameters = 64
)

// Filter filters a stream. Its output is valid UTF-8 in which every escape sequence is complete. The zero
// value is ready to use.
type Filter struct {
	pending  []byte // an incomplete character or sequence
	row      int    // of the cursor, counted from where the stream began
	lastRow  int    // the lowest row that the cursor has reached
	isStyled bool
	isPlain  bool
}

// Append appends the safe form of the stream's next bytes to dst.
func (f *Filter) Append(dst, data []byte) []byte {
	if len(f.pending) > 0 {
		data = append(f.pending, data...)
	}
	for len(data) > 0 && utf8.FullRune(data) {
		if n := printableLength(data); n > 0 {
			dst = append(dst, data[:n]...)
			data = data[n:]
			continue
		}
		r, n := utf8.DecodeRune(data)
		switch {
		case r == escape:
			if n = SequenceLength(data); n > 0 {
				dst = f.appendSequence(dst, data[:n])
			}
		case r == '\n':
			f.row++
			f.lastRow = max(f.lastRow, f.row)
			dst = append(dst, '\n')
		case r == '\t', r == '\r', r == '\b', !unicode.IsControl(r):
			dst = utf8.AppendRune(dst, r)
		}
		if n == 0 {
			break
		}
		data = data[n:]
	}
	f.pending = bytes.Clone(data)
	return dst
}

// printableLength returns the number of printable ASCII characters at the start of data. They are most of a log, so it
// tests eight at a time.
func printableLength(data []byte) (n int) {
	const eachByte, highBits = 0x0101010101010101, 0x8080808080808080
	for ; n+8 <= len(data); n += 8 {
		word := binary.LittleEndian.Uint64(data[n:])
		ascii := word &^ highBits
		if others := (word | ^(ascii + (0x80-' ')*eachByte) | (ascii + eachByte)) & highBits; others != 0 {
			return n + bits.TrailingZeros64(others)/8
		}
	}
	for n < len(data) && data[n] >= ' ' && data[n] <= '~' {
		n++
	}
	return n
}

// Finish ends or interrupts the stream. It appends what restores the terminal's colors and moves the cursor to
// the last row of the stream. f keeps only an incomplete character or sequence, which Append may yet complete.
func (f *Filter) Finish(dst []byte) []byte {
	if f.isStyled {
		dst = append(dst, "\x1b[0m"...)
	}
	dst = append(dst, strings.Repeat("\n", min(f.lastRow-f.row, maxRows))...)
	*f = Filter{pending: f.pending}
	return dst
}

// Discard drops an incomplete character or sequence whose rest will never come.
func (f *Filter) Discard() { f.pending = nil }

// maxRows exceeds the height of a terminal.
const maxRows = 500

// Plain returns a line without any control characters and escape sequences.
func Plain(line []byte) string {
	f := Filter{isPlain: true}
	return strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, string(f.Append(nil, line)))
}

// SequenceLength returns the length of the escape sequence at the start of data, or 0 if more is needed. A
// malformed sequence ends before the offending byte, so that it cannot hide the lines that follow.
func SequenceLength(data []byte) int {
	if len(data) < 2 {
		return 0
	}
	isString := strings.IndexByte("]PX^_", data[1]) >= 0 // OSC, DCS, SOS, PM or APC
	start, firstFinal := 1, byte('0')
	if data[1] == '[' {
		start, firstFinal = 2, '@'
	}
	for i := start; i < len(data); i++ {
		switch c := data[i]; {
		case isString && c == '\a':
			return i + 1
		case i == maxSequence, c < ' ', !isString && c > '~': // ESC also begins the terminator of a string
			return i
		case !isString && c >= firstFinal:
			return i + 1
		}
	}
	return 0
}

// appendSequence appends a sequence if it is harmless. The cursor stays within the rows of the stream, so
// that it cannot alter what the terminal showed before.
func (f *Filter) appendSequence(dst, sequence []byte) []byte {
	if f.isPlain || len(sequence) < 3 || sequence[1] != '[' {
		return dst
	}
	parameters, final := string(sequence[2:len(sequence)-1]), sequence[len(sequence)-1]
	if len(parameters) > maxParameters || strings.Trim(parameters, "0123456789;:") != "" {
		return dst
	}
	count := 1
	if n, err := strconv.Atoi(parameters); err == nil {
		count = min(max(n, 1), maxRows)
	}
	switch final {
	case 'm':
		f.isStyled = strings.Trim(parameters, "0") != ""
		return append(dst, sequence...)
	case 'K', 'C', 'D', 'G': // within the row
		return append(dst, sequence...)
	case 'J':
		if parameters == "" || parameters == "0" { // below the cursor
			return append(dst, sequence...)
		}
		return dst
	case 'A', 'F':
		count = min(count, f.row)
		f.row -= count
	case 'B', 'E':
		count = min(count, f.lastRow-f.row)
		f.row += count
	default:
		return dst
	}
	if count == 0 {
		return dst
	}
	dst = append(dst, escape, '[')
	if count > 1 {
		dst = strconv.AppendInt(dst, int64(count), 10)
	}
	return append(dst, final)
}
