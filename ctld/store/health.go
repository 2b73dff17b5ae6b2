package store

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"muster/internal/clock"
)

const (
	// stallTimeout is how long a replica may make no progress before it counts as stalled. It outlasts the hiccups of
	// a loaded disk, and leaves most of the default lease of 20 s for the election and for nodes to reconnect.
	stallTimeout = 5 * time.Second
	// contactTimeout is how long the answer to a probe is current.
	contactTimeout = 3 * probeInterval
	// stallCheckInterval is how often a replica checks its progress.
	stallCheckInterval = 250 * time.Millisecond
	// Each time that a leader gives way, it waits twice as long the next time, up to maxPatience. That is forgotten
	// after patienceReset without a stall.
	maxPatience   = 5 * time.Minute
	patienceReset = time.Minute
)

// Stall is the reason why a replica makes no progress.
type Stall uint8

// Stalls. Each has lasted for 5 seconds.
const (
	NoStall      Stall = iota
	StallDisk          // a write to the data directory does not return
	StallApply         // applying one entry does not return
	StallNetwork       // a quorum answers small packets, but not large ones
	StallCommit        // the leader has written entries, and none is committed
)

// String returns the stall's name in logs.
func (s Stall) String() string {
	return [...]string{"none", "disk", "apply", "large packets lost", "commit"}[s]
}

// Health is what a replica knows about its progress and its peers.
type Health struct {
	Stall Stall
	// Silent lists the members that have not answered for 5 seconds, and SmallOnly those that have answered only small packets.
	Silent, SmallOnly []string
}

// progress holds the measurements from which a replica judges itself. Its methods are pure.
type progress struct {
	now time.Time
	// disk, apply and commit are the times for which these have been waited for.
	disk, apply, commit time.Duration
	quorum              int
	isVoter             bool
	voters              map[string]peerContact // the other voters, by name
}

// stall returns the cause that has kept the replica from working for at least limit.
func (p *progress) stall(limit time.Duration) Stall {
	self := 0
	if p.isVoter {
		self = 1
	}
	answering := p.count(p.isAnswering)
	passingLarge := p.count(func(c peerContact) bool { return p.isAnswering(c) && p.now.Sub(c.answeredPadded) < limit })
	switch {
	case p.disk >= limit:
		return StallDisk
	case p.apply >= limit:
		return StallApply
	case self+answering >= p.quorum && self+passingLarge < p.quorum:
		return StallNetwork
	case p.commit >= limit:
		return StallCommit
	}
	return NoStall
}

func (p *progress) isAnswering(c peerContact) bool { return p.now.Sub(c.answered) <= contactTimeout }

// hearsQuorum reports whether this voter and those that answer its probes form a quorum.
func (p *progress) hearsQuorum() bool { return 1+p.count(p.isAnswering) >= p.quorum }

// isReplaceable reports whether the other voters could elect a leader and commit without this replica. One of them can say
// so, because this replica may not reach the others.
func (p *progress) isReplaceable() bool {
	return p.count(func(c peerContact) bool { return c.fitness == fitQuorum && p.isAnswering(c) }) > 0
}

// reachesQuorumWithout reports whether this voter exchanges large packets with a fit quorum that excludes the named one.
func (p *progress) reachesQuorumWithout(excluded string) bool {
	reached := 1
	for name, c := range p.voters {
		if name != excluded && c.fitness != unfit && p.now.Sub(c.answeredPadded) <= contactTimeout {
			reached++
		}
	}
	return reached >= p.quorum
}

func (p *progress) count(matches func(peerContact) bool) int {
	n := 0
	for _, c := range p.voters {
		if matches(c) {
			n++
		}
	}
	return n
}

func (s *Store) measureProgress() *progress {
	now := time.Now()
	voters := s.voterNames()
	p := &progress{
		now:     now,
		disk:    s.disk.stalledFor(now),
		apply:   s.fsm.applying.running(now),
		commit:  time.Duration(s.commitWait.Load()),
		quorum:  len(voters)/2 + 1,
		isVoter: slices.Contains(voters, s.cfg.Name),
		voters:  s.prober.contacts(),
	}
	maps.DeleteFunc(p.voters, func(name string, _ peerContact) bool { return !slices.Contains(voters, name) })
	return p
}

// Health returns the replica's health. It waits for neither the disk nor Raft.
func (s *Store) Health() Health {
	p := s.measureProgress()
	h := Health{Stall: p.stall(stallTimeout)}
	for name, c := range s.prober.contacts() {
		switch {
		case p.now.Sub(c.answered) >= stallTimeout:
			h.Silent = append(h.Silent, name)
		case p.isAnswering(c) && p.now.Sub(c.answeredPadded) >= stallTimeout:
			h.SmallOnly = append(h.SmallOnly, name)
		}
	}
	slices.Sort(h.Silent)
	slices.Sort(h.SmallOnly)
	return h
}

// fitnessWithout returns whether this replica could elect and follow a successor of the named controller. Very slow
// disks can keep a leader, but not find a new one.
func (s *Store) fitnessWithout(name string) fitness {
	r := s.running.Load()
	if r == nil || s.catchUp.catchingUp.Load() || s.fsm.isRestoring.Load() {
		return unfit
	}
	p := s.measureProgress()
	_, latency := s.disk.probeWrite.last()
	isDiskFast := max(latency, p.disk) < maxElectionWrite
	isReplaying := r.CommitIndex() > r.AppliedIndex()+maxAppend
	switch {
	case !isDiskFast || p.apply >= probeInterval || isReplaying:
		return unfit
	case p.reachesQuorumWithout(name):
		return fitQuorum
	}
	return fitAlone
}

// resignation records that the leader has given way. Raft has no means to step down while its main loop waits for the disk,
// and its heartbeats go on meanwhile (https://github.com/hashicorp/raft/issues/503). So the transport withholds the term's
// requests, which makes the others elect a leader, and the store acts as if Raft had stepped down. Nothing is written.
type resignation struct {
	term     atomic.Uint64 // the last term that this controller has given up
	abstains atomic.Bool   // it does not stand for election
	signal   chan struct{} // tells watchLeadership

	mu   sync.Mutex
	done chan struct{} // closed from the resignation until this controller leads again
}

func newResignation() *resignation {
	return &resignation{signal: make(chan struct{}, 1), done: make(chan struct{})}
}

func (r *resignation) resign(term uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.abstains.Store(true)
	r.term.Store(term)
	select {
	case <-r.done:
	default:
		close(r.done)
	}
	wake(r.signal)
}

// begin reports whether this controller may lead in term, and prepares for that.
func (r *resignation) begin(term uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.covers(term) {
		return false
	}
	r.done = make(chan struct{})
	return true
}

func (r *resignation) covers(term uint64) bool { return term <= r.term.Load() }

func (r *resignation) resigned() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done
}

// watchProgress makes a stalled leader give way if the others can replace it, until ctx is done. For as long as both hold,
// it also stays out of elections, which its log would often let it win.
//
// A leader whose probes reach no quorum gives way without that assurance. It can open no connections, and Raft keeps it in
// office only because an old one survives.
func (s *Store) watchProgress(ctx context.Context) {
	patience := stallTimeout
	var resignedAt, stalledAt time.Time
	var committed uint64
	var unheard time.Duration // while leading; counted in ticks, so that a pause of the process adds nothing
	for range clock.Every(ctx, stallCheckInterval) {
		term := s.raft.CurrentTerm()
		isLeader := s.raft.State() == raft.Leader && !s.resignation.covers(term)
		previous := committed
		committed = s.raft.CommitIndex()
		switch {
		case !isLeader || committed != previous || committed >= s.raft.LastIndex():
			s.commitWait.Store(0)
		case s.disk.raftWrite.running(time.Now()) == 0: // Raft notices no commit while it writes
			s.commitWait.Add(int64(stallCheckInterval))
		}

		p := s.measureProgress()
		isStalled := p.stall(stallTimeout) != NoStall
		if isStalled {
			stalledAt = p.now
		} else if p.now.Sub(stalledAt) > patienceReset {
			patience = stallTimeout
		}
		s.resignation.abstains.Store(p.isReplaceable() && (isStalled || p.now.Sub(resignedAt) < stallTimeout))
		unheard += stallCheckInterval
		if !isLeader || p.hearsQuorum() {
			unheard = 0
		}
		stall := p.stall(patience)
		isCutOff := unheard >= patience+transportTimeout // a probe from before the election may still be waiting
		if isCutOff {
			stall = StallNetwork
		}
		if isCutOff || isLeader && stall != NoStall && p.isReplaceable() {
			s.resignation.resign(term)
			wake(s.leaderChanged)
			resignedAt = p.now
			patience = min(2*patience, maxPatience)
			// The log may be on the disk that hangs.
			s.tasks.Go(func() {
				s.cfg.Log.Error("cannot commit; giving up the leadership", "term", term, "stall", stall.String())
			})
		}
	}
}
