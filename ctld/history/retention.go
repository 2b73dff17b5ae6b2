package history

import (
	"context"
	"time"

	"muster/accounting"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// maintenanceInterval is how often the ledger is purged.
const maintenanceInterval = 10 * time.Minute

// maintenanceLoop purges expired records until ctx is
// done. Failures are logged and retried in the next round.
func (l *Ledger) maintenanceLoop(ctx context.Context) error {
	for l.sleep(ctx, maintenanceInterval) {
		snap := l.cfg.Core.Snapshot()
		if err := l.file.Purge(ctx, service.ClusterZone(snap)); err != nil && ctx.Err() == nil {
			l.cfg.Log.Warn("failed to purge expired ledger records", "err", err)
		}
	}
	return nil
}

// monthBefore returns the start, in UTC, of the month that lies the given number of months before
// now.
func monthBefore(now job.Time, months uint32) time.Time {
	t := now.Std().UTC()
	return time.Date(t.Year(), t.Month()-time.Month(months), 1, 0, 0, 0, 0, time.UTC)
}

// retentionLoop advances the replicated retention cutoffs while this controller is the leader.
func (l *Leader) retentionLoop(ctx context.Context) {
	for more := true; more; more = l.ledger.sleep(ctx, maintenanceInterval) {
		snap := l.ledger.cfg.Core.Snapshot()
		cutoffs := snap.Retention()
		if cutoffs.Advance(retentionAt(snap.Cluster().Limits.Retention, snap.Now())) {
			l.propose(ctx, "advance history retention", &state.SetRetention{From: cutoffs})
		}
	}
}

// retentionAt converts the configured retention periods to cutoffs as of now.
func retentionAt(k settings.Retention, now job.Time) accounting.Retention {
	from := func(months uint32) job.Time {
		begin := monthBefore(now, months)
		if months == 0 || begin.Before(time.Unix(0, 0)) { // dates that far back cannot be represented as a job.Time
			return 0
		}
		return job.Time(begin.UnixMilli())
	}
	return accounting.Retention{Jobs: from(k.Jobs), Steps: from(k.Steps), Events: from(k.Events), Usage: from(k.Usage)}
}
