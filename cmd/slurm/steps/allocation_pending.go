package steps

import (
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/job"
)

// textBusy is Slurm's message for an allocation that has to wait for other jobs.
const textBusy = "Requested nodes are busy"

// fetchPendingJob returns the job's record, for its pending reason, or nil if it cannot be
// fetched.
func (c *StepCommand) fetchPendingJob(id job.ID) *api.JobRecord {
	client, err := c.In.Connect() // c.Client is busy waiting for the start
	if err != nil {
		return nil
	}
	defer client.Close()
	q := &api.JobQuery{Jobs: []api.JobRef{{ID: id}}, AnyState: true}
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

// pendingMessage returns Slurm's message for a job's pending reason, or "" if Slurm only reports
// that the job is queued.
func pendingMessage(r *api.JobRecord) string {
	switch r.Reason {
	case job.ReasonLicenses:
		return "Licenses currently unavailable"
	case job.ReasonReqNodeNotAvail, job.ReasonReservation, job.ReasonNodeDown:
		return "Required node not available (down, drained or reserved)"
	case job.ReasonPartitionDown, job.ReasonPartitionInactive:
		return "Partition in DOWN state"
	case job.ReasonPartitionNodeLimit, job.ReasonPartitionConfig, job.ReasonAccountNotAllowed, job.ReasonQOSNotAllowed:
		return "Requested partition configuration not available now"
	}
	if strings.HasPrefix(format.Reason(r), "Nodes required for job are DOWN") {
		return "Required node not available (down, drained or reserved)"
	}
	return ""
}

// immediateMessage returns Slurm's error for a job that could not start at once with --immediate.
func immediateMessage(r *api.JobRecord) string {
	word := r.Reason.String()
	switch text := pendingMessage(r); {
	case text != "":
		return text
	case r.Reason == job.ReasonBeginTime, r.Reason == job.ReasonDependency:
		return "Job dependency problem"
	case strings.HasPrefix(word, "QOS"), strings.HasPrefix(word, "Assoc"), strings.HasPrefix(word, "Max"):
		return slurm.TextPolicy
	}
	return textBusy
}

// failImmediate revokes an allocation that was not granted within the time of --immediate, prints
// the reason and returns the exit code.
func (c *StepCommand) failImmediate(id job.ID) int {
	text, prefix := textBusy, "Unable to allocate resources"
	switch r := c.fetchPendingJob(id); {
	case c.opts.Step.Immediate > 1 && c.In.Name == "salloc":
		text = "Connection timed out"
	case c.opts.Step.Immediate > 1 || r == nil:
	default:
		text = immediateMessage(r)
		if text != textBusy {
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
