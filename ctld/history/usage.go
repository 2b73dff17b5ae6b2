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
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// rollupInterval is how often new records are rolled up. Until then queries read them
// individually.
const rollupInterval = 15 * time.Second

// rollupWaitTimeout is how long a query waits for a large rollup backlog, as after an import, and
// rollupPollInterval is how often it checks.
const (
	rollupWaitTimeout  = 30 * time.Second
	rollupPollInterval = 100 * time.Millisecond
)

// rollupLoop warms the page cache and then rolls up new records until ctx is done. As in
// writeLoop, a failed disk stops the controller.
func (l *Ledger) rollupLoop(ctx context.Context) error {
	if err := l.file.Warm(ctx); err != nil && !errors.Is(err, ledger.ErrIncomplete) {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.rollNow:
		case <-l.cfg.Clock.After(rollupInterval):
		}
		for more := true; more; {
			var err error
			more, err = l.file.RollUp(ctx, service.ClusterZone(l.cfg.Core.Snapshot()))
			if ctx.Err() != nil {
				return nil
			}
			if err != nil && !errors.Is(err, ledger.ErrIncomplete) { // resumed after the repair
				return fmt.Errorf("roll up finished jobs: %w", err)
			}
		}
	}
}

// diskUsage returns the usage recorded in the on-disk ledger. If the rollups are far behind it
// waits for up to rollupWaitTimeout.
func (l *Ledger) diskUsage(ctx context.Context, from, to job.Time) (*rollup.Report, uint64, error) {
	timeout := l.cfg.Clock.After(rollupWaitTimeout)
	for {
		u, through, err := l.file.Usage(ctx, service.ClusterZone(l.cfg.Core.Snapshot()), from.Unix(), to.Unix())
		if !errors.Is(err, ledger.ErrRollupBehind) {
			return u, through, err
		}
		wake(l.rollNow)
		select {
		case <-ctx.Done():
			return nil, 0, ctx.Err()
		case <-timeout:
			return nil, 0, err
		case <-l.cfg.Clock.After(rollupPollInterval):
		}
	}
}

// UsageRollup implements service.Ledger. It reads the rollups before taking the state snapshot, so a
// job that ends in between is counted exactly once.
func (l *Ledger) UsageRollup(ctx context.Context, from, to job.Time, live rollup.Live) (*rollup.Report, error) {
	const tries = 4
	for range tries {
		u, through, err := l.diskUsage(ctx, from, to)
		if errors.Is(err, ledger.ErrRollupBehind) {
			e := api.Errorf(api.ErrUnavailable, "controller %s: %v", l.cfg.Name, err)
			e.Hint = "try again later, or ask another controller"
			return nil, e
		}
		if err != nil {
			return nil, l.unavailable(err)
		}
		snap := l.cfg.Core.Snapshot()
		if n := l.Missing(snap); n > 0 {
			return nil, l.CatchingUpError(n)
		}
		if first, _ := snap.OutboxRange(); first > through+1 {
			continue // records left the outbox after the rollups were read
		}
		addLiveUsage(u, snap, through, live, max(l.cfg.Core.Now(), snap.Now()))
		return u, nil
	}
	return nil, api.Errorf(api.ErrUnavailable, "finished jobs are arriving faster than usage can be read; retry")
}

// addLiveUsage adds the usage that the ledger lacks: outbox records after through, and the parts of the state in live.
func addLiveUsage(u *rollup.Report, snap *state.Snapshot, through uint64, live rollup.Live, now job.Time) {
	for _, r := range snap.Outbox(through + 1) {
		u.Add(&r)
	}
	if live&rollup.LiveJobs != 0 {
		for j := range snap.UnrecordedJobs() {
			if j.Times.Submit.Unix() < u.To {
				u.AddJob(j, snap.Period(j, now))
			}
		}
	}
	if live&rollup.LiveWaits != 0 {
		for j := range snap.PendingJobs() {
			u.AddJob(j, j.Period(now))
		}
	}
	if live&rollup.LiveNodes != 0 {
		addLiveNodes(u, snap, now)
	}
}

func addLiveNodes(u *rollup.Report, snap *state.Snapshot, now job.Time) {
	for n := range snap.Nodes() {
		if e := state.NodeEvent(n, now); e != nil {
			u.Add(&accounting.Record{Event: e})
		}
		if e := state.UnresponsiveEvent(n, now); e != nil {
			u.ListEvent(e)
		}
		for _, e := range snap.OpenOverlaps(n, now) {
			u.Add(&accounting.Record{Event: e})
		}
	}
	for v := range snap.Reservations() {
		if e := snap.ReservationEvent(v, now); e != nil {
			u.Add(&accounting.Record{Event: e})
		}
	}
}
