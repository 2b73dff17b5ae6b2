package views

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/why"
	"muster/ctld/handler/service"
	"muster/ctld/read/readmodel"
	"muster/gres"
	"muster/job"
	"muster/slurm"
	"muster/slurm/field"
	"muster/slurm/format"
	"muster/state"
)

// Bounds on the lists of a v1.JobPage.
const (
	maxPageAttempts  = 50
	maxPageIncidents = 50
	maxPageSteps     = 100
	maxPageTasks     = 50
)

func jobMethods() []service.Method {
	return []service.Method{
		service.View(v1.MethodJob, describeJobPage),
		service.View(v1.MethodJobWhy, explainJob),
		service.View(v1.MethodJobTelemetry, newTelemetryReader().read),
		service.View(v1.MethodJobOutput, readJobOutput),
		service.View(v1.MethodJobOutputFiles, listJobOutput),
		service.View(v1.MethodJobOutputSearch, searchJobOutput),
	}
}

// foundJob is the job or the whole array that an ID names.
type foundJob struct {
	request *service.Request
	snap    *state.Snapshot
	reader  *readmodel.Jobs
	// attempts holds the job's records, oldest first. It is empty for a whole array.
	attempts []*job.Job
	// members holds the latest record of each task of a whole array.
	members []*job.Job
}

func (f *foundJob) latest() *job.Job { return f.attempts[len(f.attempts)-1] }

// findJob looks up an ID in the snapshot and the ledger. The ID of a heterogeneous job names its first
// component.
func findJob(ctx context.Context, core service.Core, r *service.Request, id string) (*foundJob, error) {
	ref, err := slurm.ParseOneJobRef(id)
	if err != nil {
		return nil, err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	found := &foundJob{request: r, snap: snap, reader: readmodel.NewJobs(core, snap, api.JobAll|api.JobPeriod).For(r)}
	records, err := found.reader.Attempts(ctx, ref, r.Visibility(snap, "jobs"))
	if err != nil {
		return nil, err
	}
	first := records[0]
	if first.Array.JobID == ref.ID && !ref.HasTask {
		found.members = readmodel.LatestAttempts(records)
		return found, nil
	}
	found.attempts = slices.DeleteFunc(records, func(j *job.Job) bool { return j.ID != first.ID })
	return found, nil
}

// findSingleJob is like findJob, but rejects a whole array.
func findSingleJob(ctx context.Context, core service.Core, r *service.Request, id string) (*foundJob, error) {
	found, err := findJob(ctx, core, r, id)
	if err == nil && len(found.attempts) == 0 {
		array := found.members[0].Array
		task := int(array.Task)
		if !array.Pending.Empty() {
			task = array.Pending.Next(0)
		}
		return nil, api.Errorf(api.ErrInvalid, "job %s is an array: name one of its tasks, as in %[1]s_%d", id, task)
	}
	return found, err
}

func describeJobPage(ctx context.Context, core service.Core, r *service.Request, q *v1.JobPageQuery) (*v1.JobPage, error) {
	found, err := findJob(ctx, core, r, q.ID)
	if err != nil {
		return nil, err
	}
	summarizer := newJobSummarizer(core, r, found.snap)
	page := &v1.JobPage{
		Now: int64(core.Now()), Components: []v1.JobSummary{}, Attempts: []v1.JobAttempt{}, Timeline: []v1.JobMilestone{},
		Incidents: []v1.JobIncident{}, Steps: []v1.JobStepDetail{},
	}
	if len(found.members) > 0 {
		j := representativeTask(found.members)
		page.Summary = summarizer.summarize(j)
		page.Request = describeRequest(found.reader.Record(j), false)
		page.Array = describeArray(found.members, summarizer)
		page.CanReadScript = mayReadScript(r, found.snap, j)
		return page, nil
	}

	j := found.latest()
	record := found.reader.Record(j)
	page.Summary = summarizer.summarize(j)
	record.Name = j.NameAtLaunch() // for the paths of its output
	page.Request = describeRequest(record, record.BatchHost != "")
	page.Endpoint = record.Endpoint
	page.Recovering = j.IsRecovering()
	if s := found.reader.Standing(j); s != nil {
		page.Standing = v1.NewJobStanding(s)
		page.StandingNotes = why.DescribeStanding(s, core.Now(), found.snap.Cluster().TimeZone)
	}
	page.CanReadOutput = r.IsOwnerOrOperator(found.snap, j) && (!j.Request.Interactive || slices.ContainsFunc(record.Steps, writesFiles))
	page.CanReadScript = mayReadScript(r, found.snap, j)
	page.StepCount = len(record.Steps)
	for _, step := range lastItems(record.Steps, maxPageSteps) {
		page.Steps = append(page.Steps, describeStep(&step))
	}
	if j.Array.JobID != 0 {
		page.ArrayID = j.Array.JobID.String()
	}
	if j.Het.Leader != 0 {
		records, err := found.reader.Attempts(ctx, api.JobRef{ID: j.Het.Leader}, r.Visibility(found.snap, "jobs"))
		if err != nil {
			return nil, err
		}
		for _, component := range readmodel.LatestAttempts(records) {
			page.Components = append(page.Components, summarizer.summarize(component))
		}
	}
	var incidents []job.Incident
	if !r.HidesNodeHistory(found.snap) || r.CanModify(found.snap, []*job.Job{j}) { // as in muster incidents
		incidents, err = loadJobIncidents(ctx, core.Ledger(), found.attempts)
		if err != nil {
			return nil, err
		}
	}
	fillTimeline(page, found, incidents)
	return page, nil
}

func mayReadScript(r *service.Request, snap *state.Snapshot, j *job.Job) bool {
	return !j.Request.Interactive && r.IsOwnerOrOperator(snap, j)
}

func lastItems[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }

// describeRequest describes the options of a job. With expand, patterns in its paths are expanded.
func describeRequest(record *api.JobRecord, expand bool) v1.JobDetails {
	q := record.Request
	details := v1.JobDetails{
		Command: q.Batch.Command, WorkDir: q.Batch.WorkDir,
		Stdout: readmodel.OutputPath(record, format.StdoutPath, expand), Stderr: readmodel.OutputPath(record, format.StderrPath, expand),
		QOS: record.QOS, GRES: gres.Spec(record.Requested.GRES).String(), Constraint: q.Placement.Constraint,
		Dependency: record.Deps, Reservation: record.Reservation, Licenses: q.Licenses, Comment: q.Comment,
		Options: map[string]string{},
	}
	for i := range field.All {
		if f := &field.All[i]; f.Option.Extension && f.IsSet(q) {
			details.Options[f.REST] = slurm.FormatField(q, f)
		}
	}
	if q.Container != nil {
		details.Image = q.Container.Image
	}
	if record.Recovery != nil && record.Recovery.Action.IsInPlace() {
		details.OnNodeFail = record.Recovery.Action.String()
		details.RestartOnFailure = record.Recovery.RestartOnFailure
		if e := record.Recovery.Elastic; e != nil {
			details.Elastic = fmt.Sprintf("%d-%d", e.MinNodes, e.MaxNodes)
		}
	}
	return details
}

func describeStep(s *job.Step) v1.JobStepDetail {
	step := v1.JobStepDetail{
		ID: slurm.StepName(s.ID), Name: s.Name, State: s.State.String(), NodeCount: len(s.Nodes), Tasks: s.Tasks,
		StartTime: int64(s.Start), ExitCode: s.ExitCode, Signal: s.Signal, Image: s.Container,
	}
	if s.State.HasEnded() {
		step.EndTime = int64(s.End)
	}
	return step
}

// representativeTask returns the record that tells most about the progress of an array.
func representativeTask(tasks []*job.Job) *job.Job {
	for _, wanted := range []job.State{job.Pending, job.Running, job.Suspended} {
		if i := slices.IndexFunc(tasks, func(j *job.Job) bool { return j.State == wanted }); i >= 0 {
			return tasks[i]
		}
	}
	return slices.MaxFunc(tasks, func(a, b *job.Job) int { return cmp.Compare(a.Times.End, b.Times.End) })
}

// describeArray counts and lists tasks. It reorders them.
func describeArray(tasks []*job.Job, summarizer *jobSummarizer) *v1.JobArray {
	counts := map[job.State]int{}
	for _, j := range tasks {
		counts[j.State] += j.TaskCount()
	}
	array := &v1.JobArray{Failures: []v1.JobArrayFailure{}}
	for _, group := range why.GroupFailures(tasks, readmodel.MayQuoteOutput(summarizer.snap, summarizer.request, tasks[0])) {
		failure := v1.JobArrayFailure{
			Cause: group.Cause, Title: group.Title, Count: int(group.Count), Indexes: group.Indexes, Example: group.Example,
			Nodes: []v1.JobArrayNodeFailure{}, MoreNodes: int(group.MoreNodes),
		}
		for _, n := range group.Nodes {
			failure.Nodes = append(failure.Nodes, v1.JobArrayNodeFailure{Node: n.Node, Count: int(n.Count), Indexes: n.Indexes})
		}
		array.Failures = append(array.Failures, failure)
	}
	for _, s := range slices.Sorted(maps.Keys(counts)) {
		array.States = append(array.States, v1.JobArrayState{State: s.String(), Count: counts[s]})
	}
	slices.SortFunc(tasks, func(a, b *job.Job) int {
		return cmp.Or(cmp.Compare(taskRank(a.State), taskRank(b.State)), cmp.Compare(a.Array.Task, b.Array.Task))
	})
	for _, j := range tasks[:min(len(tasks), maxPageTasks)] {
		array.Tasks = append(array.Tasks, summarizer.summarize(j))
	}
	return array
}

// taskRank orders the tasks of an array by how much attention they need.
func taskRank(s job.State) int {
	switch {
	case s.IsFailure():
		return 0
	case s.IsActive():
		return 1
	case s == job.Pending:
		return 2
	}
	return 3
}
