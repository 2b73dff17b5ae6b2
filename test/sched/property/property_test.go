package property

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/jobs"
	"muster/ctld/handler/reservations"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/slurm/opt"
	"muster/state"
	"muster/test/framework/handlertest"
	"muster/test/framework/survey"
)

// slurmDefaults begins every cluster file here. The oracles know Slurm's rules, and each test turns on the others that it is about.
const slurmDefaults = "defaults = \"slurm\"\n"

// mixedConfig is a cluster.toml format string that lists smaller nodes before the nodes a[1-4], on
// which every generated job fits. Its arguments are the threads per core of a[1-4], the
// partition's topology, and extra lines that start in [policy].
const mixedConfig = `
name = "mixed"
[[controller]]
name = "c1"
[[node]]
names = "s[1-2]"
cpus = 4
memory = 2000
[[node]]
names = "t[1-2]"
cpus = 4
memory = 4000
gres = ["gpu:t4:2"]
features = ["slow"]
[[node]]
names = "u1"
cpus = 2
memory = 4000
gres = ["gpu:a100:4"]
[[node]]
names = "a[1-4]"
sockets = 2
cores = 4
threads = %d
memory = 8000
gres = ["gpu:a100:4"]
features = ["fast"]
[[switch]]
name = "small"
topology = "net"
nodes = "s[1-2],t[1-2],u1"
[[switch]]
name = "large"
topology = "net"
nodes = "a[1-4]"
[[switch]]
name = "top"
topology = "net"
switches = "small,large"
[[block]]
name = "b1"
topology = "racks"
nodes = "s2,t[1-2],u1"
[[block]]
name = "b2"
topology = "racks"
nodes = "a[1-4]"
[[topology]]
name = "racks"
block_sizes = [4, 8]
[[partition]]
name = "main"
default = true
topology = %q
[[license]]
name = "foo"
total = 4
[policy]
def_mem_per_cpu = 100
%s
`

// testCluster is an in-process controller and scheduler with simulated nodes and a simulated
// clock.
type testCluster struct {
	*handlertest.Core
	t             *testing.T
	feed          *feed.Feed
	cache         sched.Cache
	budget        sched.Budget
	submitted     map[string]options // submitted options, by job name
	displacements displacements
	// allowOvertaking disables the checks that every pending job has a planned start, and that
	// only the jobs ahead of it in queue postpone that start.
	allowOvertaking bool
	runToLimit      bool              // no job ends before its time limit
	usesShortlist   bool              // decide as a controller with a long queue does
	quickCycleFirst bool              // run a quick cycle before every full one
	singleUser      bool              // alice submits all jobs instead of alternating with bob
	onPlan          func(*sched.Plan) // if not nil, called with each plan before it is committed
}

func newMixedCluster(t *testing.T, threads uint64, topology, extraConfig string) *testCluster {
	core := handlertest.NewFromConfig(t, slurmDefaults+fmt.Sprintf(mixedConfig, threads, topology, extraConfig), admit.Methods(), reservations.Methods(), accounts.Methods(), jobs.Methods())
	return &testCluster{Core: core, t: t, feed: feed.New(), submitted: map[string]options{}}
}

// forEachCluster calls f with count clusters (ten times as many with MUSTER_FULL) that vary in
// threads, topology and search method, each with its own random source.
func forEachCluster(t *testing.T, count uint64, extraConfig string, f func(*testCluster, *rand.Rand)) {
	if os.Getenv("MUSTER_FULL") != "" {
		count *= 10
	}
	for seed := range count {
		tc := newMixedCluster(t, 1+seed%2, []string{"", "net", "racks"}[seed%3], extraConfig)
		tc.budget.GridNodes = int(seed / 6 % 2)
		f(tc, rand.New(rand.NewPCG(seed, 120)))
		if t.Failed() {
			t.Fatalf("failed with seed %d", seed)
		}
	}
}

func parseOptions(o options) (*opt.Options, error) {
	given, _, err := opt.Getopt(o.args(), opt.Flags(opt.Sbatch), true)
	if err != nil {
		return nil, err
	}
	parsed := opt.NewOptions(&opt.Input{Program: opt.Sbatch, Now: time.Unix(0, 0), Dir: "/", UID: 1000})
	if err := parsed.Apply(given, opt.FromCommandLine); err != nil {
		return nil, err
	}
	return parsed, parsed.Finish()
}

// submit submits a job, heterogeneous if there are several components, and returns its ID. If the
// job is rejected, it fails the test and returns 0.
func (tc *testCluster) submit(components ...options) job.ID {
	req := handlertest.MinimalSubmit()
	batch := req.Jobs[0].Request.Batch
	req.Jobs = nil
	for _, o := range components {
		parsed, err := parseOptions(o)
		if err != nil {
			tc.t.Errorf("sbatch rejected %v: %v", o, err)
			return 0
		}
		parsed.Job.Name = fmt.Sprint("j", len(tc.submitted))
		parsed.Job.Batch = batch
		tc.submitted[parsed.Job.Name] = o
		req.Jobs = append(req.Jobs, api.SubmitJob{Request: parsed.Job, Array: parsed.Array, Hold: parsed.Hold})
	}
	uid := uint32(1000)
	if !tc.singleUser {
		uid += uint32(len(tc.submitted) % 2)
	}
	var reply api.SubmitReply
	if err := tc.Call(tc.t, uid, api.MethodSubmit, req, &reply); err != nil {
		tc.t.Errorf("controller rejected %v: %q", components, err)
		return 0
	}
	return reply.Jobs[0]
}

func (tc *testCluster) jobOptions(id job.ID) options {
	return tc.submitted[tc.Snapshot().Job(id).Request.Name]
}

// commit applies a command without advancing the clock.
func (tc *testCluster) commit(c state.Command) {
	tc.Time--
	res, _, err := tc.Propose(tc.t.Context(), state.NewEnvelope(c, state.Actor{}, state.RequestID{}))
	if start, ok := c.(*state.Start); ok && res.Code != state.OK {
		tc.t.Errorf("state machine rejected the start of %v: %s", tc.jobOptions(start.Job), res.Text)
	} else if err != nil || res.Code != state.OK {
		tc.t.Errorf("%T: %+v, %v", c, res, err)
	}
}

// advanceMinute moves the clock to the next full minute, ends the jobs that are due, and runs the
// scheduler.
func (tc *testCluster) advanceMinute() {
	tc.Time += 60_000 - tc.Time%60_000
	for _, j := range slices.Collect(tc.Snapshot().AllocatedJobs()) {
		j = tc.Snapshot().Job(j.ID) // reload: components end together with the first one
		early := !tc.runToLimit && (job.Time(j.ID)+tc.Time/60_000)%17 == 0
		ends := j.Attempt.Cancel != nil || j.State.HasEnded() || j.State == job.Running && (early || j.Times.LimitEnd <= tc.Time)
		for i := 0; ends && i < len(j.Alloc.Nodes); i++ {
			n := &j.Alloc.Nodes[i]
			tc.commit(&state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: n.Name, Ended: n.Node == j.Alloc.BatchNode, Released: true, At: tc.Time})
		}
	}
	if tc.Time/60_000%2 == 0 {
		tc.runCycle(true)
	}
	if tc.quickCycleFirst {
		tc.runCycle(true)
	}
	tc.runCycle(false)
}

var forcesShortlist = flag.Bool("shortlist", false, "decide on a shortlist in every test, and not only in some runs of the random ones")

// plan runs a cycle with the cluster's budget.
func (tc *testCluster) plan(snap *state.Snapshot) *sched.Plan {
	if tc.usesShortlist || *forcesShortlist {
		return survey.Schedule(&tc.cache, tc.feed.Update(snap), tc.Time, tc.budget)
	}
	return tc.cache.Schedule(tc.feed.Update(snap), tc.Time, tc.budget)
}

// runCycle runs a quick or full scheduling cycle, checks the plan and commits it.
func (tc *testCluster) runCycle(quick bool) {
	snap := tc.Snapshot()
	tc.budget.Quick = quick
	plan := tc.plan(snap)
	tc.checkPlan(plan)
	if tc.onPlan != nil {
		tc.onPlan(plan)
	}
	for _, c := range feed.Commands(plan, snap) {
		tc.commit(c)
	}
	if c := feed.Promises(plan, snap); c != nil {
		tc.commit(c)
	}
}

// checkPlan checks that each allocation satisfies its job's options and each postponement has a
// cause. Unless allowOvertaking is set, every pending job must have a planned start that only the
// jobs ahead of it postpone.
func (tc *testCluster) checkPlan(plan *sched.Plan) {
	for _, start := range plan.Starts {
		if name := tc.jobOptions(start.Job).violatedOption(&start.Alloc); name != "" {
			tc.t.Errorf("allocation violates %s: %v: %+v", name, tc.jobOptions(start.Job), start.Alloc.Nodes)
		}
	}
	tc.checkDelaysAreRecorded(plan)
	if tc.allowOvertaking {
		return
	}
	for _, v := range plan.Diagnoses {
		if v.Planned == 0 {
			tc.t.Errorf("no planned start: %v: %+v", tc.jobOptions(v.Job), v.Reasons)
		}
	}
	for _, d := range tc.unjustifiedDelays(plan, tc.queue()) {
		tc.t.Errorf("promise broken: job %d (%v): %s", d.Job, tc.jobOptions(d.Job), d.Cause)
	}
}

func TestAllocation_FittingJobStartsImmediately(t *testing.T) {
	forEachCluster(t, 600, "", func(tc *testCluster, r *rand.Rand) {
		for _, node := range []string{"t1", "u1", "a1"} { // partly fill these nodes, so that only some jobs fit
			if r.IntN(2) == 0 {
				tc.submit(options{"nodelist=" + node: 0, "gres=gpu:": 1 + r.IntN(2), "cpus-per-task": 1 + r.IntN(2), "mem": 1 + r.IntN(4000), "time": 60})
			}
		}
		o := randomOptions(r)
		tc.submit(o)
		tc.advanceMinute()
		if tc.Snapshot().PendingCount() > 0 {
			t.Errorf("job %v is pending, want it running (topology %q, %d other jobs)", o, tc.Snapshot().Partition("main").Topology, len(tc.submitted)-1)
		}
	})
}

// The node count of these jobs follows from their tasks, their GPUs or a range.
func TestAllocation_ImplicitNodeCountStaysOnOneSwitch(t *testing.T) {
	for want, o := range map[string]options{
		"a1 a2 a3":    {"ntasks": 20},
		"a1 a2":       {"gpus=a100:": 8},
		"a1 a2 a3 a4": {"nodes=1-": 4, "gres=gpu:a100:": 1},
	} {
		tc := newMixedCluster(t, 1, "net", "")
		tc.submit(o)
		tc.advanceMinute()
		var got []string
		for j := range tc.Snapshot().AllocatedJobs() {
			for _, n := range j.Alloc.Nodes {
				got = append(got, n.Name)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%v runs on %v, want %s", o, got, want)
		}
	}
}
