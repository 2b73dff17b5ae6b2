// Package swarm simulates many compute nodes in one process, for scale tests of the controllers.
// Each node has its own certificate and stream and speaks the real node protocol, but starts no
// processes: a job runs until the caller finishes it.
package swarm

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"muster/api/identity"
	"muster/api/pb"
	"muster/conf"
	"muster/health"
	"muster/partition"
)

// maxHandshakes is the number of TLS handshakes that may be in progress at once.
const maxHandshakes = 128

// Launch is the start of a job attempt on one node.
type Launch struct {
	Node         string
	Job, Attempt uint32
	Batch        bool // the node runs the job's script
}

// Stats holds the counters of a Swarm.
type Stats struct {
	Connected      int64  // nodes that a leader has welcomed on their current stream
	Ended          int64  // jobs that were finished
	FaultsRecorded int64  // health reports with a fault that the leader has acknowledged
	Heartbeats     int64  // heartbeats sent
	BrokenStreams  int64  // streams that failed
	LastError      string // error of the most recent failed stream
}

// Swarm is a set of simulated nodes. It is safe for concurrent use.
type Swarm struct {
	// ReportLoad adds GPU readings to the heartbeats. It must be set before Run.
	ReportLoad bool

	controllers []string // host:port
	nodes       map[string]*node
	onLaunch    func(Launch)
	handshakes  chan struct{} // semaphore

	// See Stats.
	connected      atomic.Int64
	ended          atomic.Int64
	faultsRecorded atomic.Int64
	heartbeats     atomic.Int64
	brokenStreams  atomic.Int64
	lastError      atomic.Value // string
}

// New creates nodes with the given names, hardware and devices for the development cluster in dir.
// onLaunch is called concurrently for each launch that a node receives, and must not block.
func New(dir string, nodes []partition.Node, onLaunch func(Launch)) (*Swarm, error) {
	file, err := conf.Load(filepath.Join(dir, "cluster.toml"))
	if err != nil {
		return nil, err
	}
	ca, err := identity.LoadAuthority(filepath.Join(dir, "ca"))
	if err != nil {
		return nil, err
	}
	s := &Swarm{nodes: map[string]*node{}, onLaunch: onLaunch, handshakes: make(chan struct{}, maxHandshakes)}
	for _, c := range file.Controllers {
		s.controllers = append(s.controllers, "127.0.0.1:"+strconv.Itoa(int(c.Port)))
	}
	if err := s.createNodes(ca, nodes); err != nil {
		return nil, err
	}
	return s, nil
}

// Run connects the nodes, and keeps them connected until ctx is canceled. It starts no node while
// maxJoining others are waiting for a leader's welcome.
func (s *Swarm) Run(ctx context.Context, maxJoining int) {
	var wg sync.WaitGroup
	started := 0
	for _, n := range s.nodes {
		for started-int(s.connected.Load()) >= maxJoining && ctx.Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		first := started
		wg.Go(func() { n.run(ctx, first) })
		started++
	}
	wg.Wait()
}

// Finish makes the batch node of a job report that the script has ended. It blocks while that node
// is disconnected, until ctx is canceled.
func (s *Swarm) Finish(ctx context.Context, batch Launch) {
	select {
	case s.nodes[batch.Node].finished <- &pb.Attempt{Job: batch.Job, Attempt: batch.Attempt}:
	case <-ctx.Done():
	}
}

// Fail makes a node report a fault from now on. It blocks only while the node has not yet taken an
// earlier fault, until ctx is canceled.
func (s *Swarm) Fail(ctx context.Context, node string, f health.Finding) {
	select {
	case s.nodes[node].faults <- f:
	case <-ctx.Done():
	}
}

// Stats returns the current counters.
func (s *Swarm) Stats() Stats {
	lastError, _ := s.lastError.Load().(string)
	return Stats{
		Connected:      s.connected.Load(),
		Ended:          s.ended.Load(),
		FaultsRecorded: s.faultsRecorded.Load(),
		Heartbeats:     s.heartbeats.Load(),
		BrokenStreams:  s.brokenStreams.Load(),
		LastError:      lastError,
	}
}

// createNodes creates the nodes and their certificates, which share one key. Each identity passes
// through temporary files, in /dev/shm if possible: syncing that many files to disk would take
// minutes and stall the controllers' disks too.
func (s *Swarm) createNodes(ca *identity.Authority, specs []partition.Node) error {
	certs, err := os.MkdirTemp("/dev/shm", "swarm.")
	if err != nil {
		certs, err = os.MkdirTemp("", "swarm.")
	}
	if err != nil {
		return err
	}
	defer os.RemoveAll(certs)
	key, request, err := identity.NewCertificateRequest()
	if err != nil {
		return err
	}
	for i := range specs {
		name := specs[i].Name
		cert, err := ca.Certify(request, identity.Compute, name, time.Now())
		if err != nil {
			return err
		}
		if err := identity.Write(certs, ca.Certificate(), cert, key); err != nil {
			return err
		}
		id, err := identity.Load(certs)
		if err != nil {
			return err
		}
		s.nodes[name] = &node{
			swarm:    s,
			name:     name,
			hardware: inventory(&specs[i]),
			id:       id,
			started:  time.Now().UnixMilli(),
			finished: make(chan *pb.Attempt),
			faults:   make(chan health.Finding, 1),
			health:   health.Report{Stream: name, Seq: 1},
		}
	}
	return nil
}

// inventory returns what a node would detect if it had exactly its declared hardware.
func inventory(n *partition.Node) *pb.Inventory {
	size := &n.Declared
	inv := &pb.Inventory{
		Boards:         1,
		Sockets:        uint32(size.Sockets),
		CoresPerSocket: uint32(size.CoresPerSocket),
		ThreadsPerCore: uint32(size.ThreadsPerCore),
		Cpus:           size.CPUs,
		MemoryMb:       size.MemoryMB,
		TmpDiskMb:      size.TmpDiskMB,
	}
	for _, d := range n.GRES.Devices {
		inv.Devices = append(inv.Devices, &pb.Device{Name: d.Name, Type: d.Type, Index: uint32(d.Index), File: d.File})
	}
	return inv
}
