// Package peers connects a controller to the other controllers.
//
// Pool holds a gRPC connection to each of them, RaftLayer carries Raft traffic, and
// Membership lists and changes the members of the Raft group.
package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/status"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/conf"
	"muster/ctld/store"
	"muster/job"
)

// maxBlobBytes bounds the size of a blob fetched from another controller.
const maxBlobBytes = 128 << 20

// Routes maps a controller's first address, which identifies it in Raft, to all of
// its addresses in the comma-separated form that rpc.Transport.Dial accepts.
type Routes map[string]string

// NewRoutes returns the routes to the controllers listed in cluster.toml.
func NewRoutes(file *conf.File) Routes {
	r := Routes{}
	for _, c := range file.Controllers {
		endpoints := c.Endpoints()
		r[endpoints[0]] = strings.Join(endpoints, ",")
	}
	return r
}

// target returns the dial target for a Raft address. A member that is not in
// cluster.toml has only the address it was added with.
func (r Routes) target(address string) string { return cmp.Or(r[address], address) }

// Pool holds the connections to the other controllers. It is safe for concurrent use.
type Pool struct {
	transport rpc.Transport
	self      string
	routes    Routes

	mu    sync.Mutex
	peers []*peer // excludes this controller
}

// peer is the connection to another controller and its last reported progress.
type peer struct {
	name, address string
	conn          *grpc.ClientConn
	appliedIndex  uint64
	missing       uint64
	state         api.ControllerState
}

// Status is the last known state of another controller.
type Status struct {
	Connected    bool
	AppliedIndex uint64 // 0 if it has never responded
	Missing      uint64 // ledger records and blobs that it has yet to fetch
	State        api.ControllerState
}

// NewPool returns an empty pool for the controller named self.
func NewPool(transport rpc.Transport, self string, routes Routes) *Pool {
	return &Pool{transport: transport, self: self, routes: routes}
}

// SetMembers connects to the given members and disconnects from all others.
// Connections to unchanged members are reused.
func (p *Pool) SetMembers(members []store.Member) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var next []*peer
	var errs []error
	for _, m := range members {
		if m.Name == p.self {
			continue
		}
		if old := p.lookupLocked(m.Name); old != nil && old.address == m.Address {
			next = append(next, old)
			continue
		}
		conn, err := p.transport.Dial(p.routes.target(m.Address))
		if err != nil {
			errs = append(errs, fmt.Errorf("controller %s: %w", m.Name, err))
			continue
		}
		conn.Connect()
		next = append(next, &peer{name: m.Name, address: m.Address, conn: conn})
	}
	for _, old := range p.peers {
		if !slices.Contains(next, old) {
			errs = append(errs, old.conn.Close())
		}
	}
	p.peers = next
	return errors.Join(errs...)
}

// Close closes all connections.
func (p *Pool) Close() error { return p.SetMembers(nil) }

func (p *Pool) lookupLocked(name string) *peer {
	for _, other := range p.peers {
		if other.name == name {
			return other
		}
	}
	return nil
}

// Names returns the names of the other controllers.
func (p *Pool) Names() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var names []string
	for _, other := range p.peers {
		names = append(names, other.name)
	}
	return names
}

// Client returns a client for the named controller, or false if it is not in the pool.
func (p *Pool) Client(name string) (pb.ControllerClient, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	other := p.lookupLocked(name)
	if other == nil {
		return nil, false
	}
	return pb.NewControllerClient(other.conn), true
}

// redial makes a broken connection to the named controller try again at once.
func (p *Pool) redial(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if other := p.lookupLocked(name); other != nil {
		other.conn.ResetConnectBackoff()
	}
}

// RecordStatus stores the replication progress that the named controller reported.
func (p *Pool) RecordStatus(name string, reply *pb.HashesReply) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if other := p.lookupLocked(name); other != nil {
		other.appliedIndex = reply.AppliedIndex
		other.missing = reply.Missing
		other.state = api.ControllerState(reply.State)
	}
}

// Status returns the status of the named controller, or the zero Status if it is
// not in the pool.
func (p *Pool) Status(name string) Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	other := p.lookupLocked(name)
	if other == nil {
		return Status{}
	}
	return Status{
		Connected:    other.conn.GetState() == connectivity.Ready,
		AppliedIndex: other.appliedIndex,
		Missing:      other.missing,
		State:        other.state,
	}
}

// ErrUnreachable means that a controller has not said whether it has a blob.
var ErrUnreachable = errors.New("unreachable")

// FetchBlob tries each controller in turn and returns the first copy of the blob. The error matches ErrUnreachable if
// one of them may still have it.
func (p *Pool) FetchBlob(ctx context.Context, h job.Hash) ([]byte, error) {
	errs := []error{fmt.Errorf("no controller has blob %x", h)}
	for _, name := range p.Names() {
		client, ok := p.Client(name)
		if !ok {
			continue
		}
		data, err := readBlob(ctx, client, h)
		if err == nil {
			return data, nil
		}
		if status.Code(err) != codes.NotFound {
			err = fmt.Errorf("%w: %w", ErrUnreachable, err)
		}
		errs = append(errs, fmt.Errorf("controller %s: %w", name, err))
	}
	return nil, errors.Join(errs...)
}

func readBlob(ctx context.Context, client pb.ControllerClient, h job.Hash) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := client.Blob(ctx, &pb.BlobRequest{Hash: h[:]})
	if err != nil {
		return nil, err
	}
	var data []byte
	for {
		chunk, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return data, nil
		}
		if err != nil {
			return nil, err
		}
		data = append(data, chunk.Data...)
		if len(data) > maxBlobBytes {
			return nil, fmt.Errorf("blob %x exceeds %d bytes", h, maxBlobBytes)
		}
	}
}
