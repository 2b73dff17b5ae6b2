package sim

import (
	"cmp"
	"slices"

	"muster/job"
)

// dependencyTargets returns a map with a key for each Task.ID that another task depends on. The
// values are 0 until the task is submitted.
func dependencyTargets(list []Task) map[job.ID]job.ID {
	ids := map[job.ID]job.ID{}
	for i := range list {
		for _, d := range list[i].New[0].Deps {
			if d.On != 0 {
				ids[d.On] = 0
			}
		}
	}
	return ids
}

// isDependencyTarget reports whether any task depends on the given Task.ID. Such jobs are not
// purged, because the state needs their final status.
func (s *simulation) isDependencyTarget(id job.ID) bool {
	_, ok := s.ids[id]
	return ok
}

// resolveDeps returns a copy of deps with Task.IDs replaced by job IDs.
func (s *simulation) resolveDeps(deps []job.Dependency) []job.Dependency {
	deps = slices.Clone(deps)
	for i := range deps {
		if deps[i].On != 0 {
			deps[i].On = s.ids[deps[i].On]
		}
	}
	return deps
}

// taskIndex returns the index in Tasks of the submission that created j, or -1 if j predates the
// run. An array task resolves to its array.
func (s *simulation) taskIndex(j *job.Job) int {
	return s.taskIndexes.get(cmp.Or(j.Array.JobID, j.ID))
}

// jobIndex maps the IDs of submitted jobs to indexes in Tasks. It is a slice because the IDs
// ascend with few gaps.
type jobIndex struct {
	first job.ID
	list  []int32 // indexed by ID minus first; -1 for gaps
}

// set records the index of a job. IDs must be set in ascending order.
func (x *jobIndex) set(id job.ID, index int) {
	if len(x.list) == 0 {
		x.first = id
	}
	for len(x.list) < int(id-x.first) {
		x.list = append(x.list, -1)
	}
	x.list = append(x.list, int32(index))
}

// get returns the index of a job, or -1 if it is unknown.
func (x *jobIndex) get(id job.ID) int {
	if id < x.first || int(id-x.first) >= len(x.list) {
		return -1
	}
	return int(x.list[id-x.first])
}

// runTime returns how long j runs if its time limit does not intervene, in milliseconds. It
// returns false if the job has no known end.
func (s *simulation) runTime(j *job.Job) (job.Time, bool) {
	index := s.taskIndex(j)
	if index < 0 {
		return s.runTimeFromLimit(j)
	}
	t := &s.Tasks[index]
	if run, ok := t.Runs[j.Array.Task]; ok {
		return run, true
	}
	return t.Run, true
}
