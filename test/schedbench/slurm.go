package schedbench

import (
	"fmt"
	"slices"
	"strings"

	"muster/job"
	"muster/partition"
)

// ForSlurm returns a new world as lines of files for Slurm, by file name:
//
//	cluster.conf, nodes.conf, partitions.conf  parts of slurm.conf
//	gres.conf, topology.conf                   whole files
//	reservations                               arguments of "scontrol create reservation"
//	running, pending                           arguments of sbatch, for root
//
// Dependencies name running jobs by ID, so submit those first and in order. Users,
// accounts, QOS and their limits are left out: they need Slurm's database.
// docs/internals/benchmarks.md has the commands.
func (w *World) ForSlurm() map[string][]string {
	c := cluster(w.size)
	f := slurmFiles{}
	f.cluster(&c)
	// Slurm's scheduler works through each NodeName line, so like neighbours share one.
	first := 0
	for i := range c.Nodes {
		if i+1 == len(c.Nodes) || !slices.Equal(c.Nodes[i].Features, c.Nodes[i+1].Features) {
			f.nodes(fmt.Sprintf("n[%05d-%05d]", first+1, i+1), &c.Nodes[i])
			first = i + 1
		}
	}
	for v := range w.Snapshot().Reservations() {
		var names []string
		for _, id := range v.Nodes {
			names = append(names, w.Snapshot().Node(id).Name)
		}
		// The generator lays reservations over running jobs and over each other. No job asks for one.
		f.add("reservations", "ReservationName=%s StartTime=now+%dminutes Duration=%d Users=daemon Flags=IGNORE_JOBS,OVERLAP Nodes=%s",
			v.Name, (v.Start-w.now)/60_000, (v.End-v.Start)/60_000, strings.Join(names, ","))
	}
	for j := range w.Snapshot().Jobs() {
		if j.Alloc == nil {
			f.add("pending", "%s", sbatchArgs(j))
			continue
		}
		share := &j.Alloc.Nodes[0]
		f.add("running", "%s --nodes=1 --nodelist=%s --mem=%d", sbatchArgs(j), share.Name, share.MemoryMB)
	}
	return f
}

// slurmFiles holds lines by file name.
type slurmFiles map[string][]string

func (f slurmFiles) add(file, format string, args ...any) {
	f[file] = append(f[file], fmt.Sprintf(format, args...))
}

// cluster adds licences, partitions and blocks.
func (f slurmFiles) cluster(c *partition.Cluster) {
	var licenses []string
	for _, l := range c.Licenses {
		licenses = append(licenses, fmt.Sprintf("%s:%d", l.Name, l.Total))
	}
	f.add("cluster.conf", "Licenses=%s", strings.Join(licenses, ","))
	f.add("cluster.conf", "DefMemPerCPU=%d", c.Policy.DefMemory.MB)
	f.add("cluster.conf", "GresTypes=gpu")
	f.add("cluster.conf", "TopologyPlugin=topology/block")
	for i := range c.Partitions {
		p := &c.Partitions[i]
		limit := "INFINITE"
		if p.MaxTime > 0 {
			limit = fmt.Sprintf("%d", p.MaxTime)
		}
		f.add("partitions.conf", "PartitionName=%s Nodes=%s PriorityTier=%d MaxTime=%s", p.Name, p.NodeList, p.PriorityTier, limit)
	}
	for _, b := range c.Topologies[0].Leaves {
		f.add("topology.conf", "BlockName=%s Nodes=%s", b.Name, strings.Join(b.Nodes, ","))
	}
	f.add("topology.conf", "BlockSizes=%d", blockNodes)
}

// nodes adds nodes like n as cloud nodes, which Slurm allocates although no slurmd answers.
func (f slurmFiles) nodes(names string, n *partition.Node) {
	gpus := ""
	if d := n.GRES.Devices; len(d) > 0 {
		gpus = fmt.Sprintf(" Gres=gpu:%s:%d", d[0].Type, len(d))
		f.add("gres.conf", "NodeName=%s Name=gpu Type=%s File=/dev/nvidia[0-%d]", names, d[0].Type, len(d)-1)
	}
	s := n.Declared
	f.add("nodes.conf", "NodeName=%s Sockets=%d CoresPerSocket=%d ThreadsPerCore=%d RealMemory=%d Weight=%d Features=%s State=CLOUD%s",
		names, s.Sockets, s.CoresPerSocket, s.ThreadsPerCore, s.MemoryMB, n.Weight, strings.Join(n.Features, ","), gpus)
}

// sbatchArgs spells out what shape and Submit put into a job. No argument has a space.
func sbatchArgs(j *job.Job) string {
	q := j.Request
	args := fmt.Sprintf("--partition=%s --time=%d --priority=%d", strings.Join(q.Partitions, ","), q.Timing.Limit, j.Priority)
	option := func(given bool, format string, values ...any) {
		if given {
			args += fmt.Sprintf(format, values...)
		}
	}
	option(q.Size.MinNodes > 0, " --nodes=%d", q.Size.MinNodes)
	option(q.Size.Tasks > 0, " --ntasks=%d", q.Size.Tasks)
	option(q.Size.TasksPerNode > 0, " --ntasks-per-node=%d", q.Size.TasksPerNode)
	option(q.Memory.MB > 0, " --mem=%d", q.Memory.MB)
	option(len(q.Gres.PerNode) > 0, " --gres=%s", q.Gres.PerNode)
	option(q.Licenses != "", " --licenses=%s", q.Licenses)
	option(q.Placement.Constraint != "", " --constraint=%s", q.Placement.Constraint)
	option(q.Placement.Sharing == job.Exclusive, " --exclusive")
	option(len(q.Placement.Nodes) > 0, " --nodelist=%s", strings.Join(q.Placement.Nodes, ","))
	option(len(q.Placement.Exclude) > 0, " --exclude=%s", strings.Join(q.Placement.Exclude, ","))
	option(j.Array.Range != "", " --array=%s", j.Array.Range)
	option(j.Array.Throttle > 0, "%%%d", j.Array.Throttle)
	if len(j.Deps) > 0 {
		args += fmt.Sprintf(" --dependency=afterok:%d", j.Deps[0].On)
	}
	return args
}
