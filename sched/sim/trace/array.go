package trace

import (
	"strconv"
	"strings"

	"muster/internal/taskset"
	"muster/job"
)

// mergeArrayTask adds j to its array in w, creating the array for the first task. It returns false
// if j must be added as a separate job.
func mergeArrayTask(w *Workload, arrays map[string]int, r *Row, j *Job) bool {
	array, index, ok := strings.Cut(r.Text("JobID"), "_")
	n, err := strconv.ParseUint(index, 10, 31)
	if !ok || err != nil {
		return false
	}
	// The key covers the whole request, so tasks that were modified or requeued form a separate
	// array.
	key := strings.Join([]string{array, r.Text("Submit"), r.Text("Partition"), r.Text("QOS"), strconv.FormatInt(j.Limit, 10),
		strconv.Itoa(j.Procs), r.firstValue("ReqNodes", "NNodes", "AllocNodes"), r.firstValue("ReqTRES", "AllocTRES"), r.firstValue("Constraints")}, "|")
	at, found := arrays[key]
	if found && w.Jobs[at].Array.Tasks.Has(int(n)) {
		return false
	}
	if !found {
		at = len(w.Jobs)
		arrays[key] = at
		j.Array = &Array{Tasks: new(taskset.Set), Runs: map[uint32]int64{}}
		w.Jobs = append(w.Jobs, *j)
	}
	first := &w.Jobs[at]
	first.Run = max(first.Run, j.Run)
	first.Array.add(uint32(n), j.Run)
	return true
}

// add adds a task with the given run time in seconds.
func (a *Array) add(index uint32, run int64) {
	a.Tasks = taskset.Union(a.Tasks, taskset.Of(int(index)))
	a.Runs[index] = run
	a.Bounds = job.ArrayBounds{Count: uint32(a.Tasks.Len()), Min: uint32(a.Tasks.Next(0)), Max: uint32(a.Tasks.Max()), Step: 1}
}
