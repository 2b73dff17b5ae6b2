package rest

import (
	"context"
	"io"
	"math/rand/v2"
	"mime"
	"net/http"
	"path"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/flowcontrol"
	"muster/ctld/http/httprpc"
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
	registerView(spec, viewrpc.MethodJob, huma.Operation{
		OperationID: "getJob", Path: "/jobs/{id}", Summary: "Describe a live or finished job",
	})
	registerView(spec, viewrpc.MethodJobWhy, huma.Operation{
		OperationID: "explainJob", Path: "/jobs/{id}/why", Summary: "Explain why a job waits, is slow, or has failed",
		Description: "An explanation costs a scheduling cycle, so do not poll it. The status is 429 if too many are requested.",
	})
	registerView(spec, viewrpc.MethodJobPipeline, huma.Operation{
		OperationID: "getJobPipeline", Path: "/ui/jobs/{id}/pipeline", Summary: "Show the graph of a job's pipeline, and how to resume it",
	})
	registerView(spec, viewrpc.MethodJobTelemetry, huma.Operation{
		OperationID: "getJobTelemetry", Path: "/jobs/{id}/telemetry", Summary: "Show how a job uses its GPUs, CPUs and memory",
	})
	registerView(spec, viewrpc.MethodJobOutput, huma.Operation{
		OperationID: "getJobOutput", Path: "/jobs/{id}/output", Summary: "Read a part of a job's output",
		Description: "The file is read on a node with the rights of the caller, who must own the job or be an operator.",
	})
	register(spec, huma.Operation{
		OperationID: "followJobOutput", Method: http.MethodGet, Path: "/jobs/{id}/output/follow", Summary: "Follow a job's output",
		Responses: streamResponses(spec, `Each "output" event is a JobOutput, and its ID is the offset at which to resume. `+
			`The stream ends after an event with "complete", or after a "problem" event with an error. Otherwise "ping" events keep it open.`),
	}, followOutput)
	registerView(spec, viewrpc.MethodJobOutputFiles, huma.Operation{
		OperationID: "listJobOutputFiles", Path: "/jobs/{id}/output/files", Summary: "List the output files of a job and its steps",
	})
	registerView(spec, viewrpc.MethodTaskOutput, huma.Operation{
		OperationID: "listTaskOutput", Path: "/jobs/{id}/output/tasks", Summary: "List the state and the last line of each task of an array",
	})
	registerView(spec, viewrpc.MethodJobOutputSearch, huma.Operation{
		OperationID: "searchJobOutput", Path: "/jobs/{id}/output/search", Summary: "Find the lines of an output file that contain a text",
		Description: "The search sees the text as a terminal displays it: without escape sequences, and only the last state of a progress bar. " +
			"A request ends after 100 matches or about two seconds. Follow next_cursor to search the rest of the file.",
	})
	file := &huma.MediaType{Schema: &huma.Schema{Type: huma.TypeString, Format: "binary"}}
	register(spec, huma.Operation{
		OperationID: "downloadJobOutput", Method: http.MethodGet, Path: "/jobs/{id}/output/download", Summary: "Download an output file",
		Responses: map[string]*huma.Response{
			"200":     {Description: "The file, up to the size that it had at first.", Content: map[string]*huma.MediaType{DownloadType: file}},
			"default": problemResponse(spec),
		},
	}, downloadOutput)
}

// DownloadType is the media type of a file that the API passes on.
const DownloadType = "application/octet-stream"

// maxDownloadRetries bounds the consecutive reads of a download that may find the node busy.
const maxDownloadRetries = 10

// firstDownloadBytes is the size of the part that a download reads before it responds.
const firstDownloadBytes = 64 << 10

// downloadOutput streams a file. After a failure, the response is shorter than its Content-Length.
func downloadOutput(ctx context.Context, in *viewrpc.JobOutputFileQuery) (*huma.StreamResponse, error) {
	client := httprpc.FromContext(ctx)
	query := viewrpc.JobOutputQuery{JobOutputFileQuery: *in, Limit: firstDownloadBytes, Raw: true}
	first, err := httprpc.View(ctx, client, viewrpc.MethodJobOutput, &query)
	if err != nil {
		return nil, err
	}
	if !first.Exists {
		return nil, api.Errorf(api.ErrNotFound, "%s does not exist", first.Path)
	}
	return &huma.StreamResponse{Body: func(hc huma.Context) {
		_, w := humago.Unwrap(hc)
		size := int64(first.Size)
		w.Header().Set("Content-Type", DownloadType)
		w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": path.Base(first.Path)}))
		control := http.NewResponseController(w)
		control.SetReadDeadline(time.Time{})
		write := func(part *v1.JobOutput) error {
			if part.Truncated || part.Offset >= size {
				return io.EOF
			}
			defer flowcontrol.Yield(hc.Context())() // a slow client must not hold a CPU slot
			control.SetWriteDeadline(time.Now().Add(streamWriteTimeout))
			_, err := w.Write(part.Data[:min(int64(len(part.Data)), size-part.Offset)])
			return err
		}
		if write(first) == nil && first.NextOffset < size {
			query.Continue(first)
			readPatiently(hc.Context(), client, &query, write)
		}
	}}, nil
}

// readPatiently passes the rest of a file to visit, and waits while the node is busy. It ends early after any other failure.
func readPatiently(ctx context.Context, client *httprpc.Client, query *viewrpc.JobOutputQuery, visit func(*v1.JobOutput) error) {
	reader := viewrpc.OutputReader{Do: func(call *api.Call, onChunk func([]byte) error) (*api.End, error) {
		return client.Do(ctx, call, onChunk)
	}}
	for tries := 0; tries <= maxDownloadRetries; tries++ {
		start := query.Offset
		err := reader.Read(query, visit)
		if convert.HTTPStatus(err) != http.StatusTooManyRequests || pause(ctx, outputPollDelay+rand.N(outputPollDelay)) != nil {
			return
		}
		if query.Offset > start {
			tries = 0
		}
	}
}

type followOutputInput struct {
	viewrpc.JobOutputQuery
	LastEventID int64 `header:"Last-Event-ID" minimum:"-1" default:"-1" doc:"Takes the place of offset."`
}

func followOutput(ctx context.Context, in *followOutputInput) (*huma.StreamResponse, error) {
	query := in.JobOutputQuery
	if in.LastEventID >= 0 {
		query.Offset = in.LastEventID
		query.Check = ""
	}
	client := httprpc.FromContext(ctx)
	first, err := httprpc.View(ctx, client, viewrpc.MethodJobOutput, &query) // before the stream begins, so that errors get their status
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
func streamOutput(ctx context.Context, stream eventStream, client *httprpc.Client, query viewrpc.JobOutputQuery, output *v1.JobOutput) error {
	var previous *v1.JobOutput
	var changedAt time.Time
	for {
		var err error
		hasChanged := previous == nil || output.NextOffset > output.Offset || output.Truncated || output.Complete ||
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
		case output.NextOffset > output.Offset && output.NextOffset < int64(output.Size):
			delay = outputCatchUpDelay
		case time.Since(changedAt) > outputIdleAfter:
			delay = outputIdleDelay
		}
		if err := pause(ctx, delay); err != nil {
			return err
		}

		previous = output
		stream.idle()
		query.Continue(previous)
		output, err = httprpc.View(ctx, client, viewrpc.MethodJobOutput, &query)
		if err != nil {
			return err
		}
	}
}
