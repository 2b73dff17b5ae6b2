package client

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"

	v1 "muster/api/v1"
)

// OutputFiles returns the output files of a job and its steps. An error ends the sequence.
func (c *Client) OutputFiles(ctx context.Context, id string) iter.Seq2[*v1.JobOutputFile, error] {
	type query struct {
		Cursor string `query:"cursor"`
	}
	return list[v1.JobOutputFile](ctx, c, jobPath(id)+"/output/files", "", func(cursor string) any { return query{cursor} })
}

// OutputOptions selects the output of a job.
type OutputOptions struct {
	// File is the name of a v1.JobOutputFile, such as stderr. The default is stdout.
	File string
	// Follow waits for the job to start and for further output, through requeues and outages, until the job has finished.
	Follow bool
}

type outputQuery struct {
	File   string   `query:"file"`
	Offset *int64   `query:"offset"` // without it, the server reads the end
	Limit  v1.Bytes `query:"limit"`
	Check  string   `query:"check"`
	Raw    bool     `query:"raw"`
}

// Output copies an output file of a job to w, from its beginning. A file that is rewritten meanwhile, such as after a
// requeue, is copied again. If the job has finished and the file does not exist, the error has [v1.CodeNotFound].
func (c *Client) Output(ctx context.Context, id string, w io.Writer, options OutputOptions) error {
	query := outputQuery{File: options.File, Offset: new(int64), Limit: v1.MiB, Raw: true}
	var polls backoff
	for isFirst := true; ; isFirst = false {
		part, err := get[v1.JobOutput](ctx, c, jobPath(id)+"/output", query)
		if isTransient(err) && options.Follow {
			// The nodes of a finished job may never return, and a cluster that has never answered may not exist.
			job, jobErr := c.Job(ctx, id)
			if jobErr == nil && job.Finished {
				options.Follow = false
			}
			if (jobErr == nil || !isFirst) && polls.wait(ctx) == nil {
				continue
			}
		}
		if err != nil {
			return cmp.Or(ctx.Err(), err)
		}
		if _, err := w.Write(part.Data); err != nil {
			return err
		}
		query.Offset = &part.NextOffset
		query.Check = part.Check
		if len(part.Data) > 0 {
			polls = backoff{}
		}
		switch {
		case part.Complete && !part.Exists:
			return &v1.Error{Code: v1.CodeNotFound, Detail: fmt.Sprintf("job %s never started, or its output file %s is gone", id, part.Path)}
		case len(part.Data) > 0 && part.NextOffset < int64(part.Size):
			continue
		case part.Complete || !options.Follow:
			return nil
		}
		if err := polls.wait(ctx); err != nil {
			return err
		}
	}
}
