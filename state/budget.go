package state

import (
	"fmt"

	"muster/internal/taskset"
	"muster/internal/wire"
	"muster/job"
)

// Limits on arrays and dependencies; see docs/reference/limits.md.
const (
	// maxArrayGroups bounds the meta records of one array, which are searched linearly.
	maxArrayGroups = 4096
	// maxTaskSetBytes bounds the total size of the task sets larger than smallTaskSetBytes.
	maxTaskSetBytes   = 16 << 20
	smallTaskSetBytes = 256
	// maxCorrDependencies bounds the aftercorr dependencies of an array. Each can double the number
	// of its records.
	maxCorrDependencies = 8
	// MaxSubmitDependencies bounds the dependencies of all jobs in one submission or crontab.
	MaxSubmitDependencies = 16_384
	// MaxExcessBytes bounds the sum of ExcessBytes over the tasks of an array, and over the jobs
	// that one request updates.
	MaxExcessBytes = 128 << 20
	// OrdinaryJobBytes is the size up to which a job's options do not count toward MaxExcessBytes.
	OrdinaryJobBytes = 8 << 10
	// dependencyBytes is the memory of one dependency and its index entries.
	dependencyBytes = 64
)

// budgetKey identifies a sender with its own work budget. Commands without a request ID come from
// the daemons.
type budgetKey struct {
	daemon bool
	uid    uint32
}

// checkRoom returns why the job table cannot grow by the given number of records and bytes of
// large task sets, or "" if it can. The limits are multiplied by scale.
func (s *Snapshot) checkRoom(records, setBytes, scale int) string {
	maxJobs := int(s.cluster.Limits.MaxJobs)
	switch {
	case maxJobs > 0 && records > 0 && s.JobCount()+records > scale*maxJobs:
		return fmt.Sprintf("the cluster holds at most %d job records in memory (limits.max_jobs)", maxJobs)
	case setBytes > 0 && s.taskSetBytes+setBytes > scale*maxTaskSetBytes:
		return fmt.Sprintf("the irregular index lists of all job arrays may take at most %d MiB", maxTaskSetBytes>>20)
	}
	return ""
}

// checkSplit returns why the given tasks, all of which are in meta record r, cannot be split off,
// or "" if they can. The limits are multiplied by scale.
func (m *Machine) checkSplit(r *jobRow, tasks *taskset.Set, scale int) string {
	all := r.Array.Pending
	if tasks.Len() == all.Len() {
		return ""
	}
	if tasks.Len() > 1 && int(m.work.ArrayCounts(r.Array.JobID).Groups) >= scale*maxArrayGroups {
		return fmt.Sprintf("a job array can be divided into at most %d groups of tasks", maxArrayGroups)
	}
	m.charge((all.Bytes() + tasks.Bytes()) / bytesPerWork)
	growth := largeSetBytes(tasks) + largeSetBytes(all.Without(tasks)) - largeSetBytes(all)
	return m.work.checkRoom(1, growth, scale)
}

// ExcessBytes returns by how much the options and dependencies of a job exceed OrdinaryJobBytes.
// Every task of an array repeats them in its accounting record.
func ExcessBytes(req *job.Request, deps []job.Dependency) int {
	return excessOf(len(wire.Encode(nil, req)), deps)
}

func excessOf(requestBytes int, deps []job.Dependency) int {
	return max(requestBytes+dependencyBytes*len(deps)-OrdinaryJobBytes, 0)
}

// checkArrayCost returns why an array of the given number of tasks may not have this request and
// these dependencies, or "" if it may.
func checkArrayCost(tasks int, req *job.Request, deps []job.Dependency) string {
	corr := 0
	for i := range deps {
		if deps[i].Kind == job.DependAfterCorr {
			corr++
		}
	}
	if corr > maxCorrDependencies {
		return fmt.Sprintf("a job array may have at most %d aftercorr dependencies", maxCorrDependencies)
	}
	if excess := ExcessBytes(req, deps); excess*tasks > MaxExcessBytes {
		return fmt.Sprintf("the options and dependencies of the job take %d bytes, and the limit for an array of %d tasks is %d; shorten them or submit smaller arrays",
			OrdinaryJobBytes+excess, tasks, OrdinaryJobBytes+MaxExcessBytes/tasks)
	}
	return ""
}

// CheckSubmitCost returns a result with code TooLarge if the new jobs exceed a limit on arrays or
// dependencies or do not fit into the job table, and the zero Result otherwise.
func (s *Snapshot) CheckSubmitCost(jobs []NewJob) Result {
	deps, setBytes := 0, 0
	for i := range jobs {
		n := &jobs[i]
		deps += len(n.Deps)
		if n.Tasks == nil {
			continue
		}
		setBytes += largeSetBytes(n.Tasks)
		if reason := checkArrayCost(n.Tasks.Len(), &n.Request, n.Deps); reason != "" {
			return Result{Code: TooLarge, Text: reason}
		}
	}
	if deps > MaxSubmitDependencies {
		return Result{Code: TooLarge, Text: fmt.Sprintf("the jobs of one request may have at most %d dependencies in total", MaxSubmitDependencies)}
	}
	if reason := s.checkRoom(len(jobs), setBytes, 1); reason != "" {
		return Result{Code: TooLarge, Text: reason + "; wait for jobs to finish"}
	}
	return Result{}
}
