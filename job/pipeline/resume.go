package pipeline

import (
	"fmt"
	"math"
	"slices"

	"muster/internal/taskset"
	"muster/job"
)

// Change is one step of resuming a pipeline, for some tasks of a stage that have never started.
type Change struct {
	Stage *Stage
	// Wait holds the tasks and their new dependencies. Pending tasks get those, and dropped ones are submitted again with them.
	Wait
	// As stands for the ID of the new job in the dependencies of later changes. It is 0 for pending tasks, and for
	// dropped ones that are not submitted again because of Obstacle.
	As       job.ID
	Obstacle *Cause // why the tasks still cannot start; may be nil
}

// Resume returns the changes that make the stages behind s, or behind another job of its family, depend on the latest reruns of
// whatever has failed. They are in the order in which to make them. Once they are made, Resume finds no others, so it can
// complete what was interrupted. Afterwards the graph is as if they had been made.
func (g *Graph) Resume(s *Stage) []Change {
	p := &planner{Graph: g, open: map[*Stage]bool{}, nextID: math.MaxUint32}
	hasFamily := map[job.ID]bool{}
	stages := g.reach([]*Stage{s}, func(s *Stage) []*Stage {
		if hasFamily[s.Family()] {
			return g.Dependents(s)
		}
		hasFamily[s.Family()] = true
		return append(g.Dependents(s), g.family(s)...)
	})
	for _, s := range stages {
		p.open[s] = true
	}
	for _, s := range stages {
		p.visit(s)
	}
	return p.changes
}

type planner struct {
	*Graph
	open    map[*Stage]bool // stages that have yet to be visited
	nextID  job.ID          // far above the IDs in use
	changes []Change
}

// visit plans the changes of a stage, after those of the stages that it depends on.
func (p *planner) visit(s *Stage) {
	if !p.open[s] {
		return
	}
	delete(p.open, s)
	for _, up := range p.Upstream(s) {
		for _, member := range p.family(up) {
			p.visit(member)
		}
	}
	var waits, changed []Wait
	for _, w := range s.Waits {
		if w.IsDropped {
			waits = append(waits, w)
			_, w.Tasks = p.Reruns(s, w.Tasks)
		}
		kept, moved := p.Redirect(s, w)
		if w.IsPending {
			waits = slices.Concat(waits, restrict(w, kept), moved)
		}
		if w.IsPending || w.IsDropped {
			changed = append(changed, moved...)
		}
	}
	s.Waits = waits
	delete(p.blocks, s)
	for _, w := range Merge(changed) {
		p.plan(s, w)
	}
}

// restrict returns w for only those tasks that are in any of parts.
func restrict(w Wait, parts []Wait) []Wait {
	var sets []*taskset.Set
	for _, part := range parts {
		sets = append(sets, part.Tasks)
	}
	if w.Tasks = taskset.Union(sets...); w.Tasks.Empty() {
		return nil
	}
	return []Wait{w}
}

func (p *planner) plan(s *Stage, w Wait) {
	block := p.Evaluate(s.IsArray, &w)
	if w.IsPending {
		p.changes = append(p.changes, Change{Stage: s, Wait: w, Obstacle: block.Cause})
		return
	}
	if block.Cause != nil {
		left := w
		left.Tasks, w.Tasks = block.Tasks, w.Tasks.Without(block.Tasks)
		p.changes = append(p.changes, Change{Stage: s, Wait: left, Obstacle: block.Cause})
	}
	if w.Tasks.Empty() {
		return
	}
	p.nextID--
	p.changes = append(p.changes, Change{Stage: s, Wait: w, As: p.nextID})
	w.IsPending, w.IsDropped = true, false
	planned := &Stage{ID: p.nextID, IsArray: s.IsArray, Tasks: w.Tasks, Pending: w.Tasks, Waits: []Wait{w}, RerunOf: s.Family()}
	p.stages[planned.ID] = planned
	p.families[s.Family()] = append(p.family(s), planned)
}

// Merge joins the waits that differ only in their tasks.
func Merge(waits []Wait) (merged []Wait) {
	index := map[string]int{}
	var tasks [][]*taskset.Set
	for _, w := range waits {
		key := fmt.Sprint(w.Deps, w.AnyDep, w.IsPending)
		if _, isKnown := index[key]; !isKnown {
			index[key] = len(merged)
			merged, tasks = append(merged, w), append(tasks, nil)
		}
		tasks[index[key]] = append(tasks[index[key]], w.Tasks)
	}
	for i := range merged {
		merged[i].Tasks = taskset.Union(tasks[i]...)
	}
	return merged
}

// Redirect divides the tasks of a wait by the dependencies that they would have if they were submitted now: the fulfilled ones are
// left out, and those on a failed job name its latest rerun. It returns separately the tasks for which a rerun is named.
func (g *Graph) Redirect(s *Stage, w Wait) (kept, moved []Wait) {
	if w.Tasks.Empty() {
		return nil, nil
	}
	original := w.Deps
	if w.isMet() {
		original = nil
	}
	w.Deps = nil
	kept = []Wait{w}
	for _, d := range original {
		up, named := g.Target(d)
		switch {
		case up == nil || d.Kind == job.DependAfterNotOK: // a handler of the failure is not meant for the rerun
			appendToAll(renewed(d), kept, moved)
		case correspondsTo(s.IsArray, d, up):
			stillKept, newlyMoved := g.redirectEachTask(kept, d, up)
			stillMoved, movedAgain := g.redirectEachTask(moved, d, up)
			kept, moved = stillKept, slices.Concat(stillMoved, movedAgain, newlyMoved)
		default:
			deps := g.replace(d, up, named)
			if deps == nil || w.AnyDep && len(deps) > 1 { // a list cannot require all of some, or else another
				deps = renewed(d)
			} else {
				kept, moved = nil, append(moved, kept...)
			}
			appendToAll(deps, kept, moved)
		}
	}
	return kept, moved
}

func appendToAll(deps []job.Dependency, lists ...[]Wait) {
	for _, waits := range lists {
		for i := range waits {
			waits[i].Deps = append(waits[i].Deps, deps...)
		}
	}
}

// renewed returns a dependency as it is submitted, or nothing if it is fulfilled.
func renewed(d job.Dependency) []job.Dependency {
	if d.State == job.DependFulfilled {
		return nil
	}
	return []job.Dependency{{Kind: d.Kind, On: d.On, Task: d.Task, Delay: d.Delay}}
}

// redirectEachTask adds an aftercorr dependency on up to some waits, and splits off the tasks whose counterpart has a rerun.
func (g *Graph) redirectEachTask(waits []Wait, d job.Dependency, up *Stage) (kept, moved []Wait) {
	for _, w := range waits {
		reruns, rest := g.Reruns(up, w.Tasks)
		for _, rerun := range reruns {
			part := w
			part.Tasks = rerun.Tasks
			part.Deps = append(slices.Clone(w.Deps), job.Dependency{Kind: d.Kind, On: rerun.Stage.ID, Task: job.NoTask})
			moved = append(moved, part)
		}
		if !rest.Empty() {
			w.Tasks, w.Deps = rest, append(w.Deps, renewed(d)...)
			kept = append(kept, w)
		}
	}
	return kept, moved
}

// replace returns the dependencies that together stand for d, which names some tasks of up. It returns nil if none of them has a rerun.
func (g *Graph) replace(d job.Dependency, up *Stage, named *taskset.Set) (deps []job.Dependency) {
	reruns, rest := g.Reruns(up, named)
	if reruns == nil {
		return nil
	}
	if d.Kind == job.DependAfterCorr { // without counterparts it means the same
		d.Kind = job.DependAfterOK
	}
	add := func(s *Stage, tasks *taskset.Set, isWhole bool) {
		on := job.Dependency{Kind: d.Kind, On: s.ID, Task: job.NoTask, Delay: d.Delay}
		if isWhole || !s.IsArray {
			deps = append(deps, on)
			return
		}
		for task := range tasks.All {
			on.Task = uint32(task)
			deps = append(deps, on)
		}
	}
	for _, rerun := range slices.Backward(reruns) {
		hasOtherFailures := !rerun.Stage.Failed.Without(rerun.Tasks).Empty()
		add(rerun.Stage, rerun.Tasks, named == up.Tasks && !hasOtherFailures)
	}
	if rest = rest.Without(up.Completed); d.Kind != job.DependAfterOK {
		rest = rest.Without(up.Failed)
	}
	if !rest.Empty() {
		add(up, rest, d.Kind != job.DependAfterOK)
	}
	return deps
}
