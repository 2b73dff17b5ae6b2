package readmodel

import (
	"cmp"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/sched/quota"
	"muster/state"
)

// Guarantees is like core.Guarantees, but costs nothing if snap has no guarantees.
func Guarantees(core service.Scheduler, snap *state.Snapshot) *quota.Report {
	if !snap.Registry().HasGuarantees() {
		return &quota.Report{}
	}
	return core.Guarantees()
}

// Standing returns how guarantees regard a job, or nil if it is not running or they do not concern it.
// The result is shared.
func (v *Jobs) Standing(j *job.Job) *job.Standing {
	if !j.State.IsActive() {
		return nil
	}
	if v.guarantees == nil {
		v.guarantees = Guarantees(v.core, v.snap)
	}
	return v.guarantees.StandingOf(j)
}

// QuotaJobs returns the visible running jobs that count against guarantees, by account and then by ID.
func QuotaJobs(core service.Scheduler, snap *state.Snapshot, vis service.Visibility) map[string][]api.QuotaJobRecord {
	report := Guarantees(core, snap)
	byAccount := map[string][]api.QuotaJobRecord{}
	for _, j := range slices.SortedFunc(snap.AllocatedJobs(), func(a, b *job.Job) int { return cmp.Compare(a.ID, b.ID) }) {
		if s := report.StandingOf(j); s != nil && j.Het.Offset == 0 && vis.CanSeeJob(j) {
			account := j.Account
			if snap.Registry().Account(account) == nil {
				account = accounting.RootAccount // as in the ledger
			}
			byAccount[account] = append(byAccount[account], api.QuotaJobRecord{Job: displayID(j), User: j.Owner.User, Account: account, Standing: *s})
		}
	}
	return byAccount
}

// redactClaim returns a claim, which may be nil, without the figures of the accounts that muster quota hides
// from the caller.
func redactClaim(snap *state.Snapshot, r *service.Request, claim *job.Claim) *job.Claim {
	if claim == nil {
		return nil
	}
	usage := r.Visibility(snap, "usage")
	accounts := r.Visibility(snap, "accounts")
	own := snap.Registry().UserAssocs(r.Caller.User)
	redacted := *claim
	redacted.Needs = slices.Clone(claim.Needs)
	for i, n := range claim.Needs {
		isMember := slices.ContainsFunc(own, func(a *accounting.Association) bool { return a.Account == n.Account })
		if !isMember && !(usage.CanSeeAccount(n.Account) && accounts.CanSeeAccount(n.Account)) {
			redacted.Needs[i] = job.Need{Charge: n.Charge}
		}
	}
	return &redacted
}
