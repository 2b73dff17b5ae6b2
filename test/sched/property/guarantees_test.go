package property

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/sim"
	"muster/sched/sim/trace"
	"muster/sched/view"
	"muster/state"
)

// gpusPerTeamNode is the size of the nodes in a teamWorkload.
const gpusPerTeamNode = 8

// teamWorkload is a random simulation of teams whose guarantees fit into the cluster.
type teamWorkload struct {
	setup      sim.Setup
	guarantees map[string]uint64 // GPUs by account
	spans      []sim.Span
	// inBursts makes jobs short and close together, so that many arrive while others are reclaiming.
	inBursts bool
}

// drawTeams draws a cluster and its teams. Guarantees are multiples of unit GPUs. The account
// "guest" has none.
func drawTeams(t *rapid.T, unit int) *teamWorkload {
	nodes := make([]trace.GPUNode, rapid.IntRange(2, 6).Draw(t, "nodes"))
	for i := range nodes {
		nodes[i] = trace.GPUNode{Name: fmt.Sprint("n", i+1), CPU: 16_000, MiB: 1, GPUs: gpusPerTeamNode}
	}
	w := &teamWorkload{setup: sim.Setup{Cluster: sim.GPUCluster(nodes), Budget: sim.Budget()}, guarantees: map[string]uint64{}}
	w.setup.Budget.GridNodes = rapid.SampledFrom([]int{0, 1}).Draw(t, "grid")
	policy := &w.setup.Cluster.Policy
	policy.TrackMemory = false
	policy.Order = rapid.SampledFrom([]string{partition.OrderSlurm, partition.OrderBalanced}).Draw(t, "order")
	policy.Preempt.ReclaimMinRunTime = rapid.SampledFrom([]uint32{0, 90, 600}).Draw(t, "minimum run time")
	policy.Preempt.ReclaimGraceTime = rapid.SampledFrom([]uint32{0, 30, 300}).Draw(t, "grace time")
	left := len(nodes) * gpusPerTeamNode / unit
	for _, team := range []string{"a", "b", "c"} {
		units := rapid.IntRange(min(1, left), left).Draw(t, "guarantee")
		left -= units
		w.guarantees[team] = uint64(units * unit)
		assoc := &accounting.Association{Account: team, Parent: accounting.RootAccount, Shares: 1}
		assoc.GuaranteedTRES = accounting.TRESList{{Name: "gres/gpu", Count: w.guarantees[team]}}
		w.setup.Accounts = append(w.setup.Accounts, accounting.Change{Account: &accounting.Account{Name: team}}, accounting.Change{Assoc: assoc})
	}
	return w
}

// drawJob appends a job of a team with the given GPUs, which must fill whole nodes or part of one.
func (w *teamWorkload) drawJob(t *rapid.T, team string, gpus int) *state.NewJob {
	gaps, runTimes := rapid.IntRange(0, 900), rapid.IntRange(1, 180) // seconds, minutes
	if w.inBursts {
		gaps, runTimes = rapid.SampledFrom([]int{0, 1, 10, 25, 100}), rapid.SampledFrom([]int{1, 2, 3, 5, 8, 12, 20, 30})
	}
	at := job.Time(1_000_000_000_000)
	if n := len(w.setup.Tasks); n > 0 {
		at = w.setup.Tasks[n-1].At + job.Time(gaps.Draw(t, "gap"))*view.Second
	}
	minutes := runTimes.Draw(t, "run time")
	nodes := uint32(max(1, gpus/gpusPerTeamNode))
	n := state.NewJob{Owner: job.Owner{User: team, UID: 1000}, Account: team}
	n.Request = job.Request{Partitions: []string{"main"}, Requeue: rapid.IntRange(0, 4).Draw(t, "requeue") > 0}
	n.Request.Size = job.Size{MinNodes: nodes, MaxNodes: nodes, Tasks: nodes, TasksPerNode: 1, CPUsPerTask: 1, MinCPUs: nodes}
	n.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: uint64(min(gpus, gpusPerTeamNode))}}
	n.Request.Timing.Limit = job.Minutes(minutes * rapid.IntRange(0, 3).Draw(t, "limit factor"))
	w.setup.Tasks = append(w.setup.Tasks, sim.Task{At: at, Run: job.Time(minutes) * view.Minute, New: []state.NewJob{n}})
	return &w.setup.Tasks[len(w.setup.Tasks)-1].New[0]
}

// run simulates the workload, and checks that no job that cannot be requeued was
// reclaimed, and no other before its minimum run time and grace time were over. TestGuaranteeHolds
// in test/sched/scenarios checks the choice of victims.
func (w *teamWorkload) run(t *rapid.T) {
	result, err := sim.Run(&w.setup)
	if err != nil {
		t.Fatal(err)
	}
	w.spans = result.Spans
	slices.SortFunc(w.spans, func(a, b sim.Span) int { return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.Job, b.Job)) })
	for _, s := range w.spans {
		t.Logf("job %d of %s, %d GPUs on %v: submitted %d, %d to %d, %s", s.Job, s.Account, s.GPUs, s.Nodes, s.Submit, s.Start, s.End, s.State)
	}
	for _, s := range w.spans {
		if s.State != job.Preempted {
			continue
		}
		if !w.setup.Tasks[s.Task].New[0].Request.Requeue {
			t.Fatalf("job %d was reclaimed, but it cannot be requeued", s.Job)
		}
		if ran := s.End - s.Start; ran < min(w.notice(), w.setup.Tasks[s.Task].Run) {
			t.Fatalf("job %d was reclaimed after only %d ms", s.Job, ran)
		}
	}
}

// notice returns the minimum run time plus the grace time.
func (w *teamWorkload) notice() job.Time {
	rule := &w.setup.Cluster.Policy.Preempt
	return job.Time(rule.ReclaimMinRunTime+rule.ReclaimGraceTime) * view.Second
}

// checkStartsInTime fails unless a task starts within the notice. The scheduler plans in whole
// seconds and allows a second for the victims' cleanup.
func (w *teamWorkload) checkStartsInTime(t *rapid.T, task int) {
	deadline := w.setup.Tasks[task].At + w.notice() + 2*view.Second
	if !slices.ContainsFunc(w.spans, func(s sim.Span) bool { return s.Task == task && s.Start <= deadline }) {
		t.Fatalf("job %d is within its guarantee, but has not started by %d", task+1, deadline)
	}
}

// With jobs of whole nodes, reclaiming always makes a job fit if the guarantee covers it together
// with the team's other unfinished jobs.
func TestGuarantee_WholeNodes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := drawTeams(t, gpusPerTeamNode)
		w.inBursts = rapid.Bool().Draw(t, "bursts")
		var gpus []uint64
		for range rapid.IntRange(4, 20).Draw(t, "jobs") {
			size := gpusPerTeamNode * rapid.IntRange(1, 2).Draw(t, "nodes")
			w.drawJob(t, rapid.SampledFrom([]string{"a", "b", "c", "guest"}).Draw(t, "team"), size)
			gpus = append(gpus, uint64(size))
		}
		w.run(t)

		for i, task := range w.setup.Tasks {
			team := task.New[0].Account
			var demand uint64
			for k, other := range w.setup.Tasks {
				finished := slices.ContainsFunc(w.spans, func(s sim.Span) bool { return s.Task == k && s.Final && s.End <= task.At })
				if other.New[0].Account == team && other.At <= task.At+w.notice() && !finished {
					demand += gpus[k]
				}
			}
			if demand <= w.guarantees[team] {
				w.checkStartsInTime(t, i)
			}
		}
	})
}

// With sub-accounts, urgent jobs and a preemption policy together, jobs must not take resources from
// each other in turn.
func TestGuarantee_NoThrashing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := drawTeams(t, 4)
		gpus := accounting.TRESList{{Name: "gres/gpu", Count: w.guarantees["a"] + w.guarantees["b"]}}
		for _, change := range w.setup.Accounts {
			if change.Assoc != nil && change.Assoc.Account != "c" {
				change.Assoc.Parent = "department"
			}
		}
		w.setup.Accounts = append([]accounting.Change{
			{QOS: &accounting.QOS{Name: "urgent", Priority: 10, Preempt: []string{accounting.DefaultQOS}}},
			{Account: &accounting.Account{Name: "department"}},
			{Assoc: &accounting.Association{Account: "department", Parent: accounting.RootAccount, Shares: 1, GuaranteedTRES: gpus}},
		}, w.setup.Accounts...)
		w.setup.Cluster.Policy.Preempt.Type = rapid.SampledFrom([]string{"", partition.PreemptByQOS}).Draw(t, "preempt")
		w.setup.Cluster.Policy.Preempt.Mode = partition.PreemptRequeue
		for range rapid.IntRange(4, 20).Draw(t, "jobs") {
			n := w.drawJob(t, rapid.SampledFrom([]string{"a", "b", "c", "guest"}).Draw(t, "team"), rapid.SampledFrom([]int{2, 4, 8, 16}).Draw(t, "GPUs"))
			n.QOS = rapid.SampledFrom([]string{accounting.DefaultQOS, "urgent"}).Draw(t, "QOS")
			n.Request.Requeue = true
		}
		result, err := sim.Run(&w.setup)
		if err != nil {
			t.Fatal(err)
		}
		if result.Refused > 0 || result.Unstarted > 0 {
			t.Fatalf("%d starts were refused, and %d jobs never finished", result.Refused, result.Unstarted)
		}
		attempts := map[job.ID]int{}
		for _, s := range result.Spans {
			t.Logf("job %d of %s, QOS %s, %d GPUs on %v: %d to %d, %s", s.Job, s.Account, w.setup.Tasks[s.Task].New[0].QOS, s.GPUs, s.Nodes, s.Start, s.End, s.State)
			attempts[s.Job]++
			if attempts[s.Job] > len(w.setup.Tasks) {
				t.Fatalf("job %d has more attempts than there are jobs", s.Job)
			}
		}
	})
}
