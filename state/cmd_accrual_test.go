package state

import (
	"testing"

	"muster/accounting"
	"muster/internal/taskset"
	"muster/job"
)

// Jobs beyond the accrue limit accrue no age priority until others make way. In an array, only as
// many tasks accrue as the limit allows.
func TestStartAccrual_RespectsLimit(t *testing.T) {
	h := newAccountingHarness(t, accounting.QOS{PerUser: accounting.MemberLimits{JobsAccrue: accounting.AtMost(2)}}, accounting.Limits{})
	accruing := func(want uint64) {
		t.Helper()
		u := h.m.Snapshot().InUse(accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: "q", User: "user"})
		if u.Accruing != want {
			t.Errorf("%d jobs are accruing, want %d", u.Accruing, want)
		}
	}
	since := func(id job.ID, want job.Time) {
		t.Helper()
		if got := h.job(id).Times.Accrue; got != want {
			t.Errorf("job %d has accrue time %d, want %d", id, got, want)
		}
	}
	first := h.submit(withQOS)
	second := h.submit(withQOS)
	third := h.submit(withQOS)
	since(second, h.job(second).Times.Eligible)
	since(third, 0)
	accruing(2)
	h.now += 60_000
	if res := h.do(&StartAccrual{Jobs: []job.ID{second, third}}); len(res.Skipped) != 2 {
		t.Errorf("at the limit: got %+v, want 2 skips", res)
	}
	h.start(first, "n1")
	accruing(1)
	h.must(&StartAccrual{Jobs: []job.ID{third}})
	began := h.now
	since(third, began)
	h.cancel(Target{Job: second})
	array := h.submit(func(n *NewJob) {
		n.QOS = "q"
		n.Tasks = taskset.Range(0, 5)
	})
	accruing(2)
	since(array, h.now)
	h.must(h.startCmd(array, 0, 0, "n2"))
	accruing(1)
	since(array, 0)
	normal := "normal"
	h.must(&Update{Target: Target{Job: third}, QOS: &normal})
	since(third, began)
	accruing(0)
	h.must(&StartAccrual{Jobs: []job.ID{array}})
	accruing(2)
}

func TestUpdate_ResetAccrueTime(t *testing.T) {
	h := newHarness(t)
	id := h.submit(nil)
	h.now += 60_000
	h.must(&Update{Target: Target{Job: id}, ResetAccrueTime: true})
	if got := h.job(id).Times.Accrue; got != h.now {
		t.Errorf("accrue time = %d, want %d", got, h.now)
	}
	h.start(id, "n1")
	h.mustFail(WrongState, &Update{Target: Target{Job: id}, ResetAccrueTime: true})
}
