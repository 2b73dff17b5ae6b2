package schedbench

import (
	"fmt"
	"slices"
	"strings"

	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/slurm"
)

// ExportSlurm renders a newly created World as input files for Slurm. It returns their lines by
// file name:
//
//	cluster.conf, nodes.conf, partitions.conf  parts of slurm.conf
//	gres.conf, topology.conf                   whole files
//	reservations                               arguments of "scontrol create reservation"
//	running, pending                           arguments of sbatch, to be run as root
//
// Dependencies refer to running jobs by ID, so submit those first and in order. Users, accounts,
// QOS and their limits are omitted because they need Slurm's database.
//
// To measure Slurm, run TestExportSlurm with SCHEDBENCH=10 and SCHEDBENCH_SLURM=DIR, and start a new
// slurmctld with the .conf files and these settings. Do not restart it, because it then stops
// planning on booting nodes.
//
//	SchedulerParameters=defer,sched_interval=10,bf_continue,bf_licenses,bf_window=2880,bf_resolution=600,bf_max_job_test=1000,bf_max_time=120
//	SelectTypeParameters=CR_Core_Memory PriorityType=priority/basic MaxJobCount=300000
//	SuspendProgram=/bin/true ResumeProgram=/bin/true SuspendTime=604800 ResumeTimeout=64000 ResumeRate=0
//
// Submit each list of jobs with --wrap=true while the partitions are down, and create the
// reservations once the first list runs. sdiag then gives the depth of a backfill pass, and
// /proc/PID/task/*/stat the CPU time of the thread bckfl.
func (w *World) ExportSlurm() map[string][]string {
	c := newCluster(w.size)
	f := slurmFiles{}
	f.addCluster(&c)
	// Slurm's scheduler iterates over NodeName lines, so consecutive identical nodes share one.
	first := 0
	for i := range c.Nodes {
		if i+1 == len(c.Nodes) || !slices.Equal(c.Nodes[i].Features, c.Nodes[i+1].Features) {
			f.addNodes(fmt.Sprintf("n[%05d-%05d]", first+1, i+1), &c.Nodes[i])
			first = i + 1
		}
	}
	for v := range w.Snapshot().Reservations() {
		var names []string
		for _, id := range v.Nodes {
			names = append(names, w.Snapshot().Node(id).Name)
		}
		// Generated reservations may overlap running jobs and each other. No job requests one.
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

// addCluster adds the licenses, partitions and topology blocks.
func (f slurmFiles) addCluster(c *settings.Cluster) {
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
	f.add("topology.conf", "BlockSizes=%d", nodesPerBlock)
}

// addNodes declares the nodes in the hostlist names with the hardware of n. They are cloud nodes,
// which Slurm allocates even though no slurmd responds.
func (f slurmFiles) addNodes(names string, n *partition.Node) {
	gpus := ""
	if d := n.GRES.Devices; len(d) > 0 {
		gpus = fmt.Sprintf(" Gres=gpu:%s:%d", d[0].Type, len(d))
		f.add("gres.conf", "NodeName=%s Name=gpu Type=%s File=/dev/nvidia[0-%d]", names, d[0].Type, len(d)-1)
	}
	s := n.Declared
	f.add("nodes.conf", "NodeName=%s Sockets=%d CoresPerSocket=%d ThreadsPerCore=%d RealMemory=%d Weight=%d Features=%s State=CLOUD%s",
		names, s.Sockets, s.CoresPerSocket, s.ThreadsPerCore, s.MemoryMB, n.Weight, strings.Join(n.Features, ","), gpus)
}

// sbatchArgs returns the sbatch arguments for the job fields that randomRequest and Submit set. No
// argument contains a space.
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
	option(len(q.GRES.PerNode) > 0, " --gres=%s", q.GRES.PerNode)
	option(q.Licenses != "", " --licenses=%s", q.Licenses)
	option(q.Placement.Constraint != "", " --constraint=%s", q.Placement.Constraint)
	option(q.Placement.Sharing == job.Exclusive, " --exclusive")
	option(len(q.Placement.Nodes) > 0, " --nodelist=%s", strings.Join(q.Placement.Nodes, ","))
	option(len(q.Placement.Exclude) > 0, " --exclude=%s", strings.Join(q.Placement.Exclude, ","))
	option(j.IsArrayMeta(), " --array=%s", slurm.FormatIndices(j.Array.Pending))
	option(j.Array.Throttle > 0, "%%%d", j.Array.Throttle)
	if len(j.Deps) > 0 {
		args += fmt.Sprintf(" --dependency=afterok:%d", j.Deps[0].On)
	}
	return args
}
