// Package statetest provides helpers for tests that drive a state.Machine directly, without Raft.
package statetest

import (
	"testing"

	"muster/job"
	"muster/state"
	"muster/test/framework/entrylog"
)

// Apply applies the commands to m as one log entry, timestamped one millisecond after the previous
// entry, and returns their results.
func Apply(t testing.TB, m *state.Machine, commands ...state.Command) []state.Result {
	t.Helper()
	res, err := applyAt(m, m.Snapshot().Now()+1, commands)
	if err != nil {
		t.Fatal(err)
	}
	return res
}

func applyAt(m *state.Machine, now job.Time, commands []state.Command) ([]state.Result, error) {
	e := &state.Entry{Now: now}
	for _, c := range commands {
		e.Commands = append(e.Commands, state.NewEnvelope(c, state.Actor{}, state.RequestID{}))
	}
	if err := entrylog.Observe("", m, m.Snapshot().Index()+1, e); err != nil {
		return nil, err
	}
	return m.Apply(m.Snapshot().Index()+1, e)
}

// SubmitPending submits n jobs to the partition "main", each in its own entry, and returns their
// IDs.
func SubmitPending(t testing.TB, m *state.Machine, n int) []job.ID {
	t.Helper()
	var ids []job.ID
	for range n {
		newJob := state.NewJob{Request: job.Request{Partitions: []string{"main"}}}
		ids = append(ids, Apply(t, m, &state.Submit{Jobs: []state.NewJob{newJob}})[0].Jobs...)
	}
	return ids
}
