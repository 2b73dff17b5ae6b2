package replicas

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/internal/bitset"
	"muster/internal/version"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
)

// world runs the decisions against the real state machine, a second at a time. A replica's name says how it behaves:
// "broken" never becomes ready, "crash" exits at once, and any other is ready after the startup time.
type world struct {
	*handlertest.Core
	t        *testing.T
	gateways Gateways
	since    job.Time
	low      lull

	slots   int                 // how many replicas the cluster can run
	reasons []job.PendingReason // of the others
	limit   job.Minutes
	startup time.Duration
	open    uint32 // requests on each routed replica
	wanted  bool   // the gateway has requests other than probes
	stuck   bool   // those on retired replicas never finish

	leastReady, mostJobs int
}

// newWorld returns a service whose minimum of replicas is ready and stable.
func newWorld(t *testing.T, least, most uint32, edits ...func(*world)) *world {
	w := &world{Core: handlertest.New(t), t: t, slots: 8, limit: 600, startup: 3 * time.Second}
	w.reasons = []job.PendingReason{{Reason: job.ReasonResources}}
	for _, edit := range edits {
		edit(w)
	}
	w.MustApply(t, &state.RaiseVersion{To: version.Newest})
	w.since = w.Time
	w.change(state.ChangeService{Create: true, Template: template("good"), Scale: &state.Scale{Min: least, Max: most, Target: 4}})
	w.run(w.startup + 2*time.Second)
	w.leastReady = len(w.ready())
	if w.leastReady != int(least) {
		t.Fatalf("%d replicas are ready, want %d", w.leastReady, least)
	}
	return w
}

func template(behavior string) *state.Template {
	return &state.Template{Owner: job.Owner{UID: 1000, User: "alice"}, StartupTimeoutMS: 60_000,
		Request: job.Request{Name: behavior, Partitions: []string{"debug"}, Requeue: true}}
}

func (w *world) change(c state.ChangeService) {
	c.UID = 1000
	c.Name = "llm"
	w.MustApply(w.t, &c)
}

func (w *world) service() *state.Service { return w.Snapshot().Service(1) }

func (w *world) jobs() []*job.Job { return w.Snapshot().Replicas(w.service()) }

func (w *world) ready() []*job.Job {
	return slices.DeleteFunc(w.jobs(), func(j *job.Job) bool { return !j.IsRoutable() })
}

func (w *world) run(d time.Duration) {
	for end := w.Time.Add(d); w.Time < end; {
		w.Time += 1000
		w.MustApply(w.t, &state.Tick{})
		w.reconcile()
		w.runJobs()
		w.leastReady = min(w.leastReady, len(w.ready()))
		w.mostJobs = max(w.mostJobs, len(w.jobs()))
	}
}

func (w *world) reconcile() {
	report := &api.LoadReport{Gateway: "g"}
	if w.wanted {
		report.Wanted = []string{w.service().Label()}
	}
	for _, j := range w.jobs() {
		if j.IsRoutable() || w.stuck && j.IsReady() {
			report.Replicas = append(report.Replicas, api.ReplicaLoad{Job: j.ID, Open: w.open, IsRouted: j.IsRoutable()})
		}
	}
	if err := w.gateways.Record(report, w.Time); err != nil {
		w.t.Fatal(err)
	}
	v := w.service()
	l := w.gateways.load(w.since, w.Time)
	var desired uint32
	desired, w.low = scale(w.Snapshot(), v, l, w.low, w.Time)
	p := decide(newCluster(w.Snapshot(), func(job.ID) []job.PendingReason { return w.reasons }), v, desired, l, w.Time)
	w.MustApply(w.t, &p.update)
	for i, revision := range p.submit {
		t := v.Template(revision)
		w.MustApply(w.t, &state.AddReplica{Service: v.ID, Version: v.Version + uint64(i), Revision: revision, Job: &state.NewJob{Owner: t.Owner, Request: t.Request}})
	}
}

func (w *world) runJobs() {
	for _, j := range w.jobs() {
		switch {
		case j.State == job.Pending:
			w.start(j)
		case j.IsTerminal():
		case j.State == job.Running && j.Times.LimitEnd <= w.Time:
			w.t.Fatalf("job %d has run into its time limit", j.ID)
		case j.State.HasEnded() || j.Request.Name == "crash":
			w.exit(j)
		case j.CurrentListener() == nil && j.Request.Name != "broken" && w.Time.Sub(j.Times.Start) >= w.startup:
			w.probe(j, true)
		}
	}
}

func (w *world) start(j *job.Job) {
	if w.Snapshot().AllocatedCount() >= w.slots {
		return
	}
	for n := range w.Snapshot().Nodes() {
		for core := range 8 {
			if use := w.Snapshot().NodeUse(n.ID); n.Available() && (use == nil || !use.Cores.Has(core)) {
				share := job.Share{Node: n.ID, Name: n.Name, CPUs: 1, Tasks: 1, MemoryMB: 10, Cores: bitset.Of(core)}
				alloc := job.Allocation{Partition: "debug", BatchNode: n.ID, CPUs: 1, MemoryMB: 10, Nodes: []job.Share{share}}
				w.MustApply(w.t, &state.Start{Job: j.ID, Task: job.NoTask, Alloc: alloc, Limit: w.limit})
				return
			}
		}
	}
}

func (w *world) exit(j *job.Job) {
	w.MustApply(w.t, &state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: j.Alloc.Nodes[0].Name, Ended: true, Released: true, At: w.Time, Result: job.Result{ExitCode: 3}})
}

func (w *world) probe(j *job.Job, isReady bool) {
	w.MustApply(w.t, &state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: j.Alloc.Nodes[0].Name, Listener: &job.Listener{Port: 1, IsReady: isReady}})
}

// wantReady checks the names of the routed replicas, and the fewest that there have been.
func (w *world) wantReady(names string, least int) {
	w.t.Helper()
	var got, all []string
	for _, j := range w.ready() {
		got = append(got, j.Request.Name)
	}
	for _, j := range w.jobs() {
		all = append(all, fmt.Sprint(j.ID, " ", j.Request.Name, " ", j.Readiness()))
	}
	if strings.Join(got, " ") != names || w.leastReady != least {
		w.t.Fatalf("ready: %q and at least %d, want %q and %d; jobs: %q", got, w.leastReady, names, least, all)
	}
}

func (w *world) wantSubmitted(n job.ID) {
	w.t.Helper()
	if got := w.Snapshot().NextJobID() - 1; got != n {
		w.t.Fatalf("%d replicas were submitted, want %d", got, n)
	}
}

func TestHealthyServiceIsLeftAlone(t *testing.T) {
	w := newWorld(t, 2, 2)
	w.run(time.Hour)
	w.wantReady("good good", 2)
	w.wantSubmitted(2)
}

func TestUpdate_ReplacesReplicasInTurn(t *testing.T) {
	w := newWorld(t, 4, 4)
	w.run(gatewayTimeout)
	w.change(state.ChangeService{Template: template("new")})
	w.run(time.Minute)
	w.wantReady("new new new new", 4)
	w.wantSubmitted(8)
	if w.mostJobs > 6 || len(w.jobs()) != 4 {
		t.Errorf("%d jobs existed at once and %d are left, want at most 6 and 4", w.mostJobs, len(w.jobs()))
	}
}

func TestUpdate_ThatNeverWorksLeavesOldTemplateServing(t *testing.T) {
	for _, behavior := range []string{"broken", "crash"} {
		w := newWorld(t, 2, 2)
		w.change(state.ChangeService{Template: template(behavior)})
		w.run(10 * time.Minute)
		w.change(state.ChangeService{Template: template(behavior)}) // a second attempt must not displace the working template
		w.run(5 * time.Minute)
		w.wantReady("good good", 2)
		w.exit(w.ready()[0])
		w.run(10 * time.Second)
		w.wantReady("good good", 1)
		w.change(state.ChangeService{Template: template("new")})
		w.run(time.Minute)
		w.wantReady("new new", 1)
	}
}

func TestUpdate_WithoutCapacity(t *testing.T) {
	for _, c := range []struct {
		replicas       uint32
		behavior, want string
		least          int
	}{
		{3, "new", "new new new", 2},
		{2, "broken", "good good", 1},
		{1, "new", "good", 1},
	} {
		w := newWorld(t, c.replicas, c.replicas, func(w *world) { w.slots = int(c.replicas) })
		w.change(state.ChangeService{Template: template(c.behavior)})
		w.run(10 * time.Minute)
		w.wantReady(c.want, c.least)
	}
}

func TestUpdate_MakesRoomOnlyIfThatCanStartTheSuccessor(t *testing.T) {
	for _, c := range []struct {
		reasons   []job.Reason
		partition string
		wantsRoom bool
	}{
		{[]job.Reason{job.ReasonQOSMaxGRESPerUser}, "debug", true},
		{[]job.Reason{job.ReasonAssocMaxJobsLimit, job.ReasonResources}, "debug", true},
		{[]job.Reason{job.ReasonResources}, "other", false},
		{[]job.Reason{job.ReasonPartitionDown}, "debug", false},
		{[]job.Reason{job.ReasonPriority}, "debug", false},
		{[]job.Reason{job.ReasonResources, job.ReasonReqNodeNotAvail}, "debug", false},
		{[]job.Reason{job.ReasonAssocGrpGRESMinutes}, "debug", false},
		{nil, "debug", false},
	} {
		w := newWorld(t, 2, 2, func(w *world) { w.slots = 2 })
		w.reasons = nil
		for _, r := range c.reasons {
			w.reasons = append(w.reasons, job.PendingReason{Reason: r})
		}
		next := template("new")
		next.Request.Partitions = []string{c.partition}
		w.change(state.ChangeService{Template: next})
		w.run(2 * capacityWait)
		if madeRoom := w.leastReady < 2; madeRoom != c.wantsRoom {
			t.Errorf("%+v: at least %d replicas were ready", c, w.leastReady)
		}
	}
}

func TestAllowance_IsSharedByTheServicesOfOneUser(t *testing.T) {
	a := allowance{}
	due := make([]uint32, maxOwnerSubmissions-1)
	got := []int{len(a.take(1000, due)), len(a.take(1000, due)), len(a.take(1000, due)), len(a.take(1001, due))}
	if want := []int{len(due), 1, 0, len(due)}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestDrain_WaitsForSuccessor(t *testing.T) {
	w := newWorld(t, 2, 2, func(w *world) { w.slots = 2 })
	w.MustApply(t, &state.UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: new("repair")})
	w.run(5 * time.Minute)
	w.wantReady("good good", 2)
	w.slots = 3
	w.run(time.Minute)
	w.wantReady("good good", 2)
	w.wantSubmitted(4)
	for _, j := range w.jobs() {
		if j.Alloc.Nodes[0].Name != "n2" {
			t.Errorf("job %d is still on the drained node", j.ID)
		}
	}
}

func TestTimeLimit_SuccessorIsReadyInTime(t *testing.T) {
	for _, c := range []struct {
		limit   job.Minutes
		startup time.Duration
	}{{1, 2 * time.Second}, {1, 20 * time.Second}, {2, 45 * time.Second}, {30, 50 * time.Second}} {
		w := newWorld(t, 2, 2, func(w *world) {
			w.limit = c.limit
			w.startup = c.startup
		})
		w.run(4 * c.limit.Duration())
		if submitted := w.Snapshot().NextJobID() - 1; w.leastReady != 2 || submitted > 2*(3*4+2) {
			t.Errorf("%+v: at least %d were ready and %d submitted", c, w.leastReady, submitted)
		}
	}
}

func TestScaleDown_KeepsReplicaThatStartedFirst(t *testing.T) {
	w := newWorld(t, 1, 1, func(w *world) { w.limit = 60 })
	w.run(time.Minute)
	w.startup = 50 * time.Second
	for _, n := range []uint32{2, 3, 2} {
		w.change(state.ChangeService{Scale: &state.Scale{Min: n, Max: n, Target: 4}})
		w.run(10 * time.Second)
	}
	if older, newer := w.Snapshot().Job(2), w.Snapshot().Job(3); older.RetiredAt != 0 || newer.RetiredAt == 0 {
		t.Errorf("jobs 2 and 3 were retired at %d and %d, want only job 3", older.RetiredAt, newer.RetiredAt)
	}
}

func TestTimeLimit_KeepsSuccessorThatIsReadyEarly(t *testing.T) {
	w := newWorld(t, 1, 1, func(w *world) { w.limit = 30 })
	w.run(10 * time.Minute)
	w.startup = 50 * time.Second
	w.change(state.ChangeService{Scale: &state.Scale{Min: 2, Max: 2, Target: 4}})
	w.run(time.Minute)
	w.startup = 3 * time.Second
	w.run(15 * time.Minute)
	w.wantReady("good good", 1)
	w.wantSubmitted(3)
}

func TestTimeLimit_WithoutCapacityRetiresBeforeTheEnd(t *testing.T) {
	w := newWorld(t, 1, 1, func(w *world) {
		w.limit = 1
		w.slots = 1
	})
	w.run(65 * time.Second) // fails if a replica times out
	w.wantReady("good", 0)
}

func TestRejectedReplica_AvoidsThatNode(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.change(state.ChangeService{Scale: &state.Scale{Min: 2, Max: 2, Target: 1}})
	w.run(time.Second)
	w.MustApply(t, &state.AttemptReport{Job: 2, Node: "n1", Failed: true, NodeFault: true, Rejected: true, Released: true, At: w.Time})
	w.reconcile()
	if j := w.Snapshot().Job(2); j.State != job.Pending || j.RetiredAt != 0 || !slices.Equal(j.AvoidedNodes(), []string{"n1"}) {
		t.Fatalf("the rejected replica is %s, and avoids %q", j.Readiness(), j.AvoidedNodes())
	}
	w.run(time.Minute)
	w.wantReady("good good", 1)
	w.wantSubmitted(2)
}

func TestCrashLoop_BacksOff(t *testing.T) {
	w := newWorld(t, 2, 2)
	w.change(state.ChangeService{Template: template("crash")})
	for range 20 {
		w.run(time.Minute)
		w.since = w.Time // a new leader
	}
	status := w.service().Current.Status
	if submitted := w.Snapshot().NextJobID() - 1; submitted > 14 || status.Failures < 9 || !strings.Contains(status.Problem(), "exited with status 3") {
		t.Errorf("%d replicas in 20 minutes, with status %+v", submitted, status)
	}
}

func TestFailures_CountOncePerRoundAndAreForgotten(t *testing.T) {
	w := newWorld(t, 3, 3)
	for _, j := range w.ready() {
		w.exit(j)
		w.run(time.Second)
	}
	if got := w.service().Current.Status.Failures; got != 1 {
		t.Errorf("%d failures, want 1", got)
	}
	w.run(time.Minute)
	if got := w.service().Current.Status.Problem(); got != "" {
		t.Errorf("a stable service has the problem %q", got)
	}
}

func TestUnreadyReplica_IsReplacedOnlyAfterAWhile(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.probe(w.jobs()[0], false)
	w.run(unreadyTimeout - 5*time.Second)
	w.probe(w.jobs()[0], true)
	w.run(time.Minute)
	w.wantSubmitted(1)
	w.probe(w.jobs()[0], false)
	w.run(unreadyTimeout + 10*time.Second)
	w.wantReady("good", 0)
	w.wantSubmitted(2)
}

func TestStartupTimeout_ExcludesTheQueue(t *testing.T) {
	w := newWorld(t, 1, 1, func(w *world) { w.slots = 1 })
	w.change(state.ChangeService{Scale: &state.Scale{Min: 2, Max: 2, Target: 1}})
	w.run(10 * time.Minute)
	w.slots = 2
	w.run(10 * time.Second)
	w.wantReady("good good", 1)
	w.wantSubmitted(2)
}

func TestPreemptedReplica_IsRetiredAndReplaced(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.MustApply(t, &state.Terminate{Targets: []state.Target{{Job: 1}}, FinalState: job.Preempted, Then: job.ActionRequeue, Grace: 60})
	if w.Snapshot().Job(1).IsRoutable() {
		t.Error("a preempted replica is still routed")
	}
	w.run(30 * time.Second)
	if j := w.Snapshot().Job(1); j.Attempt.Cancel == nil || j.Attempt.Cancel.FinalState != job.Preempted {
		t.Errorf("the preemption was overridden: %+v", j.Attempt.Cancel)
	}
	w.exit(w.Snapshot().Job(1))
	if got := w.Snapshot().Job(1).State; got != job.Preempted {
		t.Errorf("job 1 is %s, want PREEMPTED and no further attempt", got)
	}
	w.run(5 * time.Second)
	w.wantReady("good", 0)
	if !w.Snapshot().Job(1).IsTerminal() || w.service().Current.Status.Failures != 0 {
		t.Errorf("job 1 is %s, with status %+v", w.Snapshot().Job(1).State, w.service().Current.Status)
	}
}

func TestRetiredReplica_WaitsForOpenRequestsUpToABound(t *testing.T) {
	w := newWorld(t, 1, 1, func(w *world) {
		w.open = 1
		w.stuck = true
	})
	w.change(state.ChangeService{Template: template("new")})
	w.run(drainTimeout - time.Minute)
	if j := w.Snapshot().Job(1); j.State != job.Running || j.RetiredAt == 0 {
		t.Fatalf("job 1 is %s and %s", j.State, j.Readiness())
	}
	w.run(2 * time.Minute)
	if got := w.Snapshot().Job(1).State; got != job.Cancelled {
		t.Errorf("job 1 is %s", got)
	}
}

func TestLoad_IsDrained(t *testing.T) {
	const retired = job.Time(100_000)
	const now = retired + 5000
	for _, c := range []struct {
		name      string
		since, at job.Time
		use       api.ReplicaLoad
		want      bool
	}{
		{"unused", 1, now, api.ReplicaLoad{Job: 1, Peak: 3}, true},
		{"still routed", 1, now, api.ReplicaLoad{Job: 1, IsRouted: true}, false},
		{"open request", 1, now, api.ReplicaLoad{Job: 1, Open: 1}, false},
		{"report from before the retirement", 1, retired - 1, api.ReplicaLoad{}, false},
		{"silent gateway", 1, now.Add(-gatewayTimeout) - 1, api.ReplicaLoad{Job: 1, Open: 1}, true},
		{"new leader", now - 1000, now, api.ReplicaLoad{}, false},
	} {
		var g Gateways
		_ = g.Record(&api.LoadReport{Gateway: "idle"}, now)
		_ = g.Record(&api.LoadReport{Gateway: "other", Replicas: []api.ReplicaLoad{c.use}}, c.at)
		if got := g.load(c.since, now).isDrained(&job.Job{ID: 1, RetiredAt: retired}); got != c.want {
			t.Errorf("%s: got %t", c.name, got)
		}
	}
}

func TestScaling_IsFastUpAndSlowDown(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.open = 100
	w.run(6 * time.Second)
	w.wantReady("good good good", 1)
	for i, j := range w.jobs() {
		if j.IsSurplus != (i > 0) {
			t.Errorf("replica %d: IsSurplus is %t", i, j.IsSurplus)
		}
	}
	w.open = 0
	w.run(minScaleDownDelay - 5*time.Second)
	w.open = 4 // a burst starts the wait anew
	w.run(time.Second)
	w.open = 0
	w.run(minScaleDownDelay - 5*time.Second)
	w.wantReady("good good good", 1)
	w.run(10 * time.Second)
	w.wantReady("good", 1)
	w.wantSubmitted(3)
}

func TestScaling_HoldsWithoutReports(t *testing.T) {
	v := &state.Service{Desired: 3, Scale: state.Scale{Min: 1, Max: 3, Target: 1}}
	if got, _ := scale(nil, v, &load{isComplete: true}, lull{since: 1, peak: 1}, 1e9); got != 3 {
		t.Errorf("scaled to %d", got)
	}
}

func TestSurplus_PassesOnWhenANeededReplicaEnds(t *testing.T) {
	w := newWorld(t, 1, 2)
	w.open = 8
	w.run(6 * time.Second)
	w.exit(w.jobs()[0])
	w.run(time.Second)
	if w.Snapshot().Job(2).IsSurplus {
		t.Error("the only replica is surplus")
	}
}

// silence marks the node of the first replica as not responding.
func (w *world) silence() job.NodeID {
	node := w.jobs()[0].Alloc.BatchNode
	w.MustApply(w.t, &state.NodeUnresponsive{Nodes: []job.NodeID{node}, SilentMS: []uint64{4000}})
	return node
}

func TestSilentNode_ReplicasGetSuccessors(t *testing.T) {
	w := newWorld(t, 2, 2)
	silent := w.silence()
	if got := w.Snapshot().WhyNoReplica(w.service()); !strings.Contains(got, "does not respond") {
		t.Errorf("the service has no replica because %q", got)
	}
	w.run(20 * time.Second)
	for _, j := range w.ready() {
		if j.Alloc.BatchNode == silent {
			t.Errorf("job %d is still in use", j.ID)
		}
	}
	w.wantReady("good good", 2)
}

func TestSilentNode_BriefSilenceReplacesNothing(t *testing.T) {
	for _, isRestart := range []bool{false, true} {
		w := newWorld(t, 2, 2)
		silence := 10 * time.Second
		if n := w.Snapshot().Node(w.jobs()[0].Alloc.BatchNode); isRestart {
			w.MustApply(t, &state.AnnounceAbsence{Node: n.Name, BootID: n.BootID, Seconds: 300})
			silence = 45 * time.Second
		}
		node := w.silence()
		w.run(silence)
		w.MustApply(t, &state.NodeUnresponsive{Nodes: []job.NodeID{node}, Responding: true})
		w.run(time.Minute)
		w.wantSubmitted(2)
	}
}

func TestSilentNode_KeepsReplicasWithoutRoomForSuccessors(t *testing.T) {
	w := newWorld(t, 2, 2, func(w *world) { w.slots = 2 })
	node := w.silence()
	w.run(2 * time.Minute)
	w.MustApply(t, &state.NodeUnresponsive{Nodes: []job.NodeID{node}, Responding: true})
	w.run(5 * time.Second)
	if jobs := w.jobs(); len(jobs) != 2 || jobs[0].ID != 1 || jobs[1].ID != 2 {
		t.Errorf("%d replicas remain, want the first two", len(jobs))
	}
}

func TestSilentNode_KeepsReplicasWhileOtherNodesAreReturning(t *testing.T) {
	w := newWorld(t, 2, 2)
	last := w.jobs()[0].Alloc.BatchNode
	var others []job.NodeID
	for n := range w.Snapshot().Nodes() {
		if n.ID != last {
			others = append(others, n.ID)
		}
	}
	w.MustApply(t, &state.NodeUnresponsive{Nodes: append(others, last)})
	w.run(40 * time.Second)
	w.MustApply(t, &state.NodeUnresponsive{Nodes: others, Responding: true})
	w.startup = 0 // the successors are ready before the next decision
	w.runJobs()
	w.runJobs()
	w.run(10 * time.Second)
	w.MustApply(t, &state.NodeUnresponsive{Nodes: []job.NodeID{last}, Responding: true})
	w.run(5 * time.Second)
	if jobs := w.ready(); len(jobs) != 2 || jobs[0].ID != 1 || jobs[1].ID != 2 {
		t.Errorf("%d replicas are ready, want the first two", len(jobs))
	}
}
