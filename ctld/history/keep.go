package history

import (
	"context"
	"time"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// archiveEvery is how often the ledger is looked over. What was unpacked for a reader
// stays for that long at least.
const archiveEvery = 10 * time.Minute

// putAway deletes from the ledger what is not kept any longer, and packs the months that are
// long over (limits.archive_after), until ctx ends. What fails stays as it is, for the next time.
func (l *Ledger) putAway(ctx context.Context) error {
	for l.pause(ctx, archiveEvery) {
		if err := l.file.PutAway(); err != nil {
			l.cfg.Log.Warn("unpacked months of the ledger stay", "err", err)
		}
		snap := l.cfg.Core.Snapshot()
		if err := l.file.Purge(ctx, zone(snap)); err != nil && ctx.Err() == nil {
			l.cfg.Log.Warn("old records stay in the ledger", "err", err)
		}
		after := snap.Cluster().Limits.ArchiveAfter
		if after == 0 {
			continue
		}
		if err := l.file.Pack(ctx, monthBefore(snap.Now(), after).Format("2006-01")); err != nil && ctx.Err() == nil {
			l.cfg.Log.Warn("old months of the ledger are not packed", "err", err)
		}
	}
	return nil
}

// monthBefore is the start of the month so many before that of a moment, in UTC.
func monthBefore(now job.Time, months uint32) time.Time {
	t := now.Std().UTC()
	return time.Date(t.Year(), t.Month()-time.Month(months), 1, 0, 0, 0, 0, time.UTC)
}

// retain tells the controllers, while this one leads, which records they no longer keep.
func (l *Leader) retain(ctx context.Context) {
	for more := true; more; more = l.ledger.pause(ctx, archiveEvery) {
		snap := l.ledger.cfg.Core.Snapshot()
		now := snap.Kept()
		if now.Raise(keeps(snap.Cluster().Limits.Keep, snap.Now())) {
			l.propose(ctx, "which records the ledgers keep", &state.Retain{From: now})
		}
	}
}

// keeps is what the configuration says at a moment.
func keeps(k partition.Retention, now job.Time) accounting.Kept {
	from := func(months uint32) job.Time {
		begin := monthBefore(now, months)
		if months == 0 || begin.Before(time.Unix(0, 0)) { // years that far back are no milliseconds any more
			return 0
		}
		return job.Time(begin.UnixMilli())
	}
	return accounting.Kept{Jobs: from(k.Jobs), Steps: from(k.Steps), Events: from(k.Events), Usage: from(k.Usage)}
}
