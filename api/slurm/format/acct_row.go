package format

import (
	"cmp"
	"strconv"

	"muster/api"
	"muster/api/slurm"
	"muster/job"
)

// AcctRow is one line of sacct: a job, or one of its steps.
type AcctRow struct {
	Job  *api.JobRecord
	Step *job.Step // nil: the job itself
	// Tasks are what those of a running step use now; nil: not known.
	Tasks []TaskUse
}

// Steps are the steps of a job as sacct shows them. The batch script's own is
// made from the job's result if it is not kept as a step.
func Steps(r *api.JobRecord) []job.Step {
	started := r.Alloc != nil && r.Times.Start != 0 && r.State != job.Pending
	if !started || request(r).Interactive || r.Het.Offset > 0 {
		return r.Steps
	}
	for i := range r.Steps {
		if r.Steps[i].ID == job.BatchStep {
			return r.Steps
		}
	}
	return append([]job.Step{batchStep(r)}, r.Steps...)
}

// batchStep is the step of the batch script.
func batchStep(r *api.JobRecord) job.Step {
	s := job.Step{ID: job.BatchStep, Name: "batch", Start: r.Times.Start, Tasks: 1, State: r.State}
	if !r.State.Active() {
		s.End, s.Suspended = r.Times.End, r.Times.Suspended()
	}
	if r.End != nil {
		s.ExitCode = r.End.ExitCode
		s.Signal = r.End.Signal
		s.Usage = r.End.Usage
	}
	switch {
	case r.State == job.NodeFail:
		s.State = job.Cancelled
	case r.Flags&job.Completing != 0 && s.Signal == 0 && s.ExitCode == 0: // nothing is known of it yet
	case r.State.ByController() && s.Signal == 0 && s.ExitCode != 0:
		s.State = job.Failed
	case s.Signal == 0 && (r.State == job.Cancelled || r.State == job.Timeout):
		s.State = job.Completed // it took the signal and ended well
	case r.State.ByController() || r.State == job.Failed && s.Signal != 0:
		s.State = job.Cancelled
	}
	for i := range r.Alloc.Nodes {
		n := &r.Alloc.Nodes[i]
		if n.Name == r.BatchHost {
			s.Nodes = []job.NodeID{n.Node}
			s.CPUs = n.CPUs
			s.MemoryMB = n.MemoryMB
			s.Devices = n.Devices
		}
	}
	return s
}

// elapsed is how long a row's job or step ran, in seconds.
func (a *AcctRow) elapsed(now job.Time) int64 {
	if a.Step == nil {
		return RunSeconds(a.Job, now)
	}
	return StepSeconds(a.Job, a.Step, now)
}

// StepSeconds is how long a step ran, or has run by now, suspended time left out.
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
		suspended += r.Times.Suspended()
	}
	return max(0, end.Unix()-s.Start.Unix()-int64(suspended)/1000)
}

// end is when it ended; 0: it has not.
func (a *AcctRow) end() job.Time {
	switch {
	case a.Step != nil:
		return a.Step.End
	case !a.Job.State.Ended():
		return 0
	}
	return a.Job.Times.End
}

// cpus is how many CPUs it holds or held.
func (a *AcctRow) cpus() uint32 {
	switch {
	case a.Step != nil:
		return a.Step.CPUs
	case a.Job.State == job.Pending || a.Job.Alloc == nil:
		return 0
	}
	return a.Job.Alloc.CPUs
}

// nodes are its nodes as a host list.
func (a *AcctRow) nodes() string {
	if a.Step == nil {
		return appendText(a.Job.Nodes, "None assigned")
	}
	return NodeNames(StepNodes(a.Job, a.Step))
}

// StepNodes are the names of a step's nodes, in its order.
func StepNodes(r *api.JobRecord, s *job.Step) []string {
	if r.Alloc == nil {
		return nil
	}
	var names []string
	for _, id := range s.Nodes {
		if at := r.Alloc.OnNode(id); at >= 0 {
			names = append(names, r.Alloc.Nodes[at].Name)
		}
	}
	return names
}

// nodeCount is the number of its nodes; of a job that waits, the least asked for.
func (a *AcctRow) nodeCount() uint32 {
	if a.Step != nil {
		return uint32(len(a.Step.Nodes))
	}
	return a.Job.Count.Nodes
}

// state is the word of its state; a cancelled job says by whom.
func (a *AcctRow) state() string {
	r := a.Job
	if s := a.Step; s != nil {
		if s.ID == job.BatchStep && r.State == s.State && r.State == job.Cancelled && r.Flags&job.Completing != 0 && r.Flags&(job.Requeued|job.RequeueHold|job.SpecialExit) != 0 {
			return "REQUEUED"
		}
		if s.State == job.Cancelled && s.ByUser {
			return cancelledBy(s.By)
		}
		return s.State.String()
	}
	switch {
	case r.State == job.Cancelled && r.Flags&(job.Requeued|job.RequeueHold|job.SpecialExit) != 0:
		return "REQUEUED"
	case r.State == job.Cancelled && r.End != nil && r.End.ByUser:
		return cancelledBy(r.End.By)
	case r.Flags&job.Requeued != 0 && r.State != job.NodeFail && r.State != job.Preempted:
		return "REQUEUED"
	case r.Flags&job.Resizing != 0:
		return "RESIZING"
	}
	return r.State.String()
}

func cancelledBy(uid uint32) string { return "CANCELLED by " + strconv.FormatUint(uint64(uid), 10) }

// usage is what it used: of a job, the sum over its steps.
func (a *AcctRow) usage() job.Usage {
	if a.Step != nil {
		return a.Step.Usage
	}
	var sum job.Usage
	for _, s := range Steps(a.Job) {
		sum.UserUS += s.Usage.UserUS
		sum.SystemUS += s.Usage.SystemUS
	}
	return sum
}

// held is what it holds or held, as trackable resources.
func (a *AcctRow) held() api.Resources {
	if a.Step == nil {
		return a.Job.Used
	}
	r := api.Resources{CPUs: a.Step.CPUs, Nodes: uint32(len(a.Step.Nodes)), MemoryMB: cmp.Or(a.Step.MemoryMB, slurm.MemoryUnasked)}
	for _, d := range a.Step.Devices {
		found := false
		for i := range r.Gres {
			if r.Gres[i].Name == d.Name {
				r.Gres[i].Count = r.Gres[i].Count + d.Count
				found = true
			}
		}
		if !found {
			r.Gres = append(r.Gres, item(d.Name, d.Count))
		}
	}
	return r
}

// appendID writes the name of a row's job or step; raw uses the job's own number
// also for tasks and components.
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

func appendText(s, instead string) string {
	if s == "" {
		return instead
	}
	return s
}

// appendEnergy writes what the nodes of a job consumed, in joules and thousands of them. Nothing
// is known of steps, which have 0 as in Slurm without a plug-in, nor of jobs that ran where it
// is not measured.
func appendEnergy(dst []byte, a *AcctRow, unit slurm.Unit) []byte {
	n := a.Job.Used.Joules
	switch {
	case a.Step != nil:
		return append(dst, '0')
	case n == 0 && a.Job.Times.Start != 0:
		return dst
	}
	return slurm.AppendThousands(dst, n, unit)
}
