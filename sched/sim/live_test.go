package sim

import (
	"bytes"
	"maps"
	"slices"
	"testing"

	"muster/job"
	"muster/partition"
	"muster/sched/sim/trace"
)

// liveAt simulates jobs on two four-CPU nodes for the given number of seconds and returns a
// snapshot.
func liveAt(t *testing.T, until int64, jobs ...trace.Job) *Live {
	t.Helper()
	c := Machine(4)
	c.Nodes = append(c.Nodes, c.Nodes[0])
	c.Nodes[1].Name = "n2"
	s := &Setup{Cluster: c, Budget: Budget()}
	s.Tasks, _ = Tasks(&trace.Workload{Jobs: jobs}, &c, Options{})
	p, err := newSimulation(s)
	if err != nil {
		t.Fatal(err)
	}
	for p.advance() && p.now <= epoch+job.Time(until)*1000 {
		if err := p.step(); err != nil {
			t.Fatal(err)
		}
	}
	var b bytes.Buffer
	if err := p.machine.Snapshot().WriteSnapshot(&b); err != nil {
		t.Fatal(err)
	}
	l, err := ReadLive(b.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// predictedStarts runs s and returns each job's start, in seconds after the snapshot.
func predictedStarts(t *testing.T, l *Live, s *Setup) map[job.ID]int64 {
	t.Helper()
	r, err := Run(s)
	if err != nil {
		t.Fatal(err)
	}
	if r.Unstarted != 0 {
		t.Errorf("%d jobs never start", r.Unstarted)
	}
	out := map[job.ID]int64{}
	for _, e := range l.Predictions(r) {
		out[e.Job] = int64(e.Start-l.Now()) / 1000
	}
	return out
}

// Both nodes are busy for ten minutes and three jobs are pending. The test predicts their starts
// unchanged, with shorter run times, with more nodes and with another job.
func TestLive(t *testing.T) {
	l := liveAt(t, 60, traceJob(0, 600, 600, 4), traceJob(0, 600, 600, 4), traceJob(60, 60, 600, 4), traceJob(60, 60, 600, 4), traceJob(60, 60, 600, 4))
	if got, want := predictedStarts(t, l, l.Setup(nil, nil, 100)), map[job.ID]int64{3: 540, 4: 540, 5: 1140}; !maps.Equal(got, want) {
		t.Errorf("unchanged: %v, want %v", got, want)
	}
	if got, want := predictedStarts(t, l, l.Setup(nil, nil, 50)), map[job.ID]int64{3: 240, 4: 240, 5: 540}; !maps.Equal(got, want) {
		t.Errorf("50%% of the time limits: %v, want %v", got, want)
	}
	more := l.Cluster()
	if err := l.Grow(&more, 2, "n1"); err != nil {
		t.Fatal(err)
	}
	if got, want := predictedStarts(t, l, l.Setup(&more, nil, 100)), map[job.ID]int64{3: 0, 4: 0, 5: 540}; !maps.Equal(got, want) {
		t.Errorf("two more nodes: %v, want %v", got, want)
	}
	short := traceJob(0, 60, 60, 1)
	tasks, _ := Tasks(&trace.Workload{Jobs: []trace.Job{short}}, &more, Options{})
	if got, want := predictedStarts(t, l, l.Setup(&more, tasks, 100)), map[job.ID]int64{3: 0, 4: 0, 5: 540, 6: 540}; !maps.Equal(got, want) {
		t.Errorf("one more job: %v, want %v", got, want)
	}
}

func TestLive_StrandedJobs(t *testing.T) {
	// Job 1 has no time limit, so it never releases the node that job 2 needs.
	l := liveAt(t, 0, traceJob(0, 600, -1, 4), traceJob(0, 60, 60, 8))
	r, err := Run(l.Setup(nil, nil, 100))
	if err != nil {
		t.Fatal(err)
	}
	if r.Unstarted != 1 || len(r.Stranded) != 1 || r.Stranded[0].Job.ID != 2 || r.Stranded[0].Reason != job.ReasonResources {
		t.Errorf("%d unstarted, stranded %+v; want job 2 with reason Resources", r.Unstarted, r.Stranded)
	}
}

// Added nodes must join the partitions of the node they copy.
func TestGrow(t *testing.T) {
	l := liveAt(t, 1, traceJob(0, 10, 10, 1))
	c := l.Cluster()
	c.Partitions = append(c.Partitions, partition.Partition{Name: "one", NodeList: "n1"}, partition.Partition{Name: "two", NodeList: "n2"})
	if err := l.Grow(&c, 2, "n1"); err != nil {
		t.Fatal(err)
	}
	lists := []string{c.Partitions[0].NodeList, c.Partitions[1].NodeList, c.Partitions[2].NodeList}
	if want := []string{"ALL", "n1,n1-new[1-2]", "n2"}; !slices.Equal(lists, want) || len(c.Nodes) != 4 {
		t.Errorf("%v, want %v", lists, want)
	}
	if err := l.Grow(&c, 1, "n9"); err == nil {
		t.Error("Grow accepted an unknown node")
	}
}

func TestGrow_ExtendsBlocks(t *testing.T) {
	l := liveAt(t, 0, traceJob(0, 600, 600, 8), traceJob(0, 600, 600, 8))
	c := l.Cluster()
	c.Topologies = []*partition.Topology{{Name: "racks", Block: true, Sizes: []uint32{2},
		Leaves: []partition.Leaf{{Name: "r1", Nodes: []string{c.Nodes[0].Name, "n2"}}}}}
	c.Partitions[0].Topology = "racks"
	if err := l.Grow(&c, 2, "n2"); err != nil {
		t.Fatal(err)
	}
	if got := predictedStarts(t, l, l.Setup(&c, nil, 100)); !maps.Equal(got, map[job.ID]int64{2: 0}) {
		t.Errorf("starts %v, want job 2 immediately", got)
	}
}
