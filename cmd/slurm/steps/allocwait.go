package steps

import (
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/internal/wire"
	"muster/job"
)

// textBusy is what srun and salloc say of an allocation that has to wait for others.
const textBusy = "Requested nodes are busy"

// holds is what keeps an allocation that was asked for from starting; nil if that is not known.
func (c *StepCommand) holds(id job.ID) *api.JobRecord {
	client, err := c.In.Connect() // the other one waits for the start
	if err != nil {
		return nil
	}
	defer client.Close()
	q := &api.JobQuery{Jobs: []api.JobRef{{ID: id}}, AnyState: true}
	chunks, _, err := client.All(&api.Call{Method: api.MethodJobs, Body: wire.Encode(nil, q), Read: api.ReadLinearizable})
	if err != nil {
		return nil
	}
	var list api.JobList
	for _, b := range chunks {
		if wire.Decode(b, &list) != nil {
			return nil
		}
	}
	at := slices.IndexFunc(list.Jobs, func(r api.JobRecord) bool { return r.ID == id })
	if at < 0 {
		return nil
	}
	return &list.Jobs[at]
}

// refusalOf is Slurm's error for what an allocation waits for; "" where it only says that it waits.
func refusalOf(r *api.JobRecord) string {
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

// refusalAtOnce is the same for who does not wait.
func refusalAtOnce(r *api.JobRecord) string {
	word := r.Reason.String()
	switch text := refusalOf(r); {
	case text != "":
		return text
	case r.Reason == job.ReasonBeginTime, r.Reason == job.ReasonDependency:
		return "Job dependency problem"
	case strings.HasPrefix(word, "QOS"), strings.HasPrefix(word, "Assoc"), strings.HasPrefix(word, "Max"):
		return slurm.TextPolicy
	}
	return textBusy
}

// impossible ends an allocation that was wanted within a time (--immediate), and says why there is none.
func (c *StepCommand) impossible(id job.ID) int {
	text, doing := textBusy, "Unable to allocate resources"
	switch r := c.holds(id); {
	case c.o.Step.Immediate > 1 && c.In.Name == "salloc":
		text = "Connection timed out"
	case c.o.Step.Immediate > 1 || r == nil:
	default:
		text = refusalAtOnce(r)
		if text != textBusy {
			doing = c.refusal()
		}
	}
	c.revoke(id)
	c.In.Errorf("%s: %s", doing, text)
	if c.In.Name == "salloc" {
		c.note("Job allocation %d has been revoked.", id)
	}
	return c.In.ImmediateFailure()
}
