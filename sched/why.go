package sched

import (
	"slices"
	"strconv"

	"muster/gres"
	"muster/job"
	"muster/partition/placement"
)

// reasons puts into words what keeps jobs from starting now.
type reasons struct {
	*finder
	waited []*Partition // in which a job waits for resources
	nodes  []int        // working memory of roomy
}

// why says what keeps a job of the trial from starting now, the binding reason
// first. The first of a class works it out, for all of them. A job with a planned
// start is not hopeless.
func (r *reasons) why(t *trial, planned bool) []PendingReason {
	if t.behind != nil && (!planned || t.hopeless == nil) {
		return t.behind
	}
	if !planned {
		if hopeless := r.never(t); hopeless != nil {
			return hopeless
		}
	}
	short := r.shortages(t)
	if short[0].Reason != job.ReasonResources || !r.waitsIn(t.part) {
		return short
	}
	t.behind = t.said.behind
	return t.behind
}

// saying is that too few nodes have room, in words. While the numbers are the same, the next
// plan says the same.
type saying struct {
	free, cpus    int             // nodes with room for a part of the job, and what is free there
	alone, behind []PendingReason // for the first in a partition, and for those behind others
}

// say puts into words what is free for a trial.
func (t *trial) say(free, cpus int) []PendingReason {
	if s := &t.said; s.alone == nil || s.free != free || s.cpus != cpus {
		*s = t.inWords(free, cpus)
	}
	return t.said.alone
}

func (t *trial) inWords(free, cpus int) saying {
	alone := []PendingReason{{job.ReasonResources, t.lack(free, cpus) + t.nearness() + t.namedNodes()}}
	behind := []PendingReason{{job.ReasonPriority, "jobs ahead of it are waiting for the same nodes"}, alone[0]}
	return saying{free: free, cpus: cpus, alone: alone, behind: behind}
}

// shortages lists all that a job of the trial would need and that is not there
// now: licences, nodes that are kept for others, room on nodes. It is asked when
// one of them is short.
func (r *reasons) shortages(t *trial) []PendingReason {
	if t.short != nil {
		return t.short
	}
	defer func(steps int) { r.steps = steps }(r.steps) // else a plan with reasons would decide less than a silent one
	end := endOf(r.now, t.limit)
	_, licensed := r.licensesAt(t, r.now, end)
	if !licensed {
		t.short = append(t.short, t.unlicensed())
		if _, ok := r.place(t, r.now, end, false); ok {
			return t.short
		}
	}
	if why := r.keptForOthers(t, end); why.Reason != job.ReasonNone {
		t.short = append(t.short, why)
		return t.short
	}
	lacks := t.say(r.room(t, end))
	if t.short == nil {
		t.short = lacks
	} else {
		t.short = append(t.short, lacks...)
	}
	return t.short
}

// unlicensed is that the licences of a trial's jobs are in use.
func (t *trial) unlicensed() PendingReason {
	return PendingReason{job.ReasonLicenses, "licenses are in use: " + t.class.Request.Licenses}
}

// waitsIn tells whether a job ahead already waits for resources of a partition; from
// now on one does.
func (r *reasons) waitsIn(p *Partition) bool {
	if slices.Contains(r.waited, p) {
		return true
	}
	r.waited = append(r.waited, p)
	return false
}

// keptForOthers is the reason of a job that only reservations of others keep from
// starting now.
func (r *reasons) keptForOthers(t *trial, end job.Time) PendingReason {
	if r.reserved == nil || t.none && !r.anyAside(t, end) || !r.unless(&t.unkept, t, func() bool { return r.onlyReserved(t, end) }) {
		return PendingReason{}
	}
	for _, i := range t.nodes {
		switch resv := r.blocked(i, r.now, end, t); {
		case resv == nil:
		case resv.IsMaintenance():
			return PendingReason{job.ReasonReqNodeNotAvail, "Reserved for maintenance"}
		default:
			return PendingReason{job.ReasonReqNodeNotAvail, "May be reserved for other job"}
		}
	}
	return PendingReason{}
}

// anyAside tells whether the grid would leave any node that is kept for others to a job
// which starts now.
func (r *reasons) anyAside(t *trial, end job.Time) bool {
	return len(r.setAside) > 0 && r.grid.aside.any(t.where, t.rows, r.grid.until(end))
}

// onlyReserved tells whether a job could start now if there were no reservations
// of others.
func (r *reasons) onlyReserved(t *trial, end job.Time) bool {
	if t.rows == nil {
		_, ok := r.place(t, r.now, end, true)
		return ok
	}
	if len(t.class.Features.Counts) == 0 && len(t.class.Features.Any) == 1 {
		// Most often none of the nodes kept for others has room: then the rest need
		// not be looked at.
		r.cands = r.cands[:0]
		any := false
		for word := t.low; word <= t.high && !any; word++ {
			for set := r.asideRoom(t, word, end); set != 0 && !any; {
				i := word*64 + lowest(&set)
				any = r.blocked(i, r.now, end, t) != nil && r.hasRoom(t, i, end)
			}
		}
		r.cands = r.cands[:0]
		if !any {
			return false
		}
	}
	return r.placeAnyway(t, end)
}

// asideRoom lists the nodes of a word that are kept for others and may have room now.
func (r *reasons) asideRoom(t *trial, word int, end job.Time) uint64 {
	set := t.bits[word] & r.asideBits[word]
	if set == 0 {
		return 0
	}
	return r.grid.aside.pick(word, set, t.rows, r.grid.until(end))
}

// hasRoom makes a node a candidate if it has room now for some part of a job,
// reservations or not.
func (r *reasons) hasRoom(t *trial, node int, end job.Time) bool {
	t.min.kinds = r.grid.own[node].gpus
	if !r.lines[node].hasAll(r.now, end, &t.min) {
		return false
	}
	x := r.addCandidate(t, node, false, r.now, end)
	if t.need.Capacity(x.Host, &x.Free, leastTasks(t.need), &t.cost) < leastTasks(t.need) {
		r.cands = r.cands[:len(r.cands)-1]
		return false
	}
	return true
}

// placeAnyway tells whether a job could be placed now on all that the grid leaves
// to it and the nodes that are set aside.
func (r *reasons) placeAnyway(t *trial, end job.Time) bool {
	r.cands = r.cands[:0]
	last, enough := r.grid.until(end), t.least
	for word := t.low; word <= t.high; word++ {
		set := r.grid.now.pick(word, t.bits[word]&^r.asideBits[word], t.rows, last) | r.asideRoom(t, word, end)
		for set != 0 {
			if !r.hasRoom(t, word*64+lowest(&set), end) || len(r.cands) < enough {
				continue
			}
			if _, ok := r.choose(t); ok { // before a maintenance all nodes have room, and the first will do
				return true
			}
			enough *= 4
		}
	}
	_, ok := r.choose(t)
	return ok
}

// room counts the nodes that have room now for the least that a node of the job must take, and
// the CPUs that are free there.
func (r *reasons) room(t *trial, end job.Time) (free, cpus int) {
	nodes := t.nodes
	switch {
	case t.none:
		nodes = nil
	case r.grid != nil && t.resv == nil:
		nodes = r.roomy(t, end)
	}
	n, pool := t.need, r.poolOf(t)
	least := leastTasks(n)
	for _, i := range nodes {
		h := r.view.Nodes[i].Host
		r.lines[i].least(r.now, end, &t.room)
		if pool.hasParts() {
			pool.lend(i, &t.room)
		}
		t.room.Sockets = r.socketRoom(t, i, r.now)
		if jobGPUs(n) > 0 && h.CountGPUs(&t.room) <= 0 {
			continue
		}
		if r.blocked(i, r.now, end, t) == nil && n.Capacity(h, &t.room, least, &t.cost) >= least {
			free++
			cpus += t.room.Cores * h.Threads
		}
	}
	t.room.Sockets = nil
	return free, cpus
}

// lack says what is asked, and how much room there is.
func (t *trial) lack(free, cpus int) string {
	n := t.need
	least := leastTasks(n)
	switch {
	case n.WholeNodes || n.Isolated:
		return "needs " + count(t.least, "node") + " without other jobs; " + strconv.Itoa(free) + " are free"
	case n.Tasks > 0 && n.MinNodes <= 1 && n.MaxNodes != 1:
		return "needs " + count(n.Tasks, "task") + " of " + count(n.CPUsPerTask, "CPU") + besidesCPUs(n) + "; " + strconv.Itoa(free) +
			" nodes can run at least one task, with " + strconv.Itoa(cpus) + " CPUs free in total"
	}
	tasks := least
	if n.MinNodes > 1 {
		tasks = max(1, n.TasksPerNode)
	}
	return "needs " + count(t.least, "node") + " with " + count(tasks*n.CPUsPerTask, "CPU") + besidesCPUs(n) +
		"; " + strconv.Itoa(free) + " of the nodes could hold a share of it now"
}

// namedNodes says that room on other nodes does not replace those that a job names; it is empty if it names none.
func (t *trial) namedNodes() string {
	if len(t.musts) == 0 {
		return ""
	}
	return "; they must include the nodes of --nodelist"
}

// nearness says why not just any nodes with room will do; it is empty if they will.
func (t *trial) nearness() string {
	switch {
	case t.need.Contiguous:
		return "; its nodes must be consecutive (--contiguous)"
	case !t.strict():
		return ""
	case t.apart():
		return "; no other job may use its blocks or switches (--exclusive=topo)"
	case t.segment(1) > 0:
		return "; each segment must fit in one block or switch (--segment)"
	case t.inBlocks():
		return "; its nodes must fit the topology's block sizes"
	}
	return "; it is still waiting for nodes within its switch limit (--switches)"
}

// besidesCPUs lists what else a job needs of its nodes, each behind a comma.
func besidesCPUs(n *placement.Requirements) string {
	text := ""
	if n.TrackMemory {
		text = memoryInWords(n.Memory)
	}
	for i, list := range [...]gres.Spec{n.GRES.Node, n.GRES.Task, n.GRES.Job} {
		if len(list) > 0 {
			text += ", " + list.String() + [...]string{" on each node", " for each task", " in total"}[i]
		}
	}
	if n.CPUsPerGPU > 0 {
		text += ", " + count(n.CPUsPerGPU, "CPU") + " for each GPU"
	}
	if n.GPUsPerSocket > 0 {
		text += ", " + count(n.GPUsPerSocket, "GPU") + " on each socket"
	}
	if n.TasksPerSocket > 0 {
		text += ", at most " + count(n.TasksPerSocket, "task") + " on each socket"
	}
	if n.EnforceBinding {
		text += ", cores on the sockets of its GPUs"
	}
	return text
}

func memoryInWords(m job.Memory) string {
	unit := "node"
	switch {
	case m.Per == job.MemoryPerCPU:
		unit = "CPU"
	case m.Per == job.MemoryPerGPU:
		unit = "GPU"
	case m.MB == 0:
		return ", all of each node's memory"
	}
	return ", " + strconv.FormatUint(m.MB, 10) + " MB for each " + unit
}

// anyCore is the row of nodes with a core that is free.
var anyCore = []int{0}

// roomy lists the nodes that the grid does not rule out for a job that starts now.
func (r *reasons) roomy(t *trial, end job.Time) []int {
	r.nodes = r.nodes[:0]
	rows := t.rows
	if rows == nil {
		rows = anyCore
	}
	if t.high < 0 {
		return r.nodes
	}
	for w, set := range r.freeNow(t, rows, r.grid.until(end)) {
		for set != 0 {
			r.nodes = append(r.nodes, (t.low+w)*64+lowest(&set))
		}
	}
	return r.nodes
}

func count(n int, word string) string {
	if n == 1 {
		return "1 " + word
	}
	return strconv.Itoa(n) + " " + word + "s"
}
