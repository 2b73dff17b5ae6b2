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

// reservationUsage computes how much of a reservation its jobs used.
type reservationUsage struct {
	core       service.Core
	snap       *state.Snapshot
	visibility service.Visibility
	now        int64
	wholeHours func(from, to int64) (first, last int64)
}

// fill adds to e, a period in which a reservation was unchanged, its jobs' usage of the reserved
// TRES. If the period is ongoing it sets the planned end. As in Slurm, nothing is clipped to the
// report period.
func (u *reservationUsage) fill(ctx context.Context, e *api.UsageEvent) error {
	amounts, err := u.sumUsage(ctx, e.Name, e.From.Unix(), e.To.Unix())
	if err != nil {
		return err
	}
	for _, a := range e.Resources {
		n, _ := amounts.Get(a.Name)
		e.Allocated = append(e.Allocated, api.UsageAmount{Name: a.Name, Seconds: n})
	}
	e.To = plannedEnd(u.snap, e.Name, e.From, e.To)
	return nil
}

// sumUsage returns the usage of a reservation's jobs between two Unix times. Whole hours come from
// the rollups, and the partial hours at either end from job records.
func (u *reservationUsage) sumUsage(ctx context.Context, name string, from, to int64) (accounting.TRESList, error) {
	first, last := u.wholeHours(from, to)
	var sum accounting.TRESList
	if first >= last {
		return sum, u.addFromRecords(ctx, &sum, name, from, to)
	}
	whole, err := u.core.Ledger().UsageRollup(ctx, job.Time(first*1000), job.Time(last*1000), rollup.AllLive)
	if err != nil {
		return nil, err
	}
	for k, s := range whole.Totals {
		if k.Reservation == name && u.visibility.CanSeeUsage(k.Account, k.User) {
			for _, a := range s.Allocated {
				sum = sum.Plus(a.Name, a.Count)
			}
		}
	}
	if err := u.addFromRecords(ctx, &sum, name, from, first); err != nil {
		return nil, err
	}
	return sum, u.addFromRecords(ctx, &sum, name, last, to)
}

// addFromRecords adds the usage between two Unix times to sum, computed from job records.
func (u *reservationUsage) addFromRecords(ctx context.Context, sum *accounting.TRESList, name string, from, to int64) error {
	if from >= to {
		return nil
	}
	addJob := func(j *job.Job) {
		if j.Alloc == nil || j.Alloc.Reservation != name || !u.visibility.CanSeeUsage(j.Account, j.Owner.User) {
			return
		}
		p := j.Period(job.Time(u.now * 1000))
		if first, last := p.Held(); max(first, from) < min(last, to) {
			rollup.NewHolding(p).Add(sum, from, uint64(min(last, to)-max(first, from)))
		}
	}
	for j := range u.snap.UnrecordedJobs() {
		addJob(j)
	}
	scan := accounting.Scan{From: job.Time(from * 1000), To: job.Time(to * 1000), Hints: accounting.Hints{Reservations: []string{name}}}
	return u.core.Ledger().Scan(ctx, u.snap, scan, func(j *job.Job) bool {
		addJob(j)
		return true
	})
}

// reservableTRES returns the TRES that Slurm shows for a reservation: CPUs and licenses.
func reservableTRES(has accounting.TRESList) accounting.TRESList {
	var out accounting.TRESList
	for _, a := range has {
		if a.Name == "cpu" || strings.HasPrefix(a.Name, "license/") {
			out = append(out, a)
		}
	}
	return out
}

// plannedEnd returns the end of a reservation's period [from, to), or the reservation's planned
// end if that period is ongoing.
func plannedEnd(snap *state.Snapshot, name string, from, to job.Time) job.Time {
	if v := snap.Reservation(name); v != nil && max(v.Start, v.Since) == from {
		return max(v.End, to)
	}
	return to
}
