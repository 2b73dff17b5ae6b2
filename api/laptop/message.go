package laptop

import (
	"bufio"
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
)

// maxValueBytes bounds the memory that the other side can claim. It suffices for over a million files.
const maxValueBytes = 256 << 20

// Writer writes one message, which is a DEFLATE stream: ssh cannot compress what the inner connection has encrypted.
// A message is a sequence of contents, each in chunks that begin with their length and end with an empty one.
type Writer struct {
	buffer     *bufio.Writer
	compressor *flate.Writer
}

// NewWriter begins a message.
func NewWriter(w io.Writer) *Writer {
	buffer := bufio.NewWriterSize(w, 32<<10)
	compressor, _ := flate.NewWriter(buffer, 3) // the level is valid
	return &Writer{buffer: buffer, compressor: compressor}
}

// Write adds to the current content.
func (w *Writer) Write(chunk []byte) (int, error) {
	if len(chunk) == 0 {
		return 0, nil
	}
	w.compressor.Write(binary.AppendUvarint(nil, uint64(len(chunk)))) // the next write repeats an error
	return w.compressor.Write(chunk)
}

// EndContent ends the current content.
func (w *Writer) EndContent() error {
	_, err := w.compressor.Write([]byte{0})
	return err
}

// Value adds a content with the JSON of v.
func (w *Writer) Value(v any) error {
	if err := json.MarshalWrite(w, v); err != nil {
		return err
	}
	return w.EndContent()
}

// Close ends the message, and leaves the underlying writer open.
func (w *Writer) Close() error {
	if err := w.compressor.Close(); err != nil {
		return err
	}
	return w.buffer.Flush()
}

// WriteMessage writes a message with one value.
func WriteMessage(to io.Writer, v any) error {
	w := NewWriter(to)
	if err := w.Value(v); err != nil {
		return err
	}
	return w.Close()
}

// Reader reads one message, and nothing beyond it.
type Reader struct{ r *bufio.Reader }

// NewReader begins to read a message.
func NewReader(r *bufio.Reader) *Reader { return &Reader{bufio.NewReader(flate.NewReader(r))} }

// Content returns the next content, which the caller must read to its end.
func (r *Reader) Content() io.Reader { return &content{r: r.r} }

// Value decodes the next content.
func (r *Reader) Value(v any) error {
	var text bytes.Buffer
	if n, err := io.CopyN(&text, r.Content(), maxValueBytes); n == maxValueBytes {
		return fmt.Errorf("a message has over %d MB", maxValueBytes>>20)
	} else if err != io.EOF {
		return err
	}
	return json.Unmarshal(text.Bytes(), v, json.RejectUnknownMembers(true))
}

// Close skips the rest of the message. It fails if the message is incomplete.
func (r *Reader) Close() error {
	_, err := io.Copy(io.Discard, r.r)
	return err
}

// ReadMessage reads a message with one value.
func ReadMessage(from *bufio.Reader, v any) error {
	r := NewReader(from)
	if err := r.Value(v); err != nil {
		return err
	}
	return r.Close()
}

type content struct {
	r        *bufio.Reader
	left     uint64 // of the current chunk
	hasEnded bool
}

func (c *content) Read(p []byte) (n int, err error) {
	if c.left == 0 && !c.hasEnded {
		c.left, err = binary.ReadUvarint(c.r)
		c.hasEnded = err == nil && c.left == 0
	}
	if c.hasEnded {
		return 0, io.EOF
	}
	if err == nil {
		n, err = c.r.Read(p[:min(uint64(len(p)), c.left)])
		c.left -= uint64(n)
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
