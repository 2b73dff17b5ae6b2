package sim

import (
	"fmt"

	"muster/conf/settings"
	"muster/job"
	"muster/state"
)

// Fill measures placement quality in isolation. It submits batches of requests to an empty cluster
// and runs the scheduler after each. Requests that do not start immediately are canceled, and
// those that start never end. Fill reports for each request, in order, whether it started. It
// fails if the state rejects the cluster or a request.
func Fill(c settings.Cluster, batches [][]job.Request) ([]bool, error) {
	setup := &Setup{Cluster: c, Budget: Budget()}
	setup.Budget.Planned = -1 // no promises, since no job stays pending
	for i, batch := range batches {
		for _, r := range batch {
			r.Partitions = []string{defaultPartition(&c)}
			r.Timing.Limit = job.Unlimited
			setup.Tasks = append(setup.Tasks, Task{At: epoch + job.Time(i), Run: job.Time(len(batches)), New: []state.NewJob{{Request: r}}})
		}
	}
	p, err := newSimulation(setup)
	if err != nil {
		return nil, fmt.Errorf("simulation: %w", err)
	}
	started := make([]bool, 0, len(setup.Tasks))
	for p.next < len(p.Tasks) && p.advance() {
		if err := p.step(); err != nil {
			return nil, fmt.Errorf("simulation: %w", err)
		}
		for len(started) < p.next {
			started = append(started, true)
		}
		cancel := &state.Terminate{FinalState: job.Cancelled}
		for j := range p.machine.Current().PendingJobs() {
			started[p.taskIndex(j)] = false
			cancel.Targets = append(cancel.Targets, state.Target{Job: j.ID})
		}
		p.machine.Apply(p.now, []state.Command{cancel})
	}
	return started, nil
}
