package query

import (
	"cmp"
	"context"
	"slices"

	"muster/ctld/service"
	"muster/job"
)

// mostWhole is how many jobs of one answer are kept whole until they are sent. Of a longer
// answer only the order and the numbers of the records are kept, and these are read again: an answer may
// be longer than the controller has memory.
const mostWhole = 20_000

// hit is a job of an answer.
type hit struct {
	job                *job.Job // nil: it is read again
	number             uint64   // of its record
	submit             int64    // seconds since the epoch
	id, array          job.ID
	task, attempt      uint32
	imported, resizing bool
}

func hitOf(number uint64, j *job.Job) hit {
	return hit{number: number, submit: j.Times.Submit.Unix(), id: j.ID, array: j.Array.JobID, task: j.Array.Task, attempt: j.Attempt,
		imported: j.Imported, resizing: j.Flags&job.Resizing != 0}
}

// compare gives sacct's order: by the second of submission, then the array's id, the task,
// and the id. What still waits of an array comes behind its tasks.
func (x hit) compare(y hit) int {
	return cmp.Or(cmp.Compare(x.submit, y.submit), cmp.Compare(x.array, y.array), cmp.Compare(x.task, y.task), cmp.Compare(x.id, y.id),
		cmp.Compare(x.attempt, y.attempt))
}

// each calls f with the jobs that were found, in order.
func (a *acct) each(ctx context.Context, ledger service.Ledger, f func(*job.Job) error) error {
	for part := range slices.Chunk(a.found, 1024) {
		var numbers []uint64
		for i := range part {
			if part[i].job == nil {
				numbers = append(numbers, part[i].number)
			}
		}
		slices.Sort(numbers)
		again := make(map[uint64]*job.Job, len(numbers))
		if len(numbers) > 0 {
			if err := ledger.Numbered(ctx, numbers, func(n uint64, j *job.Job) bool {
				again[n] = presentSize(j)
				return true
			}); err != nil {
				return err
			}
		}
		for i := range part {
			j := cmp.Or(part[i].job, again[part[i].number])
			if j == nil {
				continue // it was deleted meanwhile
			}
			if err := f(j); err != nil {
				return err
			}
		}
	}
	return nil
}
