package query

import (
	"context"
	"strings"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// reservedUse finds what the jobs of a reservation held of it.
type reservedUse struct {
	core  service.Core
	snap  *state.Snapshot
	sees  *sight
	now   int64
	hours func(from, to int64) (first, last int64)
}

// fill adds to a stretch in which a reservation held as it was what its jobs held meanwhile,
// of that what it reserved, and sets the end that is planned if it lasts. As in Slurm nothing of
// it is cut to the period of the report.
func (u *reservedUse) fill(ctx context.Context, e *api.UseEvent) error {
	amounts, err := u.held(ctx, e.Name, e.From.Unix(), e.To.Unix())
	if err != nil {
		return err
	}
	for _, a := range e.Has {
		n, _ := amounts.Get(a.Name)
		e.Held = append(e.Held, api.UseAmount{Name: a.Name, Seconds: n})
	}
	e.To = plannedEnd(u.snap, e.Name, e.From, e.To)
	return nil
}

// held sums up what jobs of a reservation held in a stretch: whole hours from the sums, what is
// left of the first and of the last from the records.
func (u *reservedUse) held(ctx context.Context, name string, from, to int64) (accounting.Amounts, error) {
	first, last := u.hours(from, to)
	var sum accounting.Amounts
	if first >= last {
		return sum, u.records(ctx, &sum, name, from, to)
	}
	whole, err := u.core.Ledger().Use(ctx, job.Time(first*1000), job.Time(last*1000))
	if err != nil {
		return nil, err
	}
	for k, s := range whole.Sums {
		if k.Reservation == name && u.sees.use(k.Account, k.User) {
			add(&sum, s.Held, 1)
		}
	}
	if err := u.records(ctx, &sum, name, from, first); err != nil {
		return nil, err
	}
	return sum, u.records(ctx, &sum, name, last, to)
}

// records adds what the records of jobs say of a stretch. Jobs that run come from the root, which
// is older than the records: one that ended meanwhile is in both, and counts as ended.
func (u *reservedUse) records(ctx context.Context, sum *accounting.Amounts, name string, from, to int64) error {
	if from >= to {
		return nil
	}
	one := func(j *job.Job) {
		if j.Alloc == nil || j.Alloc.Reservation != name || !u.sees.use(j.Account, j.Owner.User) {
			return
		}
		if first, last := rollup.Runs(j, u.now); max(first, from) < min(last, to) {
			add(sum, rollup.HeldBy(j.Alloc), uint64(min(last, to)-max(first, from)))
		}
	}
	running := map[uint64]*job.Job{}
	for j := range u.snap.Holding() {
		running[j.SLUID] = j
	}
	err := u.core.Ledger().During(ctx, job.Time(from*1000), job.Time(to*1000), nil, func(_ uint64, j *job.Job) bool {
		if r := running[j.SLUID]; r != nil && r.Attempt == j.Attempt && j.Flags&job.Resizing == 0 {
			delete(running, j.SLUID)
		}
		one(j)
		return ctx.Err() == nil
	})
	for _, j := range running {
		one(j)
	}
	return err
}

// add adds amounts, some times over.
func add(to *accounting.Amounts, list accounting.Amounts, times uint64) {
	for _, a := range list {
		have, _ := to.Get(a.Name)
		*to = to.With(a.Name, have+a.Count*times)
	}
}

// reservable is what Slurm shows of what a reservation has: CPUs and licences.
func reservable(has accounting.Amounts) accounting.Amounts {
	var out accounting.Amounts
	for _, a := range has {
		if a.Name == "cpu" || strings.HasPrefix(a.Name, "license/") {
			out = append(out, a)
		}
	}
	return out
}

// plannedEnd is the end of a stretch in which a reservation held as it was: the one that
// is planned, if it lasts.
func plannedEnd(snap *state.Snapshot, name string, from, to job.Time) job.Time {
	if v := snap.Reservation(name); v != nil && max(v.Start, v.Since) == from {
		return max(v.End, to)
	}
	return to
}
