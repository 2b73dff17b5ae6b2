package rest

import (
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	v1 "muster/api/v1"
	"muster/ctld/gateway"
)

// Delays between two reads of a followed output file.
const (
	outputCatchUpDelay = 100 * time.Millisecond
	outputPollDelay    = time.Second
	// outputIdleDelay applies once the file has not changed for outputIdleAfter.
	outputIdleDelay = 3 * time.Second
	outputIdleAfter = 30 * time.Second
)

func registerJob(spec huma.API) {
	registerView(spec, v1.MethodJob, huma.Operation{
		OperationID: "getJob", Path: "/jobs/{id}", Summary: "Describe a live or finished job",
	})
	registerView(spec, v1.MethodJobWhy, huma.Operation{
		OperationID: "explainJob", Path: "/jobs/{id}/why", Summary: "Explain why a job is pending",
		Description: "An explanation costs a scheduling cycle, so do not poll it. The status is 429 if too many are requested.",
	})
	registerView(spec, v1.MethodJobTelemetry, huma.Operation{
		OperationID: "getJobTelemetry", Path: "/jobs/{id}/telemetry", Summary: "Show how a job uses its GPUs, CPUs and memory",
	})
	registerView(spec, v1.MethodJobOutput, huma.Operation{
		OperationID: "getJobOutput", Path: "/jobs/{id}/output", Summary: "Read a part of a job's output",
		Description: "The file is read on a node with the rights of the caller, who must own the job or be an operator.",
	})
	register(spec, huma.Operation{
		OperationID: "followJobOutput", Method: http.MethodGet, Path: "/jobs/{id}/output/follow", Summary: "Follow a job's output",
		Responses: streamResponses(spec, `Each "output" event is a JobOutput, and its ID is the offset at which to resume. `+
			`The stream ends after an event with "complete", or after a "problem" event with an error. Otherwise "ping" events keep it open.`),
	}, followOutput)
}

type followOutputInput struct {
	v1.JobOutputQuery
	LastEventID int64 `header:"Last-Event-ID" minimum:"-1" default:"-1" doc:"Takes the place of offset."`
}

func followOutput(ctx context.Context, in *followOutputInput) (*huma.StreamResponse, error) {
	query := in.JobOutputQuery
	if in.LastEventID >= 0 {
		query.Offset = in.LastEventID
	}
	client := gateway.FromContext(ctx)
	first, err := gateway.View(ctx, client, v1.MethodJobOutput, &query) // before the stream begins, so that errors get their status
	if err != nil {
		return nil, err
	}
	return streamResponse(func(ctx context.Context, stream eventStream) {
		err := streamOutput(ctx, stream, client, query, first)
		if err != nil && ctx.Err() == nil {
			stream.send("problem", "", toProblem(err))
		}
	}), nil
}

// streamOutput sends output, and then polls the file until the job has finished or ctx is done.
func streamOutput(ctx context.Context, stream eventStream, client *gateway.Client, query v1.JobOutputQuery, output *v1.JobOutput) error {
	var previous *v1.JobOutput
	var changedAt time.Time
	for {
		var err error
		hasChanged := previous == nil || output.Text != "" || output.Truncated || output.Complete ||
			output.Exists != previous.Exists || output.Path != previous.Path
		if hasChanged {
			changedAt = time.Now()
			err = stream.send("output", strconv.FormatInt(output.NextOffset, 10), output)
		} else {
			err = stream.send("ping", "", struct{}{})
		}
		if err != nil || output.Complete {
			return err
		}

		delay := outputPollDelay
		switch {
		case output.Text != "" && output.NextOffset < output.Size:
			delay = outputCatchUpDelay
		case time.Since(changedAt) > outputIdleAfter:
			delay = outputIdleDelay
		}
		if err := pause(ctx, delay); err != nil {
			return err
		}

		previous = output
		query.Offset = previous.NextOffset
		output, err = gateway.View(ctx, client, v1.MethodJobOutput, &query)
		if err == nil && output.Path != previous.Path && query.Offset != 0 { // a new attempt writes to its own file
			query.Offset = 0
			output, err = gateway.View(ctx, client, v1.MethodJobOutput, &query)
		}
		if err != nil {
			return err
		}
	}
}
