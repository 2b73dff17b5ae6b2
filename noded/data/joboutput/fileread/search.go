package fileread

import (
	"bytes"
	"io"
	"time"
)

// Bounds on one search.
const (
	searchTime   = 2 * time.Second
	maxMatches   = 100
	contextBytes = 200 // of a line, on either side of the searched text
	searchBlock  = 1 << 20
)

// Match is a line that contains the searched text, or the part of a long line around it.
type Match struct {
	Offset int64
	Line   []byte
}

// search reads blocks until the end of the file, the deadline or the last allowed match. A carriage return
// ends a line too, because progress bars use it.
func search(f io.ReaderAt, size int64, request Request, deadline time.Time) (Response, error) {
	text := toLower(nil, request.Search)
	response := Response{Offset: min(max(request.Offset, 0), size), Size: size}
	buffer := make([]byte, contextBytes+searchBlock+len(text)+contextBytes)
	var folded []byte
	for response.Offset < size {
		base := max(response.Offset-contextBytes, 0)
		n, err := f.ReadAt(buffer[:min(int64(len(buffer)), size-base)], base)
		if err != nil && err != io.EOF {
			return Response{}, err
		}
		if err == io.EOF { // the file has shrunk
			response.Offset = size
			break
		}
		block := buffer[:n]
		folded = toLower(folded, block)
		at := int(response.Offset - base)
		end := min(at+searchBlock, n) // matches that begin here or later belong to the next block
		for at < end && len(response.Matches) < maxMatches {
			i := bytes.Index(folded[at:], text)
			if i < 0 || at+i >= end {
				at = end
				break
			}
			first, last := lineAround(block, at+i, at+i+len(text))
			response.Matches = append(response.Matches, Match{Offset: base + int64(first), Line: bytes.Clone(block[first:last])})
			at = last
		}
		response.Offset = base + int64(at)
		if len(response.Matches) == maxMatches || time.Now().After(deadline) {
			break
		}
	}
	return response, nil
}

// lineAround extends a range of data to its line, by at most contextBytes on either side.
func lineAround(data []byte, from, to int) (first, last int) {
	first = max(from-contextBytes, 0)
	first += bytes.LastIndexAny(data[first:from], "\r\n") + 1
	last = min(to+contextBytes, len(data))
	if i := bytes.IndexAny(data[to:last], "\r\n"); i >= 0 {
		last = to + i
	}
	return first, last
}

// toLower copies data to buffer with its ASCII letters in lower case. Unlike bytes.ToLower, it keeps offsets.
func toLower(buffer, data []byte) []byte {
	buffer = append(buffer[:0], data...)
	for i, c := range buffer {
		if c-'A' < 26 {
			buffer[i] = c + 'a' - 'A'
		}
	}
	return buffer
}
