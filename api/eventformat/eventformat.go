// Package eventformat describes the events of package event in words, and parses their filters.
// docs/admin/monitoring.md describes the output.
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

// Tasks returns the array indices of j, such as "3" or "0-99", or "" outside an array.
func Tasks(j *event.Job) string {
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
		id = fmt.Sprintf("%d_[%s]", j.ArrayID, Tasks(j))
	case j.ArrayID != 0:
		id = fmt.Sprintf("%d_%d", j.ArrayID, j.Task)
	}
	text := fmt.Sprintf("job %s (%s) of %s", id, j.Name, j.User)
	if j.Nodes != "" {
		text += " on " + j.Nodes
	}
	if j.Cause != 0 && eventType != event.JobEnded {
		return text + ": " + describeIncident(j)
	}
	if j.Idle != nil {
		return text + " " + j.Idle.Describe(j.GPUs)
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
	if j.Cause != 0 {
		text += ", " + j.Cause.String()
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
