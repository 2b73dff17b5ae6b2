// Package budget bounds the memory that a daemon holds for its clients, so that no client can exhaust it
// or keep the others out.
//
// Limits on single inputs are not enough for that, because sizes and counts multiply. Instead, everything
// that a client makes the daemon hold is charged to that client for as long as it is held. A Pool accounts
// for requests, and refuses those over the budget. A ConnSet accounts for connections, whose clients may
// be unknown or may not read a refusal, and closes those over the budget.
//
// All amounts are in bytes. They are estimates, which should err on the high side.
package budget

import (
	"fmt"
	"sync"
)

// maxOverdrafts is the number of clients that can exceed their share at once; see Lease.ChargeResponse.
const maxOverdrafts = 4

// Pool divides memory among clients. A client may hold half of what the others leave, so some is always
// left for the next one (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet
// switches", 1998).
//
// Whoever can pose as many clients could halve the rest again and again, so such clients form a group. The
// clients of a group together hold at most three quarters of what the others leave.
//
// A Pool is safe for concurrent use.
type Pool struct {
	capacity func() int64

	mu         sync.Mutex
	used       int64
	held       map[string]int64  // by client
	groups     map[string]int64  // held, by group
	overdrafts map[string]*Lease // by client
}

// NewPool returns an empty pool. It calls capacity for each charge, so that the budget can follow the
// size of the cluster.
func NewPool(capacity func() int64) *Pool {
	return &Pool{capacity: capacity, held: map[string]int64{}, groups: map[string]int64{}, overdrafts: map[string]*Lease{}}
}

// Used returns the total of all open leases, without overdrafts.
func (p *Pool) Used() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// ExceededError is the error of a refused charge.
type ExceededError struct {
	Client string
	Limit  int64 // the client's share at the time
	// IsTooLarge is set if the request would be refused even in an empty pool.
	IsTooLarge bool
}

// Error implements error.
func (e *ExceededError) Error() string {
	if e.IsTooLarge {
		return fmt.Sprintf("the request needs more than the limit of %d MiB of memory", e.Limit>>20)
	}
	return fmt.Sprintf("the requests of %s exceed their limit of %d MiB of memory", e.Client, e.Limit>>20)
}

// Lease is the memory of one request. It is safe for concurrent use. A nil Lease accepts every charge.
type Lease struct {
	pool   *Pool
	client string
	group  string // "" for none

	// Guarded by pool.mu.
	held     int64
	response int64 // the part of held from ChargeResponse
	isClosed bool
}

// Open returns an empty lease, which the caller must close. client names the party that is charged, in
// a form fit for an error message, such as "user alice".
func (p *Pool) Open(client string) *Lease { return &Lease{pool: p, client: client} }

// OpenInGroup is like Open, and also charges the named group unless that is "".
func (p *Pool) OpenInGroup(client, group string) *Lease {
	return &Lease{pool: p, client: client, group: group}
}

// Charge adds memory to the lease, or returns an *ExceededError.
func (l *Lease) Charge(bytes int64) error {
	if l == nil {
		return nil
	}
	capacity := l.pool.capacity()
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	return l.chargeLocked(bytes, capacity)
}

// ChargeResponse is like Charge for memory whose size depends on the cluster and not on the request. One
// lease of a client or group may exceed its share this way, so that no cluster is too large to be listed.
func (l *Lease) ChargeResponse(bytes int64) error {
	if l == nil {
		return nil
	}
	p := l.pool
	capacity := p.capacity()
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.isClosed || p.overdrafts[l.client] == l {
		return nil
	}
	if l.chargeLocked(bytes, capacity) == nil {
		l.response += bytes
		return nil
	}
	if !l.canOverdrawLocked() {
		return &ExceededError{Client: l.client, Limit: l.shareLocked(capacity)}
	}
	p.overdrafts[l.client] = l
	return nil
}

func (l *Lease) canOverdrawLocked() bool {
	for _, other := range l.pool.overdrafts {
		if other.client == l.client || l.group != "" && other.group == l.group {
			return false
		}
	}
	return len(l.pool.overdrafts) < maxOverdrafts
}

func (l *Lease) chargeLocked(bytes, capacity int64) error {
	p := l.pool
	switch share := l.shareLocked(capacity); {
	case l.isClosed: // a goroutine has outlived its request
		return nil
	case l.held+bytes > capacity/2:
		return &ExceededError{Client: l.client, Limit: capacity / 2, IsTooLarge: true}
	case p.held[l.client]+bytes > share:
		return &ExceededError{Client: l.client, Limit: share}
	}
	l.addLocked(bytes)
	return nil
}

// shareLocked returns how much the client of l may hold. The rest of its group weighs 4/3, which
// leaves nothing once the group holds three quarters.
func (l *Lease) shareLocked(capacity int64) int64 {
	p := l.pool
	others := p.used - p.held[l.client]
	restOfGroup := max(p.groups[l.group]-p.held[l.client], 0)
	return max(capacity-others-restOfGroup/3, 0) / 2
}

// addLocked adds bytes, which may be negative, to the lease and to all totals that include it.
func (l *Lease) addLocked(bytes int64) {
	l.held += bytes
	l.pool.used += bytes
	addTo(l.pool.held, l.client, bytes)
	if l.group != "" {
		addTo(l.pool.groups, l.group, bytes)
	}
}

func addTo(totals map[string]int64, key string, bytes int64) {
	totals[key] += bytes
	if totals[key] == 0 {
		delete(totals, key)
	}
}

// ReleaseResponse releases what ChargeResponse has charged. A stream calls it after each message.
func (l *Lease) ReleaseResponse() {
	if l == nil {
		return
	}
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	l.releaseLocked(l.response)
}

// Close releases everything that was charged to the lease. Further calls do nothing.
func (l *Lease) Close() {
	if l == nil {
		return
	}
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	l.releaseLocked(l.held)
	l.isClosed = true
}

// releaseLocked releases bytes, which must include the whole response.
func (l *Lease) releaseLocked(bytes int64) {
	p := l.pool
	l.addLocked(-bytes)
	l.response = 0
	if p.overdrafts[l.client] == l {
		delete(p.overdrafts, l.client)
	}
}
