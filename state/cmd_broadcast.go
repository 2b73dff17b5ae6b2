package state

import (
	"fmt"
	"slices"

	"muster/job"
)

// RecordBroadcast records that sbcast has sent a file, or that a node has received the files that it had missed.
type RecordBroadcast struct {
	Job      job.ID         `wire:"1"`
	Sent     *job.Broadcast `wire:"2"` // may be nil
	CaughtUp job.NodeID     `wire:"3"` // may be 0
}

// Kind implements Command.
func (*RecordBroadcast) Kind() Kind { return KindRecordBroadcast }

func (c *RecordBroadcast) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || !r.State.IsActive() {
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("job %d is not running", c.Job)}
	}
	alloc := r.editAlloc()
	if at := alloc.ShareIndex(c.CaughtUp); at >= 0 {
		alloc.Nodes[at].MissedBroadcasts = 0
	}
	if c.Sent != nil {
		sent := *c.Sent
		sent.Attempt = r.Attempt
		alloc.Broadcasts = slices.Clone(alloc.Broadcasts)
		if at := slices.IndexFunc(alloc.Broadcasts, sent.Repeats); at >= 0 {
			alloc.Broadcasts[at] = sent
		} else {
			alloc.Broadcasts = append(alloc.Broadcasts, sent)
		}
	}
	if len(alloc.Broadcasts) > job.MaxBroadcasts || job.BroadcastBytes(alloc.Broadcasts...) > job.MaxBroadcastBytes {
		return Result{Code: Invalid, Text: fmt.Sprintf("job %d has sent too many files to record; send an archive instead", c.Job)}
	}
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}
