package state

import (
	"fmt"
	"slices"

	"muster/internal/taskset"
	"muster/job"
)

// Target selects a job, a whole array, or some tasks of an array.
type Target struct {
	Job           job.ID       `wire:"1"`
	Tasks         *taskset.Set `wire:"2"` // array indices; nil selects the whole job or array
	ComponentOnly bool         `wire:"3"` // select only this component of a heterogeneous job
}

// TaskCollector gathers the tasks of records of one array. The zero value is empty.
type TaskCollector struct {
	singles []int
	groups  []*taskset.Set
}

// Add adds the tasks of a record.
func (c *TaskCollector) Add(j *job.Job) {
	if j.IsArrayMeta() {
		c.groups = append(c.groups, j.Array.Pending)
		return
	}
	c.singles = append(c.singles, int(j.Array.Task))
}

// Set returns the tasks that were added.
func (c *TaskCollector) Set() *taskset.Set {
	if len(c.singles) == 0 {
		return taskset.Union(c.groups...) // shares a single group instead of copying it
	}
	return taskset.Union(taskset.Union(c.groups...), taskset.Of(c.singles...))
}

// progress records how far a command got before its sender's budget ran out.
type progress struct {
	item    uint32 `wire:"1"` // position in the command's list of targets
	after   job.ID `wire:"2"` // last record of that target that was processed; 0 if none
	changed bool   `wire:"3"` // at least one job was changed
	// checksum is the CRC-32C of the command. A retry of the request may list other targets, and
	// then starts over.
	checksum uint32 `wire:"4"`
}

// resumeAt returns where to continue the current command, which has the given number of targets.
func (m *Machine) resumeAt(targets int) progress {
	if targets > 1 && m.resume.checksum != m.checksum {
		return progress{changed: m.resume.changed}
	}
	return m.resume
}

// mustPause reports whether the current command has to continue in a later entry. The daemons'
// commands are never interrupted, because they have no request ID to resume under.
func (m *Machine) mustPause() bool { return m.isOverBudget() && !m.sender.daemon }

// pause marks res as Incomplete at the given position.
func (m *Machine) pause(res Result, at progress) Result {
	at.changed = at.changed || len(res.Jobs) > 0
	at.checksum = m.checksum
	res.Code = Incomplete
	res.progress = at
	return res
}

// forEachTarget calls f with a mutable copy of each record that the targets select. If a target
// selects only some tasks of a meta record, they are split off first. f must either store the row
// or return why it was skipped. The result is Incomplete if the sender's budget runs out.
func (m *Machine) forEachTarget(targets []Target, f func(r *jobRow) *Skip) Result {
	res := Result{}
	at := m.resumeAt(len(targets))
	for ; int(at.item) < len(targets); at.item, at.after = at.item+1, 0 {
		if m.mustPause() {
			return m.pause(res, at)
		}
		t := targets[at.item]
		ids := m.work.targetIDs(t)
		if len(ids) == 0 {
			res.Skipped = append(res.Skipped, Skip{Job: t.Job, Code: NoSuchJob, Text: fmt.Sprintf("job %d is not known", t.Job)})
		}
		for _, id := range ids {
			isArrayRecord := id == m.work.Job(id).Array.JobID // processed last
			if id <= at.after && !isArrayRecord {
				continue
			}
			if m.mustPause() {
				return m.pause(res, at)
			}
			m.applyToRecord(&res, id, t.Tasks, f)
			at.after = id
		}
		// Charged afterwards, so that a long search cannot prevent all progress.
		m.charge(lookupWork*(1+len(ids)) + m.work.SearchWork(t.Job, t.Tasks))
	}
	if !at.changed && len(res.Jobs) == 0 && len(res.Skipped) > 0 {
		res.Code = res.Skipped[0].Code
		res.Text = res.Skipped[0].Text
	}
	return res
}

// applyToRecord calls f for the given tasks of one record, or all of it if tasks is nil, and adds
// the outcome to res.
func (m *Machine) applyToRecord(res *Result, id job.ID, tasks *taskset.Set, f func(r *jobRow) *Skip) {
	m.charge(recordWork / 4)
	m.audit.capture(m.work.Job(id))
	r := m.edit(id)
	if tasks != nil && r.IsArrayMeta() && r.State == job.Pending {
		selected := r.Array.Pending.Intersect(tasks)
		if reason := m.checkSplit(r, selected, 1); reason != "" {
			res.Skipped = append(res.Skipped, Skip{Job: id, Code: TooLarge, Text: reason + "; select all pending tasks of the array instead"})
			return
		}
		r = m.splitOff(r, selected)
		if r.ID != id {
			m.put(r)
			r = m.edit(r.ID)
		}
	}
	if r.State == job.Pending && r.Array.JobID != 0 && id != r.Array.JobID {
		r.Attempt.HasOwnRecord = true
	}
	if skip := f(r); skip != nil {
		res.Skipped = append(res.Skipped, *skip)
		return
	}
	res.Jobs = append(res.Jobs, r.ID)
}

// targetIDs returns the IDs of the records that t selects. An array's ID selects the whole array,
// and the ID of a heterogeneous job's leader selects all components unless ComponentOnly is set.
//
// The IDs are ascending, except that an array's own ID is last. Tasks that start while a command is
// paused get higher IDs than all existing records, so the command finds them when it resumes.
func (s *Snapshot) targetIDs(t Target) []job.ID {
	var ids []job.ID
	for j := range s.TaskRecords(t.Job, t.Tasks) {
		ids = append(ids, j.ID)
	}
	if len(ids) > 0 {
		slices.Sort(ids)
		if ids[0] == t.Job {
			ids = append(ids[1:], t.Job)
		}
		return ids
	}
	j := s.Job(t.Job)
	if j == nil || t.Tasks != nil {
		return nil
	}
	if len(j.Het.IDs) > 0 && !t.ComponentOnly {
		for _, id := range j.Het.IDs {
			if s.Job(id) != nil {
				ids = append(ids, id)
			}
		}
		return ids
	}
	return []job.ID{t.Job}
}

// newSkip returns a Skip for r whose text is "job ID " followed by the formatted message.
func newSkip(r *jobRow, code Code, format string, args ...any) *Skip {
	return &Skip{Job: r.ID, Code: code, Text: fmt.Sprintf("job %d ", r.ID) + fmt.Sprintf(format, args...)}
}
