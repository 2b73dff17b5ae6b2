package sched

import (
	"testing"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// Jobs take the lightest nodes, and of these the ones with the fewest GPUs free, whether
// each node is looked at or sets of them.
func TestGPUsStayFreeTogether(t *testing.T) {
	gpus := func(n uint64) func(*job.Job) {
		return func(j *job.Job) {
			ask(1, 60)(j)
			if n > 0 {
				j.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: n}}
			}
		}
	}
	on := func(node string, f func(*job.Job)) func(*job.Job) {
		return func(j *job.Job) {
			f(j)
			j.Request.Placement.Nodes = []string{node}
		}
	}
	for _, grid := range []int{1, 1000} {
		w := newWorld(70, 4)
		w.grid = grid
		for i := 66; i < 70; i++ { // n67 to n70 cost more
			w.node(i, func(n *partition.Node) { n.Weight = 5 })
		}
		w.submit(on("n66", gpus(3)))
		w.submit(on("n65", gpus(2)))
		w.submit(on("n68", gpus(3)))
		w.apply(w.plan())
		for i, step := range []struct {
			ask  func(*job.Job)
			want string
		}{
			{gpus(1), "n66"}, // exactly what is left there
			{gpus(1), "n65"},
			{gpus(0), "n66"}, // it has no GPU free
			{gpus(4), "n1"},
			{gpus(2), "n2"},
			{gpus(1), "n65"},
			{gpus(2), "n2"},
			{func(j *job.Job) { ask(4, 60)(j) }, "n3"}, // none without a free GPU has four cores
		} {
			id := w.submit(step.ask)
			p := w.plan()
			if len(p.Starts) != 1 || p.Starts[0].Job != id || p.Starts[0].Alloc.Nodes[0].Name != step.want {
				t.Fatalf("grid from %d nodes on, job %d: %+v, want it on %s", grid, i, p.Starts, step.want)
			}
			w.apply(p)
		}
	}
}
