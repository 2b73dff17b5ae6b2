package state

import (
	"fmt"
	"math"
	"math/rand"
	"reflect"
	"runtime"
	"testing"

	"muster/accounting"
	"muster/job"
)

// newWideJobHarness returns a harness with the given numbers of nodes and of cancelled jobs, each
// of which is still completing on every node.
func newWideJobHarness(t *testing.T, q accounting.QOS, nodes, jobs int) (h *harness, ids []job.ID, names []string) {
	h = newAccountingHarness(t, q, accounting.Limits{})
	for i := range nodes {
		names = append(names, fmt.Sprint("n", i+1))
	}
	c := testCluster(names...)
	c.Policy.Enforce = []string{"associations", "limits", "qos"}
	h.must(&Configure{Cluster: c})
	for _, name := range names {
		h.register(name, "boot1")
	}
	for core := range jobs {
		id := h.submit(withQOS)
		h.must(h.startCmd(id, job.NoTask, core, names...))
		h.cancel(Target{Job: id})
		ids = append(ids, id)
	}
	return h, ids, names
}

// startStaging starts a job on the named nodes that is waiting for stage-in.
func (h *harness) startStaging(names []string) job.ID {
	id := h.submit(func(n *NewJob) {
		withQOS(n)
		n.Request.Staging.In = []string{"/data"}
	})
	h.must(h.startCmd(id, job.NoTask, 3, names...))
	return id
}

// Batching must not change the outcome, because replicas of earlier versions apply each report
// separately.
func TestBatching_ReportsMatchUnbatched(t *testing.T) {
	for seed := range int64(40) {
		var q accounting.QOS
		if seed%2 == 1 {
			q.UsageFactor = accounting.AtMost(333)
		}
		batched, ids, names := newWideJobHarness(t, q, 9, 3)
		single, _, _ := newWideJobHarness(t, q, 9, 3)
		ids = append(ids, batched.startStaging(names))
		single.startStaging(names)
		rng := rand.New(rand.NewSource(seed))
		rarely := func() bool { return rng.Intn(12) == 0 }
		for range 8 {
			var reports []Envelope
			for range 20 {
				id := ids[rng.Intn(len(ids))]
				r := &AttemptReport{Job: id, Attempt: single.job(id).Attempt.Number, Node: names[rng.Intn(len(names))],
					Released: !rarely(), Ended: rarely(), TimedOut: rarely(), Failed: rarely(), Joules: uint64(rng.Intn(3))}
				r.Result.ExitCode = uint32(rng.Intn(3))
				r.GPUUsage = &job.GPUUsage{MeasuredMS: r.Joules}
				if rarely() {
					r.DrainReason = "epilog"
				}
				if id == ids[3] && rng.Intn(30) > 0 {
					r = &AttemptReport{Job: id, Attempt: r.Attempt, Node: r.Node, Staged: true}
				}
				if rarely() {
					r.BootID = "boot0"
				}
				reports = append(reports, NewEnvelope(r, Actor{}, RequestID{}))
			}
			got := batched.apply(reports...)
			want := single.applyUnbatched(reports)
			if !reflect.DeepEqual(got, want) || batched.m.Snapshot().Hash() != single.m.Snapshot().Hash() {
				t.Fatalf("seed %d: results or states differ:\n%v\n%v", seed, got, want)
			}
		}
	}
}

// applyUnbatched is like apply but bypasses report batching.
func (h *harness) applyUnbatched(reports []Envelope) (results []Result) {
	h.now += 1000
	h.index++
	h.m.advance(h.index, h.now)
	for i := range reports {
		c, err := reports[i].decode(&h.m.decoder)
		if err != nil {
			h.t.Fatalf("report %d: %v", i, err)
		}
		results = append(results, c.apply(h.m))
		h.m.processWakeups()
	}
	h.m.updateHash()
	h.m.publish()
	return results
}

func TestBatching_ReleaseAllocations(t *testing.T) {
	const nodes = 1000
	h, ids, names := newWideJobHarness(t, accounting.QOS{}, nodes, 1)
	var reports []Envelope
	for _, name := range names {
		reports = append(reports, NewEnvelope(&AttemptReport{Job: ids[0], Attempt: h.job(ids[0]).Attempt.Number, Node: name, Released: true}, Actor{}, RequestID{}))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	h.apply(reports...)
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / nodes; each > 10_000 {
		t.Errorf("each report allocates %d bytes", each)
	}
	if !h.job(ids[0]).IsTerminal() {
		t.Error("the job is still completing")
	}
}

func TestBatching_NodeLossesMatchUnbatched(t *testing.T) {
	for seed := range int64(40) {
		batched, _, names := newWideJobHarness(t, accounting.QOS{}, 9, 2)
		single, _, _ := newWideJobHarness(t, accounting.QOS{}, 9, 2)
		batched.startStaging(names)
		single.startStaging(names)
		rng := rand.New(rand.NewSource(seed))
		for range 4 {
			for range 10 {
				n := single.m.work.NodeByName(names[rng.Intn(len(names))])
				gone := rng.Intn(4) > 0
				batched.m.evictJobs(n, gone)
				why := single.m.work.downInterruption(n, gone)
				for _, id := range single.m.jobsOn(n.ID) {
					single.m.recordFurtherFailure(id, n, why)
					single.m.loseShare(single.m.edit(id), n, why, gone && single.m.work.FenceWait(single.m.work.Job(id), n) == AwaitsNothing)
				}
				if gone && rng.Intn(2) == 0 {
					batched.m.releaseSilent(n, func(*job.Job) bool { return true })
					for _, id := range single.m.jobsOn(n.ID) {
						if single.m.work.Job(id).Alloc.Holds(n.ID) {
							single.m.loseShare(single.m.edit(id), n, why, true)
						}
					}
				}
			}
			batched.apply()
			single.apply()
			if batched.m.Snapshot().Hash() != single.m.Snapshot().Hash() {
				t.Fatalf("seed %d: states differ", seed)
			}
		}
	}
}

func TestBatching_StageAndFailureAllocations(t *testing.T) {
	const nodes = 1000
	h, _, names := newWideJobHarness(t, accounting.QOS{}, nodes, 0)
	id := h.startStaging(names)
	check := func(what string, count uint64, commands ...Envelope) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		h.apply(commands...)
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / count; each > 20_000 {
			t.Errorf("each node that %s allocates %d bytes", what, each)
		}
	}
	var staged, failed []Envelope
	lost := &NodeUnresponsive{Down: true}
	for i, name := range names {
		staged = append(staged, NewEnvelope(&AttemptReport{Job: id, Node: name, Staged: true}, Actor{}, RequestID{}))
		if i%2 == 0 {
			failed = append(failed, NewEnvelope(&AttemptReport{Job: id, Node: name, Failed: true, DrainReason: "prolog"}, Actor{}, RequestID{}))
		} else {
			lost.Nodes = append(lost.Nodes, h.m.Snapshot().NodeByName(name).ID)
		}
	}
	check("has staged", nodes, staged...)
	check("fails", nodes/2, failed...)
	check("is lost", nodes/2, NewEnvelope(lost, Actor{}, RequestID{}))
	check("is fenced", nodes/2, NewEnvelope(frozenUpTo(math.MaxUint32, lost.Nodes...), Actor{}, RequestID{}))
	if h.job(id).Alloc.HoldsNodes() {
		t.Error("the job still holds nodes")
	}
}
