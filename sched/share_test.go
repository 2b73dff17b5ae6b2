package sched

import (
	"testing"

	"muster/job"
	"muster/sched/view"
)

// forced is a world with one node of four cores, on each of which two jobs of the
// partition "shared" may be.
func forced() *world {
	w := newWorld(1, 4)
	p := *w.Partitions[0].Partition
	p.Name, p.OverSubscribe = "shared", "FORCE:2"
	w.Partitions = append(w.Partitions, view.Partition{Partition: &p, Nodes: []int{0}})
	return w
}

// shared is a job of the partition in which cores are shared.
func shared(tasks uint32, limit job.Minutes) func(*job.Job) {
	return func(j *job.Job) {
		ask(tasks, limit)(j)
		j.Request.Partitions = []string{"shared"}
	}
}

// Jobs are on free cores first, then on those of others, until each core has as many
// as it may.
func TestCoresAreShared(t *testing.T) {
	w := forced()
	first, second := w.submit(shared(3, 10)), w.submit(shared(3, 20))
	third, fourth := w.submit(shared(3, 10)), w.submit(shared(2, 10))
	w.submit(ask(1, 10)) // another partition's jobs are on none of them
	p := w.plan()
	wantStarts(t, p, first, second, fourth)
	if v := p.verdict(third); v.Planned == 0 {
		t.Errorf("job %d has no planned start: %+v", third, v)
	}
	jobs := map[int]int{}
	for _, s := range p.Starts {
		n := &s.Alloc.Nodes[0]
		if !n.Shared || int(n.CPUs) != n.Cores.Len() {
			t.Errorf("job %d has %+v", s.Job, n)
		}
		for core := range n.Cores.All {
			jobs[core]++
		}
	}
	for core := range 4 {
		if jobs[core] != 2 {
			t.Errorf("%d jobs are on core %d, want 2", jobs[core], core)
		}
	}
}

// Who joins others on their cores has to leave with them if the cores are promised to
// somebody then.
func TestSharedCoresKeepPromises(t *testing.T) {
	w := forced()
	first := w.submit(shared(4, 10))
	big := w.submit(ask(4, 60))
	long, short := w.submit(shared(1, 60)), w.submit(shared(1, 5))
	p := w.plan()
	wantStarts(t, p, first, short)
	if a, b := p.verdict(big).Planned, p.verdict(long).Planned; a != view.CeilSecond(w.now+10*minute) || b < a {
		t.Errorf("job %d is planned for %d, job %d for %d", big, a, long, b)
	}
}

func TestOnlyWhoAsksSharesWithYes(t *testing.T) {
	w := forced()
	w.Partitions[1].OverSubscribe = "YES:2"
	asks := func(j *job.Job) {
		shared(4, 10)(j)
		j.Request.Placement.Sharing = job.Oversubscribe
	}
	first := w.submit(asks)
	w.submit(shared(1, 10))
	second := w.submit(asks)
	wantStarts(t, w.plan(), first, second)
}
