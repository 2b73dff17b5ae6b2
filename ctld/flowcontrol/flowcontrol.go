// Package flowcontrol shares the leader between those who change things.
package flowcontrol

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"muster/api"
	"muster/internal/clock"
)

const (
	share       = 14              // changes that a user may have under way while others are about
	presence    = time.Second     // for how long another one's change counts as that
	patience    = 2 * time.Second // for a share: an agent asks another controller after 5 s
	mostWaiting = 1024            // changes of one user that may wait for it, from one host
)

// Limiter shares the leader between those who change things. One who is alone is not held
// up. While others are about each has a few changes under way and the rest of his wait
// for them, so that what one sends by the thousand does not fill the processors and
// disks that another's single change needs. A user's hosts take turns: the root of a
// compute node can speak for the users whose jobs it has, but not fill their place.
type Limiter struct {
	clock clock.Clock

	mu     sync.Mutex
	users  map[uint32]*user // those with changes
	recent [2]visit         // of the last two who came, the latest first
}

// Client is who changes something, and from where.
type Client struct {
	UID  uint32
	Host string
}

type visit struct {
	Client
	at time.Time
}

// user is one user's changes.
type user struct {
	busy  int     // under way
	lines []*line // of hosts whose changes wait, the next in turn first
}

// line is what waits of one user and host.
type line struct {
	host    string
	waiting []chan struct{} // closed when it is a change's turn, the first one first
}

// New makes a sharer with nobody there.
func New(c clock.Clock) *Limiter { return &Limiter{clock: c, users: map[uint32]*user{}} }

// Enter waits until a change may go on. leave must be called when it is done.
func (s *Limiter) Enter(ctx context.Context, who Client) (leave func(), err error) {
	s.mu.Lock()
	p := s.users[who.UID]
	if p == nil {
		p = &user{}
		s.users[who.UID] = p
	}
	s.came(who)
	if len(p.lines) == 0 && s.room(who, p) {
		p.busy++
		s.mu.Unlock()
		return func() { s.leave(who.UID, p) }, nil
	}
	turn, err := p.queue(who)
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	select {
	case <-turn:
		return func() { s.leave(who.UID, p) }, nil
	case <-ctx.Done():
	}
	if !s.gaveUp(p, turn) { // its turn came meanwhile
		s.leave(who.UID, p)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return nil, tooMany(who.UID)
	}
	return nil, ctx.Err()
}

func tooMany(uid uint32) error {
	e := api.Errorf(api.ErrBusy, "too many requests of user %d wait at the controller", uid)
	e.Hint = "try again in a moment, or submit an array"
	return e
}

// came remembers who was here last.
func (s *Limiter) came(who Client) {
	if s.recent[0].Client != who {
		s.recent[1] = s.recent[0]
	}
	s.recent[0] = visit{who, s.clock.Now()}
}

// room tells whether one more change of a user may be under way.
func (s *Limiter) room(who Client, p *user) bool {
	now := s.clock.Now()
	others := slices.ContainsFunc(s.recent[:], func(v visit) bool { return v.Client != who && now.Sub(v.at) < presence })
	return p.busy < share || !others
}

// queue lets a change wait behind those of the same user and host.
func (p *user) queue(who Client) (turn chan struct{}, err error) {
	i := slices.IndexFunc(p.lines, func(l *line) bool { return l.host == who.Host })
	if i < 0 {
		i = len(p.lines)
		p.lines = append(p.lines, &line{host: who.Host})
	}
	l := p.lines[i]
	if len(l.waiting) >= mostWaiting {
		return nil, tooMany(who.UID)
	}
	turn = make(chan struct{})
	l.waiting = append(l.waiting, turn)
	return turn, nil
}

// leave ends a change and lets those go on that have room now.
func (s *Limiter) leave(uid uint32, p *user) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p.busy--
	for len(p.lines) > 0 && s.room(Client{uid, p.lines[0].host}, p) {
		l := p.lines[0]
		p.lines = p.lines[1:]
		close(l.waiting[0])
		l.waiting = l.waiting[1:]
		if len(l.waiting) > 0 {
			p.lines = append(p.lines, l)
		}
		p.busy++
	}
	if p.busy == 0 {
		delete(s.users, uid)
	}
}

// gaveUp takes a change out of the queue; false if it is its turn.
func (s *Limiter) gaveUp(p *user, turn chan struct{}) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, l := range p.lines {
		at := slices.Index(l.waiting, turn)
		if at < 0 {
			continue
		}
		l.waiting = slices.Delete(l.waiting, at, at+1)
		if len(l.waiting) == 0 {
			p.lines = slices.Delete(p.lines, i, i+1)
		}
		return true
	}
	return false
}
