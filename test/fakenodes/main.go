// Command fakenodes simulates many compute nodes in one process, for scale tests of the
// controllers. Each node has its own certificate and stream and speaks the real node protocol, but
// starts no processes: the batch node of a job reports its end after a fixed time. Every ten
// seconds the command prints how many nodes are connected and how many jobs have ended.
//
//	muster dev up --dir /tmp/x
//	fakenodes -text -nodes 1000   # add the output to cluster.toml, then muster conf apply
//	fakenodes -dir /tmp/x -nodes 1000
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"muster/api/identity"
	"muster/conf"
)

func main() {
	s := &swarm{handshakes: make(chan struct{}, 128)}
	flag.StringVar(&s.dir, "dir", "", "directory of a cluster started with muster dev up")
	flag.IntVar(&s.nodes, "nodes", 1000, "number of nodes")
	flag.IntVar(&s.cpus, "cpus", 8, "CPUs per node")
	flag.DurationVar(&s.jobDuration, "job", time.Second, "run time of each job")
	text := flag.Bool("text", false, "print the cluster.toml section for the nodes and exit")
	flag.Parse()
	if *text {
		fmt.Printf("[[node]]\nnames = \"s[1-%d]\"\ncores = %d\nmemory = %d\n", s.nodes, s.cpus, memoryMB)
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := s.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "fakenodes:", err)
		os.Exit(1)
	}
}

// memoryMB is the memory size that each node reports.
const memoryMB = 64_000

// swarm holds the settings and counters shared by all simulated nodes.
type swarm struct {
	dir         string
	nodes, cpus int
	jobDuration time.Duration
	controllers []string // host:port

	handshakes chan struct{} // semaphore that limits concurrent handshakes

	connected     atomic.Int64 // nodes that a leader has welcomed on their current stream
	ended         atomic.Int64 // jobs that ran for their full time
	heartbeats    atomic.Int64 // heartbeats sent
	brokenStreams atomic.Int64 // streams that failed
	lastError     atomic.Value // string: error of the most recent failed stream
}

func (s *swarm) run(ctx context.Context) error {
	file, err := conf.Load(filepath.Join(s.dir, "cluster.toml"))
	if err != nil {
		return err
	}
	for _, c := range file.Controllers {
		s.controllers = append(s.controllers, "127.0.0.1:"+strconv.Itoa(int(c.Port)))
	}
	ca, err := identity.LoadAuthority(filepath.Join(s.dir, "ca"))
	if err != nil {
		return err
	}
	nodes, err := s.createNodes(ca)
	if err != nil {
		return err
	}
	fmt.Println(time.Now().Format(time.TimeOnly), "starting all nodes")
	var wg sync.WaitGroup
	defer wg.Wait()
	for i, n := range nodes {
		wg.Go(func() { n.run(ctx, i) })
	}
	return s.report(ctx)
}

// createNodes creates the nodes and their certificates, which share one key. Each identity passes
// through temporary files, in /dev/shm if possible: syncing that many files to disk would take
// minutes and stall the controllers' disks too.
func (s *swarm) createNodes(ca *identity.Authority) ([]*node, error) {
	certs, err := os.MkdirTemp("/dev/shm", "swarm.")
	if err != nil {
		certs, err = os.MkdirTemp("", "swarm.")
	}
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(certs)
	key, request, err := identity.NewCertificateRequest()
	if err != nil {
		return nil, err
	}
	var nodes []*node
	for i := range s.nodes {
		name := "s" + strconv.Itoa(i+1)
		cert, err := ca.Certify(request, identity.Compute, name, time.Now())
		if err != nil {
			return nil, err
		}
		if err := identity.Write(certs, ca.Certificate(), cert, key); err != nil {
			return nil, err
		}
		id, err := identity.Load(certs)
		if err != nil {
			return nil, err
		}
		nodes = append(nodes, &node{swarm: s, name: name, id: id, started: time.Now().UnixMilli()})
	}
	return nodes, nil
}

// report prints the counters every ten seconds until ctx is canceled.
func (s *swarm) report(ctx context.Context) error {
	const interval = 10 * time.Second
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var ended, beats int64
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		e := s.ended.Load()
		b := s.heartbeats.Load()
		fmt.Println(strings.Join([]string{
			time.Now().Format(time.TimeOnly),
			fmt.Sprintf("%d nodes registered, %d streams broken", s.connected.Load(), s.brokenStreams.Load()),
			fmt.Sprintf("%d jobs ended, %.0f/s", e, float64(e-ended)/interval.Seconds()),
			fmt.Sprintf("%.0f heartbeats/s", float64(b-beats)/interval.Seconds()),
		}, ", "))
		if lastErr := s.lastError.Swap(""); lastErr != nil && lastErr != "" {
			fmt.Println("  last broken stream:", lastErr)
		}
		ended = e
		beats = b
	}
}
