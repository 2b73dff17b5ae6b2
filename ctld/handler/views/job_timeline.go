package views

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/job"
)

// loadJobIncidents returns the latest incidents of a job, oldest first.
func loadJobIncidents(ctx context.Context, ledger service.Ledger, attempts []*job.Job) ([]job.Incident, error) {
	j := attempts[len(attempts)-1]
	if j.Incidents == nil {
		return nil, nil
	}
	byNumber := map[uint32]job.Incident{}
	if int(j.Incidents.Count) > len(j.Incidents.Current) {
		err := ledger.Incidents(ctx, attempts[0].Times.Earliest(), func(i *job.Incident) bool {
			if i.Job == j.ID {
				byNumber[i.Number] = *i
			}
			return true
		})
		if err != nil {
			return nil, err
		}
	}
	for _, i := range j.Incidents.Current {
		byNumber[i.Number] = i
	}
	incidents := slices.SortedFunc(maps.Values(byNumber), func(a, b job.Incident) int { return cmp.Compare(a.Number, b.Number) })
	return lastItems(incidents, maxPageIncidents), nil
}

// timeline collects the milestones of a job.
type timeline []v1.JobMilestone

// add adds a milestone unless its time is 0.
func (t *timeline) add(at job.Time, kind, title, detail string) {
	if at != 0 {
		*t = append(*t, v1.JobMilestone{Time: convert.Time(at), Kind: kind, Title: title, Detail: detail})
	}
}

// fillTimeline fills in the attempts, incidents and timeline of a page.
func fillTimeline(page *v1.Job, found *foundJob, incidents []job.Incident, now job.Time) {
	t := timeline{}
	t.add(found.attempts[0].Times.Earliest(), "submitted", "Submitted", "")
	for _, r := range found.latest().Resizes { // before the attempts that start at the same time
		t.add(r.At, "resized", fmt.Sprintf("Resized from %d to %d nodes", r.From, r.To), "Because "+r.Cause.Clause())
	}
	var previousEnd job.Time
	attempts := lastItems(found.attempts, maxPageAttempts)
	for i, j := range attempts {
		record := found.reader.Record(j)
		attempt := describeAttempt(record, previousEnd)
		page.Attempts = append(page.Attempts, attempt)
		previousEnd = convert.StateTime(attempt.EndTime)

		t.addWait(j, record, &attempt)
		if j.WasPreempted() {
			t.add(j.Preemption.At, "preempted", "Preempted", readmodel.RedactStored(found.snap, found.request, j.Preemption.String()))
		}
		restartsInPlace := i+1 < len(attempts) && attempts[i+1].Times.Restarted != 0 && attempts[i+1].Times.Start == j.Times.Start
		switch {
		case restartsInPlace: // the job kept its allocation, and an incident or a resize describes the interruption
		case j.State.HasEnded():
			t.addEnd(j)
		case j.State == job.Suspended:
			t.add(j.Times.Suspend, "suspended", "Suspended", "")
		case j.State == job.Running:
			t.add(j.Times.LimitEnd, "time_limit", "Time limit", "")
		case len(j.Delays) > 0:
			delay := j.Delays[len(j.Delays)-1]
			t.add(delay.At, "postponed", "Planned start postponed", readmodel.RedactStored(found.snap, found.request, delay.Cause))
		}
	}
	for _, i := range incidents {
		incident := convert.Incident(&i, now)
		page.Incidents = append(page.Incidents, incident)
		t.addIncident(&i, incident.ID)
	}
	slices.SortStableFunc(t, func(a, b v1.JobMilestone) int { return a.Time.Compare(b.Time.Time) })
	page.Timeline = t
}

func describeAttempt(record *api.JobRecord, previousEnd job.Time) v1.JobAttempt {
	times := &record.Times
	attempt := v1.JobAttempt{
		Number: record.Attempt + 1, State: record.Period.Status.String(), Nodes: record.Nodes,
		QueuedTime: convert.Time(cmp.Or(previousEnd, times.Earliest())),
	}
	if record.State != job.Pending && record.Nodes != "" {
		attempt.StartTime = convert.Time(times.AttemptStart())
	}
	switch {
	case record.State.HasEnded():
		attempt.EndTime = convert.Time(times.End)
	case record.State == job.Running:
		attempt.LimitTime = convert.Time(times.LimitEnd)
	}
	return attempt
}

// addWait adds the milestones up to the start of an attempt.
func (t *timeline) addWait(j *job.Job, record *api.JobRecord, attempt *v1.JobAttempt) {
	eligible := record.Times.Eligible
	if eligible.Sub(convert.StateTime(attempt.QueuedTime)) >= time.Second && !j.Hold.IsHeld() {
		t.add(eligible, "eligible", "Eligible to start", "")
	}
	if j.State == job.Pending && record.Times.Planned > eligible {
		t.add(record.Times.Planned, "planned", "Planned start", onNodes(record.SchedNodes))
	}
	title := "Started"
	if attempt.Number > 1 {
		title = fmt.Sprintf("Attempt %d started", attempt.Number)
	}
	t.add(convert.StateTime(attempt.StartTime), "started", title, onNodes(attempt.Nodes))
}

// onNodes names the nodes of a hostlist or, if that takes more than a line, counts them.
func onNodes(list string) string {
	const maxBytes = 48
	if list == "" {
		return ""
	}
	if len(list) > maxBytes {
		if names, err := hostlist.Expand(list); err == nil && len(names) > 1 {
			return fmt.Sprintf("on %d nodes", len(names))
		}
	}
	return "on " + list
}

var endTitles = map[job.State]string{
	job.Timeout:     "Reached its time limit",
	job.NodeFail:    "Ended by a node failure",
	job.BootFail:    "Its nodes failed to boot",
	job.OutOfMemory: "Ran out of memory",
	job.Deadline:    "Missed its deadline",
	job.Preempted:   "Ended by preemption",
}

func (t *timeline) addEnd(j *job.Job) {
	var exit string
	switch {
	case j.Attempt.Result.Signal != 0 && j.Attempt.Result.Signal != job.OOMSignal:
		exit = fmt.Sprintf("killed by signal %d", j.Attempt.Result.Signal)
	case j.Attempt.Result.ExitCode != 0 || j.State == job.Completed:
		exit = fmt.Sprintf("exit code %d", j.Attempt.Result.ExitCode)
	}
	switch {
	case j.Period(0).Continues:
		t.add(j.Times.End, "requeued", "Requeued", endTitles[j.State])
	case j.State == job.Completed:
		t.add(j.Times.End, "completed", "Completed", exit)
	case j.State == job.Cancelled && j.Attempt.Result.UserCancelled && j.Attempt.Result.CancelledBy == j.Owner.UID:
		t.add(j.Times.End, "cancelled", "Cancelled", "by "+j.User())
	case j.State == job.Cancelled && j.Attempt.Result.UserCancelled:
		t.add(j.Times.End, "cancelled", "Cancelled", "by "+cmp.Or(j.Attempt.Result.CancelledByUser, fmt.Sprintf("another user (UID %d)", j.Attempt.Result.CancelledBy)))
	case j.State == job.Cancelled:
		t.add(j.Times.End, "cancelled", "Cancelled", "")
	default:
		t.add(j.Times.End, "failed", cmp.Or(endTitles[j.State], "Failed"), exit)
	}
}

func (t *timeline) addIncident(i *job.Incident, id string) {
	first := len(*t)
	title := "Interrupted"
	if i.Node != "" {
		title += " on " + i.Node
	}
	t.add(i.FaultAt, "interrupted", title, i.Evidence)
	var replacement string
	if i.Replacement != "" {
		replacement = i.Replacement + " replaced " + i.Node
	}
	t.add(i.ResumedAt, "recovered", "Recovered", replacement)
	for k := first; k < len(*t); k++ {
		(*t)[k].Incident = id
	}
}
