package flowcontrol

import (
	"context"
	"errors"
	"sync"
	"time"

	"muster/api"
)

// CPUGate limits how many requests of each user compute at once. Go shares the CPUs equally among
// goroutines, so without it one user's expensive requests would delay Raft's heartbeats enough to
// cause an election. All users of a portal or compute node together get twice the slots of one. A
// CPUGate is safe for concurrent use.
type CPUGate struct {
	slots int
	semaphoreTable
}

// semaphoreTable holds a semaphore for each party. The zero value is empty.
type semaphoreTable struct {
	mu         sync.Mutex
	semaphores map[party]*semaphore // of the parties with requests in progress
}

// party is either a user or a delegate; see delegateOf.
type party struct {
	uid         uint32
	delegate    string
	isDelegated bool // only the user's requests through delegates
}

// semaphore holds one party's slots.
type semaphore struct {
	party    party
	taken    chan struct{}
	requests int // guarded by semaphoreTable.mu
}

// NewCPUGate returns a gate with the given number of slots for each user.
func NewCPUGate(slots int) *CPUGate {
	return &CPUGate{slots: slots}
}

// permit is one request's claim on a slot.
type permit struct {
	// The user's semaphore comes first, so that one user's queue takes none of the delegate's slots.
	semaphores []*semaphore

	mu       sync.Mutex
	held     int       // number of semaphores acquired
	since    time.Time // when the last was acquired
	finished bool
}

type permitKey struct{}

// Enter blocks until caller has a free slot or ctx is done. It returns the context to pass to
// Yield, and a function that the caller must call when the request is done. A write waits only
// briefly and then fails with api.ErrBusy, because its client can retry it with the same ID.
func (g *CPUGate) Enter(ctx context.Context, caller *api.Caller, isWrite bool) (_ context.Context, leave func(), _ error) {
	p := &permit{semaphores: []*semaphore{g.register(party{uid: caller.UID}, g.slots)}}
	if delegate := delegateOf(caller); delegate != "" {
		p.semaphores = append(p.semaphores, g.register(party{delegate: delegate}, 2*g.slots))
	}
	leave = func() {
		p.finish()
		g.unregister(p.semaphores...)
	}
	waitCtx := ctx
	if isWrite {
		var cancel context.CancelFunc
		waitCtx, cancel = context.WithTimeout(ctx, queueTimeout)
		defer cancel()
	}
	if p.acquire(waitCtx) {
		return context.WithValue(ctx, permitKey{}, p), leave, nil
	}
	leave()
	if errors.Is(waitCtx.Err(), context.DeadlineExceeded) {
		return nil, nil, busyError(caller.UID)
	}
	return nil, nil, waitCtx.Err()
}

func (g *semaphoreTable) register(key party, slots int) *semaphore {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.semaphores == nil {
		g.semaphores = map[party]*semaphore{}
	}
	s := g.semaphores[key]
	if s == nil {
		s = &semaphore{party: key, taken: make(chan struct{}, slots)}
		g.semaphores[key] = s
	}
	s.requests++
	return s
}

func (g *semaphoreTable) unregister(semaphores ...*semaphore) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, s := range semaphores {
		s.requests--
		if s.requests == 0 {
			delete(g.semaphores, s.party)
		}
	}
}

// Yield frees the slot of the request in ctx, if it has one, while the request waits for I/O.
// resume blocks until the request has a slot again or ctx is done.
func Yield(ctx context.Context) (resume func()) {
	p, ok := ctx.Value(permitKey{}).(*permit)
	if !ok {
		return func() {}
	}
	p.release()
	return func() { p.acquire(ctx) }
}

// timeSlice is how long a request computes before GiveWay lets others pass.
const timeSlice = 20 * time.Millisecond

// GiveWay sends the request in ctx to the end of its user's queue if it has had its slot for a while, so that quick
// requests pass slow ones. It blocks until the request has a slot again or ctx is done. The caller must hold no lock
// that another request may wait for with its slot.
func GiveWay(ctx context.Context) {
	if p, ok := ctx.Value(permitKey{}).(*permit); ok && p.hasUsedSlice() {
		Yield(ctx)()
	}
}

func (p *permit) hasUsedSlice() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held == len(p.semaphores) && time.Since(p.since) >= timeSlice
}

// acquire reports false if ctx was done before a slot became free.
func (p *permit) acquire(ctx context.Context) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; !p.finished && p.held < len(p.semaphores); p.held++ {
		select {
		case p.semaphores[p.held].taken <- struct{}{}:
		case <-ctx.Done():
			return false
		}
		p.since = time.Now()
	}
	return true
}

func (p *permit) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.semaphores[:p.held] {
		<-s.taken
	}
	p.held = 0
}

// finish releases the slot for good, even if a goroutine of the request resumes later.
func (p *permit) finish() {
	p.mu.Lock()
	p.finished = true
	p.mu.Unlock()
	p.release()
}
