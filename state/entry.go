package state

import (
	"errors"
	"fmt"
	"hash/crc32"

	"muster/internal/wire"
)

// ErrUnknown is wrapped by errors about entries, commands and snapshots that
// this program does not know: it is too old for what the cluster does.
var ErrUnknown = errors.New("state: not known to this version of the program")

// entryFormat is the first byte of every entry in the raft log.
const entryFormat = 1

// Encode appends the bytes of an entry for the raft log.
func (e *Entry) Encode(dst []byte) []byte {
	return wire.Encode(append(dst, entryFormat), e)
}

// DecodeEntry reads what Encode wrote. The bodies of its commands are parts of b.
func DecodeEntry(b []byte) (*Entry, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("%w: an empty entry", wire.ErrCorrupt)
	}
	if b[0] != entryFormat {
		return nil, fmt.Errorf("%w: entry format %d (known: %d); upgrade this controller", ErrUnknown, b[0], entryFormat)
	}
	e := new(Entry)
	if err := wire.Decode(b[1:], e); err != nil {
		return nil, fmt.Errorf("decode raft entry: %w", err)
	}
	return e, nil
}

// NewEnvelope makes an envelope of a command. FirstTry is left to the caller.
func NewEnvelope(c Command, by Actor, req RequestID) Envelope {
	return Envelope{Kind: c.Kind(), Body: wire.Encode(nil, c), By: by, Request: req}
}

// Open decodes the command in an envelope.
func (e *Envelope) Open() (Command, error) { return e.open(&wire.Coder{}) }

func (e *Envelope) open(by *wire.Coder) (Command, error) {
	c := newCommand(e.Kind)
	if c == nil {
		return nil, fmt.Errorf("%w: command kind %d; upgrade this controller", ErrUnknown, e.Kind)
	}
	if err := by.Next(e.Body, c); err != nil {
		return nil, fmt.Errorf("decode command of kind %d: %w", e.Kind, err)
	}
	return c, nil
}

// recentNames is a cache of the short strings of commands. Jobs name the same few accounts, partitions
// and nodes, and with a copy each these would be most of what the garbage collector has to visit.
type recentNames [4096]string

// longestName is the length in bytes up to which strings are shared.
const longestName = 64

func (r *recentNames) intern(b []byte) string {
	if len(b) > longestName {
		return string(b)
	}
	s := &r[crc32.ChecksumIEEE(b)%uint32(len(r))]
	if *s != string(b) {
		*s = string(b)
	}
	return *s
}
