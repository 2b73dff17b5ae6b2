package query

import (
	"context"
	"fmt"
	"slices"

	"muster/api"
	"muster/api/why"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/job/pipeline"
	"muster/state"
)

// listStages serves muster wait.
func listStages(ctx context.Context, core service.Core, r *service.Request, q *api.StagesQuery) (*api.StagesReply, error) {
	if len(q.Jobs) > service.MaxTargets {
		return nil, api.Errorf(api.ErrInvalid, "a request may name at most %d jobs", service.MaxTargets)
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	p := readmodel.NewPipelines(ctx, core, snap, r)
	var parts []pipeline.Part
	for _, ref := range q.Jobs {
		part, err := findPart(p, ref)
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	if q.Pipeline {
		return listPipelines(p, parts)
	}
	var reply api.StagesReply
	for _, part := range parts {
		reply.Stages = append(reply.Stages, describeStage(p, part, false))
	}
	return &reply, p.Err()
}

func findPart(p *readmodel.Pipelines, ref api.JobRef) (pipeline.Part, error) {
	if _, err := p.Find(ref.ID); err != nil {
		return pipeline.Part{}, err
	}
	named := job.Dependency{On: ref.ID, Task: job.NoTask}
	if ref.HasTask {
		named.Task = ref.Task
	}
	s, tasks := p.Target(named)
	if ref.HasTask && (!s.IsArray || !tasks.Overlaps(s.Tasks)) {
		return pipeline.Part{}, api.Reject(api.ErrNotFound, api.CodeNoSuchJob).WithHint(fmt.Sprintf("job %d has no task %d", ref.ID, ref.Task))
	}
	return pipeline.Part{Stage: s, Tasks: tasks}, nil
}

func listPipelines(p *readmodel.Pipelines, parts []pipeline.Part) (*api.StagesReply, error) {
	var from []*pipeline.Stage
	for _, part := range parts {
		from = append(from, part.Stage)
	}
	stages, err := p.Connected(from...)
	if err != nil {
		return nil, err
	}
	var reply api.StagesReply
	for _, s := range stages {
		stage := describeStage(p, pipeline.Part{Stage: s, Tasks: s.Tasks}, true)
		for _, up := range p.Upstream(s) {
			stage.After = append(stage.After, up.ID)
		}
		reply.Stages = append(reply.Stages, stage)
	}
	return &reply, p.Err()
}

func describeStage(p *readmodel.Pipelines, part pipeline.Part, inPipeline bool) api.Stage {
	s := part.Stage
	stage := api.Stage{Job: api.JobRef{ID: s.ID}, Name: s.Records[0].Request.Name, IsArray: s.IsArray, Outcome: p.Outcome(s, part.Tasks, inPipeline)}
	if s.IsArray && part.Tasks != s.Tasks {
		stage.Job.HasTask, stage.Job.Task, stage.IsArray = true, uint32(part.Tasks.Next(0)), false
	}
	if reruns, _ := p.Reruns(s, part.Tasks); stage.Outcome == pipeline.Replaced {
		stage.ReplacedBy = reruns[0].Stage.ID
	}
	for i := 0; stage.Outcome == pipeline.Failed && i < len(s.Records); i++ {
		if j := s.Records[i]; j.Attempt.Result.ExitCode > stage.ExitStatus && pipeline.TasksOf(j).Overlaps(part.Tasks) {
			stage.ExitStatus = j.Attempt.Result.ExitCode
		}
	}
	return stage
}

// rerunTerms returns how a rerun of the stage with a record would fit into its pipeline.
func rerunTerms(ctx context.Context, core service.Core, snap *state.Snapshot, r *service.Request, j *job.Job, isPlanned bool) (*api.RerunTerms, error) {
	p := readmodel.NewPipelines(ctx, core, snap, r)
	s, err := p.Find(j.ID)
	if err != nil {
		return nil, err
	}
	terms := &api.RerunTerms{Unsuccessful: s.Failed}
	if snap.Version() >= 2 {
		terms.RerunOf = s.Family()
	}
	if isPlanned {
		return terms, nil
	}
	if len(s.Waits) > 0 || !s.Failed.Empty() {
		if err := p.LinkAll(j); err != nil {
			return nil, err
		}
	}
	terms.Repeated, terms.RepeatedAs = p.Repeated(s, s.Failed)
	var waits []pipeline.Wait
	for _, w := range s.Waits {
		w.IsPending = true // so that canceled tasks merge with the others
		kept, moved := p.Redirect(s, w)
		waits = slices.Concat(waits, kept, moved)
	}
	for _, w := range pipeline.Merge(waits) {
		if len(w.Deps) > 0 {
			terms.Waits = append(terms.Waits, api.TaskDependencies{Tasks: w.Tasks, Deps: w.Deps, AnyDep: w.AnyDep})
		}
	}
	return terms, p.Err()
}

// planResume returns the changes that make the caller's jobs depend on a rerun.
func planResume(ctx context.Context, core service.Core, r *service.Request, q *api.ResumeRequest) (*api.ResumePlan, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	p := readmodel.NewPipelines(ctx, core, snap, r)
	var stages [2]*pipeline.Stage
	for i, id := range []job.ID{q.Original, q.Rerun} {
		var err error
		if stages[i], err = p.Find(id); err != nil {
			return nil, err
		}
		if !r.OwnsJob(stages[i].Records[0]) {
			return nil, api.Errorf(api.ErrDenied, "only the owner of job %d can resume the jobs behind it", id)
		}
	}
	first := stages[0]
	if family := p.Stage(first.Family()); family != nil && r.OwnsJob(family.Records[0]) {
		first = family
	}
	if err := p.LinkAll(first.Records[0]); err != nil {
		return nil, err
	}
	p.LinkRerun(stages[0], stages[1])
	var plan api.ResumePlan
	for _, c := range p.Resume(stages[0]) {
		if !r.OwnsJob(c.Stage.Records[0]) { // a job may name another user's as its family
			continue
		}
		step := api.ResumeStep{Job: c.Stage.ID, IsArray: c.Stage.IsArray, IsPending: c.IsPending, As: c.As,
			New: api.TaskDependencies{Tasks: c.Tasks, Deps: c.Deps, AnyDep: c.AnyDep}}
		if c.Obstacle != nil {
			step.Obstacle = why.DescribeCause(p.Describe(c.Obstacle))
		}
		plan.Steps = append(plan.Steps, step)
	}
	return &plan, p.Err()
}
