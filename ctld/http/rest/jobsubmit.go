package rest

import (
	"context"
	"maps"
	"net/http"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/ctld/http/httprpc"
	"muster/slurm"
	"muster/slurm/sbatch"
)

type submissionInput struct{ Body v1.JobSubmission }

type submittedOutput struct {
	Location string `header:"Location"`
	Body     v1.SubmittedJob
}

type estimateOutput struct{ Body v1.JobEstimate }

func registerJobSubmission(spec huma.API) {
	registerView(spec, v1.MethodSubmitChoices, huma.Operation{
		OperationID: "getSubmitChoices", Path: "/submit-choices", Summary: "List the caller's partitions, accounts, templates and home directory",
	})
	register(spec, huma.Operation{
		OperationID: "submitJob", Method: http.MethodPost, Path: "/jobs", Summary: "Submit a batch job",
		DefaultStatus: http.StatusCreated,
	}, submitJob)
	register(spec, huma.Operation{
		OperationID: "estimateJob", Method: http.MethodPost, Path: "/jobs/estimate", Summary: "Validate a batch job and estimate its start, without submitting it",
	}, estimateJob)
	register(spec, huma.Operation{
		OperationID: "getJobScript", Method: http.MethodGet, Path: "/jobs/{id}/script", Summary: "Show a job's script and submit line to its owner or an operator",
	}, getJobScript)
	register(spec, huma.Operation{
		OperationID: "rerunJob", Method: http.MethodPost, Path: "/jobs/{id}/rerun", Summary: "Submit one of the caller's jobs again, or some tasks of an array",
		DefaultStatus: http.StatusCreated,
	}, rerunJob)
}

type scriptOutput struct{ Body v1.JobScript }

type rerunInput struct {
	v1.JobPageQuery
	Body v1.JobRerun
}

func fetchOriginal(ctx context.Context, id string, forRerun bool) (*api.Original, error) {
	ref, err := slurm.ParseOneJobRef(id)
	if err != nil {
		return nil, err
	}
	original := new(api.Original)
	err = httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodOriginal, &api.OriginalRequest{Job: ref, ForRerun: forRerun}, original)
	return original, err
}

func getJobScript(ctx context.Context, in *v1.JobPageQuery) (*scriptOutput, error) {
	original, err := fetchOriginal(ctx, in.ID, false)
	if err != nil {
		return nil, err
	}
	q := original.Request
	script := v1.JobScript{Script: string(original.Script), SubmitLine: q.SubmitLine, Options: []string{}, WorkDir: q.Batch.WorkDir}
	if q.Invocation != nil {
		script.Options = append(script.Options, q.Invocation.Options...)
	}
	if err := sbatch.CheckRerun(original); err != nil {
		script.Notes = []string{err.Error()}
	} else {
		script.CanRerun = true
		script.Notes = append([]string{}, sbatch.RerunNotes(original)...)
	}
	return &scriptOutput{Body: script}, nil
}

func rerunJob(ctx context.Context, in *rerunInput) (*submittedOutput, error) {
	client := httprpc.FromContext(ctx)
	original, err := fetchOriginal(ctx, in.ID, true)
	if err != nil {
		return nil, err
	}
	rerun := &sbatch.Rerun{
		Script: []byte(in.Body.Script), Options: in.Body.Options, Failed: in.Body.Failed, Tasks: in.Body.Tasks,
		SubmitLine: "POST " + Prefix + "/jobs/" + in.ID + "/rerun", UID: client.Caller.UID, Now: time.Now(),
		SiteOptions: func() []api.SiteOption { return fetchSiteOptions(ctx, client) },
	}
	request, warnings, err := rerun.Request(original)
	if err != nil {
		return nil, api.Invalid(err.Error())
	}
	reply, err := sendRequest(ctx, request, warnings, false)
	if err != nil {
		return nil, err
	}
	return newSubmittedOutput(reply), nil
}

func newSubmittedOutput(reply *api.SubmitReply) *submittedOutput {
	id := reply.Jobs[0].String()
	return &submittedOutput{Location: Prefix + "/jobs/" + id, Body: v1.SubmittedJob{ID: id, Warnings: reply.Messages}}
}

func submitJob(ctx context.Context, in *submissionInput) (*submittedOutput, error) {
	reply, err := sendSubmission(ctx, &in.Body, false)
	if err != nil {
		return nil, err
	}
	return newSubmittedOutput(reply), nil
}

func estimateJob(ctx context.Context, in *submissionInput) (*estimateOutput, error) {
	reply, err := sendSubmission(ctx, &in.Body, true)
	if err != nil {
		return nil, err
	}
	test := reply.Test
	return &estimateOutput{Body: v1.JobEstimate{StartTime: int64(test.Start), Partition: test.Partition, Nodes: test.Nodes, Warnings: reply.Messages}}, nil
}

// sendSubmission submits or tests a job as sbatch does. The reply's Messages are never nil, and include the
// warnings about options.
func sendSubmission(ctx context.Context, submission *v1.JobSubmission, isTest bool) (*api.SubmitReply, error) {
	request, warnings, err := parseSubmission(ctx, submission, "POST "+Prefix+"/jobs")
	if err != nil {
		return nil, err
	}
	return sendRequest(ctx, request, warnings, isTest)
}

// parseSubmission reads a script's directives and a submission's fields as sbatch does.
func parseSubmission(ctx context.Context, submission *v1.JobSubmission, submitLine string) (request *api.SubmitRequest, warnings []string, err error) {
	client := httprpc.FromContext(ctx)
	dir, err := submitDirectory(ctx, client, submission)
	if err != nil {
		return nil, nil, err
	}
	remote := &sbatch.Remote{
		Script:      []byte(submission.Script),
		Options:     [][]string{sbatchOptions(submission)},
		Dir:         dir,
		SubmitLine:  submitLine,
		UID:         client.Caller.UID,
		Now:         time.Now(),
		SiteOptions: func() []api.SiteOption { return fetchSiteOptions(ctx, client) },
	}
	for _, name := range slices.Sorted(maps.Keys(submission.Environment)) {
		remote.Environment = append(remote.Environment, name+"="+submission.Environment[name])
	}
	if request, warnings, err = remote.Request(); err != nil {
		return nil, nil, api.Invalid(err.Error())
	}
	return request, warnings, nil
}

func sendRequest(ctx context.Context, request *api.SubmitRequest, warnings []string, isTest bool) (*api.SubmitReply, error) {
	if request.TestOnly && !isTest {
		return nil, &api.Error{Kind: api.ErrInvalid, Text: "--test-only submits no job", Hint: "remove it, or use " + Prefix + "/jobs/estimate"}
	}
	request.TestOnly = isTest
	var reply api.SubmitReply
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodSubmit, request, &reply); err != nil {
		return nil, err
	}
	reply.Messages = append([]string{}, slices.Concat(warnings, reply.Messages)...)
	return &reply, nil
}

// submitDirectory returns the directory against which a submission's relative paths are resolved.
func submitDirectory(ctx context.Context, client *httprpc.Client, submission *v1.JobSubmission) (string, error) {
	if path.IsAbs(submission.WorkingDirectory) {
		return submission.WorkingDirectory, nil
	}
	choices, err := httprpc.View(ctx, client, v1.MethodSubmitChoices, &struct{}{})
	if err != nil {
		return "", err
	}
	if choices.Home == "" {
		return "", &api.Error{Kind: api.ErrInvalid, Text: "the home directory of " + client.Caller.User + " is unknown", Hint: "give an absolute working directory"}
	}
	return choices.Home, nil
}

// sbatchOptions returns the arguments of sbatch for the fields of a submission.
func sbatchOptions(submission *v1.JobSubmission) []string {
	options := append([]string{"--get-user-env"}, submission.Options...)
	add := func(name, value string) {
		if value != "" {
			options = append(options, "--"+name+"="+value)
		}
	}
	add("job-name", submission.Name)
	add("partition", submission.Partition)
	add("account", submission.Account)
	add("mem", submission.Memory)
	add("time", submission.TimeLimit)
	add("chdir", submission.WorkingDirectory)
	add("container-image", submission.ContainerImage)
	if submission.Nodes > 0 {
		add("nodes", strconv.Itoa(submission.Nodes))
	}
	if submission.CPUsPerTask > 0 {
		add("cpus-per-task", strconv.Itoa(submission.CPUsPerTask))
	}
	if submission.GPUsPerNode != nil {
		add("gpus-per-node", strconv.Itoa(*submission.GPUsPerNode))
	}
	return options
}

// fetchSiteOptions returns the site-defined options of sbatch. If the RPC fails, it returns none, and the
// submission is rejected for its unknown option.
func fetchSiteOptions(ctx context.Context, client *httprpc.Client) []api.SiteOption {
	var reply api.ConfigReply
	if err := httprpc.Invoke(ctx, client, api.MethodConfig, nil, &reply); err != nil {
		return nil
	}
	return reply.Options
}
