// Package pipeline follows the dependencies between jobs. It finds the jobs that can never start and why, and plans how
// they continue once a failed job has been submitted again. Every analysis visits each job and dependency once.
package pipeline

import (
	"cmp"
	"maps"
	"slices"

	"muster/internal/taskset"
	"muster/job"
)

// Stage is one submission: a job, an array or a heterogeneous job. Unless it is an array, it has the single task 0.
type Stage struct {
	ID      job.ID
	IsArray bool
	Records []*job.Job // the latest of each job; none if the stage is only planned

	Tasks, Pending, Completed *taskset.Set
	Failed                    *taskset.Set // ended in any other way
	Dropped                   *taskset.Set // the part of Failed that was canceled because of a dependency
	Waits                     []Wait
	RerunOf                   job.ID // see job.Invocation
}

// Wait is the dependencies of some tasks that have never started.
type Wait struct {
	Tasks     *taskset.Set
	Deps      []job.Dependency
	AnyDep    bool
	IsPending bool
	IsDropped bool
	Kills     bool // a failed dependency cancels the tasks
}

// StageID returns the ID of the stage that a record belongs to.
func StageID(j *job.Job) job.ID { return cmp.Or(j.Array.JobID, j.Het.Leader, j.ID) }

// TasksOf returns the tasks of some records of one stage.
func TasksOf(records ...*job.Job) *taskset.Set {
	sets := make([]*taskset.Set, len(records))
	for i, j := range records {
		sets[i] = tasksOf(j)
	}
	return taskset.Union(sets...)
}

func tasksOf(j *job.Job) *taskset.Set {
	if j.Array.JobID == 0 {
		return taskset.Of(0)
	}
	return j.Tasks()
}

func newStage(records []*job.Job, kills func(*job.Request) bool) *Stage {
	first := records[0]
	s := &Stage{ID: StageID(first), IsArray: first.Array.JobID != 0, Records: records, RerunOf: rerunOf(first)}
	var all, pending, unfinished, failed, dropped []*taskset.Set
	for _, j := range records {
		tasks := tasksOf(j)
		all = append(all, tasks)
		w := Wait{Tasks: tasks, Deps: j.Deps, AnyDep: j.AnyDep, IsPending: j.State == job.Pending, IsDropped: IsDropped(j)}
		switch {
		case w.IsPending:
			pending, unfinished = append(pending, tasks), append(unfinished, tasks)
		case !j.IsTerminal():
			unfinished = append(unfinished, tasks)
		case w.IsDropped:
			failed, dropped = append(failed, tasks), append(dropped, tasks)
		case j.State != job.Completed:
			failed = append(failed, tasks)
		}
		if len(j.Deps) > 0 && (s.IsArray || len(s.Waits) == 0) { // the components of a heterogeneous job wait together
			w.Kills = kills(j.Request)
			s.Waits = append(s.Waits, w)
		}
	}
	open := taskset.Union(unfinished...)
	s.Tasks, s.Pending = taskset.Union(all...), taskset.Union(pending...)
	s.Failed, s.Dropped = taskset.Union(failed...).Without(open), taskset.Union(dropped...).Without(open)
	s.Completed = s.Tasks.Without(open).Without(s.Failed)
	return s
}

// IsDropped reports whether a job was canceled because its dependency had failed.
func IsDropped(j *job.Job) bool {
	// A job that a user cancels keeps the reason for which it was pending.
	return j.State == job.Cancelled && j.Reason == job.ReasonDependencyNeverSatisfied && !j.Attempt.Result.UserCancelled
}

func rerunOf(j *job.Job) job.ID {
	if j.Request.Invocation == nil {
		return 0
	}
	return j.Request.Invocation.RerunOf
}

// Family returns the ID of the first stage in a series of reruns.
func (s *Stage) Family() job.ID { return cmp.Or(s.RerunOf, s.ID) }

// Graph holds the stages that an analysis has visited. It is not safe for concurrent use.
type Graph struct {
	load  func(job.ID) ([]*job.Job, error)
	kills func(*job.Request) bool
	err   error

	stages     map[job.ID]*Stage // also by the IDs of tasks and components; nil for an unknown job
	taskOf     map[job.ID]*taskset.Set
	dependents map[job.ID]map[job.ID]bool
	reruns     map[job.ID]map[job.ID]bool // by family
	families   map[job.ID][]*Stage        // the oldest first
	blocks     map[*Stage]*stageBlock
}

// NewGraph returns an empty graph. load returns the latest records of the job, array or heterogeneous job with an ID, and none
// if it is unknown or hidden. kills reports whether a failed dependency cancels a job.
func NewGraph(load func(job.ID) ([]*job.Job, error), kills func(*job.Request) bool) *Graph {
	return &Graph{
		load: load, kills: kills, stages: map[job.ID]*Stage{}, taskOf: map[job.ID]*taskset.Set{}, dependents: map[job.ID]map[job.ID]bool{},
		reruns: map[job.ID]map[job.ID]bool{}, families: map[job.ID][]*Stage{}, blocks: map[*Stage]*stageBlock{},
	}
}

// Err returns the first error of loading a stage. After one, no result is valid.
func (g *Graph) Err() error { return g.err }

// Stage returns the stage that a job belongs to, or nil if it is unknown.
func (g *Graph) Stage(id job.ID) *Stage {
	s, isLoaded := g.stages[id]
	if isLoaded || id == 0 || g.err != nil {
		return s
	}
	var records []*job.Job
	records, g.err = g.load(id)
	g.stages[id] = nil
	switch {
	case len(records) == 0:
	case StageID(records[0]) != id:
		g.stages[id], g.taskOf[id] = g.Stage(StageID(records[0])), tasksOf(records[0])
	default:
		g.stages[id] = newStage(records, g.kills)
	}
	return g.stages[id]
}

// Target returns the stage and the tasks that a dependency names. The stage is nil if it is unknown.
func (g *Graph) Target(d job.Dependency) (*Stage, *taskset.Set) {
	s := g.Stage(d.On)
	switch {
	case s == nil:
		return nil, nil
	case d.Task != job.NoTask:
		return s, taskset.Of(int(d.Task))
	case s.ID != d.On:
		return s, g.taskOf[d.On]
	}
	return s, s.Tasks
}

// HasLinks reports whether Link has any use for a record.
func HasLinks(j *job.Job) bool { return len(j.Deps) > 0 || len(j.After) > 0 || rerunOf(j) != 0 }

// Link makes a record known to the jobs that it depends on or repeats, which cannot find it by themselves. All calls must
// precede the analysis.
func (g *Graph) Link(j *job.Job) {
	for _, d := range j.Deps {
		addEdge(g.dependents, d.On, StageID(j))
	}
	for _, id := range j.After {
		addEdge(g.dependents, id, StageID(j))
	}
	addEdge(g.reruns, rerunOf(j), StageID(j))
}

// IsLinked reports whether a record has dependencies, or any linked record depends on it or repeats it.
func (g *Graph) IsLinked(j *job.Job) bool {
	return HasLinks(j) || g.dependents[j.ID] != nil || g.dependents[StageID(j)] != nil || g.reruns[StageID(j)] != nil
}

// LinkRerun is like Link for a rerun whose record may not say so.
func (g *Graph) LinkRerun(original, rerun *Stage) {
	rerun.RerunOf = original.Family()
	addEdge(g.reruns, rerun.RerunOf, rerun.ID)
}

func addEdge(edges map[job.ID]map[job.ID]bool, from, to job.ID) {
	if from == 0 {
		return
	}
	if edges[from] == nil {
		edges[from] = map[job.ID]bool{}
	}
	edges[from][to] = true
}

// known returns the stages with the IDs, in their order, without the unknown ones.
func (g *Graph) known(ids []job.ID) (stages []*Stage) {
	for _, id := range ids {
		if s := g.Stage(id); s != nil {
			stages = append(stages, s)
		}
	}
	return stages
}

// Dependents returns the linked stages that depend on s, or did so until they started.
func (g *Graph) Dependents(s *Stage) []*Stage {
	ids := slices.Collect(maps.Keys(g.dependents[s.ID]))
	for _, j := range s.Records {
		ids = slices.AppendSeq(ids, maps.Keys(g.dependents[j.ID]))
	}
	slices.Sort(ids)
	return g.known(slices.Compact(ids))
}

// Upstream returns the stages that s depends on, or did until it started.
func (g *Graph) Upstream(s *Stage) []*Stage {
	var ids []job.ID
	for _, j := range s.Records {
		ids = append(ids, j.After...)
		for _, d := range j.Deps {
			ids = append(ids, d.On)
		}
	}
	slices.Sort(ids)
	stages := g.known(slices.Compact(ids))
	slices.SortFunc(stages, compareIDs)
	return slices.Compact(stages)
}

func compareIDs(a, b *Stage) int { return cmp.Compare(a.ID, b.ID) }

// family returns the first stage that s repeats, if it is known, and all linked reruns of that, the oldest first.
func (g *Graph) family(s *Stage) []*Stage {
	root := s.Family()
	if g.families[root] == nil {
		ids := slices.AppendSeq([]job.ID{root, s.ID}, maps.Keys(g.reruns[root]))
		slices.Sort(ids)
		g.families[root] = g.known(slices.Compact(ids))
	}
	return g.families[root]
}

// Part is some tasks of a stage.
type Part struct {
	Stage *Stage
	Tasks *taskset.Set
}

// Reruns returns the latest reruns of those of the given tasks of s that have failed, and the other tasks.
func (g *Graph) Reruns(s *Stage, tasks *taskset.Set) (reruns []Part, rest *taskset.Set) {
	failed := tasks.Intersect(s.Failed)
	if failed.Empty() {
		return nil, tasks
	}
	for _, later := range slices.Backward(g.family(s)) {
		if later == s {
			break
		}
		if repeated := failed.Intersect(later.Tasks); !repeated.Empty() && later.IsArray == s.IsArray {
			reruns = append(reruns, Part{later, repeated})
			failed, tasks = failed.Without(repeated), tasks.Without(repeated)
		}
	}
	return reruns, tasks
}

// Repeated returns those of the given tasks of s that have failed and whose latest rerun has not, and one such rerun.
func (g *Graph) Repeated(s *Stage, tasks *taskset.Set) (repeated *taskset.Set, as job.ID) {
	reruns, _ := g.Reruns(s, tasks)
	for _, rerun := range reruns {
		if live := rerun.Tasks.Without(rerun.Stage.Failed); !live.Empty() {
			repeated, as = taskset.Union(repeated, live), cmp.Or(as, rerun.Stage.ID)
		}
	}
	return repeated, as
}

// Downstream returns the stages that depend on the given ones through any number of others, in the order of their distance.
func (g *Graph) Downstream(from ...*Stage) []*Stage {
	return g.reach(from, g.Dependents)[len(from):]
}

// Ancestors returns the stages that the given ones depend on through any number of others. It needs no links.
func (g *Graph) Ancestors(from ...*Stage) []*Stage {
	return g.reach(from, g.Upstream)[len(from):]
}

// Pipeline returns the stages that dependencies and reruns connect with the given ones, by ID.
func (g *Graph) Pipeline(from ...*Stage) []*Stage {
	hasFamily := map[job.ID]bool{}
	stages := g.reach(from, func(s *Stage) []*Stage {
		next := append(g.Dependents(s), g.Upstream(s)...)
		if !hasFamily[s.Family()] {
			hasFamily[s.Family()] = true
			next = append(next, g.family(s)...)
		}
		return next
	})
	slices.SortFunc(stages, compareIDs)
	return slices.Compact(stages)
}

// reach returns from, followed by the other stages that next leads to.
func (g *Graph) reach(from []*Stage, next func(*Stage) []*Stage) []*Stage {
	found := slices.Clone(from)
	seen := map[*Stage]bool{}
	for _, s := range from {
		seen[s] = true
	}
	for i := 0; i < len(found); i++ {
		for _, s := range next(found[i]) {
			if !seen[s] {
				seen[s] = true
				found = append(found, s)
			}
		}
	}
	return found
}

// Awaited returns the stage at the start of the chain that a pending stage waits for, and the number of links to it. That
// is s itself if it waits for no other.
func (g *Graph) Awaited(s *Stage) (first *Stage, links int) {
	isOpen := func(d job.Dependency) bool { return d.State == job.DependUnfulfilled && g.Stage(d.On) != nil }
	for seen := map[*Stage]bool{}; !seen[s]; links++ {
		seen[s] = true
		at := slices.IndexFunc(s.Waits, func(w Wait) bool { return w.IsPending && !w.isMet() && slices.ContainsFunc(w.Deps, isOpen) })
		if at < 0 {
			break
		}
		deps := s.Waits[at].Deps
		s = g.Stage(deps[slices.IndexFunc(deps, isOpen)].On)
	}
	return s, links
}

// isMet reports whether one fulfilled dependency makes the others irrelevant.
func (w *Wait) isMet() bool {
	return w.AnyDep && slices.ContainsFunc(w.Deps, func(d job.Dependency) bool { return d.State == job.DependFulfilled })
}
