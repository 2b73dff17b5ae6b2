package state

import (
	"iter"

	"muster/internal/wire"
	"muster/job"
)

const (
	// ordinaryAuditBytes is the length up to which the command line of an audit record is not excess.
	ordinaryAuditBytes = 256
	// cronRunsPerDay is how often a crontab entry can run in a day.
	cronRunsPerDay = 24 * 60
)

// Growth describes what a command commits the controllers to write to their ledgers, now or later.
type Growth struct {
	// AddsJobs is set if the command adds job records or makes ended jobs pending again.
	AddsJobs bool
	// Excess is by how many bytes the resulting job, step and audit records exceed ordinary ones.
	Excess int
}

// Growth estimates the effect of the command in e, assuming that it succeeds. Jobs count in full when
// they are submitted, so ending them has no excess. It returns an error if e cannot be decoded.
func (s *Snapshot) Growth(e *Envelope) (Growth, error) {
	command, err := e.Decode()
	if err != nil {
		return Growth{}, err
	}
	var g Growth
	switch c := command.(type) {
	case *Submit:
		g = newJobsGrowth(c.Jobs, 1)
	case *SetCrontab:
		g = newJobsGrowth(c.Jobs, cronRunsPerDay)
	case *ChangeService:
		g.AddsJobs = c.Template != nil // each replica is charged when it is submitted
	case *Update:
		g = s.updateGrowth(c)
	case *Requeue:
		g = s.requeueGrowth(c)
	case *StepCreate:
		c.Step.Nodes = nil // these grow with the allocation, which the scheduler bounds
		c.Step.Parts = nil
		g.Excess = max(wire.Size(&c.Step)-OrdinaryJobBytes, 0)
	case *Terminate:
		for j, tasks := range s.selected(c.Targets) {
			g.AddsJobs = g.AddsJobs || tasks < taskCount(j)
		}
		return g, nil // canceling whole jobs must always work, whatever the command line
	}
	g.Excess += max(len(e.AuditText)-ordinaryAuditBytes, 0)
	return g, nil
}

func newJobsGrowth(jobs []NewJob, runs int) Growth {
	g := Growth{AddsJobs: len(jobs) > 0}
	for i := range jobs {
		n := &jobs[i]
		g.Excess += runs * max(n.Tasks.Len(), 1) * ExcessBytes(&n.Request, n.Deps)
	}
	return g
}

func (s *Snapshot) updateGrowth(c *Update) Growth {
	var g Growth
	sizes := requestSizes{}
	for j, tasks := range s.selected(append([]Target{c.Target}, c.MoreTargets...)) {
		g.AddsJobs = g.AddsJobs || tasks < taskCount(j)
		if c.Request == nil && c.Deps == nil && len(c.KeepNodes) == 0 {
			continue
		}
		size := sizes.of(j.Request)
		before := excessOf(size, j.Deps)
		if c.Request != nil {
			size = sizes.of(c.Request)
		}
		deps := j.Deps
		if c.Deps != nil {
			deps = c.Deps.List
		}
		g.Excess += tasks * max(excessOf(size, deps)-before, 0)
		if len(c.KeepNodes) > 0 {
			g.Excess += before
		}
	}
	return g
}

func (s *Snapshot) requeueGrowth(c *Requeue) Growth {
	var g Growth
	sizes := requestSizes{}
	for j, tasks := range s.selected(c.Targets) {
		g.AddsJobs = g.AddsJobs || j.State.HasEnded() || tasks < taskCount(j)
		if j.State != job.Pending {
			g.Excess += tasks * excessOf(sizes.of(j.Request), j.Deps)
		}
	}
	return g
}

// selected yields the records that targets select, each with the number of its selected tasks.
func (s *Snapshot) selected(targets []Target) iter.Seq2[*job.Job, int] {
	return func(yield func(*job.Job, int) bool) {
		for _, t := range targets {
			for _, id := range s.targetIDs(t) {
				j := s.Job(id)
				tasks := taskCount(j)
				if t.Tasks != nil && j.IsArrayMeta() && j.State == job.Pending {
					tasks = j.Array.Pending.Intersect(t.Tasks).Len()
				}
				if !yield(j, tasks) {
					return
				}
			}
		}
	}
}

// taskCount returns the number of jobs that a record stands for.
func taskCount(j *job.Job) int { return max(j.Array.Pending.Len(), 1) }

// requestSizes caches the encoded lengths of requests, which many records share.
type requestSizes map[*job.Request]int

func (sizes requestSizes) of(req *job.Request) int {
	size, ok := sizes[req]
	if !ok {
		size = len(wire.Encode(nil, req))
		sizes[req] = size
	}
	return size
}
