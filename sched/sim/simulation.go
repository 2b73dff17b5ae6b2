package sim

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"muster/gres"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/view"
	"muster/state"
)

// bootID is the boot ID of all simulated nodes.
const bootID = "simulated"

// simulation is the state of a run in progress.
type simulation struct {
	*Setup
	machine       *state.SimMachine
	feed          *feed.Feed
	cache         sched.Cache
	now           job.Time
	next          int               // index of the next task to submit
	taskIndexes   jobIndex          // job or array ID to index in Tasks
	ids           map[job.ID]job.ID // Task.ID to job ID, for dependency targets
	ends          endQueue
	wake          job.Time // time of the next timer-driven cycle, or never
	priorities    priorityState
	suspendedJobs int                 // number of jobs suspended by preemption
	pauses        map[job.ID][]Pause  // suspensions of the running attempts
	progress      map[job.ID]job.Time // run time saved by the jobs that have been requeued or resized
	elastic       []elasticRun        // by ascending ID
	lastDecision  job.Time            // when a cycle last had a command other than for promises
	purgeable     []job.ID            // finished jobs that have not been purged
	estimator     *estimator
	result        Result
	commands      []state.Command    // commands for the next log entry
	finished      []state.AttemptEnd // job completions applied before those commands
}

const never = job.Time(math.MaxInt64)

func newSimulation(setup *Setup) (*simulation, error) {
	s := &simulation{Setup: setup, feed: feed.New(), ids: dependencyTargets(setup.Tasks), wake: never, pauses: map[job.ID][]Pause{}, progress: map[job.ID]job.Time{}}
	s.estimator = newEstimator(len(setup.Tasks), setup.LikelySample)
	if len(setup.Tasks) > 0 {
		s.now = max(1, setup.Tasks[0].At-1000)
	}
	initialize := s.initCluster
	if setup.Live != nil {
		initialize = s.restoreLive
	}
	if err := initialize(); err != nil {
		return nil, err
	}
	if err := s.updateRegistry(setup.Accounts); err != nil {
		return nil, err
	}
	if err := s.ensureAssociations(); err != nil {
		return nil, err
	}
	// With no jobs yet, so that the state builds no index of its initial contents.
	s.updateView()
	s.result.Spans = make([]Span, 0, len(setup.Tasks)) // most jobs run once
	for n := range s.machine.Current().Nodes() {
		if n.AwaitsHardware() && (setup.Live == nil || setup.Live.snap.NodeByName(n.Name) == nil) {
			return nil, fmt.Errorf("node %s: a simulated node detects no hardware; give its [[node]] table cpus, memory and any gres", n.Name)
		}
		size := Resources{CPUs: n.Size().CPUs}
		for _, d := range n.GRES.Devices {
			if d.Name == gres.GPU {
				size.GPUs++
			}
		}
		s.result.Nodes = append(s.result.Nodes, Node{ID: n.ID, Name: n.Name, Size: size})
		s.result.CPUs += uint64(size.CPUs)
		s.result.GPUs += uint64(size.GPUs)
	}
	return s, nil
}

// initCluster creates an empty cluster and registers all its nodes.
func (s *simulation) initCluster() error {
	s.machine = state.NewSimMachine(state.New())
	list := []state.Command{&state.Configure{Cluster: s.Cluster}}
	for i := range s.Cluster.Nodes {
		list = append(list, &state.NodeRegister{Name: s.Cluster.Nodes[i].Name, BootID: bootID, Journal: bootID})
	}
	return s.applySetup(list)
}

// applySetup applies configuration commands, and fails if any is rejected.
func (s *simulation) applySetup(list []state.Command) error {
	for _, r := range s.machine.Apply(s.now, list) {
		if r.Code != state.OK {
			return fmt.Errorf("cluster rejected: %s", r.Text)
		}
	}
	return nil
}

// advance moves the clock to the next event. It returns false if there is none.
func (s *simulation) advance() bool {
	at := s.wake
	if s.next < len(s.Tasks) {
		at = min(at, s.Tasks[s.next].At)
	}
	if len(s.ends) > 0 {
		at = min(at, s.ends[0].at)
	}
	if at == never {
		return false
	}
	s.now = max(s.now, at)
	return true
}

// maxResizeRounds bounds the rounds of reports and recoveries at one instant.
const maxResizeRounds = 10_000

// step applies all events that are due and runs the scheduler until it settles.
func (s *simulation) step() error {
	if err := s.applyEvents(); err != nil {
		return err
	}
	s.observeElastic()
	for rounds := 0; ; {
		for s.advanceResizes() {
			rounds++
			if rounds > maxResizeRounds {
				return errors.New("elastic jobs do not stop resizing")
			}
		}
		more, err := s.cycle()
		if err != nil {
			return err
		}
		if !more {
			s.wake = min(s.wake, s.nextResizeEvent())
			return nil
		}
	}
}

// applyEvents applies the job completions, submissions and timer effects that are due.
func (s *simulation) applyEvents() error {
	s.commands = s.commands[:0]
	for last := (endEvent{}); len(s.ends) > 0 && s.ends[0].at <= s.now; {
		e := s.ends.Pop()
		if e.job != last.job || e.attempt != last.attempt { // a zero-length suspension queues the same end twice
			s.endAttempt(e)
		}
		last = e
	}
	s.purge()
	if len(s.commands)+len(s.finished) == 0 && (s.next == len(s.Tasks) || s.Tasks[s.next].At > s.now) {
		s.commands = append(s.commands, &state.Tick{})
	}
	others := len(s.commands)
	for s.next < len(s.Tasks) && s.Tasks[s.next].At <= s.now {
		list := s.Tasks[s.next].New
		if n := list[0]; len(n.Deps) > 0 {
			if err := s.flush(others); err != nil { // it may depend on a job still in the batch
				return err
			}
			others = 0
			n.Deps = s.resolveDeps(n.Deps)
			list = []state.NewJob{n}
		}
		s.commands = append(s.commands, &state.Submit{Jobs: list})
		s.next++
	}
	if err := s.flush(others); err != nil {
		return err
	}
	s.updatePriorities()
	return nil
}

// flush applies the pending batch and records the IDs of the submitted jobs. The batch consists of
// completions, then others commands that are not submissions, then the submissions of the tasks
// before s.next.
func (s *simulation) flush(others int) error {
	if len(s.commands)+len(s.finished) == 0 {
		return nil
	}
	results := s.machine.ApplyWithEnds(s.now, s.finished, s.commands)[others:]
	s.commands = s.commands[:0]
	s.finished = s.finished[:0]
	first := s.next - len(results)
	for i, r := range results {
		if r.Code != state.OK {
			return fmt.Errorf("job %d of the workload was rejected: %s", first+i+1, r.Text)
		}
		s.taskIndexes.set(r.Jobs[0], first+i)
		s.estimator.onSubmit(r.Jobs[0], first+i)
		if id := s.Tasks[first+i].ID; s.isDependencyTarget(id) {
			s.ids[id] = r.Jobs[0]
		}
	}
	return nil
}

// endAttempt queues the completion of an attempt and records its span. Stale events are ignored.
func (s *simulation) endAttempt(e endEvent) {
	j := s.machine.Current().Job(e.job)
	if j == nil || j.Alloc == nil || j.Attempt.Number != e.attempt {
		return // purged or requeued in the meantime
	}
	if !j.HoldsResources() {
		return // already ended
	}
	_, isElastic := s.findElastic(j.ID)
	if (j.Times.Suspend != 0 || isElastic) && j.Attempt.Cancel == nil && s.isPostponed(j, e) {
		return
	}
	isKilled := e.timeout || isElastic && j.InGraceTime() // otherwise it would count as finished
	s.finished = append(s.finished, state.AttemptEnd{Job: e.job, Attempt: e.attempt, TimedOut: isKilled})
	if !isElastic && (j.State.IsActive() || j.Attempt.Cancel != nil) {
		s.recordSpan(j, s.newSpan(j, j.Times.Start))
	}
}

// newSpan returns a span of a job that ends now.
func (s *simulation) newSpan(j *job.Job, start job.Time) Span {
	span := Span{
		Job:       j.ID,
		ArrayJob:  cmp.Or(j.Array.JobID, j.ID),
		Task:      s.taskIndex(j),
		Index:     j.Array.Task,
		Submit:    j.Times.Submit,
		Start:     start,
		Earlier:   start - j.Times.Start,
		End:       s.now,
		CPUs:      j.Alloc.CPUs,
		Partition: j.Alloc.Partition,
		Pauses:    s.takePauses(j.ID),
		Nodes:     make([]job.NodeID, len(j.Alloc.Nodes)),
		Shares:    make([]Resources, len(j.Alloc.Nodes)),
		User:      j.Owner.User,
		Account:   j.Account,
		Final:     !j.Attempt.Ending.Action.Requeues(),
		State:     job.Completed,
	}
	if j.Attempt.Cancel != nil {
		span.State = j.Attempt.Cancel.FinalState
	}
	for i := range j.Alloc.Nodes {
		share := &j.Alloc.Nodes[i]
		span.Nodes[i] = share.Node
		span.Shares[i].CPUs = uint32(share.CPUs)
		for _, d := range share.GRES {
			if d.Name == gres.GPU {
				span.Shares[i].GPUs += uint32(d.Count)
				span.GPUs += d.Count
			}
		}
	}
	span.Restarting = min(s.restartCost(j.ID), span.End-span.Start-span.Suspended())
	return span
}

// restartCost returns the time that a running job spends on restarting in its current span.
func (s *simulation) restartCost(id job.ID) job.Time {
	if _, hasRun := s.progress[id]; hasRun {
		return s.RestartCost
	}
	return 0
}

// recordSpan adds a span to the result, and its work to the job's progress.
func (s *simulation) recordSpan(j *job.Job, span Span) {
	span.Told = s.estimator.onEnd(j, &span)
	s.result.Spans = append(s.result.Spans, span)
	switch {
	case span.Final:
	case span.Resized || s.Checkpoints:
		nodes, nominal := s.speed(j)
		s.progress[j.ID] += (span.End - span.Start - span.Suspended() - span.Restarting) * nodes / nominal
	default:
		s.progress[j.ID] = 0
	}
	if span.Final && span.Task >= 0 && !s.isDependencyTarget(s.Tasks[span.Task].ID) {
		s.purgeable = append(s.purgeable, j.ID)
	}
}

// purgeBatch is the number of finished jobs that triggers a purge.
const purgeBatch = 512

// purge removes finished jobs from the state, as a controller does.
func (s *simulation) purge() {
	if len(s.purgeable) < purgeBatch {
		return
	}
	_, next := s.machine.Current().OutboxRange()
	s.commands = append(s.commands, &state.AckOutbox{Through: next - 1}, &state.Purge{Jobs: slices.Clone(s.purgeable)})
	s.purgeable = s.purgeable[:0]
}

// cycle runs one scheduling cycle and applies its plan. It reports whether another cycle is needed
// immediately, because the plan has preempted or resized jobs.
func (s *simulation) cycle() (bool, error) {
	snap := s.machine.Current()
	if s.suspendedJobs == 0 && len(s.elastic) == 0 && isIdle(snap) {
		s.wake = never
		return false, nil
	}
	view := s.updateView()
	budget := s.Budget
	budget.SkipReasons = s.Record == nil
	plan := s.cache.Schedule(view, s.now, budget)
	s.result.Cycles++
	s.result.Steps += plan.Steps
	s.result.Delays += len(plan.Delays)
	if s.Record != nil {
		if err := s.Record.Add(s.machine.Snapshot(), s.now, budget, plan); err != nil {
			return false, err
		}
	}
	s.estimator.onPlan(snap, view, s.now, plan)
	list := feed.Commands(plan, snap)
	if len(list) > 0 || s.lastDecision == 0 {
		s.lastDecision = s.now
	}
	s.wake = s.nextWake(view, plan)
	if change := s.feed.Promises(plan, snap); change != nil {
		list = append(list, change)
	}
	if len(list) == 0 {
		return false, nil
	}
	results := s.machine.Apply(s.now, list)
	again := false
	for i, c := range list {
		switch c := c.(type) {
		case *state.Start:
			s.onStart(c, &results[i], 0)
		case *state.StartHet:
			for k := range c.Components {
				s.onStart(&c.Components[k], &results[i], k)
			}
		case *state.Terminate:
			again = true
			s.onEnd(c)
		case *state.Suspend:
			again = again || !c.Resume
			s.onSuspend(c, &results[i])
		case *state.Reshape:
			again = again || results[i].Code == state.OK
			if results[i].Code != state.OK {
				s.result.Refused++
			}
		}
	}
	s.observeElastic()
	return again, nil
}

// updateView brings the scheduler's view up to date with the state.
func (s *simulation) updateView() *view.View {
	changes := s.machine.Changes()
	return s.feed.Apply(s.machine.Current(), &changes)
}

// isIdle reports whether there is nothing to schedule: no pending jobs and no promises to drop.
func isIdle(snap *state.Snapshot) bool { return snap.PendingCount()+snap.PromiseCount() == 0 }

// maxStall is how long the simulation follows the timers of elastic jobs if no job will end or arrive, and the
// scheduler decides nothing. Many such jobs take turns at looking for nodes forever.
const maxStall = 24 * 60 * view.Minute

// nextWake returns the earliest future time at which a cycle is needed without any submission or
// completion: a planned start, a begin time, a dependency delay, the plan's own wake-up time or a
// priority update.
func (s *simulation) nextWake(v *view.View, plan *sched.Plan) job.Time {
	at := never
	if len(v.Pending) == 0 && len(s.elastic) == 0 {
		return at
	}
	consider := func(t job.Time) {
		if t > s.now {
			at = min(at, t)
		}
	}
	for i := range plan.Diagnoses {
		consider(plan.Diagnoses[i].Planned)
	}
	for i := range v.Pending {
		if v.Pending[i].Summary.ReadyAt <= s.now {
			continue
		}
		j := v.Pending[i].Job
		consider(j.Begin())
		for k := range j.Deps {
			consider(j.Deps[k].Due)
		}
	}
	hasEvents := len(s.ends) > 0 || s.next < len(s.Tasks)
	if hasEvents || v.JobsNeeding(view.Resize) == nil || s.now < s.lastDecision+maxStall {
		consider(plan.Wake)
	}
	if s.priorities.timeDependent && len(v.Pending) > 0 && (hasEvents || at < never) {
		consider(s.priorities.due)
	}
	return at
}

// onStart schedules the end of the job r.Jobs[index], which c started, or counts c as refused.
func (s *simulation) onStart(c *state.Start, r *state.Result, index int) {
	if r.Code != state.OK || index >= len(r.Jobs) {
		s.result.Refused++
		return
	}
	s.estimator.onStart(c.Job, r.Jobs[index])
	j := s.machine.Current().Job(r.Jobs[index])
	s.trackElastic(j)
	if e, ends := s.endEventFor(j); ends {
		s.ends.Push(e)
	}
}

// onEnd schedules the completion of jobs that the scheduler terminated, after their grace time.
func (s *simulation) onEnd(c *state.Terminate) {
	snap := s.machine.Current()
	for _, t := range c.Targets {
		if j := snap.Job(t.Job); j != nil && j.HoldsResources() {
			s.ends.Push(endEvent{at: s.now + job.Time(c.Grace)*1000, job: j.ID, attempt: j.Attempt.Number})
		}
	}
}

// finish computes the state hash and the number of jobs that never ran, and returns the result.
func (s *simulation) finish() *Result {
	snap := s.machine.Snapshot()
	s.result.Hash = snap.Hash()
	if s.Live != nil {
		s.result.Stranded = s.strandedJobs()
		for _, stranded := range s.result.Stranded {
			s.result.Unstarted += max(1, stranded.Job.Array.Pending.Len())
		}
		return &s.result
	}
	for i := range s.Tasks {
		s.result.Unstarted += max(1, s.Tasks[i].New[0].Tasks.Len())
	}
	for i := range s.result.Spans {
		if s.result.Spans[i].Final {
			s.result.Unstarted--
		}
	}
	return &s.result
}
