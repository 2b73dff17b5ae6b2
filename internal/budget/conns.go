package budget

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// An owner that holds more than one of fairShares equal parts of a ConnSet gets a grace period that is
	// shorter by graceDivisor.
	fairShares   = 32
	graceDivisor = 4
	// One of newcomerShares equal parts of a ConnSet is for clients that have yet to authenticate.
	newcomerShares = 8
	// retryInterval is how often Add looks for room in a full set.
	retryInterval = 10 * time.Millisecond
)

// ErrReadLimit is the error of a read beyond the limit set by Conn.LimitReads.
var ErrReadLimit = errors.New("the handshake is too large")

// ConnSet bounds the memory of a listener's connections. Each belongs to an owner, initially the IP address
// of its peer. When the set is full, the owner that holds the most loses the oldest of its large
// connections. A new client therefore always gets in, even from the address of an attacker. Connections that have
// not authenticated go first, unless they hold so little that newcomers could not get in. A ConnSet is safe for
// concurrent use.
type ConnSet struct {
	capacity int64
	grace    time.Duration

	mu     sync.Mutex
	used   int64
	owners map[string]*owner
}

type owner struct {
	name            string
	isAuthenticated bool
	held            int64
	conns           list.List // of *Conn, oldest first
}

func (o *owner) oldest() *Conn { return o.conns.Front().Value.(*Conn) }

// victim returns one of the owner's large connections: the oldest idle one, or else the oldest. Sizes within
// a factor of two count as equal, or a response in progress would single out a client among idle attackers.
func (o *owner) victim() *Conn {
	var largest int64
	for e := o.conns.Front(); e != nil; e = e.Next() {
		largest = max(largest, e.Value.(*Conn).held)
	}
	var oldest *Conn
	for e := o.conns.Front(); e != nil; e = e.Next() {
		c := e.Value.(*Conn)
		if 2*c.held < largest {
			continue
		}
		if !c.isBusy.Load() {
			return c
		}
		oldest = cmp.Or(oldest, c)
	}
	return oldest
}

// NewConnSet returns an empty set. A new connection displaces none that is younger than grace, or clients
// that connect at once would displace each other and none would be served.
func NewConnSet(capacity int64, grace time.Duration) *ConnSet {
	return &ConnSet{capacity: capacity, grace: grace, owners: map[string]*owner{}}
}

// Add charges cost for conn, and returns the connection to use in its place. If no room can be made, it
// waits, at most for the grace period. If ctx is done first, it closes conn and returns the error of ctx.
func (s *ConnSet) Add(ctx context.Context, conn net.Conn, cost int64) (*Conn, error) {
	for !s.makeRoom(cost, s.grace) {
		select {
		case <-time.After(retryInterval):
		case <-ctx.Done():
			conn.Close()
			return nil, ctx.Err()
		}
	}
	address, _, _ := net.SplitHostPort(conn.RemoteAddr().String()) // other transports share the empty name
	c := &Conn{Conn: conn, set: s, held: cost, addedAt: time.Now()}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.attachLocked(c, address)
	return c, nil
}

// makeRoom closes connections until bytes more fit, and reports whether they do.
func (s *ConnSet) makeRoom(bytes int64, grace time.Duration) bool {
	for {
		victim, fits := s.takeVictim(bytes, grace)
		if victim == nil {
			return fits
		}
		victim.Conn.Close()
	}
}

// takeVictim removes and returns the connection to close next, unless bytes more fit or none may be closed.
func (s *ConnSet) takeVictim(bytes int64, grace time.Duration) (victim *Conn, fits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.used+bytes <= s.capacity {
		return nil, true
	}
	largest := s.largestLocked()
	if largest == nil {
		return nil, false
	}
	if largest.held > s.capacity/fairShares {
		grace /= graceDivisor
	}
	victim = largest.victim()
	if victim.held <= 2*bytes && time.Since(victim.addedAt) < grace {
		return nil, false
	}
	s.detachLocked(victim)
	return victim, false
}

// largestLocked returns the owner that loses the next connection, or nil if the set is empty.
func (s *ConnSet) largestLocked() *owner {
	var largest, largestStranger *owner
	var heldByStrangers int64
	for _, o := range s.owners {
		largest = o.orLarger(largest)
		if !o.isAuthenticated {
			largestStranger = o.orLarger(largestStranger)
			heldByStrangers += o.held
		}
	}
	if heldByStrangers > s.capacity/newcomerShares {
		return largestStranger
	}
	return largest
}

// orLarger returns the owner that holds more or, of equal ones, has the oldest connection. other may be nil.
func (o *owner) orLarger(other *owner) *owner {
	if other == nil || o.held > other.held || o.held == other.held && o.oldest().addedAt.Before(other.oldest().addedAt) {
		return o
	}
	return other
}

func (s *ConnSet) attachLocked(c *Conn, name string) {
	o := s.owners[name]
	if o == nil {
		o = &owner{name: name}
		s.owners[name] = o
	}
	c.owner = o
	c.element = o.conns.PushBack(c)
	o.held += c.held
	s.used += c.held
}

func (s *ConnSet) detachLocked(c *Conn) {
	o := c.owner
	if o == nil {
		return
	}
	o.conns.Remove(c.element)
	o.held -= c.held
	s.used -= c.held
	if o.conns.Len() == 0 {
		delete(s.owners, o.name)
	}
	c.owner = nil
}

// Conn is a connection in a ConnSet.
type Conn struct {
	net.Conn
	set     *ConnSet
	addedAt time.Time
	isBusy  atomic.Bool

	// Used only by the goroutine that reads.
	isLimited bool
	allowance int

	// Guarded by set.mu.
	owner   *owner // nil once the connection has left the set
	element *list.Element
	held    int64
}

// Charge adds memory to the connection, or releases it if bytes is negative. If the set is then over its
// capacity, Charge closes connections, possibly this one.
func (c *Conn) Charge(bytes int64) {
	s := c.set
	s.mu.Lock()
	if c.owner != nil {
		c.held += bytes
		c.owner.held += bytes
		s.used += bytes
	}
	s.mu.Unlock()
	if bytes > 0 {
		s.makeRoom(0, 0)
	}
}

// SetOwner moves the connection and its charges to the client that has authenticated on it. name must not
// look like an IP address.
func (c *Conn) SetOwner(name string) {
	s := c.set
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.owner != nil && c.owner.name != name {
		s.detachLocked(c)
		s.attachLocked(c, name)
		c.owner.isAuthenticated = true
	}
}

// SetBusy records whether the daemon is working on a request of the connection.
func (c *Conn) SetBusy(isBusy bool) { c.isBusy.Store(isBusy) }

// Leave removes the connection from its set without closing it.
func (c *Conn) Leave() {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.set.detachLocked(c)
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.Leave()
	return c.Conn.Close()
}

// LimitReads makes reads fail with ErrReadLimit after the given number of further bytes, or lifts the limit
// if that is 0. It bounds what a TLS handshake can make the daemon buffer and parse. It must not be called
// during a Read.
func (c *Conn) LimitReads(bytes int) {
	c.isLimited = bytes > 0
	c.allowance = bytes
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if !c.isLimited {
		return c.Conn.Read(p)
	}
	if c.allowance == 0 {
		return 0, ErrReadLimit
	}
	n, err := c.Conn.Read(p[:min(len(p), c.allowance)])
	c.allowance -= n
	return n, err
}
