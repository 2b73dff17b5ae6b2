package history

import (
	"context"
	"errors"
	"fmt"
	"time"

	"muster/accounting"
	"muster/accounting/ledger"
	"muster/accounting/rollup"
	"muster/api"
	"muster/job"
	"muster/state"
)

// rollEvery is how long records are gathered before they are added to the sums. Until
// then answers read them one by one.
const rollEvery = 15 * time.Second

// rollWait is how long an answer waits while the sums are made from many records, as after
// an import, and rollLook how often it looks.
const (
	rollWait = 30 * time.Second
	rollLook = 100 * time.Millisecond
)

// zone is the time zone in which periods are meant.
func zone(snap *state.Snapshot) *time.Location {
	if z, err := time.LoadLocation(snap.Cluster().TimeZone); err == nil {
		return z
	}
	return time.UTC
}

// sumUp adds finished records to the sums until ctx ends. First it has the latest ones read into memory. A disk that fails stops the
// controller, as it does for the records.
func (l *Ledger) sumUp(ctx context.Context) error {
	if err := l.file.Warm(ctx); err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.rollNow:
		case <-l.cfg.Clock.After(rollEvery):
		}
		for more := true; more; {
			var err error
			more, err = l.file.Roll(ctx, zone(l.cfg.Core.Snapshot()))
			if ctx.Err() != nil {
				return nil
			}
			if err != nil {
				return fmt.Errorf("sum up finished jobs: %w", err)
			}
		}
	}
}

// summed is Use of the ledger alone. While many records are not in the sums yet it waits,
// but not for ever.
func (l *Ledger) summed(ctx context.Context, from, to job.Time) (*rollup.Use, uint64, error) {
	late := l.cfg.Clock.After(rollWait)
	for {
		u, through, err := l.file.Use(ctx, zone(l.cfg.Core.Snapshot()), from.Unix(), to.Unix())
		if !errors.Is(err, ledger.ErrRolling) {
			return u, through, err
		}
		wake(l.rollNow)
		select {
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		case <-late:
			return nil, 0, err
		case <-l.cfg.Clock.After(rollLook):
		}
	}
}

// Use implements service.Ledger. The sums come first, then a root: so a job that ends
// meanwhile is counted, and once.
func (l *Ledger) Use(ctx context.Context, from, to job.Time) (*rollup.Use, error) {
	const tries = 4
	for range tries {
		u, through, err := l.summed(ctx, from, to)
		if errors.Is(err, ledger.ErrRolling) {
			e := api.Errorf(api.ErrUnavailable, "controller %s: %v", l.cfg.Name, err)
			e.Hint = "try again later, or ask another controller"
			return nil, e
		}
		if err != nil {
			return nil, err
		}
		snap := l.cfg.Core.Snapshot()
		if n := l.Missing(snap); n > 0 {
			return nil, l.Behind(n)
		}
		if first, _ := snap.OutboxRange(); first > through+1 {
			continue // records have left the outbox since the sums were read
		}
		addPresent(u, snap, through, max(l.cfg.Core.Now(), snap.Now()))
		return u, nil
	}
	return nil, api.Errorf(api.ErrUnavailable, "finished jobs are written faster than the sums over them are read; try again")
}

// addPresent adds what is not in the ledger: the outbox beyond a number, what runs or
// waits, and the present stretch of nodes and reservations.
func addPresent(u *rollup.Use, snap *state.Snapshot, through uint64, now job.Time) {
	at := now.Unix()
	for _, r := range snap.Outbox(through + 1) {
		u.Add(&r, at)
	}
	for j := range snap.Holding() {
		u.Add(&accounting.Record{Job: snap.WithSteps(j)}, at)
	}
	for j := range snap.Waiting() {
		u.Add(&accounting.Record{Job: j}, at)
	}
	for n := range snap.Nodes() {
		if e := state.NodeStretch(n, now); e != nil {
			u.Add(&accounting.Record{Event: e}, at)
		}
	}
	for v := range snap.Reservations() {
		if e := snap.ReservationStretch(v, now); e != nil {
			u.Add(&accounting.Record{Event: e}, at)
		}
	}
}
