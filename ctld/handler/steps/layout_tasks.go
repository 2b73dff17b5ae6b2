package steps

import (
	"strconv"
	"strings"
)

// taskCount returns the requested number of tasks, or derives it from the nodes if none was given.
func (l *stepLayout) taskCount() uint32 {
	switch {
	case l.req.Tasks > 0:
		return l.req.Tasks
	case l.req.TasksPerNode > 0:
		return l.req.TasksPerNode * uint32(len(l.nodes))
	case l.req.FillCPUs:
		count := uint32(0)
		for i := range l.nodes {
			if n := &l.nodes[i]; l.req.OwnJob { // the other threads of a core are not worth a second copy of the program
				count += max(1, n.share.Tasks)
			} else {
				count += uint32(max(1, l.task.TasksOn(int(n.share.CPUs), n.threads)))
			}
		}
		return count
	}
	return uint32(len(l.nodes))
}

// distributeTasks returns the number of tasks for each node, and false if they do not fit in the
// CPUs that cpus reports. As in Slurm, every node must fit one multi-CPU task and the nodes
// together must fit all tasks, but a node may get more tasks than it has CPUs for.
func (l *stepLayout) distributeTasks(count uint32, cpus func(*stepNode) uint32) ([]uint32, bool) {
	capacity := make([]uint32, len(l.nodes))
	total := uint64(0)
	taskFits := true
	for i := range l.nodes {
		n := &l.nodes[i]
		has := uint32(l.task.UsableCPUs(int(cpus(n)), n.threads))
		taskFits = taskFits && (has >= l.cpusPerTask() || l.cpusPerTask() == 1)
		total += uint64(has)
		capacity[i] = uint32(max(1, l.task.TasksOn(int(cpus(n)), n.threads)))
		if l.req.TasksPerNode > 0 {
			capacity[i] = min(capacity[i], l.req.TasksPerNode)
		}
		capacity[i] = min(capacity[i], l.maxTasksByGRES(n))
	}
	enough := l.req.Overcommit || taskFits && total >= uint64(count)*uint64(l.cpusPerTask())
	if l.isArbitrary() {
		return l.countListed(count), enough && len(l.req.Nodes) > 0
	}
	d := taskDistributor{capacity: capacity, assigned: make([]uint32, len(capacity)), left: count}
	switch dist := strings.ToLower(l.req.Dist); {
	case strings.HasPrefix(dist, "plane"):
		d.plane(max(1, l.stride()))
	case l.stride() == 1:
		d.cyclic()
	case l.isPacked():
		d.assignRound(1, false)
		d.roundRobin(maxStepTasks)
	default:
		d.roundRobin(1)
	}
	return d.assigned, enough
}

// maxTasksByGRES returns how many tasks the job's GRES on n suffice for, given the per-task
// request.
func (l *stepLayout) maxTasksByGRES(n *stepNode) uint32 {
	tasks := uint64(maxStepTasks)
	for _, want := range l.gres.PerTask {
		tasks = min(tasks, countGRES(n.share, want)/max(1, want.Count))
	}
	return uint32(tasks)
}

// taskDistributor assigns tasks to nodes following Slurm's distribution methods (srun(1),
// --distribution). When all nodes are full it oversubscribes them.
type taskDistributor struct {
	capacity []uint32 // tasks that each node has CPUs for
	assigned []uint32 // tasks assigned to each node
	left     uint32   // tasks not yet assigned
}

// assignRound gives each node up to limit of the remaining tasks and reports whether it assigned
// any. Capacity is ignored if oversubscribe is set.
func (d *taskDistributor) assignRound(limit uint32, oversubscribe bool) bool {
	before := d.left
	for i := range d.assigned {
		n := min(limit, d.left)
		if !oversubscribe {
			n = min(n, d.capacity[i]-min(d.capacity[i], d.assigned[i]))
		}
		d.assigned[i] += n
		d.left -= n
	}
	return d.left < before
}

// roundRobin assigns tasks in batches until all nodes are full, then one at a time.
func (d *taskDistributor) roundRobin(batch uint32) {
	for d.left > 0 && d.assignRound(batch, false) {
	}
	for d.left > 0 {
		d.assignRound(1, true)
	}
}

// cyclic assigns tasks one at a time. If they exceed the total capacity, it first raises every
// node's capacity by the same amount.
func (d *taskDistributor) cyclic() {
	if total := sum(d.capacity); total < d.left {
		nodes := uint32(len(d.capacity))
		more := (d.left - total + nodes - 1) / nodes
		for i := range d.capacity {
			d.capacity[i] += more
		}
	}
	d.roundRobin(1)
}

// plane gives every node one task and then assigns the rest in blocks of size.
func (d *taskDistributor) plane(size uint32) {
	d.assignRound(1, true)
	d.assignRound(size-1, false)
	for d.left > 0 && d.assignRound(size, false) {
	}
	for d.left > 0 {
		d.assignRound(size, true)
	}
}

// isArbitrary reports whether the node list dictates the node of each task.
func (l *stepLayout) isArbitrary() bool { return strings.HasPrefix(l.req.Dist, "arbitrary") }

// countListed returns each node's task count under the arbitrary distribution. A node list shorter
// than count repeats.
func (l *stepLayout) countListed(count uint32) []uint32 {
	out := make([]uint32, len(l.nodes))
	index := l.nodeIndex()
	for task := range count {
		if at, ok := index[l.listedNode(task)]; ok {
			out[at]++
		}
	}
	return out
}

// listedNode returns the node that the node list names for a task.
func (l *stepLayout) listedNode(task uint32) string { return l.req.Nodes[int(task)%len(l.req.Nodes)] }

// nodeIndex maps node names to indexes in l.nodes.
func (l *stepLayout) nodeIndex() map[string]int {
	places := make(map[string]int, len(l.nodes))
	for i := range l.nodes {
		places[l.nodes[i].share.Name] = i
	}
	return places
}

// stride returns how many consecutive ranks a node gets per round: 1 for cyclic, N for plane=N and
// 0 for block (srun(1), --distribution).
func (l *stepLayout) stride() uint32 {
	dist, _, _ := strings.Cut(strings.ToLower(l.req.Dist), ":")
	dist, _, _ = strings.Cut(dist, ",")
	if dist == "cyclic" {
		return 1
	}
	size, plane := strings.CutPrefix(dist, "plane=")
	n, err := strconv.ParseUint(size, 10, 32)
	if !plane || err != nil {
		return 0
	}
	return uint32(min(n, maxStepTasks))
}

// assignRanks gives the tasks on each node their global ranks according to the distribution.
func (l *stepLayout) assignRanks(perNode []uint32) {
	if l.isArbitrary() {
		index := l.nodeIndex()
		for task := range sum(perNode) {
			n := &l.nodes[index[l.listedNode(task)]]
			n.ranks = append(n.ranks, task)
		}
		return
	}
	batch := l.stride()
	if batch == 0 {
		batch = maxStepTasks
	}
	next := uint32(0)
	for more := true; more; {
		more = false
		for i := range l.nodes {
			n := &l.nodes[i]
			for range min(batch, perNode[i]-uint32(len(n.ranks))) {
				n.ranks = append(n.ranks, next)
				next++
				more = true
			}
		}
	}
}

func sum(list []uint32) uint32 {
	total := uint32(0)
	for _, n := range list {
		total += n
	}
	return total
}
