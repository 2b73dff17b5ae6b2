package event

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/internal/taskset"
	"muster/job"
)

// MaxFilterJobs is the maximum length of Filter.Jobs.
const MaxFilterJobs = 1000

// Filter selects events. An event must match every field that is set.
type Filter struct {
	Types []string `wire:"1"` // types, such as "job.ended", or whole categories, such as "node"
	// Jobs selects the events of these jobs, and the health events that list them as affected.
	Jobs []JobRef `wire:"2"`
	// Nodes is a hostlist expression. It selects the events of these nodes and of the jobs that are
	// allocated any of them.
	Nodes string   `wire:"3"`
	Since job.Time `wire:"4"` // earliest time of an event
}

// JobRef names a job, a whole array or heterogeneous job, or some tasks of an array.
type JobRef struct {
	ID    job.ID       `wire:"1"`
	Tasks *taskset.Set `wire:"2"` // nil means all
}

// Matcher is a validated Filter.
type Matcher struct {
	types      map[Type]bool
	categories map[Category]bool       // categories in which an event can match
	jobs       map[job.ID]bool         // selected as a whole
	tasks      map[job.ID]*taskset.Set // selected tasks, by array
	nodes      map[string]bool         // nil matches all nodes
	since      job.Time
}

// Size returns about how many bytes the Matcher for f takes. It returns an error for a malformed node list.
func (f *Filter) Size() (int, error) {
	const bytesPerNode = 80 // a string header in a list, and an entry in a map
	const bytesPerJob = 64  // an entry in a map
	nodes, err := hostlist.Measure(f.Nodes)
	if err != nil {
		return 0, fmt.Errorf("node list of the event filter: %w", err)
	}
	size := nodes.Bytes + nodes.Names*bytesPerNode + len(f.Jobs)*bytesPerJob
	for _, ref := range f.Jobs {
		if ref.Tasks != nil {
			size += ref.Tasks.Bytes()
		}
	}
	return size, nil
}

// Compile returns the Matcher for f. It returns an error if f names an unknown type, too many jobs
// or a malformed node list.
func (f *Filter) Compile() (*Matcher, error) {
	if len(f.Jobs) > MaxFilterJobs {
		return nil, fmt.Errorf("the event filter names %d jobs; the limit is %d", len(f.Jobs), MaxFilterJobs)
	}
	types, err := expandTypes(f.Types)
	if err != nil {
		return nil, err
	}
	m := &Matcher{types: setof.List(types), categories: map[Category]bool{}, since: f.Since}
	m.jobs, m.tasks = indexJobs(f.Jobs)
	for _, t := range types {
		m.categories[t.Category()] = true
	}
	if len(f.Jobs) > 0 {
		delete(m.categories, Nodes)
		delete(m.categories, Controllers)
	}
	if f.Nodes != "" {
		names, err := hostlist.Expand(f.Nodes)
		if err != nil {
			return nil, fmt.Errorf("node list of the event filter: %w", err)
		}
		m.nodes = setof.List(names)
		delete(m.categories, Controllers)
	}
	return m, nil
}

// indexJobs returns the jobs that refs select as a whole, and the tasks that they select of each array.
func indexJobs(refs []JobRef) (map[job.ID]bool, map[job.ID]*taskset.Set) {
	jobs := map[job.ID]bool{}
	parts := map[job.ID][]*taskset.Set{}
	for _, ref := range refs {
		if ref.Tasks == nil {
			jobs[ref.ID] = true
		} else {
			parts[ref.ID] = append(parts[ref.ID], ref.Tasks)
		}
	}
	tasks := map[job.ID]*taskset.Set{}
	for id, sets := range parts { // order does not matter: each key is set once
		tasks[id] = taskset.Union(sets...)
	}
	return jobs, tasks
}

// expandTypes returns the types that names select, or all types if there are no names.
func expandTypes(names []string) ([]Type, error) {
	all := Types()
	if len(names) == 0 {
		return all, nil
	}
	var selected []Type
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		before := len(selected)
		for _, t := range all {
			if string(t) == name || string(t.Category()) == name {
				selected = append(selected, t)
			}
		}
		if len(selected) == before {
			return nil, fmt.Errorf("unknown event type %.64q; want a category (%s) or one of %s", name, join(Categories()), join(all))
		}
	}
	return selected, nil
}

func join[T ~string](values []T) string {
	names := make([]string, len(values))
	for i, v := range values {
		names[i] = string(v)
	}
	return strings.Join(names, ", ")
}

// Match reports whether the filter selects e. A Dropped event matches if one of the events that it
// stands for might have.
func (m *Matcher) Match(e *Event) bool {
	if e.At < m.since || !m.categories[e.Category()] {
		return false
	}
	return e.Type == Dropped || m.types[e.Type] && m.matchesJobs(e) && m.matchesNodes(e)
}

func (m *Matcher) matchesJobs(e *Event) bool {
	j := e.Job
	switch {
	case len(m.jobs) == 0 && len(m.tasks) == 0:
		return true
	case e.Health != nil:
		return slices.ContainsFunc(e.Health.Jobs, func(id job.ID) bool { return m.jobs[id] })
	case m.jobs[j.ID] || m.jobs[j.ArrayID] || m.jobs[j.HetID]:
		return true
	case j.Tasks != nil:
		return m.tasks[j.ArrayID].Overlaps(j.Tasks)
	}
	return m.tasks[j.ArrayID].Has(int(j.Task))
}

func (m *Matcher) matchesNodes(e *Event) bool {
	switch {
	case m.nodes == nil:
		return true
	case e.Node != nil:
		return m.nodes[e.Node.Name]
	case e.Health != nil:
		return m.nodes[e.Health.Node]
	}
	names, _ := hostlist.Expand(e.Job.Nodes) // a job without nodes matches none
	return m.nodes[e.Job.FailedNode] || slices.ContainsFunc(names, func(name string) bool { return m.nodes[name] })
}
