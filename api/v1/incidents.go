package v1

import (
	"fmt"
	"time"

	"muster/job"
)

// IncidentFilter selects incidents. A field with its zero value does not filter.
type IncidentFilter struct {
	Job    string `json:"job" query:"job" doc:"A job, array or array task, such as 12 or 12_3."`
	Node   string `json:"node" query:"node" doc:"Failed nodes, such as n[1-4]."`
	User   string `json:"user" query:"user" doc:"A name or UID."`
	Since  int64  `json:"since" query:"since" minimum:"0" doc:"The earliest time of detection."`
	Offset int    `json:"offset" query:"offset" minimum:"0"`
	Limit  int    `json:"limit" query:"limit" minimum:"1" maximum:"500" default:"50"`
}

// IncidentPage is one page of the incidents that match a filter.
type IncidentPage struct {
	Incidents []Incident      `json:"incidents" doc:"Newest first."`
	Total     int             `json:"total" doc:"Matching incidents on all pages."`
	Summary   IncidentSummary `json:"summary"`
}

// IncidentSummary describes all the incidents that match a filter.
type IncidentSummary struct {
	Open             int      `json:"open" doc:"Incidents whose job has neither resumed nor ended."`
	Resumed          int      `json:"resumed"`
	Jobs             int      `json:"jobs" doc:"Interrupted jobs."`
	MedianRecoveryMS *int64   `json:"median_recovery_ms,omitempty" doc:"From the fault until the job resumed."`
	LostMS           int64    `json:"lost_ms" doc:"Unproductive time, summed over the jobs."`
	ETTRPercent      *float64 `json:"ettr_percent,omitempty" doc:"Effective training time ratio of the most recently interrupted jobs, without those whose first progress is unknown."`
	ETTRJobs         int      `json:"ettr_jobs" doc:"The number of jobs examined for ettr_percent, at most 100."`
}

// Incident is one interruption of a job.
type Incident struct {
	ID     string `json:"id" doc:"The job ID and the incident's number within the job, such as 12-1."`
	Job    string `json:"job" doc:"The job as squeue names it, such as 12 or 12_3."`
	LostMS int64  `json:"lost_ms" doc:"From the fault until the job made progress, resumed or ended, or until now."`
	IncidentRecord
}

// IncidentID returns the ID of an Incident.
func IncidentID(i *job.Incident) string { return fmt.Sprintf("%d-%d", i.Job, i.Number) }

// IncidentJobName returns the Job of an Incident.
func IncidentJobName(i *job.Incident) string {
	if i.ArrayID != 0 {
		return fmt.Sprintf("%d_%d", i.ArrayID, i.Task)
	}
	return fmt.Sprintf("%d", i.Job)
}

// IncidentJob identifies an interrupted job.
type IncidentJob struct {
	JobID   job.ID  `json:"job_id"`
	ArrayID job.ID  `json:"array_job_id,omitempty"`
	Task    *uint32 `json:"array_task_id,omitempty"`
}

// IncidentRecord is an incident as muster incidents --json prints it. Unlike in other documents, times
// are in RFC 3339 format, and unknown times and durations are null.
type IncidentRecord struct {
	IncidentJob
	Attempt           uint32   `json:"attempt"`
	User              string   `json:"user"`
	UID               uint32   `json:"uid"`
	Account           string   `json:"account,omitempty"`
	Cause             string   `json:"cause" doc:"health_check, not_responding, reboot, node_down, node_fault, hang, straggler, drain, crash, warning, freeze or risk."`
	Node              string   `json:"node" doc:"Empty if no node is to blame."`
	OtherNodes        []string `json:"other_nodes,omitempty"`
	Evidence          string   `json:"evidence"`
	Open              bool     `json:"open"`
	Outcome           string   `json:"outcome" doc:"recovering, restarted_job, restarted_step, continued, shrunk, requeued, failed or cancelled."`
	Replacement       string   `json:"replacement,omitempty"`
	ReplacementSource string   `json:"replacement_source,omitempty" enum:"own_spare,other_node"`

	FaultAt    *time.Time `json:"fault_at"`
	DetectedAt *time.Time `json:"detected_at"`
	FencedAt   *time.Time `json:"fenced_at"`
	ResumedAt  *time.Time `json:"resumed_at"`
	StepAt     *time.Time `json:"first_step_at"`
	ProgressAt *time.Time `json:"first_progress_at"`

	ToDetect   *float64 `json:"seconds_to_detect"`
	ToFence    *float64 `json:"seconds_to_fence"`
	ToReplace  *float64 `json:"seconds_to_replace"`
	ToStep     *float64 `json:"seconds_to_first_step"`
	ToProgress *float64 `json:"seconds_to_first_progress"`
}

// IncidentRef names an incident.
type IncidentRef struct {
	ID string `json:"id" path:"id" doc:"Such as 12-1."`
}

// IncidentDetail is an incident with its evidence.
type IncidentDetail struct {
	Incident     Incident           `json:"incident"`
	JobName      string             `json:"job_name,omitempty"`
	JobIncidents int                `json:"job_incidents" doc:"All incidents of the job."`
	ETTRPercent  *float64           `json:"ettr_percent,omitempty" doc:"The job's effective training time ratio."`
	Condition    *IncidentCondition `json:"condition,omitempty" doc:"Absent if no health check caused the incident, or if the history of nodes is private or has expired."`
}

// IncidentCondition is the health condition that caused an incident.
type IncidentCondition struct {
	Check    string           `json:"check"`
	Device   string           `json:"device,omitempty"`
	Severity string           `json:"severity"`
	Action   string           `json:"action" doc:"record, drain, repair or fail."`
	Evidence string           `json:"evidence" doc:"The kernel message or the readings. Empty if jobs are private."`
	Changes  []IncidentChange `json:"changes" doc:"The node's health history from the raising of the condition until it cleared."`
}

// IncidentChange is a change of the failed node's health.
type IncidentChange struct {
	At     job.Time `json:"at"`
	Kind   string   `json:"kind" doc:"As in muster health history, such as raised, repair-started or cleared."`
	Detail string   `json:"detail,omitempty"`
}

// NewIncidentJob identifies a job. array is 0 outside an array.
func NewIncidentJob(id, array job.ID, task uint32) IncidentJob {
	if array == 0 {
		return IncidentJob{JobID: id}
	}
	return IncidentJob{JobID: id, ArrayID: array, Task: &task}
}

// NewIncidentRecord converts an incident, with its times in the given zone.
func NewIncidentRecord(i *job.Incident, zone *time.Location) IncidentRecord {
	out := IncidentRecord{
		IncidentJob: NewIncidentJob(i.Job, i.ArrayID, i.Task), Attempt: i.Attempt, User: i.User, UID: i.UID, Account: i.Account,
		Cause: i.Cause.String(), Node: i.Node, OtherNodes: i.OtherNodes, Evidence: i.Evidence,
		Open: i.IsOpen(), Outcome: i.Outcome.String(), Replacement: i.Replacement,

		FaultAt:    optionalTime(i.FaultAt, zone),
		DetectedAt: optionalTime(i.DetectedAt, zone),
		FencedAt:   optionalTime(i.FencedAt, zone),
		ResumedAt:  optionalTime(i.ResumedAt, zone),
		StepAt:     optionalTime(i.StepAt, zone),
		ProgressAt: optionalTime(i.ProgressAt, zone),

		ToDetect:   optionalSeconds(i.TimeToDetect()),
		ToFence:    optionalSeconds(i.TimeToFence()),
		ToReplace:  optionalSeconds(i.TimeToReplace()),
		ToStep:     optionalSeconds(i.TimeToFirstStep()),
		ToProgress: optionalSeconds(i.TimeToProgress()),
	}
	switch {
	case i.FromSpare:
		out.ReplacementSource = "own_spare"
	case i.Replacement != "":
		out.ReplacementSource = "other_node"
	}
	return out
}

func optionalTime(t job.Time, zone *time.Location) *time.Time {
	if t == 0 {
		return nil
	}
	return new(t.Std().In(zone))
}

func optionalSeconds(d time.Duration, isKnown bool) *float64 {
	if !isKnown {
		return nil
	}
	return new(float64(d.Milliseconds()) / 1000)
}
