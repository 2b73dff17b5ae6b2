package simnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// pair is a connection from the host a to the host b.
type pair struct {
	network        *Network
	b              *Host
	client, server net.Conn
}

func withPair(t *testing.T, test func(*testing.T, pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := pair{network: New()}
		p.network.Declare("a", "b")
		p.b = p.network.Boot("b")
		l, err := p.b.Listen(":1")
		if err != nil {
			t.Fatal(err)
		}
		if p.client, err = p.network.Boot("a").Dial(t.Context(), p.b.ip+":1"); err != nil {
			t.Fatal(err)
		}
		if p.server, err = l.Accept(); err != nil {
			t.Fatal(err)
		}
		test(t, p)
	})
}

// read returns the error of reading size bytes within a minute, and the time that it took.
func read(c net.Conn, size int) (time.Duration, error) {
	start := time.Now()
	c.SetReadDeadline(start.Add(time.Minute))
	_, err := io.ReadFull(c, make([]byte, size))
	return time.Since(start), err
}

func TestBlockedRoute_DeliversAtNextRetransmission(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.network.Set(Conditions{Blocked: map[Route]bool{{"a", "b"}: true}})
		time.AfterFunc(7*time.Second, func() { p.network.Set(Conditions{}) })
		p.client.Write([]byte("x"))
		if took, err := read(p.server, 1); err != nil || took != 63*minRetransmit {
			t.Errorf("got %v after %v, want the data after six retransmissions", err, took)
		}
	})
}

func TestNarrowLink_PassesOnlySmallPackets(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.network.Set(Conditions{Narrow: map[string]bool{"b": true}})
		for _, size := range []int{MTU, MTU + 1, 1} {
			p.client.Write(make([]byte, size))
		}
		if _, err := read(p.server, MTU); err != nil {
			t.Errorf("small packet: %v", err)
		}
		if _, err := read(p.server, 1); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("large packet: got %v, want a timeout", err)
		}
	})
}

func TestPowerOff_IsSilentUntilNextBoot(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.b.PowerOff()
		p.client.Write([]byte("x"))
		if _, err := read(p.client, 1); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("while off: got %v, want a timeout", err)
		}
		p.network.Boot("b")
		if _, err := read(p.client, 1); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("after the boot: got %v, want a reset", err)
		}
	})
}

func TestKill_ClosesConnectionsAtOnce(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.b.Kill()
		if took, err := read(p.client, 1); err != io.EOF || took != 0 {
			t.Errorf("got %v after %v, want EOF at once", err, took)
		}
	})
}
