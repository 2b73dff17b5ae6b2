package history

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/accounting/ledger"
	"muster/api"
	"muster/internal/retry"
)

// scrubInterval is the mean time between two verifications of all ledger files.
const scrubInterval = 6 * time.Hour

// acceptLossFile, in the ledger directory, is created by an administrator to give up on records
// that no controller has. It is removed once the missing range is filled.
const acceptLossFile = "accept-loss"

func (l *Ledger) acceptLossPath() string { return filepath.Join(l.cfg.Data, ledgerDir, acceptLossFile) }

// onDamage reports a damaged file and starts its repair.
func (l *Ledger) onDamage(e *ledger.DamageError) {
	l.cfg.Log.Error("ledger file is damaged; replacing it", "file", e.Path, "err", e.Err)
	l.cfg.OnDamage(e.Path)
	l.lastDamage.Store(e)
	wake(l.repairNow)
}

// scrubLoop verifies the ledger files at start and then periodically, until ctx is done.
func (l *Ledger) scrubLoop(ctx context.Context) error {
	for more := true; more; more = l.sleep(ctx, retry.Jitter(scrubInterval)) {
		err := l.file.Verify(ctx)
		if err != nil && ctx.Err() == nil && !errors.Is(err, ledger.ErrIncomplete) { // onDamage logs damage
			l.cfg.Log.Error("failed to verify the ledger", "err", err)
		}
	}
	return nil
}

// repairLoop replaces damaged files and fills gaps until ctx is done. The records after the last
// intact segment are left to writeLoop. As there, a failed disk stops the controller.
func (l *Ledger) repairLoop(ctx context.Context) error {
	restorer := &restorer{ledger: l}
	fill := func(dst *ledger.Ledger, through uint64) error { return restorer.restore(ctx, dst, through) }
	backoff := retry.Backoff{Min: minFetchBackoff, Max: maxFetchBackoff}
	for {
		var again <-chan time.Time
		if l.file.Err() != nil {
			err := l.file.Repair(fill)
			wake(l.writeNow) // Last may have decreased
			l.notifyWatchers()
			switch {
			case err == nil:
				l.cfg.Log.Info("ledger files are consistent again", "through", l.Last())
				wake(l.rollNow)
			case errors.Is(err, ledger.ErrIncomplete):
				again = l.cfg.Clock.After(backoff.Next())
			default:
				return fmt.Errorf("repair ledger: %w", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-again:
		case <-l.repairNow:
			backoff.Reset()
		}
	}
}

// restorer obtains missing records, from other controllers or else from damaged files.
type restorer struct {
	ledger *Ledger
	// stuckAt is the first record that the last attempt could not get, and damagedAt the time at
	// which the directory of damaged files was last changed before it. Searching those files is
	// expensive, so it is repeated only when one of the two changes.
	stuckAt   uint64
	damagedAt time.Time
}

// restore makes one attempt to extend dst to record number through. It returns only errors of the
// local ledger.
func (r *restorer) restore(ctx context.Context, dst *ledger.Ledger, through uint64) error {
	l := r.ledger
	peerErr, err := l.fetchThrough(ctx, dst, through)
	if err != nil || ctx.Err() != nil {
		return err
	}
	if peerErr != nil {
		if err := r.salvage(ctx, dst, through); err != nil {
			return err
		}
	}
	if dst.Last() < through {
		l.cfg.Log.Error("failed to restore missing ledger records; will retry", "from", dst.Last()+1, "through", through,
			"err", peerErr, "remedy", l.remedy())
		return nil
	}
	// Consent to one loss must not extend to a later one.
	if err := os.Remove(l.acceptLossPath()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// salvage appends the records that are intact in damaged files, and placeholders for the rest if
// the administrator has accepted their loss.
func (r *restorer) salvage(ctx context.Context, dst *ledger.Ledger, through uint64) error {
	l := r.ledger
	_, err := os.Stat(l.acceptLossPath())
	acceptLoss := err == nil
	var damagedAt time.Time
	if info, err := os.Stat(l.file.DamagedDir()); err == nil {
		damagedAt = info.ModTime()
	}
	first := dst.Last() + 1
	if !acceptLoss && first == r.stuckAt && damagedAt.Equal(r.damagedAt) {
		return nil
	}
	lost, err := l.file.Salvage(ctx, dst, through, acceptLoss)
	r.stuckAt = dst.Last() + 1
	r.damagedAt = damagedAt
	if dst.Last() >= first {
		l.cfg.Log.Warn("salvaged ledger records from damaged files", "from", first, "through", dst.Last(), "lost", lost)
	}
	return err
}

// remedy tells the operator how to get missing records back.
func (l *Ledger) remedy() string {
	return fmt.Sprintf("the controller fetches the records from the other controllers; if none has them, move ledger files from a backup into %s, "+
		"or create the file %s to continue without the unreadable records", l.file.DamagedDir(), l.acceptLossPath())
}

// unavailable converts an error about an incomplete ledger to one that makes agents try the next
// controller. It returns other errors unchanged.
func (l *Ledger) unavailable(err error) error {
	if !errors.Is(err, ledger.ErrIncomplete) {
		return err
	}
	e := api.Errorf(api.ErrUnavailable, "controller %s: %v", l.cfg.Name, err)
	e.Hint = l.remedy()
	return e
}
