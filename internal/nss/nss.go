// Package nss looks up users and groups in the host's name service (files, LDAP, SSSD) from a
// program built without cgo. It runs getent(1), caches the results and enforces timeouts.
package nss

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// User is a user's entry in the name service.
type User struct {
	UID, GID    uint32
	Name, Group string // Group is the numeric GID if the group has no name
	Home, Shell string
	// Groups are the sorted names of all the user's groups, or nil if they could not be looked up.
	Groups []string
}

// ErrUnknown is wrapped by errors for users that the name service does not know.
var ErrUnknown = errors.New("no such user")

// ErrTimeout is wrapped by errors for lookups that take too long. The lookup continues, so a later
// call may succeed.
var ErrTimeout = errors.New("the name service timed out")

// Cache lifetimes, timeouts and limits.
const (
	userTTL              = 5 * time.Minute
	unknownTTL           = 30 * time.Second
	failureTTL           = 5 * time.Second
	maxStale             = 24 * time.Hour   // how long an entry is served while the name service is down
	callTimeout          = 3 * time.Second  // how long a caller waits
	lookupTimeout        = 60 * time.Second // how long a lookup continues in the background
	maxConcurrentLookups = 16
	maxCachedUsers       = 20000
)

// Resolver is a cache of users by UID. It is safe for concurrent use, and a slow lookup of one
// user does not delay others.
type Resolver struct {
	source func(ctx context.Context, uid uint32) (User, error)
	wait   time.Duration
	now    func() time.Time
	slots  chan struct{}
	ctx    context.Context
	stop   context.CancelFunc
	done   sync.WaitGroup

	mu      sync.Mutex
	entries map[uint32]*entry
}

// entry is the cached result for one UID. A lookup is in flight while done is not nil.
type entry struct {
	user    User
	err     error
	at      time.Time // when the result was stored; zero if there is none
	started time.Time // start of the lookup in flight
	done    chan struct{}
}

// New returns a Resolver that uses getent, or /etc/passwd and /etc/group if getent is not
// installed.
func New() *Resolver { return newResolver(resolveUID, callTimeout, time.Now) }

func newResolver(source func(context.Context, uint32) (User, error), wait time.Duration, now func() time.Time) *Resolver {
	ctx, stop := context.WithCancel(context.Background())
	return &Resolver{
		source: source, wait: wait, now: now, ctx: ctx, stop: stop,
		slots: make(chan struct{}, maxConcurrentLookups), entries: map[uint32]*entry{},
	}
}

// Close cancels the lookups in flight and waits for them.
func (r *Resolver) Close() {
	r.stop()
	r.done.Wait()
}

// User returns the user with the given UID. It waits at most a few seconds from the start of the
// lookup, and serves an expired entry while refreshing it. The error may wrap ErrUnknown or
// ErrTimeout.
func (r *Resolver) User(ctx context.Context, uid uint32) (User, error) {
	done, started, user, err := r.cachedOrPending(uid)
	if done == nil {
		return user, err
	}
	timer := time.NewTimer(r.wait - r.now().Sub(started))
	defer timer.Stop()
	select {
	case <-done:
		r.mu.Lock()
		defer r.mu.Unlock()
		if e := r.entries[uid]; e != nil && !e.at.IsZero() {
			return e.user, e.err
		}
		return User{}, fmt.Errorf("uid %d: %w", uid, ErrTimeout)
	case <-timer.C:
		return User{}, fmt.Errorf("uid %d: %w (lookup started %s ago)", uid, ErrTimeout, r.now().Sub(started).Round(time.Second))
	case <-ctx.Done():
		return User{}, ctx.Err()
	}
}

// cachedOrPending returns the cached result for uid, or a channel that is closed when a lookup
// completes.
func (r *Resolver) cachedOrPending(uid uint32) (done chan struct{}, started time.Time, user User, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	e := r.entries[uid]
	if e == nil {
		r.evictIfFull()
		e = &entry{}
		r.entries[uid] = e
	}
	known := !e.at.IsZero()
	age := now.Sub(e.at)
	if known && age < lifetime(e.err) {
		return nil, started, e.user, e.err
	}
	if e.done == nil {
		e.done = make(chan struct{})
		e.started = now
		r.done.Go(func() { r.refresh(uid, e) })
	}
	if known && e.err == nil && age < maxStale {
		return nil, started, e.user, nil
	}
	return e.done, e.started, User{}, nil
}

func lifetime(err error) time.Duration {
	switch {
	case err == nil:
		return userTTL
	case errors.Is(err, ErrUnknown):
		return unknownTTL
	}
	return failureTTL
}

// refresh queries the source and stores the result in e.
func (r *Resolver) refresh(uid uint32, e *entry) {
	var user User
	err := r.ctx.Err()
	select {
	case r.slots <- struct{}{}:
		ctx, cancel := context.WithTimeout(r.ctx, lookupTimeout)
		user, err = r.source(ctx, uid)
		cancel()
		<-r.slots
	case <-r.ctx.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil || errors.Is(err, ErrUnknown):
		e.user = user
		e.err = err
		e.at = r.now()
	case e.at.IsZero() || e.err != nil: // a failure does not replace a cached user
		e.err = err
		e.at = r.now()
	}
	close(e.done)
	e.done = nil
}

// evictIfFull removes an arbitrary idle entry if the cache is full.
func (r *Resolver) evictIfFull() {
	if len(r.entries) < maxCachedUsers {
		return
	}
	for uid, e := range r.entries {
		if e.done == nil {
			delete(r.entries, uid)
			return
		}
	}
}
