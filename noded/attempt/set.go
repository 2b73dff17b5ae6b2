// Package attempt runs the attempts of a node. A Set follows the leader's desired state, and has one runner
// for each attempt. A runner takes its attempt from preparation to release: package lifecycle decides, the
// runner acts, and optional features take part through package hook.
//
// Everything here is owned by noded's event loop, unless documented otherwise.
package attempt

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"time"

	"muster/api/pb"
	"muster/conf/settings"
	"muster/internal/nss"
	"muster/noded/attempt/journal"
	"muster/noded/attempt/launch"
	"muster/noded/hook"
	"muster/noded/loop"
	"muster/noded/shepherd"
	"muster/noded/steps"
	"muster/noded/telemetry/energy"
	"muster/noded/telemetry/jobusage"
)

// Config connects a Set to the other parts of the node.
type Config struct {
	Node     string // node name
	BootID   string
	Loop     *loop.Loop
	Journal  *journal.Journal
	Records  *journal.Launches
	Preparer *launch.Preparer
	Hooks    []hook.Provider // in setup order
	Steps    steps.Config
	Shepherd Shepherd
	Checks   Checks
	Prober   Prober
	Devices  Devices
	Usage    *jobusage.Recorder
	Meter    *energy.Meter // nil if the machine has no energy counters
	// Send sends a message to the leader, if the node is connected.
	Send func(*pb.FromNode)
	// Reconnect makes the node open a new stream, on which it gets its full desired state.
	Reconnect func()
	// RunsStep, if set, reports whether a local process is running a step, as srun does.
	RunsStep func(pid int) bool
	// SavedSettings apply until the leader sends a configuration.
	SavedSettings settings.Node
	Log           *slog.Logger
}

// Shepherd is the connection to the shepherd; see shepherdlink.Link.
type Shepherd interface {
	Launch(*shepherd.Spec)
	Signal(*shepherd.Signal)
	WriteMessage(*shepherd.Message)
	Ack(...shepherd.Key)
	Release(...shepherd.Key)
	Instance() string
	Current() *shepherd.Client
}

// Checks are the node's health checks; see nodehealth.Checks.
type Checks interface {
	Preflight(context.Context, *pb.Launch) error
	Recheck(ctx context.Context, failedAt time.Time, holdsGPUs bool)
	NoteTaskFailure()
	SendUnsent()
}

// Prober tells whether the node can launch jobs; see nodehealth.Prober.
type Prober interface {
	Admit(ctx context.Context, l *pb.Launch, wait time.Duration) (nss.Account, error)
	NoteLaunch(l *pb.Launch, err error)
	Diagnose(ctx context.Context, l *pb.Launch, cause error) error
	RecordFault(*pb.Launch, error)
	RequestProbe(*pb.Launch)
}

// Devices are the node's devices; see hardware.Machine.
type Devices interface {
	HoldsGPUs(*pb.Launch) bool
	UpdateJobMap()
}

// seconds converts a setting to a duration.
func seconds(n uint32) time.Duration { return time.Duration(n) * time.Second }

// Set holds the attempts on a node, and their reports until the leader has acknowledged them.
type Set struct {
	Settings *settings.Node // the latest from the leader
	Steps    *steps.Runner

	cfg     Config
	ctx     context.Context // the daemon's
	runners map[shepherd.Key]*runner
	changed bool                  // runners has changed since the last heartbeat
	done    *recentAttempts       // recently ended attempts, which are never started again
	unacked map[uint64]*pb.Report // journaled but not yet acknowledged, by sequence number
	unsent  map[uint64]*pb.Report // waiting for the journal, by sequence number
	samples []*pb.AttemptUsage    // usage samples for the next heartbeat
	restore restoreState
	// inTheWay holds the attempts from before a rollback that have the numbers of a new one.
	inTheWay  map[shepherd.Key]bool
	diskFault error // see SetDiskFault

	isReconciled bool     // this process has applied a full desired state
	onReconciled []func() // to run once it has
}

// NewSet returns a set that holds the journal's unacknowledged reports. Adopt must follow.
func NewSet(cfg Config) (*Set, error) {
	initial := cfg.SavedSettings
	initial.Timers = settings.Timers{KillWait: initial.Timers.KillWait, SampleInterval: 30}
	s := &Set{
		Settings: &initial,
		cfg:      cfg,
		ctx:      cfg.Loop.Context(),
		runners:  map[shepherd.Key]*runner{},
		done:     newRecentAttempts(),
		unacked:  map[uint64]*pb.Report{},
		unsent:   map[uint64]*pb.Report{},
		inTheWay: map[shepherd.Key]bool{},
	}
	s.Steps = steps.New(cfg.Steps, stepHost{s})
	reports, err := cfg.Journal.Unacked()
	for _, r := range reports {
		s.unacked[r.Number] = r
		if r.Released {
			s.done.add(hook.KeyOf(r.Attempt), recentEnd{attempt: r.Attempt, joinedIn: math.MaxUint32}) // the leader has yet to learn of its end
		}
	}
	return s, err
}

// Info describes an attempt at one moment.
type Info struct {
	Key     shepherd.Key
	Launch  *pb.Launch
	Hooks   *hook.Attempt
	Tracker launch.Tracker // nil before the attempt is prepared, or if its cgroup is gone
	PID     int            // of the batch script; 0 if it is not running here
	Status  hook.Status
}

func (a *runner) info() Info {
	return Info{Key: a.key, Launch: a.launch, Hooks: a.hooks, Tracker: a.tracker, PID: a.pid, Status: a.status()}
}

// Find returns an attempt, or false if it is not on the node.
func (s *Set) Find(id *pb.Attempt) (Info, bool) {
	if a := s.find(id); a != nil {
		return a.info(), true
	}
	return Info{}, false
}

func (s *Set) find(id *pb.Attempt) *runner {
	if a := s.runners[hook.KeyOf(id)]; a != nil && !a.launch.Attempt.HasOtherStart(id) {
		return a
	}
	return nil
}

// List returns all attempts, in no particular order.
func (s *Set) List() []Info {
	list := make([]Info, 0, len(s.runners))
	for _, a := range s.runners {
		list = append(list, a.info())
	}
	return list
}

// Launches returns the launches of all attempts, in no particular order.
func (s *Set) Launches() []*pb.Launch {
	list := make([]*pb.Launch, 0, len(s.runners))
	for _, a := range s.runners {
		list = append(list, a.launch)
	}
	return list
}

// Present returns the attempts on this node, sorted by job ID. It includes those whose end the leader has not yet
// acknowledged. A report of mere progress does not count: after a reboot, it would hide that the attempt is lost, and
// the leader would launch it a second time.
func (s *Set) Present() []*pb.Attempt {
	seen := map[shepherd.Key]*pb.Attempt{}
	for _, r := range s.unacked {
		if r.Ended || r.Failed || r.NodeFault || r.TimedOut || r.OverLimit || r.LostSnapshot || r.Released {
			seen[hook.KeyOf(r.Attempt)] = r.Attempt
		}
	}
	for k, a := range s.runners {
		seen[k] = a.launch.Attempt
	}
	return slices.SortedFunc(maps.Values(seen), func(a, b *pb.Attempt) int { return cmp.Compare(a.GetJob(), b.GetJob()) })
}

// FillHeartbeat moves the pending usage samples to h. It adds the list of attempts to every tenth heartbeat,
// and whenever the list has changed.
func (s *Set) FillHeartbeat(h *pb.Heartbeat) {
	h.Usage = s.samples
	s.samples = nil
	if h.Seq%10 == 0 || s.changed {
		h.HasRunning = true
		h.Running = s.Present()
		s.changed = false
	}
}

// guard runs f, which works on the attempt k, and ends that attempt if f panics. It may be called on or off
// the event loop.
func (s *Set) guard(k shepherd.Key, f func()) {
	err := s.cfg.Loop.Guard("job on node "+s.cfg.Node, f, "job", k.Job)
	if err == nil {
		return
	}
	go s.cfg.Loop.Post(s.ctx, func() { // the event loop must not wait for its own queue
		if a := s.runners[k]; a != nil {
			a.abort(err)
		}
	})
}

// with calls f, under guard, if the attempt is on the node.
func (s *Set) with(id *pb.Attempt, f func(*runner)) {
	if a := s.find(id); a != nil {
		s.guard(a.key, func() { f(a) })
	}
}

// recentAttempts remembers a bounded number of ended attempts.
type recentAttempts struct {
	ends map[shepherd.Key]recentEnd
	ring []shepherd.Key
	next int
}

type recentEnd struct {
	attempt  *pb.Attempt
	reason   string // why the launch failed, if it did
	joinedIn uint32 // see pb.Launch.JoinedIn
}

const maxRecentAttempts = 8192

func newRecentAttempts() *recentAttempts { return &recentAttempts{ends: map[shepherd.Key]recentEnd{}} }

func (r *recentAttempts) add(k shepherd.Key, end recentEnd) {
	if r.has(k) {
		return
	}
	r.ends[k] = end
	if len(r.ring) < maxRecentAttempts {
		r.ring = append(r.ring, k)
		return
	}
	delete(r.ends, r.ring[r.next])
	r.ring[r.next] = k
	r.next = (r.next + 1) % maxRecentAttempts
}

// forgetIfRejoined forgets the attempt of a launch with which an elastic job grows back into this node.
func (r *recentAttempts) forgetIfRejoined(l *pb.Launch) {
	if k := hook.KeyOf(l.Attempt); r.ends[k].joinedIn < l.JoinedIn {
		delete(r.ends, k)
	}
}

// forgetOtherStart forgets an attempt from before a rollback that had the numbers of id.
func (r *recentAttempts) forgetOtherStart(id *pb.Attempt) {
	if k := hook.KeyOf(id); r.ends[k].attempt.HasOtherStart(id) {
		delete(r.ends, k)
	}
}

func (r *recentAttempts) has(k shepherd.Key) bool {
	_, has := r.ends[k]
	return has
}
