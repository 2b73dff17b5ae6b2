package periodic

import (
	"context"
	"slices"
	"time"

	"muster/accounting"
	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/internal/timezone"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// budgetCheckInterval bounds how long running jobs can use a budget after it has run out, without being told.
const budgetCheckInterval = 5 * time.Second

// updateUsage decays fair-share usage and enforces usage limits if priority.calc_period has passed since any leader last did so,
// if a month has ended, or if a budget has reached a threshold. It returns the snapshot to continue with.
func (u *PriorityUpdater) updateUsage(ctx context.Context, snap *state.Snapshot) *state.Snapshot {
	r := u.runner
	now := r.Env.Core.Now()
	if r.untilUsageUpdate(snap) > 0 {
		if now.Sub(u.budgetsCheckedAt) < budgetCheckInterval {
			return snap
		}
		u.budgetsCheckedAt = now
		if !snap.HasBudgetNews(now) {
			// A job that was suspended or out of reach when its budget ran out may be running again.
			if slices.ContainsFunc(snap.Balances(now), func(b accounting.Balance) bool { return b.Left() == 0 }) {
				r.enforceUsageLimits(ctx, snap)
			}
			return snap
		}
	}
	update := &state.DecayUsage{Reset: lastUsageReset(snap.Cluster(), now)}
	if snap.Version() >= 2 {
		update.Calendar = service.CalendarAt(now, service.ClusterZone(snap))
	}
	if r.Env.Propose(ctx, "usage decay", update) == task.Uncommitted {
		return snap
	}
	r.enforceUsageLimits(ctx, r.Env.Core.Snapshot())
	return r.Env.Core.Snapshot()
}

// untilNextPass returns the time until updateUsage may have something to do.
func (r *Runner) untilNextPass(snap *state.Snapshot) time.Duration {
	if snap.Registry().ForJobs().HasBudgets() {
		return min(r.untilUsageUpdate(snap), budgetCheckInterval)
	}
	return r.untilUsageUpdate(snap)
}

// untilUsageUpdate returns the time until the next usage update is due.
func (r *Runner) untilUsageUpdate(snap *state.Snapshot) time.Duration {
	period := time.Duration(max(1, snap.Cluster().Policy.Priority.CalcPeriod)) * time.Second
	calendar := snap.Calendar()
	if snap.UsageAt() == 0 || calendar == nil && snap.Version() >= 2 {
		return 0
	}
	// An outage counts as an update. A reset that it has skipped must not wait, or it would erase the usage that the nodes report next.
	if _, end := snap.LastOutage(); end == snap.UsageAt() && lastUsageReset(snap.Cluster(), end) > snap.UsageResetAt() {
		return 0
	}
	due := snap.UsageAt().Add(period)
	if calendar != nil {
		due = min(due, calendar.End)
	}
	return max(0, due.Sub(r.Env.Core.Now()))
}

// lastUsageReset returns the latest time at or before now at which usage is to be reset
// (PriorityUsageResetPeriod in slurm.conf(5)), which is a midnight in the cluster's time zone. It
// returns 0 if usage is never reset or the zone cannot be loaded.
func lastUsageReset(c *settings.Cluster, now job.Time) job.Time {
	zone, err := time.LoadLocation(c.TimeZone)
	if err != nil {
		return 0
	}
	t := now.Std().In(zone)
	year, month, day := t.Date()
	switch c.Policy.Priority.Reset {
	case partition.ResetDaily:
	case partition.ResetWeekly:
		day -= int(t.Weekday())
	case partition.ResetMonthly:
		day = 1
	case partition.ResetQuarterly:
		month -= (month - 1) % 3
		day = 1
	case partition.ResetYearly:
		month = time.January
		day = 1
	default:
		return 0
	}
	return job.NewTime(timezone.Date(year, month, day, 0, 0, 0, 0, zone))
}
