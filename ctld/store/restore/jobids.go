package restore

import (
	"errors"
	"time"

	"muster/job"
	"muster/state"
)

// MaxNextJobID is the highest ID that can be chosen for the next job.
const MaxNextJobID = state.MaxNextJobID

// The number of job IDs that are skipped by default, because lost changes may have used them:
// minSkippedIDs, plus skippedIDsPerSecond for each second of the state's age up to maxSkippedAge.
const (
	minSkippedIDs       = 1_000_000
	skippedIDsPerSecond = 10
	maxSkippedAge       = 30 * 24 * time.Hour
)

// nextJobID returns the ID of the first job after recovering snap at the given time. requested is
// the administrator's choice, or 0 for the default.
func nextJobID(snap *state.Snapshot, requested job.ID, now time.Time) job.ID {
	if requested != 0 {
		return requested
	}
	age := min(max(0, now.Sub(snap.Now().Std())), maxSkippedAge)
	next := uint64(snap.NextJobID()) + minSkippedIDs + skippedIDsPerSecond*uint64(age/time.Second)
	return max(snap.NextJobID(), job.ID(min(next, state.MaxNextJobID)))
}

// applyOffline applies commands as the entry with the given index. State time does not advance, so
// jobs that the commands end are not charged for the age of the state.
func applyOffline(m *state.Machine, index uint64, host string, commands ...state.Command) error {
	e := &state.Entry{Now: m.Snapshot().Now()}
	for _, c := range commands {
		e.Commands = append(e.Commands, state.NewEnvelope(c, state.Actor{Host: host}, state.RequestID{}))
	}
	results, err := m.Apply(index, e)
	if err != nil {
		return err
	}
	for _, r := range results {
		if r.Code != state.OK {
			return errors.New(r.Text)
		}
	}
	return nil
}
