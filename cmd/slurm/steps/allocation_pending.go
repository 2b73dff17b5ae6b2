package steps

import (
	"slices"

	"muster/api"
	"muster/job"
	"muster/slurm/format"
)

// fetchPendingJob returns the job's record, for its pending reason, or nil if it cannot be
// fetched.
func (c *StepCommand) fetchPendingJob(id job.ID) *api.JobRecord {
	client, err := c.newClient() // c.Client is busy waiting for the start
	if err != nil {
		return nil
	}
	defer client.Close()
	client.SetTimeout(asideTimeout)
	client.WaitSilently()
	q := &api.JobQuery{Fields: api.JobEnding, Jobs: []api.JobRef{{ID: id}}, AnyState: true}
	var list api.JobList
	if api.MethodJobs.Invoke(client, q, &list) != nil {
		return nil
	}
	at := slices.IndexFunc(list.Jobs, func(r api.JobRecord) bool { return r.ID == id })
	if at < 0 {
		return nil
	}
	return &list.Jobs[at]
}

// pendingNotice returns what to tell a user who waits for a job, or "". Without a notice, a job that
// its nodes reject would seem to wait for resources.
func pendingNotice(r *api.JobRecord) string {
	if r.Reason == job.ReasonSystemFailure {
		return format.SystemComment(r)
	}
	return pendingCode(r).Text()
}

// pendingCode returns Slurm's code for a job's pending reason, or 0 if Slurm only reports
// that the job is queued.
func pendingCode(r *api.JobRecord) api.Code {
	switch r.Reason {
	case job.ReasonLicenses:
		return api.CodeLicensesBusy
	case job.ReasonReqNodeNotAvail, job.ReasonReservation, job.ReasonNodeDown:
		return api.CodeNodeUnavailable
	case job.ReasonPartitionDown, job.ReasonPartitionInactive:
		return api.CodePartitionDown
	case job.ReasonPartitionNodeLimit, job.ReasonPartitionConfig, job.ReasonAccountNotAllowed, job.ReasonQOSNotAllowed:
		return api.CodePartitionConfig
	}
	if r.Reason == job.ReasonResources && r.Detail != "" { // it has a detail only if too many nodes are unavailable
		return api.CodeNodeUnavailable
	}
	return 0
}

// immediateCode returns Slurm's error for a job that could not start at once with --immediate.
func immediateCode(r *api.JobRecord) api.Code {
	switch code := pendingCode(r); {
	case code != 0:
		return code
	case r.Reason == job.ReasonBeginTime, r.Reason == job.ReasonDependency:
		return api.CodeDependency
	case r.Reason.IsPolicyLimit():
		return api.CodePolicy
	}
	return api.CodeNodesBusy
}

// failImmediate revokes an allocation that was not granted within the time of --immediate, prints
// the reason and returns the exit code.
func (c *StepCommand) failImmediate(id job.ID) int {
	text, prefix := api.CodeNodesBusy.Text(), "Unable to allocate resources"
	switch r := c.fetchPendingJob(id); {
	case c.opts.Step.Immediate > 1 && c.In.Name == "salloc":
		text = "Connection timed out"
	case c.opts.Step.Immediate > 1 || r == nil:
	default:
		if code := immediateCode(r); code != api.CodeNodesBusy {
			text = code.Text()
			prefix = c.rejectionPrefix()
		}
	}
	c.revoke(id)
	c.In.Errorf("%s: %s", prefix, text)
	if c.In.Name == "salloc" {
		c.infof("Job allocation %d has been revoked.", id)
	}
	return c.In.ImmediateExitCode()
}
