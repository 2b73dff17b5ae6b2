package views

import (
	"hash/maphash"
	"testing"
	"time"

	"muster/ctld/handler/admit"
	"muster/job"
	"muster/sched"
	"muster/test/framework/handlertest"
)

// plannedCore plans all pending jobs for the same time, and has a clock ahead of the commands' stamps.
type plannedCore struct {
	*handlertest.Core
	planned job.Time
	now     job.Time
}

func (c *plannedCore) Now() job.Time { return c.now }

func (c *plannedCore) Diagnosis(job.ID) (sched.Diagnosis, bool) {
	return sched.Diagnosis{Planned: c.planned}, true
}

func newJobTracker() *changeTracker {
	return &changeTracker{seed: maphash.MakeSeed(), differs: jobsDiffer, digest: digestDiagnoses}
}

func TestChangeTracker(t *testing.T) {
	core := &plannedCore{Core: handlertest.New(t, admit.Methods())}
	core.now = core.Time.Add(time.Minute)
	tracker := newJobTracker()
	last := tracker.observe(core)
	for _, step := range []struct {
		name      string
		act       func()
		isChanged bool
	}{
		{"nothing", func() {}, false},
		{"a command stamped before the last poll", func() {
			if _, err := core.Submit(t, 1000, nil); err != nil {
				t.Fatal(err)
			}
		}, true},
		{"nothing after a command", func() {}, false},
		{"a new planned start", func() { core.planned = core.now }, true},
	} {
		step.act()
		core.now = core.now.Add(time.Second)
		got := tracker.observe(core)
		if isChanged := got.Changed >= last.Now; isChanged != step.isChanged {
			t.Errorf("%s: changed since the last poll is %v, want %v", step.name, isChanged, step.isChanged)
		}
		last = got
	}
}

func BenchmarkChangeTracker_100000PendingJobs(b *testing.B) {
	core := &plannedCore{Core: handlertest.New(b, admit.Methods())}
	for range 100_000 {
		if _, err := core.Submit(b, 1000, nil); err != nil {
			b.Fatal(err)
		}
	}
	tracker := newJobTracker()
	for b.Loop() {
		tracker.observe(core)
	}
}
