// Command fakenodes plays many compute nodes in one process. Each has a certificate and a
// stream of its own and speaks the protocol of a real node, but its jobs are no
// processes: a batch job ends after a while on the node of its script. It says every
// ten seconds how many nodes are connected and how many jobs have ended.
//
//	muster dev up --dir /tmp/x
//	swarm -text -nodes 1000            # the nodes for the cluster file: muster conf apply
//	swarm -dir /tmp/x -nodes 1000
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
	s := &swarm{shaking: make(chan struct{}, 128)}
	flag.StringVar(&s.dir, "dir", "", "directory of a throw-away cluster (muster dev up)")
	flag.IntVar(&s.nodes, "nodes", 1000, "how many")
	flag.IntVar(&s.cpus, "cpus", 8, "of each node")
	flag.DurationVar(&s.runs, "job", time.Second, "how long each job lasts")
	text := flag.Bool("text", false, "only print the nodes for the cluster file")
	flag.Parse()
	if *text {
		fmt.Printf("[[node]]\nnames = \"s[1-%d]\"\ncores = %d\nmemory = %d\n", s.nodes, s.cpus, memoryMB)
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := s.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "swarm:", err)
		os.Exit(1)
	}
}

// memoryMB is what each node says to have.
const memoryMB = 64_000

// swarm is all nodes.
type swarm struct {
	dir         string
	nodes, cpus int
	runs        time.Duration
	controllers []string // host:port

	shaking                 chan struct{} // has an element for each node that shakes hands
	connected, ended, beats atomic.Int64  // connected: nodes that a leader has answered
	broken                  atomic.Int64  // streams
	why                     atomic.Value  // string: of the last of them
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
	nodes, err := s.certify(ca)
	if err != nil {
		return err
	}
	fmt.Println(time.Now().Format(time.TimeOnly), "all nodes start")
	var all sync.WaitGroup
	defer all.Wait()
	for i, n := range nodes {
		all.Go(func() { n.run(ctx, i) })
	}
	return s.report(ctx)
}

// certify makes the nodes with their certificates, which share a key. They are files
// for a moment, in memory where there is such a directory: to sync so many would take
// minutes, and the controllers' disks with it.
func (s *swarm) certify(ca *identity.Authority) ([]*node, error) {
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

// report prints how things stand until ctx ends.
func (s *swarm) report(ctx context.Context) error {
	const every = 10 * time.Second
	tick := time.NewTicker(every)
	defer tick.Stop()
	var ended, beats int64
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		e := s.ended.Load()
		b := s.beats.Load()
		fmt.Println(strings.Join([]string{time.Now().Format(time.TimeOnly), fmt.Sprintf("%d nodes registered, %d streams broken", s.connected.Load(), s.broken.Load()),
			fmt.Sprintf("%d jobs ended, %.0f/s", e, float64(e-ended)/every.Seconds()), fmt.Sprintf("%.0f heartbeats/s", float64(b-beats)/every.Seconds())}, ", "))
		if why := s.why.Swap(""); why != nil && why != "" {
			fmt.Println("  last broken stream:", why)
		}
		ended = e
		beats = b
	}
}
