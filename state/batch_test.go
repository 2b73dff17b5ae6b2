package state

import (
	"fmt"
	"math/rand"
	"reflect"
	"runtime"
	"testing"

	"muster/accounting"
	"muster/job"
)

// newWideJobHarness returns a harness with the given numbers of nodes and of cancelled jobs, each
// of which is still completing on every node.
func wideWorld(t *testing.T, q accounting.QOS, nodes, jobs int) (w *world, ids []job.ID, names []string) {
	w = accountWorld(t, q, accounting.Limits{})
	for i := range nodes {
		names = append(names, fmt.Sprint("n", i+1))
	}
	c := testCluster(names...)
	c.Policy.Enforce = []string{"associations", "limits", "qos"}
	w.must(&Configure{Cluster: c})
	for _, name := range names {
		w.register(name, "boot1")
	}
	for core := range jobs {
		id := w.submit(inQ)
		w.must(w.startCmd(id, job.NoTask, core, names...))
		w.cancel(Target{Job: id})
		ids = append(ids, id)
	}
	return w, ids, names
}

// startStaging starts a job on the named nodes that is waiting for stage-in.
func (w *world) staging(names []string) job.ID {
	id := w.submit(func(n *NewJob) {
		inQ(n)
		n.Request.Stage.In = []string{"/data"}
	})
	w.must(w.startCmd(id, job.NoTask, 3, names...))
	return id
}

// Batching must not change the outcome, because replicas of earlier versions apply each report
// separately.
func TestGatheredReportsDoWhatSingleOnesDo(t *testing.T) {
	for seed := range int64(40) {
		var q accounting.QOS
		if seed%2 == 1 {
			q.UsageFactor = accounting.AtMost(333)
		}
		together, ids, names := wideWorld(t, q, 9, 3)
		single, _, _ := wideWorld(t, q, 9, 3)
		ids = append(ids, together.staging(names))
		single.staging(names)
		dice := rand.New(rand.NewSource(seed))
		rarely := func() bool { return dice.Intn(12) == 0 }
		for range 8 {
			var reports []Envelope
			for range 20 {
				id := ids[dice.Intn(len(ids))]
				r := &Report{Job: id, Attempt: single.job(id).Attempt, Node: names[dice.Intn(len(names))],
					Released: !rarely(), Ended: rarely(), TimedOut: rarely(), Failed: rarely(), Joules: uint64(dice.Intn(3))}
				r.Result.ExitCode = uint32(dice.Intn(3))
				if rarely() {
					r.Drain = "epilog"
				}
				if id == ids[3] && dice.Intn(30) > 0 {
					r = &Report{Job: id, Attempt: r.Attempt, Node: r.Node, Staged: true}
				}
				if rarely() {
					r.BootID = "boot0"
				}
				reports = append(reports, NewEnvelope(r, Actor{}, RequestID{}))
			}
			got := together.apply(reports...)
			want := single.applySingly(reports)
			if !reflect.DeepEqual(got, want) || together.m.Snapshot().Hash() != single.m.Snapshot().Hash() {
				t.Fatalf("seed %d: results or states differ:\n%v\n%v", seed, got, want)
			}
		}
	}
}

// applyUnbatched is like apply but bypasses report batching.
func (w *world) applySingly(reports []Envelope) (results []Result) {
	w.now += 1000
	w.index++
	w.m.advance(w.index, w.now)
	for i := range reports {
		c, err := reports[i].open(&w.m.decoder)
		if err != nil {
			w.t.Fatalf("report %d: %v", i, err)
		}
		results = append(results, c.apply(w.m))
		w.m.wake()
	}
	w.m.sumChanged()
	w.m.publish()
	return results
}

func TestAWideJobIsNotCopiedForEachNodeThatItReleases(t *testing.T) {
	const nodes = 1000
	w, ids, names := wideWorld(t, accounting.QOS{}, nodes, 1)
	var reports []Envelope
	for _, name := range names {
		reports = append(reports, NewEnvelope(&Report{Job: ids[0], Attempt: w.job(ids[0]).Attempt, Node: name, Released: true}, Actor{}, RequestID{}))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	w.apply(reports...)
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / nodes; each > 10_000 {
		t.Errorf("each report allocates %d bytes", each)
	}
	if !w.job(ids[0]).Terminal() {
		t.Error("the job is still completing")
	}
}

func TestGatheredLossesDoWhatSingleOnesDo(t *testing.T) {
	for seed := range int64(40) {
		together, _, names := wideWorld(t, accounting.QOS{}, 9, 2)
		single, _, _ := wideWorld(t, accounting.QOS{}, 9, 2)
		together.staging(names)
		single.staging(names)
		dice := rand.New(rand.NewSource(seed))
		for range 4 {
			for range 10 {
				n := single.m.work.NodeNamed(names[dice.Intn(len(names))])
				gone := dice.Intn(4) > 0
				together.m.loseNode(n, gone)
				for _, id := range single.m.jobsOn(n.ID) {
					single.m.loseShare(single.m.edit(id), n, gone)
				}
			}
			together.apply()
			single.apply()
			if together.m.Snapshot().Hash() != single.m.Snapshot().Hash() {
				t.Fatalf("seed %d: states differ", seed)
			}
		}
	}
}

func TestAWideJobIsNotCopiedForEachNodeThatStagesFailsOrIsLost(t *testing.T) {
	const nodes = 1000
	w, _, names := wideWorld(t, accounting.QOS{}, nodes, 0)
	id := w.staging(names)
	check := func(what string, count uint64, commands ...Envelope) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		w.apply(commands...)
		runtime.ReadMemStats(&after)
		if each := (after.TotalAlloc - before.TotalAlloc) / count; each > 20_000 {
			t.Errorf("each node that %s allocates %d bytes", what, each)
		}
	}
	var staged, failed []Envelope
	lost := &NodeUnresponsive{Down: true}
	for i, name := range names {
		staged = append(staged, NewEnvelope(&Report{Job: id, Node: name, Staged: true}, Actor{}, RequestID{}))
		if i%2 == 0 {
			failed = append(failed, NewEnvelope(&Report{Job: id, Node: name, Failed: true, Drain: "prolog"}, Actor{}, RequestID{}))
		} else {
			lost.Nodes = append(lost.Nodes, w.m.Snapshot().NodeNamed(name).ID)
		}
	}
	check("has staged", nodes, staged...)
	check("fails", nodes/2, failed...)
	check("is lost", nodes/2, NewEnvelope(lost, Actor{}, RequestID{}))
	if w.job(id).Alloc.Held() {
		t.Error("the job still holds nodes")
	}
}
