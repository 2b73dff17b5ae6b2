package query

import (
	"cmp"
	"context"
	"slices"

	"muster/ctld/service"
	"muster/job"
)

// Limits on the ledger records of one response that are held in memory in full. For the rest only
// the sort key and record number are kept and the record is read again when it is sent, because a
// response may be larger than the controller's memory.
const (
	maxFullRecords = 20_000
	maxFullBytes   = 32 << 20
	maxReread      = 1024 // records read again at a time, also limited by maxFullBytes
)

// hit is one job of a sacct response, with its sort key.
type hit struct {
	job                *job.Job // nil if it must be read from the ledger again
	number             uint64   // ledger record number
	submit             int64    // Unix seconds
	id, array          job.ID
	task, attempt      uint32
	size               uint32 // approximate bytes of a ledger record
	imported, resizing bool
}

func newHit(number uint64, j *job.Job) hit {
	return hit{number: number, submit: j.Times.Submit.Unix(), id: j.ID, array: j.Array.JobID, task: j.Array.Task, attempt: j.Attempt.Number,
		imported: j.Imported, resizing: j.Flags&job.Resizing != 0}
}

// compare orders hits as sacct does: by submit second, array ID, task, job ID and attempt. An
// array's pending remainder sorts after its tasks.
func (x hit) compare(y hit) int {
	return cmp.Or(cmp.Compare(x.submit, y.submit), cmp.Compare(x.array, y.array), cmp.Compare(x.task, y.task), cmp.Compare(x.id, y.id),
		cmp.Compare(x.attempt, y.attempt))
}

// nextBatch returns the leading hits whose records may be in memory together, at least one.
func nextBatch(hits []hit) []hit {
	n, size := 0, 0
	for ; n < min(len(hits), maxReread) && size < maxFullBytes; n++ {
		size += int(hits[n].size)
	}
	return hits[:n]
}

// each calls f for the collected jobs in order, rereading those that were not kept in full.
func (a *sacctQuery) each(ctx context.Context, ledger service.Ledger, f func(*job.Job) error) error {
	for rest := a.found; len(rest) > 0; {
		part := nextBatch(rest)
		rest = rest[len(part):]
		var numbers []uint64
		for i := range part {
			if part[i].job == nil {
				numbers = append(numbers, part[i].number)
			}
		}
		slices.Sort(numbers)
		reread := make(map[uint64]*job.Job, len(numbers))
		if len(numbers) > 0 {
			if err := ledger.JobsByNumber(ctx, numbers, func(n uint64, j *job.Job) bool {
				reread[n] = afterResize(j)
				return true
			}); err != nil {
				return err
			}
		}
		for i := range part {
			j := cmp.Or(part[i].job, reread[part[i].number])
			if j == nil {
				continue // deleted from the ledger in the meantime
			}
			if err := f(j); err != nil {
				return err
			}
		}
	}
	return nil
}
