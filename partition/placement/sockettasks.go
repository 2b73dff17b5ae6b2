package placement

import "iter"

// With --ntasks-per-socket a job gets no more cores on a socket than that many tasks need. As in
// Slurm's cons_tres, it runs fewer tasks on a node, or waits, if the free cores are on too few
// sockets.

// BindTasks makes the job SocketBound if --ntasks-per-socket could prevent it from using free
// cores on any of the hosts. Unbound jobs are faster to place. Jobs that start on empty nodes or
// share cores are never bound.
func (req *Requirements) BindTasks(hosts iter.Seq[*Host]) {
	limit := max(1, req.Tasks) // on one node
	if req.TasksPerNode > 0 {
		limit = req.TasksPerNode
	}
	ignoresBusyCores := req.WholeNodes || req.Isolated || req.Overcommit || req.MaxCoreSharers > 0
	if req.TasksPerSocket == 0 || limit <= req.TasksPerSocket || ignoresBusyCores {
		return
	}
	for h := range hosts {
		req.TasksBound = req.TasksBound || req.underfillsSocket(h)
	}
}

// underfillsSocket reports whether the host has several sockets and TasksPerSocket tasks use less
// than a whole one.
func (req *Requirements) underfillsSocket(h *Host) bool {
	return h.Size.Sockets > 1 && h.Size.Sockets <= maxSockets && req.coresForTasks(h, req.TasksPerSocket) < int(h.Size.CoresPerSocket)
}

// tasksBoundOn reports whether placing the given number of tasks depends on which sockets have
// free cores.
func (req *Requirements) tasksBoundOn(h *Host, tasks int) bool {
	return req.TasksBound && tasks > req.TasksPerSocket && req.underfillsSocket(h)
}

// coresForTasks returns how many cores the given number of tasks run on.
func (req *Requirements) coresForTasks(h *Host, tasks int) int {
	return req.Task.Cores(tasks, 0, h.Threads)
}

// MaxCoresPerSocket returns the per-socket core limit of a --ntasks-per-socket job that has the
// given tasks and cores on a host. If the cores differ from what the tasks need (--mincpus,
// --overcommit), the limit is scaled proportionally.
func (req *Requirements) MaxCoresPerSocket(h *Host, tasks, cores int) int {
	if cores == req.coresForTasks(h, tasks) {
		return req.coresForTasks(h, req.TasksPerSocket)
	}
	return (cores*req.TasksPerSocket + tasks - 1) / tasks
}

// tasksFitSockets reports whether the sockets have enough free cores for the tasks, or as many as
// the idle node would offer.
func (req *Requirements) tasksFitSockets(h *Host, free *SocketResources, tasks int) bool {
	perSocket := req.coresForTasks(h, req.TasksPerSocket)
	size := int(h.Size.CoresPerSocket)
	now, idle := 0, 0
	for i := range int(h.Size.Sockets) {
		now += min(perSocket, free.cores[i])
		idle += min(perSocket, max(0, h.Cores-i*size))
	}
	return now >= min(idle, req.coresForTasks(h, tasks))
}
