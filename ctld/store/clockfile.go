package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"muster/internal/clock"
	"muster/job"
)

// clockFile preserves state time across restarts within one boot, by pairing it with a reading of
// the machine's boot clock. Without it, state time would miss an outage of all controllers and
// catch up only at the slew rate. The file is not synced, because it is useless after a reboot
// anyway.
const clockFile = "clock"

const (
	clockSaveInterval      = 5 * time.Second // how often the file is written
	firstClockSaveInterval = time.Second     // until the first write, in case the process is short-lived
)

// writeClock atomically replaces the clock file.
func writeClock(dir, boot string, clock time.Duration, t job.Time) error {
	path := filepath.Join(dir, clockFile)
	text := fmt.Sprintf("%s %d %d\n", boot, clock, t)
	if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// readClock returns the saved state time and the matching boot clock reading. Both are 0 if the
// file is missing or from another boot.
func readClock(dir, boot string) (t job.Time, clock time.Duration, err error) {
	b, err := os.ReadFile(filepath.Join(dir, clockFile))
	if errors.Is(err, os.ErrNotExist) {
		return 0, 0, nil
	}
	if err != nil {
		return 0, 0, err
	}
	var savedBoot string
	if _, err := fmt.Sscanf(string(b), "%s %d %d", &savedBoot, &clock, &t); err != nil {
		return 0, 0, fmt.Errorf("%s: %w", clockFile, err)
	}
	if savedBoot != boot {
		return 0, 0, nil
	}
	return t, clock, nil
}

// restoreClock loads the state time saved by the previous process.
func (s *Store) restoreClock() {
	boot, err := clock.BootID()
	var t job.Time
	var then, now time.Duration
	if err == nil {
		t, then, err = readClock(s.cfg.Dir, boot)
	}
	if err == nil {
		now, err = clock.SinceBoot()
	}
	if err != nil {
		s.cfg.Log.Warn("failed to restore state time from the previous run; it will catch up gradually", "err", err)
		return
	}
	if t != 0 && now >= then {
		s.time.restore(t, now-then)
	}
}

// saveClockLoop periodically writes the clock file until ctx is done.
func (s *Store) saveClockLoop(ctx context.Context) {
	boot, err := clock.BootID()
	if err != nil {
		return // already logged by restoreClock
	}
	interval := firstClockSaveInterval
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-s.cfg.Clock.After(interval):
		}
		t, ok := s.time.persistable()
		if !ok {
			continue
		}
		interval = clockSaveInterval
		now, err := clock.SinceBoot()
		if err == nil {
			err = writeClock(s.cfg.Dir, boot, now, t)
		}
		if err != nil {
			s.cfg.Log.Warn("failed to save state time", "err", err)
		}
	}
}

// ObservePeerClock records that another controller's wall clock read wall at local time at.
func (s *Store) ObservePeerClock(name string, wall, at time.Time) {
	s.time.observePeerClock(name, wall, at)
}

// WallNow returns the median of the known controllers' wall clocks. State time is slewed toward
// it, and lags behind it after an outage of all controllers.
func (s *Store) WallNow() job.Time { return s.time.wallNow() }
