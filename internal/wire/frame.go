package wire

import (
	"encoding/binary"
	"fmt"
	"io"
)

// AppendFrame appends m behind its length, four bytes big-endian.
func AppendFrame(b []byte, m Message) []byte {
	at := len(b)
	b = Encode(append(b, 0, 0, 0, 0), m)
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

// ReadFrame reads one such message of at most so many bytes into m, a zero value. It
// returns io.EOF when the other side has closed between two messages.
func ReadFrame(r io.Reader, m Message, most int) error {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	n := binary.BigEndian.Uint32(head[:])
	if uint64(n) > uint64(most) {
		return fmt.Errorf("a message of %d bytes, at most %d are taken", n, most)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r, b); err != nil {
		return fmt.Errorf("message cut off: %w", err)
	}
	return DecodeUntrusted(b, m)
}
