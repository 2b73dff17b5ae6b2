package views

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/api/why"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
	"muster/slurm"
	"muster/slurm/field"
	"muster/slurm/format"
	"muster/state"
)

// Bounds on the lists of a v1.Job.
const (
	maxPageAttempts  = 50
	maxPageIncidents = 50
	maxPageSteps     = 100
	maxPageTasks     = 50
)

func jobMethods() []service.Method {
	return []service.Method{
		service.View(viewrpc.MethodJob, describeJobPage),
		service.View(viewrpc.MethodJobWhy, explainJob),
		service.View(viewrpc.MethodJobPipeline, describePipeline),
		service.View(viewrpc.MethodJobTelemetry, newTelemetryReader().read),
		service.View(viewrpc.MethodJobOutput, readJobOutput),
		service.ViewStream(viewrpc.MethodJobOutputParts, streamJobOutput),
		service.View(viewrpc.MethodJobOutputFiles, listJobOutput),
		service.View(viewrpc.MethodJobOutputSearch, searchJobOutput),
		service.View(viewrpc.MethodTaskOutput, listTaskOutput),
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
		array := slices.MinFunc(found.members, byAttention).Array
		task := int(array.Task)
		if !array.Pending.Empty() {
			task = array.Pending.Next(0)
		}
		return nil, api.Errorf(api.ErrInvalid, "job %s is an array: name one of its tasks, as in %[1]s_%d", id, task)
	}
	return found, err
}

func describeJobPage(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobQuery) (*v1.Job, error) {
	found, err := findJob(ctx, core, r, q.ID)
	if err != nil {
		return nil, err
	}
	summarizer := newJobSummarizer(core, r, found.snap)
	now := core.Now()
	page := &v1.Job{
		Time: convert.Time(now), Components: []v1.JobSummary{}, Attempts: []v1.JobAttempt{}, Timeline: []v1.JobMilestone{},
		Incidents: []v1.Incident{}, Steps: []v1.JobStep{},
	}
	if len(found.members) > 0 {
		j := representativeTask(found.members)
		page.JobSummary = summarizer.summarize(j)
		summarizer.standForArray(&page.JobSummary, j)
		page.Request = describeRequest(found.reader.Record(j), false)
		page.Array = describeArray(found.members, summarizer)
		page.CanReadScript = mayReadScript(r, found.snap, j)
		return page, nil
	}

	j := found.latest()
	record := found.reader.Record(j)
	page.JobSummary = summarizer.summarize(j)
	record.Name = j.NameAtLaunch() // for the paths of its output
	page.Request = describeRequest(record, record.BatchHost != "")
	page.Endpoint = convert.JobEndpoint(record.Endpoint)
	page.Recovering = j.IsRecovering()
	if s := found.reader.Standing(j); s != nil {
		page.Standing = convert.JobStanding(s)
		page.StandingNotes = why.DescribeStanding(s, now, found.snap.Cluster().TimeZone)
	}
	page.CanReadOutput = r.IsOwnerOrOperator(found.snap, j) && (!j.Request.Interactive || slices.ContainsFunc(record.Steps, writesFiles))
	page.CanReadScript = mayReadScript(r, found.snap, j)
	page.StepCount = len(record.Steps)
	for _, step := range lastItems(record.Steps, maxPageSteps) {
		page.Steps = append(page.Steps, describeStep(&step))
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
	fillTimeline(page, found, incidents, now)
	return page, nil
}

func mayReadScript(r *service.Request, snap *state.Snapshot, j *job.Job) bool {
	return !j.Request.Interactive && r.IsOwnerOrOperator(snap, j)
}

func lastItems[T any](list []T, n int) []T { return list[max(len(list)-n, 0):] }

// describeRequest describes the options of a job. With expand, patterns in its paths are expanded.
func describeRequest(record *api.JobRecord, expand bool) v1.JobRequest {
	q := record.Request
	details := v1.JobRequest{
		Command: q.Batch.Command, WorkingDirectory: q.Batch.WorkDir,
		Stdout: readmodel.OutputPath(record, format.StdoutPath, expand), Stderr: readmodel.OutputPath(record, format.StderrPath, expand),
		QOS: record.QOS, GRES: gres.Spec(record.Requested.GRES).String(), Constraint: q.Placement.Constraint,
		Dependency: record.Deps, Reservation: record.Reservation, Licenses: q.Licenses, Comment: q.Comment,
		Options: map[string]string{}, Snapshot: convert.JobSnapshot(q.Batch.Snapshot),
	}
	for i := range field.All {
		if f := &field.All[i]; f.Option.Extension && f.IsSet(q) {
			details.Options[f.REST] = slurm.FormatField(q, f)
		}
	}
	if q.Container != nil {
		details.ContainerImage = q.Container.Image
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

func describeStep(s *job.Step) v1.JobStep {
	step := v1.JobStep{
		ID: slurm.StepName(s.ID), Name: s.Name, State: s.State.String(), NodeCount: len(s.Nodes), TaskCount: s.Tasks,
		StartTime: convert.Time(s.Start), ExitCode: s.ExitCode, Signal: s.Signal, ContainerImage: s.Container,
	}
	if s.State.HasEnded() {
		step.EndTime = convert.Time(s.End)
	}
	return step
}

// representativeTask returns the record that stands for an array in a v1.Job. Among equals, it is the last to end.
func representativeTask(tasks []*job.Job) *job.Job {
	rank := func(j *job.Job) int {
		switch {
		case j.State == job.Pending && j.IsArrayMeta():
			return 0
		case j.State == job.Pending:
			return 1
		case j.State == job.Running:
			return 2
		case !j.IsTerminal(): // suspended, staging out, cleaning up or being requeued
			return 3
		case j.State.IsFailure():
			return 4
		case j.State == job.Cancelled:
			return 5
		}
		return 6
	}
	return slices.MinFunc(tasks, func(a, b *job.Job) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Times.End, a.Times.End))
	})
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
			Nodes: []v1.JobArrayNodeFailure{}, OmittedNodeCount: int(group.MoreNodes),
		}
		for _, n := range group.Nodes {
			failure.Nodes = append(failure.Nodes, v1.JobArrayNodeFailure{Node: n.Node, Count: int(n.Count), Indexes: n.Indexes})
		}
		array.Failures = append(array.Failures, failure)
	}
	for _, s := range slices.Sorted(maps.Keys(counts)) {
		array.States = append(array.States, v1.JobArrayState{State: s.String(), Count: counts[s]})
	}
	slices.SortFunc(tasks, byAttention)
	for _, j := range tasks[:min(len(tasks), maxPageTasks)] {
		array.Tasks = append(array.Tasks, summarizer.summarize(j))
	}
	return array
}

// byAttention orders the tasks of an array by how much attention they need.
func byAttention(a, b *job.Job) int {
	return cmp.Or(cmp.Compare(taskRank(a.State), taskRank(b.State)), cmp.Compare(a.Array.Task, b.Array.Task))
}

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
