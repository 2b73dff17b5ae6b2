package sim

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/state"
)

// boot is the boot id of all played nodes.
const boot = "simulated"

// play is a run under way.
type play struct {
	*Setup
	machine *state.Simulated
	feed    *feed.Feed
	memory  sched.Cache
	now     job.Time
	next    int               // task to submit next
	places  places            // in Tasks; of an array, by its own ID
	ids     map[job.ID]job.ID // of jobs, by the IDs of Tasks that others depend on
	ends    endQueue
	wake    job.Time // when a cycle is due though nothing happens; never if there is none
	ranks   ranks
	parked  int                // jobs that are suspended for others
	pauses  map[job.ID][]Pause // of the attempts under way
	done    []job.ID           // ended, and still in memory
	result  Result
	list    []state.Command  // for the next entry
	over    []state.Finished // what that begins with
}

const never = job.Time(math.MaxInt64)

func newPlay(s *Setup) (*play, error) {
	p := &play{Setup: s, feed: feed.New(), ids: awaited(s.Tasks), wake: never, pauses: map[job.ID][]Pause{}}
	if len(s.Tasks) > 0 {
		p.now = max(1, s.Tasks[0].At-1000)
	}
	begin := p.begin
	if s.Live != nil {
		begin = p.resume
	}
	if err := begin(); err != nil {
		return nil, err
	}
	if err := p.enrol(); err != nil {
		return nil, err
	}
	p.look()                                       // while there is no job, so that the state keeps no index for what it has now
	p.result.Spans = make([]Span, 0, len(s.Tasks)) // most run once
	for n := range p.machine.Present().Nodes() {
		p.result.CPUs += uint64(n.Size().CPUs)
		for _, d := range n.Gres.Devices {
			if d.Name == "gpu" {
				p.result.Devices++
			}
		}
	}
	return p, nil
}

// begin makes a new cluster with all its nodes.
func (p *play) begin() error {
	p.machine = state.NewSimulated(state.New())
	list := []state.Command{&state.Configure{Cluster: p.Cluster}}
	for i := range p.Cluster.Nodes {
		list = append(list, &state.NodeRegister{Name: p.Cluster.Nodes[i].Name, BootID: boot, Journal: boot})
	}
	return p.accepted(list)
}

// accepted applies what describes the cluster.
func (p *play) accepted(list []state.Command) error {
	for _, r := range p.machine.Do(p.now, list) {
		if r.Code != state.OK {
			return fmt.Errorf("the cluster is refused: %s", r.Text)
		}
	}
	return nil
}

// moveOn sets the time to that of the next event; false at the end of all.
func (p *play) moveOn() bool {
	at := p.wake
	if p.next < len(p.Tasks) {
		at = min(at, p.Tasks[p.next].At)
	}
	if len(p.ends) > 0 {
		at = min(at, p.ends[0].at)
	}
	if at == never {
		return false
	}
	p.now = max(p.now, at)
	return true
}

// turn lets all happen that is due, and plans.
func (p *play) turn() error {
	if err := p.happen(); err != nil {
		return err
	}
	for {
		more, err := p.cycle()
		if err != nil {
			return err
		}
		if !more {
			return nil
		}
	}
}

// happen applies what the nodes report and what users submit, and what follows
// from time alone.
func (p *play) happen() error {
	p.list = p.list[:0]
	for last := (ending{}); len(p.ends) > 0 && p.ends[0].at <= p.now; {
		e := p.ends.Pop()
		if e.job != last.job || e.attempt != last.attempt { // else it stood still for no time, and has two
			p.report(e)
		}
		last = e
	}
	p.tidy()
	if len(p.list)+len(p.over) == 0 && (p.next == len(p.Tasks) || p.Tasks[p.next].At > p.now) {
		p.list = append(p.list, &state.Tick{})
	}
	others := len(p.list)
	for p.next < len(p.Tasks) && p.Tasks[p.next].At <= p.now {
		list := p.Tasks[p.next].New
		if n := list[0]; n.Tasks != nil || len(n.Deps) > 0 {
			if n.Tasks != nil {
				n.Tasks = n.Tasks.Clone() // state takes out what has started
			}
			if len(n.Deps) > 0 {
				if err := p.submitted(others); err != nil { // it may depend on one of them
					return err
				}
				others = 0
				n.Deps = p.depsOf(n.Deps)
			}
			list = []state.NewJob{n}
		}
		p.list = append(p.list, &state.Submit{Jobs: list})
		p.next++
	}
	if err := p.submitted(others); err != nil {
		return err
	}
	p.rank()
	return nil
}

// submitted applies the list: the ends, so many other commands, then the submits of the tasks up to
// the next one.
func (p *play) submitted(others int) error {
	if len(p.list)+len(p.over) == 0 {
		return nil
	}
	results := p.machine.DoAfter(p.now, p.over, p.list)[others:]
	p.list = p.list[:0]
	p.over = p.over[:0]
	first := p.next - len(results)
	for i, r := range results {
		if r.Code != state.OK {
			return fmt.Errorf("job %d of the workload is refused: %s", first+i+1, r.Text)
		}
		p.places.set(r.Jobs[0], first+i)
		if id := p.Tasks[first+i].ID; p.awaits(id) {
			p.ids[id] = r.Jobs[0]
		}
	}
	return nil
}

// report says of an attempt that it has ended, and notes it.
func (p *play) report(e ending) {
	j := p.machine.Present().Job(e.job)
	if j == nil || j.Alloc == nil || j.Attempt != e.attempt || !j.State.Active() && j.Flags&job.Completing == 0 {
		return // it was ended otherwise
	}
	if j.Times.Suspend != 0 && j.Cancel == nil && p.later(j, e) {
		return
	}
	p.over = append(p.over, state.Finished{Job: e.job, Attempt: e.attempt, TimedOut: e.timeout})
	if j.State.Active() || j.Cancel != nil {
		p.note(j)
	}
}

// note keeps the span of an attempt that ends now.
func (p *play) note(j *job.Job) {
	s := Span{Job: j.ID, Of: cmp.Or(j.Array.JobID, j.ID), Task: p.taskOf(j), Index: j.Array.Task, Submit: j.Times.Submit, Start: j.Times.Start, End: p.now, CPUs: j.Alloc.CPUs, Partition: j.Alloc.Partition,
		Pauses: p.takePauses(j.ID), Nodes: make([]job.NodeID, len(j.Alloc.Nodes)), Final: j.Cancel == nil || j.Cancel.Flags&job.Requeued == 0, State: job.Completed}
	if j.Cancel != nil {
		s.State = j.Cancel.To
	}
	for i := range j.Alloc.Nodes {
		s.Nodes[i] = j.Alloc.Nodes[i].Node
		for _, d := range j.Alloc.Nodes[i].Devices {
			if d.Name == "gpu" {
				s.Devices += d.Count
			}
		}
	}
	p.result.Spans = append(p.result.Spans, s)
	if s.Final && s.Task >= 0 && !p.awaits(p.Tasks[s.Task].ID) {
		p.done = append(p.done, j.ID)
	}
}

// tidyEvery is how many ended jobs are kept in memory before they are taken out.
const tidyEvery = 512

// tidy takes ended jobs out of memory, as a controller does.
func (p *play) tidy() {
	if len(p.done) < tidyEvery {
		return
	}
	_, next := p.machine.Present().OutboxRange()
	p.list = append(p.list, &state.OutboxDone{Through: next - 1}, &state.Purge{Jobs: slices.Clone(p.done)})
	p.done = p.done[:0]
}

// cycle plans once and applies the plan. It tells whether the planner has to look
// again at once: the plan was cut, or it ended jobs to make room.
func (p *play) cycle() (bool, error) {
	snap := p.machine.Present()
	if p.parked == 0 && idle(snap) {
		p.wake = never
		return false, nil
	}
	view := p.look()
	budget := p.Budget
	budget.SkipReasons = p.Record == nil
	plan := p.memory.Plan(view, p.now, budget)
	p.result.Cycles++
	p.result.Plans += plan.Steps
	p.result.Delays += len(plan.Delays)
	if p.Record != nil {
		if err := p.Record.Add(p.machine.Snapshot(), p.now, budget, plan); err != nil {
			return false, err
		}
	}
	p.wake = p.nextWake(view, plan)
	list := feed.Commands(plan, snap)
	if change := p.feed.Promises(plan, snap); change != nil {
		list = append(list, change)
	}
	if len(list) == 0 {
		return false, nil
	}
	results := p.machine.Do(p.now, list)
	again := plan.Truncated
	for i, c := range list {
		switch c := c.(type) {
		case *state.Start:
			p.startedOne(results[i].Code, results[i].Jobs, 0)
		case *state.StartHet:
			for k := range c.Components {
				p.startedOne(results[i].Code, results[i].Jobs, k)
			}
		case *state.End:
			again = true
			p.ended(c)
		case *state.Suspend:
			again = again || !c.Resume
			p.suspended(c, &results[i])
		}
	}
	return again, nil
}

// look brings the planner's view up to the present state.
func (p *play) look() *sched.View {
	changes := p.machine.Changes()
	return p.feed.Follow(p.machine.Present(), &changes)
}

// idle tells whether there is nothing to plan: no job waits, and no promise is left
// to be dropped.
func idle(snap *state.Snapshot) bool { return snap.WaitingCount()+snap.PromiseCount() == 0 }

// nextWake is the first time after now at which a cycle is due though no job
// comes or ends: a planned start, a begin time, what the plan foresees, or a
// new reckoning of priorities.
func (p *play) nextWake(v *sched.View, plan *sched.Plan) job.Time {
	at := never
	if len(v.Pending) == 0 {
		return at
	}
	later := func(t job.Time) {
		if t > p.now {
			at = min(at, t)
		}
	}
	for i := range plan.Diagnoses {
		later(plan.Diagnoses[i].Planned)
	}
	for i := range plan.Promises { // with slack they are later than the verdicts say
		later(plan.Promises[i].Start)
	}
	for i := range v.Pending {
		if v.Pending[i].Clear <= p.now {
			continue
		}
		j := v.Pending[i].Job
		later(j.Request.Timing.Begin)
		for k := range j.Deps {
			later(j.Deps[k].Due)
		}
	}
	later(plan.Wake)
	if p.ranks.drifts && (at < never || len(p.ends) > 0 || p.next < len(p.Tasks)) {
		later(p.ranks.due)
	}
	return at
}

// startedOne notes when a job that was started will end.
func (p *play) startedOne(code state.Code, started []job.ID, at int) {
	if code != state.OK || at >= len(started) {
		p.result.Refused++
		return
	}
	if e, ends := p.endingOf(p.machine.Present().Job(started[at])); ends {
		p.ends.Push(e)
	}
}

// ended has the nodes report, in the next turn, the jobs that the planner ends.
func (p *play) ended(c *state.End) {
	snap := p.machine.Present()
	for _, t := range c.Targets {
		if j := snap.Job(t.Job); j != nil && (j.State.Active() || j.Flags&job.Completing != 0) {
			p.ends.Push(ending{at: p.now, job: j.ID, attempt: j.Attempt})
		}
	}
}

// finish counts what is left.
func (p *play) finish() *Result {
	snap := p.machine.Snapshot()
	p.result.Hash = snap.Hash()
	if p.Live != nil {
		for j := range snap.Waiting() {
			p.result.Unstart += max(1, j.Array.Waiting.Len())
		}
		return &p.result
	}
	for i := range p.Tasks {
		p.result.Unstart += max(1, p.Tasks[i].New[0].Tasks.Len())
	}
	for i := range p.result.Spans {
		if p.result.Spans[i].Final {
			p.result.Unstart--
		}
	}
	return &p.result
}
