package restore

import (
	"errors"
	"time"

	"muster/job"
	"muster/state"
)

// MaxNextJobID is the highest ID that can be chosen for the next job.
const MaxNextJobID = state.MaxNextJobID

// nextJobID returns the ID of the first job after recovering snap at the given time. requested is
// the administrator's choice, or 0 for the default.
func nextJobID(snap *state.Snapshot, requested job.ID, now time.Time) job.ID {
	if requested != 0 {
		return requested
	}
	return snap.JobIDAfterLoss(now.Sub(snap.Now().Std()))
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
