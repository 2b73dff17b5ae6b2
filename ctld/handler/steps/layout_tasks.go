package steps

import (
	"strconv"
	"strings"

	"muster/job"
)

// taskCount is how many tasks there are: as many as asked for, else by node.
func (p *stepPlan) taskCount(j *job.Job) uint32 {
	switch {
	case p.req.Tasks > 0:
		return p.req.Tasks
	case p.req.TasksPerNode > 0:
		return p.req.TasksPerNode * uint32(len(p.nodes))
	case p.req.Fill:
		count := uint32(0)
		for i := range p.nodes {
			count += max(1, p.nodes[i].usable/p.cpusPerTask())
		}
		return count
	}
	return uint32(len(p.nodes))
}

// spread says how many tasks each node gets; false if there is no room. As in Slurm each
// node must have the CPUs for a task of several, and all together those for all tasks, but not each for
// as many as the distribution gives it.
func (p *stepPlan) spread(count uint32, cpus func(*stepNode) uint32) ([]uint32, bool) {
	room := make([]uint32, len(p.nodes))
	total := uint64(0)
	each := true
	for i := range p.nodes {
		has := cpus(&p.nodes[i])
		each = each && (has >= p.cpusPerTask() || p.cpusPerTask() == 1)
		total += uint64(has)
		room[i] = max(1, min(has, p.nodes[i].usable)/p.cpusPerTask())
		if p.req.TasksPerNode > 0 {
			room[i] = min(room[i], p.req.TasksPerNode)
		}
		room[i] = min(room[i], p.devicesFor(&p.nodes[i]))
	}
	enough := p.req.Overcommit || each && total >= uint64(count)*uint64(p.cpusPerTask())
	if p.arbitrary() {
		return p.listed(count), enough && len(p.req.Nodes) > 0
	}
	d := dealing{room: room, out: make([]uint32, len(room)), left: count}
	switch dist := strings.ToLower(p.req.Dist); {
	case strings.HasPrefix(dist, "plane"):
		d.byPlanes(max(1, p.stride()))
	case p.stride() == 1:
		d.cyclic()
	case p.packed():
		d.each(1, false)
		d.inTurns(maxStepTasks)
	default:
		d.inTurns(1)
	}
	return d.out, enough
}

// devicesFor is for how many tasks a node of the job has the devices that each wants.
func (p *stepPlan) devicesFor(n *stepNode) uint32 {
	tasks := uint64(maxStepTasks)
	for _, want := range p.req.Gres.PerTask {
		tasks = min(tasks, devicesOf(n.share, want)/max(1, want.Count))
	}
	return uint32(tasks)
}

// dealing deals tasks out to nodes that have room for some each, in the ways of Slurm's
// distributions (srun(1), --distribution). Once all nodes are full it goes on regardless.
type dealing struct {
	room, out []uint32 // by node: how many it has CPUs for, and how many it got
	left      uint32
}

// each gives every node up to so many of the tasks that are left, and says whether any got one.
func (d *dealing) each(most uint32, full bool) bool {
	before := d.left
	for i := range d.out {
		n := min(most, d.left)
		if !full {
			n = min(n, d.room[i]-min(d.room[i], d.out[i]))
		}
		d.out[i] += n
		d.left -= n
	}
	return d.left < before
}

// inTurns gives every node so many in turn until they are full, then one by one.
func (d *dealing) inTurns(turn uint32) {
	for d.left > 0 && d.each(turn, false) {
	}
	for d.left > 0 {
		d.each(1, true)
	}
}

// cyclic is inTurns where a node that is full goes on together with the others if the tasks are too
// many for all.
func (d *dealing) cyclic() {
	if total := sum(d.room); total < d.left {
		nodes := uint32(len(d.room))
		more := (d.left - total + nodes - 1) / nodes
		for i := range d.room {
			d.room[i] += more
		}
	}
	d.inTurns(1)
}

// byPlanes gives every node one, and then up to so many in turn.
func (d *dealing) byPlanes(size uint32) {
	d.each(1, true)
	d.each(size-1, false)
	for d.left > 0 && d.each(size, false) {
	}
	for d.left > 0 {
		d.each(size, true)
	}
}

// arbitrary tells whether the tasks go where the list of nodes says, one by one.
func (p *stepPlan) arbitrary() bool { return strings.HasPrefix(p.req.Dist, "arbitrary") }

// listed counts how often each node is named for a task. A list that is too short
// begins again.
func (p *stepPlan) listed(count uint32) []uint32 {
	out := make([]uint32, len(p.nodes))
	places := p.places()
	for task := range count {
		if at, ok := places[p.nodeOf(task)]; ok {
			out[at]++
		}
	}
	return out
}

// nodeOf is the node that the list names for a task.
func (p *stepPlan) nodeOf(task uint32) string { return p.req.Nodes[int(task)%len(p.req.Nodes)] }

// places are the numbers of the plan's nodes by their names.
func (p *stepPlan) places() map[string]int {
	places := make(map[string]int, len(p.nodes))
	for i := range p.nodes {
		places[p.nodes[i].share.Name] = i
	}
	return places
}

// stride is how many tasks a node gets in turn: one with a cyclic distribution, N
// with plane=N (srun(1), --distribution); 0: node by node.
func (p *stepPlan) stride() uint32 {
	dist, _, _ := strings.Cut(strings.ToLower(p.req.Dist), ":")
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

// rank numbers the tasks: node by node, or in turns of some for each node.
func (p *stepPlan) rank(perNode []uint32) {
	if p.arbitrary() {
		places := p.places()
		for task := range sum(perNode) {
			n := &p.nodes[places[p.nodeOf(task)]]
			n.ranks = append(n.ranks, task)
		}
		return
	}
	turn := p.stride()
	if turn == 0 {
		turn = maxStepTasks
	}
	next := uint32(0)
	for more := true; more; {
		more = false
		for i := range p.nodes {
			n := &p.nodes[i]
			for range min(turn, perNode[i]-uint32(len(n.ranks))) {
				n.ranks = append(n.ranks, next)
				next = next + 1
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
