package flowcontrol

import (
	"context"
	"errors"
	"testing"
	"time"

	"muster/api"
	"muster/internal/clock"
)

// A user who is alone has as many changes under way as he likes; while another is about,
// a few, and the other one none that waits.
func TestAGreedyUserWaitsForHimself(t *testing.T) {
	now := clock.NewFake(time.Unix(1_000_000, 0))
	c := New(now)
	enter := func(ctx context.Context, uid uint32) (func(), error) {
		t.Helper()
		return c.Enter(ctx, Client{UID: uid})
	}
	over, cancel := context.WithCancel(context.Background())
	cancel()
	var leave []func()
	for range 3 * share {
		done, err := enter(over, 1) // a context that is over shows whether it would wait
		if err != nil {
			t.Fatalf("alone, with %d under way: %v", len(leave), err)
		}
		leave = append(leave, done)
	}
	other, err := enter(over, 2)
	if err != nil {
		t.Fatalf("the other user: %v", err)
	}
	if _, err := enter(over, 1); !errors.Is(err, context.Canceled) {
		t.Errorf("one more of the greedy user: %v, want it to wait", err)
	}
	other()
	for _, done := range leave[share-1:] {
		done()
	}
	leave = leave[:share-1]
	done, err := enter(over, 1)
	if err != nil {
		t.Fatalf("below the share: %v", err)
	}
	leave = append(leave, done)

	turns := make(chan func())
	go func() {
		done, err := c.Enter(context.Background(), Client{UID: 1})
		if err != nil {
			t.Error(err)
		}
		turns <- done
	}()
	for waits := 0; waits == 0; { // until it stands in the queue
		c.mu.Lock()
		waits = len(c.users[1].lines)
		c.mu.Unlock()
	}
	leave[0]()
	leave[0] = <-turns
	now.Advance(2 * presence)
	for range 2 * share {
		done, err := enter(over, 1)
		if err != nil {
			t.Fatalf("alone again: %v", err)
		}
		leave = append(leave, done)
	}
	for _, done := range leave {
		done()
	}
	if len(c.users) != 0 {
		t.Errorf("%d users are remembered without a change", len(c.users))
	}
}

// Who has more waiting than he may is told so, and nobody else.
func TestAFullCrowdRefusesItsOwner(t *testing.T) {
	c := New(clock.NewFake(time.Unix(1_000_000, 0)))
	over, cancel := context.WithCancel(context.Background())
	cancel()
	for range share {
		if _, err := c.Enter(over, Client{UID: 1}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Enter(over, Client{UID: 2}); err != nil {
		t.Fatal(err)
	}
	c.users[1].lines = []*line{{waiting: make([]chan struct{}, mostWaiting)}}
	var refused *api.Error
	if _, err := c.Enter(over, Client{UID: 1}); !errors.As(err, &refused) || refused.Kind != api.ErrBusy {
		t.Errorf("a full queue: %v, want ErrBusy", err)
	}
	if _, err := c.Enter(over, Client{UID: 2}); err != nil {
		t.Errorf("another user: %v", err)
	}
}

// What a node sends in a user's name waits for itself: the user's own change, from another
// host, is the next to go.
func TestANodeDoesNotFillItsUsersPlace(t *testing.T) {
	c := New(clock.NewFake(time.Unix(1_000_000, 0)))
	node := Client{1, "n1"}
	login := Client{1, "login"}
	var leave []func()
	enter := func(who Client) {
		t.Helper()
		done, err := c.Enter(t.Context(), who)
		if err != nil {
			t.Fatal(err)
		}
		leave = append(leave, done)
	}
	enter(login)
	for range share - 1 {
		enter(node)
	}
	turns := make(chan Client, 101)
	begin := func(who Client) { // and wait until it stands in the queue
		stand := func() (n int) {
			c.mu.Lock()
			defer c.mu.Unlock()
			for _, l := range c.users[1].lines {
				n += len(l.waiting)
			}
			return n
		}
		before := stand()
		go func() {
			if _, err := c.Enter(t.Context(), who); err == nil {
				turns <- who
			}
		}()
		for stand() == before {
			time.Sleep(10 * time.Microsecond)
		}
	}
	for range 100 {
		begin(node)
	}
	begin(login)
	leave[0]()
	leave[1]()
	if first, second := <-turns, <-turns; first != login && second != login {
		t.Errorf("%v and %v went on, and not the change from %s", first, second, login.Host)
	}
}
