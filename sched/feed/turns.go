package feed

import (
	"muster/accounting"
	"muster/job"
	"muster/state"
)

// Turns holds the places of one snapshot's users in the order in which they take turns, for display.
type Turns struct {
	registry *accounting.Registry
	places   map[accounting.Holder]uint32
}

// NewTurns returns the Turns of a snapshot.
func NewTurns(snap *state.Snapshot) *Turns {
	t := &Turns{registry: snap.Registry().ForJobs(), places: map[accounting.Holder]uint32{}}
	if snap.Cluster().Policy.Priority.TakeTurns {
		for _, s := range snap.Shares() {
			t.places[s.Assoc.Holder()] = s.Turn
		}
	}
	return t
}

// Of returns the accounting.Share.Turn of a job's user in one of the job's partitions. It is 0 if users do not take
// turns, or if the job is not eligible or has an explicit priority.
func (t *Turns) Of(j *job.Job, part string) uint32 {
	if len(t.places) == 0 || j.FixedPriority || j.Priority == 0 || j.Times.Eligible == 0 {
		return 0
	}
	return t.places[t.registry.HolderFor(j.Account, j.User(), part)]
}
