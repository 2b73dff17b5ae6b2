package service

import (
	"context"
	"errors"

	"muster/api"
	"muster/job"
	"muster/state"
)

// A Batch is committed once it reaches one of these limits.
const (
	// maxBatchRecords is far below the work budget of an entry, so that only the last command of a batch can exceed that.
	maxBatchRecords = 1000
	maxBatchBytes   = 256 << 10
	// maxBatchDelay, in milliseconds, keeps a slow job submit script from holding back what is ready.
	maxBatchDelay = 500
)

// Batch commits the commands of a request that names many jobs in few log entries. Each command keeps its own ID, stored
// result and audit record, so a retry applies none twice, however it divides them. No snapshot reflects a command that is
// still queued.
type Batch struct {
	r    *Request
	core State

	queue          []state.Envelope
	callbacks      []func(*state.Result)
	records, bytes int
	since          job.Time // when the first command was queued
}

// InBatches calls add with each number below count, and commits what it adds to b. An error ends the list, but the commands
// before it are still committed, unless ctx has ended.
func (r *Request) InBatches(ctx context.Context, core State, count int, add func(b *Batch, n int) error) error {
	b := &Batch{r: r, core: core}
	var err error
	for n := 0; n < count && err == nil; n++ {
		if err = ctx.Err(); err == nil {
			err = add(b, n)
		}
	}
	if flushErr := b.Flush(ctx); flushErr != nil {
		return flushErr
	}
	return err
}

// Add queues a command that changes t, and commits the batch if it is full. done, unless it is nil, gets the result when
// the command has been committed. Errors are as for Request.Propose.
func (b *Batch) Add(ctx context.Context, t *JobTarget, e state.Envelope, done func(*state.Result)) error {
	if e.RequestID == (state.RequestID{}) {
		e.RequestID = b.r.newID()
	}
	if err := b.r.admitGrowth(b.core, &e, nil); err != nil {
		if refusal, ok := errors.AsType[*api.Error](err); ok && (len(b.queue) > 0 || b.r.Index != 0) {
			extended := *refusal
			extended.Text += "; job " + t.Name + " and later ones were not changed"
			return &extended
		}
		return err
	}
	now := b.core.Now()
	if len(b.queue) == 0 {
		b.since = now
	}
	b.queue = append(b.queue, e)
	b.callbacks = append(b.callbacks, done)
	b.records += max(len(t.Records), 1)
	b.bytes += len(e.Body) + len(e.AuditText)
	if b.records >= maxBatchRecords || b.bytes >= maxBatchBytes || now-b.since >= maxBatchDelay {
		return b.Flush(ctx)
	}
	return nil
}

// Flush commits the queued commands.
func (b *Batch) Flush(ctx context.Context) error {
	queue, callbacks := b.queue, b.callbacks
	*b = Batch{r: b.r, core: b.core}
	if len(queue) == 0 {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	results := []state.Result{{Code: state.Incomplete}} // a single command takes the path of any other request
	if len(queue) > 1 {
		all, index, err := b.core.ProposeAll(ctx, queue)
		b.r.noteCommit(index, all...)
		if err != nil {
			return commitError(err)
		}
		results = all
	}
	for i, e := range queue {
		result, err := b.r.complete(ctx, b.core, results[i], e)
		if err != nil {
			return err
		}
		if callbacks[i] != nil {
			callbacks[i](&result)
		}
	}
	return nil
}
