package sched

import (
	"math/bits"

	"muster/partition"
)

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
func jobGPUs(n *partition.Need) int64 { return int64(min(n.Gres.Job.Count("gpu"), 1<<30)) }

// setTotals works out the totals of such a trial, and raises its fewest nodes to what it takes of the largest.
func (t *trial) setTotals() {
	n := t.need
	if n.MaxNodes == 1 || n.Tasks <= 1 && jobGPUs(n) == 0 {
		return
	}
	tasks, gpus, threads := 1, 1, 1 // the most of one node
	for h := range t.hosts {
		all := h.All()
		tasks, gpus, threads = max(tasks, n.Capacity(h, &all, n.Tasks, &t.cost)), max(gpus, int(h.GPUsIn(&all))), max(threads, h.Threads)
	}
	t.least = max(t.least, (n.Tasks+tasks-1)/tasks, (int(jobGPUs(n))+gpus-1)/gpus)
	if t.least == 1 {
		return
	}
	t.totals.gpus = jobGPUs(n) + int64(n.Tasks)*int64(min(n.Gres.Task.Count("gpu"), 1<<16))
	if !n.Overcommit {
		t.totals.cores = int64(n.Tasks * n.CPUsPerTask / threads)
	}
}

// mayHoldTotals tells whether the nodes of a trial may have its totals free in a window of later columns.
func (f *finder) mayHoldTotals(t *trial, first, end int) bool {
	g, most := f.grid, totals{}
	for h := range t.hosts {
		all := h.All()
		most = totals{max(most.cores, int64(all.Cores)), max(most.gpus, h.GPUsIn(&all))}
	}
	missing := t.totals
	for word := t.low; word <= t.high && (missing.cores > 0 || missing.gpus > 0); word++ {
		f.steps++
		set, _ := g.pick(word, t.bits[word], t.rows, first, end)
		// atMost sums up a resource: a node has less than the step of the first row that it is not in.
		atMost := func(base int, steps []int64, most int64) (sum int64) {
			left := set
			for k := 0; k < len(steps) && left != 0; k++ {
				in, _ := g.pick(word, left, []int{base + k}, first, end)
				sum, left = sum+int64(bits.OnesCount64(left&^in))*min(most, steps[k]-1), in
			}
			return sum + int64(bits.OnesCount64(left))*most
		}
		if missing.cores > 0 {
			missing.cores -= atMost(0, g.cores, most.cores)
		}
		if missing.gpus > 0 {
			missing.gpus -= atMost(len(g.cores)+len(g.memory), g.gpus, most.gpus)
		}
	}
	return missing.cores <= 0 && missing.gpus <= 0
}

// withEvenShare lists the candidates that have room for what each of the fewest nodes gets of a job's tasks and GPUs,
// and those that it must have.
func (t *trial) withEvenShare(cands []partition.Candidate) (roomy []partition.Candidate) {
	tasks, gpus := (t.need.Tasks+t.least-1)/t.least, (int(jobGPUs(t.need))+t.least-1)/t.least
	for k := range cands {
		if x := &cands[k]; x.Required || int(x.Host.GPUsIn(&x.Free)) >= gpus && t.need.Capacity(x.Host, &x.Free, tasks, &t.cost) >= tasks {
			roomy = append(roomy, *x)
		}
	}
	return roomy
}
