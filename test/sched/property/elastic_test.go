package property

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/reshape"
	"muster/state"
	"muster/test/framework/handlertest"
)

var elasticSeeds = flag.Int("elastic-seeds", 24, "run this `number` of random workloads with elastic jobs, or ten times as many with MUSTER_FULL")

// The cluster of the elastic workloads. Times are in milliseconds.
const (
	elasticNodes     = 8
	elasticNodeGPUs  = 4
	elasticBlockSize = 4
	elasticGrace     = job.Time(60_000)
	resizeInterval   = job.Time(300_000)
	teamGPUs         = 16 // the guarantee or the limit of each account
)

const elasticConfig = `
[[node]]
names = "n[1-8]"
cpus = 8
memory = 8000
gres = ["gpu:4"]
[[block]]
name = "b1"
topology = "racks"
nodes = "n[1-4]"
[[block]]
name = "b2"
topology = "racks"
nodes = "n[5-8]"
[[topology]]
name = "racks"
block_sizes = [4]
[[partition]]
name = "main"
topology = %q
[policy]
def_mem_per_cpu = 100
enforce = ["associations", "limits", "qos"]
order = "slurm"
resize_interval = "5m"
reclaim_grace_time = "60s"
reclaim_min_run_time = "2m"
%s
[priority]
half_life = 0
`

// sharing is the rule by which the accounts of an elastic workload share the cluster.
type sharing string

const (
	byOrder      sharing = "order"
	byLimits     sharing = "limits"
	byGuarantees sharing = "guarantees"
	byQOS        sharing = "qos"
)

// plannedJob is a job of an elastic workload, and what the test has seen of it.
type plannedJob struct {
	least, most, step int      // nodes; a rigid job has least == most
	segment, gpus     int      // gpus per node
	run               job.Time // 0 to run until the time limit
	save              job.Time // 0 to ignore warnings

	size      int // 0 unless it runs
	blocks    int // that its nodes span
	changedAt job.Time
	resizes   int // since the last event
	hasFailed bool
	fitsSince job.Time
	gpuTime   job.Time // GPUs times milliseconds
}

// elasticWorkload runs random rigid and elastic jobs from event to event, and checks the oracles of
// oracles_elastic_test.go after each command.
type elasticWorkload struct {
	*testCluster
	random    *rand.Rand
	sharing   sharing
	hasBlocks bool
	hasFaults bool
	jobs      map[job.ID]*plannedJob
	wake      job.Time
	origin    job.Time
	causes    map[job.ResizeCause]int
}

func TestElasticJobs_SatisfyOracles(t *testing.T) {
	seeds := *elasticSeeds
	if os.Getenv("MUSTER_FULL") != "" {
		seeds *= 10
	}
	causes := map[job.ResizeCause]int{}
	ran := 0
	for seed := range seeds {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			ran++
			w := newElasticWorkload(t, uint64(seed))
			w.causes = causes
			w.run()
		})
	}
	t.Logf("resizes: %v", causes)
	for cause := job.ResizeGrowth; cause <= job.ResizeFailure && ran >= 24; cause++ {
		if causes[cause] == 0 {
			t.Errorf("no resize had the cause %s", cause)
		}
	}
}

func newElasticWorkload(t *testing.T, seed uint64) *elasticWorkload {
	r := rand.New(rand.NewPCG(seed, 57))
	w := &elasticWorkload{random: r, jobs: map[job.ID]*plannedJob{}, hasBlocks: r.IntN(3) == 0, hasFaults: r.IntN(3) == 0}
	w.sharing = []sharing{byOrder, byLimits, byGuarantees, byQOS}[seed%4]
	var topology, policy, terms string
	if w.hasBlocks {
		topology = "racks"
	}
	switch w.sharing {
	case byLimits:
		terms = fmt.Sprint("grptres=gres/gpu=", teamGPUs)
	case byGuarantees:
		terms = fmt.Sprint("guaranteedtres=gres/gpu=", teamGPUs)
	case byQOS:
		policy = "preempt = \"qos\"\npreempt_mode = \"REQUEUE\""
	}
	core := handlertest.NewFromConfig(t, slurmDefaults+fmt.Sprintf(elasticConfig, topology, policy), admit.Methods(), accounts.Methods())
	w.testCluster = &testCluster{Core: core, t: t, feed: feed.New(), submitted: map[string]options{}, singleUser: true, quickCycleFirst: r.IntN(2) == 0}
	w.budget.GridNodes = r.IntN(2)
	for _, line := range []string{
		"modify qos normal set gracetime=60", "add qos high preempt=normal priority=10 gracetime=60", "add account a b " + terms,
		"add user alice account=a,b qos=normal,high defaultqos=normal",
	} {
		if _, err := w.Sacctmgr(t, 0, line); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	w.Time += 60_000 - w.Time%60_000
	w.origin = w.Time
	w.logf("%s, blocks %t, grid %d", w.sharing, w.hasBlocks, w.budget.GridNodes)
	return w
}

func (w *elasticWorkload) logf(format string, args ...any) {
	w.t.Logf("%5ds %s", (w.Time-w.origin)/1000, fmt.Sprintf(format, args...))
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func (w *elasticWorkload) run() {
	for range 14 {
		w.runUntil(w.Time + oneOf[job.Time](w.random, 0, 20, 70, 300, 700, 1300)*1000)
		w.noteEvent()
		if w.hasFaults && w.random.IntN(3) == 0 {
			w.changeNode(fmt.Sprint("n", 1+w.random.IntN(elasticNodes)), oneOf(w.random, "DOWN", "DRAIN"))
		} else {
			w.submitRandomJob()
		}
		w.settle()
	}
	for n := range w.Snapshot().Nodes() {
		if !n.Available() {
			w.changeNode(n.Name, "RESUME")
		}
	}
	w.noteEvent()
	w.settle()
	w.runUntil(w.Time + 48*3600_000)
	for j := range w.Snapshot().Jobs() {
		if !j.State.HasEnded() {
			w.t.Fatalf("livelock: job %d is still %s", j.ID, j.State)
		}
	}
	w.checkCharges()
}

func (w *elasticWorkload) changeNode(name, to string) {
	n := w.Snapshot().NodeByName(name)
	if !n.Available() {
		to = "RESUME"
	}
	for j := range w.Snapshot().AllocatedJobs() {
		w.jobs[j.ID].hasFailed = w.jobs[j.ID].hasFailed || to == "DOWN" && j.Alloc.ShareIndex(n.ID) >= 0
	}
	w.logf("%s %s", to, name)
	w.apply(&state.UpdateNodes{Names: []string{name}, State: to, Reason: new("test")})
}

func (w *elasticWorkload) submitRandomJob() {
	r := w.random
	p := &plannedJob{least: oneOf(r, 1, 1, 2, 3, 4), step: 1, gpus: oneOf(r, 4, 4, 4, 2, 1), run: oneOf[job.Time](r, 0, 0, 400, 900) * 1000}
	p.most = p.least
	line := fmt.Sprintf("nodes=%d time=%d", p.least, oneOf(r, 10, 20, 60))
	if r.IntN(5) < 2 {
		p.least = 1 + r.IntN(2)
		p.step = oneOf(r, 1, 1, 2)
		p.most = p.least + p.step*(1+r.IntN(6/p.step))
		p.run *= 4
		p.save = oneOf[job.Time](r, 10, 10, 40, 0) * 1000
		line = fmt.Sprintf("nodes=%d-%d:%d", p.least, p.most, p.step)
		if p.least == 2 && p.step == 2 && r.IntN(2) == 0 {
			p.segment = 2
			line = fmt.Sprintf("nodes=2-%d segment=2", p.most)
		}
		line += fmt.Sprintf(" elastic time=%d%s", oneOf(r, 60, 180), oneOf(r, "", "", " on-node-fail=continue"))
	}
	line += fmt.Sprintf(" gres=gpu:%d account=%s", p.gpus, oneOf(r, "a", "b"))
	if w.sharing == byQOS && r.IntN(3) == 0 {
		line += " qos=high"
	}
	w.Time-- // a submission takes a millisecond
	id := w.submit(splitOptions(line))
	if id == 0 {
		w.t.FailNow()
	}
	w.jobs[id] = p
	w.logf("job %d: %s, run %ds, save %ds", id, line, p.run/1000, p.save/1000)
}

// endTime returns when an allocated job stops for good, or is killed.
func (w *elasticWorkload) endTime(j *job.Job) job.Time {
	switch {
	case j.Attempt.Cancel != nil:
		return min(j.Attempt.Cancel.At+job.Time(j.Attempt.Cancel.Grace)*1000, j.Times.LimitEnd)
	case !j.State.IsActive():
		return w.Time
	case w.jobs[j.ID].run != 0:
		return min(j.Times.Start+w.jobs[j.ID].run, j.Times.LimitEnd)
	}
	return j.Times.LimitEnd
}

// savedTime returns when a job answers its warning, or 0.
func (w *elasticWorkload) savedTime(j *job.Job) job.Time {
	switch save := w.jobs[j.ID].save; {
	case save == 0 || !j.IsUndisturbed():
	case j.Alloc.Resize != nil && j.RestartsToResize():
		return j.Alloc.Resize.WarnedAt + save
	case j.Attempt.Drains != nil:
		return j.Attempt.Drains.Since + save
	}
	return 0
}

// runUntil moves the clock from event to event, and stops early only if no job is left.
func (w *elasticWorkload) runUntil(target job.Time) {
	for w.Time < target {
		snap := w.Snapshot()
		events := []job.Time{w.wake}
		for j := range snap.AllocatedJobs() {
			events = append(events, w.endTime(j), w.savedTime(j))
			if j.IsRecovering() {
				events = append(events, reshape.NextWakeup(j, w.Time))
			}
		}
		for j := range snap.PendingJobs() {
			events = append(events, j.Begin())
			if since := w.jobs[j.ID].fitsSince; since != 0 {
				events = append(events, since+w.longestTakeBack()+1000)
			}
		}
		for _, p := range snap.Promises() {
			events = append(events, p.Start)
		}
		next := slices.Min(append(slices.DeleteFunc(events, func(t job.Time) bool { return t <= w.Time }), target))
		w.meter(next - w.Time)
		w.Time = next
		w.settle()
	}
}

// settle does the work of the nodes and the leader until nothing more happens at the current time.
func (w *elasticWorkload) settle() {
	w.commit(&state.Tick{})
	for range 100 {
		if !w.report() && !w.recoverJobs() && !(w.quickCycleFirst && w.schedule(true)) && !w.schedule(false) {
			w.checkGrowthDelaysNobody()
			return
		}
	}
	w.t.Fatal("livelock: the cluster does not settle")
}

// report commits one report or warning that is due, if there is any.
func (w *elasticWorkload) report() bool {
	for j := range w.Snapshot().AllocatedJobs() {
		if w.Snapshot().NewDrains(j, w.Time, false) != nil {
			return w.apply(&state.WarnOfDrains{Jobs: []job.ID{j.ID}})
		}
		for _, share := range j.Alloc.Nodes {
			isBatchNode := share.Node == j.Alloc.BatchNode
			report := &state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, Released: true, At: w.Time}
			switch saved := w.savedTime(j); {
			case share.Released:
				continue
			case share.Stopping || share.Leaving:
			case w.endTime(j) <= w.Time && !j.IsRecovering() && isBatchNode:
				w.noteEvent()
				report.Ended = true
				report.TimedOut = j.InGraceTime() // otherwise it would count as finished
			case !j.State.IsActive():
			case saved != 0 && saved <= w.Time && isBatchNode:
				report.Ended = true
				report.Result.ExitCode = job.ExitSaved
			default:
				continue
			}
			return w.apply(report)
		}
	}
	return false
}

func (w *elasticWorkload) recoverJobs() bool {
	snap := w.Snapshot()
	plan := w.cache.Recover(w.feed.Update(snap), w.Time)
	list := feed.Commands(plan, snap)
	return w.apply(list...)
}

func (w *elasticWorkload) schedule(quick bool) bool {
	snap := w.Snapshot()
	w.budget.Quick = quick
	plan := w.plan(snap)
	w.wake = plan.Wake
	w.checkEvictions(plan)
	hasActed := w.apply(feed.Commands(plan, snap)...)
	if c := feed.Promises(plan, snap); c != nil {
		w.commit(c)
	}
	return hasActed
}

// apply commits commands, none of which may be rejected, and reports whether there were any.
func (w *elasticWorkload) apply(list ...state.Command) bool {
	for _, c := range list {
		switch c := c.(type) {
		case *state.Reshape, *state.Terminate:
			w.logf("%T%+v", c, c)
		}
		w.commit(c)
		if w.t.Failed() {
			w.t.FailNow()
		}
		w.checkNoDoubleAllocation(&sched.Plan{})
		w.checkSizes()
	}
	return len(list) > 0
}

// describeNodes lists a job's nodes, with the number of each one's tenure.
func describeNodes(j *job.Job) string {
	var names []string
	for _, s := range cmp.Or(j.Alloc, &job.Allocation{}).Nodes {
		names = append(names, fmt.Sprintf("%s/%d", s.Name, s.Tenure))
	}
	return strings.Join(names, " ")
}
