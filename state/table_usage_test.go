package state

import (
	"bytes"
	"math"
	"reflect"
	"strings"
	"testing"

	"muster/accounting"
	"muster/health"
	"muster/job"

	"pgregory.net/rapid"
)

// newUsageHarness is like newAccountingHarness but enforces no limits and decays usage with the
// given half-life.
func newUsageHarness(t tester, halfLife uint32, q accounting.QOS) *harness {
	h := newHarness(t)
	c := testCluster("n1", "n2", "n3", "n4")
	c.Policy.Priority.HalfLife = halfLife
	h.must(&Configure{Cluster: c})
	q.Name = "q"
	h.must(h.registryUpdate(
		accounting.Change{QOS: &q}, accounting.Change{Account: &accounting.Account{Name: "acct"}},
		accounting.Change{Assoc: &accounting.Association{Account: "acct", Parent: "root", Shares: 1}},
		accounting.Change{User: &accounting.User{Name: "user", DefaultAccount: "acct"}},
		accounting.Change{Assoc: &accounting.Association{Account: "acct", User: "user", Shares: 1}},
	))
	return h
}

func (h *harness) assocUsage() uint64 {
	return h.m.Snapshot().Usage("acct", "user", "", "").Raw.Seconds()
}
func (h *harness) qosUsage() uint64 { return h.m.Snapshot().Usage("", "", "", "q").Raw.Seconds() }
func (h *harness) wait(ms int64)    { h.now += job.Time(ms) }

// run starts a one-CPU job with the given billing value and returns its ID.
func (h *harness) run(node string, billing uint64) job.ID {
	id := h.submit(withQOS)
	start := h.startCmd(id, job.NoTask, 0, node)
	start.Alloc.Billing = billing
	h.must(start)
	return id
}

// exitAfter advances the clock by ms milliseconds and then ends the job.
func (h *harness) exitAfter(id job.ID, ms int64) {
	h.wait(ms)
	h.exit(id, 0)
}

// elapsed returns the run time of a job's last attempt in whole seconds, as sacct shows it.
func elapsed(j *job.Job) uint64 { return uint64(j.Times.End.Unix() - j.Times.Start.Unix()) }

// A job is charged exactly its run time, regardless of when DecayUsage runs.
func TestUsage_EqualsRunTime(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	id := h.run("n1", 3)
	h.wait(10_500)
	h.must(&DecayUsage{})
	if r := h.m.Snapshot(); h.assocUsage() != 3*uint64(r.UsageAt().Unix()-h.job(id).Times.Start.Unix()) {
		t.Errorf("usage of a running job = %d", h.assocUsage())
	}
	h.wait(7_300)
	h.must(&DecayUsage{})
	h.wait(900)
	h.exit(id, 0)
	want := 3 * elapsed(h.job(id))
	if h.assocUsage() != want || h.qosUsage() != want {
		t.Errorf("association usage = %d, QOS usage = %d, want %d", h.assocUsage(), h.qosUsage(), want)
	}
	h.wait(50_000)
	h.must(&DecayUsage{})
	if h.assocUsage() != want {
		t.Errorf("a job is charged after its end: %d", h.assocUsage())
	}
	u := h.m.Snapshot().Usage("acct", "user", "", "")
	if u.Get("cpu").Seconds() != elapsed(h.job(id)) || u.Get("mem").Seconds() != 100*elapsed(h.job(id)) || u.Wall.Seconds() != elapsed(h.job(id)) {
		t.Errorf("usage by TRES = %+v", u)
	}
}

// If an end is reported late, usage that was charged beyond the end time is refunded.
func TestUsage_RefundsLateEnd(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	id := h.run("n1", 2)
	h.wait(5000)
	end := h.now
	h.wait(60_000)
	h.must(&DecayUsage{})
	h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, At: end})
	if want := 2 * elapsed(h.job(id)); h.assocUsage() != want || elapsed(h.job(id)) > 10 {
		t.Errorf("got %d, want %d", h.assocUsage(), want)
	}
}

// Every attempt of a requeued job is charged.
func TestUsage_ChargesAllAttempts(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	id := h.run("n1", 1)
	h.wait(9000)
	h.must(&Requeue{Targets: []Target{{Job: id}}})
	h.must(&AttemptReport{Job: id, Node: "n1", Ended: true, Released: true, At: h.now})
	first := h.assocUsage()
	if first < 9 {
		t.Fatalf("the first attempt: %d", first)
	}
	h.wait(300_000)
	h.must(&Tick{})
	start := h.startCmd(id, job.NoTask, 0, "n1")
	start.Alloc.Billing = 1
	h.must(start)
	h.wait(4000)
	h.exit(id, 0)
	if h.assocUsage() != first+elapsed(h.job(id)) {
		t.Errorf("both attempts: %d, the first %d, the second %d", h.assocUsage(), first, elapsed(h.job(id)))
	}
}

func TestUsage_QOSFactorAndNoDecay(t *testing.T) {
	h := newUsageHarness(t, 100, accounting.QOS{UsageFactor: accounting.AtMost(2500), Flags: accounting.NoDecay})
	h.must(&DecayUsage{})
	before := h.m.Snapshot().UsageAt()
	id := h.run("n1", 4)
	h.wait(20_000)
	h.exit(id, 0)
	want := 4 * elapsed(h.job(id)) * 5 / 2
	if h.qosUsage() != want {
		t.Errorf("by a factor of 2.5: %d, want %d", h.qosUsage(), want)
	}
	h.wait(100_000)
	h.must(&DecayUsage{})
	if h.qosUsage() != want {
		t.Errorf("NoDecay: %d, want %d", h.qosUsage(), want)
	}
	// The association's usage decays by the job's run time and then with the periodic decay.
	seconds := float64(elapsed(h.job(id))) + float64(h.m.Snapshot().UsageAt().Unix()-before.Unix())
	if left := float64(want) * math.Pow(1-0.00693, seconds); math.Abs(float64(h.assocUsage())-left) > 1 {
		t.Errorf("%d of %d are left, want %g", h.assocUsage(), want, left)
	}
}

func TestUsage_PeriodicReset(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	h.exitAfter(h.run("n1", 1000), 5000)
	day := job.Time(86_400_000)
	h.must(&DecayUsage{Reset: testStart})
	if h.assocUsage() == 0 {
		t.Fatal("the first reset period cleared earlier usage")
	}
	h.must(&DecayUsage{Reset: testStart})
	if h.assocUsage() == 0 {
		t.Fatal("usage was cleared within the same reset period")
	}
	h.wait(int64(day))
	h.must(&DecayUsage{Reset: testStart + day})
	if h.assocUsage() != 0 || h.qosUsage() != 0 {
		t.Errorf("after the reset: association usage = %d, QOS usage = %d, want 0", h.assocUsage(), h.qosUsage())
	}
	h.exitAfter(h.run("n1", 1000), 5000)
	h.must(h.registryUpdate(accounting.Change{Delete: true, Assoc: &accounting.Association{Account: "acct", User: "user"}},
		accounting.Change{User: &accounting.User{Name: "user"}}))
	h.must(&DecayUsage{Reset: testStart + 2*day})
	for u := range h.m.Snapshot().Usages() {
		t.Errorf("a reset has left the usage of a deleted association: %+v", u)
	}
}

// The totals of an account follow every change in its users' usage.
func TestUsage_AccountTotals(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	same := func() uint64 {
		t.Helper()
		r := h.m.Snapshot()
		own := r.Usage("acct", "user", "", "")
		for _, account := range []string{"acct", accounting.RootAccount} {
			if sum := r.SubtreeUsage(account); sum.Raw != own.Raw || sum.Wall != own.Wall {
				t.Errorf("%s has used %v, its user %v", account, sum.Raw, own.Raw)
			}
		}
		return own.Raw.Seconds()
	}
	before := same()
	for range 3 {
		id := h.run("n1", 1000)
		r := h.m.Snapshot()
		for _, account := range []string{"acct", accounting.RootAccount} {
			if got, want := r.SubtreeInUse(account), r.Registry().SubtreeInUse(r, account); got.CPUs == 0 || !reflect.DeepEqual(got, want) {
				t.Errorf("%s has %+v, want %+v", account, got, want)
			}
		}
		h.exitAfter(id, 5000)
		now := same()
		if now <= before {
			t.Errorf("%d after a job, %d before", now, before)
		}
		before = now
	}
	h.must(h.registryUpdate(accounting.Change{ResetUsage: true, Assoc: h.m.Snapshot().Registry().Assoc("acct", "", "")}))
	if n := same(); n != 0 {
		t.Errorf("usage after the reset = %d, want 0", n)
	}
}

// An administrator can reset the usage of a QOS, an association, or an account and its
// descendants.
func TestUsage_ManualReset(t *testing.T) {
	for _, x := range []struct {
		what         accounting.Change
		assoc, ofQOS bool // whether the association and the QOS keep their usage
	}{
		{accounting.Change{QOS: &accounting.QOS{Name: "q"}}, true, false},
		{accounting.Change{Assoc: &accounting.Association{Account: "acct", User: "user"}}, false, true},
		{accounting.Change{Assoc: &accounting.Association{Account: accounting.RootAccount}}, false, true},
	} {
		h := newUsageHarness(t, 0, accounting.QOS{})
		h.exitAfter(h.run("n1", 1000), 5000)
		registry := h.m.Snapshot().Registry()
		if x.what.QOS != nil {
			x.what.QOS = registry.LookupQOS("q")
		} else {
			x.what.Assoc = registry.Assoc(x.what.Assoc.Account, x.what.Assoc.User, "")
		}
		x.what.ResetUsage = true
		h.must(h.registryUpdate(x.what))
		if (h.assocUsage() != 0) != x.assoc || (h.qosUsage() != 0) != x.ofQOS {
			t.Errorf("%+v: the association is left with %d, the QOS with %d", x.what, h.assocUsage(), h.qosUsage())
		}
	}
}

// usageModel is a floating-point reference model of one association's usage.
type usageModel struct {
	perSecond float64 // decay factor per second
	raw       float64
	at        job.Time
	running   map[job.ID]uint64 // billing value of each running job
}

func (l *usageModel) add(billing uint64, from, to job.Time) {
	if n := float64(to.Unix() - from.Unix()); n > 0 {
		l.raw += n * float64(billing) * math.Pow(l.perSecond, n)
	}
}

func (l *usageModel) decay(h *harness) {
	r := h.m.Snapshot()
	if l.at != 0 {
		l.raw *= math.Pow(l.perSecond, float64(r.UsageAt().Unix()-l.at.Unix()))
	}
	for id, billing := range l.running {
		l.add(billing, max(l.at, h.job(id).Times.Start), r.UsageAt())
	}
	l.at = r.UsageAt()
}

// Random job histories, with restores in between, yield the same usage as the reference model.
func TestUsage_MatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		halfLife := rapid.SampledFrom([]uint32{0, 1000, 86_400, 604_800}).Draw(t, "half-life")
		h := newUsageHarness(t, halfLife, accounting.QOS{})
		l := &usageModel{perSecond: 1, running: map[job.ID]uint64{}}
		if halfLife > 0 {
			l.perSecond = 1 - 0.693/float64(halfLife)
		}
		free := []string{"n1", "n2", "n3", "n4"}
		on := map[job.ID]string{}
		var ids []job.ID
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			h.wait(int64(rapid.IntRange(0, 600_000).Draw(t, "wait")))
			switch rapid.IntRange(0, 3).Draw(t, "what") {
			case 0:
				if len(free) > 0 {
					billing := uint64(rapid.IntRange(0, 1<<20).Draw(t, "billing"))
					id := h.run(free[0], billing)
					on[id] = free[0]
					l.running[id] = billing
					ids = append(ids, id)
					free = free[1:]
				}
			case 1:
				if len(ids) > 0 {
					id := ids[0]
					h.exit(id, 0)
					j := h.job(id)
					l.add(l.running[id], max(l.at, j.Times.Start), j.Times.End)
					free = append(free, on[id])
					ids = ids[1:]
					delete(l.running, id)
				}
			case 2:
				h.must(&DecayUsage{})
				l.decay(h)
			case 3:
				var b bytes.Buffer
				if err := h.m.Snapshot().WriteSnapshot(&b); err != nil {
					t.Fatal(err)
				}
				if err := h.m.Restore(&b); err != nil {
					t.Fatal(err)
				}
			}
		}
		got := float64(h.assocUsage())
		if math.Abs(got-l.raw) > 1+1e-6*l.raw {
			t.Fatalf("half-life %d: got %g, want %g", halfLife, got, l.raw)
		}
		if halfLife == 0 && uint64(l.raw) != h.assocUsage() {
			t.Fatalf("without decay: got %d, want %g", h.assocUsage(), l.raw)
		}
	})
}

// Years of periodic decay match the closed-form result without accumulating rounding error.
func TestUsage_NoDriftOverYears(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	const halfLife, period, billing = 30 * 86_400, 300_000, 1 << 40
	h := newUsageHarness(t, halfLife, accounting.QOS{})
	h.must(&DecayUsage{})
	id := h.run("n1", billing)
	h.wait(100_000)
	h.exit(id, 0)
	l := &usageModel{perSecond: 1 - 0.693/float64(halfLife), at: h.m.Snapshot().UsageAt()}
	l.add(billing, h.job(id).Times.Start, h.job(id).Times.End)
	before, from := l.raw, l.at
	for h.now < testStart+2*365*86_400_000 {
		h.wait(period)
		h.must(&DecayUsage{})
	}
	n := float64(h.m.Snapshot().UsageAt().Unix() - from.Unix())
	want := before * math.Pow(l.perSecond, n)
	if got := float64(h.assocUsage()); math.Abs(got-want) > 1+1e-6*want {
		t.Errorf("got %g, want %g", got, want)
	}
}

// Energy is charged when a node is released, and blocks further starts once the association's
// limit is reached. One TRES minute of energy is 60 J.
func TestUsage_Energy(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{GrpTRESMins: accounting.TRESList{{Name: "energy", Count: 10}}})
	run := func(joules uint64) {
		id := h.submit(withQOS)
		h.start(id, "n1")
		h.wait(5_000)
		h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: "n1", Ended: true, At: h.now})
		h.must(&AttemptReport{Job: id, Attempt: h.job(id).Attempt.Number, Node: "n1", Released: true, Joules: joules, At: h.now})
		if got := h.job(id).Alloc.Joules; got != joules {
			t.Errorf("the record has %d J, want %d", got, joules)
		}
	}
	run(599)
	run(0) // 599 J is below the limit of ten minutes
	run(1)
	if got := h.m.Snapshot().Usage("acct", "user", "", "").Get("energy").Seconds(); got != 600 {
		t.Errorf("%d J were charged, want 600", got)
	}
	res := h.do(h.startCmd(h.submit(withQOS), job.NoTask, 0, "n1"))
	if res.Code != NoLongerFits || !strings.Contains(res.Text, "AssocGrpEnergyMinutes") {
		t.Fatalf("got %+v", res)
	}
}

// Apply rejects a start once the association has used up its TRES minutes.
func TestUsage_ExhaustedMinutesBlockStart(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{}, accounting.Limits{GrpTRESMins: accounting.TRESList{{Name: "cpu", Count: 1}}})
	id := h.submit(withQOS)
	h.start(id, "n1")
	h.exitAfter(id, 70_000)
	next := h.submit(withQOS)
	res := h.do(h.startCmd(next, job.NoTask, 0, "n1"))
	if res.Code != NoLongerFits || !strings.Contains(res.Text, "AssocGrpCPUMinutesLimit") {
		t.Fatalf("got %+v", res)
	}
}

// Each node's GPU summary counts once, however often the node repeats its report.
func TestAttemptReport_SumsGPUUsage(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.start(id, "n1", "n2", "n3")
	attempt := h.job(id).Attempt.Number
	h.must(&AttemptReport{Job: id, Attempt: attempt, Node: "n1", Ended: true})
	for _, r := range []struct {
		node  string
		usage *job.GPUUsage
	}{
		{"n1", &job.GPUUsage{GPUs: 2, MeasuredMS: 100, UsedMS: 80, PeakUtilization: 90, PeakMemoryMB: 7, MemoryMB: 10}},
		{"n1", &job.GPUUsage{GPUs: 2, MeasuredMS: 100}},
		{"n2", &job.GPUUsage{GPUs: 1, UnusedGPUs: 1, MeasuredMS: 50, IdleMS: 50, PeakMemoryMB: 1, MemoryMB: 80}},
		{"n3", nil},
	} {
		h.do(&AttemptReport{Job: id, Attempt: attempt, Node: r.node, Released: true, GPUUsage: r.usage})
	}
	want := job.GPUUsage{GPUs: 3, UnusedGPUs: 1, MeasuredMS: 150, UsedMS: 80, IdleMS: 50, PeakUtilization: 90, PeakMemoryMB: 7, MemoryMB: 10}
	if got := h.job(id).Alloc.GPUUsage; got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// The account has no earlier usage from which a correction could be subtracted.
func TestUsage_GrownJobIsChargedForEachSize(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	id := h.submit(func(j *NewJob) {
		withQOS(j)
		j.Request.Recovery = job.RecoveryOptions{OnNodeFail: job.NodeFailRestartJob, SpareNodes: 1}
	})
	start := h.startCmd(id, job.NoTask, 0, "n1")
	start.Alloc.Billing = 1
	h.must(start)
	h.wait(100_000)
	h.must(&Reshape{Change: job.Reshape{Op: job.AddSpare, Job: id, Join: h.startCmd(id, job.NoTask, 0, "n2").Alloc.Nodes}})
	h.wait(10_000)
	h.must(&DecayUsage{})
	h.exitAfter(id, 10_000)
	j := h.job(id)
	spareSeconds := uint64(j.Times.End.Unix() - j.Times.Resized.Unix())
	if got, want := h.assocUsage(), elapsed(j)+spareSeconds; got != want {
		t.Errorf("usage = %d, want %d", got, want)
	}
}

// The leader's exit ends the other component, whose fault in turn explains that exit.
func TestUsage_HetJobThatFailsFromAFaultEndsOnce(t *testing.T) {
	h := newUsageHarness(t, 0, accounting.QOS{})
	component := newJob()
	component.Request.Requeue = false
	withQOS(&component)
	ids := h.must(&Submit{Jobs: []NewJob{component, component}}).Jobs
	h.startHetOnTwoNodes(ids)
	h.wait(10_000)
	h.sendEvent("n2", health.Event{Finding: health.Finding{Check: health.CheckLinkFlap, ErrorCode: health.CodeSingleFlap, Device: "mlx5_0/1", Severity: health.SeverityInfo}})
	end := h.now
	h.wait(3000)
	h.must(&AttemptReport{Job: ids[0], Node: "n1", Ended: true, Released: true, At: end, Result: job.Result{ExitCode: 1}})
	h.must(&AttemptReport{Job: ids[1], Node: "n2", Released: true})
	var want uint64
	for _, id := range ids {
		want += elapsed(h.job(id))
		if got := h.job(id).State; got != job.NodeFail {
			t.Errorf("component %d is %s, want NODE_FAIL", id, got)
		}
	}
	if got := h.m.Snapshot().Usage("acct", "user", "", "").Wall.Seconds(); got != want {
		t.Errorf("charged %d seconds, but the components ran for %d", got, want)
	}
}
