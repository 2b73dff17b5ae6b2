package events

import (
	"context"
	"errors"
	"slices"
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/event"
	"muster/health"
	"muster/job"
	"muster/state"
	"muster/test/framework/handlertest"
	"muster/test/framework/statetest"
)

const alice, bob = 1000, 1001

func newCore(t *testing.T, privateData string) *handlertest.Core {
	return handlertest.NewFromConfig(t, "[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 100\n[policy]\nprivate_data = ["+privateData+"]\n", Methods())
}

func submitAs(uid uint32) *state.Submit {
	return &state.Submit{Jobs: []state.NewJob{{Owner: job.Owner{UID: uid}, Request: job.Request{Partitions: []string{"main"}}}}}
}

func cursors(page *api.EventList) []uint64 {
	var out []uint64
	for i := range page.Events {
		out = append(out, page.Events[i].Cursor)
	}
	return out
}

func TestListEvents_PrivateData(t *testing.T) {
	const nodeUp, ofAlice, ofBob = 1, 2, 3
	for _, c := range []struct {
		name, privateData string
		uid               uint32
		want              []uint64
	}{
		{"public", "", alice, []uint64{nodeUp, ofAlice, ofBob}},
		{"jobs", "'jobs'", alice, []uint64{nodeUp, ofAlice}},
		{"nodes", "'nodes'", alice, []uint64{ofAlice, ofBob}},
		{"events", "'events'", alice, []uint64{ofAlice, ofBob}},
		{"root", "'jobs', 'nodes', 'events'", 0, []uint64{nodeUp, ofAlice, ofBob}},
	} {
		t.Run(c.name, func(t *testing.T) {
			core := newCore(t, c.privateData)
			core.MustApply(t, submitAs(alice))
			core.MustApply(t, submitAs(bob))
			var page api.EventList
			if err := core.Call(t, c.uid, api.MethodEvents, &api.EventQuery{}, &page); err != nil {
				t.Fatal(err)
			}
			if got := cursors(&page); !slices.Equal(got, c.want) || page.Next != ofBob {
				t.Errorf("got cursors %v and next %d, want %v and %d", got, page.Next, c.want, ofBob)
			}
		})
	}
}

func TestRedact_HidesAffectedJobsOfOthers(t *testing.T) {
	core := newCore(t, "'jobs'")
	core.MustApply(t, submitAs(alice))
	core.MustApply(t, submitAs(bob))
	condition := &health.Condition{Finding: health.Finding{Evidence: "pid=7, name=train.py"}, Users: []uint32{alice}}
	e := &event.Event{Type: event.HealthType(health.Raised), Health: &health.Transition{Jobs: []job.ID{1, 2}, Condition: condition}}
	got := newView(core.Snapshot(), &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: bob}}).redact(e)
	if !slices.Equal(got.Health.Jobs, []job.ID{2}) || !slices.Equal(e.Health.Jobs, []job.ID{1, 2}) {
		t.Errorf("bob sees jobs %v of the stored %v, want [2] of [1 2]", got.Health.Jobs, e.Health.Jobs)
	}
	if c := got.Health.Condition; c.Finding.Evidence != "" || c.Users != nil {
		t.Errorf("bob sees evidence %q and users %v, want neither", c.Finding.Evidence, c.Users)
	}
	if condition.Finding.Evidence == "" {
		t.Error("the stored condition has lost its evidence")
	}
}

func TestRedact_HidesIdleGPUsIfUsageIsPrivate(t *testing.T) {
	snap := newCore(t, "'usage'").Snapshot()
	e := &event.Event{Type: event.JobGPUsIdle, Job: &event.Job{ID: 1, UID: alice}}
	for uid, want := range map[uint32]bool{alice: true, bob: false} {
		if got := newView(snap, &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: uid}}).redact(e); (got != nil) != want {
			t.Errorf("user %d sees %+v", uid, got)
		}
	}
}

func TestListEvents_Pages(t *testing.T) {
	core := newCore(t, "")
	const jobs = 5000
	for range jobs / 100 {
		statetest.Apply(t, core.Machine, slices.Repeat([]state.Command{submitAs(alice)}, 100)...)
	}
	q := &api.EventQuery{Filter: event.Filter{Types: []string{"job"}}}
	var ids []job.ID
	pages := 0
	for more := true; more; pages++ {
		var page api.EventList
		if err := core.Call(t, alice, api.MethodEvents, q, &page); err != nil {
			t.Fatal(err)
		}
		for _, e := range page.Events {
			ids = append(ids, e.Job.ID)
		}
		q.After = page.Next
		more = page.More
	}
	if pages < 2 || len(ids) != jobs || len(slices.Compact(ids)) != jobs || !slices.IsSorted(ids) {
		t.Errorf("got %d events in %d pages, want each of %d jobs once, in order, in several pages", len(ids), pages, jobs)
	}

	q.After++
	err := core.Call(t, alice, api.MethodEvents, q, &api.EventList{})
	if apiErr, ok := errors.AsType[*api.Error](err); !ok || apiErr.Kind != api.ErrInvalid {
		t.Errorf("a cursor from the future gives %v, want an invalid request", err)
	}
}

// scriptedSource applies the next command whenever a reader waits for a change.
type scriptedSource struct {
	*handlertest.Core
	t        *testing.T
	commands []state.Command
}

func (s *scriptedSource) Changed(*state.Snapshot) <-chan struct{} {
	s.MustApply(s.t, s.commands[0])
	s.commands = s.commands[1:]
	changed := make(chan struct{})
	close(changed)
	return changed
}

func TestRead_WaitsForVisibleEvent(t *testing.T) {
	source := &scriptedSource{newCore(t, "'jobs'"), t, []state.Command{submitAs(bob), submitAs(alice)}}
	page, err := Read(context.Background(), source, &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: alice}}, &api.EventQuery{After: 1, Wait: true})
	if err != nil {
		t.Fatal(err)
	}
	if got := cursors(page); !slices.Equal(got, []uint64{3}) {
		t.Errorf("got cursors %v, want only that of alice's job, 3", got)
	}
}
