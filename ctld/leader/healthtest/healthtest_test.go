package healthtest

import (
	"bytes"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/conf"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/nodes"
	"muster/ctld/handler/reservations"
	"muster/ctld/leader/task"
	"muster/gres"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
	"muster/test/framework/handlertest"
)

const nodesConfig = `
name = "test"
[[controller]]
name = "c1"
[[node]]
names = "n[1-4]"
cpus = 4
memory = 4000
gres = "gpu:2"
[[partition]]
name = "debug"
nodes = "ALL"
default = true
`

// fixture is a state machine with the real scheduler and a Runner. The test plays the nodes.
type fixture struct {
	*handlertest.Core
	t         *testing.T
	runner    *Runner
	feed      *feed.Feed
	cache     sched.Cache
	diagnoses []sched.Diagnosis
	reports   uint64
}

func newFixture(t *testing.T, config string) *fixture {
	f := &fixture{t: t, feed: feed.New()}
	f.Core = handlertest.NewFromConfig(t, nodesConfig+config, admit.Methods(), nodes.Methods(), reservations.Methods())
	f.failOver()
	return f
}

// testTable returns a [[health.test]] table with the given name and further lines.
func testTable(name string, lines ...string) string {
	return fmt.Sprintf("[[health.test]]\nname = %q\nprogram = \"/bin/true\"\n%s\n", name, strings.Join(lines, "\n"))
}

func (f *fixture) Diagnosis(id job.ID) (sched.Diagnosis, bool) {
	at := slices.IndexFunc(f.diagnoses, func(d sched.Diagnosis) bool { return d.Job == id })
	if at < 0 {
		return sched.Diagnosis{}, false
	}
	return f.diagnoses[at], true
}

// failOver replaces the runner, as a new leader does.
func (f *fixture) failOver() {
	envelope := func(c state.Command) state.Envelope { return state.NewEnvelope(c, state.Actor{}, state.RequestID{}) }
	f.runner = &Runner{Env: &task.Env{Core: f, Log: slog.New(slog.DiscardHandler)}, Jobs: f, Envelope: envelope}
}

func (f *fixture) schedule() {
	plan := f.cache.Schedule(f.feed.Update(f.Snapshot()), f.Time, sched.Budget{})
	f.diagnoses = plan.Diagnoses
	for _, cmd := range feed.Commands(plan, f.Snapshot()) {
		f.MustApply(f.t, cmd)
	}
}

// advance lets time pass, runs the loop between two scheduling cycles, and checks the test jobs that
// then exist, in the form "NAME NODES STATE".
func (f *fixture) advance(d time.Duration, want ...string) {
	f.t.Helper()
	f.Time = f.Time.Add(d)
	f.schedule()
	f.runner.reconcile(f.t.Context())
	f.schedule()
	var got []string
	for j := range f.Snapshot().Jobs() {
		if test := j.Request.HealthTest; test != nil && !j.IsTerminal() {
			got = append(got, fmt.Sprintf("%s %s %s", test.Name, strings.Join(j.Request.Placement.Nodes, ","), j.State))
		}
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("got test jobs %q, want %q (diagnoses: %v)", got, want, f.diagnoses)
	}
}

func (f *fixture) node(name string) *partition.Node { return f.Snapshot().NodeByName(name) }

// setFaults makes findings the faults that a node's probes see.
func (f *fixture) setFaults(node string, findings ...health.Finding) {
	f.reports++
	f.MustApply(f.t, &state.HealthReport{Node: node, Report: health.Report{Stream: "s", Seq: f.reports, Active: findings}})
}

var portDown = health.Finding{Check: health.CheckIBDown, Device: "mlx5_0/1", Severity: health.SeverityBroken}

func degradedGPU(index uint32) health.Finding {
	return health.Finding{Check: health.CheckRowRemap, Device: fmt.Sprint("gpu", index), GRES: "gpu", Indexes: []uint32{index}, Severity: health.SeverityDegraded}
}

func (f *fixture) repair(names ...string) {
	for _, node := range names {
		f.setFaults(node, degradedGPU(0))
		f.setFaults(node)
	}
}

// exit ends the only job on a node.
func (f *fixture) exit(node string, status uint32, lastLine string) {
	f.t.Helper()
	jobs := slices.Collect(f.Snapshot().JobsOnNode(f.node(node).ID))
	if len(jobs) != 1 {
		f.t.Fatalf("node %s has %d jobs, want 1", node, len(jobs))
	}
	for _, share := range jobs[0].Alloc.Nodes {
		f.MustApply(f.t, &state.AttemptReport{Job: jobs[0].ID, Node: share.Name, Ended: true, Released: true, Result: job.Result{ExitCode: status}, Detail: lastLine})
	}
}

// submit queues an ordinary job on a node.
func (f *fixture) submit(node string) job.ID {
	f.t.Helper()
	id, err := f.Submit(f.t, 1000, func(j *api.SubmitJob) { j.Request.Placement.Nodes = []string{node} })
	if err != nil {
		f.t.Fatal(err)
	}
	return id
}

func (f *fixture) wantState(id job.ID, want job.State) {
	f.t.Helper()
	if got := f.Snapshot().Job(id).State; got != want {
		f.t.Fatalf("job %d is %s, want %s", id, got, want)
	}
}

// wantOutOfService checks which nodes take no ordinary jobs.
func (f *fixture) wantOutOfService(want ...string) {
	f.t.Helper()
	var got []string
	for n := range f.Snapshot().Nodes() {
		if !n.Available() {
			got = append(got, n.Name)
		}
	}
	if !slices.Equal(got, want) {
		f.t.Fatalf("got %v out of service, want %v", got, want)
	}
}

func (f *fixture) history() string {
	var kinds []string
	first, _ := f.Snapshot().OutboxRange()
	for _, record := range f.Snapshot().Outbox(first) {
		if record.Health != nil {
			kinds = append(kinds, record.Health.Kind.String())
		}
	}
	return strings.Join(kinds, " ")
}

func TestWithoutTests_ProbationBlocksAndProposesNothing(t *testing.T) {
	f := newFixture(t, "")
	f.repair("n1")
	index := f.Snapshot().Index()
	f.advance(time.Hour)
	if got := f.Snapshot().Index(); got != index {
		t.Errorf("the log grew from index %d to %d", index, got)
	}
	f.wantOutOfService()
	status := f.node("n1").Health
	if !status.OnProbation(f.Time.Add(22*time.Hour)) || status.OnProbation(f.Time.Add(23*time.Hour)) {
		t.Errorf("probation ends in %v, want 23 hours", status.ProbationUntil.Sub(f.Time))
	}
}

func TestProbation_NeedsBlockingHardwareFault(t *testing.T) {
	for _, tc := range []struct {
		name      string
		config    string
		fault     health.Finding
		probation bool
	}{
		{name: "full disk", fault: health.Finding{Check: health.CheckDiskSpace, Severity: health.SeverityDegraded}},
		{name: "harmless", fault: health.Finding{Check: health.CheckECC, Severity: health.SeverityInfo}},
		{name: "dry run", config: "[health]\ndry_run = true\n", fault: portDown},
		{name: "cooled down", fault: health.Finding{Check: health.CheckThermal, Severity: health.SeverityDegraded}, probation: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := newFixture(t, tc.config+testTable("a"))
			f.setFaults("n1", tc.fault)
			f.Time = f.Time.Add(5 * time.Minute)
			f.MustApply(t, &state.AdvanceHealth{Nodes: []job.NodeID{f.node("n1").ID}})
			f.setFaults("n1")
			f.advance(0)
			if got := f.node("n1").Health.OnProbation(f.Time); got != tc.probation {
				t.Errorf("got probation %t, want %t", got, tc.probation)
			}
		})
	}
}

func TestAfterRepair_RunsEachTestOnceBeforeOtherJobs(t *testing.T) {
	f := newFixture(t, testTable("a")+testTable("b")+testTable("manual", "after_repair = false")+testTable("elsewhere", `nodes = "n2"`))
	f.setFaults("n1", portDown)
	waiting := f.submit("n1")
	f.advance(5 * time.Minute)
	f.MustApply(t, &state.AdvanceHealth{Nodes: []job.NodeID{f.node("n1").ID}})
	f.setFaults("n1")
	f.advance(0, "a n1 RUNNING")
	f.failOver()
	f.advance(0, "a n1 RUNNING")
	f.exit("n1", 0, "")
	f.advance(0, "b n1 RUNNING")
	f.wantState(waiting, job.Pending)
	f.exit("n1", health.SkipStatus, "")
	f.advance(0)
	f.wantState(waiting, job.Running)
	if got, want := f.history(), "raised updated cleared test-passed test-skipped"; got != want {
		t.Errorf("got history %q, want %q", got, want)
	}
}

func TestAfterRepair_WaitsForRunningJobs(t *testing.T) {
	f := newFixture(t, testTable("a"))
	running := f.submit("n1")
	f.advance(0)
	f.setFaults("n1", degradedGPU(0))
	f.setFaults("n1")
	f.advance(0)
	f.wantState(running, job.Running)
	f.wantOutOfService("n1")
	f.exit("n1", 0, "")
	f.advance(0, "a n1 RUNNING")
}

func TestAfterRepair_RepeatsTestThatMissedARepair(t *testing.T) {
	f := newFixture(t, testTable("a"))
	f.setFaults("n1", degradedGPU(0))
	f.setFaults("n1", degradedGPU(1))
	f.advance(0, "a n1 RUNNING")
	f.setFaults("n1")
	f.exit("n1", 0, "")
	f.advance(0, "a n1 RUNNING")
	f.exit("n1", 0, "")
	f.wantOutOfService()
}

func TestAfterRepair_AvoidsDrainedAndFaultyNodes(t *testing.T) {
	f := newFixture(t, testTable("a", `idle_time = "1h"`, `nodes = "n[1-2]"`))
	f.repair("n1", "n2")
	f.MustApply(t, &state.UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("cabling")})
	f.setFaults("n2", portDown)
	f.advance(0)
	f.advance(2 * time.Hour)
	resume := &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: "NodeName", Value: "n1"}, {Name: "State", Value: "RESUME"}}}
	if err := f.Call(t, 0, api.MethodUpdateNode, resume, &api.ChangeReply{}); err != nil {
		t.Fatal(err)
	}
	if got := f.node("n1").WithHealth().Reason; got != "testing after repair: a" {
		t.Errorf("the resumed node has the reason %q, want its pending test", got)
	}
	f.advance(0, "a n1 RUNNING")
}

func TestAfterRepair_RunsInReservation(t *testing.T) {
	f := newFixture(t, testTable("a", `user = "nobody"`))
	if _, err := f.Reserve(t, "create", "team", fmt.Sprint("StartTime=", f.Time.Unix()+1), "Duration=600", "Nodes=n1", "Users=alice"); err != nil {
		t.Fatal(err)
	}
	f.repair("n1")
	f.Time = f.Time.Add(time.Minute)
	f.advance(0, "a n1 RUNNING")
}

func TestAfterRepair_BoundsConcurrency(t *testing.T) {
	f := newFixture(t, "[health]\nmax_concurrent_tests = 2\n"+testTable("a"))
	f.repair("n1", "n2", "n3")
	f.advance(0, "a n1 RUNNING", "a n2 RUNNING")
	f.advance(0, "a n1 RUNNING", "a n2 RUNNING")
	f.exit("n1", 0, "")
	f.advance(0, "a n2 RUNNING", "a n3 RUNNING")
}

func TestAfterRepair_RetriesCancelledTestLater(t *testing.T) {
	f := newFixture(t, testTable("a"))
	f.repair("n1")
	f.advance(0, "a n1 RUNNING")
	f.MustApply(t, &state.Terminate{Targets: []state.Target{{Job: 1}}, FinalState: job.Cancelled})
	f.exit("n1", 0, "")
	f.advance(0)
	f.wantOutOfService("n1")
	f.advance(retryDelay, "a n1 RUNNING")
}

func TestAfterRepair_PairFailsOnlyWithSecondPartner(t *testing.T) {
	for status, want := range map[uint32][]string{0: nil, 1: {"n2"}} {
		f := newFixture(t, testTable("net", "pair = true"))
		f.repair("n2")
		f.advance(0, "net n2,n1 RUNNING")
		f.exit("n2", 1, "")
		f.advance(0, "net n2,n3 RUNNING")
		f.exit("n2", status, "")
		f.advance(0)
		f.wantOutOfService(want...)
	}
}

func TestAfterRepair_ReplacesPartnerThatFails(t *testing.T) {
	f := newFixture(t, testTable("net", "pair = true", `nodes = "n[1-3]"`))
	f.submit("n2")
	f.submit("n3")
	f.repair("n1")
	f.advance(0, "net n1,n2 PENDING")
	f.setFaults("n2", portDown)
	f.advance(0)
	f.advance(retryDelay, "net n1,n3 PENDING")
}

func TestOperatorOverridesTests(t *testing.T) {
	f := newFixture(t, testTable("a"))
	f.repair("n1", "n2")
	f.advance(0, "a n1 RUNNING", "a n2 RUNNING")
	f.exit("n1", 1, "")
	f.wantOutOfService("n1", "n2")
	f.MustApply(t, &state.ClearHealth{Names: []string{"n1", "n2"}})
	f.wantOutOfService()
}

func TestRemovingTestReleasesItsNodes(t *testing.T) {
	f := newFixture(t, testTable("a"))
	f.repair("n1", "n2")
	f.advance(0, "a n1 RUNNING", "a n2 RUNNING")
	f.exit("n1", 1, "")
	file, err := conf.Parse("second", []byte(nodesConfig))
	if err != nil {
		t.Fatal(err)
	}
	f.MustApply(t, &state.Configure{Cluster: file.Cluster})
	f.wantOutOfService()
	f.advance(0, "a n2 CANCELLED")
}

func TestDeletingTestedNodeKeepsStateHash(t *testing.T) {
	f := newFixture(t, testTable("a"))
	f.repair("n4")
	f.advance(0, "a n4 RUNNING")
	file, err := conf.Parse("second", []byte(strings.Replace(nodesConfig, "n[1-4]", "n[1-3]", 1)+testTable("a")))
	if err != nil {
		t.Fatal(err)
	}
	f.MustApply(t, &state.Configure{Cluster: file.Cluster, Force: true})
	f.advance(0)
	var saved bytes.Buffer
	if err := f.Snapshot().WriteSnapshot(&saved); err != nil {
		t.Fatal(err)
	}
	if err := state.New().Restore(&saved); err != nil {
		t.Errorf("restore a snapshot: %v", err)
	}
}

func TestIdle_FailureBlocksUntilPass(t *testing.T) {
	f := newFixture(t, testTable("a", `idle_time = "1h"`, `nodes = "n1"`, `minimum = "10 GB/s"`))
	f.advance(0)
	f.advance(59 * time.Minute)
	f.advance(time.Minute, "a n1 RUNNING")
	f.exit("n1", 0, "result: 9 GB/s")
	f.wantOutOfService("n1")
	waiting := f.submit("n1")
	f.advance(59 * time.Minute)
	f.advance(time.Minute, "a n1 RUNNING")
	f.exit("n1", 0, "result: 11 GB/s")
	f.advance(0)
	f.wantState(waiting, job.Running)
	if got, want := f.history(), "test-failed raised test-passed cleared"; got != want {
		t.Errorf("got history %q, want %q", got, want)
	}
}

func TestIdle_BreakerBoundsFailures(t *testing.T) {
	f := newFixture(t, testTable("a", `idle_time = "1h"`))
	f.advance(0)
	f.advance(time.Hour, "a n1 RUNNING", "a n2 RUNNING", "a n3 RUNNING", "a n4 RUNNING")
	for _, node := range []string{"n1", "n2", "n3", "n4"} {
		f.exit(node, 127, "not found")
	}
	f.wantOutOfService("n1", "n2", "n3")
}

func TestIdle_YieldsToOtherJobs(t *testing.T) {
	f := newFixture(t, testTable("a", `idle_time = "1h"`, `nodes = "n1"`))
	f.advance(0)
	f.advance(time.Hour, "a n1 RUNNING")
	f.submit("n2") // it starts at once
	f.advance(0, "a n1 RUNNING")
	waiting := f.submit("n1")
	f.advance(0, "a n1 PREEMPTED")
	f.exit("n1", 0, "")
	f.advance(0)
	f.wantState(waiting, job.Running)
	f.advance(2 * time.Hour)
	f.exit("n1", 0, "")
	f.advance(0)
	f.advance(59 * time.Minute)
	f.advance(time.Minute, "a n1 RUNNING")
	if got := f.history(); got != "" {
		t.Errorf("got history %q, want none for a preempted test", got)
	}
}

func TestIdle_IsolatesSlowNodeOfPair(t *testing.T) {
	f := newFixture(t, testTable("net", "pair = true", `idle_time = "1h"`))
	f.advance(0)
	f.advance(time.Hour, "net n1,n2 RUNNING", "net n3,n4 RUNNING")
	f.exit("n1", 1, "")
	f.exit("n3", 0, "")
	f.wantOutOfService()
	f.advance(0, "net n1,n3 RUNNING", "net n2,n4 RUNNING")
	f.exit("n1", 0, "")
	f.exit("n2", 1, "")
	f.advance(0)
	f.wantOutOfService("n2")
}

func TestApplicationErrors_TestTheNodeOnceAndKeepItInService(t *testing.T) {
	f := newFixture(t, testTable("a"))
	pageFault := health.Finding{Check: health.CheckXid, ErrorCode: 31, Device: "gpu0", GRES: "gpu", Indexes: []uint32{0}, Severity: health.SeverityApplication}
	for uid := uint32(1000); uid < 1003; uid++ {
		f.advance(time.Second)
		if _, err := f.Submit(t, uid, func(j *api.SubmitJob) {
			j.Request.Placement.Nodes = []string{"n1"}
			j.Request.GRES.PerNode = gres.Spec{{Name: "gpu", Count: 2}}
		}); err != nil {
			t.Fatal(err)
		}
		f.schedule()
		f.MustApply(t, &state.HealthReport{Node: "n1", Report: health.Report{Events: []health.Event{{Seq: uint64(uid), Finding: pageFault, Count: 1}}}})
		f.exit("n1", 1, "")
	}
	f.wantOutOfService()
	f.advance(time.Second, "a n1 RUNNING")
	f.exit("n1", 0, "")
	f.advance(time.Hour)
}
