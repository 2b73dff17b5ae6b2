package agent

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"muster/api"
)

// Per-user limits of an agent.
const (
	maxUserConnections = 512     // open connections, apart from those of steps
	maxUserCalls       = 64      // requests in flight
	maxUserLargeCalls  = 4       // large requests in flight
	largeFrameBytes    = 1 << 20 // size in bytes above which a request is large
)

// maxStepConnections is how many connections of steps, of all users together, are exempt from
// maxUserConnections. It is as many steps as a job may run.
const maxStepConnections = 4096

// A user's requests that are larger than smallRequestBytes but not large may take maxUserMediumBytes
// together. A step's request counts until the step ends.
const (
	smallRequestBytes  = 8 << 10
	maxUserMediumBytes = maxStepConnections * (64 << 10)
)

// The input messages of a user's running steps that exceed smallFrameBytes may take maxUserInputBytes together
// until they are queued.
const (
	smallFrameBytes   = 64 << 10
	maxUserInputBytes = maxUserLargeCalls * api.MaxFrame
)

// slotTimeout is how long a request waits for the user's other requests to make room.
const slotTimeout = 5 * time.Second

// maxUncountedBytes is the largest long-running request that is exempt from maxUserCalls. On the
// connections of steps, which are many more, it is smallRequestBytes.
const maxUncountedBytes = 64 << 10

// countsTowardLimit reports whether a request counts toward maxUserCalls. Controllers buffer a
// limited number of bytes per host, and one user must not take them all. A running step holds
// nothing on a controller.
func countsTowardLimit(method string, bytes int, isStep bool) bool {
	isLarge := bytes > maxUncountedBytes || isStep && bytes > smallRequestBytes
	info := api.LookUpMethod(method)
	return !info.LongPoll || !info.ServedByAgent && isLarge
}

// startsStep reports whether a request makes its connection that of a step.
func startsStep(method string, bytes int) bool {
	return method == api.MethodRun.Name || method == api.MethodStep.Name && bytes <= smallRequestBytes
}

// maxTrackedUsers is the table size at which users without a connection are evicted.
const maxTrackedUsers = 4096

// leaderReadWindow is how long after a write a user's reads go to the leader. A follower would
// have to wait until it learns of the commit, which takes Raft up to 100 ms.
const leaderReadWindow = 100 * time.Millisecond

// user holds one UID's request semaphores and the Raft index of its last write.
type user struct {
	calls, large chan struct{}
	largeInput   *semaphore.Weighted // see maxUserInputBytes
	mediumBytes  *semaphore.Weighted
	queuedInput  *semaphore.Weighted // see maxUserQueuedBytes
	decodeMu     sync.Mutex          // held while a step's start message is in decoded form, which can be far larger

	mu          sync.Mutex
	open        int // open connections; guarded by userTable.mu
	steps       int // those of open that belong to steps; guarded by userTable.mu
	index       uint64
	lastWriteAt time.Time
}

// userTable holds the state of current and recent users, by UID.
type userTable struct {
	mu    sync.Mutex
	all   map[uint32]*user
	steps int // connections of steps
}

func newUserTable() *userTable { return &userTable{all: map[uint32]*user{}} }

// connect counts a new connection and returns the user, or nil if the user has too many.
func (t *userTable) connect(uid uint32) *user {
	t.mu.Lock()
	defer t.mu.Unlock()
	usr := t.all[uid]
	if usr == nil {
		t.evictIdle()
		usr = &user{calls: make(chan struct{}, maxUserCalls), large: make(chan struct{}, maxUserLargeCalls),
			largeInput: semaphore.NewWeighted(maxUserInputBytes), mediumBytes: semaphore.NewWeighted(maxUserMediumBytes)}
		usr.queuedInput = semaphore.NewWeighted(maxUserQueuedBytes)
		t.all[uid] = usr
	}
	if usr.open-usr.steps >= maxUserConnections {
		return nil
	}
	usr.open++
	return usr
}

// countAsStep exempts an open connection from maxUserConnections, and reports whether there was room.
func (t *userTable) countAsStep(usr *user) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.steps >= maxStepConnections {
		return false
	}
	t.steps++
	usr.steps++
	return true
}

// countAsCommand undoes countAsStep, and reports whether the user is within maxUserConnections.
func (t *userTable) countAsCommand(usr *user) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.steps--
	usr.steps--
	return usr.open-usr.steps <= maxUserConnections
}

func (t *userTable) disconnect(usr *user, isStep bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	usr.open--
	if isStep {
		t.steps--
		usr.steps--
	}
}

// evictIdle removes all users without a connection if the table is full.
func (t *userTable) evictIdle() {
	if len(t.all) < maxTrackedUsers {
		return
	}
	for uid, usr := range t.all {
		if usr.open == 0 {
			delete(t.all, uid)
		}
	}
}

// reserveRequest reserves the memory for a request of the given size, waiting up to slotTimeout.
func (u *user) reserveRequest(ctx context.Context, size int64) (release func(), err error) {
	switch {
	case size <= smallRequestBytes:
		return func() {}, nil
	case size > largeFrameBytes:
		if err := acquireSlot(ctx, u.large); err != nil {
			return nil, err
		}
		return func() { <-u.large }, nil
	}
	wait, cancel := context.WithTimeout(ctx, slotTimeout)
	defer cancel()
	if u.mediumBytes.Acquire(wait, size) != nil {
		return nil, cmp.Or[error](ctx.Err(), api.Errorf(api.ErrBusy,
			"requests and running steps on this host exceed the limit of %d bytes per user; use a smaller environment or fewer steps at once", maxUserMediumBytes))
	}
	return func() { u.mediumBytes.Release(size) }, nil
}

// acquireSlot takes a slot from a user's semaphore, waiting up to slotTimeout.
func acquireSlot(ctx context.Context, slots chan struct{}) error {
	select {
	case slots <- struct{}{}:
		return nil
	default:
	}
	timer := time.NewTimer(slotTimeout)
	defer timer.Stop()
	select {
	case slots <- struct{}{}:
		return nil
	case <-timer.C:
		return api.Errorf(api.ErrBusy, "too many requests in flight on this host: the limit is %d per user", cap(slots))
	case <-ctx.Done():
		return ctx.Err()
	}
}

// recordWrite records the Raft index of a successful write.
func (u *user) recordWrite(index uint64, now time.Time) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.index = max(u.index, index)
	u.lastWriteAt = now
}

// lastWrite returns the highest Raft index of the user's writes, and whether the last one was
// within leaderReadWindow.
func (u *user) lastWrite(now time.Time) (index uint64, recent bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.index, !u.lastWriteAt.IsZero() && now.Sub(u.lastWriteAt) < leaderReadWindow
}
