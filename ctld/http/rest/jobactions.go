package rest

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"muster/api"
	"muster/ctld/http/httprpc"
	"muster/slurm"
)

// jobActionInput names the target of an action.
type jobActionInput struct {
	Repeatable
	ID string `path:"id" maxLength:"4096" doc:"A job or a whole array (12), array tasks (12_3, 12_[4-9]) or a component (12+1)."`
}

func registerJobActions(spec huma.API) {
	summaries := [][2]string{
		{"cancel", "Cancel a job, unless it has finished"},
		{"hold", "Keep a pending job from starting"},
		{"release", "Release a held job"},
		{"requeue", "Return a running or finished batch job to the queue"},
	}
	for _, entry := range summaries {
		verb := entry[0]
		op := huma.Operation{OperationID: verb + "Job", Method: http.MethodPost, Path: "/jobs/{id}/" + verb, Summary: entry[1]}
		register(spec, op, func(ctx context.Context, in *jobActionInput) (*struct{}, error) {
			if target, err := slurm.ParseJobSpec(in.ID); err != nil || target.HasStep {
				return nil, &api.Error{Kind: api.ErrInvalid, Text: fmt.Sprintf("%.64q is not a job ID", in.ID), Hint: "use a form such as 12, 12_3 or 12+1"}
			}
			if verb == "cancel" {
				return nil, cancelJob(ctx, in.client(ctx), in.ID)
			}
			return nil, controlJob(ctx, in.client(ctx), verb, in.ID)
		})
	}
}

// cancelJob is like scancel, but reports an unknown job. It succeeds for a finished one, which an earlier try may have canceled.
func cancelJob(ctx context.Context, client *httprpc.Client, id string) error {
	var reply api.CancelReply
	if err := httprpc.Invoke(ctx, client, api.MethodCancel, &api.CancelRequest{Jobs: []string{id}}, &reply); err != nil {
		return err
	}
	for _, result := range reply.Jobs {
		switch {
		case result.Failure != "":
			return jobActionError("cancel", id, &api.Error{Errno: result.Errno, Text: result.Failure})
		case !result.Known:
			return jobActionError("cancel", id, api.Reject(api.ErrState, api.CodeNoSuchJob))
		}
	}
	return nil
}

// controlJob is like scontrol VERB ID. It succeeds for an array if the verb applied to any task.
func controlJob(ctx context.Context, client *httprpc.Client, verb, id string) error {
	var reply api.ChangeReply
	if err := httprpc.Invoke(ctx, client, api.MethodControlJob, &api.ControlRequest{Verb: verb, Jobs: []string{id}}, &reply); err != nil {
		return err
	}
	for _, failure := range reply.Failures {
		if failure.Succeeded {
			return nil
		}
	}
	if len(reply.Failures) > 0 {
		failure := reply.Failures[0].Err()
		if len(reply.Messages) > 0 { // the job submit script's reasons
			failure = &api.Error{Errno: failure.Errno, Text: failure.Text + " (" + strings.Join(reply.Messages, "; ") + ")"}
		}
		return jobActionError(verb, id, failure)
	}
	return nil
}

// jobActionError classifies the failure for one job.
func jobActionError(verb, id string, failure *api.Error) error {
	err := &api.Error{Kind: api.ErrState, Errno: failure.Errno, Text: fmt.Sprintf("Cannot %s job %s: %s", verb, id, failure.Text)}
	switch failure.Errno {
	case api.CodeNoSuchJob, api.CodeNotHet:
		err.Kind = api.ErrNotFound
		err.Hint = "The job does not exist, or finished too long ago."
	case api.CodeDenied, api.CodeInvalidUser:
		err.Kind = api.ErrDenied
		err.Text = fmt.Sprintf("Cannot %s job %s: %s", verb, id, api.CodeDenied.Text())
		err.Hint = "Only the job's user, a coordinator of its account or an operator may change it."
		if verb == "release" && failure.Errno == api.CodeDenied {
			err.Hint = "An administrator has held the job, so only an operator can release it."
		}
	case api.CodeDisabled:
		err.Hint = "The job does not allow requeuing; submit it again instead."
	}
	return err
}
