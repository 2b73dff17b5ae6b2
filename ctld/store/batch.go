package store

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"muster/api"
	"muster/job"
	"muster/state"
)

// Limits of the batcher.
const (
	targetEntryBytes = 256 << 10 // an entry is closed once it reaches this size
	maxInFlight      = 2         // entries being committed concurrently
	maxQueueBytes    = 64 << 20  // over all senders
	maxQueueCommands = 65_536    // over all senders
	userShare        = 4         // one user may fill at most 1/userShare of either limit
)

// Outcome is the result of one proposed command.
type Outcome struct {
	Result state.Result
	Index  uint64 // Raft index of the command's entry
	Err    error  // the command was not committed, or its fate is unknown
}

// proposal is a command waiting to be committed.
type proposal struct {
	env       state.Envelope
	blobs     []state.Blob
	size      int
	abandoned *atomic.Bool  // set when the caller has given up; nil to send regardless
	done      func(Outcome) // called once from a batcher goroutine; must not block
}

// inflightEntry is a Raft entry that was submitted and awaits its result.
type inflightEntry struct {
	proposals []proposal
	submitted time.Time
	future    raft.ApplyFuture
}

// batcher combines the commands that arrive while earlier entries are in flight into the next Raft
// entry, and paces consecutive entries. It serves senders round-robin, so a user with thousands of
// commands does not delay another user's single one.
type batcher struct {
	election atomic.Pointer[state.Election] // nil once the term has its first entry

	store    *Store
	wake     chan struct{}
	slots    chan struct{}
	inflight chan inflightEntry
	pacer    pacer // used only by run
	encoder  entryEncoder

	mu         sync.Mutex
	isLeader   bool
	queues     map[sender]*queue
	roundRobin []*queue // non-empty queues in round-robin order
	bytes      int
	commands   int
}

// sender identifies a queue. Each user has one, and the controller has one for its own commands,
// which is exempt from the queue limits.
type sender struct {
	daemon bool
	uid    uint32
}

type queue struct {
	from      sender
	proposals []proposal
	bytes     int
}

func newBatcher(s *Store) *batcher {
	return &batcher{store: s, wake: make(chan struct{}, 1), slots: make(chan struct{}, maxInFlight),
		inflight: make(chan inflightEntry, maxInFlight), queues: map[sender]*queue{}}
}

// open starts accepting commands, when this controller becomes leader. The first entry will carry
// election.
func (b *batcher) open(election *state.Election) {
	b.election.Store(election)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isLeader = true
}

// close fails all queued commands and rejects new ones until open is called.
func (b *batcher) close() {
	b.mu.Lock()
	b.isLeader = false
	var waiting []proposal
	for _, q := range b.queues {
		waiting = append(waiting, q.proposals...)
	}
	clear(b.queues)
	b.roundRobin = nil
	b.bytes = 0
	b.commands = 0
	b.mu.Unlock()
	for _, p := range waiting {
		p.done(Outcome{Err: b.store.notLeaderError()})
	}
}

// add queues commands from one sender, either all or none.
func (b *batcher) add(proposals []proposal) error {
	if len(proposals) == 0 {
		return nil
	}
	first := proposals[0].env
	from := sender{uid: first.Actor.UID, daemon: first.RequestID == state.RequestID{}}
	size := 0
	for i := range proposals {
		p := &proposals[i]
		p.size = len(p.env.Body) + len(p.env.Actor.User) + len(p.env.Actor.Host) + 64
		for _, bl := range p.blobs {
			p.size += len(bl.Data) + 24
		}
		if err := cmp.Or(checkCommandSize(from, p.size), b.store.checkNeed(p.env.Need)); err != nil {
			return err
		}
		size += p.size
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.isLeader {
		return b.store.notLeaderError()
	}
	if err := b.store.blockedError(); err != nil {
		return err
	}
	q := b.queues[from]
	if q == nil {
		q = &queue{from: from}
	}
	if err := b.checkCapacity(q, from, len(proposals), size); err != nil {
		return err
	}
	if len(q.proposals) == 0 {
		b.queues[from] = q
		b.roundRobin = append(b.roundRobin, q)
	}
	q.proposals = append(q.proposals, proposals...)
	q.bytes += size
	b.bytes += size
	b.commands += len(proposals)
	wake(b.wake)
	return nil
}

// checkCapacity rejects a user's commands if the queue is too full. The controller's own commands
// are few and are bounded by their producers.
func (b *batcher) checkCapacity(q *queue, from sender, n, size int) error {
	switch {
	case from.daemon:
		return nil
	case len(q.proposals)+n > maxQueueCommands/userShare || q.bytes+size > maxQueueBytes/userShare:
		return &api.Error{Kind: api.ErrBusy, Text: fmt.Sprintf("too many pending requests from user %d at the controller", from.uid),
			Hint: "retry shortly, or submit a job array"}
	case (b.commands+n > maxQueueCommands || b.bytes+size > maxQueueBytes) && !b.withinFairShare(q, n, size):
		return &api.Error{Kind: api.ErrBusy, Text: "too many pending requests at the controller", Hint: "retry shortly"}
	}
	return nil
}

// withinFairShare reports whether a user would hold at most an equal share of the queue after
// adding n commands. A full queue thus rejects the users who filled it, not new arrivals.
func (b *batcher) withinFairShare(q *queue, n, size int) bool {
	users := len(b.roundRobin) + 1
	return (len(q.proposals)+n)*users <= maxQueueCommands && (q.bytes+size)*users <= maxQueueBytes
}

// run submits entries to Raft until ctx is done.
func (b *batcher) run(ctx context.Context) {
	defer close(b.inflight)
	defer b.close()
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.wake:
		}
		for b.sendEntry(ctx) {
		}
	}
}

// sendEntry submits one entry and reports whether it did. It waits for a slot and for the pacer
// before collecting commands, so that commands arriving meanwhile are included.
func (b *batcher) sendEntry(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case b.slots <- struct{}{}:
	}
	if !b.waitForPacer(ctx) {
		<-b.slots
		return false
	}
	proposals := b.gather()
	if len(proposals) == 0 {
		<-b.slots
		return false
	}
	b.pacer.recordSent(time.Now(), countUserCommands(proposals))
	b.inflight <- inflightEntry{proposals: proposals, submitted: time.Now(), future: b.store.raft.Apply(b.encodeEntry(proposals), 0)}
	return true
}

// countUserCommands returns how many of the proposals came from users.
func countUserCommands(proposals []proposal) int {
	n := 0
	for i := range proposals {
		if (proposals[i].env.RequestID != state.RequestID{}) {
			n++
		}
	}
	return n
}

// waitForPacer blocks until the next entry may be sent. It returns false if nothing is queued or
// ctx is done.
func (b *batcher) waitForPacer(ctx context.Context) bool {
	for {
		pending, users := b.queued()
		if !pending || ctx.Err() != nil {
			return false
		}
		d := b.pacer.delay(time.Now(), users)
		if d == 0 {
			return true
		}
		t := time.NewTimer(d)
		select {
		case <-t.C:
		case <-b.wake: // a user's command may shorten the wait
		case <-ctx.Done():
		}
		t.Stop()
	}
}

// queued reports whether any command is queued, and how many are from users.
func (b *batcher) queued() (pending bool, users int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, q := range b.roundRobin {
		if !q.from.daemon {
			users += len(q.proposals)
		}
	}
	return len(b.roundRobin) > 0, users
}

// gather takes one command from each sender in turn until the entry is full.
func (b *batcher) gather() []proposal {
	b.mu.Lock()
	defer b.mu.Unlock()
	var proposals []proposal
	for size := 0; len(b.roundRobin) > 0 && size < targetEntryBytes; {
		q := b.roundRobin[0]
		b.roundRobin = b.roundRobin[1:]
		p := q.proposals[0]
		q.proposals[0] = proposal{}
		q.proposals = q.proposals[1:]
		q.bytes -= p.size
		b.bytes -= p.size
		b.commands--
		if len(q.proposals) > 0 {
			b.roundRobin = append(b.roundRobin, q)
		} else {
			delete(b.queues, q.from)
		}
		if p.abandoned == nil || !p.abandoned.Load() {
			proposals = append(proposals, p)
			size += p.size
		}
	}
	return proposals
}

// encodeEntry builds a Raft entry. It omits blobs that the state already references, because every
// replica has them.
func (b *batcher) encodeEntry(proposals []proposal) []byte {
	snap := b.store.Snapshot()
	e := state.Entry{Commands: make([]state.Envelope, 0, len(proposals))}
	e.Now, e.AfterOutage = b.store.time.stamp(snap.Now())
	e.Election = b.election.Swap(nil)
	e.MinJobID, e.MinSLUID = snap.NextJobID(), snap.NextSLUID()
	seen := map[job.Hash]bool{}
	for _, p := range proposals {
		e.Commands = append(e.Commands, p.env)
		for _, bl := range p.blobs {
			if !seen[bl.Hash] && snap.BlobRefs(bl.Hash) == 0 {
				e.Blobs = append(e.Blobs, bl)
			}
			seen[bl.Hash] = true
		}
	}
	return b.encoder.encode(&e)
}

// deliverResults reports the results of entries in submission order, until run has returned.
func (b *batcher) deliverResults() {
	for f := range b.inflight {
		err := b.store.awaitAsLeader(func() raft.Future { return f.future })
		<-b.slots
		if err == nil && b.store.cfg.OnCommit != nil {
			b.store.cfg.OnCommit(time.Since(f.submitted))
		}
		deliver(f, b.commitError(err))
	}
}

// commitError converts a Raft error for the proposer. After a loss of leadership the next leader
// may still commit the command; a retry with the same request ID returns its result.
func (b *batcher) commitError(err error) error {
	if err == nil {
		return nil
	}
	return &api.Error{Kind: api.ErrUnavailable, Text: fmt.Sprintf("controller %s could not commit: %v", b.store.cfg.Name, err)}
}

func deliver(f inflightEntry, err error) {
	var a applyResult
	if err == nil {
		a, _ = f.future.Response().(applyResult)
		err = a.err
	}
	if err == nil && len(a.results) != len(f.proposals) {
		err = fmt.Errorf("raft entry %d has %d results for %d commands", f.future.Index(), len(a.results), len(f.proposals))
	}
	for i, p := range f.proposals {
		if err != nil {
			p.done(Outcome{Err: err})
			continue
		}
		p.done(Outcome{Result: a.results[i], Index: f.future.Index()})
	}
}

// Submit queues a command without waiting. done receives the outcome on a batcher goroutine and
// must not block. If Submit returns an error, done is not called.
func (s *Store) Submit(e state.Envelope, blobs []state.Blob, done func(Outcome)) error {
	return s.batch.add([]proposal{{env: e, blobs: blobs, done: done}})
}

// Propose commits one command and returns its result and Raft index. If ctx ends first, the
// command may or may not be committed; a retry with the same request ID returns its result.
func (s *Store) Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error) {
	ch := make(chan Outcome, 1)
	abandoned := new(atomic.Bool)
	err := s.batch.add([]proposal{{env: e, blobs: blobs, abandoned: abandoned, done: func(o Outcome) { ch <- o }}})
	if err != nil {
		return state.Result{}, 0, err
	}
	select {
	case o := <-ch:
		return o.Result, o.Index, o.Err
	case <-ctx.Done():
		abandoned.Store(true)
		return state.Result{}, 0, fmt.Errorf("wait for commit: %w", ctx.Err())
	}
}

// ProposeAll commits the commands of one sender in order, in as few entries as possible. It returns their results and the
// Raft index of the last one. If ctx ends first, those that are still queued are dropped.
func (s *Store) ProposeAll(ctx context.Context, list []state.Envelope) ([]state.Result, uint64, error) {
	if len(list) == 0 {
		return nil, 0, nil
	}
	type numbered struct {
		i int
		Outcome
	}
	ch := make(chan numbered, len(list))
	abandoned := new(atomic.Bool)
	proposals := make([]proposal, len(list))
	for i, e := range list {
		proposals[i] = proposal{env: e, abandoned: abandoned, done: func(o Outcome) { ch <- numbered{i, o} }}
	}
	if err := s.batch.add(proposals); err != nil {
		return nil, 0, err
	}
	results := make([]state.Result, len(list))
	var index uint64
	var failed error
	for range list {
		select {
		case o := <-ch:
			results[o.i] = o.Result
			index = max(index, o.Index)
			if o.Err != nil {
				failed = o.Err
			}
		case <-ctx.Done():
			abandoned.Store(true)
			return nil, 0, fmt.Errorf("wait for commit: %w", ctx.Err())
		}
	}
	return results, index, failed
}
