package sim

import (
	"cmp"
	"slices"

	"muster/job"
	"muster/sched/reshape"
	"muster/state"
)

// elasticRun is a running elastic job, from its start or its latest resize.
type elasticRun struct {
	record    job.Job // as it was then
	since     job.Time
	suspended job.Time // its total suspension by then
}

// findElastic returns the position of a job in s.elastic, and whether it is there.
func (s *simulation) findElastic(id job.ID) (int, bool) {
	return slices.BinarySearchFunc(s.elastic, id, func(r elasticRun, id job.ID) int { return cmp.Compare(r.record.ID, id) })
}

// trackElastic follows a job that has started, if it is elastic.
func (s *simulation) trackElastic(j *job.Job) {
	if j.Request.Recovery.Elastic && j.State.IsActive() {
		at, _ := s.findElastic(j.ID)
		s.elastic = slices.Insert(s.elastic, at, elasticRun{record: *j, since: j.Times.Start})
	}
}

// speed returns the work that a job does in a unit of time, as a fraction.
func (s *simulation) speed(j *job.Job) (nodes, nominal job.Time) {
	if !j.Request.Recovery.Elastic || s.taskIndex(j) < 0 {
		return 1, 1
	}
	return job.Time(len(j.Alloc.Workers())), job.Time(cmp.Or(s.Tasks[s.taskIndex(j)].Nodes, j.Request.Size.MaxNodes))
}

// observeElastic records a span for each elastic job that has changed its size, restarted or ended.
func (s *simulation) observeElastic() {
	running := s.elastic[:0]
	for _, r := range s.elastic {
		j := s.machine.Current().Job(r.record.ID)
		isActive := j.State.IsActive()
		if isActive && j.Attempt.Number == r.record.Attempt.Number && len(j.Alloc.Workers()) == len(r.record.Alloc.Workers()) {
			running = append(running, r)
			continue
		}
		span := s.newSpan(&r.record, r.since)
		span.Resized = isActive
		span.Final = j.State.HasEnded() && !j.IsRequeuing()
		switch {
		case span.Final:
			span.State = j.State
		case isActive:
			span.State = job.Running
		default:
			span.State = job.Preempted
		}
		s.recordSpan(&r.record, span)
		if isActive {
			r = elasticRun{record: *j, since: s.now, suspended: j.Times.TotalSuspended()}
			running = append(running, r)
			if e, ends := s.endEventSince(j, r.since, r.suspended); ends {
				s.ends.Push(e)
			}
		}
	}
	s.elastic = running
}

// savedTime returns when a job answers the warning of a resize, or never. Like a preempted job, it uses all the time
// that it has.
func savedTime(j *job.Job) job.Time {
	if !j.IsUndisturbed() || j.Alloc.Resize == nil || !j.RestartsToResize() {
		return never
	}
	saved := j.Alloc.Resize.WarnedAt + job.Time(j.Request.Recovery.CheckpointSignal.Before)*1000
	return min(saved, cmp.Or(j.Alloc.ReturnDeadline(), never))
}

// nextResizeEvent returns the first future time at which an elastic job answers a warning or may end its recovery, or
// never.
func (s *simulation) nextResizeEvent() job.Time {
	first := never
	for i := range s.elastic {
		j := s.machine.Current().Job(s.elastic[i].record.ID)
		at := savedTime(j)
		if j.IsRecovering() {
			at = reshape.NextWakeup(j, s.now)
		}
		if at > s.now {
			first = min(first, at)
		}
	}
	return first
}

// advanceResizes does what is due of the nodes' and the leader's work for elastic jobs, and reports whether there was
// any.
func (s *simulation) advanceResizes() bool {
	var list []state.Command
	isRecovering := false
	for i := range s.elastic {
		j := s.machine.Current().Job(s.elastic[i].record.ID)
		isRecovering = isRecovering || j.IsRecovering()
		for k := range j.Alloc.Nodes {
			share := &j.Alloc.Nodes[k]
			hasSaved := share.Node == j.Alloc.BatchNode && savedTime(j) <= s.now
			if !share.HoldsResources() || !hasSaved && !share.MustStop() {
				continue
			}
			report := &state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, Ended: hasSaved, Released: true, At: s.now}
			if hasSaved {
				report.Result.ExitCode = job.ExitSaved
			}
			list = append(list, report)
		}
	}
	if list == nil && isRecovering {
		// The next cycle makes the same choices, and commits all but these.
		for _, r := range s.cache.Recover(s.updateView(), s.now).Reshapes {
			if _, isElastic := s.findElastic(r.Job); isElastic && !r.Op.Shrinks() {
				list = append(list, &state.Reshape{Change: r})
			}
		}
	}
	if list == nil {
		return false
	}
	s.machine.Apply(s.now, list)
	s.observeElastic()
	return true
}
