package sched

import "muster/partition/placement"

// A job that asks for so many tasks or GPUs in all (-n 20000, --gpus=512) can use nearly any node for a part of it,
// so the rows of the grid rule out little. Its totals do.

// extent is how far a job of a trial reaches.
type extent struct {
	least     int // fewest nodes
	totals    totals
	blockSize int // in nodes, see setBlockSize; 0: any
}

// totals is the least that a job takes of all its nodes together; 0: not known.
type totals struct{ cores, gpus int64 }

// jobGPUs is how many GPUs a need asks for by job, cut so that sums cannot overflow.
func jobGPUs(n *placement.Requirements) int64 { return int64(min(n.GRES.Job.Count("gpu"), 1<<30)) }

// setTotals works out the totals of such a trial, and raises its fewest nodes to what it takes of the largest.
func (t *trial) setTotals() {
	n := t.need
	if n.MaxNodes == 1 || n.Tasks <= 1 && jobGPUs(n) == 0 {
		return
	}
	tasks, gpus, threads := 1, 1, 1 // the most of one node
	for h := range t.hosts {
		all := h.Total()
		tasks, gpus, threads = max(tasks, n.Capacity(h, &all, n.Tasks, &t.cost)), max(gpus, int(h.CountGPUs(&all))), max(threads, h.Threads)
	}
	t.least = max(t.least, (n.Tasks+tasks-1)/tasks, (int(jobGPUs(n))+gpus-1)/gpus)
	t.totals.gpus = max(jobGPUs(n), int64(n.Tasks)*int64(min(n.GRES.Task.Count("gpu"), 1<<16)))
	if !n.Overcommit {
		t.totals.cores = int64(n.Tasks * n.CPUsPerTask / threads)
	}
}

// withEvenShare lists the candidates that have room for what each of the fewest nodes gets of a job's tasks and GPUs,
// and those that it must have.
func (t *trial) withEvenShare(cands []placement.Candidate) (roomy []placement.Candidate) {
	tasks, gpus := (t.need.Tasks+t.least-1)/t.least, (int(jobGPUs(t.need))+t.least-1)/t.least
	for k := range cands {
		if x := &cands[k]; x.Required || int(x.Host.CountGPUs(&x.Free)) >= gpus && t.need.Capacity(x.Host, &x.Free, tasks, &t.cost) >= tasks {
			roomy = append(roomy, *x)
		}
	}
	return roomy
}
