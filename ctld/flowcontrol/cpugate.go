package flowcontrol

import (
	"context"
	"errors"
	"sync"
)

// CPUGate limits how many requests of each user compute at once. Go shares the CPUs equally among
// goroutines, so without it one user's expensive requests would delay Raft's heartbeats enough to
// cause an election. It is safe for concurrent use.
type CPUGate struct {
	slots int

	mu    sync.Mutex
	users map[uint32]*userSlots // users with requests in progress, by UID
}

// userSlots is one user's semaphore.
type userSlots struct {
	taken    chan struct{}
	requests int // guarded by CPUGate.mu
}

// NewCPUGate returns a gate with the given number of slots for each user.
func NewCPUGate(slots int) *CPUGate {
	return &CPUGate{slots: slots, users: map[uint32]*userSlots{}}
}

// permit is one request's claim on a slot.
type permit struct {
	taken chan struct{}

	mu       sync.Mutex
	held     bool
	finished bool
}

type permitKey struct{}

// Enter blocks until user uid has a free slot or ctx is done. It returns the context to pass to
// Yield, and a function that the caller must call when the request is done. A write waits only
// briefly and then fails with api.ErrBusy, because its client gets no keepalives.
func (g *CPUGate) Enter(ctx context.Context, uid uint32, isWrite bool) (_ context.Context, leave func(), _ error) {
	user := g.register(uid)
	p := &permit{taken: user.taken}
	leave = func() {
		p.finish()
		g.unregister(uid, user)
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
		return nil, nil, busyError(uid)
	}
	return nil, nil, waitCtx.Err()
}

func (g *CPUGate) register(uid uint32) *userSlots {
	g.mu.Lock()
	defer g.mu.Unlock()
	user := g.users[uid]
	if user == nil {
		user = &userSlots{taken: make(chan struct{}, g.slots)}
		g.users[uid] = user
	}
	user.requests++
	return user
}

func (g *CPUGate) unregister(uid uint32, user *userSlots) {
	g.mu.Lock()
	defer g.mu.Unlock()
	user.requests--
	if user.requests == 0 {
		delete(g.users, uid)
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

// acquire reports false if ctx was done before a slot became free.
func (p *permit) acquire(ctx context.Context) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held || p.finished {
		return true
	}
	select {
	case p.taken <- struct{}{}:
		p.held = true
	case <-ctx.Done():
	}
	return p.held
}

func (p *permit) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.held {
		<-p.taken
		p.held = false
	}
}

// finish releases the slot for good, even if a goroutine of the request resumes later.
func (p *permit) finish() {
	p.mu.Lock()
	p.finished = true
	p.mu.Unlock()
	p.release()
}
