package state

import (
	"errors"
	"fmt"
	"hash/crc32"

	"muster/internal/version"
	"muster/internal/wire"
	"muster/job"
)

// ErrUnsupported is wrapped by errors about entries, commands and snapshot files that were written
// by a newer version of the program.
var ErrUnsupported = errors.New("state: not supported by this version of the program")

// entryFormat is the format version, stored in the first byte of every Raft log entry.
const entryFormat = 1

// Entry is the payload of one Raft log entry: a batch of the commands that arrived while earlier
// entries were being replicated.
type Entry struct {
	Now      job.Time   `wire:"1"` // timestamp assigned by the leader
	Commands []Envelope `wire:"2"`
	// Blobs holds new blobs that the commands refer to by hash. The controller stores them; the
	// state machine only counts references.
	Blobs []Blob `wire:"3"`
	// AfterOutage is set if state time has stepped, or has advanced by more than MaxEntryGap, since
	// the previous entry.
	AfterOutage bool `wire:"4"`
	// MinJobID and MinSLUID are the leader's next IDs when it built the entry. They have an effect
	// only after a command was skipped: they keep the IDs that it used from going to other jobs.
	MinJobID job.ID `wire:"5"`
	MinSLUID uint64 `wire:"6"`
	// Election is set in the first entry of a leader's term.
	Election *Election `wire:"76"`
}

// Election describes a change of leader.
type Election struct {
	Leader string `wire:"1"`
	// LastContact is the state time at which the new leader last heard from the previous one, or 0 if
	// it has not since it started.
	LastContact job.Time `wire:"2"`
}

// Blob is a large part of a submission: a batch script or an environment.
type Blob struct {
	Hash job.Hash `wire:"1"`
	Data []byte   `wire:"2,nocopy"`
}

// Envelope is an encoded command together with its sender and request metadata.
type Envelope struct {
	Kind      Kind      `wire:"1"`
	Body      []byte    `wire:"2,nocopy"` // the wire-encoded command
	Actor     Actor     `wire:"3"`
	RequestID RequestID `wire:"4"` // zero disables deduplication, as for the daemons' own commands
	FirstSent job.Time  `wire:"5"` // when the first try that may have been applied was sent, by the leader's clock
	// AuditText describes the user's request for the audit log. If it is empty, the command is not
	// audited. Text beyond the audit log's length limit is truncated.
	AuditText string `wire:"6"`
	// Digest is a hash of the client's request. A command that repeats a RequestID with a different
	// digest is not a retry, and is rejected.
	Digest uint64 `wire:"12"`
	// Need is the cluster version from which the command may be proposed.
	Need wire.Need `wire:"-"`
}

// RequestID identifies a client request for deduplication. The client generates it at random and
// reuses it for every retry.
type RequestID [16]byte

// Actor identifies the user who requested a change and the host they called from.
type Actor struct {
	UID  uint32 `wire:"1"`
	User string `wire:"2"`
	Host string `wire:"3"`
}

// Encode appends the Raft log encoding of e to dst.
func (e *Entry) Encode(dst []byte) []byte {
	return wire.Encode(append(dst, entryFormat), e)
}

// DecodeEntry decodes an entry written by Encode. The command bodies alias b.
func DecodeEntry(b []byte) (*Entry, error) {
	if len(b) == 0 {
		return nil, fmt.Errorf("%w: empty entry", wire.ErrCorrupt)
	}
	if b[0] != entryFormat {
		return nil, fmt.Errorf("%w: entry format %d (supported: %d); upgrade this controller", ErrUnsupported, b[0], entryFormat)
	}
	e := new(Entry)
	if err := wire.DecodeStrict(b[1:], e); err != nil {
		return nil, fmt.Errorf("decode raft entry: %w", err)
	}
	return e, nil
}

// NewEnvelope encodes c into an envelope. The caller sets FirstSent if needed.
func NewEnvelope(c Command, by Actor, req RequestID) Envelope {
	body, need := encodeCommand(c)
	return Envelope{Kind: c.Kind(), Body: body, Need: need, Actor: by, RequestID: req}
}

// Decode decodes the command in the envelope.
func (e *Envelope) Decode() (Command, error) { return e.decode(&wire.Coder{}) }

func (e *Envelope) decode(decoder *wire.Coder) (Command, error) {
	c := newCommand(e.Kind)
	if c == nil {
		return nil, fmt.Errorf("%w: command kind %d is unknown to Muster %s; upgrade this controller", ErrUnsupported, e.Kind, version.String())
	}
	if err := decoder.Next(e.Body, c); err != nil {
		return nil, fmt.Errorf("decode command of kind %d: %w", e.Kind, err)
	}
	return c, nil
}

// stringCache interns the short strings of decoded commands. Most jobs name the same few accounts,
// partitions and nodes; without interning, those copies would be most of the objects that the
// garbage collector has to scan.
type stringCache [4096]string

// maxInternedLen is the length in bytes of the longest string that is interned.
const maxInternedLen = 64

func (c *stringCache) intern(b []byte) string {
	if len(b) > maxInternedLen {
		return string(b)
	}
	s := &c[crc32.ChecksumIEEE(b)%uint32(len(c))]
	if *s != string(b) {
		*s = string(b)
	}
	return *s
}
