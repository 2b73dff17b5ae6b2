// Package flowcontrol shares a controller fairly between users. It limits how many writes each of them has
// in flight, how many of their requests compute at once, how much memory their requests hold, and how
// fast they fill the disk.
package flowcontrol

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/api"
	"muster/internal/clock"
)

const (
	maxInFlight    = 14              // writes per user while other clients are active
	activityWindow = time.Second     // how long a client counts as active after a write
	queueTimeout   = 2 * time.Second // maximum wait for a slot; agents fail over after 5 s
	maxQueued      = 1024            // queued writes per user and host
)

// delegateOf returns the portal or compute node that speaks for caller, or "". It can pose as many users,
// so they share a limit. A login host has none: all users come through it, and it can pose as root,
// who is not limited.
func delegateOf(caller *api.Caller) string {
	if caller.Authority == api.AuthorityUser || strings.HasPrefix(caller.Host, api.PortalHostPrefix) {
		return caller.Host
	}
	return ""
}

// Limiter admits writes to the leader. A client that is alone is not limited. While other clients
// are active, each user gets maxInFlight slots and further writes queue, so that one user's flood
// cannot take the CPU and disk that another's single write needs.
//
// A user's hosts are served round-robin. Root on a compute node can act as any user with a job
// there, but cannot starve that user's other hosts.
//
// A Limiter is safe for concurrent use.
type Limiter struct {
	clock clock.Clock

	mu     sync.Mutex
	users  map[uint32]*userState // users with writes in flight, by UID
	recent [2]activity           // the last two distinct clients, most recent first
}

// Client identifies the user and host that a write comes from.
type Client struct {
	UID  uint32
	Host string
}

// activity records when a client last sent a write.
type activity struct {
	client Client
	at     time.Time
}

// userState tracks one user's writes.
type userState struct {
	inFlight int
	queues   []*hostQueue // hosts with queued writes, in round-robin order
}

// hostQueue holds one user's queued writes from one host.
type hostQueue struct {
	host    string
	waiting []chan struct{} // in arrival order; each is closed to admit its write
}

// New returns an idle limiter.
func New(c clock.Clock) *Limiter { return &Limiter{clock: c, users: map[uint32]*userState{}} }

// Acquire blocks until a write from client may proceed. The caller must call release when the
// write is done. Acquire fails with api.ErrBusy if the client's queue is full or the wait times
// out.
func (s *Limiter) Acquire(ctx context.Context, client Client) (release func(), err error) {
	s.mu.Lock()
	user := s.users[client.UID]
	if user == nil {
		user = &userState{}
		s.users[client.UID] = user
	}
	s.recordActivity(client)
	if len(user.queues) == 0 && s.hasCapacity(client, user) {
		user.inFlight++
		s.mu.Unlock()
		return func() { s.release(client.UID, user) }, nil
	}
	admitted, err := user.enqueue(client)
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	select {
	case <-admitted:
		return func() { s.release(client.UID, user) }, nil
	case <-ctx.Done():
	}
	if !s.dequeue(user, admitted) { // the write was admitted in the meantime
		s.release(client.UID, user)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, busyError(client.UID)
	}
	return nil, ctx.Err()
}

func busyError(uid uint32) error {
	e := api.Errorf(api.ErrBusy, "too many requests from user %d are queued at the controller", uid)
	e.Hint = "retry in a moment, or submit a job array"
	return e
}

// recordActivity marks client as the most recently active one.
func (s *Limiter) recordActivity(client Client) {
	if s.recent[0].client != client {
		s.recent[1] = s.recent[0]
	}
	s.recent[0] = activity{client, s.clock.Now()}
}

// hasCapacity reports whether the user may start another write.
func (s *Limiter) hasCapacity(client Client, user *userState) bool {
	now := s.clock.Now()
	contended := slices.ContainsFunc(s.recent[:], func(a activity) bool { return a.client != client && now.Sub(a.at) < activityWindow })
	return user.inFlight < maxInFlight || !contended
}

// enqueue adds a write to its host's queue and returns a channel that is closed when the write is
// admitted.
func (user *userState) enqueue(client Client) (admitted chan struct{}, err error) {
	i := slices.IndexFunc(user.queues, func(q *hostQueue) bool { return q.host == client.Host })
	if i < 0 {
		i = len(user.queues)
		user.queues = append(user.queues, &hostQueue{host: client.Host})
	}
	q := user.queues[i]
	if len(q.waiting) >= maxQueued {
		return nil, busyError(client.UID)
	}
	admitted = make(chan struct{})
	q.waiting = append(q.waiting, admitted)
	return admitted, nil
}

// release frees a slot and admits queued writes while there is capacity.
func (s *Limiter) release(uid uint32, user *userState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	user.inFlight--
	for len(user.queues) > 0 && s.hasCapacity(Client{uid, user.queues[0].host}, user) {
		q := user.queues[0]
		user.queues = user.queues[1:]
		close(q.waiting[0])
		q.waiting = q.waiting[1:]
		if len(q.waiting) > 0 {
			user.queues = append(user.queues, q)
		}
		user.inFlight++
	}
	if user.inFlight == 0 {
		delete(s.users, uid)
	}
}

// dequeue removes a waiting write. It returns false if the write has already been admitted.
func (s *Limiter) dequeue(user *userState, admitted chan struct{}) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, q := range user.queues {
		at := slices.Index(q.waiting, admitted)
		if at < 0 {
			continue
		}
		q.waiting = slices.Delete(q.waiting, at, at+1)
		if len(q.waiting) == 0 {
			user.queues = slices.Delete(user.queues, i, i+1)
		}
		return true
	}
	return false
}
