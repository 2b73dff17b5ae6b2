package nss

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

const (
	// An error is remembered for a quarter of the time for which the lookup has been failing, within these bounds.
	// Work then continues soon after an outage, and entries that never existed cost little.
	minFailureTTL = 2 * time.Second
	maxFailureTTL = 30 * time.Second
	// unknownGrace is how long a cache with keepsAnswers doubts that an entry has been deleted.
	unknownGrace = 10 * time.Minute
	// maxUnconfirmedAge is how old an answer may be for a cache with keepsAnswers to serve it without waiting for a lookup.
	maxUnconfirmedAge    = time.Hour
	maxConcurrentLookups = 8
	maxEntries           = 50_000
)

// lookups runs the lookups of a Resolver's caches in the background.
type lookups struct {
	now     func() time.Time
	ctx     context.Context
	running sync.WaitGroup

	mu        sync.Mutex
	editTime  func() time.Time // see Editable; nil if the source is not
	edited    time.Time        // its latest result
	noticedAt time.Time        // when that changed
}

// Editable is implemented by a Source that can cheaply tell that its users have changed.
type Editable interface {
	// EditTime returns a time that changes with each edit.
	EditTime() time.Time
}

// lastEdit returns when the latest edit of the source was noticed, or the zero time.
func (l *lookups) lastEdit() time.Time {
	if l.editTime == nil {
		return time.Time{}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if edited := l.editTime(); !edited.Equal(l.edited) {
		l.edited, l.noticedAt = edited, l.now()
	}
	return l.noticedAt
}

// cache holds the results of one kind of lookup. A slow lookup of one key does not delay the others.
type cache[K comparable, V any] struct {
	lookups *lookups
	lookUp  func(context.Context, K) (V, error)
	ttl     time.Duration
	// keepsAnswers makes the cache serve an expired answer while it cannot be renewed.
	keepsAnswers bool
	// expectsUnknown makes the cache treat ErrUnknown like an answer: it is kept for MembershipTTL, and served while
	// it is renewed.
	expectsUnknown bool
	slots          chan struct{}

	mu      sync.Mutex
	entries map[K]*entry[V]
}

type entry[V any] struct {
	value        V
	answeredAt   time.Time // when the lookup of value started; zero if there is none
	err          error     // of the last lookup
	failedAt     time.Time
	failingSince time.Time
	unknownAt    time.Time // the first ErrUnknown since the last answer

	startedAt time.Time
	done      chan struct{} // not nil during a lookup
}

func newCache[K comparable, V any](l *lookups, ttl time.Duration, lookUp func(context.Context, K) (V, error)) *cache[K, V] {
	return &cache[K, V]{lookups: l, lookUp: lookUp, ttl: ttl, slots: make(chan struct{}, maxConcurrentLookups), entries: map[K]*entry[V]{}}
}

// get returns the result for key. It gives up once a lookup has been running for wait, so that a name service
// that hangs delays only the first callers. The lookup then continues, for the benefit of later calls.
func (c *cache[K, V]) get(ctx context.Context, key K, wait time.Duration) (value V, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, isDoubtful := c.refreshLocked(key)
	if !c.isUsable(e) && c.isExpectedUnknown(e) {
		return value, e.err
	}
	if (!c.isUsable(e) || isDoubtful) && e.done != nil {
		done := e.done
		timer := time.NewTimer(wait - c.lookups.now().Sub(e.startedAt))
		defer timer.Stop()
		c.mu.Unlock()
		select {
		case <-done:
			c.mu.Lock()
			if e.err == nil { // however long it took
				return e.value, nil
			}
		case <-timer.C:
			c.mu.Lock()
		case <-ctx.Done():
			c.mu.Lock()
		}
	}
	switch {
	case c.isUsable(e):
		return e.value, nil
	case e.done == nil && e.err != nil:
		return value, e.err
	}
	return value, fmt.Errorf("%w: no answer for %v after %s", ErrUnavailable, key, c.lookups.now().Sub(e.startedAt).Round(time.Second))
}

// prefetch starts the lookup that get would start.
func (c *cache[K, V]) prefetch(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refreshLocked(key)
}

func (c *cache[K, V]) isUsable(e *entry[V]) bool {
	now := c.lookups.now()
	switch {
	case e.answeredAt.IsZero():
		return false
	case c.keepsAnswers:
		return e.unknownAt.IsZero() || now.Sub(e.unknownAt) < unknownGrace
	}
	return e.unknownAt.IsZero() && now.Sub(e.answeredAt) < c.ttl
}

func (c *cache[K, V]) isExpectedUnknown(e *entry[V]) bool {
	return c.expectsUnknown && errors.Is(e.err, ErrUnknown)
}

func (c *cache[K, V]) failureTTL(e *entry[V]) time.Duration {
	if c.isExpectedUnknown(e) {
		return MembershipTTL
	}
	return min(max(e.failedAt.Sub(e.failingSince)/4, minFailureTTL), maxFailureTTL)
}

// refreshLocked returns the entry for key, and starts a lookup if its answer is missing or about to expire. An answer is
// doubtful if the key may have passed to somebody else since. It is then used only if the lookup fails.
func (c *cache[K, V]) refreshLocked(key K) (e *entry[V], isDoubtful bool) {
	e = c.entries[key]
	if e == nil {
		c.evictIfFullLocked()
		e = new(entry[V])
		c.entries[key] = e
	}
	edit := c.lookups.lastEdit()
	now := c.lookups.now()
	isDoubtful = !c.expectsUnknown && (e.answeredAt.Before(edit) && !e.failedAt.After(edit) || e.err == nil && now.Sub(e.answeredAt) > maxUnconfirmedAge)
	isRecent := e.err == nil && !e.answeredAt.IsZero() && now.Sub(e.answeredAt) < c.ttl*3/4 && !isDoubtful
	hasJustFailed := e.err != nil && now.Sub(e.failedAt) < c.failureTTL(e) && !isDoubtful
	if e.done == nil && !isRecent && !hasJustFailed {
		e.startedAt = now
		e.done = make(chan struct{})
		c.lookups.running.Go(func() { c.run(key, e) })
	}
	return e, isDoubtful
}

func (c *cache[K, V]) run(key K, e *entry[V]) {
	c.slots <- struct{}{} // the other lookups end when the context is canceled
	start := c.lookups.now()
	value, err := c.lookUp(c.lookups.ctx, key)
	<-c.slots

	c.mu.Lock()
	defer c.mu.Unlock()
	if e.err == nil {
		e.failingSince = c.lookups.now()
	}
	e.err = err
	switch {
	case err == nil:
		e.value = value
		e.answeredAt = start
		e.unknownAt = time.Time{}
	case errors.Is(err, ErrUnknown) && e.unknownAt.IsZero():
		e.unknownAt = start
	}
	e.failedAt = c.lookups.now()
	close(e.done)
	e.done = nil
}

// evictIfFullLocked removes an arbitrary idle entry if the cache is full.
func (c *cache[K, V]) evictIfFullLocked() {
	if len(c.entries) < maxEntries {
		return
	}
	for key, e := range c.entries {
		if e.done == nil {
			delete(c.entries, key)
			return
		}
	}
}
