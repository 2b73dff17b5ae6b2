package incidentview

import (
	"encoding/json"
	"io"
	"time"

	"muster/api"
	"muster/job"
)

// These types define the --json output. Unknown times, durations and ratios are null.
type (
	listJSON struct {
		Incidents []incidentJSON `json:"incidents"`
		Jobs      []uptimeJSON   `json:"jobs,omitempty"`
	}
	jobJSON struct {
		JobID   job.ID  `json:"job_id"`
		ArrayID job.ID  `json:"array_job_id,omitempty"`
		Task    *uint32 `json:"array_task_id,omitempty"`
	}
	incidentJSON struct {
		jobJSON
		Attempt           uint32   `json:"attempt"`
		User              string   `json:"user"`
		UID               uint32   `json:"uid"`
		Account           string   `json:"account,omitempty"`
		Cause             string   `json:"cause"`
		Node              string   `json:"node"`
		OtherNodes        []string `json:"other_nodes,omitempty"`
		Evidence          string   `json:"evidence"`
		Open              bool     `json:"open"`
		Outcome           string   `json:"outcome"`
		Replacement       string   `json:"replacement,omitempty"`
		ReplacementSource string   `json:"replacement_source,omitempty"`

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
	uptimeJSON struct {
		jobJSON
		Incidents  uint32   `json:"incidents"`
		Elapsed    float64  `json:"elapsed_seconds"`
		Productive float64  `json:"productive_seconds"`
		ETTR       *float64 `json:"ettr"`
	}
)

// WriteJSON writes list as one JSON object.
func WriteJSON(w io.Writer, list *api.IncidentList) error {
	out := listJSON{Incidents: []incidentJSON{}}
	zone := zoneOf(list)
	for i := range list.Incidents {
		out.Incidents = append(out.Incidents, newIncidentJSON(&list.Incidents[i], zone))
	}
	for _, u := range list.Jobs {
		entry := uptimeJSON{
			jobJSON: newJobJSON(u.Job, u.ArrayID, u.Task), Incidents: u.Incidents,
			Elapsed: float64(u.Elapsed) / 1000, Productive: float64(u.Productive) / 1000,
		}
		if ratio, ok := u.ETTR(); ok {
			entry.ETTR = &ratio
		}
		out.Jobs = append(out.Jobs, entry)
	}
	encoder := json.NewEncoder(w)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(&out)
}

func newJobJSON(id, array job.ID, task uint32) jobJSON {
	if array == 0 {
		return jobJSON{JobID: id}
	}
	return jobJSON{JobID: id, ArrayID: array, Task: &task}
}

func newIncidentJSON(i *job.Incident, zone *time.Location) incidentJSON {
	out := incidentJSON{
		jobJSON: newJobJSON(i.Job, i.ArrayID, i.Task), Attempt: i.Attempt, User: i.User, UID: i.UID, Account: i.Account,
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
