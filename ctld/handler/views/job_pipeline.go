package views

import (
	"context"
	"slices"

	"muster/api/pages"
	"muster/api/viewrpc"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/job/pipeline"
	"muster/slurm"
)

// maxStageReruns bounds the work of resuming a pipeline once, because each rerun follows all its dependencies.
const maxStageReruns = 100

func describePipeline(ctx context.Context, core service.Core, r *service.Request, q *viewrpc.JobQuery) (*pages.Pipeline, error) {
	ref, err := slurm.ParseOneJobRef(q.ID)
	if err != nil {
		return nil, err
	}
	snap := core.Snapshot()
	r.Index = snap.Index()
	p := readmodel.NewPipelines(ctx, core, snap, r)
	current, err := p.Find(ref.ID)
	if err != nil {
		return nil, err
	}
	stages, err := p.Connected(current)
	if err != nil {
		return nil, err
	}
	vertices := mergeReruns(p.Graph, stages, current)
	page := &pages.Pipeline{StageCount: len(vertices), Rows: [][]pages.StageGroup{}}
	if len(vertices) > 1 {
		page.IsActive = slices.ContainsFunc(vertices, func(v *vertex) bool { return v.outcome <= pipeline.Running })
		page.Rows = layOut(vertices)
		page.Resume = planResume(p.Graph, stages, r.OwnsJob)
	}
	return page, p.Err()
}

// planResume returns how the caller can resume a pipeline, or nil. A stage that has failed after another is left out, because its
// rerun would not wait for that of the other.
func planResume(g *pipeline.Graph, stages []*pipeline.Stage, owns func(*job.Job) bool) *pages.PipelineResume {
	var failed, next []*pipeline.Stage
	for _, s := range stages {
		if g.Outcome(s, s.Tasks, true) == pipeline.Failed {
			failed = append(failed, s)
			next = append(next, g.Dependents(s)...)
		}
	}
	isBehind := map[*pipeline.Stage]bool{}
	for _, s := range slices.Concat(next, g.Downstream(next...)) {
		isBehind[s] = true
	}
	plan := &pages.PipelineResume{Blocked: newSample(), Canceled: newSample()}
	isRerun := map[job.ID]bool{}
	for _, s := range failed {
		j := s.Records[0]
		if isBehind[s] || !owns(j) || j.Request.Interactive || len(plan.Reruns) == maxStageReruns {
			plan.OtherFailed++
			continue
		}
		rerun := pages.StageRerun{ID: s.ID.String(), Name: j.Request.Name}
		if s.IsArray {
			_, tasks := g.Reruns(s, s.Failed.Without(s.Dropped))
			rerun.Tasks = slurm.FormatTasks(tasks)
			rerun.TaskCount = tasks.Len()
		}
		plan.Reruns = append(plan.Reruns, rerun)
		isRerun[s.ID] = true
	}
	if len(plan.Reruns) == 0 {
		return nil
	}
	isCause := func(c *pipeline.Cause) bool { return c != nil && isRerun[c.Root] }
	for _, s := range stages {
		if !isBehind[s] || !owns(s.Records[0]) {
			continue
		}
		if isCause(g.Blocked(s).Cause) {
			addToSample(&plan.Blocked, s.ID)
		}
		if _, dropped := g.Reruns(s, s.Dropped); !dropped.Empty() && isCause(g.DropCause(s)) {
			addToSample(&plan.Canceled, s.ID)
		}
	}
	return plan
}

// maxSampledJobs bounds the jobs that a pages.JobSample names.
const maxSampledJobs = 5

func newSample() pages.JobSample { return pages.JobSample{First: []string{}} }

func addToSample(sample *pages.JobSample, id job.ID) {
	sample.Count++
	if len(sample.First) < maxSampledJobs {
		sample.First = append(sample.First, id.String())
	}
}
