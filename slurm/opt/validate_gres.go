package opt

import (
	"fmt"
	"slices"
	"strings"

	"muster/gres"
	"muster/job"
	"muster/slurm"
)

// checkGRES validates the GRES counts against each other and against the node, task and CPU
// counts, and derives those that are missing (sbatch(1), --gpus and related options). The error
// texts are Slurm's.
func (o *Options) checkGRES() error {
	o.dropEmptyCounts()
	if o.isStep() && o.isExplicit("gpus") && o.set["gpus-per-node"] == FromEnvironment { // inherited from the job
		o.Job.GRES.PerNode = withoutGRES(o.Job.GRES.PerNode, gres.GPU)
	}
	if o.isStep() { // counts inherited from the job may conflict; the controller applies the most specific one
		if o.isExplicit("gpus-per-socket") {
			o.Warnings = append(o.Warnings, "warning: Ignoring --gpus-per-socket because it can only be specified at job allocation time, not during step allocation.")
		}
		return nil
	}
	if err := o.countTasksByGPU(); err != nil {
		return err
	}
	o.countTasksByNode()
	g := &o.Job.GRES
	if !o.requestsGRES(gres.GPU) {
		if o.memPerGPU > 0 {
			return gresCountError("Requested mem_per_tres=gres/gpu:%d but did not request any GPU.", o.memPerGPU)
		}
		if g.CPUsPerGPU > 0 {
			return gresCountError("Requested cpus_per_tres=gres/gpu:%d but did not request any GPU.", g.CPUsPerGPU)
		}
	}
	for _, name := range o.gresNames() {
		c := &gresCounts{
			name: name, job: g.PerJob.Count(name), node: g.PerNode.Count(name),
			socket: g.PerSocket.Count(name), task: g.PerTask.Count(name),
		}
		for _, check := range []func(*gresCounts) error{
			o.checkCountOrder, o.checkPerNode, o.checkPerSocket, o.checkTasksPerGPU, o.checkPerTask, o.checkTaskLayout, o.checkNodeCount,
		} {
			if err := check(c); err != nil {
				return err
			}
		}
	}
	return nil
}

// DeriveCounts repeats the commands' checks of the GRES counts for a request that was changed after it was
// parsed, and derives the node and task counts that follow from them.
func DeriveCounts(req *job.Request) error {
	o := NewOptions(&Input{Program: Sbatch})
	o.Job = *req
	o.HasTaskCount = req.Size.Tasks > 0
	if req.Size.MinNodes > 0 {
		o.set["nodes"] = FromCommandLine
	}
	if o.Job.GRES.Implied {
		o.Job.GRES.PerJob = withoutGRES(o.Job.GRES.PerJob, gres.GPU)
		o.Job.GRES.Implied = false
	}
	err := o.checkGRES()
	*req = o.Job
	return err
}

// Reconcile makes the parts of a request that describe it agree with those that the scheduler uses. They
// differ only if a client has forged them, or after an update. An error is that of DeriveCounts.
func Reconcile(req *job.Request) error {
	g := &req.GRES
	differs := func(typed, used gres.Spec) bool {
		return !slices.Equal(slices.DeleteFunc(typed, func(item gres.Item) bool { return item.Count == 0 }), used)
	}
	var typed job.Request
	if Set(&typed, "gres", g.NodeText) != nil || differs(typed.GRES.PerNode, g.PerNode) {
		g.NodeText = ""
	}
	err := Set(&typed, "tres-per-task", req.PerTaskText())
	if err != nil || differs(typed.GRES.PerTask, g.PerTask) || typed.Size.CPUsPerTask != req.Size.CPUsPerTask {
		g.TaskText = strings.Join(slices.DeleteFunc(strings.Split(withTypeSlashes(g.TaskText), ","), func(item string) bool {
			return !strings.HasPrefix(strings.ToLower(item), "license/") // only the text has these
		}), ",")
	}
	if size := &req.Size; len(size.NodeCounts) > 0 {
		size.MinNodes = max(size.MinNodes, size.NodeCounts[0])
		size.MaxNodes = max(size.MaxNodes, slices.Max(size.NodeCounts))
	}
	if g.Implied {
		return DeriveCounts(req)
	}
	return nil
}

// dropEmptyCounts removes GRES items with a count of 0, which only cancel an inherited option.
func (o *Options) dropEmptyCounts() {
	g := &o.Job.GRES
	for _, list := range []*gres.Spec{&g.PerJob, &g.PerNode, &g.PerSocket, &g.PerTask} {
		var kept gres.Spec
		for _, it := range *list {
			if it.Count > 0 {
				kept = append(kept, it)
			} else {
				o.HasZeroGRES = true
			}
		}
		*list = kept
	}
}

// withoutGRES returns list without the items that have the given name.
func withoutGRES(list gres.Spec, name string) (rest gres.Spec) {
	for _, it := range list {
		if it.Name != name {
			rest = append(rest, it)
		}
	}
	return rest
}

// gresCounts holds the requested counts of one GRES per job, node, socket and task; 0 means not
// requested.
type gresCounts struct {
	name                    string
	job, node, socket, task uint64
}

// gresCountError returns Slurm's error for inconsistent GRES counts.
func gresCountError(format string, args ...any) error {
	return &Error{Details: fmt.Sprintf(format, args...), Text: gres.ErrorText, TestOnlyReason: "No error", Code: 1}
}

// gresNames returns the distinct names of the requested GRES, in order of first appearance.
func (o *Options) gresNames() []string {
	g := &o.Job.GRES
	var names []string
	seen := make(map[string]bool)
	for _, list := range []gres.Spec{g.PerJob, g.PerNode, g.PerSocket, g.PerTask} {
		for _, it := range list {
			if !seen[it.Name] {
				seen[it.Name] = true
				names = append(names, it.Name)
			}
		}
	}
	return names
}

// isStep reports whether the options describe a step in an existing allocation.
func (o *Options) isStep() bool {
	return o.in.Program == Srun && (o.in.InJob || o.Step.JobID != "")
}

func (o *Options) requestsGRES(name string) bool {
	g := &o.Job.GRES
	return g.PerJob.Count(name)+g.PerNode.Count(name)+g.PerSocket.Count(name)+g.PerTask.Count(name) > 0
}

// gpusCountTasks reports whether the task count follows from the number of GPUs.
func (o *Options) gpusCountTasks() bool {
	g := &o.Job.GRES
	perJob := g.PerJob.Count(gres.GPU) > 0
	return o.Job.Size.TasksPerGPU > 0 && (perJob || g.PerNode.Count(gres.GPU) > 0) || perJob && g.PerTask.Count(gres.GPU) > 0
}

// countTasksByGPU applies --ntasks-per-gpu: it derives the task count from the GPU count, or vice
// versa.
func (o *Options) countTasksByGPU() error {
	s := &o.Job.Size
	g := &o.Job.GRES
	tasksPerGPU := uint64(s.TasksPerGPU)
	nodes := uint64(max(s.MinNodes, 1))
	tasks := uint64(s.Tasks)
	if tasks == 0 && o.hasExactNodeCount() {
		tasks = nodes
	}
	switch gpus := g.PerJob.Count(gres.GPU); {
	case tasksPerGPU == 0:
	case gpus > 0:
		o.setTaskCount(gpus * tasksPerGPU)
	case g.PerNode.Count(gres.GPU) > 0:
		o.setTaskCount(g.PerNode.Count(gres.GPU) * nodes * tasksPerGPU)
	case tasks > 0:
		g.PerJob = append(g.PerJob, gres.Item{Name: gres.GPU, Count: max(tasks/tasksPerGPU, 1)})
		g.Implied = true
		if g.Bind == "" {
			g.Bind = fmt.Sprintf("single:%d", tasksPerGPU)
		}
	default:
		return gresCountError("gres_job_state_validate: --ntasks-per-tres needs either a GRES GPU specification or a node/ntask specification")
	}
	return nil
}

// countTasksByNode derives the task count for a job with per-task GRES and a fixed node count:
// --ntasks-per-node on each node, or else one. With --ntasks-per-node, --nodelist can supply the
// node count, and srun defaults to one node.
func (o *Options) countTasksByNode() {
	s := &o.Job.Size
	countedPerNode := s.TasksPerNode > 0 && o.set["nodes"] == Unset && (len(o.Job.Placement.Nodes) > 0 || o.in.Program == Srun)
	switch {
	case len(o.Job.GRES.PerTask) == 0, len(o.Job.GRES.PerJob) > 0, !o.hasExactNodeCount() && !countedPerNode:
	case s.TasksPerNode > 0:
		o.setTaskCount(uint64(max(1, s.MinNodes)) * uint64(s.TasksPerNode))
	case s.CPUsPerTask == 0:
		o.setTaskCount(uint64(s.MinNodes))
	}
}

// hasExactNodeCount reports whether --nodes was given as a single number rather than a range.
func (o *Options) hasExactNodeCount() bool {
	s := &o.Job.Size
	return o.set["nodes"] != Unset && (s.MaxNodes == 0 || s.MaxNodes == s.MinNodes)
}

// setTaskCount sets a derived task count, unless one is already set or n exceeds maxTasks.
func (o *Options) setTaskCount(n uint64) {
	if !o.HasTaskCount && n <= maxTasks {
		o.Job.Size.Tasks = uint32(n)
		o.HasTaskCount = true
	}
}

// checkCountOrder checks that the per-job count is at least the per-node count, and that both are
// at least the per-socket and per-task counts.
func (o *Options) checkCountOrder(c *gresCounts) error {
	switch {
	case c.job > 0 && max(c.node, c.task, c.socket) > c.job:
		return gresCountError("Failed to ensure --%ss >= --gres=%s/--%ss-per-node >= --%ss-per-socket", c.name, c.name, c.name, c.name)
	case c.node > 0 && max(c.task, c.socket) > c.node:
		return gresCountError("Failed to ensure --%ss >= --%ss-per-task", c.name, c.name)
	case c.socket > 0 && o.Job.Size.SocketsPerNode == 0:
		return gresCountError("--%ss-per-socket option requires --sockets-per-node specification", c.name)
	}
	return nil
}

// checkPerNode derives the node count from the per-job and per-node counts.
func (o *Options) checkPerNode(c *gresCounts) error {
	if c.job == 0 || c.node == 0 {
		return nil
	}
	if c.job%c.node != 0 {
		return gresCountError("Failed to validate job spec, --%ss is not multiple of --gres=%s/--%ss-per-node", c.name, c.name, c.name)
	}
	s := &o.Job.Size
	n := c.job / c.node
	if n < uint64(s.MinNodes) || s.MaxNodes > 0 && n > uint64(s.MaxNodes) {
		return gresCountError("Failed to validate job spec. Based on --%s and --gres=%s/--%ss-per-node required nodes (%d) doesn't fall between min_nodes (%d) and max_nodes (%d) boundaries.",
			c.name, c.name, c.name, n, s.MinNodes, s.MaxNodes)
	}
	if n <= slurm.MaxNodes {
		s.MinNodes = uint32(n)
		s.MaxNodes = uint32(n)
	}
	return nil
}

// checkPerSocket checks the socket count that follows from the per-node and per-socket counts.
func (o *Options) checkPerSocket(c *gresCounts) error {
	switch {
	case c.node == 0 || c.socket == 0:
	case c.node%c.socket != 0:
		return gresCountError("Failed to validate job spec, --gres=%s/--%ss-per-node not multiple of --%ss-per-socket.", c.name, c.name, c.name)
	case o.Job.Size.SocketsPerNode != 0 && uint64(o.Job.Size.SocketsPerNode) != c.node/c.socket:
		return gresCountError("Failed to validate job spec. Based on --gres=%s/--%ss-per-node and --%ss-per-socket required number of sockets differ from --sockets-per-node.", c.name, c.name, c.name)
	}
	return nil
}

func (o *Options) checkTasksPerGPU(c *gresCounts) error {
	s := &o.Job.Size
	applies := c.name == gres.GPU && s.TasksPerGPU > 0 && o.HasTaskCount
	if applies && s.Tasks%uint32(s.TasksPerGPU) != 0 {
		return gresCountError("Failed to validate job spec, -n/--ntasks has to be a multiple of --ntasks-per-%s.", c.name)
	}
	return nil
}

// checkPerTask derives the task count from the per-job and per-task counts.
func (o *Options) checkPerTask(c *gresCounts) error {
	if c.task == 0 {
		return nil
	}
	s := &o.Job.Size
	switch {
	case c.job == 0 && o.HasTaskCount:
	case c.job == 0 && c.name == gres.GPU:
		return gresCountError("Failed to validate job spec. --gpus-per-task or --tres-per-task used without either --gpus or -n/--ntasks is not allowed.")
	case c.job == 0:
		return gresCountError("Failed to validate job spec. --tres-per-task used without -n/--ntasks is not allowed.")
	case c.job%c.task != 0:
		return gresCountError("Failed to validate job spec, --%ss not multiple of --%ss-per-task", c.name, c.name)
	case o.HasTaskCount && uint64(s.Tasks) != c.job/c.task:
		return gresCountError("Failed to validate job spec. Based on --%ss and --%ss-per-task number of requested tasks differ from -n/--ntasks.", c.name, c.name)
	}
	o.setTaskCount(c.job / c.task)
	return nil
}

// checkTaskLayout checks the tasks per node, tasks per socket and CPUs per task that follow from
// the per-task count.
func (o *Options) checkTaskLayout(c *gresCounts) error {
	s := &o.Job.Size
	cpus := uint64(o.Job.GRES.CPUsPerGPU) * c.task
	switch {
	case c.task == 0:
	case c.node > 0 && c.node%c.task != 0:
		return gresCountError("Failed to validate job spec, --gres=%s/--%ss-per-node not multiple of --%ss-per-task.", c.name, c.name, c.name)
	case c.node > 0 && s.TasksPerNode != 0 && uint64(s.TasksPerNode) != c.node/c.task:
		return gresCountError("Failed to validate job spec. Based on --gres=%s/--%ss-per-node and --%ss-per-task requested number of tasks per node differ from --ntasks-per-node.", c.name, c.name, c.name)
	case c.socket > 0 && c.socket%c.task != 0:
		return gresCountError("Failed to validate job spec, --%ss-per-socket not multiple of --%ss-per-task.", c.name, c.name)
	case c.socket > 0 && s.TasksPerSocket != 0 && uint64(s.TasksPerSocket) != c.socket/c.task:
		return gresCountError("Failed to validate job spec. Based on --%ss-per-socket and --%ss-per-task requested number of tasks per sockets differ from --ntasks-per-socket.", c.name, c.name)
	case c.name == gres.GPU && cpus > 0 && s.CPUsPerTask != 0 && uint64(s.CPUsPerTask) != cpus:
		return gresCountError("Failed to validate job spec. Based on --cpus-per-%s and --%ss-per-task requested number of cpus differ from -c/--cpus-per-task.", c.name, c.name)
	}
	return nil
}

// checkNodeCount ensures that every node can get at least one of the job's GRES, lowering the
// maximum node count if necessary.
func (o *Options) checkNodeCount(c *gresCounts) error {
	s := &o.Job.Size
	if c.job == 0 {
		return nil
	}
	if c.job < uint64(s.MinNodes) {
		return gresCountError("Failed to validate job spec, --%ss < -N", c.name)
	}
	if s.MaxNodes > 0 && c.job < uint64(s.MaxNodes) {
		s.MaxNodes = uint32(c.job)
	}
	return nil
}
