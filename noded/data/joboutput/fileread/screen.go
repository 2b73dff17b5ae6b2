package fileread

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"unicode/utf8"

	"muster/internal/termfilter"
)

// The size of a screen.
const (
	screenRows = 64
	// rowBytes is where a long line continues in another row. A progress bar of 400 block characters still fits.
	rowBytes = 1280
	// carriedBytes is how much of such a line the next row repeats, so that a search finds a text across the break.
	carriedBytes = 2 * contextBytes
)

const (
	escape = 0x1b
	del    = 0x7f
)

// row is a line of a screen, or a part of a long one.
type row struct {
	text    []byte
	carried int   // bytes at the start of text that belong to the previous row
	start   int64 // the offset at which the row was added
	drawnAt int64 // the offset of the latest text in its first column
}

// screen works out the text that a terminal shows for the control functions that package termfilter keeps. Every character
// counts as one column.
type screen struct {
	offset    int64 // of the next byte to display
	keepsTabs bool  // a tab is a character, and does not move the cursor

	rows        [screenRows]row // a ring
	first, last int             // the numbers of the rows on the screen
	// current is the number of the cursor's row. It is negative in the rows above the offset at which the screen began. An
	// earlier search has covered those, so their text goes to hidden.
	current int
	topmost int // the lowest value of current
	hidden  row
	at      int // the cursor's index in the text of its row
	leave   func(*row)
}

// newScreen returns a screen that begins at an offset, after some text of the same line. It calls leave for each row that
// can change no more, in their order.
func newScreen(offset int64, before []byte, leave func(*row)) *screen {
	s := &screen{offset: offset, leave: leave}
	if offset > 0 {
		s.topmost = -screenRows
	}
	s.begin(before)
	return s
}

func (s *screen) row() *row {
	if s.current < 0 {
		return &s.hidden
	}
	return &s.rows[uint(s.current)%screenRows]
}

// begin empties the cursor's row, which continues the line before.
func (s *screen) begin(before []byte) {
	r := s.row()
	r.text = append(r.text[:0], before[max(len(before)-carriedBytes, 0):]...)
	s.at = len(r.text)
	r.carried = s.at
	r.start = s.offset
	r.drawnAt = s.offset
}

// display displays the data at s.offset, and advances that. It stops before an incomplete escape sequence.
func (s *screen) display(data []byte) {
	for len(data) > 0 {
		n := textLength(data[:min(len(data), rowBytes)])
		switch {
		case n > 0:
			n = s.write(data[:n])
		case data[0] == escape:
			if n = termfilter.SequenceLength(data); n == 0 {
				return
			}
			s.perform(data[:n])
		case data[0] == '\t' && s.keepsTabs:
			n = s.write(data[:1])
		default:
			s.offset++
			s.control(data[0])
			data = data[1:]
			continue
		}
		s.offset += int64(n)
		data = data[n:]
	}
}

// write writes as much text at the cursor as fits into a row, and returns its length.
func (s *screen) write(text []byte) int {
	if s.at >= rowBytes && (utf8.RuneStart(text[0]) || s.at >= rowBytes+utf8.UTFMax) {
		s.nextRow(s.row().text)
	}
	text = text[:min(len(text), max(rowBytes-s.at, 1))]
	r := s.row()
	if s.at == 0 {
		r.drawnAt = s.offset
	}
	if s.at == len(r.text) {
		r.text = append(r.text, text...)
	} else {
		covered, _ := skipCharacters(r.text[s.at:], countCharacters(text))
		r.text = slices.Replace(r.text, s.at, s.at+covered, text...)
		r.text = r.text[:min(len(r.text), 2*rowBytes)] // overwriting with longer characters must not let it grow forever
	}
	s.at += len(text)
	return len(text)
}

// nextRow moves the cursor to the start of the next row. If that is new, it continues the line before.
func (s *screen) nextRow(before []byte) {
	s.current++
	s.at = 0
	if s.current <= s.last {
		return
	}
	s.last++
	if s.last-s.first == screenRows {
		s.leave(s.row())
		s.first++
		s.topmost = s.first
	}
	s.begin(before)
}

func (s *screen) control(c byte) {
	switch c {
	case '\n':
		s.nextRow(nil)
	case '\r':
		s.moveTo(0)
	case '\b':
		s.moveTo(s.column() - 1)
	case '\t':
		s.advance(8 - s.column()%8)
	}
}

// perform carries out an escape sequence that moves the cursor or erases text.
func (s *screen) perform(sequence []byte) {
	final := sequence[len(sequence)-1]
	if final == 'm' || len(sequence) < 3 || sequence[1] != '[' {
		return
	}
	parameter := 0
	for _, c := range sequence[2 : len(sequence)-1] {
		if c-'0' > 9 {
			return
		}
		parameter = min(10*parameter+int(c-'0'), rowBytes)
	}
	count := max(parameter, 1)
	switch final {
	case 'A':
		s.moveDown(-count, s.column())
	case 'B':
		s.moveDown(count, s.column())
	case 'C':
		s.advance(count)
	case 'D':
		s.moveTo(s.column() - count)
	case 'E':
		s.moveDown(count, 0)
	case 'F':
		s.moveDown(-count, 0)
	case 'G':
		s.moveTo(count - 1)
	case 'K':
		s.eraseInRow(parameter)
	case 'J':
		if parameter == 0 {
			s.eraseBelow()
		}
	}
}

func (s *screen) column() int { return countCharacters(s.row().text[:s.at]) }

// moveTo moves the cursor within its row.
func (s *screen) moveTo(column int) {
	s.at = 0
	s.advance(max(column, 0))
}

func (s *screen) moveDown(rows, column int) {
	s.current = min(max(s.current+rows, s.topmost), s.last)
	s.moveTo(column)
}

// advance moves the cursor to the right, and adds spaces beyond the end of the text.
func (s *screen) advance(columns int) {
	r := s.row()
	n, missing := skipCharacters(r.text[s.at:], columns)
	s.at += n
	for ; missing > 0 && s.at < rowBytes; missing-- {
		r.text = append(r.text, ' ')
		s.at++
	}
}

// eraseInRow erases the text after the cursor in mode 0, that before it in mode 1, and both in mode 2.
func (s *screen) eraseInRow(mode int) {
	r := s.row()
	if mode == 0 || mode == 2 {
		r.text = r.text[:s.at]
	}
	if mode == 1 || mode == 2 {
		column := s.column()
		under, _ := skipCharacters(r.text[s.at:], 1)
		r.text = slices.Replace(r.text, 0, s.at+under, bytes.Repeat([]byte{' '}, column+min(under, 1))...)
		s.at = column
	}
	r.carried = min(r.carried, len(r.text))
}

func (s *screen) eraseBelow() {
	s.eraseInRow(0)
	for i := max(s.current+1, 0); i <= s.last; i++ {
		r := &s.rows[i%screenRows]
		r.text = r.text[:0]
		r.carried = 0
	}
}

// interrupt returns the offset at which another screen can take over, which is later than begun. That screen then shows the
// cursor's row, which may be incomplete.
func (s *screen) interrupt(begun int64) int64 {
	r := s.row()
	if s.current < 0 || r.drawnAt <= begun {
		return s.offset
	}
	r.text = r.text[:0]
	r.carried = 0
	return r.drawnAt
}

// clear lets all rows leave. The screen cannot be used afterward.
func (s *screen) clear() {
	for ; s.first <= s.last; s.first++ {
		s.leave(&s.rows[s.first%screenRows])
	}
}

// textLength returns the number of bytes before the first ASCII control character.
func textLength(data []byte) int {
	n := 0
	for ; n+8 <= len(data); n += 8 {
		word := binary.LittleEndian.Uint64(data[n:])
		ascii := word &^ highBits
		if controls := (^(ascii + (0x80-' ')*eachByte) | (ascii + eachByte)) &^ word & highBits; controls != 0 {
			return n + bits.TrailingZeros64(controls)/8
		}
	}
	for n < len(data) && data[n] >= ' ' && data[n] != del {
		n++
	}
	return n
}

// startsInWord counts the bytes among the first eight that begin a character.
func startsInWord(text []byte) int {
	word := binary.LittleEndian.Uint64(text)
	return 8 - bits.OnesCount64(word&^(word<<1)&highBits)
}

// countCharacters counts the bytes that begin a character. Unlike utf8.RuneCount, it counts a character once if it is split between
// two calls.
func countCharacters(text []byte) (count int) {
	for ; len(text) >= 8; text = text[8:] {
		count += startsInWord(text)
	}
	for _, c := range text {
		if utf8.RuneStart(c) {
			count++
		}
	}
	return count
}

// skipCharacters returns the length of the first count characters of text, and how many of them it lacks.
func skipCharacters(text []byte, count int) (n, missing int) {
	for ; count >= 8 && n+8 <= len(text); n += 8 {
		count -= startsInWord(text[n:])
	}
	for ; n < len(text); n++ {
		if utf8.RuneStart(text[n]) {
			if count == 0 {
				break
			}
			count--
		}
	}
	return n, count
}
