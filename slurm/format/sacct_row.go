package format

import (
	"cmp"
	"strconv"

	"muster/api"
	"muster/gres"
	"muster/job"
	"muster/slurm"
)

// AcctRow is one row of sacct output: a job or one of its steps.
type AcctRow struct {
	Job  *api.JobRecord
	Step *job.Step // nil for the job's own row
	// Tasks holds the current usage of a running step's tasks, or nil if it is unknown.
	Tasks []TaskUsage
}

// Steps returns a job's steps as sacct shows them. If the batch step is not stored, it is
// synthesized from the job's result.
func Steps(r *api.JobRecord) []job.Step {
	started := r.Alloc != nil && r.Times.Start != 0 && r.State != job.Pending
	isWithinAttempt := r.Period != nil && r.Period.Status == job.StatusResized && r.Period.Cause != job.CauseResize
	if !started || isWithinAttempt || request(r).Interactive || r.Het.Offset > 0 {
		return r.Steps
	}
	for i := range r.Steps {
		if r.Steps[i].ID == job.BatchStep {
			return r.Steps
		}
	}
	return append([]job.Step{batchStep(r)}, r.Steps...)
}

// batchStep synthesizes the step of a job's batch script.
func batchStep(r *api.JobRecord) job.Step {
	s := job.Step{ID: job.BatchStep, Name: "batch", Start: r.Times.AttemptStart(), Tasks: 1, State: r.State}
	if r.Times.Restarted != 0 {
		s.Suspended = -r.Times.SuspendedBefore
	}
	if !r.State.IsActive() {
		s.End = r.Times.End
		s.Suspended += r.Times.TotalSuspended()
	}
	if r.End != nil {
		s.ExitCode = r.End.ExitCode
		s.Signal = r.End.Signal
		s.Usage = r.End.Usage
	}
	hasExited := s.Usage != job.Usage{} // its node reports the usage with the exit status, unless it is lost first
	switch {
	case r.State == job.NodeFail:
		s.State = job.Cancelled
	case r.Flags&job.Completing != 0 && s.Signal == 0 && s.ExitCode == 0: // no exit status has been reported yet
	case r.State.EndedByController() && s.Signal == 0 && s.ExitCode != 0:
		s.State = job.Failed
	case hasExited && s.Signal == 0 && (r.State == job.Cancelled || r.State == job.Timeout):
		s.State = job.Completed // it handled the signal and exited with 0
	case r.State.EndedByController() || r.State == job.Failed && s.Signal != 0:
		s.State = job.Cancelled
	}
	for i := range r.Alloc.Nodes {
		n := &r.Alloc.Nodes[i]
		if n.Name == r.BatchHost {
			s.Nodes = []job.NodeID{n.Node}
			s.CPUs = n.CPUs
			s.MemoryMB = n.MemoryMB
			s.GRES = n.GRES
		}
	}
	return s
}

// elapsed returns the run time of the row's job or step, in seconds.
func (a *AcctRow) elapsed(now job.Time) int64 {
	if a.Step == nil {
		return a.Job.Period.Elapsed
	}
	return StepSeconds(a.Job, a.Step, now)
}

// StepSeconds returns a step's run time up to its end or now, excluding time spent suspended.
func StepSeconds(r *api.JobRecord, s *job.Step, now job.Time) int64 {
	end, suspended := s.End, s.Suspended
	switch {
	case s.Start == 0:
		return 0
	case end == 0:
		end = now
		if r.State == job.Suspended {
			end = r.Times.Suspend
		}
		suspended += r.Times.TotalSuspended()
	}
	return max(0, end.Unix()-s.Start.Unix()-int64(suspended)/1000)
}

// end returns when the row's job or step ended, or 0 if it has not.
func (a *AcctRow) end() job.Time {
	if a.Step != nil {
		return a.Step.End
	}
	return a.Job.Period.End
}

// cpus returns the number of CPUs allocated to the row's job or step.
func (a *AcctRow) cpus() uint32 { return a.allocated().CPUs }

// nodes returns the nodes of the row's job or step as a hostlist.
func (a *AcctRow) nodes() string {
	if a.Step == nil {
		return cmp.Or(a.Job.Period.Nodes, "None assigned")
	}
	return NodeNames(StepNodes(a.Job, a.Step))
}

// StepNodes returns the names of a step's nodes, in the step's order.
func StepNodes(r *api.JobRecord, s *job.Step) []string {
	if r.Alloc == nil {
		return nil
	}
	var names []string
	for _, id := range s.Nodes {
		if name := r.Alloc.NodeName(id); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// nodeCount returns the row's node count. For a pending job, this is the minimum requested.
func (a *AcctRow) nodeCount() uint32 {
	if a.Step != nil {
		return uint32(len(a.Step.Nodes))
	}
	if a.Job.Period.Allocated.Nodes == 0 {
		return cmp.Or(a.Job.Period.NodeCount, a.Job.Period.Terms.Requested.Nodes)
	}
	return a.Job.Period.NodeCount // 0 while all its nodes have failed
}

// state returns the row's State field, which names the canceling user if there is one.
func (a *AcctRow) state() string {
	r := a.Job
	if s := a.Step; s != nil {
		isCompletingRequeue := r.State == job.Cancelled && r.Flags&job.Completing != 0 && r.Flags&job.RequeueFlags != 0
		if s.ID == job.BatchStep && s.State == job.Cancelled && isCompletingRequeue {
			return "REQUEUED"
		}
		if s.State == job.Cancelled && s.UserCancelled {
			return cancelledBy(s.CancelledBy)
		}
		return s.State.String()
	}
	if r.Period.Status.Is(job.Cancelled) && r.End != nil && r.End.UserCancelled {
		return cancelledBy(r.End.CancelledBy)
	}
	return r.Period.Status.String()
}

func cancelledBy(uid uint32) string { return "CANCELLED by " + strconv.FormatUint(uint64(uid), 10) }

// usage returns a step's resource usage or, for a job, the CPU time summed over its steps.
func (a *AcctRow) usage() job.Usage {
	if a.Step != nil {
		return a.Step.Usage
	}
	return job.Usage{UserUS: a.Job.Period.Used.UserUS, SystemUS: a.Job.Period.Used.SystemUS}
}

// allocated returns the TRES allocated to the row's job or step.
func (a *AcctRow) allocated() job.Resources {
	if a.Step == nil {
		return a.Job.Period.Allocated
	}
	r := job.Resources{CPUs: a.Step.CPUs, Nodes: uint32(len(a.Step.Nodes)), MemoryMB: cmp.Or(a.Step.MemoryMB, slurm.MemoryNotRequested)}
	for _, d := range a.Step.GRES {
		r.GRES = append(r.GRES, gres.Item{Name: d.Name, Type: d.Type, Count: d.Count})
	}
	return r
}

// appendID appends the ID of the row's job or step. With raw, array tasks and heterogeneous
// components use their own job ID.
func (a *AcctRow) appendID(dst []byte, raw bool) []byte {
	if raw {
		dst = appendUint(dst, a.Job.ID)
	} else {
		dst = AppendJobID(dst, a.Job)
	}
	if a.Step == nil {
		return dst
	}
	return append(append(dst, '.'), slurm.StepName(a.Step.ID)...)
}

// appendEnergy appends the energy that a job's nodes consumed, in joules with a decimal unit
// suffix. Steps show 0, as in Slurm without an energy plugin. The field is blank for a job that
// ran on nodes without energy measurement.
func appendEnergy(dst []byte, a *AcctRow, unit slurm.Unit) []byte {
	n := a.allocated().Joules
	switch {
	case a.Step != nil:
		return append(dst, '0')
	case n == 0 && a.Job.Period.Start != 0:
		return dst
	}
	return slurm.AppendThousands(dst, n, unit)
}
