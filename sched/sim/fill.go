package sim

import (
	"fmt"

	"muster/job"
	"muster/partition"
	"muster/state"
)

// Fill measures placement alone. It submits batches of requests to an empty cluster and plans
// after each. What does not start at once is cancelled, and what starts never ends. It tells of
// each request, in order, whether it started. Errors are of a cluster or a request that state
// refuses.
func Fill(c partition.Cluster, batches [][]job.Request) ([]bool, error) {
	setup := &Setup{Cluster: c, Budget: Budget()}
	setup.Budget.Planned = -1 // nobody waits
	for i, batch := range batches {
		for _, r := range batch {
			r.Partitions = []string{defaultPartition(&c)}
			r.Timing.Limit = job.Unlimited
			setup.Tasks = append(setup.Tasks, Task{At: epoch + job.Time(i), Run: job.Time(len(batches)), New: []state.NewJob{{Request: r}}})
		}
	}
	p, err := newPlay(setup)
	if err != nil {
		return nil, fmt.Errorf("simulation: %w", err)
	}
	started := make([]bool, 0, len(setup.Tasks))
	for p.next < len(p.Tasks) && p.moveOn() {
		if err := p.turn(); err != nil {
			return nil, fmt.Errorf("simulation: %w", err)
		}
		for len(started) < p.next {
			started = append(started, true)
		}
		cancel := &state.End{To: job.Cancelled}
		for j := range p.machine.Present().Waiting() {
			started[p.taskOf(j)] = false
			cancel.Targets = append(cancel.Targets, state.Target{Job: j.ID})
		}
		p.machine.Do(p.now, []state.Command{cancel})
	}
	return started, nil
}
