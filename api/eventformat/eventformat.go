// Package eventformat renders the events of package event for people and for programs.
// docs/admin/events.md describes the output.
package eventformat

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/event"
	"muster/health"
	"muster/job"
	"muster/slurm"
)

// Record is the JSON form of an event. Only the fields that apply to its type are present.
type Record struct {
	Cursor  uint64     `json:"cursor"`
	Time    time.Time  `json:"time"`
	Type    event.Type `json:"type"`
	Message string     `json:"message"`

	JobID job.ID `json:"job_id,omitempty"`
	Job   *Job   `json:"job,omitempty"`

	Node      string     `json:"node,omitempty"`
	Reason    string     `json:"reason,omitempty"`
	User      string     `json:"user,omitempty"` // author of Reason
	Condition *Condition `json:"condition,omitempty"`
	Jobs      []job.ID   `json:"affected_jobs,omitempty"`

	Leader  string         `json:"leader,omitempty"`
	Since   time.Time      `json:"since,omitzero"`
	Dropped event.Category `json:"category,omitempty"`
}

// Job is the JSON form of event.Job.
type Job struct {
	Name        string  `json:"name"`
	User        string  `json:"user"`
	UID         uint32  `json:"uid"`
	Account     string  `json:"account,omitempty"`
	Partition   string  `json:"partition"`
	State       string  `json:"state"`
	Attempt     uint32  `json:"restarts"`
	ArrayID     job.ID  `json:"array_job_id,omitempty"`
	Tasks       string  `json:"array_tasks,omitempty"`
	HetID       job.ID  `json:"het_job_id,omitempty"`
	Nodes       string  `json:"nodes,omitempty"`
	ExitCode    *uint32 `json:"exit_code,omitempty"`
	Signal      uint8   `json:"signal,omitempty"`
	FailedNode  string  `json:"failed_node,omitempty"`
	Requeuing   bool    `json:"requeuing,omitempty"`
	Cause       string  `json:"cause,omitempty"`
	Outcome     string  `json:"outcome,omitempty"`
	FromNodes   uint32  `json:"from_nodes,omitempty"`
	ToNodes     uint32  `json:"to_nodes,omitempty"`
	Replacement string  `json:"replacement,omitempty"`
}

// Condition is the JSON form of health.Condition.
type Condition struct {
	Check    health.Check `json:"check"`
	Code     uint32       `json:"code,omitempty"`
	Device   string       `json:"device,omitempty"`
	Severity string       `json:"severity"`
	Action   string       `json:"action"`
	Withheld string       `json:"withheld,omitempty"`
	Summary  string       `json:"summary"`
	Evidence string       `json:"evidence,omitempty"`
	First    time.Time    `json:"first"`
}

// NewRecord returns the JSON form of e, with times in zone.
func NewRecord(e *event.Event, zone *time.Location) Record {
	r := Record{Cursor: e.Cursor, Time: e.At.Std().In(zone), Type: e.Type, Message: Message(e), Dropped: e.Dropped}
	switch {
	case e.Job != nil:
		r.JobID = e.Job.ID
		r.Job = newJob(e.Job, e.Type)
	case e.Node != nil:
		r.Node = e.Node.Name
		r.Reason = e.Node.Reason
		r.User = e.Node.User
	case e.Health != nil:
		r.Node = e.Health.Node
		r.Reason = e.Health.Detail
		r.User = e.Health.User
		r.Jobs = e.Health.Jobs
		r.Condition = newCondition(e.Health.Condition, zone)
	case e.Controller != nil:
		r.Leader = e.Controller.Leader
		r.Since = e.Controller.Since.Std().In(zone)
	}
	return r
}

func newJob(j *event.Job, eventType event.Type) *Job {
	out := &Job{
		Name: j.Name, User: j.User, UID: j.UID, Account: j.Account, Partition: j.Partition, State: j.State.String(), Attempt: j.Attempt,
		ArrayID: j.ArrayID, Tasks: formatTasks(j), HetID: j.HetID, Nodes: j.Nodes,
		Signal: j.Signal, FailedNode: j.FailedNode, Requeuing: j.Requeuing,
	}
	if eventType == event.JobEnded {
		out.ExitCode = &j.ExitCode
	}
	if j.Cause != 0 {
		out.Cause = j.Cause.String()
		out.Outcome = j.Outcome.String()
		out.Replacement = j.Replacement
	}
	if r := j.Resize; r != nil {
		out.Cause = r.Cause.String()
		out.FromNodes = r.From
		out.ToNodes = r.To
	}
	return out
}

func newCondition(c *health.Condition, zone *time.Location) *Condition {
	if c == nil {
		return nil
	}
	f := &c.Finding
	return &Condition{
		Check: f.Check, Code: f.ErrorCode, Device: f.Device, Severity: f.Severity.String(), Action: c.Action.String(),
		Withheld: c.Withheld.String(), Summary: f.Summary, Evidence: f.Evidence, First: c.First.Std().In(zone),
	}
}

// formatTasks returns the array indices of j, such as "3" or "0-99", or "" outside an array.
func formatTasks(j *event.Job) string {
	switch {
	case j.ArrayID == 0:
		return ""
	case j.Tasks != nil:
		return slurm.FormatTasks(j.Tasks)
	}
	return strconv.FormatUint(uint64(j.Task), 10)
}

// Message describes e in one line that complements its type. It contains text from users and nodes,
// which the caller must escape for its medium.
func Message(e *event.Event) string {
	switch {
	case e.Type == event.Dropped:
		return fmt.Sprintf("%s events up to this point are no longer retained", e.Dropped)
	case e.Job != nil:
		return describeJob(e.Job, e.Type)
	case e.Node != nil:
		return withReason(e.Node.Name, e.Node.Reason, e.Node.User)
	case e.Health != nil:
		return describeTransition(e.Health)
	case e.Controller != nil:
		return describeLeaderless(e.Controller, e.At)
	}
	return ""
}

func describeJob(j *event.Job, eventType event.Type) string {
	id := strconv.FormatUint(uint64(j.ID), 10)
	switch {
	case j.Tasks != nil:
		id = fmt.Sprintf("%d_[%s]", j.ArrayID, formatTasks(j))
	case j.ArrayID != 0:
		id = fmt.Sprintf("%d_%d", j.ArrayID, j.Task)
	}
	text := fmt.Sprintf("job %s (%s) of %s", id, j.Name, j.User)
	if j.Nodes != "" {
		text += " on " + j.Nodes
	}
	if j.Cause != 0 {
		return text + ": " + describeIncident(j)
	}
	if j.Resize != nil {
		return text + ": " + j.Resize.String()
	}
	if eventType != event.JobEnded {
		return text
	}
	text += fmt.Sprintf(": %s, exit code %d:%d", j.State, j.ExitCode, j.Signal)
	if j.FailedNode != "" {
		text += ", " + j.FailedNode + " failed"
	}
	if j.Requeuing {
		text += ", will be requeued"
	}
	return text
}

func describeIncident(j *event.Job) string {
	text := j.Cause.String()
	if j.FailedNode != "" {
		text += " on " + j.FailedNode
	}
	if j.Outcome != job.OutcomeRecovering {
		text += ", " + j.Outcome.String()
	}
	if j.Replacement != "" {
		text += ", replaced by " + j.Replacement
	}
	return text
}

func describeTransition(t *health.Transition) string {
	subject := t.Node
	if subject == "" {
		subject = "circuit breaker"
	}
	if c := t.Condition; c != nil {
		action := c.Action.String()
		if c.Withheld != 0 {
			action += " withheld: " + c.Withheld.String()
		}
		subject = strings.TrimSpace(subject + " " + c.Finding.Device)
		subject = fmt.Sprintf("%s: %s [%s, %s, %s]", subject, c.Finding.Summary, c.Finding.Check, c.Finding.Severity, action)
	}
	return withReason(subject, t.Detail, t.User)
}

func withReason(subject, reason, user string) string {
	if reason != "" {
		subject += ": " + reason
	}
	if user != "" {
		subject += " (by " + user + ")"
	}
	return subject
}

func describeLeaderless(c *event.Controller, end job.Time) string {
	duration := end.Sub(c.Since).Round(time.Millisecond)
	if c.Leader == "" {
		return fmt.Sprintf("nothing was committed for %s", duration)
	}
	return fmt.Sprintf("%s is the leader, after %s without one", c.Leader, duration)
}

// ParseJobs parses the jobs of an event filter: a comma-separated list of job IDs and array tasks.
func ParseJobs(list string) ([]event.JobRef, error) {
	// A range with a step, such as 0-999999:3, takes far more memory than its text.
	const maxTaskBytes = 1 << 20
	var jobs []event.JobRef
	taskBytes := 0
	for _, text := range slurm.SplitOutsideBrackets(list, ',') {
		spec, err := slurm.ParseJobSpec(text)
		if err != nil || spec.ID == 0 || spec.HasHet || spec.HasStep {
			return nil, fmt.Errorf("%q: want a job ID such as 12, or array tasks such as 12_3 or 12_[0-9]", text)
		}
		if spec.Tasks != nil {
			taskBytes += spec.Tasks.Bytes()
		}
		if taskBytes > maxTaskBytes {
			return nil, fmt.Errorf("%.80q: the array tasks take more than %d MiB; name whole arrays instead", list, maxTaskBytes>>20)
		}
		jobs = append(jobs, event.JobRef{ID: spec.ID, Tasks: spec.Tasks})
	}
	return jobs, nil
}
