package history

import (
	"context"

	"muster/accounting"
	"muster/job"
)

// Audits implements service.Ledger. It reads the ledger first and then the records that are only
// in the outbox.
func (l *Ledger) Audits(ctx context.Context, from, to job.Time, f func(*accounting.Audit) bool) error {
	snap := l.cfg.Core.Snapshot()
	last := l.Last()
	if n := l.Missing(snap); n > 0 {
		return l.CatchingUpError(n)
	}
	more := true
	err := l.file.Audits(ctx, from, to, func(number uint64, a *accounting.Audit) bool {
		if number > last {
			return false // written since the snapshot; the outbox supplies the rest
		}
		more = f(a)
		return more
	})
	if err != nil || !more {
		return l.unavailable(err)
	}
	for _, r := range snap.Outbox(last + 1) {
		a := r.Audit
		inRange := a != nil && a.At >= from && (to == 0 || a.At < to)
		if inRange && !f(a) {
			break
		}
	}
	return ctx.Err()
}
