package sim

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/sched/sim/trace"
	"muster/state"
)

// epoch is the time at which a workload begins, in milliseconds: times of traces
// count from their own zero.
const epoch = job.Time(1_000_000_000_000)

// Machine is a cluster of so many processors that are all alike: the machine of
// a trace that says no more. They are those of one node as far as they can be dealt to equal sockets, since a
// planned start is tied to its nodes, and in such a trace any processors will do.
func Machine(procs int) partition.Cluster {
	c := partition.Cluster{Name: "machine", Policy: partition.Policy{AllocCores: true}}
	for left := procs; left > 0; {
		sockets := (left + math.MaxUint16 - 1) / math.MaxUint16
		cores := left / sockets
		c.Nodes = append(c.Nodes, partition.Node{Name: fmt.Sprintf("n%d", len(c.Nodes)+1),
			Declared: partition.Shape{Sockets: uint16(sockets), CoresPerSocket: uint16(cores), ThreadsPerCore: 1, CPUs: uint32(sockets * cores), MemoryMB: 1}})
		left -= sockets * cores
	}
	c.Partitions = []partition.Partition{{Name: "main", NodeList: "ALL", Default: true}}
	return c
}

// GPUCluster is a cluster of the nodes of a list. A node's model is also a feature of it.
func GPUCluster(nodes []trace.GPUNode) partition.Cluster {
	c := partition.Cluster{Name: "openb", Policy: partition.Policy{AllocCores: true, TrackMemory: true},
		Partitions: []partition.Partition{{Name: "main", NodeList: "ALL", Default: true}}}
	for i := range nodes {
		n := &nodes[i]
		cpus := max(1, n.CPU/1000)
		node := partition.Node{Name: n.Name, Declared: partition.Shape{Sockets: 1, CoresPerSocket: uint16(cpus), ThreadsPerCore: 1, CPUs: uint32(cpus), MemoryMB: uint64(n.MiB)}}
		if n.Model != "" {
			node.Features = []string{n.Model}
		}
		for k := range n.GPUs {
			node.Gres.Devices = append(node.Gres.Devices, gres.Device{Name: "gpu", Type: n.Model, Index: k})
		}
		c.Nodes = append(c.Nodes, node)
	}
	return c
}

// Options say how a trace becomes tasks.
type Options struct {
	Clairvoyant bool // limits are the run times
	From, Count int  // only jobs from this place on, and so many; 0 is all
}

// Tasks makes tasks of the jobs of a trace that ran. A job without a limit gets
// its run time as one; limits are rounded up to minutes. Jobs larger than the
// cluster are left out and counted; a dependency on one, or on a job before the
// part that is played, counts as fulfilled.
func Tasks(w *trace.Workload, c *partition.Cluster, o Options) (list []Task, left int) {
	cpus := 0
	for i := range c.Nodes {
		cpus += int(c.Nodes[i].Size().CPUs)
	}
	list = make([]Task, 0, len(w.Jobs))
	m := maker{cluster: c, clairvoyant: o.Clairvoyant, uids: map[string]uint32{}, plain: map[plain][]state.NewJob{}}
	first := true
	var zero int64
	for i := range w.Jobs {
		j := &w.Jobs[i]
		if j.Run <= 0 || j.Request == nil && (j.Procs <= 0 || j.Procs > cpus) {
			left++
			continue
		}
		if first || j.Submit < zero {
			first = false
			zero = j.Submit
		}
		list = append(list, m.task(j))
	}
	for i := range list {
		list[i].At += epoch - job.Time(zero)*1000
	}
	byTime := func(a, b Task) int { return cmp.Compare(a.At, b.At) }
	if !slices.IsSortedFunc(list, byTime) { // most traces are, and tasks are large
		slices.SortStableFunc(list, byTime)
	}
	if o.From > 0 {
		list = list[min(o.From, len(list)):]
	}
	if o.Count > 0 {
		list = list[:min(o.Count, len(list))]
	}
	depend(list)
	return list, left
}

// depend takes dependencies on what is not in the list as fulfilled.
func depend(list []Task) {
	if !slices.ContainsFunc(list, func(t Task) bool { return len(t.New[0].Deps) > 0 }) {
		return
	}
	played := map[job.ID]bool{}
	for i := range list {
		if n := &list[i].New[0]; len(n.Deps) > 0 {
			open := slices.DeleteFunc(slices.Clone(n.Deps), func(d job.Dependency) bool { return d.On != 0 && !played[d.On] })
			if n.AnyDep && len(open) < len(n.Deps) {
				open = nil // one is enough
			}
			n.Deps = open
		}
		played[list[i].ID] = true
	}
}

// maker makes tasks of the jobs of a trace.
type maker struct {
	cluster     *partition.Cluster
	clairvoyant bool
	uids        map[string]uint32 // by user, since a uid is what tells them apart
	// plain has what was made for jobs that ask for processors alone. Users submit the same again
	// and again: of a long trace that saves most of the memory.
	plain map[plain][]state.NewJob
}

// plain is all that tells apart jobs that ask for processors alone.
type plain struct {
	user, account, qos string
	procs              int
	limit              job.Minutes
}

// uidOf numbers the users.
func (m *maker) uidOf(user string) uint32 {
	uid, ok := m.uids[user]
	if !ok {
		uid = 1000 + uint32(len(m.uids))
		m.uids[user] = uid
	}
	return uid
}

func (m *maker) task(j *trace.Job) Task {
	run := j.Run
	limit := j.Estimate()
	if j.Limit > 0 {
		run = min(run, limit)
	}
	if m.clairvoyant {
		limit = run
	}
	t := Task{At: job.Time(j.Submit) * 1000, Run: job.Time(run) * 1000, ID: job.ID(j.ID)}
	minutes := job.Minutes((limit + 59) / 60)
	if j.Request != nil || j.Array != nil || len(j.Deps) > 0 {
		t.New = m.submit(j, minutes)
		if j.Array != nil {
			t.Runs = runs(j.Array, j)
		}
		return t
	}
	key := plain{j.User, j.Account, j.QOS, j.Procs, minutes}
	t.New = m.plain[key]
	if t.New == nil {
		t.New = m.submit(j, minutes)
		m.plain[key] = t.New
	}
	return t
}

// submit is what the submit of a job says, which runs so many minutes at most unless its request
// says otherwise.
func (m *maker) submit(j *trace.Job, limit job.Minutes) []state.NewJob {
	n := state.NewJob{Owner: job.Owner{User: j.User, UID: m.uidOf(j.User)}, Account: j.Account, QOS: j.QOS, Deps: j.Deps, AnyDep: j.AnyDep}
	r := &n.Request
	if j.Request != nil {
		*r = *j.Request
	} else {
		r.Size = job.Size{Tasks: uint32(j.Procs), CPUsPerTask: 1, MinCPUs: uint32(j.Procs)}
	}
	if len(r.Partitions) == 0 {
		r.Partitions = []string{defaultPartition(m.cluster)}
	}
	if r.Timing.Limit == 0 || m.clairvoyant {
		r.Timing.Limit = limit
	}
	r.Requeue = true
	if a := j.Array; a != nil {
		n.Tasks = a.Tasks
		n.Limit = a.Limit
		n.Bounds = a.Bounds
	}
	return []state.NewJob{n}
}

// runs are the run times of an array's tasks, ended by the limit; nil: all as long.
func runs(a *trace.Array, j *trace.Job) map[uint32]job.Time {
	if a.Runs == nil {
		return nil
	}
	out := make(map[uint32]job.Time, len(a.Runs))
	for index, run := range a.Runs {
		if j.Limit > 0 {
			run = min(run, j.Limit)
		}
		out[index] = job.Time(run) * 1000
	}
	return out
}

// defaultPartition is the partition of jobs that name none.
func defaultPartition(c *partition.Cluster) string {
	for i := range c.Partitions {
		if c.Partitions[i].Default {
			return c.Partitions[i].Name
		}
	}
	if len(c.Partitions) > 0 {
		return c.Partitions[0].Name
	}
	return ""
}
