package api

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"muster/internal/wire"
)

// ErrFrame is wrapped by errors about frames that violate the protocol. Nothing more can be read
// from the connection afterward.
var ErrFrame = errors.New("malformed frame")

// frameHeaderSize is the number of bytes before a frame's payload.
const frameHeaderSize = 5

// frameAllocStep is the initial buffer size for a long frame. The buffer grows only as data
// arrives, so a forged length cannot make the reader allocate much memory.
const frameAllocStep = 64 << 10

// ReadFrame reads one frame. The payload is stored in buf if it fits, and then stays valid until
// buf is reused. The error is io.EOF only if the stream ended between two frames.
func ReadFrame(r io.Reader, buf []byte) (kind byte, payload []byte, err error) {
	return readFrame(r, buf, MaxFrame)
}

func readFrame(r io.Reader, buf []byte, limit int) (kind byte, payload []byte, err error) {
	var header [frameHeaderSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(header[:4])
	if size < 1 || uint64(size) > uint64(limit) {
		return 0, nil, fmt.Errorf("%w: length %d, want 1 to %d", ErrFrame, size, limit)
	}
	payload, err = readN(r, buf[:0], int(size-1))
	return header[4], payload, err
}

// ReadBoundedFrame is like ReadFrame but rejects frames longer than limit bytes.
func ReadBoundedFrame(r io.Reader, limit int) (kind byte, payload []byte, err error) {
	return readFrame(r, nil, limit)
}

// readN reads exactly n bytes from r and appends them to buf.
func readN(r io.Reader, buf []byte, n int) ([]byte, error) {
	for n > 0 {
		free := cap(buf) - len(buf)
		if free == 0 {
			grown := make([]byte, len(buf), len(buf)+min(n, max(frameAllocStep, len(buf))))
			copy(grown, buf)
			buf = grown
			free = cap(buf) - len(buf)
		}
		step := min(n, free)
		got, err := io.ReadFull(r, buf[len(buf):len(buf)+step])
		buf = buf[:len(buf)+got]
		n -= got
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return buf, err
		}
	}
	return buf, nil
}

// AppendFrame appends one frame to dst. It fails if the payload does not fit in MaxFrame.
func AppendFrame(dst []byte, kind byte, payload []byte) ([]byte, error) {
	if len(payload) >= MaxFrame {
		return dst, frameTooLongError(len(payload))
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(payload)+1))
	return append(append(dst, kind), payload...), nil
}

// AppendMessage appends one frame whose payload is the encoding of m.
func AppendMessage(dst []byte, kind byte, m wire.Message) ([]byte, error) {
	start := len(dst)
	dst = wire.Encode(append(dst, 0, 0, 0, 0, kind), m)
	size := len(dst) - start - frameHeaderSize
	if size >= MaxFrame {
		return dst[:start], frameTooLongError(size)
	}
	binary.BigEndian.PutUint32(dst[start:], uint32(size+1))
	return dst, nil
}

// WriteFrame writes one frame with a single call to w.Write.
func WriteFrame(w io.Writer, kind byte, payload []byte) error {
	b, err := AppendFrame(make([]byte, 0, frameHeaderSize+len(payload)), kind, payload)
	if err != nil {
		return err
	}
	_, err = w.Write(b)
	return err
}

func frameTooLongError(n int) error {
	return fmt.Errorf("%w: message of %d bytes exceeds the limit of %d", ErrFrame, n, MaxFrame-1)
}
