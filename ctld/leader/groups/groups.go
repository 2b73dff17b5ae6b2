// Package groups keeps the group names of the jobs' owners current, like Slurm's GroupUpdateTime.
//
// The scheduler is a pure function, so the groups that partitions and reservations check are part of each job.
// They are updated in running jobs too, which may be requeued at any time.
package groups

import (
	"context"
	"slices"
	"sync"
	"time"

	"muster/ctld/leader/task"
	"muster/internal/nss"
	"muster/job"
	"muster/state"
)

const (
	interval = 3 * time.Second
	// jobsPerCommand bounds the cost of one log entry.
	jobsPerCommand = 1000
)

// Updater updates the groups during one term of leadership.
type Updater struct {
	Env   *task.Env
	Names *nss.Resolver

	isClear bool // no job has groups
}

type user struct {
	uid  uint32
	name string
}

// Run updates the groups until ctx is canceled. It calls updated after its first pass. No job may start before that,
// because the cluster may have been without a leader for any length of time.
func (u *Updater) Run(ctx context.Context, updated func()) {
	func() {
		defer updated() // also after a panic
		if snap := u.Env.Core.Snapshot(); snap.DependsOnGroups() {
			u.update(ctx, snap)
		}
	}()
	u.Env.Every(ctx, interval, func(snap, _ *state.Snapshot) { u.update(ctx, snap) })
}

func (u *Updater) update(ctx context.Context, snap *state.Snapshot) {
	isNeeded := snap.DependsOnGroups()
	if u.isClear && !isNeeded {
		return
	}
	jobs := jobsByUser(snap)
	var groups map[user][]string
	if isNeeded {
		groups = u.lookUp(ctx, jobs)
	}
	u.isClear = !isNeeded
	for owner, list := range jobs {
		for _, cmd := range updates(owner.uid, groups[owner], list) {
			u.isClear = false
			if u.Env.Propose(ctx, "group updates", cmd) == task.Uncommitted {
				return
			}
		}
	}
}

func jobsByUser(snap *state.Snapshot) map[user][]*job.Job {
	jobs := map[user][]*job.Job{}
	for j := range snap.Jobs() {
		if !j.IsTerminal() {
			owner := user{j.Owner.UID, j.Owner.User}
			jobs[owner] = append(jobs[owner], j)
		}
	}
	return jobs
}

// lookUp returns the groups of the users, with nil for those whose lookup fails.
func (u *Updater) lookUp(ctx context.Context, jobs map[user][]*job.Job) map[user][]string {
	groups := map[user][]string{}
	var mu sync.Mutex
	var lookups sync.WaitGroup
	for owner, list := range jobs {
		lookups.Go(func() { // the resolver bounds the lookups that run at once
			names, err := u.Names.GroupNames(ctx, owner.uid, owner.name, nss.ShortWait)
			if err != nil && ctx.Err() == nil && list[0].Owner.GroupNames != nil {
				u.Env.Log.Warn("failed to look up groups; jobs that depend on them wait", "user", owner.name, "err", err)
			}
			mu.Lock()
			defer mu.Unlock()
			groups[owner] = names
		})
	}
	lookups.Wait()
	return groups
}

// updates returns the commands that give a user's jobs the named groups.
func updates(uid uint32, names []string, jobs []*job.Job) []state.Command {
	var stale []job.ID
	var current *job.Owner // jobs share their owner, who may have hundreds of groups
	for _, j := range jobs {
		if j.Owner == current || slices.Equal(j.Owner.GroupNames, names) {
			current = j.Owner
		} else {
			stale = append(stale, j.ID)
		}
	}
	var cmds []state.Command
	for ids := range slices.Chunk(stale, jobsPerCommand) {
		cmds = append(cmds, &state.SetGroups{UID: uid, Names: names, Jobs: ids})
	}
	return cmds
}
