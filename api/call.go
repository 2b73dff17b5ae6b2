package api

import (
	"cmp"
	"fmt"
	"time"

	"muster/internal/english"
	"muster/internal/version"
	"muster/job"
)

// LongPollKeepalive is how often a controller shows that it is still there during a long poll, or a similar stream.
const LongPollKeepalive = 4 * time.Second

// Call is one RPC request from a client. Body holds the wire-encoded request message of Method.
type Call struct {
	Method    string          `wire:"1"`
	Body      []byte          `wire:"2,nocopy"`
	RequestID [16]byte        `wire:"3"` // identifies a write; the same for all of its retries
	FirstTry  int64           `wire:"4"` // when a write was first sent: Unix milliseconds, client's clock
	Read      ReadLevel       `wire:"5"`
	MinIndex  uint64          `wire:"6"` // the response must reflect at least this Raft index
	Version   version.Cluster `wire:"7"` // the newest that the client supports
	AgeMS     uint64          `wire:"8"` // milliseconds between a write's first try and this one
	Token     string          `wire:"9"` // user token (MethodUserToken) to act under; "" for the caller
	// UnappliedMS is the part of AgeMS that passed before the first try that may have been applied. A write that has
	// waited out a long outage is therefore not too old for deduplication.
	UnappliedMS uint64 `wire:"10"`
	// History is the End.History of the client's earlier calls, or 0. The call fails with ErrRestored if it is out of date.
	History uint64 `wire:"11"`
	// Held lists the allocations that the agent must end when the connection closes. A restarted agent has forgotten them.
	Held []job.ID `wire:"12"`
	// Submitted is the job that the client works for, if it has submitted one. The call fails with ErrRestored if the
	// controllers have lost that job.
	Submitted JobIdentity `wire:"20"`

	mayBeApplied bool `wire:"-"` // the outcome of an earlier try is unknown
}

// JobIdentity identifies a job even after a rollback of the controllers' data, which gives its ID to another job. The
// zero value is no job.
type JobIdentity struct {
	ID   job.ID   `wire:"1"`
	Time job.Time `wire:"2"` // job.Times.Submit, which requeues keep and the tasks of an array share
}

// ReadLevel selects the consistency of a read.
type ReadLevel uint8

// Read consistency levels.
const (
	// ReadLocal reflects the controller's local state, at MinIndex or later.
	ReadLocal ReadLevel = iota
	// ReadLinearizable reflects every write acknowledged before the call. Any controller serves it.
	ReadLinearizable
	// ReadLive is linearizable and includes data that only the leader has, such as node load,
	// usage samples of running jobs and scheduler statistics.
	ReadLive
)

// Caller identifies the user behind an RPC. The agent fills it in from the socket's peer
// credentials and the name service. A controller trusts it only as far as the agent's role allows.
type Caller struct {
	UID   uint32 `wire:"1"`
	GID   uint32 `wire:"2"`
	User  string `wire:"3"`
	Group string `wire:"4"`
	Host  string `wire:"6"` // host name of the agent
	PID   int32  `wire:"7"`
	// GroupNames lists the user's groups according to the name service of the controller that handles the call. It
	// is nil if the lookup has failed, or if nothing in the cluster depends on groups.
	GroupNames []string `wire:"-"`
	// Sender is set by the daemon that makes or relays the call.
	Sender Sender `wire:"8"`
	// Authority is set by the controller, like all following fields.
	Authority Authority `wire:"9"`
	// RootOf is set when root on a compute node reads as an anonymous user. It
	// names that node. The caller may see the node and its jobs despite private_data.
	RootOf string `wire:"43"`
	// Origin lists the credentials that vouch for the caller.
	Origin job.Origin `wire:"90"`
	// ByToken is set if the caller presented a token or a browser session.
	ByToken bool `wire:"91"`
	// BootID identifies the current boot of Host. The agent sets it.
	BootID string `wire:"10"`
}

// Boot returns the boot of the host that vouches for an authorized caller, or nil if it is unknown.
func (c *Caller) Boot() *job.Host {
	if c.BootID == "" || len(c.Origin) == 0 {
		return nil
	}
	return &job.Host{Role: c.Origin[0].Role, Name: c.Origin[0].Name, BootID: c.BootID}
}

// HasRole reports whether the user's role as a coordinator, operator or administrator applies to the request.
func (c *Caller) HasRole() bool { return c.Authority >= AuthorityRole }

// Node returns the compute node that vouches for an authorized caller, or "" if another host or a token does.
func (c *Caller) Node() string {
	if c.Authority != AuthorityUser || c.ByToken {
		return ""
	}
	return c.Host
}

// PortalHostPrefix precedes the name of a portal in Caller.Host.
const PortalHostPrefix = "portal/"

// End terminates the response to a Call. It follows the last chunk, if there is any.
type End struct {
	Err   *Error `wire:"1"`
	Index uint64 `wire:"2"` // Raft index that a read reflects or a write was committed at
	// Leader is the leader's address if the controller had to forward the call. The agent sends
	// its next call there.
	Leader string `wire:"4"`
	// MayBeApplied is set if a try of a write, by the agent or by a controller, has had an unknown outcome.
	MayBeApplied bool `wire:"5"`
	// History changes when the cluster is restored from a backup, after which a job ID may name another job. It is 0 if
	// unknown.
	History uint64 `wire:"6"`
}

// Error is an RPC failure in the form that the client prints.
//
// Text is Slurm's wording wherever programs parse it, without the "command: error:" prefix. Hint
// is one additional line that tells the user what to do. Output is printed to standard output
// before the error, for cases in which Slurm's command has already printed something.
type Error struct {
	Kind   ErrorKind `wire:"1"`
	Text   string    `wire:"2"`
	Hint   string    `wire:"3"`
	Output string    `wire:"4"`
	Errno  Code      `wire:"5"` // 0 if Slurm has no number for the error
	// MayBeApplied is set by WithUnknownOutcome.
	MayBeApplied bool `wire:"-"`
}

// Error implements error.
func (e *Error) Error() string { return cmp.Or(e.Text, e.Output) }

// Maximum sizes of the parts of an Error that a controller sends, in bytes.
const (
	maxErrorText   = 8 << 10 // leaves room for a list of problems in cluster.toml
	maxErrorHint   = 2 << 10
	maxErrorOutput = 16 << 10
)

// Truncated returns a copy of e of bounded size. An error often quotes the request, which can be large.
func (e *Error) Truncated() *Error {
	return &Error{
		Kind:   e.Kind,
		Errno:  e.Errno,
		Text:   english.Truncate(e.Text, maxErrorText),
		Hint:   english.Truncate(e.Hint, maxErrorHint),
		Output: english.Truncate(e.Output, maxErrorOutput),
	}
}

// ErrorKind classifies an Error for programs.
type ErrorKind uint16

// Error kinds.
const (
	ErrInternal    ErrorKind = iota + 1
	ErrInvalid               // the request is invalid
	ErrDenied                // permission denied
	ErrNotFound              // the object does not exist
	ErrState                 // not possible in the object's current state
	ErrBusy                  // a queue is full; retry
	ErrUnavailable           // no leader or no reachable controller; retry
	ErrTooOld                // a retry arrived after the deduplication window
	ErrUnknownCall           // the controller does not know the method
	ErrTooLarge              // the request exceeds a limit on its size or cost
	ErrRestored              // the cluster was restored from a backup, or rolled back, since the client's previous call
)

// Errorf returns an Error of kind k with a formatted Text.
func Errorf(k ErrorKind, format string, args ...any) *Error {
	return &Error{Kind: k, Text: fmt.Sprintf(format, args...)}
}

// Invalid returns an ErrInvalid error without a code. For one with a code, use Reject.
func Invalid(text string) error { return &Error{Kind: ErrInvalid, Text: text} }

// Denied returns an ErrDenied error without a code.
func Denied(text string) error { return &Error{Kind: ErrDenied, Text: text} }

// IsRetryable reports whether the call may be retried with the same request ID.
func (e *Error) IsRetryable() bool { return e.Kind == ErrBusy || e.Kind == ErrUnavailable }

// Frame kinds on the agent's socket. A frame consists of a 4-byte big-endian length, one kind byte
// and the payload. The length covers the kind byte and the payload.
const (
	FrameCall      byte = 1 // client to agent: Call
	FrameChunk     byte = 2 // agent to client: one chunk of the response
	FrameEnd       byte = 3 // agent to client: End
	FrameInput     byte = 4 // client to agent: further input for a streaming call
	FrameKeepalive byte = 5 // agent to client: the response is pending; a payload is the reason, as text
	FrameHold      byte = 6 // client to agent: a Call of which only Held and History count; it has no response
)

// MaxFrame is the maximum length of a frame, in bytes.
const MaxFrame = 16 << 20
