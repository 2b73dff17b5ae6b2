// Package env builds the environment that Slurm gives a job: the SLURM_* variables, the variables
// that select GPUs, and the expansion of file name patterns such as %j.
//
// ForBatchScript and ForAllocation derive the variables from a Job. ForStep returns the job
// variables that srun sets for its tasks, FilterForStep applies srun's --export, VisibleDevices
// computes CUDA_VISIBLE_DEVICES and its equivalents, and ExpandPattern expands the names of I/O
// files. Names and values follow Slurm 26.05.
package env

import (
	"strconv"
	"strings"

	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm/opt"
)

// Job holds everything that a job's environment is derived from (sbatch(1), OUTPUT ENVIRONMENT
// VARIABLES). Nodes lists all of the job's nodes in rank order.
type Job struct {
	ID          job.ID
	ArrayJob    job.ID // 0 if the job is not an array task
	ArrayTask   uint32
	Bounds      job.ArrayBounds
	Het         HetJob
	Restarts    uint32
	SLUID       string
	Cluster     string
	Name        string
	Partition   string
	Account     string
	QOS         string
	Reservation string
	Licenses    string
	User        string
	UID, GID    uint32
	Group       string
	Request     *job.Request
	Task        job.TaskSize // of the allocation
	Nodes       []NodeTasks
	SpareNodes  string // hostlist of the spare nodes, which are not in Nodes
	Node        string // name of the local node
	// Address is the local node's position in the network topology, and AddressPattern names the
	// kinds of its elements.
	Address, AddressPattern string
	NodeIndex               uint32
	Devices                 []DeviceIDs
	Visible                 []string // NAME=value entries for devices; see VisibleDevices
	WholeNodes              bool     // the job has its nodes exclusively
	Start, End              job.Time // End is 0 if there is no time limit
}

// NodeTasks is the number of CPUs and tasks that a job has on one node; see job.Allocation.UsableCPUs and Slots.
type NodeTasks struct {
	Name        string
	CPUs, Tasks uint32
}

// DeviceIDs identifies the GRES of one kind that a job holds on the local node.
type DeviceIDs struct {
	Name  string
	Count uint64
	Index *bitset.Set // nil for a GRES without device files
}

// HetJob describes the heterogeneous job that a job belongs to. Size is 0 if there is none.
type HetJob struct {
	Size       uint32
	Components []HetComponent // all components in order, or empty if unknown
}

// HetComponent describes one component for the environment of a heterogeneous job's leader.
type HetComponent struct {
	ID                            job.ID
	Name, Account, Partition, QOS string
	Nodes                         []NodeTasks
	Request                       *job.Request // nil if HetComponentVars has already been added to the environment
	Task                          job.TaskSize // without Request, only Memory is used
}

// ForBatchScript returns the environment of a batch script as NAME=value entries: the user's
// variables in base, overridden by the job's own.
func ForBatchScript(j *Job, base []string) []string {
	e := j.newEnviron(base)
	j.setIdentity(e)
	j.setLayout(e)
	j.setTimes(e)
	j.setRequest(e)
	j.setMemory(e)
	j.setDevices(e)
	j.setArray(e)
	j.setHet(e)
	return e.entries
}

// setIdentity sets the variables that identify the job, its owner and the local node.
func (j *Job) setIdentity(e *environ) {
	id := strconv.FormatUint(uint64(j.ID), 10)
	e.set("SLURM_JOB_ID", id)
	e.set("SLURM_JOBID", id)
	e.set("SLURM_JOB_NAME", j.Name)
	e.set("SLURM_JOB_SLUID", j.SLUID)
	e.setNonEmpty("SLURM_CLUSTER_NAME", j.Cluster)
	e.set("SLURM_JOB_PARTITION", j.Partition)
	e.set("SLURM_JOB_USER", j.User)
	e.setUint("SLURM_JOB_UID", uint64(j.UID))
	e.setUint("SLURM_JOB_GID", uint64(j.GID))
	e.setNonEmpty("SLURM_JOB_ACCOUNT", j.Account)
	e.setNonEmpty("SLURM_JOB_QOS", j.QOS)
	e.setNonEmpty("SLURM_JOB_RESERVATION", j.Reservation)
	e.setNonEmpty("SLURM_JOB_LICENSES", j.Licenses)
	if j.Restarts > 0 {
		e.setUint("SLURM_RESTART_COUNT", uint64(j.Restarts))
	}
	b := &j.Request.Batch
	e.set("SLURM_SUBMIT_DIR", b.SubmitDir)
	e.set("SLURM_SUBMIT_HOST", b.SubmitHost)
	if b.Export != "" && !strings.EqualFold(b.Export, "ALL") {
		e.set("SLURM_EXPORT_ENV", b.Export)
	}
	switch b.Append {
	case job.Yes:
		e.set("SLURM_OPEN_MODE", "a")
	case job.No:
		e.set("SLURM_OPEN_MODE", "t")
	}
	if b.GetUserEnv {
		e.set("SLURM_GET_USER_ENV", "1")
	}
	e.set("SLURMD_NODENAME", j.Node)
	e.set("HOSTNAME", j.Node)
	e.set("ENVIRONMENT", "BATCH")
	e.set("SLURM_PRIO_PROCESS", "0")
	e.set("SLURM_OOM_KILL_STEP", "0")
	if j.Request.OOMKillStep == job.Yes {
		e.set("SLURM_OOM_KILL_STEP", "1")
	}
	e.set("SLURM_JOB_OVERSUBSCRIBE", yesNo(j.Request.Placement.Sharing == job.Oversubscribe))
	exclusive := "NO"
	switch {
	case j.Request.Placement.Sharing == job.ExclusiveUser:
		exclusive = "USER"
	case j.WholeNodes:
		exclusive = "NODE"
	}
	e.set("SLURM_JOB_EXCLUSIVE", exclusive)
	e.set("SLURM_TOPOLOGY_ADDR", j.Address)
	e.set("SLURM_TOPOLOGY_ADDR_PATTERN", j.AddressPattern)
	if _, ok := e.index["TMPDIR"]; !ok {
		e.set("TMPDIR", "/tmp")
	}
}

func yesNo(b bool) string {
	if b {
		return "YES"
	}
	return "NO"
}

// setLayout sets the node, task and CPU variables. The script counts as task 0.
func (j *Job) setLayout(e *environ) {
	nodes := strconv.Itoa(len(j.Nodes))
	names := make([]string, len(j.Nodes))
	cpus := make([]uint32, len(j.Nodes))
	tasks := make([]uint32, len(j.Nodes))
	for i, n := range j.Nodes {
		names[i] = n.Name
		cpus[i] = n.CPUs
		tasks[i] = max(1, n.Tasks)
	}
	list := hostlist.Compress(names)
	e.set("SLURM_JOB_NODELIST", list)
	e.set("SLURM_NODELIST", list)
	e.set("SLURM_JOB_NUM_NODES", nodes)
	e.set("SLURM_NNODES", nodes)
	if j.Request.Recovery.SpareNodes > 0 {
		e.set("MUSTER_SPARE_NODES", j.SpareNodes)
	}
	e.set("SLURM_JOB_CPUS_PER_NODE", CompressCounts(cpus))
	e.set("SLURM_TASKS_PER_NODE", CompressCounts(tasks))
	if int(j.NodeIndex) < len(cpus) {
		e.setUint("SLURM_CPUS_ON_NODE", uint64(cpus[j.NodeIndex]))
	}
	for _, name := range []string{"SLURM_PROCID", "SLURM_LOCALID", "SLURM_GTIDS"} {
		e.set(name, "0")
	}
	e.setUint("SLURM_NODEID", uint64(j.NodeIndex))
	e.set("SLURM_STEP_ID", "-5") // Slurm's step ID for a batch script
	e.set("SLURM_STEPID", "-5")
	s := &j.Request.Size
	total := uint64(s.Tasks)
	if total == 0 && s.TasksPerNode > 0 {
		total = uint64(s.TasksPerNode) * uint64(len(j.Nodes))
	}
	if total == 0 && s.TasksPerGPU > 0 {
		for _, t := range tasks {
			total += uint64(t)
		}
	}
	if total > 0 {
		e.setUint("SLURM_NTASKS", total)
		e.setUint("SLURM_NPROCS", total)
	}
}

// CompressCounts formats counts with run-length encoding, as in SLURM_TASKS_PER_NODE: 2(x3),1.
func CompressCounts(counts []uint32) string {
	var b []byte
	for i := 0; i < len(counts); {
		k := i
		for k < len(counts) && counts[k] == counts[i] {
			k++
		}
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, uint64(counts[i]), 10)
		if k-i > 1 {
			b = append(strconv.AppendInt(append(b, "(x"...), int64(k-i), 10), ')')
		}
		i = k
	}
	return string(b)
}

// unlimitedSeconds is the run time, one year, that Slurm assumes for the end time of a job without
// a time limit.
const unlimitedSeconds = 365 * 24 * 3600

func (j *Job) setTimes(e *environ) {
	e.setUint("SLURM_JOB_START_TIME", uint64(j.Start.Unix()))
	end := j.End.Unix()
	if j.End == 0 {
		end = j.Start.Unix() + unlimitedSeconds
	}
	e.setUint("SLURM_JOB_END_TIME", uint64(end))
}

// setRequest sets the variables that echo the job's options. Each is set only if its option was
// given, but with the value that the job has got.
func (j *Job) setRequest(e *environ) {
	r := j.Request.WithCPUsOf(&j.Task)
	s := &r.Size
	g := &r.GRES
	cpusPerTask := s.CPUsPerTask
	if j.Het.Size > 0 { // Slurm sets this only per component
		cpusPerTask = 0
	}
	for _, c := range []struct {
		name  string
		value uint16
	}{
		{"SLURM_CPUS_PER_TASK", cpusPerTask}, {"SLURM_NTASKS_PER_NODE", s.TasksPerNode}, {"SLURM_NTASKS_PER_CORE", s.TasksPerCore},
		{"SLURM_NTASKS_PER_SOCKET", s.TasksPerSocket}, {"SLURM_NTASKS_PER_GPU", s.TasksPerGPU},
		{"SLURM_THREADS_PER_CORE", s.ThreadsPerCore}, {"SLURM_CPUS_PER_GPU", g.CPUsPerGPU},
	} {
		if c.value > 0 {
			e.setUint(c.name, uint64(c.value))
		}
	}
	if !g.Implied {
		e.setNonEmpty("SLURM_GPUS", FormatGPUs(g.PerJob))
	}
	e.setNonEmpty("SLURM_GPUS_PER_SOCKET", FormatGPUs(g.PerSocket))
	impliedBind := g.Implied && g.Bind == "single:"+strconv.Itoa(int(s.TasksPerGPU))
	if !impliedBind {
		e.setNonEmpty("SLURM_TRES_BIND", g.BindText())
	}
	e.setNonEmpty("SLURM_TRES_PER_TASK", r.PerTaskText())
	if s.Overcommit {
		e.set("SLURM_OVERCOMMIT", "1")
	}
	for _, v := range DistributionVars(r.Placement.Dist) {
		name, value, _ := strings.Cut(v, "=")
		e.set(name, value)
	}
	if r.Placement.Dist == "arbitrary" {
		e.set("SLURM_ARBITRARY_NODELIST", strings.Join(r.Placement.Nodes, ","))
	}
	e.setNonEmpty("SLURM_HINT", r.Placement.Hint)
	for _, s := range r.Options {
		e.set(opt.SiteVariable(s.Name), s.Value)
	}
	if r.Placement.Segment > 0 {
		e.setUint("SLURM_JOB_SEGMENT_SIZE", uint64(r.Placement.Segment))
	}
}

// DistributionVars returns the NAME=value entries for a --distribution value. A * is replaced by
// Slurm's default: block across nodes, cyclic across sockets, and the sockets' method across cores.
func DistributionVars(dist string) []string {
	if size, ok := strings.CutPrefix(dist, "plane="); ok {
		return []string{"SLURM_DISTRIBUTION=plane", "SLURM_DIST_PLANESIZE=" + size}
	}
	levels, pack, packed := strings.Cut(dist, ",")
	if levels == "" {
		return nil
	}
	words := strings.Split(levels, ":")
	for i, w := range words {
		switch {
		case w == "*" && i == 0:
			words[i] = "block"
		case w == "*" && i == 1:
			words[i] = "cyclic"
		case w == "*":
			words[i] = words[1]
		}
	}
	text := strings.Join(words, ":")
	if packed {
		text += "," + pack
	}
	return []string{"SLURM_DISTRIBUTION=" + text}
}

// FormatGPUs formats the GPU items of spec in the syntax of --gpus.
func FormatGPUs(spec gres.Spec) string {
	var parts []string
	for _, item := range spec {
		if item.Name != gres.GPU {
			continue
		}
		n := strconv.FormatUint(item.Count, 10)
		if item.Type != "" {
			n = item.Type + ":" + n
		}
		parts = append(parts, n)
	}
	return strings.Join(parts, ",")
}

// setMemory sets the variable for the requested memory, or for the default that was applied.
func (j *Job) setMemory(e *environ) {
	m := j.Task.Memory
	switch {
	case m.MB == 0: // all of the node's memory, or none; Slurm sets no variable
	case j.Task.HasGPUMemory, m.Per == job.MemoryPerGPU && j.Request.Memory != m: // as in Slurm, steps share the job's memory
	case m.Per == job.MemoryPerNode:
		e.setUint("SLURM_MEM_PER_NODE", m.MB)
	case m.Per == job.MemoryPerCPU:
		e.setUint("SLURM_MEM_PER_CPU", m.MB)
	case m.Per == job.MemoryPerGPU:
		e.setUint("SLURM_MEM_PER_GPU", m.MB)
	}
}

// setDevices sets the variables for the local node's GRES. The SLURM_* variables use the node's
// own device indexes.
func (j *Job) setDevices(e *environ) {
	var ids []string
	var count uint64
	for _, d := range j.Devices {
		switch d.Name {
		case "gpu":
			count += d.Count
			for i := range d.Index.All {
				ids = append(ids, strconv.Itoa(i))
			}
		case "shard":
			e.setUint("SLURM_SHARDS_ON_NODE", d.Count)
		}
	}
	for _, v := range j.Visible {
		name, value, _ := strings.Cut(v, "=")
		e.set(name, value)
	}
	if count == 0 {
		return
	}
	e.setUint("SLURM_GPUS_ON_NODE", count)
	if len(ids) == 0 {
		return
	}
	e.set("SLURM_JOB_GPUS", strings.Join(ids, ","))
}

func (j *Job) setArray(e *environ) {
	if j.ArrayJob == 0 {
		return
	}
	e.setUint("SLURM_ARRAY_JOB_ID", uint64(j.ArrayJob))
	e.setUint("SLURM_ARRAY_TASK_ID", uint64(j.ArrayTask))
	e.setUint("SLURM_ARRAY_TASK_COUNT", uint64(j.Bounds.Count))
	e.setUint("SLURM_ARRAY_TASK_MIN", uint64(j.Bounds.Min))
	e.setUint("SLURM_ARRAY_TASK_MAX", uint64(j.Bounds.Max))
	e.setUint("SLURM_ARRAY_TASK_STEP", uint64(j.Bounds.Step))
}

// setHet sets the per-component variables of a heterogeneous job, with both Slurm's current suffix
// (HET_GROUP) and its legacy one (PACK_GROUP).
func (j *Job) setHet(e *environ) {
	if j.Het.Size == 0 {
		return
	}
	e.setUint("SLURM_HET_SIZE", uint64(j.Het.Size))
	e.setUint("SLURM_PACK_SIZE", uint64(j.Het.Size))
	for i, c := range j.Het.Components {
		names := make([]string, len(c.Nodes))
		cpus := make([]uint32, len(c.Nodes))
		tasks := make([]uint32, len(c.Nodes))
		for k, n := range c.Nodes {
			names[k] = n.Name
			cpus[k] = n.CPUs
			tasks[k] = max(1, n.Tasks)
		}
		for _, group := range []string{"_HET_GROUP_", "_PACK_GROUP_"} {
			suffix := group + strconv.Itoa(i)
			e.setUint("SLURM_JOB_ID"+suffix, uint64(c.ID))
			e.set("SLURM_JOB_NAME"+suffix, c.Name)
			e.setNonEmpty("SLURM_JOB_ACCOUNT"+suffix, c.Account)
			e.set("SLURM_JOB_PARTITION"+suffix, c.Partition)
			e.setNonEmpty("SLURM_JOB_QOS"+suffix, c.QOS)
			e.setUint("SLURM_JOB_NUM_NODES"+suffix, uint64(len(c.Nodes)))
			e.set("SLURM_JOB_NODELIST"+suffix, hostlist.Compress(names))
			e.set("SLURM_JOB_CPUS_PER_NODE"+suffix, CompressCounts(cpus))
			e.set("SLURM_TASKS_PER_NODE"+suffix, CompressCounts(tasks))
			if m := c.Task.Memory; c.Request == nil && m.MB > 0 {
				e.setUint("SLURM_MEM_PER_CPU"+suffix, m.MB)
			}
		}
	}
}

// HetComponentVars returns NAME=value entries that echo the request of a heterogeneous job
// component. Each name ends in the component's number.
func HetComponentVars(number int, r *job.Request, task job.TaskSize) []string {
	e := newEnviron(nil)
	j := &Job{Request: r, Task: task}
	j.setRequest(e)
	if r.Memory.Per != job.MemoryUnset {
		j.setMemory(e)
	}
	var out []string
	for _, entry := range e.entries {
		name, value, _ := strings.Cut(entry, "=")
		for _, group := range []string{"_HET_GROUP_", "_PACK_GROUP_"} {
			out = append(out, name+group+strconv.Itoa(number)+"="+value)
		}
	}
	return out
}
