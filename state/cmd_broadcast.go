package state

import (
	"fmt"
	"slices"

	"muster/internal/setof"
	"muster/job"
)

// RecordBroadcast records that sbcast sends a file, or that srun has copied to the nodes of a step what they had
// missed.
type RecordBroadcast struct {
	Job      job.ID         `wire:"1"`
	Sent     *job.Broadcast `wire:"2"` // may be nil
	CaughtUp job.StepID     `wire:"3"` // used if Sent is nil
}

// Kind implements Command.
func (*RecordBroadcast) Kind() Kind { return KindRecordBroadcast }

func (c *RecordBroadcast) apply(m *Machine) Result {
	r := m.edit(c.Job)
	if r == nil || !r.State.IsActive() {
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("job %d is not running", c.Job)}
	}
	if c.Sent == nil {
		return m.markCaughtUp(r, c.CaughtUp)
	}
	sent := *c.Sent
	sent.Attempt = r.Attempt.Number
	alloc := r.editAlloc()
	alloc.Broadcasts = slices.Clone(alloc.Broadcasts)
	if at := slices.IndexFunc(alloc.Broadcasts, sent.Repeats); at >= 0 {
		alloc.Broadcasts[at] = sent
	} else {
		alloc.Broadcasts = append(alloc.Broadcasts, sent)
	}
	if len(alloc.Broadcasts) > job.MaxBroadcasts || job.BroadcastBytes(alloc.Broadcasts...) > job.MaxBroadcastBytes {
		return Result{Code: Invalid, Text: fmt.Sprintf("job %d has sent too many files to record; send an archive instead", c.Job)}
	}
	m.put(r)
	return Result{Jobs: []job.ID{c.Job}}
}

// markCaughtUp records that a step's nodes have all their files. If it is the first step after an incident, the time since
// its creation becomes part of the interruption. It stores r.
func (m *Machine) markCaughtUp(r *jobRow, id job.StepID) Result {
	step := r.FindStep(id)
	if step == nil {
		return Result{Code: AlreadyDone, Text: fmt.Sprintf("step %d.%d is not running", r.ID, id)}
	}
	nodes := setof.List(step.Nodes)
	alloc := r.editAlloc()
	for i := range alloc.Nodes {
		if nodes[alloc.Nodes[i].Node] {
			alloc.Nodes[i].MissedBroadcasts = 0
		}
	}
	isFirstStep := func(i job.Incident) bool { return i.Replacement != "" && i.StepAt != 0 && i.StepAt == step.Start }
	m.updateIncidents(r, isFirstStep, func(i *job.Incident) {
		i.ResumedAt += m.work.now - i.StepAt
		i.StepAt = m.work.now
	})
	m.put(r)
	return Result{Jobs: []job.ID{r.ID}}
}
