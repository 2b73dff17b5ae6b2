package feed

import (
	"cmp"
	"math"

	"muster/job"
	"muster/sched/priority"
	"muster/state"
)

// Places orders the pending jobs of one snapshot that have equal priorities as the queue does, for display.
type Places struct {
	turns     *Turns
	shortness *Shortness
	weight    uint32 // of shortness
}

// NewPlaces returns the Places of a snapshot.
func NewPlaces(snap *state.Snapshot) *Places {
	return &Places{turns: NewTurns(snap), shortness: NewShortness(snap), weight: snap.Cluster().Policy.ShortnessWeight()}
}

// Of returns the api.JobRecord.Place of a job in one of its partitions. A job without a turn comes last.
func (p *Places) Of(j *job.Job, part string, now job.Time) uint64 {
	if p.weight == 0 && len(p.turns.places) == 0 {
		return 0
	}
	turn := cmp.Or(p.turns.Of(j, part), math.MaxUint32)
	factor, _ := p.shortness.Factor(j, part, now)
	return uint64(turn)<<32 | uint64(p.weight-uint32(priority.Points(factor, p.weight)))
}
