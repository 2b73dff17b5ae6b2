package state

import (
	"fmt"

	"muster/internal/bitset"
	"muster/job"
)

// Target selects a job, a whole array, or some tasks of an array.
type Target struct {
	Job           job.ID      `wire:"1"`
	Tasks         *bitset.Set `wire:"2"` // array indices; nil selects the whole job or array
	ComponentOnly bool        `wire:"3"` // select only this component of a heterogeneous job
}

// forEachTarget calls f with a mutable copy of each record that t selects: array tasks in
// ascending index order, then meta records. If t selects only some tasks of a meta record, they
// are split off first. f must either store the row or return why it was skipped. The outcomes are
// collected in res.
func (m *Machine) forEachTarget(res *Result, t Target, f func(r *jobRow) *Skip) {
	ids := m.targetIDs(t)
	if len(ids) == 0 {
		res.Skipped = append(res.Skipped, Skip{Job: t.Job, Code: NoSuchJob, Text: fmt.Sprintf("job %d is not known", t.Job)})
		return
	}
	for _, id := range ids {
		r := m.edit(id)
		if t.Tasks != nil && r.Array.Pending != nil && r.State == job.Pending {
			r = m.splitTarget(r, t.Tasks)
		}
		if skip := f(r); skip != nil {
			res.Skipped = append(res.Skipped, *skip)
			continue
		}
		res.Jobs = append(res.Jobs, r.ID)
	}
}

// splitTarget splits the selected tasks off a meta record and returns a mutable row for them.
func (m *Machine) splitTarget(meta *jobRow, tasks *bitset.Set) *jobRow {
	selected := meta.Array.Pending.Clone()
	selected.Intersect(tasks)
	part := m.splitOff(meta, selected)
	if part.ID != meta.ID {
		m.put(part)
		part = m.edit(part.ID)
	}
	return part
}

// targetIDs returns the IDs of the records that t selects. An array's ID selects the whole array,
// and the ID of a heterogeneous job's leader selects all components unless ComponentOnly is set.
func (m *Machine) targetIDs(t Target) []job.ID {
	var ids []job.ID
	for j := range m.work.ArrayJobs(t.Job) {
		switch {
		case t.Tasks == nil,
			j.Array.Pending == nil && t.Tasks.Has(int(j.Array.Task)),
			j.Array.Pending != nil && j.Array.Pending.Overlaps(t.Tasks):
			ids = append(ids, j.ID)
		}
	}
	if len(ids) > 0 {
		return ids
	}
	j := m.work.Job(t.Job)
	if j == nil || t.Tasks != nil {
		return nil
	}
	if len(j.Het.IDs) > 0 && !t.ComponentOnly {
		for _, id := range j.Het.IDs {
			if m.work.Job(id) != nil {
				ids = append(ids, id)
			}
		}
		return ids
	}
	return []job.ID{t.Job}
}

// summarize returns r with the code and text of its first skip if no job was changed.
func (r Result) summarize() Result {
	if len(r.Jobs) == 0 && len(r.Skipped) > 0 {
		r.Code = r.Skipped[0].Code
		r.Text = r.Skipped[0].Text
	}
	return r
}

// newSkip returns a Skip for r whose text is "job ID " followed by the formatted message.
func newSkip(r *jobRow, code Code, format string, args ...any) *Skip {
	return &Skip{Job: r.ID, Code: code, Text: fmt.Sprintf("job %d ", r.ID) + fmt.Sprintf(format, args...)}
}
