package admin

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/flowcontrol"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// maxOutboxBacklog is the outbox length at which imports pause. Records stay in memory until they
// are written to the ledger.
const maxOutboxBacklog = 50_000

// eventsKey stands for all events in importer.claimed. No job has this ID.
const eventsKey job.ID = 0

// importer makes batches that share a record take turns, because looking a record up and committing
// it are separate steps. Other batches run concurrently.
type importer struct {
	mu      sync.Mutex
	claimed map[job.ID]chan struct{} // closed when the batch with that job is done
}

// claim waits until no other batch holds any of ids, and holds them until release is called.
func (im *importer) claim(ctx context.Context, ids []job.ID) (release func(), err error) {
	defer flowcontrol.Yield(ctx)()
	done := make(chan struct{})
	for other := im.tryClaim(ids, done); other != nil; other = im.tryClaim(ids, done) {
		select {
		case <-other:
		case <-ctx.Done():
			return nil, api.Errorf(api.ErrUnavailable, "timed out waiting for another import of the same records; retry")
		}
	}
	return func() {
		im.mu.Lock()
		defer im.mu.Unlock()
		for _, id := range ids {
			delete(im.claimed, id)
		}
		close(done)
	}, nil
}

// tryClaim claims all of ids and returns nil, or returns the channel of a batch that holds one.
func (im *importer) tryClaim(ids []job.ID, done chan struct{}) chan struct{} {
	im.mu.Lock()
	defer im.mu.Unlock()
	for _, id := range ids {
		if other := im.claimed[id]; other != nil {
			return other
		}
	}
	for _, id := range ids {
		im.claimed[id] = done
	}
	return nil
}

// importJobs handles one batch of muster migrate import. Jobs and events that are already in the ledger
// are skipped.
func (im *importer) importJobs(ctx context.Context, core service.Core, r *service.Request, req *api.ImportRequest) (*api.ImportReply, error) {
	if !r.IsAdministrator(core.Snapshot()) {
		return nil, api.Denied("only an administrator may import job history")
	}
	if n := len(req.Jobs) + len(req.Events); n+len(req.Usage) == 0 && req.ExportedAt == 0 || n > api.MaxImportJobs {
		return nil, api.Invalid("an import batch must contain 1 to 256 jobs and events")
	}
	if last := core.Snapshot().ExportedAt(); req.ExportedAt != 0 && req.ExportedAt < last && !req.Force {
		return nil, api.Errorf(api.ErrState, "the archive was exported at %s, and would undo the import of a newer one from %s; export again, or use --force",
			req.ExportedAt.Std().UTC().Format(time.RFC3339), last.Std().UTC().Format(time.RFC3339))
	}
	if err := waitForOutbox(ctx, core); err != nil {
		return nil, err
	}
	// Drop records older than the retention period. They would never be found in the ledger, so
	// every import would count them again.
	retainedSince := core.Snapshot().Retention()
	all := len(req.Jobs) + len(req.Events)
	req.Jobs = slices.DeleteFunc(req.Jobs, func(j job.Job) bool { return j.Times.End < retainedSince.Jobs })
	req.Events = slices.DeleteFunc(req.Events, func(e api.UsageEvent) bool { return e.To < retainedSince.Events })
	expired := all - len(req.Jobs) - len(req.Events)
	ids := jobIDs(req.Jobs)
	if len(req.Events) > 0 {
		ids = append(ids, eventsKey)
	}
	release, err := im.claim(ctx, ids)
	if err != nil {
		return nil, err
	}
	defer release()
	fresh, collisions, err := filterNewJobs(ctx, core, req.Jobs)
	if err != nil {
		return nil, err
	}
	events, err := filterNewEvents(ctx, core, req.Events)
	if err != nil {
		return nil, err
	}
	for i := range fresh {
		restoreBillingFraction(core.Snapshot(), &fresh[i])
	}
	reply := &api.ImportReply{Imported: uint32(len(fresh) + len(events)), Expired: uint32(expired), Collisions: collisions}
	reply.Duplicates = uint32(len(req.Jobs)+len(req.Events)) - reply.Imported
	if reply.Imported == 0 && len(req.Usage) == 0 && req.ExportedAt == 0 {
		return reply, nil
	}
	commandLine := ""
	if req.Name != "" {
		commandLine = new(service.CommandLine).Add("muster", "migrate", "import", req.Name).String()
	}
	command := &state.ImportJobs{Jobs: fresh, Charge: req.Charge, Events: events, Usage: req.Usage, UsageAt: req.UsageAt, ExportedAt: req.ExportedAt}
	// The command may commit after the client has gone, so the claim must last until the outcome is known.
	result, err := r.Propose(context.WithoutCancel(ctx), core, r.NewAuditedEnvelope(core, command, commandLine))
	if err != nil {
		return nil, err
	}
	if err := service.ResultError(result); err != nil {
		return nil, err
	}
	return reply, nil
}

// restoreBillingFraction restores the fractional part of a job's billing, which sacct omits. It
// uses the weights of the local partition with the same name, if those give the same integer part.
func restoreBillingFraction(snap *state.Snapshot, j *job.Job) {
	if j.Alloc == nil {
		return
	}
	p := snap.Partition(j.Alloc.Partition)
	if p == nil {
		return
	}
	exact := *j.Alloc
	accounting.SetBilling(&exact, p.Billing, snap.Cluster().Policy.Priority.Billing)
	if exact.Billing == j.Alloc.Billing {
		j.Alloc.BillingFraction = exact.BillingFraction
	}
}

// waitForOutbox blocks until the outbox is shorter than maxOutboxBacklog.
func waitForOutbox(ctx context.Context, core service.Core) error {
	for {
		snap := core.Snapshot()
		if first, next := snap.OutboxRange(); next-first < maxOutboxBacklog {
			return nil
		}
		select {
		case <-ctx.Done():
			return api.Errorf(api.ErrUnavailable, "timed out waiting for finished jobs to be written to the ledger; retry")
		case <-core.Changed(snap):
		}
	}
}

// filterNewEvents returns the events in list that are not in the ledger yet.
func filterNewEvents(ctx context.Context, core service.Core, list []api.UsageEvent) ([]accounting.Event, error) {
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
		return nil, api.Invalid("an imported event must start before it ends and must end in the past")
	}
	use, err := core.Ledger().UsageRollup(ctx, from, to, rollup.AllLive)
	if err != nil {
		return nil, err
	}
	known := map[event]bool{}
	inService := map[string][]*accounting.Event{}
	for i := range use.Events {
		e := &use.Events[i]
		known[event{e.Kind, e.Name, e.From, e.To}] = true
		if e.Kind == accounting.NodeInService {
			inService[e.Name] = append(inService[e.Name], e)
		}
	}
	var fresh []accounting.Event
	for i := range list {
		e := &list[i]
		if kinds[e.Kind] == accounting.NodeInService { // an earlier export ended in the middle of its last period
			for _, old := range inService[e.Name] {
				if old.From < e.To && e.From < old.To {
					e.From = old.To
				}
			}
		}
		if n := (event{kinds[e.Kind], e.Name, e.From, e.To}); !known[n] && e.From < e.To {
			known[n] = true
			fresh = append(fresh, accounting.Event{Kind: n.kind, Name: e.Name, From: e.From, To: e.To, Reason: e.Reason, User: e.By, TRES: eventTRES(core.Snapshot(), e)})
		}
	}
	return fresh, nil
}

// eventTRES returns the TRES of an event's node: those in the event, or else those of the local
// node with that name.
func eventTRES(snap *state.Snapshot, e *api.UsageEvent) accounting.TRESList {
	var tres accounting.TRESList
	for _, a := range e.Resources {
		tres = tres.With(a.Name, a.Seconds)
	}
	if n := snap.NodeByName(e.Name); n != nil && len(tres) == 0 {
		return state.NodeTRES(n)
	}
	return tres
}

// attemptKey identifies one attempt of a job, as in Slurm's database. The start time is not part of
// it, because Slurm can clear that after the attempt has ended.
type attemptKey struct {
	id, array job.ID
	submit    int64 // in seconds, the precision of sacct
}

func attemptKeyFor(j *job.Job) attemptKey {
	return attemptKey{j.ID, j.Array.JobID, j.Times.Submit.Unix()}
}

func jobIDs(jobs []job.Job) []job.ID {
	ids := make([]job.ID, len(jobs))
	for i := range jobs {
		ids[i] = jobs[i].ID
	}
	return ids
}

// filterNewJobs returns the jobs that have not been imported yet, without duplicates. collisions are
// the IDs of jobs that this cluster has issued too.
func filterNewJobs(ctx context.Context, core service.Core, jobs []job.Job) (fresh []job.Job, collisions []job.ID, err error) {
	snap := core.Snapshot() // first, so that a job that is purged in between is not missed
	known := make(map[attemptKey]bool, len(jobs))
	isLocal := map[job.ID]bool{}
	batch := accounting.Lookup{IDs: jobIDs(jobs), From: math.MaxInt64}
	for i := range jobs {
		batch.From = min(batch.From, jobs[i].Times.Submit)
		batch.To = max(batch.To, jobs[i].Times.Submit)
	}
	add := func(j *job.Job) bool {
		if j.Imported {
			known[attemptKeyFor(j)] = true
		} else {
			isLocal[j.ID] = true
		}
		return true
	}
	const recordsForCollisions = 8 // an ID can have many thousands if it belongs to a cron entry
	for _, lookup := range []accounting.Lookup{batch, {IDs: batch.IDs, Latest: recordsForCollisions}} {
		if err := core.Ledger().Jobs(ctx, lookup, add); err != nil {
			return nil, nil, err
		}
	}
	for i := range jobs {
		if id := jobs[i].ID; isLocal[id] || snap.Job(id) != nil {
			collisions = append(collisions, id)
		}
		if n := attemptKeyFor(&jobs[i]); !known[n] {
			known[n] = true
			fresh = append(fresh, jobs[i])
		}
	}
	return fresh, collisions, nil
}
