package readmodel

import (
	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
)

// recovery describes a job's response to node failures, or returns nil if the job has no
// NodeFailAction, --on-straggler or --max-restarts.
func (v *Jobs) recovery(j *job.Job) *api.JobRecovery {
	options := &j.Request.Recovery
	action := j.NodeFailAction()
	if action == job.NodeFailDefault && options.MaxRestarts == nil && options.OnStraggler == job.StragglerDefault {
		return nil
	}
	r := &api.JobRecovery{Action: action, ReqSpares: j.Request.TotalSpares(), Restarts: j.Restarts(), MaxRestarts: options.MaxRestarts}
	r.OnStraggler = options.OnStraggler
	r.RestartOnFailure = options.RestartOnFailure
	r.Elastic = describeElastic(j)
	if !action.IsInPlace() {
		return r
	}
	r.SpareWait = v.cluster.Recovery.SpareWaitFor(j.Request)
	r.MaxRestarts = new(v.cluster.Recovery.MaxRestartsFor(j.Request))
	if j.State == job.Pending || j.Alloc == nil {
		return r
	}
	r.Spares = hostlist.Compress(j.Alloc.SpareNames())
	if j.IsRecovering() {
		var failed []string
		for _, at := range j.Alloc.Vacancies() {
			failed = append(failed, j.Alloc.Nodes[at].Name)
		}
		r.Cause = j.Attempt.Ending.Cause
		r.Current = j.Alloc.Recovery
		r.FailedNodes = hostlist.Compress(failed)
	}
	return r
}

// describeElastic returns nil unless the job has --elastic.
func describeElastic(j *job.Job) *api.JobElastic {
	if !j.Request.Recovery.Elastic {
		return nil
	}
	e := &api.JobElastic{MinNodes: j.Request.Size.MinNodes, MaxNodes: j.Request.Size.MaxNodes, Resizes: j.Resizes}
	if !j.State.IsActive() {
		return e
	}
	var returning []string
	for _, s := range j.Alloc.Nodes {
		if s.IsReturning() && s.IsWorking() {
			returning = append(returning, s.Name)
		}
	}
	e.Size = j.Alloc.Size()
	e.Pending = j.Alloc.Resize
	e.Returning = hostlist.Compress(returning)
	return e
}
