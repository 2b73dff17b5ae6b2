package placement

import "iter"

// With --ntasks-per-socket a job gets no more cores of a socket than so many tasks need. As in Slurm's
// cons_tres it has fewer tasks on a node, or waits, while the free cores are on too few sockets.

// BindTasks makes the need SocketBound if --ntasks-per-socket can keep it from free cores of any of some nodes.
// Others are searched for faster. Jobs that begin on empty nodes, or share cores, never wait for sockets.
func (n *Requirements) BindTasks(hosts iter.Seq[*Host]) {
	most := max(1, n.Tasks) // on one node
	if n.PerNode > 0 {
		most = n.PerNode
	}
	if n.TasksPerSocket == 0 || most <= n.TasksPerSocket || n.Whole || n.Alone || n.Overcommit || n.Others > 0 {
		return
	}
	for h := range hosts {
		n.TasksBound = n.TasksBound || n.leavesCores(h)
	}
}

// leavesCores tells whether the tasks of one socket take less than all of it, on a node with several.
func (n *Requirements) leavesCores(h *Host) bool {
	return h.Size.Sockets > 1 && h.Size.Sockets <= maxSockets && n.coresOfTasks(h, n.TasksPerSocket) < int(h.Size.CoresPerSocket)
}

// tasksBoundOn tells whether it matters for some tasks on which sockets of a node cores are free.
func (n *Requirements) tasksBoundOn(h *Host, tasks int) bool {
	return n.TasksBound && tasks > n.TasksPerSocket && n.leavesCores(h)
}

// coresOfTasks is how many cores some tasks run on.
func (n *Requirements) coresOfTasks(h *Host, tasks int) int {
	threads := h.Threads
	if n.ThreadsUsed > 0 {
		threads = min(threads, n.ThreadsUsed)
	}
	cores := (tasks*n.CPUsPerTask + threads - 1) / threads
	if n.TasksPerCore > 0 {
		cores = max(cores, (tasks+n.TasksPerCore-1)/n.TasksPerCore)
	}
	return cores
}

// CoresPerSocket is the most cores of one socket for a job with TasksPerSocket that has so many tasks and cores
// on a node. If it has other cores than its tasks come to (--mincpus, --overcommit) they are spread in proportion.
func (n *Requirements) CoresPerSocket(h *Host, tasks, cores int) int {
	if cores == n.coresOfTasks(h, tasks) {
		return n.coresOfTasks(h, n.TasksPerSocket)
	}
	return (cores*n.TasksPerSocket + tasks - 1) / tasks
}

// tasksFit tells whether the sockets have cores for some tasks, or as many as the idle node would have.
func (n *Requirements) tasksFit(h *Host, free *SocketRoom, tasks int) bool {
	each := n.coresOfTasks(h, n.TasksPerSocket)
	size := int(h.Size.CoresPerSocket)
	now, idle := 0, 0
	for i := range int(h.Size.Sockets) {
		now += min(each, free.cores[i])
		idle += min(each, max(0, h.Cores-i*size))
	}
	return now >= min(idle, n.coresOfTasks(h, tasks))
}
