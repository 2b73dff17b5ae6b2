// Package sim simulates a cluster in virtual time. It runs the real state machine and scheduler,
// and simulates only the nodes and their jobs.
//
// Tasks converts a trace.Workload into submissions, Run executes a Setup deterministically, and
// the Result lists every attempt for measurement or plotting. Live starts a simulation from a
// snapshot of a real cluster.
package sim

import (
	"fmt"

	"muster/accounting"
	"muster/conf/settings"
	"muster/job"
	"muster/sched"
	"muster/sched/cyclelog"
	"muster/sched/sim/measure"
	"muster/state"
)

// Task is one submission of a workload: a job or a job array.
type Task struct {
	At   job.Time            // submit time
	Run  job.Time            // run time in milliseconds, unless the time limit is shorter
	Runs map[uint32]job.Time // run times of array tasks by index; nil means Run
	// Nodes is the size at which an elastic job takes that time; 0 means its maximum. Its speed is
	// proportional to its nodes.
	Nodes uint32
	// ID identifies the task in the dependencies of later tasks, and may be 0 if there are none.
	// Dependencies in New refer to these IDs, not to job IDs.
	ID job.ID
	// New holds exactly one job or array. It is a slice so that it can be passed to the state
	// without copying. Job records point into it and identical tasks may share it, so it must not
	// be modified.
	New []state.NewJob
}

// Setup holds all inputs of a simulation.
type Setup struct {
	Cluster settings.Cluster
	Tasks   []Task // sorted by At
	// Accounts are applied to the accounts, users and QOS before the first submission.
	Accounts []accounting.Change
	Budget   sched.Budget
	Record   *cyclelog.Log // if not nil, cycles are recorded here
	// Live, if not nil, is the state to start from instead of an empty cluster. Cluster is then
	// applied as a new configuration, unless it has no nodes.
	Live           *Live
	RuntimePercent int // percentage of its time limit that a job from Live runs
	// LikelySample is the maximum number of Tasks, evenly spaced, for which a likely start is
	// computed. Each costs about one scheduling cycle.
	LikelySample int
	// Checkpoints lets a requeued job continue where it stopped. Otherwise it starts over.
	Checkpoints bool
	// RestartCost is how long a job holds its nodes without progress after each requeue or resize, in
	// milliseconds.
	RestartCost job.Time
}

// Span describes one finished attempt of a job, or its time at one size if the job is elastic.
type Span struct {
	Job           job.ID
	ArrayJob      job.ID // ID of the job's array, or of the job itself
	Task          int    // index in Setup.Tasks; -1 for a job from Setup.Live
	Index         uint32 // array index, or job.NoTask
	Submit        job.Time
	Start, End    job.Time
	Pauses        []Pause // suspensions, during which it keeps its GPUs but not its CPUs
	CPUs          uint32
	GPUs          uint64
	Nodes         []job.NodeID
	Shares        []Resources // what it holds of each of Nodes
	User, Account string
	Partition     string
	Final         bool     // true for the job's last span
	Resized       bool     // the job continues in its next span, without a requeue
	Earlier       job.Time // how long before Start the job left the queue; 0 unless it has been resized
	Restarting    job.Time // the part of Setup.RestartCost that it has paid
	State         job.State
	Told          Estimates // start times that it was given while pending
}

// Resources is an amount of CPUs and GPUs.
type Resources struct{ CPUs, GPUs uint32 }

// Node is a node of the simulated cluster.
type Node struct {
	ID   job.NodeID
	Name string
	Size Resources
}

// Result is the outcome of a simulation.
type Result struct {
	Spans     []Span        // sorted by end time
	Unstarted int           // jobs and array tasks that never ran
	Stranded  []StrandedJob // records that are still pending at the end; only with Setup.Live
	Nodes     []Node
	Cycles    int    // scheduling cycles
	Refused   int    // starts and resizes that the state rejected
	Delays    int    // promises that were postponed
	CPUs      uint64 // CPUs in the cluster
	GPUs      uint64 // GPUs in the cluster
	Steps     int    // scheduler steps, summed over all cycles
	Hash      state.Hash
}

// Summary returns scheduling metrics over each job's final attempt.
func (r *Result) Summary() measure.Summary { return measure.Summarize(r.Outcomes()) }

// Outcomes returns each job's final attempt, with times in whole seconds.
func (r *Result) Outcomes() []measure.Outcome {
	list := make([]measure.Outcome, 0, len(r.Spans))
	for i := range r.Spans {
		if s := &r.Spans[i]; s.Final {
			list = append(list, measure.Outcome{Submit: int64(s.Submit) / 1000, Start: int64(s.Start-s.Earlier) / 1000, End: int64(s.End) / 1000, Procs: int64(s.CPUs),
				Suspended: int64(s.Suspended()) / 1000})
		}
	}
	return list
}

// MedianUserWait returns the median of the users' mean waits, in seconds, or 0 if no job has run. Unlike the mean over
// all jobs, it is not dominated by the few users who submit most of them.
func (r *Result) MedianUserWait() float64 {
	waits, jobs := map[string]job.Time{}, map[string]int{}
	for i := range r.Spans {
		if s := &r.Spans[i]; s.Final {
			waits[s.User] += s.Start - s.Earlier - s.Submit
			jobs[s.User]++
		}
	}
	var means []float64
	for user, sum := range waits { // order does not matter: Median sorts
		means = append(means, float64(sum)/1000/float64(jobs[user]))
	}
	return measure.Median(means)
}

// GPUUtilization returns the fraction of GPU time allocated to jobs between the first submission
// and the last completion.
func (r *Result) GPUUtilization() float64 {
	var held, first, last job.Time
	for i := range r.Spans {
		s := &r.Spans[i]
		held += (s.End - s.Start) * job.Time(s.GPUs)
		if i == 0 || s.Submit < first {
			first = s.Submit
		}
		last = max(last, s.End)
	}
	if r.GPUs == 0 || last <= first {
		return 0
	}
	return float64(held) / (float64(r.GPUs) * float64(last-first))
}

// Run simulates a workload until no events remain. It is deterministic. It fails if the state
// rejects the cluster or a submission; a job that can never start is not an error.
func Run(s *Setup) (*Result, error) {
	p, err := newSimulation(s)
	if err != nil {
		return nil, fmt.Errorf("simulation: %w", err)
	}
	for p.advance() {
		if err := p.step(); err != nil {
			return nil, fmt.Errorf("simulation at %d ms: %w", p.now, err)
		}
	}
	return p.finish(), nil
}

// stepsPerCycle is the work budget of one scheduling cycle, the same as in a controller.
const stepsPerCycle = 2_000_000

// Budget returns the budget that a controller gives each scheduling cycle.
func Budget() sched.Budget {
	return sched.Budget{Steps: stepsPerCycle, Planned: state.MaxPromises}
}

// FirstSubmit returns the earliest submit time of all attempts, or 0 if there are none.
func (r *Result) FirstSubmit() job.Time {
	first := job.Time(0)
	for i := range r.Spans {
		if t := r.Spans[i].Submit; first == 0 || t < first {
			first = t
		}
	}
	return first
}
