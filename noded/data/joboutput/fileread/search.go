package fileread

import (
	"bytes"
	"encoding/binary"
	"io"
	"time"

	"muster/internal/termfilter"
)

// Bounds on one search.
const (
	searchTime   = 2 * time.Second
	maxMatches   = 100
	contextBytes = 200 // of a line, on either side of the searched text
	searchBlock  = 256 << 10
	// lookBehind is how much of the file a search reads to find the beginning of a line that it continues.
	lookBehind = 8 << 10
)

// Match is a line that contains the searched text as it is displayed, or the part of a long line around it.
type Match struct {
	Offset int64 // from which the file must be displayed to show it
	Line   []byte
}

// search displays a file on a screen and searches the rows that leave it, until the end of the file, the deadline or the
// last allowed match.
func search(f io.ReaderAt, size int64, request Request, deadline time.Time) (Response, error) {
	start := min(max(request.Offset, 0), size)
	before, err := lineBefore(f, start)
	if err != nil {
		return Response{}, err
	}
	found := &finder{text: toLower(nil, request.Search)}
	s := newScreen(start, before, found.examine)
	s.keepsTabs = bytes.ContainsRune(request.Search, '\t')
	buffer := make([]byte, searchBlock)
	next := size
	for s.offset < size && found.stoppedAt == 0 {
		n, err := f.ReadAt(buffer[:min(searchBlock, size-s.offset)], s.offset)
		if err != nil && err != io.EOF {
			return Response{}, err
		}
		isLast := err == io.EOF || s.offset+int64(n) == size // the file may have shrunk
		s.display(buffer[:n])
		if isLast {
			break
		}
		if time.Now().After(deadline) {
			next = s.interrupt(start)
			break
		}
	}
	s.clear()
	if found.stoppedAt != 0 {
		next = found.stoppedAt
	}
	return Response{Offset: next, Size: size, Matches: found.matches}, nil
}

// lineBefore returns the text that precedes an offset in its line.
func lineBefore(f io.ReaderAt, offset int64) ([]byte, error) {
	from := max(offset-lookBehind, 0)
	data, err := io.ReadAll(io.NewSectionReader(f, from, offset-from))
	return []byte(termfilter.Plain(data[bytes.LastIndexAny(data, "\r\n")+1:])), err
}

// finder collects the rows that contain a text.
type finder struct {
	text    []byte // in lower case
	matches []Match
	// stoppedAt is the offset of the first row that was not examined because there are enough matches, or 0.
	stoppedAt int64
	folded    []byte
}

func (f *finder) examine(r *row) {
	if len(f.matches) == maxMatches {
		if f.stoppedAt == 0 {
			f.stoppedAt = r.start
		}
		return
	}
	f.folded = toLower(f.folded, r.text)
	from := max(r.carried-len(f.text)+1, 0) // an earlier match belongs to the previous row
	i := bytes.Index(f.folded[from:], f.text)
	if i < 0 {
		return
	}
	at := from + i
	line := r.text[max(at-contextBytes, 0):min(at+len(f.text)+contextBytes, len(r.text))]
	match := Match{Offset: r.start, Line: bytes.Clone(bytes.TrimRight(line, " "))}
	if r.drawnAt-r.start > searchBlock { // a viewer would not read as far as the last state of this progress bar
		match.Offset = r.drawnAt
	}
	f.matches = append(f.matches, match)
}

// Masks with which eight bytes are handled at once.
const (
	eachByte = 0x0101010101010101
	highBits = 0x80 * eachByte
)

// toLower copies data to buffer with its ASCII letters in lower case. Unlike bytes.ToLower, it keeps offsets.
func toLower(buffer, data []byte) []byte {
	buffer = append(buffer[:0], data...)
	rest := buffer
	for ; len(rest) >= 8; rest = rest[8:] {
		word := binary.LittleEndian.Uint64(rest)
		ascii := word &^ highBits
		upper := (ascii + (0x80-'A')*eachByte) &^ (ascii + (0x7f-'Z')*eachByte) &^ word & highBits
		binary.LittleEndian.PutUint64(rest, word|upper>>2)
	}
	for i, c := range rest {
		if c-'A' < 26 {
			rest[i] = c + 'a' - 'A'
		}
	}
	return buffer
}
