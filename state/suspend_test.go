package state

import (
	"testing"

	"muster/job"
)

// A job that made room goes on by itself when the others are gone, unless somebody has
// suspended it meanwhile; and what only somebody suspended no plan lets go on.
func TestWhoLetsASuspendedJobGoOn(t *testing.T) {
	w := newWorld(t)
	id := w.submit(nil)
	other := w.submit(nil)
	w.start(id, "n1")
	this := []Target{{Job: id}}
	makesRoom := &Suspend{Targets: this, Displaced: true}
	mayGoOn := &Suspend{Targets: this, Resume: true, Displaced: true}
	suspend := &Suspend{Targets: this}
	resume := &Suspend{Targets: this, Resume: true}
	refused := func(what string, c Command) {
		t.Helper()
		if res := w.do(c); len(res.Skipped) != 1 || w.job(id).State != job.Suspended {
			t.Errorf("%s: %+v", what, res)
		}
	}
	w.must(makesRoom)
	w.must(mayGoOn)
	w.is(id, job.Running, job.ReasonNone)

	w.must(makesRoom)
	w.must(suspend)
	refused("a plan lets a job go on that somebody suspended", mayGoOn)
	w.must(resume)
	w.must(suspend)
	refused("the same, and it made no room", mayGoOn)
	w.must(resume)

	w.must(makesRoom)
	w.start(other, "n1")
	w.must(suspend)
	refused("another job has its cores", resume) // but it need not be asked for again
	w.exit(other, 0)
	w.must(mayGoOn)
	w.is(id, job.Running, job.ReasonNone)
}
