package sched

import (
	"testing"

	"muster/job"
	"muster/partition"
)

func TestAPlanSaysWhenTheClockChangesIt(t *testing.T) {
	w := newWorld(1, 8)
	byQOS(w, partition.PreemptRequeue)
	w.Policy.Preempt.ExemptTime = 90
	w.submit(of("low", 8))
	w.apply(w.plan())
	wakes := func(why string, want job.Time) {
		t.Helper()
		for range 2 { // also when it has a promise
			p := w.plan()
			if w.apply(p); p.Wake != want {
				t.Errorf("%s: at %d, want %d", why, p.Wake, want)
			}
		}
	}
	w.submit(of("low", 8))
	wakes("nobody may preempt", 0)
	w.submit(of("high", 8))
	wakes("exempt time", w.now+90_000)
	w.submit(func(j *job.Job) {
		of("low", 8)(j)
		j.Times.Eligible, j.Request.Placement.Switches, j.Request.Placement.SwitchWait = w.now, 1, 30
	})
	wakes("--switches", w.now+30_000)
	w.Reservations = []*partition.Reservation{{Name: "r", Start: w.now + 7000}}
	wakes("reservation", w.now+7000)
}
