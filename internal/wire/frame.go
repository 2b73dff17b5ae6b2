package wire

import (
	"encoding/binary"
	"fmt"
	"io"
)

// AppendFrame appends the encoding of m, prefixed with its length as four big-endian bytes.
func AppendFrame(b []byte, m Message) []byte {
	at := len(b)
	b = Encode(append(b, 0, 0, 0, 0), m)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// ReadFrame reads one frame of at most maxBytes and decodes it into m, which must be a zero value.
// It returns io.EOF if the stream ends between frames.
func ReadFrame(r io.Reader, m Message, maxBytes int) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[:])
	if uint64(n) > uint64(maxBytes) {
		return fmt.Errorf("message of %d bytes exceeds the limit of %d", n, maxBytes)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return fmt.Errorf("truncated message: %w", err)
	}
	return DecodeUntrusted(b, m)
}
