//go:build full

package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"muster/test/framework/fakenodes/swarm"
)

// recorder tracks the jobs on the simulated nodes, and the time from an end to the next launch on
// the same node. It is safe for concurrent use.
type recorder struct {
	mu         sync.Mutex
	probes     []swarm.Launch       // batch launches of the running probe jobs
	others     []swarm.Launch       // batch launches of the other running jobs
	nodes      map[uint32][]string  // by running job
	lastEnd    map[string]time.Time // by node: its latest end, unless a launch has followed
	lastLaunch time.Time
	probeWaits []time.Duration
	otherWaits map[uint32]time.Duration // by started job: time since the latest end on its nodes
}

func newRecorder() *recorder {
	return &recorder{nodes: map[uint32][]string{}, lastEnd: map[string]time.Time{}, otherWaits: map[uint32]time.Duration{}}
}

func isProbeNode(name string) bool { return strings.HasPrefix(name, probePartition) }

// launched records that a node received a launch.
func (r *recorder) launched(l swarm.Launch, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lastLaunch = now
	r.nodes[l.Job] = append(r.nodes[l.Job], l.Node)
	isProbe := isProbeNode(l.Node)
	if isProbe {
		r.probes = append(r.probes, l)
	} else if l.Batch {
		r.others = append(r.others, l)
	}
	end, followsEnd := r.lastEnd[l.Node]
	if !followsEnd {
		return
	}
	delete(r.lastEnd, l.Node)
	wait := now.Sub(end)
	if isProbe {
		r.probeWaits = append(r.probeWaits, wait)
	} else if shortest, ok := r.otherWaits[l.Job]; !ok || wait < shortest {
		r.otherWaits[l.Job] = wait
	}
}

// endRandom records the end of a random running probe job or other job, and returns its batch
// launch. It returns false if there is no such job.
func (r *recorder) endRandom(probe bool, now time.Time) (swarm.Launch, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := &r.others
	if probe {
		list = &r.probes
	}
	if len(*list) == 0 {
		return swarm.Launch{}, false
	}
	i := rand.IntN(len(*list))
	l := (*list)[i]
	last := len(*list) - 1
	(*list)[i] = (*list)[last]
	*list = (*list)[:last]
	for _, node := range r.nodes[l.Job] {
		r.lastEnd[node] = now
	}
	delete(r.nodes, l.Job)
	return l, true
}

// progress returns the number of running jobs and the time of the latest launch.
func (r *recorder) progress() (running int, lastLaunch time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.nodes), r.lastLaunch
}

// waits returns the times from an end to the next start, for probe jobs and for other jobs. A probe
// node that is still idle counts with the time that it has waited so far.
func (r *recorder) waits(now time.Time) (probes, others []time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	probes = append(probes, r.probeWaits...)
	for node, end := range r.lastEnd {
		if isProbeNode(node) {
			probes = append(probes, now.Sub(end))
		}
	}
	for _, wait := range r.otherWaits {
		others = append(others, wait)
	}
	return probes, others
}

// checkProbesRun returns an error while a probe node waits for its next job.
func (r *recorder) checkProbesRun() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if idle := probeNodes - len(r.probes); idle > 0 {
		return fmt.Errorf("%d probe nodes have no job", idle)
	}
	return nil
}

// resetWaits forgets the waits that have been recorded or have begun.
func (r *recorder) resetWaits() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.probeWaits = nil
	clear(r.otherWaits)
	clear(r.lastEnd)
}
