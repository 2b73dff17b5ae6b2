package store

import (
	"bytes"
	"fmt"

	"github.com/klauspost/compress/s2"

	"muster/state"
)

// Large entries are compressed once, by the leader. Each entry is written to three logs, sent over
// two connections and copied again within each controller. Most of its bytes are scripts and
// environments, which are nearly identical across one user's jobs.
const (
	compressedEntryMarker = 0xff    // first byte of a compressed entry; state formats count from 1
	minCompressBytes      = 2 << 10 // smallest entry worth compressing
	maxDecodedBytes       = 1 << 30 // keeps a corrupt entry from exhausting memory
)

// entryEncoder encodes Raft entries. It reuses its buffers and is not safe for concurrent use.
type entryEncoder struct{ plain, compressed []byte }

// encode returns the encoded entry, compressed if it is large enough.
func (c *entryEncoder) encode(e *state.Entry) []byte {
	c.plain = e.Encode(c.plain[:0])
	if len(c.plain) < minCompressBytes {
		return bytes.Clone(c.plain)
	}
	//lint:ignore SA1019 S2 is the stored format, which controllers of earlier releases must read too.
	c.compressed = s2.Encode(c.compressed[:cap(c.compressed)], c.plain)
	return append([]byte{compressedEntryMarker}, c.compressed...)
}

// entryDecoder decodes Raft entries. It reuses its buffer and is not safe for concurrent use.
type entryDecoder struct{ plain []byte }

// decode reverses encode. The entry's blobs and commands are valid until the next call.
func (c *entryDecoder) decode(b []byte) (*state.Entry, error) {
	if len(b) == 0 || b[0] != compressedEntryMarker {
		return state.DecodeEntry(b)
	}
	if n, err := s2.DecodedLen(b[1:]); err != nil || n > maxDecodedBytes {
		return nil, fmt.Errorf("decompress Raft entry of %d bytes: invalid decoded size %d (%v)", len(b), n, err)
	}
	plain, err := s2.Decode(c.plain[:cap(c.plain)], b[1:])
	if err != nil {
		return nil, fmt.Errorf("decompress Raft entry: %w", err)
	}
	c.plain = plain
	if len(plain) > 4*targetEntryBytes {
		c.plain = nil // do not retain the buffer of one oversized command
	}
	return state.DecodeEntry(plain)
}
