package job

import "slices"

// DependKind is the type of a job dependency (sbatch(1), --dependency).
type DependKind uint8

// Dependency types.
const (
	DependAfter DependKind = iota + 1
	DependAfterAny
	DependAfterOK
	DependAfterNotOK
	DependAfterCorr
	DependSingleton
	DependAfterBurstBuffer
)

// DependState records whether a dependency has been fulfilled.
type DependState uint8

// Dependency states. A failed dependency stays failed, regardless of what later happens to the job
// it refers to.
const (
	DependUnfulfilled DependState = iota
	DependFulfilled
	DependFailed
)

// Dependency is a condition on another job that must be met before a job may start.
type Dependency struct {
	Kind  DependKind  `wire:"1"`
	On    ID          `wire:"2"` // job depended on; 0 for DependSingleton
	Task  uint32      `wire:"3"` // array task index; NoTask means the whole job or array
	Delay Minutes     `wire:"4"` // the +time of after:job_id+time
	State DependState `wire:"5"`
	Due   Time        `wire:"6"` // when Delay expires; 0 until the delay has begun
}

// UnfulfilledDeps returns the dependencies that job listings show: those that are not fulfilled.
// If AnyDep is set and one dependency is fulfilled, it returns nil.
func (j *Job) UnfulfilledDeps() []Dependency {
	var open []Dependency
	for _, d := range j.Deps {
		switch {
		case d.State != DependFulfilled:
			open = append(open, d)
		case j.AnyDep:
			return nil
		}
	}
	return open
}

// MaxAfter bounds Job.After, which every task of an array repeats.
const MaxAfter = 32

// DependedOn returns the value of After for a job that starts.
func (j *Job) DependedOn() []ID {
	if len(j.Deps) == 0 {
		return j.After // from an earlier attempt
	}
	var ids []ID
	for i := 0; i < len(j.Deps) && len(ids) < MaxAfter; i++ {
		if on := j.Deps[i].On; on != 0 && !slices.Contains(ids, on) {
			ids = append(ids, on)
		}
	}
	return ids
}
