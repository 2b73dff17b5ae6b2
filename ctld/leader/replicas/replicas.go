// Package replicas keeps the replicas of services running.
//
// It submits and replaces replicas, lets a successor become ready before a planned change, and scales each service to
// the load that the gateways report. A replica is first retired, which takes it out of the gateways' routes, and
// canceled once its open requests have finished. Only the load is in the leader's memory; everything else is replicated.
package replicas

import (
	"context"
	"time"

	"muster/ctld/leader/task"
	"muster/internal/english"
	"muster/internal/retry"
	"muster/job"
	"muster/state"
)

const (
	interval = 500 * time.Millisecond
	// refusalDelay is the mean wait before a template that was refused is tried again.
	refusalDelay    = 5 * time.Second
	maxRefusalBytes = 512
	// maxOwnerSubmissions bounds the replicas that one user's services submit in an interval. They bypass the flow
	// control of requests, and one scancel can make thousands due.
	maxOwnerSubmissions = 32
)

// Runner reconciles the services during one term of leadership.
type Runner struct {
	Env      *task.Env
	Gateways *Gateways
	// PendingReasons returns why the scheduler last left a job pending, or nil.
	PendingReasons func(job.ID) []job.PendingReason
	// Admit passes a template through the admission of jobs. Its error is shown to users.
	Admit func(context.Context, *state.Template) (*state.NewJob, []state.Blob, error)
	// Commit commits a command together with the blobs that it refers to.
	Commit func(context.Context, state.Command, []state.Blob) (state.Result, error)
}

// Run reconciles the services until ctx is canceled.
func (r *Runner) Run(ctx context.Context) {
	since := r.Env.Core.Now()
	lulls := map[job.ServiceID]lull{}
	workers := task.NewWorkers[job.ServiceID](r.Env, "submission of replicas") // the job submit script may be slow
	workers.Every(ctx, interval, func(snap, _ *state.Snapshot) {
		now := r.Env.Core.Now()
		load := r.Gateways.load(since, now)
		var updates []state.Command
		submitted := allowance{}
		submissions := map[*state.Service][]uint32{}
		nextLulls := map[job.ServiceID]lull{}
		c := newCluster(snap, r.PendingReasons)
		for v := range snap.Services() {
			var desired uint32
			desired, nextLulls[v.ID] = scale(snap, v, load, lulls[v.ID], now)
			p := decide(c, v, desired, load, now)
			p.update.RenewKeys = load.keysToRenew(snap, v, now)
			if !p.update.IsEmpty() {
				updates = append(updates, &p.update)
			}
			if workers.IsBusy(v.ID) {
				continue
			}
			if revisions := submitted.take(v.UID, p.submit); len(revisions) > 0 {
				submissions[v] = revisions
			}
		}
		lulls = nextLulls
		if r.Env.Propose(ctx, "replicas of services", updates...) == task.Uncommitted {
			return
		}
		for v, revisions := range submissions {
			workers.Start(v.ID, func(ctx context.Context) state.Command {
				r.submit(ctx, v, revisions)
				return nil
			})
		}
	})
}

// allowance counts the submissions of one pass, by UID.
type allowance map[uint32]int

// take returns as many of the revisions as their owner may still submit, and counts them.
func (a allowance) take(uid uint32, revisions []uint32) []uint32 {
	n := min(len(revisions), maxOwnerSubmissions-a[uid])
	a[uid] += n
	return revisions[:n]
}

// submit adds a replica for each of the revisions, until the service changes. It records refusals, and pauses after one.
func (r *Runner) submit(ctx context.Context, v *state.Service, revisions []uint32) {
	version := v.Version
	var refused *state.Template
	for _, revision := range revisions {
		t := v.Template(revision)
		if t == refused {
			continue
		}
		add := &state.AddReplica{Service: v.ID, Version: version, Revision: revision}
		refusal, ok := r.add(ctx, t, *add)
		switch {
		case !ok:
			return
		case refusal == "":
			version++
			continue
		}
		refused = t
		add.Refusal = english.Truncate(english.Printable(refusal), maxRefusalBytes)
		if add.Refusal != t.Status.Refusal {
			r.Env.Log.Info("replica refused", "service", v.Name, "user", v.User, "reason", add.Refusal)
			r.Env.Propose(ctx, "refusal of a replica", add)
		}
	}
	if refused != nil {
		r.Env.Sleep(ctx, retry.Jitter(refusalDelay))
	}
}

// add admits and commits one replica, and returns why it was refused, or "". ok is false if the decision is outdated.
func (r *Runner) add(ctx context.Context, t *state.Template, cmd state.AddReplica) (refusal string, ok bool) {
	n, blobs, err := r.Admit(ctx, t)
	if err != nil {
		return err.Error(), ctx.Err() == nil
	}
	cmd.Job = n
	result, err := r.Commit(ctx, &cmd, blobs)
	if err != nil && ctx.Err() == nil {
		r.Env.Log.Warn("failed to commit a replica", "service", cmd.Service, "err", err)
		r.Env.CountError(ctx)
	}
	return result.Text, err == nil && result.Code != state.Conflict
}
