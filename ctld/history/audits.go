package history

import (
	"context"

	"muster/accounting"
	"muster/health"
	"muster/job"
)

// recordVisitor receives a record with its number, and returns false to stop the iteration.
type recordVisitor = func(number uint64, r *accounting.Record) bool

// Audits implements service.Ledger.
func (l *Ledger) Audits(ctx context.Context, from, to job.Time, f func(*accounting.Audit) bool) error {
	readFile := func(ctx context.Context, from, to job.Time, visit recordVisitor) error {
		return l.file.Audits(ctx, from, to, func(number uint64, a *accounting.Audit) bool {
			return visit(number, &accounting.Record{Audit: a})
		})
	}
	return l.scan(ctx, from, to, readFile, func(_ uint64, r *accounting.Record) bool {
		return r.Audit == nil || f(r.Audit)
	})
}

// HealthHistory implements service.Ledger.
func (l *Ledger) HealthHistory(ctx context.Context, from, to job.Time, f func(number uint64, t *health.Transition) bool) error {
	return l.scan(ctx, from, to, l.file.Transitions, func(number uint64, r *accounting.Record) bool {
		return r.Health == nil || f(number, r.Health)
	})
}

// Incidents implements service.Ledger.
func (l *Ledger) Incidents(ctx context.Context, from job.Time, f func(*job.Incident) bool) error {
	return l.scan(ctx, from, 0, l.file.Incidents, func(_ uint64, r *accounting.Record) bool {
		return r.Incident == nil || f(r.Incident)
	})
}

// scan visits the records in [from, to) that readFile yields, and then the records of all kinds that
// are only in the outbox.
func (l *Ledger) scan(ctx context.Context, from, to job.Time, readFile func(context.Context, job.Time, job.Time, recordVisitor) error, visit recordVisitor) error {
	snap := l.cfg.Core.Snapshot()
	last := l.Last()
	if n := l.Missing(snap); n > 0 {
		return l.CatchingUpError(n)
	}
	more := true
	err := readFile(ctx, from, to, func(number uint64, r *accounting.Record) bool {
		if number > last {
			return false // written since the snapshot; the outbox supplies the rest
		}
		more = visit(number, r)
		return more
	})
	if err != nil || !more {
		return l.unavailable(err)
	}
	for number, r := range snap.Outbox(last + 1) {
		inRange := r.End() >= from && (to == 0 || r.End() < to)
		if inRange && !visit(number, &r) {
			break
		}
	}
	return ctx.Err()
}
