// Command fakenodes adds simulated compute nodes (see package swarm) to a development cluster. Each
// job ends after a fixed time. Every ten seconds the command prints how many nodes are connected
// and how many jobs have ended.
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
	"strconv"
	"strings"
	"time"

	"muster/partition"
	"muster/test/framework/fakenodes/swarm"
)

// memoryMB is the memory size that each node reports.
const memoryMB = 64_000

func main() {
	dir := flag.String("dir", "", "directory of a cluster started with muster dev up")
	count := flag.Int("nodes", 1000, "number of nodes")
	cpus := flag.Int("cpus", 8, "CPUs per node")
	runTime := flag.Duration("job", time.Second, "run time of each job")
	text := flag.Bool("text", false, "print the cluster.toml section for the nodes and exit")
	flag.Parse()
	if *text {
		fmt.Printf("[[node]]\nnames = \"s[1-%d]\"\ncores = %d\nmemory = %d\n", *count, *cpus, memoryMB)
		return
	}
	size := partition.Hardware{Sockets: 1, CoresPerSocket: uint16(*cpus), ThreadsPerCore: 1, CPUs: uint32(*cpus), MemoryMB: memoryMB}
	nodes := make([]partition.Node, *count)
	for i := range nodes {
		nodes[i] = partition.Node{Name: "s" + strconv.Itoa(i+1), Declared: size}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, *dir, nodes, *runTime); err != nil {
		fmt.Fprintln(os.Stderr, "fakenodes:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, dir string, nodes []partition.Node, runTime time.Duration) error {
	var s *swarm.Swarm
	s, err := swarm.New(dir, nodes, func(l swarm.Launch) {
		if l.Batch { // other nodes hold the allocation until told to end it
			time.AfterFunc(runTime, func() { s.Finish(ctx, l) })
		}
	})
	if err != nil {
		return err
	}
	fmt.Println(time.Now().Format(time.TimeOnly), "starting all nodes")
	go report(ctx, s)
	s.Run(ctx, len(nodes)) // all at once, as after a power failure
	return nil
}

// report prints the counters every ten seconds until ctx is canceled.
func report(ctx context.Context, s *swarm.Swarm) {
	const interval = 10 * time.Second
	tick := time.NewTicker(interval)
	defer tick.Stop()
	var last swarm.Stats
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now := s.Stats()
		fmt.Println(strings.Join([]string{
			time.Now().Format(time.TimeOnly),
			fmt.Sprintf("%d nodes registered, %d streams broken", now.Connected, now.BrokenStreams),
			fmt.Sprintf("%d jobs ended, %.0f/s", now.Ended, float64(now.Ended-last.Ended)/interval.Seconds()),
			fmt.Sprintf("%.0f heartbeats/s", float64(now.Heartbeats-last.Heartbeats)/interval.Seconds()),
		}, ", "))
		last = now
	}
}
