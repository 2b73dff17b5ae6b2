package network

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// fakeStack answers every lookup alike, and accepts every connection.
type fakeStack struct {
	Stack

	mu      sync.Mutex
	ip      string // "" fails the lookup
	delay   time.Duration
	lookups int
}

func (s *fakeStack) answer(ip string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ip = ip
	s.delay = delay
}

func (s *fakeStack) LookupHost(name string) ([]string, error) {
	s.mu.Lock()
	ip, delay := s.ip, s.delay
	s.lookups++
	s.mu.Unlock()
	time.Sleep(delay)
	if ip == "" {
		return nil, &net.DNSError{Name: name, Err: "i/o timeout", IsTimeout: true}
	}
	return []string{ip}, nil
}

func (s *fakeStack) Dial(ctx context.Context, _ string) (net.Conn, error) {
	return new(net.TCPConn), ctx.Err()
}

// withStack runs a test in virtual time, and lets its lookups end.
func withStack(t *testing.T, test func(*testing.T, *fakeStack, *Network)) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute)
		stack := new(fakeStack)
		test(t, stack, New(stack))
	})
}

func wantResolved(t *testing.T, n *Network, want string, within time.Duration) {
	t.Helper()
	start := time.Now()
	got, err := n.Resolve(t.Context(), "c1:6817")
	if took := time.Since(start); err != nil || !slices.Equal(got, []string{want}) || took > within {
		t.Errorf("got %v, %v after %v; want %s within %v", got, err, took, want, within)
	}
}

func TestDial_SucceedsOnRetryWhenLookupOutlastsDeadline(t *testing.T) {
	withStack(t, func(t *testing.T, stack *fakeStack, n *Network) {
		stack.answer("10.0.0.1", 5*time.Second)
		dial := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			_, err := n.Dial(ctx, "c1:6817")
			return err
		}
		if err := dial(); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("first try: got %v, want a timeout", err)
		}
		if err := dial(); err != nil || stack.lookups != 1 {
			t.Errorf("second try: got %v after %d lookups, want the answer of the first", err, stack.lookups)
		}
	})
}

func TestDialTimeout_ExcludesLookup(t *testing.T) {
	withStack(t, func(t *testing.T, stack *fakeStack, n *Network) {
		stack.answer("10.0.0.1", 5*time.Second)
		if _, err := n.DialTimeout(t.Context(), "c1:6817", time.Second); err != nil {
			t.Error(err)
		}
	})
}

func TestResolve_KeepsLastAnswerWhileNameServersAreDown(t *testing.T) {
	withStack(t, func(t *testing.T, stack *fakeStack, n *Network) {
		stack.answer("10.0.0.1", 0)
		n.Prefetch("10.0.0.9:6817,c1:6817")
		synctest.Wait()
		for _, delay := range []time.Duration{0, 20 * time.Second} {
			stack.answer("", delay)
			time.Sleep(time.Hour)
			wantResolved(t, n, "10.0.0.1:6817", lookupPatience)
			wantResolved(t, n, "10.0.0.1:6817", 0)
		}
	})
}

func TestResolve_FollowsChangeOfAddress(t *testing.T) {
	withStack(t, func(t *testing.T, stack *fakeStack, n *Network) {
		stack.answer("10.0.0.1", time.Millisecond)
		wantResolved(t, n, "10.0.0.1:6817", time.Millisecond)
		time.Sleep(freshFor)
		stack.answer("fd00::2", time.Millisecond)
		wantResolved(t, n, "[fd00::2]:6817", time.Millisecond)

		time.Sleep(freshFor)
		stack.answer("10.0.0.3", 5*time.Second)
		wantResolved(t, n, "[fd00::2]:6817", lookupPatience)
		time.Sleep(5 * time.Second)
		wantResolved(t, n, "10.0.0.3:6817", 0)
	})
}

func TestResolve_ReportsAndForgetsUnknownName(t *testing.T) {
	withStack(t, func(t *testing.T, stack *fakeStack, n *Network) {
		_, err := n.Resolve(t.Context(), "c1:6817")
		if _, ok := errors.AsType[*net.DNSError](err); !ok {
			t.Errorf("got %v, want the lookup's error", err)
		}
		synctest.Wait()
		if len(n.names) != 0 {
			t.Errorf("remembers %d names, want none", len(n.names))
		}
		stack.answer("10.0.0.1", 0)
		wantResolved(t, n, "10.0.0.1:6817", 0)
	})
}

func TestRemember_ServesOnlyUntilALookupSucceeds(t *testing.T) {
	withStack(t, func(t *testing.T, stack *fakeStack, n *Network) {
		n.Remember("c1", []string{"10.0.0.1"})
		wantResolved(t, n, "10.0.0.1:6817", 0)
		synctest.Wait()
		stack.answer("10.0.0.2", time.Millisecond)
		wantResolved(t, n, "10.0.0.2:6817", time.Millisecond)
	})
}
