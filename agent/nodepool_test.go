package agent

import (
	"net"
	"strconv"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
)

// startNodeServer starts a gRPC server that only accepts connections.
func startNodeServer(t *testing.T, addr string) (*grpc.Server, string) {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer()
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return s, l.Addr().String()
}

// newCountingPool returns a pool and a count of the connections it has dialed.
func newCountingPool(t *testing.T) (*nodePool, *int) {
	count := new(int)
	n := newNodePool(func(at nodeAddr) (*grpc.ClientConn, error) {
		*count++
		return grpc.NewClient("passthrough:///"+at.addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	})
	t.Cleanup(n.close)
	return n, count
}

// waitForState waits until a connection enters the state want or, if leave is set, leaves it.
func waitForState(t *testing.T, c *grpc.ClientConn, want connectivity.State, leave bool) {
	t.Helper()
	c.Connect()
	for s := c.GetState(); (s == want) == leave; s = c.GetState() {
		if !c.WaitForStateChange(t.Context(), s) {
			t.Fatalf("the connection stays %v", s)
		}
	}
}

func TestNodePool_ReusesConnections(t *testing.T) {
	server, addr := startNodeServer(t, "127.0.0.1:0")
	n, count := newCountingPool(t)
	first, put1, err := n.get(nodeAddr{"n1", addr})
	if err != nil {
		t.Fatal(err)
	}
	waitForState(t, first, connectivity.Ready, false)
	second, put2, _ := n.get(nodeAddr{"n1", addr})
	put1()
	if second != first || n.idle != 0 {
		t.Errorf("two users do not share a connection, or it is idle with one: %d", n.idle)
	}
	put2()
	third, put3, _ := n.get(nodeAddr{"n1", addr})
	if third != first || *count != 1 {
		t.Errorf("dialed %d connections for sequential users, want 1", *count)
	}
	put3()
	// A connection that broke while idle is not reused.
	server.Stop()
	waitForState(t, first, connectivity.Ready, true)
	fourth, put4, _ := n.get(nodeAddr{"n1", addr})
	if fourth == first || *count != 2 {
		t.Errorf("broken connection was reused (%d dialed)", *count)
	}
	if s := first.GetState(); s != connectivity.Shutdown {
		t.Errorf("the lost one is %v, want it closed", s)
	}
	n.close()
	put4()
	if s := fourth.GetState(); s != connectivity.Shutdown {
		t.Errorf("after close and its last use a connection is %v", s)
	}
}

func TestNodePool_BoundsIdle(t *testing.T) {
	n, _ := newCountingPool(t)
	var puts []func()
	for i := range maxIdleNodeConns + 5 {
		_, put, err := n.get(nodeAddr{"n1", "127.0.0.1:" + strconv.Itoa(i+1)})
		if err != nil {
			t.Fatal(err)
		}
		puts = append(puts, put)
	}
	for _, put := range puts {
		put()
	}
	if n.idle != maxIdleNodeConns || len(n.conns) != maxIdleNodeConns {
		t.Errorf("%d idle, %d pooled, want %d", n.idle, len(n.conns), maxIdleNodeConns)
	}
	n.close()
	if n.idle != 0 || len(n.conns) != 0 {
		t.Errorf("after close: %d idle, %d pooled, want 0", n.idle, len(n.conns))
	}
}
