package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// task is a job, an array task or a replica, with its evidence.
type task struct {
	job      *Job
	index    int
	attempts []*attempt // by number
}

// attempt is one start of a task's script.
type attempt struct {
	*task
	Span     // of its records, of which it has at least one
	number   int
	records  [][]Record // by component, oldest first
	launches []*launch  // oldest first
	next     *attempt
}

// launch is the processes of one start of a program.
type launch struct {
	Span
	step      string
	processes []Process
}

// Job returns the planned job with a name, or nil.
func (r *Run) Job(name string) *Job {
	if i := slices.IndexFunc(r.Jobs, func(j Job) bool { return j.Name == name }); i >= 0 {
		return &r.Jobs[i]
	}
	return nil
}

func (j *Job) isService() bool { return j.Replicas > 0 }

func (r *Run) node(name string) *Node {
	if i := slices.IndexFunc(r.Nodes, func(n Node) bool { return n.Name == name }); i >= 0 {
		return &r.Nodes[i]
	}
	return nil
}

// newJudge assigns each record and each process to an attempt of a planned task, and reports those that belong to none.
func newJudge(r *Run) *judge {
	c := &judge{run: r}
	for i := range r.Jobs {
		if _, refused := r.Refusals[r.Jobs[i].Name]; !refused {
			for index := range r.Jobs[i].Tasks {
				c.tasks = append(c.tasks, &task{job: &r.Jobs[i], index: index})
			}
		}
	}
	for _, record := range slices.SortedStableFunc(slices.Values(r.Records), func(a, b Record) int {
		return cmp.Or(a.Attempt-b.Attempt, a.Start.Compare(b.Start), a.End.Compare(b.End))
	}) {
		c.addRecord(record)
	}
	for _, p := range slices.SortedStableFunc(slices.Values(r.Proof), func(a, b Process) int { return a.First.Compare(b.First) }) {
		c.addProcess(p)
	}
	return c
}

// findTask returns the planned task that has a component, or nil.
func (c *judge) findTask(name string, index, component int) *task {
	j := c.run.Job(name)
	if j == nil || component < 0 || component >= len(j.Components) {
		return nil
	}
	if i := slices.IndexFunc(c.tasks, func(t *task) bool { return t.job == j && t.index == index }); i >= 0 {
		return c.tasks[i]
	}
	if !j.isService() {
		return nil
	}
	c.tasks = append(c.tasks, &task{job: j, index: index})
	return last(c.tasks)
}

func (c *judge) addRecord(r Record) {
	t := c.findTask(r.Job, r.Task, r.Component)
	switch {
	case t == nil:
		c.report(Unplanned, r.Job, r.Start, "the plan lacks task %d, component %d, of %s, which is recorded as job %s", r.Task, r.Component, r.Job, r.ID)
		return
	case r.Start.IsZero():
		c.report(WrongState, r.Job, r.End, "job %s is %s without a start", r.ID, r.State)
		return
	case r.End.IsZero():
		c.report(Stuck, r.Job, r.Start, "a record of job %s has no end", r.ID)
		r.End = c.run.To
	}
	a := last(t.attempts)
	if a == nil || a.number != r.Attempt {
		previous := a
		a = &attempt{task: t, Span: Span{From: r.Start}, number: r.Attempt, records: make([][]Record, len(t.job.Components))}
		if previous != nil {
			previous.next = a
		}
		t.attempts = append(t.attempts, a)
		c.attempts = append(c.attempts, a)
	}
	a.records[r.Component] = append(a.records[r.Component], r)
	a.To = later(a.To, r.End)
}

func (c *judge) addProcess(p Process) {
	t := c.findTask(p.Job, p.Task, p.Component)
	if t == nil {
		c.report(Unplanned, p.Job, p.First, "the plan lacks task %d, component %d, of %s, which ran on %s", p.Task, p.Component, p.Job, p.Node)
		return
	}
	i := slices.IndexFunc(t.attempts, func(a *attempt) bool { return a.number == p.Attempt })
	if i < 0 {
		c.report(WrongRecord, p.Job, p.First, "task %d, attempt %d, ran on %s without a record", p.Task, p.Attempt, p.Node)
		return
	}
	a := t.attempts[i]
	i = slices.IndexFunc(a.launches, func(l *launch) bool { return l.step == p.Step })
	if i < 0 {
		i = len(a.launches)
		a.launches = append(a.launches, &launch{step: p.Step, Span: Span{From: p.First}})
	}
	l := a.launches[i]
	l.processes = append(l.processes, p)
	l.To = later(l.To, p.Last)
}

func (t *task) allLaunches() []*launch {
	var all []*launch
	for _, a := range t.attempts {
		all = append(all, a.launches...)
	}
	return all
}

func (a *attempt) String() string { return fmt.Sprintf("task %d, attempt %d", a.index, a.number) }

func (a *attempt) allRecords() []Record { return slices.Concat(a.records...) }

// state returns the state in which the attempt has ended: that of a component that was interrupted, or else of the first.
func (a *attempt) state() string {
	for _, records := range a.records {
		if state := last(records).State; state == "NODE_FAIL" || state == "PREEMPTED" {
			return state
		}
	}
	return last(a.records[0]).State
}

// nodesDuring returns the nodes that the attempt held at some point of a period.
func (a *attempt) nodesDuring(s Span) []string {
	var nodes []string
	for _, r := range a.allRecords() {
		if r.span().overlaps(s) {
			nodes = append(nodes, r.Nodes...)
		}
	}
	return distinct(nodes)
}

func (a *attempt) nodes() []string { return a.nodesDuring(a.Span) }

func (a *attempt) firstNodes() []string { return a.allRecords()[0].Nodes }

// waitedSince returns the end of the previous attempt or, if there is none, the job's submission.
func (a *attempt) waitedSince() time.Time {
	if i := slices.Index(a.attempts, a); i > 0 {
		return a.attempts[i-1].To
	}
	if a.job.isService() { // a replica is submitted when it is needed
		return a.From.Add(-maxServiceOutage)
	}
	return a.job.Submitted
}

// lastSeen returns the last sign of life of the attempt's program or, if there is none, the attempt's start.
func (a *attempt) lastSeen() time.Time {
	if l := last(a.launches); l != nil {
		return l.To
	}
	return a.From
}

// noted reports whether any process has one of the notes. l may be nil.
func (l *launch) noted(notes ...string) bool {
	return l != nil && slices.ContainsFunc(l.processes, func(p Process) bool { return intersects(p.Notes, notes) })
}

// allFinished reports whether every process has finished. l may be nil.
func (l *launch) allFinished() bool {
	return l != nil && !slices.ContainsFunc(l.processes, func(p Process) bool { return !slices.Contains(p.Notes, Finished) })
}

// last returns the last element of a list, or the zero value.
func last[T any](list []T) (element T) {
	if len(list) > 0 {
		element = list[len(list)-1]
	}
	return element
}

func intersects(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}
