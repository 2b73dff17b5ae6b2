package store

import (
	"bytes"
	"fmt"

	"github.com/klauspost/compress/s2"

	"muster/state"
)

// An entry of the log goes into three logs and over two connections, and is then handed on within
// each controller. Most of it is scripts and environments, and those of one user have nearly the same
// text. So long entries are compressed, once.
const (
	packedEntry = 0xff    // first byte of a compressed entry; the state's own formats count from 1
	packFrom    = 2 << 10 // bytes of an entry from which on that is worth it
	mostEntry   = 1 << 30 // bytes of an entry, so that a damaged one can't take all memory
)

// entryEncoder makes the bytes of entries. It keeps its memory and serves one goroutine.
type entryEncoder struct{ plain, packed []byte }

// encode makes the bytes of an entry, compressed if that is worth it.
func (c *entryEncoder) encode(e *state.Entry) []byte {
	c.plain = e.Encode(c.plain[:0])
	if len(c.plain) < packFrom {
		return bytes.Clone(c.plain)
	}
	c.packed = s2.Encode(c.packed[:cap(c.packed)], c.plain)
	return append([]byte{packedEntry}, c.packed...)
}

// entryDecoder reads the bytes of entries. It keeps its memory and serves one goroutine.
type entryDecoder struct{ plain []byte }

// decode reads what encode wrote. The blobs and commands of the entry are good until the next call.
func (c *entryDecoder) decode(b []byte) (*state.Entry, error) {
	if len(b) == 0 || b[0] != packedEntry {
		return state.DecodeEntry(b)
	}
	if n, err := s2.DecodedLen(b[1:]); err != nil || n > mostEntry {
		return nil, fmt.Errorf("unpack a raft entry of %d bytes: it would have %d (%v)", len(b), n, err)
	}
	plain, err := s2.Decode(c.plain[:cap(c.plain)], b[1:])
	if err != nil {
		return nil, fmt.Errorf("unpack a raft entry: %w", err)
	}
	c.plain = plain
	if len(plain) > 4*entryBytes {
		c.plain = nil // a single long command's: it is not kept for that
	}
	return state.DecodeEntry(plain)
}
