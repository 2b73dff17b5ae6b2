package budget

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

func newTestPool() *Pool { return NewPool(func() int64 { return 64 * mib }) }

// fill charges a client one MiB at a time until it is refused.
func fill(p *Pool, client string) (leases []*Lease, err error) {
	for {
		l := p.Open(client)
		if err := l.Charge(mib); err != nil {
			return leases, err
		}
		leases = append(leases, l)
	}
}

func TestPool_ClientGetsHalfOfWhatOthersLeave(t *testing.T) {
	p := newTestPool()
	var all []*Lease
	for i, want := range []int{32, 16, 8} {
		client := fmt.Sprint("user ", i)
		leases, err := fill(p, client)
		wantText := fmt.Sprintf("the requests of %s exceed their limit of %d MiB of memory", client, want)
		if len(leases) != want || err.Error() != wantText {
			t.Errorf("%s got %d MiB and %q, want %d and %q", client, len(leases), err, want, wantText)
		}
		all = append(all, leases...)
	}
	for _, l := range all {
		l.Close()
		l.Close()
		if err := l.Charge(mib); err != nil {
			t.Fatalf("charge after Close: %v", err)
		}
	}
	if p.Used() != 0 || len(p.held) != 0 {
		t.Errorf("after all leases were closed, %d bytes of %d clients remain", p.Used(), len(p.held))
	}
}

func TestPool_GroupLeavesAQuarter(t *testing.T) {
	p := newTestPool()
	var leases []*Lease
	for i := range 100 {
		l := p.OpenInGroup(fmt.Sprint("user ", i), "portal")
		for bytes := int64(32 * mib); bytes > 0; bytes /= 2 {
			_ = l.Charge(bytes) // takes all that it can get
		}
		leases = append(leases, l)
	}
	if first, second := leases[0].held, leases[1].held; first != 32*mib || second < 10*mib {
		t.Errorf("the first two clients got %d and %d bytes, want 32 MiB and at least 10", first, second)
	}
	if p.Used() > 48*mib {
		t.Errorf("the group holds %d bytes, want at most 48 MiB", p.Used())
	}
	if leases[0].ChargeResponse(mib) != nil || leases[1].ChargeResponse(mib) == nil {
		t.Error("want one overdraft for the group")
	}
	for _, l := range leases {
		l.Close()
	}
	if len(p.groups) != 0 {
		t.Errorf("after all leases were closed, %v remains", p.groups)
	}
}

func TestLease_TooLargeForAnyShare(t *testing.T) {
	l := newTestPool().Open("alice")
	if err := l.Charge(32 * mib); err != nil {
		t.Fatal(err)
	}
	if exceeded, ok := errors.AsType[*ExceededError](l.Charge(1)); !ok || !exceeded.IsTooLarge {
		t.Errorf("got %v, want IsTooLarge", exceeded)
	}
}

func TestLease_OneResponseMayExceedShare(t *testing.T) {
	p := newTestPool()
	first := p.Open("alice")
	if err := errors.Join(first.ChargeResponse(100*mib), first.ChargeResponse(100*mib)); err != nil {
		t.Fatal(err)
	}
	second := p.Open("alice")
	if exceeded, ok := errors.AsType[*ExceededError](second.ChargeResponse(100 * mib)); !ok || exceeded.IsTooLarge {
		t.Errorf("second response: got %v, want a refusal that can be retried", exceeded)
	}
	if err := p.Open("bob").Charge(32 * mib); err != nil {
		t.Errorf("the overdraft reduced another client's share: %v", err)
	}
	first.ReleaseResponse()
	if err := second.ChargeResponse(100 * mib); err != nil {
		t.Errorf("after the first response: %v", err)
	}
	granted := 1
	for i := range 2 * maxOverdrafts {
		if p.Open(fmt.Sprint(i)).ChargeResponse(100*mib) == nil {
			granted++
		}
	}
	if granted != maxOverdrafts {
		t.Errorf("%d clients have an overdraft, want %d", granted, maxOverdrafts)
	}
}

func TestLease_ReleaseResponseKeepsRequest(t *testing.T) {
	p := newTestPool()
	l := p.Open("alice")
	if err := errors.Join(l.Charge(mib), l.ChargeResponse(5*mib)); err != nil {
		t.Fatal(err)
	}
	l.ReleaseResponse()
	if p.Used() != mib {
		t.Errorf("%d bytes remain, want %d", p.Used(), mib)
	}
}

// fakeConn is a connection with endless input.
type fakeConn struct {
	net.Conn
	host     byte
	isClosed bool
}

func (c *fakeConn) RemoteAddr() net.Addr       { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.host)} }
func (c *fakeConn) Read(p []byte) (int, error) { return len(p), nil }
func (c *fakeConn) Close() error {
	c.isClosed = true
	return nil
}

func add(t *testing.T, s *ConnSet, host byte) *Conn {
	t.Helper()
	c, err := s.Add(t.Context(), &fakeConn{host: host}, 1)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func isClosed(c *Conn) bool { return c.Conn.(*fakeConn).isClosed }

func TestConnSet_ClosesOldestOfLargestOwner(t *testing.T) {
	s := NewConnSet(64, 0)
	busy := add(t, s, 1)
	busy.SetBusy(true)
	otherHost := add(t, s, 2)
	authenticated := add(t, s, 1)
	authenticated.SetOwner("alice")
	left := add(t, s, 1)
	left.Leave()
	var flood []*Conn
	for range 100 {
		flood = append(flood, add(t, s, 1))
	}
	if isClosed(busy) || isClosed(otherHost) || isClosed(authenticated) || isClosed(left) {
		t.Error("the flood displaced a busy connection, or one of another owner")
	}
	for i, c := range flood {
		if want := i < 100-61; isClosed(c) != want {
			t.Fatalf("connection %d of the flood: closed = %v, want %v", i, isClosed(c), want)
		}
	}

	authenticated.Charge(60) // more than the strangers can give up
	if s.used > 64 || !isClosed(authenticated) || isClosed(otherHost) {
		t.Errorf("after a large charge, %d bytes are used and closed = %v; want the charged connection closed", s.used, isClosed(authenticated))
	}
	authenticated.Charge(-60)
	for _, c := range append(flood, otherHost, busy) {
		c.Close()
	}
	if s.used != 0 || len(s.owners) != 0 {
		t.Errorf("after all connections were closed, %d bytes of %d owners remain", s.used, len(s.owners))
	}
}

func TestConnSet_ClosesLargeConnectionBeforeOlderOne(t *testing.T) {
	s := NewConnSet(64, time.Hour)
	probe := add(t, s, 1)
	large := add(t, s, 1)
	large.Charge(63)
	if isClosed(probe) || !isClosed(large) {
		t.Errorf("closed the small connection: %v, the large one: %v", isClosed(probe), isClosed(large))
	}
}

func TestConnSet_SmallResponseDoesNotCloseItsConnection(t *testing.T) {
	s := NewConnSet(64, 0)
	oldest := add(t, s, 1)
	for range 62 {
		add(t, s, 1)
	}
	probe := add(t, s, 1)
	probe.Charge(1)
	if isClosed(probe) || !isClosed(oldest) {
		t.Errorf("closed the connection that writes: %v, the oldest idle one: %v", isClosed(probe), isClosed(oldest))
	}
}

func TestConnSet_NewConnectionsGetGracePeriod(t *testing.T) {
	for hosts, want := range map[byte]time.Duration{64: 4 * time.Second, 1: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			s := NewConnSet(64, 4*time.Second)
			start := time.Now()
			first := add(t, s, 0)
			time.Sleep(retryInterval)
			second := add(t, s, 1%hosts)
			for i := range byte(62) {
				add(t, s, (i+2)%hosts)
			}
			add(t, s, 100)
			if waited := time.Since(start); waited != want || !isClosed(first) || isClosed(second) {
				t.Errorf("%d hosts: the connection beyond the capacity waited %v; want %v, and then the oldest closed", hosts, waited, want)
			}
		})
	}
}

func TestConnSet_StrangersGoFirstButNewcomersGetIn(t *testing.T) {
	for streams, wantClosed := range map[int]int{48: 0, 64: 64/newcomerShares + 1} {
		s := NewConnSet(64, 0)
		var conns []*Conn
		for i := range streams {
			conns = append(conns, add(t, s, 0))
			conns[i].SetOwner("alice")
		}
		for host := range byte(200) {
			add(t, s, host)
		}
		if closed := streams - len(slices.DeleteFunc(conns, isClosed)); closed != wantClosed {
			t.Errorf("strangers closed %d of a user's %d streams, want %d", closed, streams, wantClosed)
		}
	}
}

func TestConn_LimitReads(t *testing.T) {
	c := add(t, NewConnSet(64, 0), 1)
	c.LimitReads(1000)
	if data, err := io.ReadAll(c); len(data) != 1000 || !errors.Is(err, ErrReadLimit) {
		t.Errorf("read %d bytes, %v; want 1000 and ErrReadLimit", len(data), err)
	}
	c.LimitReads(0)
	if n, err := c.Read(make([]byte, 5000)); n != 5000 || err != nil {
		t.Errorf("without a limit: read %d bytes, %v", n, err)
	}
}
