package admin

import (
	"context"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// importWaiting is how many records may wait to be written to disk before more are
// taken over: they are kept in memory until then.
const importWaiting = 50_000

// importJobs is muster import: one part of a history.
func importJobs(ctx context.Context, core service.Core, r *service.Request) error {
	if !r.Administers(core.Snapshot()) {
		return api.Denied("only an administrator may import a history")
	}
	var req api.ImportRequest
	if len(r.Body) > api.MaxImportBytes {
		return api.Invalid("a part of a history is at most 256 KiB long; send less at once")
	}
	if err := r.Decode(&req); err != nil {
		return err
	}
	if n := len(req.Jobs) + len(req.Events); n == 0 || n > api.MaxImport {
		return api.Invalid("a part of a history has from 1 to 256 jobs and events")
	}
	if err := outboxRoom(ctx, core); err != nil {
		return err
	}
	// What is not kept would be taken for new, and counted, each time that it comes.
	kept := core.Snapshot().Kept()
	all := len(req.Jobs) + len(req.Events)
	req.Jobs = slices.DeleteFunc(req.Jobs, func(j job.Job) bool { return j.Times.End < kept.Jobs })
	req.Events = slices.DeleteFunc(req.Events, func(e api.UseEvent) bool { return e.To < kept.Events })
	old := all - len(req.Jobs) - len(req.Events)
	fresh, err := unknownJobs(ctx, core, req.Jobs)
	if err != nil {
		return err
	}
	events, err := unknownEvents(ctx, core, req.Events)
	if err != nil {
		return err
	}
	for i := range fresh {
		billExactly(core.Snapshot(), &fresh[i])
	}
	reply := &api.ImportReply{Taken: uint32(len(fresh) + len(events)), Old: uint32(old)}
	reply.Known = uint32(len(req.Jobs)+len(req.Events)) - reply.Taken
	if reply.Taken == 0 {
		return r.Answer(reply)
	}
	asked := ""
	if req.Name != "" {
		asked = new(service.Words).Add("muster", "import", req.Name).String()
	}
	result, err := r.Propose(ctx, core, r.SealAsked(core, &state.Import{Jobs: fresh, Charge: req.Charge, Events: events}, asked))
	if err != nil {
		return err
	}
	if err := service.ResultError(result); err != nil {
		return err
	}
	return r.Answer(reply)
}

// billExactly adds what sacct leaves out of a billing, the part below 1, by the weights
// of the partition of that name here, if they come to the same whole number.
func billExactly(snap *state.Snapshot, j *job.Job) {
	if j.Alloc == nil {
		return
	}
	p := snap.Partition(j.Alloc.Partition)
	if p == nil {
		return
	}
	exact := *j.Alloc
	accounting.Bill(&exact, p.Billing, snap.Cluster().Policy.Priority.Billing)
	if exact.Billing == j.Alloc.Billing {
		j.Alloc.BillingRest = exact.BillingRest
	}
}

// outboxRoom waits while many records are not on disk yet.
func outboxRoom(ctx context.Context, core service.Core) error {
	for {
		snap := core.Snapshot()
		if first, next := snap.OutboxRange(); next-first < importWaiting {
			return nil
		}
		select {
		case <-ctx.Done():
			return api.Errorf(api.ErrUnavailable, "finished jobs are not written to disk fast enough; try again")
		case <-core.Changed(snap):
		}
	}
}

// unknownEvents are those that the ledger lacks.
func unknownEvents(ctx context.Context, core service.Core, list []api.UseEvent) ([]accounting.Event, error) {
	if len(list) == 0 {
		return nil, nil
	}
	type event struct {
		kind     accounting.EventKind
		name     string
		from, to job.Time
	}
	kinds := map[string]accounting.EventKind{}
	for _, k := range []accounting.EventKind{accounting.NodeInService, accounting.NodeDown, accounting.NodeDrained} {
		kinds[k.String()] = k
	}
	from := list[0].From
	to := list[0].To
	for i := range list {
		from = min(from, list[i].From)
		to = max(to, list[i].To)
	}
	if from <= 0 || from >= to || to > core.Now() {
		return nil, api.Invalid("an event begins before it ends, and has ended")
	}
	use, err := core.Ledger().Use(ctx, from, to)
	if err != nil {
		return nil, err
	}
	known := map[event]bool{}
	for i := range use.Events {
		e := &use.Events[i]
		known[event{e.Kind, e.Name, e.From, e.To}] = true
	}
	var fresh []accounting.Event
	for i := range list {
		e := &list[i]
		if n := (event{kinds[e.Kind], e.Name, e.From, e.To}); !known[n] {
			known[n] = true
			fresh = append(fresh, accounting.Event{Kind: n.kind, Name: e.Name, From: e.From, To: e.To, Reason: e.Reason, By: e.By, Has: sizeOf(core.Snapshot(), e)})
		}
	}
	return fresh, nil
}

// sizeOf is what the node of an event had: as it says, or else as the node of that name here.
func sizeOf(snap *state.Snapshot, e *api.UseEvent) accounting.Amounts {
	var has accounting.Amounts
	for _, a := range e.Has {
		has = has.With(a.Name, a.Seconds)
	}
	if n := snap.NodeNamed(e.Name); n != nil && len(has) == 0 {
		return state.NodeHas(n)
	}
	return has
}

// foreignJob names one attempt of a job, its times in seconds as sacct prints them.
type foreignJob struct {
	id, array     job.ID
	submit, start int64
}

func attemptOf(j *job.Job) foreignJob {
	return foreignJob{j.ID, j.Array.JobID, j.Times.Submit.Unix(), j.Times.Start.Unix()}
}

// unknownJobs are those that the ledger lacks, each once.
func unknownJobs(ctx context.Context, core service.Core, jobs []job.Job) ([]job.Job, error) {
	known := make(map[foreignJob]bool, len(jobs))
	ids := make([]job.ID, len(jobs))
	for i := range jobs {
		ids[i] = jobs[i].ID
	}
	err := core.Ledger().Jobs(ctx, ids, func(j *job.Job) bool {
		known[attemptOf(j)] = true
		return true
	})
	if err != nil {
		return nil, err
	}
	var fresh []job.Job
	for i := range jobs {
		if n := attemptOf(&jobs[i]); !known[n] {
			known[n] = true
			fresh = append(fresh, jobs[i])
		}
	}
	return fresh, nil
}
