// Package swarm simulates many compute nodes in one process, for scale tests of the controllers.
// Each node has its own certificate and stream and speaks the real node protocol, but starts no
// processes: a job runs until the caller finishes it.
package swarm

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/conf"
	"muster/health"
	"muster/internal/network"
	"muster/internal/panics"
	"muster/internal/wire"
	"muster/noded/loop"
	"muster/partition"
)

// Launch is the start of a job attempt on one node.
type Launch struct {
	Node         string
	Job, Attempt uint32
	Batch        bool // the node runs the job's script
}

// Stats holds the counters of a Swarm.
type Stats struct {
	Connected      int64 // nodes that a leader has welcomed on their current stream
	Ended          int64 // jobs that were finished
	FaultsRecorded int64 // health reports with a fault that the leader has acknowledged
	Heartbeats     int64 // heartbeats sent
	BrokenStreams  int64 // streams that nodes have replaced
}

// Swarm is a set of simulated nodes. It is safe for concurrent use.
type Swarm struct {
	// ReportLoad adds GPU readings to the heartbeats. It must be set before Run.
	ReportLoad bool
	// AwaitTurn, if set before Run, is called before each try of a node to connect. It returns a function that is called
	// once a leader has answered, or the try has failed.
	AwaitTurn func(node string) (done func())
	// runsSteps is set by ServeSteps.
	runsSteps bool

	controllers []string // host:port
	network     *network.Network
	log         *slog.Logger
	boot        string
	nodes       map[string]*node
	onLaunch    func(Launch)

	// See Stats.
	connected      atomic.Int64
	ended          atomic.Int64
	faultsRecorded atomic.Int64
	heartbeats     atomic.Int64
	brokenStreams  atomic.Int64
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
	cfg := Config{Authority: ca, Network: network.System(), Nodes: nodes, OnLaunch: onLaunch, Log: slog.New(slog.DiscardHandler)}
	for _, c := range file.Controllers {
		cfg.Controllers = append(cfg.Controllers, "127.0.0.1:"+strconv.Itoa(int(c.Port)))
	}
	return NewWithConfig(cfg)
}

// Config describes a Swarm.
type Config struct {
	Authority   *identity.Authority // issues the nodes' certificates
	Controllers []string            // host:port
	Network     *network.Network
	Nodes       []partition.Node
	Boot        string       // part of the nodes' boot IDs; a swarm with another one is a reboot
	OnLaunch    func(Launch) // as for New
	Log         *slog.Logger // of the links
}

// NewWithConfig is like New for any cluster.
func NewWithConfig(cfg Config) (*Swarm, error) {
	s := &Swarm{controllers: cfg.Controllers, network: cfg.Network, boot: cfg.Boot, log: cfg.Log, nodes: map[string]*node{}, onLaunch: cfg.OnLaunch}
	if err := s.createNodes(cfg.Authority, cfg.Nodes); err != nil {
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
		context.AfterFunc(ctx, n.loop.Stop)
		wg.Go(n.loop.Run)
		wg.Go(func() { n.link.Run(ctx) })
		started++
	}
	wg.Wait()
}

// ServeSteps opens a port on each node until ctx is canceled, so that srun can start simulated tasks; see StartedLine. The nodes then
// also take part in preflight checks. Call it before Run.
func (s *Swarm) ServeSteps(ctx context.Context) error {
	s.runsSteps = true
	server := rpc.NewServer()
	pb.RegisterNodeServer(server, &stepServer{swarm: s})
	context.AfterFunc(ctx, server.Stop)
	for _, n := range s.nodes {
		listener, err := n.transport.ListenNode("127.0.0.1:0", slog.New(slog.DiscardHandler))
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { listener.Close() })
		n.port = uint32(listener.Addr().(*net.TCPAddr).Port)
		go server.Serve(listener.GRPC())
	}
	return nil
}

// Finish makes the batch node of a job report that the script has ended.
func (s *Swarm) Finish(ctx context.Context, batch Launch) {
	n := s.nodes[batch.Node]
	n.loop.Post(ctx, func() {
		if a := (&pb.Attempt{Job: batch.Job, Attempt: batch.Attempt}); n.isRunning(a) {
			s.ended.Add(1)
			n.endAttempt(a, true)
		}
	})
}

// Fail makes a node report a fault from now on.
func (s *Swarm) Fail(ctx context.Context, node string, f health.Finding) {
	n := s.nodes[node]
	n.loop.Post(ctx, func() {
		n.health.Seq++
		n.health.Active = append(n.health.Active, f)
		n.link.Send(&pb.FromNode{Health: wire.Encode(nil, &n.health)})
	})
}

// Stats returns the current counters.
func (s *Swarm) Stats() Stats {
	return Stats{
		Connected:      s.connected.Load(),
		Ended:          s.ended.Load(),
		FaultsRecorded: s.faultsRecorded.Load(),
		Heartbeats:     s.heartbeats.Load(),
		BrokenStreams:  s.brokenStreams.Load(),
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
	guard := panics.NewGuard(slog.Default())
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
			swarm:     s,
			name:      name,
			hardware:  inventory(&specs[i]),
			transport: rpc.Transport{Identity: id, Network: s.network},
			started:   time.Now(),
			port:      1, // steps are granted, but nothing listens there
			loop:      loop.New(guard),
			running:   map[uint32]*runningAttempt{},
			steps:     map[*step]bool{},
			reports:   map[uint64]*pb.Report{},
			health:    health.Report{Stream: name, Seq: 1},
		}
		s.nodes[name].connect()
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
