package rest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/http/httprpc"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
	"muster/slurm/sbatch"
)

type submissionInput struct {
	Repeatable
	Body v1.JobSubmission
}

type submittedOutput struct {
	Location string `header:"Location"`
	Body     v1.SubmittedJob
	job      job.ID
}

type estimateOutput struct{ Body v1.JobEstimate }

func registerJobSubmission(spec huma.API) {
	registerView(spec, viewrpc.MethodSubmitChoices, huma.Operation{
		OperationID: "getSubmitChoices", Path: "/ui/submit-choices", Summary: "List the caller's partitions, accounts, templates and home directory",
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
	register(spec, huma.Operation{
		OperationID: "previewJob", Method: http.MethodPost, Path: "/ui/jobs/preview", Summary: "Show the request that a submission results in",
	}, previewJob)
	register(spec, huma.Operation{
		OperationID: "previewRerun", Method: http.MethodPost, Path: "/ui/jobs/{id}/rerun/preview", Summary: "Show the request that a rerun results in",
	}, previewRerun)
}

type scriptOutput struct{ Body v1.JobScript }

type rerunInput struct {
	Repeatable
	viewrpc.JobQuery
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

func getJobScript(ctx context.Context, in *viewrpc.JobQuery) (*scriptOutput, error) {
	original, err := fetchOriginal(ctx, in.ID, false)
	if err != nil {
		return nil, err
	}
	q := original.Request
	script := v1.JobScript{Script: string(original.Script), SubmitLine: q.SubmitLine, Options: []string{}, WorkingDirectory: q.Batch.WorkDir,
		SilentNodes: original.SilentNodes}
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

// parseRerun applies the changes to the submission of a job.
func parseRerun(ctx context.Context, original *api.Original, id string, changes *v1.JobRerun) (*sbatch.Rerun, *api.SubmitRequest, []string, error) {
	var fetchErr error
	rerun := &sbatch.Rerun{
		Script: []byte(changes.Script), Options: changes.Options, Failed: changes.Failed, Tasks: changes.Tasks, Force: changes.Force, LeavesDependents: changes.LeaveDependents,
		More: changes.Overrides.Options, GPUs: gpuChoice(&changes.Overrides), Replaces: true,
		SubmitLine: "POST " + v1.Prefix + "/jobs/" + id + "/rerun", UID: httprpc.FromContext(ctx).Caller.UID, Now: time.Now(),
		SiteOptions: siteOptions(ctx, &fetchErr),
	}
	request, warnings, err := rerun.Request(original)
	if err != nil {
		return nil, nil, nil, cmp.Or(fetchErr, api.Invalid(err.Error()))
	}
	return rerun, request, warnings, nil
}

func gpuChoice(overrides *v1.JobOverrides) sbatch.GPUChoice {
	return sbatch.GPUChoice{PerNode: overrides.GPUsPerNode, Type: overrides.GPUType}
}

func rerunJob(ctx context.Context, in *rerunInput) (*submittedOutput, error) {
	original, err := fetchOriginal(ctx, in.ID, true)
	if err != nil {
		return nil, err
	}
	rerun, request, warnings, err := parseRerun(ctx, original, in.ID, &in.Body)
	if err != nil {
		return nil, err
	}
	out, err := submit(ctx, in.client(ctx), in, request, warnings)
	if err != nil {
		return nil, err
	}
	// These calls need no idempotency key, because a repeated plan holds only what remains to be done.
	cluster := sbatch.Cluster{
		Plan: caller(ctx, api.MethodPlanResume), Original: caller(ctx, api.MethodOriginal),
		Submit: caller(ctx, api.MethodSubmit), Update: caller(ctx, api.MethodUpdateJob),
	}
	if out.Body.Resumed, err = rerun.Resume(cluster, original, request, out.job); err != nil {
		out.Body.ResumeInterrupted = true
		out.Body.Warnings = append(out.Body.Warnings, fmt.Sprintf("not all jobs behind job %s were resumed: %v", original.Job, err))
	}
	return out, nil
}

// caller returns a function that calls a method as the request's user.
func caller[Request, Reply wire.Message](ctx context.Context, m api.Method[Request, Reply]) func(Request, Reply) error {
	return func(request Request, reply Reply) error {
		return httprpc.Invoke(ctx, httprpc.FromContext(ctx), m, request, reply)
	}
}

func submitJob(ctx context.Context, in *submissionInput) (*submittedOutput, error) {
	request, warnings, err := parseSubmission(ctx, &in.Body, "POST "+v1.Prefix+"/jobs")
	if err != nil {
		return nil, err
	}
	return submit(ctx, in.client(ctx), in, request, warnings)
}

func estimateJob(ctx context.Context, in *struct{ Body v1.JobSubmission }) (*estimateOutput, error) {
	request, warnings, err := parseSubmission(ctx, &in.Body, "POST "+v1.Prefix+"/jobs")
	if err != nil {
		return nil, err
	}
	request.TestOnly = true
	var reply api.SubmitReply
	if err := httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodSubmit, request, &reply); err != nil {
		return nil, err
	}
	return &estimateOutput{Body: convert.JobEstimate(&reply, warnings)}, nil
}

// parseSubmission reads a script's directives and a submission's fields as sbatch does.
func parseSubmission(ctx context.Context, submission *v1.JobSubmission, submitLine string) (request *api.SubmitRequest, warnings []string, err error) {
	client := httprpc.FromContext(ctx)
	dir, err := submitDirectory(ctx, client, submission)
	if err != nil {
		return nil, nil, err
	}
	var fetchErr error
	remote := &sbatch.Remote{
		Script:    []byte(submission.Script),
		Options:   [][]string{sbatchOptions(submission)},
		Overrides: submission.Overrides.Options,
		GPUs:      gpuChoice(&submission.Overrides),
		Dir:       dir,
		Home: func() (home string) {
			home, fetchErr = submitDirectory(ctx, client, new(v1.JobSubmission))
			return home
		},
		SubmitLine:  submitLine,
		UID:         client.Caller.UID,
		Now:         time.Now(),
		SiteOptions: siteOptions(ctx, &fetchErr),
	}
	for _, name := range slices.Sorted(maps.Keys(submission.Environment)) {
		if name == "" || strings.Contains(name, "=") {
			return nil, nil, api.Errorf(api.ErrInvalid, "environment: %.64q is not the name of a variable", name)
		}
		remote.Environment = append(remote.Environment, name+"="+submission.Environment[name])
	}
	if request, warnings, err = remote.Request(); err != nil {
		return nil, nil, cmp.Or(fetchErr, api.Invalid(err.Error()))
	}
	return request, warnings, nil
}

// submit sends the request that was built from an operation's input. A retry is recognized by the input, because the request
// also depends on the time.
func submit(ctx context.Context, client *httprpc.Client, input any, request *api.SubmitRequest, warnings []string) (*submittedOutput, error) {
	if request.TestOnly {
		return nil, &api.Error{Kind: api.ErrInvalid, Text: "--test-only submits no job", Hint: "remove it, or use " + v1.Prefix + "/jobs/estimate"}
	}
	fingerprint := sha256.New()
	if err := json.NewEncoder(fingerprint).Encode(input); err != nil {
		return nil, err
	}
	request.Fingerprint = fingerprint.Sum(nil)
	var reply api.SubmitReply
	if err := httprpc.Invoke(ctx, client, api.MethodSubmit, request, &reply); err != nil {
		return nil, err
	}
	submitted := convert.SubmittedJob(&reply, warnings)
	return &submittedOutput{Location: v1.Prefix + "/jobs/" + submitted.ID, Body: submitted, job: reply.Jobs[0]}, nil
}

// submitDirectory returns the directory against which a submission's relative paths are resolved.
func submitDirectory(ctx context.Context, client *httprpc.Client, submission *v1.JobSubmission) (string, error) {
	if path.IsAbs(submission.WorkingDirectory) {
		return submission.WorkingDirectory, nil
	}
	choices, err := httprpc.View(ctx, client, viewrpc.MethodSubmitChoices, &struct{}{})
	if err != nil {
		return "", err
	}
	if choices.Home == "" {
		return "", &api.Error{Kind: api.ErrInvalid, Text: "the home directory of " + client.Caller.User + " is unknown", Hint: "give an absolute working directory"}
	}
	if below, ok := strings.CutPrefix(submission.WorkingDirectory, "~/"); ok {
		return path.Join(choices.Home, below), nil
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
	add("chdir", submission.WorkingDirectory)
	add("container-image", submission.ContainerImage)
	if submission.MemoryPerNode > 0 {
		add("mem", fmt.Sprintf("%dM", (submission.MemoryPerNode-1)/v1.MiB+1))
	}
	if submission.TimeLimit > 0 {
		add("time", wholeMinutes(submission.TimeLimit))
	}
	if submission.NodeCount > 0 {
		add("nodes", strconv.Itoa(submission.NodeCount))
	}
	if submission.CPUsPerTask > 0 {
		add("cpus-per-task", strconv.Itoa(submission.CPUsPerTask))
	}
	if submission.GPUsPerNode != nil {
		add("gpus-per-node", strconv.Itoa(*submission.GPUsPerNode))
	}
	return options
}

// wholeMinutes rounds a duration up, and formats it as Slurm's options take it.
func wholeMinutes(d v1.Seconds) string { return strconv.Itoa(int(math.Ceil(float64(d) / 60))) }

// siteOptions returns a function that fetches the site-defined options of sbatch, and stores the RPC's error in failure. That
// error must take precedence over the parser's, which then reports an unknown option.
func siteOptions(ctx context.Context, failure *error) func() []api.SiteOption {
	return func() []api.SiteOption {
		var reply api.ConfigReply
		*failure = httprpc.Invoke(ctx, httprpc.FromContext(ctx), api.MethodConfig, nil, &reply)
		return reply.Options
	}
}
