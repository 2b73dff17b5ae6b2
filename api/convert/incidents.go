package convert

import (
	"fmt"
	"slices"
	"time"

	"muster/api"
	v1 "muster/api/v1"
	"muster/internal/hostlist"
	"muster/job"
)

// IncidentID returns the ID of an Incident.
func IncidentID(i *job.Incident) string { return fmt.Sprintf("%d-%d", i.Job, i.Number) }

// IncidentJobName returns the Job of an Incident.
func IncidentJobName(i *job.Incident) string { return jobName(i.Job, i.ArrayID, i.Task) }

// Incident converts an incident. An open one has lost the time until now.
func Incident(i *job.Incident, now job.Time) v1.Incident {
	out := v1.Incident{
		ID: IncidentID(i), Job: IncidentJobName(i), JobID: uint32(i.Job), Attempt: i.Attempt + 1, User: i.User, UID: i.UID, Account: i.Account,
		Cause: i.Cause.String(), Node: i.Node, OtherNodes: hostlist.Compress(i.OtherNodes), Evidence: i.Evidence,
		Open: i.IsOpen(), Outcome: i.Outcome.String(), Replacement: i.Replacement,
		FaultTime:         Time(i.FaultAt),
		DetectTime:        Time(i.DetectedAt),
		FenceTime:         Time(i.FencedAt),
		ResumeTime:        Time(i.ResumedAt),
		FirstStepTime:     Time(i.StepAt),
		FirstProgressTime: Time(i.ProgressAt),
		ToDetect:          optionalDuration(i.TimeToDetect()),
		ToFence:           optionalDuration(i.TimeToFence()),
		ToReplace:         optionalDuration(i.TimeToReplace()),
		ToFirstStep:       optionalDuration(i.TimeToFirstStep()),
		ToFirstProgress:   optionalDuration(i.TimeToProgress()),
		Lost:              Milliseconds(max(0, i.LostUntil(now)-i.FaultAt)),
	}
	switch {
	case i.FromSpare:
		out.ReplacementSource = "own_spare"
	case i.Replacement != "":
		out.ReplacementSource = "other_node"
	}
	return out
}

func optionalDuration(d time.Duration, isKnown bool) *v1.Seconds {
	return valueIfMeasured(isKnown, Duration(d))
}

// IncidentList converts a list, and reverses its order.
func IncidentList(list *api.IncidentList) *v1.IncidentList {
	out := &v1.IncidentList{List: v1.NewList[v1.Incident](nil)}
	for i := range slices.Backward(list.Incidents) {
		out.Items = append(out.Items, Incident(&list.Incidents[i], list.Now))
	}
	for _, u := range list.Jobs {
		uptime := v1.JobUptime{Job: jobName(u.Job, u.ArrayID, u.Task), JobID: uint32(u.Job), IncidentCount: u.Incidents, Elapsed: Milliseconds(u.Elapsed)}
		if ratio, ok := u.ETTR(); ok {
			uptime.ETTRPercent = new(100 * ratio)
			uptime.Productive = new(Milliseconds(u.Productive))
		}
		out.Uptimes = append(out.Uptimes, uptime)
	}
	return out
}
