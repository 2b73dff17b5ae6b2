package client

import (
	"context"
	"crypto/rand"
	"fmt"
	"iter"
	"net/url"
	"strings"
	"unicode"

	v1 "muster/api/v1"
)

// Submit submits a batch job, once, however often it has to send the request. If it fails with [v1.CodeOutcomeUnknown],
// the job may exist.
func (c *Client) Submit(ctx context.Context, submission v1.JobSubmission) (*v1.SubmittedJob, error) {
	return c.SubmitWithKey(ctx, rand.Text(), submission)
}

// SubmitWithKey is like Submit for a program that may repeat the call, such as after its own restart. Calls with the same
// key and submission yield the same job, provided that they end within [v1.IdempotencyWindow] of the first one's start.
// The key is a unique text of 1 to 256 printable characters.
func (c *Client) SubmitWithKey(ctx context.Context, key string, submission v1.JobSubmission) (*v1.SubmittedJob, error) {
	if strings.TrimSpace(key) == "" || strings.ContainsFunc(key, unicode.IsControl) {
		return nil, fmt.Errorf("idempotency key %q: want printable text, such as a UUID", key)
	}
	submitted := new(v1.SubmittedJob)
	if err := c.post(ctx, "/jobs", key, submission, submitted); err != nil {
		return nil, err
	}
	return submitted, nil
}

func jobPath(id string) string { return "/jobs/" + url.PathEscape(id) }

// Job describes a job or a whole array (12), an array task (12_3) or a component (12+1), which may have ended long ago.
func (c *Client) Job(ctx context.Context, id string) (*v1.Job, error) {
	return get[v1.Job](ctx, c, jobPath(id), nil)
}

// Jobs returns the jobs that match search, which it fetches in pages of search.Limit. An error ends the sequence.
func (c *Client) Jobs(ctx context.Context, search v1.JobSearch) iter.Seq2[*v1.JobSummary, error] {
	return list[v1.JobSummary](ctx, c, "/jobs", search.Cursor, func(cursor string) any {
		page := search
		page.Cursor = cursor
		return page
	})
}

// Why explains why a job waits, is slow or has failed, as muster why does. It is too costly to poll.
func (c *Client) Why(ctx context.Context, id string) (*v1.JobWhy, error) {
	return get[v1.JobWhy](ctx, c, jobPath(id)+"/why", nil)
}

// Wait returns a job once it has finished, in any state. After it has found the job, it outlasts requeues and outages
// until ctx is done. It polls at least every three seconds; to follow many jobs, use [Client.Events].
func (c *Client) Wait(ctx context.Context, id string) (*v1.Job, error) {
	job, err := c.Job(ctx, id)
	if err != nil {
		return nil, err
	}
	for polls := new(backoff); isTransient(err) || err == nil && !job.Finished; {
		if err := polls.wait(ctx); err != nil {
			return nil, err
		}
		job, err = c.Job(ctx, id)
	}
	return job, err
}

// Cancel cancels a job, unless it has finished. Like the other actions, it also takes several tasks, such as 12_[4-9].
func (c *Client) Cancel(ctx context.Context, id string) error { return c.act(ctx, id, "cancel") }

// Hold keeps a pending job from starting.
func (c *Client) Hold(ctx context.Context, id string) error { return c.act(ctx, id, "hold") }

// Release releases a held job.
func (c *Client) Release(ctx context.Context, id string) error { return c.act(ctx, id, "release") }

// Requeue returns a running or recently finished batch job to the queue.
func (c *Client) Requeue(ctx context.Context, id string) error { return c.act(ctx, id, "requeue") }

func (c *Client) act(ctx context.Context, id, verb string) error {
	return c.post(ctx, jobPath(id)+"/"+verb, rand.Text(), struct{}{}, nil)
}
