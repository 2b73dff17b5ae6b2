// Package service is the contract between a controller's core and the handlers
// of clients' calls (ctld/handler/query for reads, a package for each kind of thing that calls
// change).
package service

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/conf/jobsubmit"
	"muster/job"
	"muster/sched"
	"muster/state"
)

// ErrBusy says that work of this kind has used up its share of the controller for now.
var ErrBusy = errors.New("too many are asked for; try again later")

// Core is what a handler may use of the controller it runs in.
type Core interface {
	// Snapshot is the last state applied here.
	Snapshot() *state.Snapshot
	// Now is the present state time (the leader's; a follower's best guess).
	Now() job.Time
	// WaitIndex returns a root that includes index, or an error when ctx ends.
	WaitIndex(ctx context.Context, index uint64) (*state.Snapshot, error)
	// Changed returns a channel that is closed once a root later than r is
	// published: wait on it, do not poll.
	Changed(r *state.Snapshot) <-chan struct{}
	// Propose commits one command and returns its result and the index of its
	// entry. Only the leader can; others fail with api.ErrUnavailable. The
	// blobs that the command names and the state lacks go with it.
	Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error)
	// Blob reads a script or environment by its hash.
	Blob(ctx context.Context, h job.Hash) ([]byte, error)
	// Verdict is the scheduler's last word on a waiting job.
	Verdict(id job.ID) (sched.Diagnosis, bool)
	// Explain says what holds a waiting job and what would help; false if it does
	// not wait. It plans anew: a cycle's work for each call, one call at a time.
	Explain(ctx context.Context, id job.ID) (*sched.Explanation, bool, error)
	// Forecast says when and where a job would start if it were submitted; nil if no start is in sight.
	// It fails with ErrBusy while too many are asked for.
	Forecast(ctx context.Context, snap *state.Snapshot, n *state.NewJob) (*sched.Forecast, error)
	// Signal sends a signal to an attempt's processes and waits until its
	// nodes have taken it. Only the leader can.
	Signal(ctx context.Context, s Signal) error
	// NodeSteps lists the steps and processes on a node, by its daemon's word. Only the
	// leader can.
	NodeSteps(ctx context.Context, node string) ([]api.NodeStep, error)
	// LogLevel is what this controller logs; SetLogLevel changes that, SetLogLevels that
	// of all controllers, or of the daemons of some nodes (only the leader can), until
	// they are started again.
	LogLevel() slog.Level
	SetLogLevel(ctx context.Context, level slog.Level) error
	SetLogLevels(ctx context.Context, level slog.Level, nodes []string) error
	// Live is what was last heard of a node; false if nothing.
	Live(name string) (api.NodeLive, bool)
	// Usage is the last sample of a running attempt, summed over its nodes.
	Usage(id job.ID) (job.Usage, bool)
	// Ledger reads finished jobs (outbox and ledger as one).
	Ledger() Ledger
	// Logs gives the lines about a job that the controllers and some nodes remember, and
	// names those that did not answer. Only the leader can ask nodes.
	Logs(ctx context.Context, id job.ID, nodes []string) (lines []api.LogLine, silent []string)
	// OwnLogs is the part of Logs in this controller alone.
	OwnLogs(id job.ID) []api.LogLine
	// Judge is the site's program for submits (submit.program), as the configuration has
	// it; nil if there is none. It is read once for each configuration.
	Judge() (*jobsubmit.Program, error)
	// Sign signs a message with the controller's key; the certificate goes with
	// the signature.
	Sign(message []byte) (signature, certificate []byte, err error)
	// Authority makes certificates and join tokens.
	Authority() Authority
	// Counters are for sdiag and metrics.
	Counters() Counters
	// ResetCounters begins them anew.
	ResetCounters()
	// Controllers lists the members and who leads.
	Controllers() []Controller
	// Backup hands over all that is needed to begin the cluster anew, in parts, as it
	// was at one index. Only the leader can.
	Backup(ctx context.Context, send func(*api.BackupPart) error) error
	// ChangeMember changes who the members are, or who leads. Only the leader can. It
	// returns when a majority has the change.
	ChangeMember(ctx context.Context, change MemberChange) error
}

// Authority is the cluster's certificate authority, whose key each controller has.
type Authority interface {
	// NewToken makes a join token: as people pass it on, its id, and the hash of its
	// secret.
	NewToken() (text string, id uint64, hash []byte, err error)
	// TokenHash is the hash of a secret.
	TokenHash(secret []byte) []byte
	// Certify makes the certificate (DER) of a daemon out of its request (PKCS #10). It
	// says that it was made later than after.
	Certify(request []byte, role, name string, after job.Time) ([]byte, error)
	// UserToken makes a token that speaks for a user for some time.
	UserToken(who *api.Caller, life time.Duration) (string, error)
	// Wall is the wall clock of this controller.
	Wall() job.Time
}

// Ledger is the record of finished jobs, by its own queries.
type Ledger interface {
	// Jobs calls f for each finished record of jobs and arrays with some ids, until f returns
	// false. A job that was requeued has one record for each attempt.
	Jobs(ctx context.Context, ids []job.ID, f func(*job.Job) bool) error
	// During does so for jobs that were there, waiting or running, in [from, to) (0: open), and for
	// some others. With users, by name or uid, records of others may be left out. With a number
	// other than 0 the record can be had again by Numbered.
	During(ctx context.Context, from, to job.Time, users []string, f func(number uint64, j *job.Job) bool) error
	// On is During for jobs that were on one of some nodes, and for some others.
	On(ctx context.Context, nodes []string, from, to job.Time, f func(number uint64, j *job.Job) bool) error
	// Numbered calls f for some of these again, by ascending numbers.
	Numbered(ctx context.Context, numbers []uint64, f func(number uint64, j *job.Job) bool) error
	// Audits calls f for each change that somebody asked for in [from, to) (0: open),
	// oldest first, until f returns false.
	Audits(ctx context.Context, from, to job.Time, f func(*accounting.Audit) bool) error
	// Use sums up what was used, and what became of the cluster's time, between two
	// moments; what lasts counts up to now. The moments are moved outwards to whole
	// hours of the cluster's zone.
	Use(ctx context.Context, from, to job.Time) (*rollup.Use, error)
}

// Signal is a signal to a running job.
type Signal struct {
	Job    job.ID
	Number uint8
	Batch  bool        // only the batch shell
	Full   bool        // batch shell and steps
	Step   *job.StepID // only this step
	Late   bool        // its time is over, and its output says so
}

// Counters of one controller since its start.
type Counters struct {
	Started                                              job.Time // of this controller
	Since                                                job.Time // what follows is counted
	Submitted, JobsStarted, Completed, Cancelled, Failed uint64
	Cycles, CyclesLastUS, CyclesMaxUS, CyclesSumUS       uint64
	QueueLen, LastDepth, DepthSum                        uint64
	Backfilled                                           uint64
	LastCycle                                            job.Time
	Calls                                                map[string]CallCount
	Users                                                map[uint32]UserCount // by uid
	Threads                                              int
}

// CallCount is how often a method was called and how long it took in all.
type CallCount struct{ Count, SumUS uint64 }

// UserCount is how often a user called and how long that took in all.
type UserCount struct {
	User string
	CallCount
}

// Controller is one controller of the cluster.
type Controller struct {
	Name, Address string
	Leader        bool
	Up            bool   // heard of lately, as far as this controller knows
	Votes         bool   // false: it answers reads and counts in no majority
	Index         uint64 // that its state stood at when it was heard of
}

// MemberChange is a change of who the controllers are.
type MemberChange struct {
	What    MemberVerb
	Name    string // Transfer: "" is any voter
	Address string // AddMember: host:port
	Force   bool   // also where fewer than half of the voters left would answer
}

// MemberVerb is what to do with a member.
type MemberVerb uint8

// The verbs. A new member has no vote until it is promoted.
const (
	AddMember MemberVerb = 1 + iota
	Promote
	Demote
	RemoveMember
	Transfer
)

// Request is one call with what its handler needs.
type Request struct {
	api.Call
	Caller api.Caller
	// Send streams one chunk of the answer; it blocks while the client is slow.
	Send func(chunk []byte) error
	// Index may be set by the handler: the index the answer was made from.
	Index uint64
}

// Method binds a name to its handler.
type Method struct {
	Name   string
	Leader bool // runs on the leader only; followers pass it on
	Site   bool // changes the cluster as a whole, or reads all of it: never from a compute node
	// Controllers: only they make this call, for a host that has no certificate.
	Controllers bool
	Own         bool // a read of what is the caller's alone: scripts, environments, crontabs
	Live        bool // shows what only the leader hears from nodes: followers pass on what must be up to date
	Handle      func(ctx context.Context, core Core, r *Request) error
}
