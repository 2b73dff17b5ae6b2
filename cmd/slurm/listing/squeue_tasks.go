package listing

import (
	"bytes"
	"container/heap"
	"sort"

	"muster/api"
	"muster/internal/taskset"
)

// taskRun stands for the lines of an array's pending tasks, which may be a million. They differ only in their index, so
// every order lists them by rising or by falling index, and they can be formatted as they are printed.
type taskRun struct {
	record    api.JobRecord // of the task whose line is next
	key       []byte        // of record
	tasks     *taskset.Set
	isFalling bool
	appendKey func(dst []byte, task *api.JobRecord) []byte
}

// newTaskRun returns the run of tasks, which must not be empty. record is that of any of them.
func newTaskRun(record api.JobRecord, tasks *taskset.Set, appendKey func([]byte, *api.JobRecord) []byte) *taskRun {
	r := &taskRun{record: record, tasks: tasks, appendKey: appendKey}
	r.moveTo(tasks.Max())
	highest := bytes.Clone(r.key)
	r.moveTo(tasks.Next(0))
	r.isFalling = bytes.Compare(highest, r.key) < 0
	if r.isFalling {
		r.moveTo(tasks.Max())
	}
	return r
}

func (r *taskRun) moveTo(task int) {
	r.record.Array.Task = uint32(task)
	r.key = r.appendKey(r.key[:0], &r.record)
}

// following returns the task after the current one, or -1 if there is none.
func (r *taskRun) following() int {
	current := int(r.record.Array.Task)
	if !r.isFalling {
		return r.tasks.Next(current + 1)
	}
	return sort.Search(current, func(i int) bool { return r.tasks.Next(i) >= current }) - 1
}

// taskRuns is a heap of runs, with the lowest key first.
type taskRuns []*taskRun

// advance moves past the line with the lowest key.
func (h *taskRuns) advance() {
	run := (*h)[0]
	if task := run.following(); task >= 0 {
		run.moveTo(task)
		heap.Fix(h, 0)
	} else {
		heap.Pop(h)
	}
}

// Len implements heap.Interface.
func (h *taskRuns) Len() int { return len(*h) }

// Less implements heap.Interface.
func (h *taskRuns) Less(i, j int) bool { return bytes.Compare((*h)[i].key, (*h)[j].key) < 0 }

// Swap implements heap.Interface.
func (h *taskRuns) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }

// Push implements heap.Interface.
func (h *taskRuns) Push(run any) { *h = append(*h, run.(*taskRun)) }

// Pop implements heap.Interface.
func (h *taskRuns) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
