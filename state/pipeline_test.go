package state

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/internal/taskset"
	"muster/job"
	"muster/job/pipeline"
)

// unit is one task of one stage of a pipeline, in whichever job it runs.
type unit struct {
	family job.ID
	task   int
}

// pipelineRun runs a pipeline on the state machine, which decides the dependencies independently of package pipeline.
type pipelineRun struct {
	*harness
	failures  map[unit]int    // how often each has yet to fail
	needs     map[unit][]unit // what must have succeeded before it starts
	successes map[unit]int
}

func (p *pipelineRun) graph() *pipeline.Graph {
	s := p.m.Snapshot()
	g := pipeline.NewGraph(func(id job.ID) ([]*job.Job, error) {
		if records := slices.Collect(s.ArrayJobs(id)); records != nil {
			return records, nil
		}
		return []*job.Job{s.Job(id)}, nil
	}, s.Cluster().Policy.KillsOnInvalidDep)
	for j := range s.Jobs() {
		g.Link(j)
	}
	return g
}

func (p *pipelineRun) submitStages(t *rapid.T) {
	var ids []job.ID
	sizes := map[job.ID]int{}
	for range rapid.IntRange(2, 6).Draw(t, "stages") {
		n := newJob()
		n.Request.Invocation = new(job.Invocation)
		n.Request.KillOnInvalidDep = rapid.SampledFrom([]job.TriState{job.No, job.Yes}).Draw(t, "kills")
		size := rapid.SampledFrom([]int{1, 3}).Draw(t, "tasks")
		if size > 1 {
			n.Tasks = taskset.Of(0, 1, 2)
		}
		for _, on := range ids {
			kind := rapid.SampledFrom([]job.DependKind{0, 0, job.DependAfterOK, job.DependAfterCorr, job.DependAfterAny}).Draw(t, "dependency")
			if kind != 0 {
				n.Deps = append(n.Deps, job.Dependency{Kind: kind, On: on, Task: job.NoTask})
			}
		}
		id := p.must(&Submit{Jobs: []NewJob{n}}).Jobs[0]
		ids, sizes[id] = append(ids, id), size
		for task := range size {
			u := unit{id, task}
			p.failures[u] = rapid.SampledFrom([]int{0, 0, 0, 1, 2}).Draw(t, "failures")
			p.successes[u] = 0
			for _, d := range n.Deps {
				for other := range sizes[d.On] {
					if d.Kind == job.DependAfterOK || d.Kind == job.DependAfterCorr && (other == task || size == 1 || sizes[d.On] == 1) {
						p.needs[u] = append(p.needs[u], unit{d.On, other})
					}
				}
			}
		}
	}
}

// runOne runs a task that is eligible, and reports whether there was one.
func (p *pipelineRun) runOne(t *rapid.T) bool {
	eligible := slices.DeleteFunc(slices.Collect(p.m.Snapshot().PendingJobs()), func(j *job.Job) bool { return dependencyOutcome(j) != job.DependFulfilled })
	if len(eligible) == 0 {
		return false
	}
	j := eligible[rapid.IntRange(0, len(eligible)-1).Draw(t, "next")]
	stage := p.graph().Stage(j.ID)
	u, task := unit{stage.Family(), pipeline.TasksOf(j).Next(0)}, job.NoTask
	if stage.IsArray {
		task = uint32(u.task)
	}
	if blocked := p.graph().Blocked(stage); blocked.Tasks.Has(u.task) {
		t.Fatalf("task %d of job %d starts, but was said never to because of %+v", u.task, stage.ID, blocked.Cause)
	}
	for _, needed := range p.needs[u] {
		if p.successes[needed] == 0 {
			t.Fatalf("%v starts before %v has succeeded", u, needed)
		}
	}
	id := p.must(p.startCmd(j.ID, task, 0, "n1")).Jobs[0]
	if p.failures[u] > 0 {
		p.failures[u]--
		p.exit(id, 1)
	} else {
		p.successes[u]++
		p.exit(id, 0)
	}
	return true
}

func (p *pipelineRun) resubmit(s *pipeline.Stage, w pipeline.Wait) job.ID {
	return p.submit(func(n *NewJob) {
		n.Request.KillOnInvalidDep = s.Records[0].Request.KillOnInvalidDep
		n.Request.Invocation = &job.Invocation{RerunOf: s.Family()}
		n.Deps = w.Deps
		if s.IsArray {
			n.Tasks = w.Tasks
		}
	})
}

// rerunOne does what muster rerun --failed does for one stage, and reports whether any had failed tasks without a rerun.
func (p *pipelineRun) rerunOne(t *rapid.T) bool {
	g := p.graph()
	failed := map[job.ID]*taskset.Set{}
	for j := range p.m.Snapshot().Jobs() {
		s := g.Stage(j.ID)
		if _, tasks := g.Reruns(s, s.Failed.Without(s.Dropped)); !tasks.Empty() {
			failed[s.ID] = tasks
		}
	}
	if len(failed) == 0 {
		return false
	}
	id := rapid.SampledFrom(slices.Sorted(maps.Keys(failed))).Draw(t, "rerun")
	p.resubmit(g.Stage(id), pipeline.Wait{Tasks: failed[id]})
	g = p.graph()
	ids := map[job.ID]job.ID{}
	for _, c := range g.Resume(g.Stage(id)) {
		c.Deps = slices.Clone(c.Deps)
		for i, d := range c.Deps {
			if actual := ids[d.On]; actual != 0 {
				c.Deps[i].On = actual
			}
		}
		target := Target{Job: c.Stage.ID}
		if c.Stage.IsArray {
			target.Tasks = c.Tasks
		}
		switch {
		case c.IsPending:
			p.do(&Update{Target: target, Deps: &Dependencies{List: c.Deps}})
		case c.As != 0:
			ids[c.As] = p.resubmit(c.Stage, c.Wait)
			if after := p.graph(); !after.Blocked(after.Stage(ids[c.As])).Tasks.Empty() {
				t.Fatalf("job %d was submitted again as job %d, which cannot start", c.Stage.ID, ids[c.As])
			}
		}
	}
	return true
}

func TestPipeline_CompletesWithOneRerunForEachFailure(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &pipelineRun{harness: newHarness(t), failures: map[unit]int{}, needs: map[unit][]unit{}, successes: map[unit]int{}}
		p.submitStages(t)
		for {
			if rapid.IntRange(0, 4).Draw(t, "early rerun") == 4 && p.rerunOne(t) || p.runOne(t) {
				continue
			}
			g := p.graph()
			for j := range p.m.Snapshot().PendingJobs() {
				if s := g.Stage(j.ID); !s.Pending.Without(g.Blocked(s).Tasks).Empty() {
					t.Fatalf("job %d waits for ever, and that is not noticed", s.ID)
				}
			}
			if !p.rerunOne(t) {
				break
			}
		}
		for u, count := range p.successes {
			if count != 1 {
				t.Fatalf("%v has succeeded %d times", u, count)
			}
		}
		g := p.graph()
		for _, s := range g.Pipeline(g.Stage(1)) {
			if outcome := g.Outcome(s, s.Tasks, true); outcome != pipeline.Succeeded && outcome != pipeline.Replaced {
				t.Fatalf("job %d has the outcome %s", s.ID, outcome)
			}
		}
	})
}
