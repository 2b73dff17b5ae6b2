package state

import (
	"slices"
	"testing"

	"muster/conf/settings"
	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

func TestJobLifecycle(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.wantState(id, job.Pending, job.ReasonNone)
	if got := slices.Collect(h.m.Snapshot().PendingJobs()); len(got) != 1 || got[0].ID != id {
		t.Fatalf("the queue holds %v", got)
	}
	h.start(id, "n1", "n2")
	r := h.m.Snapshot()
	if j := h.job(id); j.State != job.Running || j.Times.LimitEnd != j.Times.Start+600_000 {
		t.Errorf("started: %s, limit ends %d after the start", j.State, j.Times.LimitEnd-j.Times.Start)
	}
	if u := r.NodeUse(r.NodeByName("n2").ID); u == nil || u.Jobs != 1 || u.CPUs != 1 || !u.Cores.Has(0) || u.MemoryMB != 100 {
		t.Errorf("use of n2: %+v", u)
	}
	h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, Result: job.Result{ExitCode: 3}})
	j := h.job(id)
	if j.State != job.Failed || j.Reason != job.ReasonNonZeroExitCode || j.Flags&job.Completing == 0 || j.Attempt.Result.ExitCode != 3 {
		t.Fatalf("after the end: %+v", j)
	}
	if n := len(h.ends(id)); n != 0 {
		t.Errorf("%d records in the outbox before n2 is released", n)
	}
	h.must(&AttemptReport{Job: id, Node: "n2", Released: true})
	if !h.job(id).IsTerminal() || !slices.Equal(h.ends(id), []string{"FAILED"}) {
		t.Errorf("after release: %v, outbox %v", h.job(id), h.ends(id))
	}
	h.mustFail(Stale, &AttemptReport{Job: id, Node: "n2", Released: true})
	if r := h.m.Snapshot(); r.NodeUse(r.NodeByName("n1").ID) != nil || r.NodeUse(r.NodeByName("n2").ID) != nil {
		t.Error("nodes are still held")
	}
}

// The end state of an attempt follows from the node's report and from any termination request.
func TestEndStates(t *testing.T) {
	for name, c := range map[string]struct {
		report    AttemptReport
		terminate *Terminate
		state     job.State
		reason    job.Reason
		code      uint32
		signal    uint8
	}{
		"success":             {AttemptReport{}, nil, job.Completed, job.ReasonNone, 0, 0},
		"code":                {AttemptReport{Result: job.Result{ExitCode: 200}}, nil, job.Failed, job.ReasonNonZeroExitCode, 200, 0},
		"signal":              {AttemptReport{Result: job.Result{Signal: 9}}, nil, job.Failed, job.ReasonRaisedSignal, 0, 9},
		"out of memory":       {AttemptReport{OOM: true, Result: job.Result{ExitCode: 1}}, nil, job.OutOfMemory, job.ReasonOutOfMemory, 0, 125},
		"time limit, by node": {AttemptReport{TimedOut: true, Result: job.Result{Signal: 9}}, nil, job.Timeout, job.ReasonTimeLimit, 0, 9},
		"time limit, by controller": {AttemptReport{}, &Terminate{FinalState: job.Timeout, Reason: job.ReasonTimeLimit},
			job.Timeout, job.ReasonTimeLimit, 0, 0},
		"cancelled": {AttemptReport{Result: job.Result{Signal: 15}}, &Terminate{FinalState: job.Cancelled}, job.Cancelled, job.ReasonNone, 0, 15},
		"preempted": {AttemptReport{Result: job.Result{Signal: 15}}, &Terminate{FinalState: job.Preempted}, job.Preempted, job.ReasonNone, 0, 15},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t)
			id := h.submit(nil)
			h.start(id, "n1")
			if c.terminate != nil {
				c.terminate.Targets = []Target{{Job: id}}
				h.must(c.terminate)
				if j := h.job(id); j.State != c.state || j.Flags != job.Completing || j.Times.End == 0 || h.m.Snapshot().NodeUse(j.Alloc.Nodes[0].Node) == nil {
					t.Errorf("after the termination request: %+v", j) // should have ended but still hold its node
				}
			}
			c.report.Job = id
			c.report.Node = "n1"
			c.report.Ended = true
			c.report.Released = true
			h.must(&c.report)
			h.wantState(id, c.state, c.reason)
			if e := h.job(id).Attempt.Result; e.ExitCode != c.code || e.Signal != c.signal || e.UserCancelled != (c.state == job.Cancelled) {
				t.Errorf("ended with %+v, want code %d signal %d", e, c.code, c.signal)
			}
		})
	}
}

// A job is TIMEOUT as soon as its node starts to kill it, before the script has exited. Its steps
// either report their own end or are closed with the job.
func TestReport_TimeoutEndsJobImmediately(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	for range 2 {
		h.must(&StepCreate{Job: id, Step: stepOn(h, "n1", 0)})
	}
	h.must(&AttemptReport{Job: id, Node: "n1", TimedOut: true})
	if j := h.job(id); j.State != job.Timeout || j.Flags != job.Completing || j.Reason != job.ReasonTimeLimit {
		t.Errorf("after the limit: %+v", j)
	}
	h.must(&StepEnd{Job: id, Step: 0, Signal: 9, Usage: job.Usage{MaxRSSKB: 5}})
	if n := len(h.ends(id)); n != 0 {
		t.Errorf("%d records in the outbox before the node is released", n)
	}
	h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, TimedOut: true, Result: job.Result{Signal: 9, Usage: job.Usage{MaxRSSKB: 7}}})
	j := h.job(id)
	if !j.IsTerminal() || j.State != job.Timeout || j.Attempt.Result.Signal != 9 || j.Attempt.Result.Usage.MaxRSSKB != 7 {
		t.Errorf("after its end: %+v", j)
	}
	if s := j.Attempt.Steps; s[0].Signal != 9 || s[0].Usage.MaxRSSKB != 5 || s[1].State != job.Cancelled || s[1].Signal != 15 {
		t.Errorf("steps: %+v", s)
	}
}

func TestStart_RejectsInvalidAllocations(t *testing.T) {
	h := newHarness(t)
	first := h.submit(nil)
	gpu := h.startCmd(first, job.NoTask, 0, "n1")
	gpu.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Type: "a100", Count: 1, Index: bitset.Of(1)},
		{Name: "scratch", Count: 8}}
	gpu.Alloc.Licenses = []job.License{{Name: "lic", Count: 2}}
	h.must(gpu)
	h.must(&UpdateNodes{Names: []string{"n4"}, State: "DRAIN"})
	id := h.submit(nil)
	for name, f := range map[string]func(*Start){
		"core held":    func(s *Start) { s.Alloc.Nodes[0].Cores = bitset.Of(0) },
		"no such core": func(s *Start) { s.Alloc.Nodes[0].Cores = bitset.Of(4) },
		"no core":      func(s *Start) { s.Alloc.Nodes[0].Cores = nil },
		"CPUs":         func(s *Start) { s.Alloc.Nodes[0].CPUs = 4 },
		"memory":       func(s *Start) { s.Alloc.Nodes[0].MemoryMB = 7901 },
		"whole":        func(s *Start) { s.Alloc.Nodes[0].WholeNode = true },
		"device held": func(s *Start) {
			s.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Count: 1, Index: bitset.Of(1)}}
		},
		"no such device": func(s *Start) {
			s.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: "gpu", Count: 1, Index: bitset.Of(2)}}
		},
		"counted devices":                func(s *Start) { s.Alloc.Nodes[0].GRES = []job.GRESShare{{Name: "scratch", Count: 3}} },
		"licenses":                       func(s *Start) { s.Alloc.Licenses = []job.License{{Name: "lic", Count: 2}} },
		"unknown license":                func(s *Start) { s.Alloc.Licenses = []job.License{{Name: "other", Count: 1}} },
		"drained node":                   func(s *Start) { *s = *h.startCmd(id, job.NoTask, 1, "n4") },
		"node twice":                     func(s *Start) { *s = *h.startCmd(id, job.NoTask, 1, "n2", "n2") },
		"no node":                        func(s *Start) { s.Alloc.Nodes = nil },
		"no partition":                   func(s *Start) { s.Alloc.Partition = "x" },
		"no reservation":                 func(s *Start) { s.Alloc.Reservation = "x" },
		"task index for an ordinary job": func(s *Start) { s.Task = 3 },
		"job already running":            func(s *Start) { s.Job = first },
	} {
		s := h.startCmd(id, job.NoTask, 1, "n1")
		f(s)
		if res := h.do(s); res.Code != NoLongerFits {
			t.Errorf("%s: code %d %q", name, res.Code, res.Text)
		}
	}
	h.wantState(id, job.Pending, job.ReasonNone)
	h.must(h.startCmd(id, job.NoTask, 1, "n1"))
}

func TestTerminate_PendingJob(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.cancel(Target{Job: id})
	h.wantState(id, job.Cancelled, job.ReasonNone)
	if e := h.job(id).Attempt.Result; !e.UserCancelled || e.CancelledBy != 1000 {
		t.Errorf("cancelled by %+v", e)
	}
	if res := h.cancel(Target{Job: id}); res.Code != AlreadyDone {
		t.Errorf("second cancel: %+v", res)
	}
	if res := h.cancel(Target{Job: 999}); res.Code != NoSuchJob {
		t.Errorf("unknown job: %+v", res)
	}
	if n := h.ends(id); len(n) != 1 {
		t.Errorf("recorded %v", n)
	}
}

func TestHoldReleaseAndBegin(t *testing.T) {
	h := newHarness(t)
	id := h.submit(func(n *NewJob) { n.Hold = job.HeldByUser })
	h.wantState(id, job.Pending, job.ReasonJobHeldUser)
	h.mustFail(NoLongerFits, h.startCmd(id, job.NoTask, 0, "n1"))
	none := job.NotHeld
	h.must(&Update{Target: Target{Job: id}, Hold: &none})
	h.wantState(id, job.Pending, job.ReasonNone)
	if j := h.job(id); j.Priority == 0 || j.Times.Eligible == 0 {
		t.Errorf("released: priority %d, eligible %d", j.Priority, j.Times.Eligible)
	}
	late := h.submit(func(n *NewJob) { n.Request.Timing.Begin = h.now + 60_000 })
	h.wantState(late, job.Pending, job.ReasonBeginTime)
	h.mustFail(NoLongerFits, h.startCmd(late, job.NoTask, 0, "n1"))
	h.now += 60_000
	h.must(&Tick{})
	h.wantState(late, job.Pending, job.ReasonNone)
	h.start(late, "n1")
}

func TestRequeue(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	before := h.job(id).SLUID
	h.must(&Requeue{Targets: []Target{{Job: id}}})
	h.exit(id, 0)
	j := h.job(id)
	if j.State != job.Pending || j.Attempt.Number != 1 || j.Alloc != nil || j.SLUID <= before {
		t.Fatalf("requeued: %+v", j)
	}
	if got := h.ends(id); len(got) != 1 {
		t.Errorf("recorded %v, want one end", got)
	}
	h.start(id, "n1")
	h.mustFail(Stale, &AttemptReport{Job: id, Attempt: 0, Node: "n1", Ended: true, Released: true})
	h.exit(id, 0)
	h.must(&Requeue{Targets: []Target{{Job: id}}, Hold: job.HeldByUser})
	h.wantState(id, job.Pending, job.ReasonJobHeldUser)
	if j := h.job(id); j.Priority != 0 || j.Detail != "job requeued in held state" || j.Attempt.Number != 2 {
		t.Errorf("requeued and held: %+v", j)
	}
	no := h.submit(func(n *NewJob) { n.Request.Requeue = false })
	h.start(no, "n2")
	h.mustFail(NotRequeueable, &Requeue{Targets: []Target{{Job: no}}})
}

// A requeue can optionally delay the next start.
func TestRequeue_DelaysNextStart(t *testing.T) {
	h := newHarness(t)
	for _, c := range []struct{ begin, want job.Time }{
		{h.now + 121_000, h.now + 121_000},
		{0, 0},
	} {
		id := h.submit(nil)
		h.start(id, "n1")
		h.must(&Requeue{Targets: []Target{{Job: id}}, Begin: c.begin})
		h.exit(id, 0)
		if got := h.job(id).Begin(); got != c.want {
			t.Errorf("begin %d, want %d", got, c.want)
		}
		if c.want != 0 {
			h.wantState(id, job.Pending, job.ReasonBeginTime)
		}
	}
}

// Cancelling a job overrides a requeue that has not taken effect yet.
func TestTerminate_OverridesRequeue(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	h.must(&Requeue{Targets: []Target{{Job: id}}})
	h.cancel(Target{Job: id})
	h.exit(id, 0)
	h.wantState(id, job.Cancelled, job.ReasonNone)
	if !h.job(id).IsTerminal() {
		t.Error("cancelled job would still be requeued")
	}
}

func TestLaunchFailures(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	for i := range uint32(3) {
		h.start(id, "n1")
		h.must(&AttemptReport{Job: id, Attempt: i, Node: "n1", Failed: true, Released: true, Detail: "no script"})
	}
	h.wantState(id, job.Pending, job.ReasonJobLaunchFailure)
	if j := h.job(id); !j.Hold.IsHeld() || j.Detail != "launch failed requeued held" || j.Attempt.Number != 3 {
		t.Errorf("after three failures: %+v", j)
	}
	none := job.NotHeld
	h.must(&Update{Target: Target{Job: id}, Hold: &none})
	h.start(id, "n1")
	h.exit(id, 0)
	h.wantState(id, job.Completed, job.ReasonNone)
	if got := h.ends(id); len(got) != 4 {
		t.Errorf("recorded %v, want four ends", got)
	}
}

// Node faults are not the job's failures, but a job that meets one wherever it goes is held in the
// end.
func TestNodeFaults(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	for i := range uint32(maxNodeFaults) {
		h.wantState(id, job.Pending, job.ReasonNone)
		h.start(id, "n1")
		launched := i%2 == 0
		h.must(&AttemptReport{Job: id, Attempt: i, Node: "n1", NodeFault: true, Ended: launched, Failed: !launched, Released: true, Detail: "disk full"})
	}
	h.wantState(id, job.Pending, job.ReasonJobHoldMaxRequeue)
	none := job.NotHeld
	h.must(&Update{Target: Target{Job: id}, Hold: &none})
	h.start(id, "n1")
	h.must(&AttemptReport{Job: id, Attempt: maxNodeFaults, Node: "n1", NodeFault: true, Released: true})
	h.wantState(id, job.Pending, job.ReasonNone)

	once := h.submit(func(n *NewJob) { n.Request.Requeue = false })
	h.start(once, "n1")
	h.must(&AttemptReport{Job: once, Node: "n1", NodeFault: true, Ended: true, Released: true, Result: job.Result{Signal: 9}})
	h.wantState(once, job.NodeFail, job.ReasonNodeDown)
}

func TestNodeProblem_KeepsDrainReason(t *testing.T) {
	h := newHarness(t)
	reason := "disk is replaced"
	h.must(&UpdateNodes{Names: []string{"n1"}, State: "DRAIN", Reason: &reason})
	for _, problem := range []string{"/dev/shm is full", ""} {
		h.must(&NodeRegister{Name: "n1", BootID: h.node("n1").BootID, Problem: problem})
		if n := h.node("n1"); n.Reason != reason || (n.Flags&partition.NodeInvalidReg != 0) != (problem != "") {
			t.Errorf("with the problem %q: flags %v, reason %q", problem, n.Flags, n.Reason)
		}
	}
}

func TestPrologFailure_NoHold(t *testing.T) {
	h := newHarness(t)
	cluster := testCluster("n1", "n2", "n3", "n4")
	cluster.Policy.Requeueing.HoldOnPrologFail = false
	h.must(&Configure{Cluster: cluster})
	id := h.submit(nil)
	h.start(id, "n1")
	h.must(&AttemptReport{Job: id, Node: "n1", Failed: true, Released: true, DrainReason: "Prolog error"})
	if j := h.job(id); j.State != job.Pending || j.Hold.IsHeld() {
		t.Errorf("got state %v and hold %v, want a pending job that is not held", j.State, j.Hold)
	}
}

// Raising FirstJobID skips IDs, but lowering it never reuses them.
func TestFirstJobID(t *testing.T) {
	h := newHarness(t)
	for _, c := range []struct{ first, want job.ID }{{5000, 5000}, {5000, 5001}, {10, 5002}} {
		cluster := testCluster("n1", "n2", "n3", "n4")
		cluster.Limits.FirstJobID = c.first
		h.must(&Configure{Cluster: cluster})
		if got := h.submit(nil); got != c.want {
			t.Errorf("FirstJobID %d: got job %d, want %d", c.first, got, c.want)
		}
	}
}

// A prolog failure drains the node and holds the job immediately. A node that an administrator has
// already drained keeps its reason.
func TestPrologFailure(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	h.must(&AttemptReport{Job: id, Node: "n1", Failed: true, Released: true, Detail: "prolog failed", DrainReason: "Prolog error"})
	h.wantState(id, job.Pending, job.ReasonJobLaunchFailure)
	if j := h.job(id); !j.Hold.IsHeld() {
		t.Errorf("the job is not held: %+v", j)
	}
	n := h.node("n1")
	if n.Flags&partition.NodeDrain == 0 || n.Reason != "Prolog error" || n.ReasonBy != "root" {
		t.Errorf("the node is not drained: %v %q by %q", n.Flags, n.Reason, n.ReasonBy)
	}
	other := h.submit(nil)
	h.start(other, "n2")
	drain := "disk is replaced"
	h.must(&UpdateNodes{Names: []string{"n2"}, State: "DRAIN", Reason: &drain})
	h.must(&AttemptReport{Job: other, Node: "n2", Ended: true})
	h.must(&AttemptReport{Job: other, Node: "n2", Released: true, DrainReason: "Epilog error"})
	if n := h.node("n2"); n.Reason != drain {
		t.Errorf("the admin's reason became %q", n.Reason)
	}
}

func TestSuspend_ExtendsTimeLimit(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	end := h.job(id).Times.LimitEnd
	h.must(&Suspend{Targets: []Target{{Job: id}}})
	h.wantState(id, job.Suspended, job.ReasonNone)
	if n := len(slices.Collect(h.m.Snapshot().EndingBefore(end + 1))); n != 0 {
		t.Error("suspended job is listed by EndingBefore")
	}
	h.now += 99_000
	h.must(&Suspend{Targets: []Target{{Job: id}}, Resume: true})
	if got := h.job(id).Times.LimitEnd - end; got != 100_000 {
		t.Errorf("the limit moved by %d ms, want 100000", got)
	}
	limit := job.Minutes(20)
	h.must(&Update{Target: Target{Job: id}, Limit: &limit, ByOperator: true})
	if got := h.job(id).Times.LimitEnd - end; got != 700_000 {
		t.Errorf("after an update the limit moved by %d ms, want 700000", got)
	}
	h.mustFail(WrongState, &Suspend{Targets: []Target{{Job: id}}, Resume: true})
}

func TestApply_DeduplicatesRequests(t *testing.T) {
	h := newHarness(t)
	e := NewEnvelope(&Submit{Jobs: []NewJob{newJob()}}, h.actor, RequestID{7})
	e.FirstSent = h.now
	first := h.apply(e)[0]
	again := h.apply(e, e)
	for _, res := range again {
		if !res.Duplicate || !slices.Equal(res.Jobs, first.Jobs) {
			t.Errorf("a retry got %+v, want job %v again", res, first.Jobs)
		}
	}
	if n := h.m.Snapshot().JobCount(); n != 1 {
		t.Errorf("%d jobs, want 1", n)
	}
	h.now += 16 * 60_000
	if res := h.apply(e)[0]; res.Code != TooOld {
		t.Errorf("retry after 16 minutes: got %+v, want TooOld", res)
	}
	if n := h.m.Snapshot().results.Len(); n != 0 {
		t.Errorf("%d results are still stored after 16 minutes", n)
	}
}

func TestPurge_WaitsForLedger(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.cancel(Target{Job: id})
	if got := slices.Collect(h.m.Snapshot().FinishedBefore(h.now + 1)); len(got) != 1 {
		t.Fatalf("finished: %v", got)
	}
	if res := h.do(&Purge{Jobs: []job.ID{id}}); len(res.Skipped) != 1 || res.Skipped[0].Code != InUse {
		t.Errorf("purged before the ledger had it: %+v", res)
	}
	if h.m.Snapshot().BlobRefs(job.Hash{1}) != 1 {
		t.Error("the script's blob is not counted")
	}
	_, next := h.m.Snapshot().OutboxRange()
	h.must(&AckOutbox{Through: next - 1})
	h.must(&Purge{Jobs: []job.ID{id}})
	if h.m.Snapshot().Job(id) != nil || h.m.Snapshot().BlobRefs(job.Hash{1}) != 0 {
		t.Error("job or blob still in memory")
	}
	if next := h.submit(nil); next != id+1 {
		t.Errorf("the next job got id %d, want %d", next, id+1)
	}
}

func TestReservationsAndPartitions(t *testing.T) {
	h := newHarness(t)
	r := h.m.Snapshot()
	v := partition.Reservation{Name: "res", Start: h.now, End: h.now + 3600_000, Nodes: []job.NodeID{r.NodeByName("n1").ID}}
	h.must(&SetReservation{Create: true, Value: v})
	h.mustFail(Exists, &SetReservation{Create: true, Value: v})
	id := h.submit(nil)
	h.mustFail(NoLongerFits, h.startCmd(id, job.NoTask, 0, "n1"))
	in := h.startCmd(id, job.NoTask, 0, "n1")
	in.Alloc.Reservation = "res"
	h.must(in)
	h.must(&SetReservation{Delete: true, Value: partition.Reservation{Name: "res"}})
	h.mustFail(NoSuchReservation, &SetReservation{Delete: true, Value: partition.Reservation{Name: "res"}})
	p := *r.Partition("main")
	p.State = partition.PartitionDown
	h.must(&SetPartition{Value: p})
	h.mustFail(NoLongerFits, h.startCmd(h.submit(nil), job.NoTask, 0, "n2"))
}

func TestTerms_ApplyGPUDefaults(t *testing.T) {
	for name, tt := range map[string]struct {
		defaults job.GPUDefaults
		memory   job.Memory
		starts   bool
		wantMB   uint64
	}{
		"default":         {defaults: job.GPUDefaults{CPUs: 2, MemoryMB: 300}, wantMB: 600},
		"explicit":        {defaults: job.GPUDefaults{MemoryMB: 300}, memory: job.Memory{Per: job.MemoryPerGPU, MB: 20}, wantMB: 40},
		"largest share":   {wantMB: 8000},
		"allocated share": {starts: true, wantMB: 100},
	} {
		h := newHarness(t)
		h.reconfigure(func(c *settings.Cluster) {
			c.Policy.GPUDefaults = tt.defaults
			c.Policy.SharePerGPU = true
		})
		id := h.submit(func(n *NewJob) {
			n.Request.Memory = tt.memory
			n.Request.GRES = job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 2}}, MaxShare: job.GPUDefaults{MemoryMB: 4000}}
		})
		if tt.starts {
			h.start(id, "n1")
		}
		h.cancel(Target{Job: id})
		wantEqual(t, name, h.m.Snapshot().Terms(h.job(id)).Requested.MemoryMB, tt.wantMB)
	}
}

func TestTerms_CountLicensesAndTheGPUsOfSpares(t *testing.T) {
	for text, want := range map[string][]job.License{
		"lic:2;lic=3,": {{Name: "lic", Count: 5}},
		"lic,cad:2":    {{Name: "lic", Count: 1}, {Name: "cad", Count: 2}},
		"lic|cad,lic":  nil,
		"lic:x":        nil,
		":1":           nil,
	} {
		h := newHarness(t)
		id := h.submit(func(n *NewJob) {
			n.Request.Licenses = text
			n.Request.Size = job.Size{MinNodes: 2, MaxNodes: 2, NodeCounts: []uint32{2}}
			n.Request.GRES.PerJob = gres.Spec{{Name: "gpu", Count: 4}}
			n.Request.Recovery.SpareNodes = 1
		})
		h.cancel(Target{Job: id})
		requested := h.m.Snapshot().Terms(h.job(id)).Requested
		wantEqual(t, text, requested.Licenses, want)
		wantEqual(t, "GPUs", requested.GRES.Count("gpu"), 6)
	}
}

func TestTerms_KeepTheTariffOfTheStart(t *testing.T) {
	h := newHarness(t)
	var ids []job.ID
	for i, price := range []uint64{5, 7, 7, 9} {
		h.reconfigure(func(c *settings.Cluster) {
			c.Pricing = settings.Pricing{Currency: "EUR", Prices: []partition.Price{{TRES: "cpu", Millionths: price}}}
		})
		ids = append(ids, h.submit(nil))
		h.must(h.startCmd(ids[i], job.NoTask, i, "n1"))
	}
	for i, want := range []uint32{0, 1, 1, 2} {
		h.exit(ids[i], 0)
		wantEqual(t, "tariff", h.m.Snapshot().Terms(h.job(ids[i])).Tariff, want)
	}
}

func TestUpdate_OnlyOperatorsFavorARunningJob(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	for _, c := range []*Update{{Limit: new(job.Minutes(11))}, {Priority: new(uint32(77))}} {
		c.Target.Job = id
		h.mustSkip(Denied, c)
		c.ByOperator = true
		h.must(c)
	}
	wantEqual(t, "limit", h.job(id).Times.Limit, 11)
	wantEqual(t, "priority of the allocation", h.job(id).Alloc.Priority, 77)
}

func TestApply_RejectsMalformedCommands(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1")
	withPartition := func(name, nodes string) *Configure {
		c := testCluster("n1", "n2", "n3", "n4")
		c.Partitions[1] = partition.Partition{Name: name, NodeList: nodes}
		return &Configure{Cluster: c}
	}
	for _, c := range []Command{
		&Configure{}, &Configure{Cluster: testCluster("n1", "n1")}, withPartition("main", "ALL"), withPartition("other", "n[1"),
		&Submit{}, &SetPartition{Create: true}, &SetReservation{Create: true}, &StepCreate{Job: id},
		&Reshape{Change: job.Reshape{Job: id, Op: job.AddSpare}}, &Reshape{Change: job.Reshape{Job: id, Op: 99}},
		&ChangeService{Name: "web", Create: true},
	} {
		h.mustFail(Invalid, c)
	}
	h.mustFail(NoSuchNode, &Reboot{Names: []string{"unknown"}})
	h.mustFail(AlreadyDone, &SetStepLimit{Job: id, Attempt: 1})
	h.mustSkip(Invalid, &Terminate{Targets: []Target{{Job: id}}, FinalState: job.Completed})
}
