package state

import (
	"fmt"
	"time"

	"muster/job"
)

// MaxNextJobID is the highest ID that Recover can assign to the next job. It leaves half of the ID
// space.
const MaxNextJobID = 1 << 31

// skippedSLUIDs is how far Recover advances the SLUID counter.
const skippedSLUIDs = 1 << 32

// skippedCursors is how far Recover advances the event cursor, so that a reader that has seen lost
// events does not skip new ones.
const skippedCursors = 1 << 32

// The number of job IDs that JobIDAfterLoss skips: minSkippedIDs, plus skippedIDsPerSecond for each second of lost
// changes up to maxSkippedAge.
const (
	minSkippedIDs       = 1_000_000
	skippedIDsPerSecond = 10
	maxSkippedAge       = 30 * 24 * time.Hour
)

// JobIDAfterLoss returns an ID for the next job that the lost changes of the given duration have probably not used.
func (s *Snapshot) JobIDAfterLoss(lost time.Duration) job.ID {
	lost = min(max(0, lost), maxSkippedAge)
	next := uint64(s.NextJobID()) + minSkippedIDs + skippedIDsPerSecond*uint64(lost/time.Second)
	return max(s.NextJobID(), job.ID(min(next, MaxNextJobID)))
}

// skip advances the counters past the values that lost changes may have used.
func (c *counters) skip(nextJob job.ID) {
	c.Job = nextJob
	c.SLUID += skippedSLUIDs
	c.Cursor += skippedCursors
}

// Recover prepares a state that may lack later changes, such as a backup, for use by a new cluster.
// It is applied offline.
type Recover struct {
	NextJob job.ID `wire:"1"` // ID of the next job; the lost changes may have used those below it
	// RestoreID, if not 0, makes every node discard its attempts before it gets new ones. Jobs that
	// this state shows as pending may have run since. It must differ from that of earlier restores.
	RestoreID uint64 `wire:"2"`
}

// History returns a number that is not 0, and changes when the cluster is restored from a backup.
func (s *Snapshot) History() uint64 { return max(1, s.counters.Restore) }

// Kind implements Command.
func (*Recover) Kind() Kind { return KindRecover }

func (c *Recover) apply(m *Machine) Result {
	count := &m.work.counters
	if c.NextJob < count.Job || c.NextJob > max(count.Job, MaxNextJobID) {
		return Result{Code: Invalid, Text: fmt.Sprintf("the next job ID must be between %d and %d, not %d", count.Job, MaxNextJobID, c.NextJob)}
	}
	count.skip(c.NextJob)
	if c.RestoreID == 0 {
		return Result{}
	}
	count.Restore = c.RestoreID
	var ids []job.NodeID
	for n := range m.work.Nodes() {
		ids = append(ids, n.ID)
	}
	for _, id := range ids {
		n := *m.work.Node(id)
		n.PendingRestore = c.RestoreID
		m.putNode(n)
	}
	return Result{}
}
