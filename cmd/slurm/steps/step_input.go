package steps

import (
	"bytes"
	"io"
	"math"
	"os"
)

// sharedInput passes srun's standard input to a series of steps. Each step reads a regular file from the
// position that the first step began at. Other input cannot be repeated, so it continues where the
// previous step stopped.
type sharedInput struct {
	file   *os.File // nil unless the input is a regular file
	offset int64
	chunks chan []byte // closed at the end of the input
}

// newSharedInput takes ownership of r. Unless r is a regular file, a goroutine reads it until EOF or
// until srun exits.
func newSharedInput(r io.Reader) *sharedInput {
	if f, ok := r.(*os.File); ok {
		info, statErr := f.Stat()
		offset, seekErr := f.Seek(0, io.SeekCurrent)
		if statErr == nil && seekErr == nil && info.Mode().IsRegular() {
			return &sharedInput{file: f, offset: offset}
		}
	}
	in := &sharedInput{chunks: make(chan []byte)}
	go func() {
		defer close(in.chunks)
		buf := make([]byte, maxInputChunk)
		for {
			n, err := r.Read(buf)
			if n > 0 {
				in.chunks <- bytes.Clone(buf[:n])
			}
			if err != nil {
				return
			}
		}
	}()
	return in
}

// newReader returns the input of one step, which stops reading when ended is closed.
func (in *sharedInput) newReader(ended <-chan struct{}) io.Reader {
	if in.file != nil {
		return io.NewSectionReader(in.file, in.offset, math.MaxInt64)
	}
	return &stepInput{chunks: in.chunks, ended: ended}
}

// stepInput reads the chunks of a sharedInput until its step has ended.
type stepInput struct {
	chunks <-chan []byte
	ended  <-chan struct{}
	rest   []byte // unread part of the latest chunk
}

// Read implements io.Reader.
func (r *stepInput) Read(p []byte) (int, error) {
	select {
	case <-r.ended:
		return 0, io.EOF
	default:
	}
	if len(r.rest) == 0 {
		select {
		case r.rest = <-r.chunks:
		case <-r.ended:
		}
	}
	if len(r.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
