//go:build full

package main

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"muster/gres"
	"muster/health"
	"muster/partition"
	"muster/test/bench/schedbench"
	"muster/test/framework/fakenodes/swarm"
)

const (
	gpusPerNode = 8
	// launchTimeout is how long an attempt may take to reach all of its nodes.
	launchTimeout = 2 * time.Minute
)

// measureRecovery runs one job with a spare on s.nodes simulated nodes and breaks one of its GPUs. It
// reports the time until every node of the repaired allocation has received the next attempt.
// Simulated nodes stop and start at once, so the result is the controllers' share of a recovery.
func measureRecovery(ctx context.Context, c *cluster, s settings) error {
	specs := newGPUNodes(s.nodes + 1)
	partitionTable := fmt.Sprintf("[[partition]]\nname = \"train\"\nnodes = \"gpu[1-%d]\"\n", len(specs))
	if err := c.extendConfig(schedbench.NodeTable(specs) + partitionTable); err != nil {
		return err
	}
	launches := make(chan swarm.Launch, 2*len(specs)) // two attempts
	nodes, err := swarm.New(c.dir, specs, func(l swarm.Launch) {
		select {
		case launches <- l:
		case <-ctx.Done():
		}
	})
	if err != nil {
		return err
	}
	if err := connectNodes(ctx, nodes, len(specs)); err != nil {
		return err
	}
	_, err = c.command("sbatch", "--partition=train", "--nodes="+strconv.Itoa(s.nodes), "--gpus-per-node="+strconv.Itoa(gpusPerNode),
		"--on-node-fail=restart-job", "--spare-nodes=1", "--output=/dev/null", "--wrap=true")
	if err != nil {
		return err
	}
	first, err := awaitLaunches(ctx, launches, len(specs))
	if err != nil {
		return err
	}
	if err := sleep(ctx, quietPeriod); err != nil {
		return err
	}

	victim := specs[s.nodes/2].Name
	begin := time.Now()
	nodes.Fail(ctx, victim, health.Finding{
		Check: health.CheckXid, ErrorCode: 79, Device: "gpu0", GRES: "gpu", Indexes: []uint32{0},
		Severity: health.SeverityBroken, Summary: "Xid 79: GPU has fallen off the bus",
	})
	second, err := awaitLaunches(ctx, launches, s.nodes)
	if err != nil {
		return err
	}
	took := time.Since(begin)
	for name, l := range second {
		if name == victim || l.Attempt != first[name].Attempt+1 {
			return fmt.Errorf("after the fault on %s, node %s received attempt %d", victim, name, l.Attempt)
		}
	}
	fmt.Printf("from a GPU fault to the next attempt on all %d nodes: %d ms; controllers: %d\n", s.nodes, took.Milliseconds(), s.controllers)
	fmt.Printf("broken node streams: %d\n", nodes.Stats().BrokenStreams)
	return nil
}

func newGPUNodes(count int) []partition.Node {
	size := partition.Hardware{Sockets: 1, CoresPerSocket: gpusPerNode, ThreadsPerCore: 1, CPUs: gpusPerNode, MemoryMB: 64_000}
	nodes := make([]partition.Node, count)
	for i := range nodes {
		nodes[i] = partition.Node{Name: fmt.Sprint("gpu", i+1), Weight: 1, Declared: size}
		for index := range gpusPerNode {
			nodes[i].GRES.Devices = append(nodes[i].GRES.Devices, gres.Device{Name: "gpu", Type: "h100", Index: index})
		}
	}
	return nodes
}

// awaitLaunches waits until count nodes have received a launch, and returns the launches by node.
func awaitLaunches(ctx context.Context, launches <-chan swarm.Launch, count int) (map[string]swarm.Launch, error) {
	ctx, cancel := context.WithTimeout(ctx, launchTimeout)
	defer cancel()
	byNode := map[string]swarm.Launch{}
	for len(byNode) < count {
		select {
		case l := <-launches:
			byNode[l.Node] = l
		case <-ctx.Done():
			return nil, fmt.Errorf("only %d of %d nodes received a launch: %w", len(byNode), count, ctx.Err())
		}
	}
	return byNode, nil
}
