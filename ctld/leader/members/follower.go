package members

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/nss"
	"muster/job"
	"muster/state"
)

const (
	// Interval is the time between two comparisons with the name service.
	Interval = 30 * time.Second
	// confirmTime is how long a user must have been missing to be removed. Enroll, which uses a cache, would undo an earlier removal.
	confirmTime = nss.MembershipTTL
	// exodusTime replaces confirmTime if so many are missing that a fault of the directory is the likelier cause.
	exodusTime = 24 * time.Hour
	// membersPerCommand bounds the cost of one log entry.
	membersPerCommand = 2000
)

// Follower updates the users of accounts during one term of leadership.
type Follower struct {
	Env    *task.Env
	Source nss.Source
	State  service.State

	missingSince map[accounting.Member]job.Time

	mu       sync.Mutex
	problems []api.HostProblem
}

// Run calls Update at each Interval until ctx is canceled.
func (f *Follower) Run(ctx context.Context) {
	f.Env.Every(ctx, Interval, func(snap, _ *state.Snapshot) { f.Update(ctx, snap) })
}

// Update compares the accounts with their groups, and commits what has changed.
func (f *Follower) Update(ctx context.Context, snap *state.Snapshot) {
	registry := snap.Registry()
	var differences []Difference
	var err error
	if registry.HasGroups() {
		differences, err = Compare(ctx, f.Source, registry, registry.GroupAccounts())
	}
	if err != nil {
		f.missingSince = nil // what was missing before a failure may have been its beginning
		f.setProblems([]api.HostProblem{{Text: err.Error() + "; no user joins or leaves an account meanwhile", Fix: "Repair the name service of the controller that leads."}})
		f.Env.CountError(ctx)
		return
	}
	p := decide(differences, f.missingSince, f.Env.Core.Now())
	f.missingSince = p.missingSince
	f.setProblems(p.problems)
	// Those who join come first, so that a user who has moved is never without an account.
	for joined := range slices.Chunk(p.joined, membersPerCommand) {
		registry = f.commit(ctx, registry, joined, nil)
	}
	for left := range slices.Chunk(p.left, membersPerCommand) {
		registry = f.commit(ctx, registry, nil, left)
	}
}

// commit changes a registry and returns the result. It returns nil, and does nothing for nil, if the commit fails or
// somebody else has changed the registry. The next update then compares again.
func (f *Follower) commit(ctx context.Context, registry *accounting.Registry, joined, left []accounting.Member) *accounting.Registry {
	if registry == nil {
		return nil
	}
	snap, err := changeMembers(ctx, f.State, registry, joined, left)
	if err != nil && ctx.Err() == nil {
		f.Env.Log.Warn("failed to update the users of accounts", "err", err)
		f.Env.CountError(ctx)
	}
	if err != nil || snap.Registry().Serial != registry.Serial+1 {
		return nil
	}
	return snap.Registry()
}

// Problems returns what muster doctor should report about the last update.
func (f *Follower) Problems() []api.HostProblem {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.problems
}

func (f *Follower) setProblems(problems []api.HostProblem) {
	isNew := len(f.Problems()) == 0
	for i := range problems {
		problems[i].Check = "accounts"
		if isNew {
			f.Env.Log.Warn("accounts do not follow their groups", "problem", problems[i].Text)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.problems = problems
}

// plan is what to do about the differences.
type plan struct {
	joined, left []accounting.Member
	missingSince map[accounting.Member]job.Time
	problems     []api.HostProblem
}

// decide returns the plan for now. missingSince is that of the previous plan.
func decide(differences []Difference, missingSince map[accounting.Member]job.Time, now job.Time) plan {
	p := plan{missingSince: map[accounting.Member]job.Time{}}
	missing, users := 0, 0
	for _, d := range differences {
		missing += len(d.Left)
		users += d.Users
	}
	for _, d := range differences {
		p.joined = append(p.joined, d.Joined...)
		if len(d.UnknownGroups) > 0 {
			p.problems = append(p.problems, api.HostProblem{
				Text: fmt.Sprintf("the name service does not know %s of account %s, so nobody leaves that account", describeGroups(d.UnknownGroups), d.Account),
				Fix:  fmt.Sprintf("Repair the directory, or correct the name with sacctmgr modify account %s set Groups=NAME.", d.Account),
			})
		}
		wait := confirmTime
		if isExodus := len(d.Left) > 1 && 2*len(d.Left) > d.Users || missing > 10 && 10*missing > users; isExodus {
			wait = exodusTime
		}
		var waiting []accounting.Member
		for _, m := range d.Left {
			since, wasMissing := missingSince[m]
			if !wasMissing {
				since = now
			}
			p.missingSince[m] = since
			if now.Sub(since) >= wait {
				p.left = append(p.left, m)
			} else {
				waiting = append(waiting, m)
			}
		}
		if wait == exodusTime && len(waiting) > 0 {
			p.problems = append(p.problems, api.HostProblem{
				Text: fmt.Sprintf("the groups of account %s lack %d of its %s, such as %s; so many are removed only after a day, because the directory may be incomplete",
					d.Account, len(waiting), english.Count(d.Users, "user"), waiting[0].User),
				Fix: fmt.Sprintf("Repair the directory, or remove them now with sacctmgr delete user NAME account=%s.", d.Account),
			})
		}
	}
	return p
}

func describeGroups(names []string) string {
	return english.Choose(len(names), "the group ", "the groups ") + english.List(names)
}

// UnknownGroupsError returns the error for an attempt to give the account its UnknownGroups, or nil if there are none.
func (d *Difference) UnknownGroupsError() error {
	if len(d.UnknownGroups) == 0 {
		return nil
	}
	return fmt.Errorf("account %s: the controller's name service does not know %s; check the spelling and its case with getent group", d.Account, describeGroups(d.UnknownGroups))
}
