package periodic

import (
	"context"
	"time"

	"muster/job"
	"muster/partition"
	"muster/state"
)

// gatherUse brings past use up to date when priority.calc_period has passed since the
// last time, by any leader, ends jobs that may use no more, and returns the root to go on with.
func (k *Runner) gatherUse(ctx context.Context, snap *state.Snapshot) *state.Snapshot {
	if k.usageDue(snap) > 0 {
		return snap
	}
	if !k.Propose(ctx, "use", &state.Decay{Reset: lastReset(snap.Cluster(), k.Core.Now())}) {
		return snap
	}
	k.endOverspent(ctx, k.Core.Snapshot())
	return k.Core.Snapshot()
}

// usageDue is how long it is until past use is to be brought up to date.
func (k *Runner) usageDue(snap *state.Snapshot) time.Duration {
	period := time.Duration(max(1, snap.Cluster().Policy.Priority.CalcPeriod)) * time.Second
	if snap.UsageAt() == 0 {
		return 0
	}
	return max(0, snap.UsageAt().Add(period).Sub(k.Core.Now()))
}

// lastReset is the last moment at or before now at which past use is to be forgotten
// (slurm.conf(5), PriorityUsageResetPeriod): a midnight in the cluster's zone; 0 if
// never, or if the zone is not known here.
func lastReset(c *partition.Cluster, now job.Time) job.Time {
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
		month = month - (month-1)%3
		day = 1
	case partition.ResetYearly:
		month = time.January
		day = 1
	default:
		return 0
	}
	return job.TimeOf(time.Date(year, month, day, 0, 0, 0, 0, zone))
}
