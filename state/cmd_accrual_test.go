package state

import (
	"testing"

	"muster/accounting"
	"muster/internal/bitset"
	"muster/job"
)

// Jobs beyond the accrue limit accrue no age priority until others make way. In an array, only as
// many tasks accrue as the limit allows.
func TestJobsThatGatherAgeAreLimited(t *testing.T) {
	w := accountWorld(t, accounting.QOS{PerUser: accounting.Part{JobsAccrue: accounting.AtMost(2)}}, accounting.Limits{})
	accruing := func(want uint64) {
		t.Helper()
		u := w.m.Snapshot().Use(accounting.UsageKey{Kind: accounting.HeldByQOSUser, QOS: "q", User: "user"})
		if u.Accruing != want {
			t.Errorf("%d jobs are accruing, want %d", u.Accruing, want)
		}
	}
	since := func(id job.ID, want job.Time) {
		t.Helper()
		if got := w.job(id).Times.Accrue; got != want {
			t.Errorf("job %d has accrue time %d, want %d", id, got, want)
		}
	}
	first := w.submit(inQ)
	second := w.submit(inQ)
	third := w.submit(inQ)
	since(second, w.job(second).Times.Eligible)
	since(third, 0)
	accruing(2)
	w.now += 60_000
	if res := w.do(&Age{Jobs: []job.ID{second, third}}); len(res.Skipped) != 2 {
		t.Errorf("at the limit: got %+v, want 2 skips", res)
	}
	w.start(first, "n1")
	accruing(1)
	w.must(&Age{Jobs: []job.ID{third}})
	began := w.now
	since(third, began)
	w.cancel(Target{Job: second})
	array := w.submit(func(n *NewJob) {
		n.QOS = "q"
		n.Tasks = bitset.Range(0, 5)
		n.Range = "0-4"
	})
	accruing(2)
	since(array, w.now)
	w.must(w.startCmd(array, 0, 0, "n2"))
	accruing(1)
	since(array, 0)
	normal := "normal"
	w.must(&Update{Target: Target{Job: third}, QOS: &normal})
	since(third, began)
	accruing(0)
	w.must(&Age{Jobs: []job.ID{array}})
	accruing(2)
}

func TestAgeBeginsAnew(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	w.now += 60_000
	w.must(&Update{Target: Target{Job: id}, AgeAnew: true})
	if got := w.job(id).Times.Accrue; got != w.now {
		t.Errorf("accrue time = %d, want %d", got, w.now)
	}
	w.start(id, "n1")
	w.refuse(WrongState, &Update{Target: Target{Job: id}, AgeAnew: true})
}
