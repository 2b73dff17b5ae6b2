package job

import (
	"slices"
	"sort"

	"muster/internal/bitset"
)

// StepPart is the part of a job's share of one node that a step holds.
type StepPart struct {
	CPUs     uint32      `wire:"1"`
	Tasks    uint32      `wire:"2"`
	MemoryMB uint64      `wire:"3"`
	GRES     []GRESShare `wire:"4"`
	Cores    *bitset.Set `wire:"5"` // subset of the share's cores; nil if no specific cores are held
}

// StepTRES holds a step's resource requests in the form that scontrol show step prints them, such
// as "gres/gpu:2". A field is empty if there was no such request.
type StepTRES struct {
	CPUsPerTRES   string `wire:"1"`
	MemoryPerTRES string `wire:"2"`
	Bind          string `wire:"3"`
	PerStep       string `wire:"4"`
	PerNode       string `wire:"5"`
	PerSocket     string `wire:"6"`
	PerTask       string `wire:"7"`
}

// EarlyExit describes the first task of a step that exited with status 0.
type EarlyExit struct {
	Task uint32 `wire:"1"`
	// Seconds is how long the step ran on without it.
	Seconds uint32 `wire:"2"`
}

// MinEarlyExitSeconds is the least EarlyExit.Seconds that is recorded.
const MinEarlyExitSeconds = 20

// WaitingStep is an srun that waits for resources which other steps of its job hold. Host and PID identify it.
type WaitingStep struct {
	Host  string `wire:"1"`
	PID   uint32 `wire:"2"`
	Name  string `wire:"3"`
	Tasks uint32 `wire:"4"`
	Since Time   `wire:"5"`
	// Resource is "CPUs", "memory" or the name of a GRES, which it lacked on Node when it was listed.
	Resource string `wire:"6"`
	Node     NodeID `wire:"7"`
}

// MaxWaitingSteps bounds Attempt.WaitingSteps.
const MaxWaitingSteps = 64

// Bounded returns w with printable text of bounded size.
func (w WaitingStep) Bounded() WaitingStep {
	w.Host = boundedText(w.Host, maxNameBytes)
	w.Name = boundedText(w.Name, maxNameBytes)
	w.Resource = boundedText(w.Resource, maxNameBytes)
	return w
}

// WaitingStepIndex returns the index in j.Attempt.WaitingSteps of the srun with a host and process ID, or -1.
func (j *Job) WaitingStepIndex(host string, pid uint32) int {
	return slices.IndexFunc(j.Attempt.WaitingSteps, func(w WaitingStep) bool { return w.PID == pid && w.Host == boundedText(host, maxNameBytes) })
}

// CurrentWaitingSteps returns the steps that wait now. An srun that dies during a failover stays in Attempt.WaitingSteps,
// but none can be waiting for other steps while there are none.
func (j *Job) CurrentWaitingSteps() []WaitingStep {
	if !j.State.IsActive() || !slices.ContainsFunc(j.Attempt.Steps, func(s Step) bool { return s.IsActive() }) {
		return nil
	}
	return j.Attempt.WaitingSteps
}

// RequestedTRES returns the step's resource requests.
func (s *Step) RequestedTRES() StepTRES {
	if s.TRES == nil {
		return StepTRES{}
	}
	return *s.TRES
}

// OOMSignal is the signal number in Slurm's exit code for a job, step or task that ran out of
// memory (0:125).
const OOMSignal = 125

// IsActive reports whether the step has started and not ended.
func (s *Step) IsActive() bool { return s.State.IsActive() }

// FindStep returns the step with the given ID, or nil. The record of a running job holds only the
// steps that have not ended.
func (j *Job) FindStep(id StepID) *Step {
	if at := j.StepIndex(id); at >= 0 {
		return &j.Attempt.Steps[at]
	}
	return nil
}

// StepIndex returns the index of a step in j.Attempt.Steps, or -1. The steps of a running job are
// sorted by ID, so it tries a binary search first.
func (j *Job) StepIndex(id StepID) int {
	steps := j.Attempt.Steps
	at := sort.Search(len(steps), func(i int) bool { return steps[i].ID >= id })
	if at < len(steps) && steps[at].ID == id {
		return at
	}
	for i := range steps {
		if steps[i].ID == id {
			return i
		}
	}
	return -1
}

// InGraceTime reports whether the job has been preempted or has reached a usage limit, but is still running out its grace time.
// It may still create steps, for example to write a checkpoint.
func (j *Job) InGraceTime() bool {
	return j.State.IsActive() && j.Attempt.Cancel != nil && j.Attempt.Cancel.Grace > 0
}

// StepCapacity is the part of a job's share of one node that no running step holds.
type StepCapacity struct {
	Share    *Share
	CPUs     uint32
	MemoryMB uint64
	Devices  map[string]*bitset.Set // free device indices by GRES name
	Cores    *bitset.Set
}

// FreeStepCapacity returns the resources available to a new step on each of the given nodes, or on
// all of the job's nodes if only is nil. Steps started with --overlap consume no capacity.
func (j *Job) FreeStepCapacity(only map[NodeID]bool) map[NodeID]*StepCapacity {
	capacities := map[NodeID]*StepCapacity{}
	for i := range j.Alloc.Nodes {
		if share := &j.Alloc.Nodes[i]; only == nil || only[share.Node] {
			capacities[share.Node] = newStepCapacity(share)
		}
	}
	for k := range j.Attempt.Steps {
		s := &j.Attempt.Steps[k]
		if !s.IsActive() || s.Overlap {
			continue
		}
		for n := range min(len(s.Parts), len(s.Nodes)) {
			if capacity := capacities[s.Nodes[n]]; capacity != nil {
				capacity.subtract(&s.Parts[n])
			}
		}
	}
	return capacities
}

// newStepCapacity returns the capacity of a share on which no step runs.
func newStepCapacity(share *Share) *StepCapacity {
	capacity := &StepCapacity{Share: share, CPUs: share.CPUs, MemoryMB: share.MemoryMB, Devices: map[string]*bitset.Set{}, Cores: &bitset.Set{}}
	capacity.Cores.Union(share.Cores)
	for _, d := range share.GRES {
		if d.Index == nil {
			continue
		}
		if capacity.Devices[d.Name] == nil {
			capacity.Devices[d.Name] = bitset.Of()
		}
		capacity.Devices[d.Name].Union(d.Index)
	}
	return capacity
}

// subtract removes the resources held by a step from the capacity.
func (c *StepCapacity) subtract(p *StepPart) {
	c.CPUs -= min(c.CPUs, p.CPUs)
	c.MemoryMB -= min(c.MemoryMB, p.MemoryMB)
	c.Cores.Subtract(p.Cores)
	for _, d := range p.GRES {
		if free := c.Devices[d.Name]; free != nil && d.Index != nil {
			free.Subtract(d.Index)
		}
	}
}
