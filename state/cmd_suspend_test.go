package state

import (
	"testing"

	"muster/job"
)

// The scheduler resumes a job that it suspended for preemption, unless the job was also suspended
// explicitly. It never resumes a job that was only suspended explicitly.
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
	refused("scheduler resumes a preempted job that was also suspended explicitly", mayGoOn)
	w.must(resume)
	w.must(suspend)
	refused("scheduler resumes a job that was only suspended explicitly", mayGoOn)
	w.must(resume)

	w.must(makesRoom)
	w.start(other, "n1")
	w.must(suspend)
	refused("another job has its cores", resume) // fails, but still lifts the explicit suspension
	w.exit(other, 0)
	w.must(mayGoOn)
	w.is(id, job.Running, job.ReasonNone)
}
