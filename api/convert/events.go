package convert

import (
	"muster/api/eventformat"
	v1 "muster/api/v1"
	"muster/event"
)

// Event converts an event.
func Event(e *event.Event) v1.Event {
	out := v1.Event{Cursor: e.Cursor, Time: Time(e.At), Type: string(e.Type), Message: eventformat.Message(e), Category: string(e.Dropped)}
	switch {
	case e.Job != nil:
		out.JobID = uint32(e.Job.ID)
		out.Job = eventJob(e.Job, e.Type)
	case e.Node != nil:
		out.Node = e.Node.Name
		out.Reason = e.Node.Reason
		out.User = e.Node.User
	case e.Health != nil:
		out.Node = e.Health.Node
		out.Reason = e.Health.Detail
		out.User = e.Health.User
		out.AffectedJobIDs = jobIDs(e.Health.Jobs)
		if e.Health.Condition != nil {
			out.Condition = HealthCondition(e.Health.Condition)
		}
	case e.Controller != nil:
		out.Leader = e.Controller.Leader
		out.OutageStartTime = Time(e.Controller.Since)
	}
	return out
}

func eventJob(j *event.Job, eventType event.Type) *v1.EventJob {
	out := &v1.EventJob{
		ID: jobName(j.ID, j.ArrayID, j.Task), Name: j.Name, User: j.User, UID: j.UID, Account: j.Account, Partition: j.Partition,
		State: j.State.String(), Restarts: j.Attempt, ArrayJobID: uint32(j.ArrayID), ArrayTasks: eventformat.Tasks(j), HetJobID: uint32(j.HetID),
		Nodes: j.Nodes, Signal: j.Signal, FailedNode: j.FailedNode, Requeuing: j.Requeuing,
	}
	if j.Tasks != nil {
		out.ID = j.ArrayID.String()
	}
	if eventType == event.JobEnded && j.Nodes != "" {
		out.ExitCode = &j.ExitCode
	}
	if j.Cause != 0 {
		out.Cause = j.Cause.String()
	}
	if j.Cause != 0 && eventType != event.JobEnded {
		out.Outcome = j.Outcome.String()
		out.Replacement = j.Replacement
	}
	if j.Idle != nil {
		out.IdleGPUs = IdleGPUs(*j.Idle, j.GPUs)
	}
	if r := j.Resize; r != nil {
		out.Cause = r.Cause.String()
		out.FromNodeCount = r.From
		out.ToNodeCount = r.To
	}
	return out
}
