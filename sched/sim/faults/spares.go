package faults

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"muster/health"
	"muster/job"
)

// Training describes a job that runs for the whole trace and resumes from its last checkpoint after
// each interruption.
type Training struct {
	Nodes              int      // without spares
	CheckpointInterval job.Time // work between two checkpoints; must be positive
	CheckpointTime     job.Time // pause to write a checkpoint
	DetectTime         job.Time // from a fault until the node is fenced
	RestartTime        job.Time // from having all nodes until work resumes
	Probation          job.Time // length of a node's probation after it returns
}

// Outcome is the result of one or more replays of a Training. The five times from Productive to
// Waiting add up to the elapsed time.
type Outcome struct {
	Interruptions int // faults of nodes that had a rank in the job
	Covered       int // interruptions at which a spare was free

	Productive    job.Time // work that was kept
	Checkpointing job.Time // writing checkpoints that completed
	Lost          job.Time // from the last complete checkpoint to each fault
	Restarting    job.Time // detecting faults and restarting
	Waiting       job.Time // without enough nodes

	IdleSpares float64 // node-days that spares in service were unused
}

// Elapsed returns the total time of the replays.
func (o *Outcome) Elapsed() job.Time {
	return o.Productive + o.Checkpointing + o.Lost + o.Restarting + o.Waiting
}

// ETTR returns the effective training time ratio: productive time divided by elapsed time.
func (o *Outcome) ETTR() float64 { return float64(o.Productive) / float64(max(1, o.Elapsed())) }

// Train replays the trace against a job that owns a fixed set of nodes, of which the given number are
// spares. A failed node becomes a spare when it is back in service. Each run draws the set at random
// from a cluster of clusterNodes, which must be large enough for the trace and for the set. The draws
// are repeatable, and a run with more spares extends the set of the same run with fewer. Train returns
// the sum over all runs.
func (t *Trace) Train(training Training, clusterNodes, spares, runs int) Outcome {
	var total Outcome
	changes := t.changes()
	for seed := range uint64(runs) {
		nodes := rand.New(rand.NewPCG(seed, 0)).Perm(clusterNodes)
		run := newTrainingRun(training, nodes[:training.Nodes+spares], &total)
		for _, c := range changes {
			run.advance(c.at)
			run.apply(c)
		}
		run.keepWork()
	}
	return total
}

// change is the start or the end of a fault.
type change struct {
	at      job.Time
	node    int
	isStart bool
}

// changes returns the starts and ends of all faults up to the end of the trace, in order of time.
func (t *Trace) changes() []change {
	var list []change
	for _, f := range t.Faults {
		list = append(list, change{at: f.Start, node: f.Node, isStart: true})
		if f.End <= t.End() {
			list = append(list, change{at: f.End, node: f.Node})
		}
	}
	slices.SortStableFunc(list, func(a, b change) int { return cmp.Compare(a.at, b.at) })
	return list
}

// trainingRun is the state of one replay.
type trainingRun struct {
	training   Training
	outcome    *Outcome
	openFaults map[int]int            // has an entry for each node of the set
	spares     []int                  // in service
	health     map[int]*health.Status // of the nodes that have had a fault
	vacancies  int
	now        job.Time
	fencedAt   job.Time // when the latest failed node is fenced
	resumeAt   job.Time // when work resumes or has resumed; valid without vacancies
}

// newTrainingRun returns a run on the given nodes, the spares last, that adds its results to outcome.
func newTrainingRun(training Training, nodes []int, outcome *Outcome) *trainingRun {
	r := &trainingRun{training: training, outcome: outcome, openFaults: map[int]int{}, health: map[int]*health.Status{}, spares: nodes[training.Nodes:]}
	for _, node := range nodes {
		r.openFaults[node] = 0
	}
	return r
}

// advance moves the clock and accounts for the time in which the job does not work.
func (r *trainingRun) advance(to job.Time) {
	if r.vacancies > 0 {
		detecting := max(0, min(to, r.fencedAt)-r.now)
		r.outcome.Restarting += detecting
		r.outcome.Waiting += to - r.now - detecting
	} else {
		r.outcome.Restarting += max(0, min(to, r.resumeAt)-r.now)
	}
	r.outcome.IdleSpares += float64(len(r.spares)) * float64(to-r.now) / float64(Day)
	r.now = to
}

// apply takes a node out of service or returns it. The faults of a node may overlap.
func (r *trainingRun) apply(c change) {
	open, isOwned := r.openFaults[c.node]
	if !isOwned {
		return
	}
	if c.isStart {
		r.openFaults[c.node]++
		if open == 0 {
			r.fail(c.node)
		}
		return
	}
	r.openFaults[c.node]--
	if open == 1 {
		r.health[c.node].ProbationUntil = r.now + r.training.Probation
		r.spares = append(r.spares, c.node)
		r.fillVacancy()
	}
}

func (r *trainingRun) fail(node int) {
	if r.health[node] == nil {
		r.health[node] = &health.Status{}
	}
	r.health[node].Score = r.health[node].Score.WithFault(r.now)
	if at := slices.Index(r.spares, node); at >= 0 {
		r.spares = slices.Delete(r.spares, at, at+1)
		return
	}
	r.outcome.Lost += r.stopWork()
	r.outcome.Interruptions++
	if len(r.spares) > 0 {
		r.outcome.Covered++
	}
	r.vacancies++
	r.fencedAt = r.now + r.training.DetectTime
	r.fillVacancy()
}

// fillVacancy gives the least risky spare the rank of a failed node, if there are both.
func (r *trainingRun) fillVacancy() {
	if r.vacancies == 0 || len(r.spares) == 0 {
		return
	}
	r.sortSpares()
	r.spares = r.spares[1:]
	r.vacancies--
	r.resumeAt = max(r.now, r.fencedAt) + r.training.RestartTime
}

// sortSpares orders the spares as the scheduler does, and otherwise keeps their order.
func (r *trainingRun) sortSpares() {
	slices.SortStableFunc(r.spares, func(a, b int) int { return cmp.Compare(r.health[a].Risk(r.now), r.health[b].Risk(r.now)) })
}

// stopWork accounts for the checkpoints since work resumed, and returns the time since the last.
func (r *trainingRun) stopWork() (unsaved job.Time) {
	if r.vacancies > 0 || r.now <= r.resumeAt {
		return 0
	}
	worked := r.now - r.resumeAt
	cycle := r.training.CheckpointInterval + r.training.CheckpointTime
	checkpoints := worked / cycle
	r.outcome.Productive += checkpoints * r.training.CheckpointInterval
	r.outcome.Checkpointing += checkpoints * r.training.CheckpointTime
	return worked % cycle
}

// keepWork is like stopWork, but counts the work since the last checkpoint as productive.
func (r *trainingRun) keepWork() {
	unsaved := r.stopWork()
	work := min(unsaved, r.training.CheckpointInterval)
	r.outcome.Productive += work
	r.outcome.Checkpointing += unsaved - work
}
