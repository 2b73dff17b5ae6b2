// Package textfile reads files that people have written, so that the editor and the operating system with which they
// saved them make no difference. It also knows the characters that come along when text is pasted from a web page or
// a word processor.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Limit is the size in bytes of the largest file, for the kinds that have no limit of their own.
const Limit = 64 << 20

// TooLargeError reports input of more than Limit bytes.
type TooLargeError struct{ Limit int64 }

// Error names the limit.
func (e *TooLargeError) Error() string {
	limit := fmt.Sprintf("%d bytes", e.Limit)
	if e.Limit%(1<<20) == 0 {
		limit = fmt.Sprintf("%d MiB", e.Limit>>20)
	}
	return "it is larger than the limit of " + limit + "; check that it is the right file"
}

// ErrBinary reports input that is not text.
var ErrBinary = errors.New("it contains NUL bytes; check that it is the right file, and save it as UTF-8 text")

// ReadBytes returns all of r unchanged, or a *TooLargeError.
func ReadBytes(r io.Reader, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(data)) > limit {
		return nil, &TooLargeError{limit}
	}
	return data, nil
}

// Read returns all of r as Text does, or a *TooLargeError.
func Read(r io.Reader, limit int64) ([]byte, error) {
	data, err := ReadBytes(r, limit)
	if err != nil {
		return nil, err
	}
	return Text(data)
}

// ReadFile is like Read for the file at path. Its errors are of type *fs.PathError.
func ReadFile(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := Read(f, limit)
	if _, namesPath := errors.AsType[*fs.PathError](err); err != nil && !namesPath {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text, err
}

// Text returns data as Decode does, and with LF in place of the line ends CRLF and CR. It fails with ErrBinary if
// data is not text.
func Text(data []byte) ([]byte, error) {
	text := Decode(data)
	if bytes.IndexByte(text, 0) >= 0 {
		return nil, ErrBinary
	}
	if bytes.IndexByte(text, '\r') < 0 {
		return text, nil
	}
	text = bytes.ReplaceAll(text, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(text, []byte("\r"), []byte("\n")), nil
}

// Decode returns data without its byte order mark, and converted to UTF-8 if the mark is that of UTF-16. Data without
// a mark keeps every byte.
func Decode(data []byte) []byte {
	if len(data) == 0 || data[0] < utf8.RuneSelf { // spares a large trace the copy
		return data
	}
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // the decoders replace what is invalid, and do not fail
	return text
}

// NewDecoder returns a reader of r that does what Decode does. It waits for the first three bytes, so it does not suit a terminal.
func NewDecoder(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// ReadLine returns the next line of r without its LF, CRLF or CR, for input that may stay open. At the end of the input
// it returns io.EOF. Other errors include ErrBinary and *TooLargeError.
func ReadLine(r *bufio.Reader, limit int64) (string, error) {
	var line []byte
	for {
		switch c, err := r.ReadByte(); {
		case err == io.EOF && len(line) > 0:
			return string(line), nil
		case err != nil:
			return "", err
		case c == '\r':
			if next, _ := r.Peek(1); string(next) == "\n" { // an error recurs with the next line
				r.Discard(1)
			}
			return string(line), nil
		case c == '\n':
			return string(line), nil
		case c == 0:
			return "", ErrBinary
		case int64(len(line)) == limit:
			return "", &TooLargeError{limit}
		default:
			line = append(line, c)
		}
	}
}
