// Package events serves the cluster's event stream.
//
// The stream is read in pages. A controller keeps nothing for a reader between two pages, so a slow
// reader costs it at most one page, and a reader may change controllers at any time.
package events

import (
	"context"
	"slices"
	"time"

	"muster/api"
	"muster/ctld/flowcontrol"
	"muster/ctld/service"
	"muster/event"
	"muster/job"
	"muster/state"
)

// A page ends when it holds maxPageBytes, by event.Event.Size, or has examined maxPageScan events.
const (
	maxPageBytes = 1 << 20
	maxPageScan  = 10_000
)

// rescanInterval is the shortest time between two scans for a waiting reader. A busy cluster
// publishes hundreds of snapshots per second.
const rescanInterval = 50 * time.Millisecond

// Methods returns the RPCs of this package. Any controller serves them.
func Methods() []service.Method {
	return []service.Method{
		service.Unary(api.MethodEvents, listEvents),
	}
}

func listEvents(ctx context.Context, core service.Core, r *service.Request, q *api.EventQuery) (*api.EventList, error) {
	page, err := Read(ctx, core, r, q)
	if err != nil {
		return nil, err
	}
	return page, nil
}

// Source provides the replicated state. service.Core implements it.
type Source interface {
	Snapshot() *state.Snapshot
	Changed(*state.Snapshot) <-chan struct{}
}

// Read returns the next page of the events that match q and that the caller of r may see. source
// must have applied everything that was committed before the call. Read returns an api.ErrInvalid
// error for an invalid filter or cursor, and the error of ctx if that ends during a wait.
func Read(ctx context.Context, source Source, r *service.Request, q *api.EventQuery) (*api.EventList, error) {
	size, err := q.Filter.Size()
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	if err := r.Memory.Charge(size); err != nil {
		return nil, err
	}
	matcher, err := q.Filter.Compile()
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	snap := source.Snapshot()
	if q.After > snap.LastCursor() {
		return nil, &api.Error{
			Kind: api.ErrInvalid,
			Text: "the event cursor is ahead of the cluster's last event",
			Hint: "it may come from another cluster; start again without a cursor",
		}
	}
	page := readPage(snap, r, matcher, q.After)
	timeout := time.NewTimer(api.MaxEventWait)
	defer timeout.Stop()
	for q.Wait && len(page.Events) == 0 && !page.More {
		resume := flowcontrol.Yield(ctx)
		select {
		case <-ctx.Done():
		case <-timeout.C:
			resume()
			return page, nil
		case <-source.Changed(snap):
			time.Sleep(rescanInterval)
		}
		resume()
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		snap = source.Snapshot()
		page = readPage(snap, r, matcher, page.Next)
	}
	return page, nil
}

// readPage returns the page after a cursor in one snapshot.
func readPage(snap *state.Snapshot, r *service.Request, matcher *event.Matcher, after uint64) *api.EventList {
	page := &api.EventList{Next: snap.LastCursor()}
	view := newView(snap, r)
	size := 0
	scanned := 0
	for e := range snap.Events(after) {
		if visible := view.redact(e); visible != nil && matcher.Match(visible) {
			page.Events = append(page.Events, *visible)
			size += visible.Size()
		}
		scanned++
		if size >= maxPageBytes || scanned == maxPageScan {
			page.More = e.Cursor < page.Next
			page.Next = e.Cursor
			break
		}
	}
	return page
}

// Redactor returns a function that applies PrivateData to an event for the caller of r. The function
// returns nil for a hidden event.
func Redactor(snap *state.Snapshot, r *service.Request) func(*event.Event) *event.Event {
	return newView(snap, r).redact
}

// view applies PrivateData to events.
type view struct {
	snap       *state.Snapshot
	jobs       service.Visibility
	usage      service.Visibility
	hidesNodes bool
}

func newView(snap *state.Snapshot, r *service.Request) view {
	return view{snap: snap, jobs: r.Visibility(snap, "jobs"), usage: r.Visibility(snap, "usage"), hidesNodes: r.HidesNodeHistory(snap)}
}

// redact returns e as the caller may see it, or nil if it is hidden.
func (v view) redact(e *event.Event) *event.Event {
	category := e.Category()
	switch {
	case v.hidesNodes && (category == event.Nodes || category == event.Health):
		return nil
	case e.Job != nil && !v.jobs.CanSeeJobOf(e.Job.UID, e.Job.User, e.Job.Account):
		return nil
	case (e.Type == event.JobGPUsIdle || e.Type == event.JobGPUsUsed) && !v.usage.CanSeeJobOf(e.Job.UID, e.Job.User, e.Job.Account):
		return nil
	case e.Health != nil && !v.jobs.SeesAll():
		transition := *e.Health
		transition.Jobs = slices.DeleteFunc(slices.Clone(transition.Jobs), func(id job.ID) bool { return v.jobs.Job(v.snap, id) == nil })
		if transition.Condition != nil {
			condition := *transition.Condition
			condition.Finding.Evidence = "" // it may name a job's process
			condition.Users = nil
			transition.Condition = &condition
		}
		redacted := *e
		redacted.Health = &transition
		return &redacted
	}
	return e
}
