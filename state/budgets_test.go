package state

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/conf/settings"
	"muster/job"
)

// budgetHarness has the accounts "dept" and, below it, "acct", with the coordinator "boss" and the user "user". Its
// months last testMonth, and the first is November.
type budgetHarness struct{ *harness }

const testMonth = 10_000 * time.Second

func newBudgetHarness(t *testing.T, budget accounting.Limits) budgetHarness {
	h := budgetHarness{newAccountingHarness(t, accounting.QOS{}, accounting.Limits{})}
	h.setHalfLife(100)
	h.must(h.registryUpdate(
		accounting.Change{User: &accounting.User{Name: "boss"}},
		accounting.Change{Account: &accounting.Account{Name: "dept", Coordinators: []string{"boss"}}},
		accounting.Change{Assoc: &accounting.Association{Account: "dept", Parent: "root", Shares: 1}},
	))
	h.setBudget(budget)
	h.updateUsage()
	return h
}

func (h budgetHarness) setHalfLife(seconds uint32) {
	h.reconfigure(func(c *settings.Cluster) {
		c.Policy.Enforce = []string{"limits"}
		c.Policy.Priority.HalfLife = seconds
	})
}

func cpuBudget(seconds uint64, period accounting.BudgetPeriod) accounting.Limits {
	return accounting.Limits{Budget: accounting.TRESList{{Name: "cpu", Count: seconds}}, BudgetPeriod: period}
}

func (h budgetHarness) setBudget(budget accounting.Limits) {
	h.must(h.registryUpdate(accounting.Change{Assoc: &accounting.Association{Account: "acct", Parent: "dept", Shares: 1, Limits: budget}}))
}

func (h budgetHarness) updateUsage() {
	n := (h.now + 1000).Sub(testStart) / testMonth
	start := testStart.Add(n * testMonth)
	h.must(&DecayUsage{Calendar: &accounting.Calendar{Month: accounting.NewMonth(2026, 11) + accounting.Month(n), Start: start, End: start.Add(testMonth)}})
}

// run runs a job on one CPU for some seconds.
func (h budgetHarness) run(seconds job.Time) {
	id := h.submit(withQOS)
	h.start(id, "n1")
	h.now += seconds * 1000
	h.exit(id, 0)
}

func (h budgetHarness) used() uint64 { return h.m.Snapshot().Balances(h.now)[0].Used }

// notices returns the recipient and the subject of each notice so far.
func (h budgetHarness) notices() (list []string) {
	for _, e := range h.m.Snapshot().Mails() {
		list = append(list, e.Owner+": "+e.Notice.Subject)
	}
	return list
}

func (h budgetHarness) checkRestore() {
	var b bytes.Buffer
	if err := h.m.Snapshot().WriteSnapshot(&b); err != nil {
		h.t.Fatalf("%v", err)
	}
	before := h.m.Snapshot().Hash()
	h.m = mustRestore(h.t, b.Bytes())
	wantEqual(h.t, "hash after a restore", h.m.Snapshot().Hash(), before)
}

func TestBudget_NeitherDecaysNorIsResetWithUsage(t *testing.T) {
	h := newBudgetHarness(t, cpuBudget(3600, 0))
	h.run(500)
	h.now += 1_000_000
	h.updateUsage()
	if usage := h.m.Snapshot().SubtreeUsage("acct").Get("cpu").Seconds(); usage > 1 {
		t.Errorf("after ten half-lives, fair share still counts %d seconds", usage)
	}
	h.must(&DecayUsage{Reset: 1})
	h.must(&DecayUsage{Reset: 2})
	h.must(h.registryUpdate(accounting.Change{Assoc: h.m.Snapshot().Registry().Assoc("acct", "", ""), ResetUsage: true}))
	h.checkRestore()
	wantEqual(t, "used", h.used(), 500)
}

func TestBudget_CountsWhatWasUsedBeforeItWasSet(t *testing.T) {
	h := newBudgetHarness(t, accounting.Limits{})
	h.run(500)
	h.setBudget(cpuBudget(400, 0))
	wantEqual(t, "used", h.used(), 500)
	result := h.do(h.startCmd(h.submit(withQOS), job.NoTask, 0, "n1"))
	if want := "AssocBudgetLimit: account acct has used 0.13 of its budget of 0.11 cpu hours for this month, which is renewed on 2026-12-01"; !strings.Contains(result.Text, want) {
		t.Errorf("got %+v, want %q", result, want)
	}
}

func TestBudget_SplitsARunningJobAtTheEndOfAPeriod(t *testing.T) {
	for period, want := range map[accounting.BudgetPeriod][]uint64{
		accounting.Monthly:   {700, 700, 700, 700},
		accounting.Quarterly: {1700, 700, 10_700, 20_700}, // December, January, February, March
		accounting.Yearly:    {1700, 700, 10_700, 20_700},
	} {
		h := newBudgetHarness(t, cpuBudget(1e6, period))
		id := h.submit(withQOS)
		h.now = testStart.Add(testMonth) - 1001_000
		h.start(id, "n1")
		var got []uint64
		for month := range time.Duration(5) {
			h.now = testStart.Add((month+1)*testMonth) + 699_000
			h.updateUsage()
			got = append(got, h.used())
		}
		want = append(want, map[accounting.BudgetPeriod]uint64{accounting.Monthly: 700, accounting.Quarterly: 700, accounting.Yearly: 30_700}[period])
		wantEqual(t, period.String(), got, want)
	}
}

func TestBudget_IncludesRunningJobsBetweenUpdates(t *testing.T) {
	h := newBudgetHarness(t, cpuBudget(1000, 0))
	h.start(h.submit(withQOS), "n1", "n2")
	snap := h.m.Snapshot()
	wantEqual(t, "used", snap.Balances(h.now + 100_000)[0].Used, 200)
	wantEqual(t, "news at 79 %", snap.HasBudgetNews(h.now+399_000), false)
	wantEqual(t, "news at 80 %", snap.HasBudgetNews(h.now+400_000), true)
}

func TestBudget_ChangeOfTimeZoneRenewsNothing(t *testing.T) {
	h := newBudgetHarness(t, cpuBudget(3600, 0))
	h.run(500)
	month := h.m.Snapshot().Month()
	for _, m := range []accounting.Month{month - 1, month} {
		h.must(&DecayUsage{Calendar: &accounting.Calendar{Month: m, Start: h.now, End: h.now.Add(time.Hour)}})
		wantEqual(t, "used", h.used(), 500)
	}
}

func TestBudget_TellsCoordinatorsAndSubmittersOnceForEachThreshold(t *testing.T) {
	h := newBudgetHarness(t, cpuBudget(1000, 0))
	h.submit(withQOS)
	var want []string
	for _, step := range []struct {
		act     func()
		percent int
	}{
		{func() { h.run(799) }, 0},
		{func() { h.run(1) }, 80},
		{func() { h.run(100) }, 0},
		{func() { h.run(100) }, 100},
		{h.checkRestore, 0},
		{func() { h.setBudget(cpuBudget(1200, 0)) }, 0},
		{func() { h.run(200) }, 100},
		{func() { h.now = testStart.Add(testMonth) }, 0},
		{func() { h.run(1000) }, 80},
	} {
		step.act()
		h.updateUsage()
		for _, user := range []string{"boss", "user"} {
			if step.percent > 0 {
				want = append(want, fmt.Sprintf("%s: test: account acct has used %d %% of its budget of cpu hours", user, step.percent))
			}
		}
		wantEqual(t, "notices", h.notices(), want)
		wantEqual(t, "news after an update", h.m.Snapshot().HasBudgetNews(h.now), false)
	}
}

func TestUsageLimit_RequeuesOnlyAJobThatCanSave(t *testing.T) {
	const detail = "account acct has used its budget"
	stop := func(h *harness, signal job.Signal) job.ID {
		id := h.submit(func(n *NewJob) { n.Request.Recovery.CheckpointSignal = signal })
		h.start(id, "n1")
		h.must(&Terminate{Targets: []Target{{Job: id}}, FinalState: job.Timeout, Reason: job.ReasonAssocBudgetLimit, Detail: detail, AtUsageLimit: true})
		if a := &h.job(id).Attempt; a.Ending.Cause != job.CauseUsageLimit || a.Result.SystemComment != detail {
			t.Errorf("the attempt does not record the limit: %+v", a)
		}
		return id
	}
	h := newHarness(t)
	plain := stop(h, job.Signal{})
	h.exit(plain, 0)
	h.wantState(plain, job.Timeout, job.ReasonAssocBudgetLimit)

	for before, grace := range map[uint16]uint32{90: 90, 60_000: 1800} {
		h := newHarness(t)
		id := stop(h, job.Signal{Number: 10, Before: before})
		if j := h.job(id); j.State != job.Running || j.Attempt.Cancel.Grace != grace {
			t.Errorf("with @%d: the job is %s with %+v, want it to run for %d s", before, j.State, j.Attempt.Cancel, grace)
		}
		h.exit(id, 0)
		if j := h.job(id); j.State != job.Pending || j.Restarts() != 0 {
			t.Errorf("after saving, the job is %s with %d restarts", j.State, j.Restarts())
		}
	}
}

// deleteTeam deletes the account "acct" with its user.
func (h budgetHarness) deleteTeam() (undo []accounting.Change) {
	r := h.m.Snapshot().Registry()
	undo = []accounting.Change{{Account: r.Account("acct")}, {Assoc: r.Assoc("acct", "", "")}, {User: r.User("user")}, {Assoc: r.Assoc("acct", "user", "")}}
	deletions := slices.Clone(undo)
	for i := range deletions {
		deletions[i].Delete = true
	}
	h.must(h.registryUpdate(deletions...))
	return undo
}

func TestRemovedAssociation_GovernsItsJobsUntilTheyHaveEnded(t *testing.T) {
	h := newBudgetHarness(t, cpuBudget(1000, 0))
	running, pending := h.submit(withQOS), h.submit(withQOS)
	h.start(running, "n1")
	h.deleteTeam()
	h.checkRestore()
	if h.m.Snapshot().Registry().Account("acct") != nil {
		t.Error("new jobs still find the account")
	}
	h.start(pending, "n2")
	h.now += 100_000
	h.exit(pending, 0)
	h.mustSkip(NotRequeueable, &Requeue{Targets: []Target{{Job: pending}}})
	h.updateUsage()
	wantEqual(t, "removed associations while a job runs", len(h.m.Snapshot().Registry().Removed), 2)
	if used := h.used(); used < 200 {
		t.Errorf("its budget counts %d seconds of both jobs", used)
	}
	h.exit(running, 0)
	h.updateUsage()
	wantEqual(t, "removed associations afterward", len(h.m.Snapshot().Registry().Removed), 0)
}

func TestDeletedAssociation_KeepsItsUsageAndSpendingIfItReturns(t *testing.T) {
	h := newBudgetHarness(t, cpuBudget(1000, 0))
	h.run(500)
	usage := h.m.Snapshot().SubtreeUsage("dept").Get("cpu")
	if usage.IsZero() {
		t.Fatal("the job has not been charged")
	}
	undo := h.deleteTeam()
	wantEqual(t, "usage of the parent", h.m.Snapshot().SubtreeUsage("dept").Get("cpu"), usage)
	wantEqual(t, "usage that the parent has inherited", h.m.Snapshot().Usage("dept", "", "", "").Get("cpu"), usage)
	h.must(h.registryUpdate(undo...))
	wantEqual(t, "usage of the user", h.m.Snapshot().Usage("acct", "user", "", "").Get("cpu"), usage)
	wantEqual(t, "usage of the parent after the return", h.m.Snapshot().SubtreeUsage("dept").Get("cpu"), usage)
	wantEqual(t, "used", h.used(), 500)
}

func TestDeletedAssociation_LeavesTheTableAfterAYearWithoutUse(t *testing.T) {
	h := newBudgetHarness(t, accounting.Limits{})
	h.setHalfLife(0)
	h.run(500)
	h.deleteTeam()
	for _, step := range []struct {
		months time.Duration
		holder string
	}{{2, "acct"}, {14, "dept"}} {
		h.now = testStart.Add(step.months * testMonth)
		h.updateUsage()
		var rows []string
		for u := range h.m.Snapshot().Usages() {
			if u.QOS == "" {
				rows = append(rows, fmt.Sprint(u.Account, " ", u.Get("cpu").Seconds()))
			}
		}
		wantEqual(t, "rows", rows, []string{step.holder + " 500"})
	}
}
