package pipeline

import (
	"cmp"

	"muster/internal/taskset"
	"muster/job"
)

// Cause is the first link of a chain of dependencies that can never be met.
type Cause struct {
	Root  job.ID         // the job that did not end as required; its stage may be unknown
	Kind  job.DependKind // what was required of it
	Tasks *taskset.Set   // those of Root that have failed; empty if the cause is another
	Via   job.ID         // the direct dependency that leads to Root
	Links int            // 1 if that is Root
}

// Block says which waiting tasks can never start.
type Block struct {
	Tasks *taskset.Set
	Cause *Cause // of some of them; nil if there are none
	// hanging is the part of Tasks that stays in the queue. The others will be canceled, which ends them for their dependents.
	hanging *taskset.Set
}

type stageBlock struct {
	pending   Block
	ofDropped *Cause
}

// Blocked returns the pending tasks of a stage that can never start, unless a job is changed or requeued.
func (g *Graph) Blocked(s *Stage) Block { return g.analyze(s).pending }

// DropCause returns why tasks of a stage were canceled because of a dependency, or nil if none were.
func (g *Graph) DropCause(s *Stage) *Cause { return g.analyze(s).ofDropped }

func (g *Graph) analyze(s *Stage) *stageBlock {
	if known := g.blocks[s]; known != nil {
		return known
	}
	result := new(stageBlock)
	g.blocks[s] = result // this also ends a cycle
	var tasks, hanging []*taskset.Set
	var cause *Cause
	for i := range s.Waits {
		switch w := &s.Waits[i]; {
		case w.IsPending:
			b := g.Evaluate(s.IsArray, w)
			tasks, hanging, cause = append(tasks, b.Tasks), append(hanging, b.hanging), cmp.Or(cause, b.Cause)
		case w.IsDropped && result.ofDropped == nil:
			result.ofDropped = g.dropCause(s, w)
		}
	}
	result.pending = Block{Tasks: taskset.Union(tasks...), Cause: cause, hanging: taskset.Union(hanging...)}
	return result
}

// dropCause prefers a failure that still keeps the tasks from being submitted again to one that has a rerun.
func (g *Graph) dropCause(s *Stage, w *Wait) *Cause {
	_, moved := g.Redirect(s, *w)
	for i := range moved {
		if cause := g.Evaluate(s.IsArray, &moved[i]).Cause; cause != nil {
			return cause
		}
	}
	return g.Evaluate(s.IsArray, w).Cause
}

// Evaluate returns the tasks of a wait that can never start.
func (g *Graph) Evaluate(isArray bool, w *Wait) Block {
	var b Block
	var refused *taskset.Set // the controller will see that their dependency has failed
	for i, d := range w.Deps {
		one := g.evaluateOne(isArray, w.Tasks, d)
		if w.AnyDep && i > 0 {
			b.Tasks, refused = b.Tasks.Intersect(one.Tasks), refused.Intersect(one.Tasks.Without(one.hanging))
		} else if !one.Tasks.Empty() {
			b.Tasks, refused = taskset.Union(b.Tasks, one.Tasks), taskset.Union(refused, one.Tasks.Without(one.hanging))
		}
		b.Cause = cmp.Or(b.Cause, one.Cause)
	}
	if b.Tasks.Empty() {
		return Block{}
	}
	if b.hanging = b.Tasks; w.Kills {
		b.hanging = b.Tasks.Without(refused)
	}
	return b
}

// evaluateOne returns the tasks that one dependency blocks. For the hanging ones, it will never be decided.
func (g *Graph) evaluateOne(isArray bool, waiting *taskset.Set, d job.Dependency) Block {
	if d.State == job.DependFulfilled || d.Kind == job.DependSingleton {
		return Block{}
	}
	direct := &Cause{Root: d.On, Kind: d.Kind, Via: d.On, Links: 1}
	up, named := g.Target(d)
	if up == nil && d.State == job.DependFailed {
		return Block{Tasks: waiting, Cause: direct}
	} else if up == nil {
		return Block{}
	}
	direct.Root, direct.Via = up.ID, up.ID
	corresponds := correspondsTo(isArray, d, up)
	if corresponds {
		named = waiting
	}
	// affected returns the waiting tasks that need any of the given tasks of up.
	affected := func(tasks *taskset.Set) *taskset.Set {
		if corresponds {
			return waiting.Intersect(tasks)
		} else if named.Overlaps(tasks) {
			return waiting
		}
		return nil
	}
	before := g.analyze(up)
	b := Block{hanging: affected(before.pending.hanging)}
	b.Tasks = b.hanging
	needsSuccess := d.Kind == job.DependAfterOK || d.Kind == job.DependAfterCorr
	if needsSuccess {
		b.Tasks = taskset.Union(affected(up.Failed), affected(before.pending.Tasks), affected(named.Without(up.Tasks)))
		direct.Tasks = named.Intersect(up.Failed).Without(up.Dropped)
	}
	if d.State == job.DependFailed || d.Kind == job.DependAfterNotOK && named.Without(up.Completed).Empty() {
		b.Tasks, b.hanging = waiting, nil
	}
	switch {
	case b.Tasks.Empty():
	case !direct.Tasks.Empty():
		b.Cause = direct
	case needsSuccess && named.Overlaps(up.Dropped) && before.ofDropped != nil:
		b.Cause = before.ofDropped.through(up)
	case named.Overlaps(before.pending.Tasks):
		b.Cause = before.pending.Cause.through(up)
	default:
		b.Cause = direct
	}
	return b
}

// correspondsTo reports whether each waiting task depends on the task of up that has the same index.
func correspondsTo(isArray bool, d job.Dependency, up *Stage) bool {
	return d.Kind == job.DependAfterCorr && isArray && up.IsArray && d.On == up.ID
}

// through returns the cause for a job that depends on s, of which c is the cause.
func (c Cause) through(s *Stage) *Cause {
	c.Via = s.ID
	c.Links++
	return &c
}

// Outcome is how a stage stands.
type Outcome uint8

// Outcomes. Nothing more will happen in a stage with one after Running.
const (
	Waiting   Outcome = iota + 1 // since version 2
	Running                      // since version 2
	Succeeded                    // since version 2
	Failed                       // since version 2
	Never                        // since version 2
	// Skipped stages were to run only if another failed.
	Skipped // since version 2
	// Replaced stages have failed, and were submitted again.
	Replaced // since version 2
)

// String returns the outcome's name in /api/v1.
func (o Outcome) String() string {
	return [...]string{"", "waiting", "running", "succeeded", "failed", "never", "skipped", "replaced"}[min(o, Replaced)]
}

// Outcome returns how some tasks of a stage stand. It is Skipped or Replaced only inPipeline, where other stages decide the success.
func (g *Graph) Outcome(s *Stage, tasks *taskset.Set, inPipeline bool) Outcome {
	blocked := g.Blocked(s)
	open := tasks.Without(s.Completed).Without(s.Failed).Without(blocked.Tasks)
	failed := tasks.Intersect(s.Failed)
	if inPipeline {
		_, failed = g.Reruns(s, failed)
	}
	cause := cmp.Or(blocked.Cause, g.DropCause(s))
	switch {
	case !open.Without(s.Pending).Empty():
		return Running
	case !open.Empty():
		return Waiting
	case !failed.Without(s.Dropped).Empty():
		return Failed
	case failed.Empty() && !tasks.Overlaps(blocked.Tasks) && tasks.Overlaps(s.Failed):
		return Replaced
	case failed.Empty() && !tasks.Overlaps(blocked.Tasks):
		return Succeeded
	case inPipeline && cause != nil && cause.Kind == job.DependAfterNotOK:
		return Skipped
	}
	return Never
}
