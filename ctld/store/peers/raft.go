package peers

import (
	"net"
	"time"

	"github.com/hashicorp/raft"

	"muster/api/rpc"
)

// RaftLayer carries Raft traffic over the controllers' shared TLS port.
type RaftLayer struct {
	net.Listener
	Transport rpc.Transport
	Routes    Routes
}

var _ raft.StreamLayer = RaftLayer{}

// Dial implements raft.StreamLayer.
func (l RaftLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	return l.Transport.DialRaft(l.Routes.target(string(address)), timeout)
}
