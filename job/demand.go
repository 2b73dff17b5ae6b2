package job

import (
	"cmp"

	"muster/gres"
)

// LeastNodes returns the number of nodes that the node and task counts imply, at least 1.
func (s *Size) LeastNodes() uint32 {
	if perNode := uint32(s.TasksPerNode); s.MinNodes == 0 && s.Tasks != 0 && perNode != 0 {
		return (s.Tasks + perNode - 1) / perNode
	}
	return max(s.MinNodes, 1)
}

// TasksOn returns the number of tasks of a job that gets the given number of nodes.
func (s *Size) TasksOn(nodes uint32) uint32 {
	if s.Tasks != 0 {
		return s.Tasks
	}
	return max(1, uint32(s.TasksPerNode)) * nodes
}

// LeastCPUs returns the number of CPUs that the node, task and CPU counts imply. It is the initial
// value of MinCPUs.
func (s *Size) LeastCPUs() uint32 {
	nodes := uint64(max(1, s.MinNodes))
	tasks := uint64(s.Tasks)
	if tasks == 0 {
		tasks = nodes * uint64(max(1, s.TasksPerNode))
	}
	cpus := tasks * uint64(max(1, s.CPUsPerTask))
	if s.Overcommit {
		cpus = nodes
	}
	return uint32(min(cpus, 1<<31))
}

// GRESOn returns the total GRES of a job that gets the given number of nodes, with one item for each
// name and type. It does not add the spare nodes; see WithSpares.
func (q *Request) GRESOn(nodes uint32) gres.Spec {
	var total gres.Spec
	lists := q.gresLists(nodes)
	for i, list := range lists {
		for _, it := range list.spec {
			if lists.largest(it.Name) == i {
				total = total.With(it.Name, it.Type, it.Count*list.times)
			}
		}
	}
	return total
}

// CountGRESOn is GRESOn for one name, of any type. It does not allocate.
func (q *Request) CountGRESOn(name string, nodes uint32) uint64 {
	lists := q.gresLists(nodes)
	return lists[lists.largest(name)].count(name)
}

// CountAcceleratorsOn is CountGRESOn for the accelerators of all vendors.
func (q *Request) CountAcceleratorsOn(nodes uint32) (count uint64) {
	for _, name := range gres.AcceleratorNames() {
		count += q.CountGRESOn(name, nodes)
	}
	return count
}

// gresList is one of a request's GRES lists, and how often the job needs it.
type gresList struct {
	spec  gres.Spec
	times uint64
}

func (l gresList) count(name string) uint64 { return l.spec.Count(name) * l.times }

type gresLists [4]gresList

func (q *Request) gresLists(nodes uint32) gresLists {
	return gresLists{
		{q.GRES.PerJob, 1},
		{q.GRES.PerNode, uint64(nodes)},
		{q.GRES.PerTask, uint64(q.Size.TasksOn(nodes))},
		{q.GRES.PerSocket, uint64(nodes) * uint64(max(1, q.Size.SocketsPerNode))},
	}
}

// largest returns the index of the list that decides about a GRES name. The lists describe the same
// devices (sbatch(1), --gpus), so it is the first with the highest total.
func (lists *gresLists) largest(name string) (index int) {
	for i, list := range lists {
		if list.count(name) > lists[index].count(name) {
			index = i
		}
	}
	return index
}

// LeastCPUs returns the CPUs that the request needs at least. nodes is the count to which its GPUs for each node apply.
// That may be more than it can use, so --gpus takes precedence, as in Slurm.
func (q *Request) LeastCPUs(nodes uint32) uint32 {
	s := &q.Size
	cpus := s.TasksOn(s.LeastNodes()) * uint32(max(s.CPUsPerTask, 1))
	if s.Overcommit {
		cpus = s.LeastNodes()
	}
	if perGPU := uint32(q.GRES.CPUsPerGPU); perGPU > 0 {
		cpus = max(cpus, perGPU*uint32(cmp.Or(q.GRES.PerJob.Count(gres.GPU), q.CountGRESOn(gres.GPU, nodes))))
	}
	return max(cpus, s.MinCPUs)
}
