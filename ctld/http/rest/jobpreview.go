package rest

import (
	"context"
	"errors"

	"muster/api"
	"muster/api/convert"
	"muster/api/pages"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/gres"
	"muster/job"
)

type previewOutput struct{ Body pages.SubmitPreview }

type rerunPreviewInput struct {
	viewrpc.JobQuery
	Body v1.JobRerun
}

func previewJob(ctx context.Context, in *struct{ Body v1.JobSubmission }) (*previewOutput, error) {
	return preview(parseSubmission(ctx, &in.Body, ""))
}

func previewRerun(ctx context.Context, in *rerunPreviewInput) (*previewOutput, error) {
	original, err := fetchOriginal(ctx, in.ID, true)
	if err != nil {
		return nil, err
	}
	_, request, warnings, err := parseRerun(ctx, original, in.ID, &in.Body)
	return preview(request, warnings, err)
}

// preview describes the result of parsing a submission. A mistake in it is a normal answer, because the user is still typing.
func preview(request *api.SubmitRequest, warnings []string, err error) (*previewOutput, error) {
	result := pages.SubmitPreview{Components: []pages.RequestPreview{}, Warnings: append([]string{}, warnings...)}
	if mistake, ok := errors.AsType[*api.Error](err); ok && mistake.Kind == api.ErrInvalid {
		result.Problem = mistake.Text
		return &previewOutput{Body: result}, nil
	}
	if err != nil {
		return nil, err
	}
	for i := range request.Jobs {
		result.Components = append(result.Components, previewComponent(&request.Jobs[i]))
	}
	return &previewOutput{Body: result}, nil
}

var memoryUnits = map[job.MemoryUnit]string{job.MemoryPerNode: "node", job.MemoryPerCPU: "CPU", job.MemoryPerGPU: "GPU"}

func previewComponent(j *api.SubmitJob) pages.RequestPreview {
	q := &j.Request
	memory := q.Memory.Normalized()
	p := pages.RequestPreview{
		Name: q.Name, Partitions: q.Partitions, Account: q.Account, Array: j.Array,
		MinNodes: q.Size.MinNodes, MaxNodes: q.Size.MaxNodes, Tasks: q.Size.Tasks, TasksPerNode: q.Size.TasksPerNode,
		CPUsPerTask: q.Size.CPUsPerTask, CPUsPerGPU: q.GRES.CPUsPerGPU, GRES: []pages.GRESPreview{},
		Memory: v1.Bytes(memory.MB) * v1.MiB, MemoryPer: memoryUnits[memory.Per],
		IsUnlimited: q.Timing.Limit == job.Unlimited, WorkingDirectory: q.Batch.WorkDir,
	}
	if !p.IsUnlimited {
		p.TimeLimit = convert.Duration(q.Timing.Limit.Duration())
	}
	if q.Container != nil {
		p.ContainerImage = q.Container.Image
	}
	add := func(per string, spec gres.Spec) {
		for _, item := range spec {
			p.GRES = append(p.GRES, pages.GRESPreview{Name: item.Name, Type: item.Type, Count: item.Count, Per: per})
		}
	}
	add("job", q.GRES.PerJob)
	add("node", q.GRES.PerNode)
	add("socket", q.GRES.PerSocket)
	add("task", q.GRES.PerTask)
	return p
}
