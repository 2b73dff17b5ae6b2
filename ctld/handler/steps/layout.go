package steps

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// stepLayout describes which nodes and resources of a job a step uses and where its tasks run.
type stepLayout struct {
	req   *api.StepRequest
	task  job.TaskSize
	nodes []stepNode
	ports job.Ports
	gres  job.GRESRequest // the step's GRES counts, or else its job's
	// inherited is set if gres comes from the job's request, and jobGPUs if at least its --gpus
	// does. Such counts are reduced to the GRES that the job has on the step's nodes.
	inherited, jobGPUs bool
	gresByNode         map[gres.Item][]uint64 // cached results of distributeGRES
	tasks              uint32                 // known even if the step must wait
	// lacks names a resource that other steps hold on the node lacksOn. It is "" if there is none.
	lacks   string
	lacksOn job.NodeID
}

// version returns the cluster version that all nodes of the step support.
func (l *stepLayout) version(snap *state.Snapshot) version.Cluster {
	v := snap.Version()
	for _, n := range l.nodes {
		v = min(v, snap.VersionOn(snap.Node(n.share.Node)))
	}
	return v
}

// stepNode is one node of a stepLayout.
type stepNode struct {
	share      *job.Share
	index      int    // index of share in the job's allocation
	free       uint32 // CPUs not used by other steps
	usable     uint32 // CPUs of the share that the step's tasks may run on
	named      bool   // listed in --nodelist
	busy       bool   // another step is running on the node
	part       job.StepPart
	ranks      []uint32
	unused     job.StepCapacity // resources not used by other steps
	threads    int              // per core
	equipped   bool             // the job has the GRES and memory that the step needs here
	available  bool             // and no other step is using them
	isTooSmall bool             // the share has fewer CPUs than the step needs on an average node
	drawbacks  uint             // see stepLayout.drawbacks
}

// taskSize returns the size of a step's tasks. srun has taken the job's CPUs and memory from the environment, where the
// user can change them.
func taskSize(j *job.Job, req *api.StepRequest) job.TaskSize {
	t := job.TaskSize{CPUs: req.CPUsPerTask, CPUsPerGPU: req.GRES.CPUsPerGPU, ThreadsPerCore: req.ThreadsPerCore,
		TasksPerCore: req.TasksPerCore, Memory: req.Memory}
	if req.OwnJob && req.Exact {
		t.CPUs = max(t.CPUs, j.Alloc.Task.CPUs)
		t.CPUsPerGPU = j.Alloc.Task.CPUsPerGPU
	}
	return t.WithCoreRules(j.Alloc.Task, req.Overcommit)
}

// layoutStep places a step within its job's allocation. If other steps hold resources that it
// needs, busy describes them and the step must wait. An error means that the step can never fit in
// the job.
func layoutStep(snap *state.Snapshot, j *job.Job, req *api.StepRequest) (l *stepLayout, busy string, err error) {
	if req.Interactive {
		return layoutInteractiveStep(j, req), "", nil
	}
	l, busy, err = layoutOnMaxNodes(snap, j, req)
	if busy == "" || req.MaxNodes <= req.MinNodes {
		return l, busy, err
	}
	// With a node range, use just the nodes that have free CPUs instead of waiting.
	fewer := *req
	fewer.MaxNodes = 0
	for _, unused := range j.FreeStepCapacity(nil) {
		hasRoom := unused.CPUs == unused.Share.CPUs || req.Exact && unused.CPUs >= max(1, req.CPUsPerTask)
		if hasRoom && unused.Share.IsWorking() {
			fewer.MaxNodes++
		}
	}
	if fewer.MaxNodes >= max(1, req.MinNodes) && fewer.MaxNodes < req.MaxNodes {
		if l, busy, err := layoutOnMaxNodes(snap, j, &fewer); busy == "" && err == nil {
			return l, "", nil
		}
	}
	return l, busy, nil
}

// layoutOnMaxNodes is layoutStep on the largest number of nodes that the request allows.
func layoutOnMaxNodes(snap *state.Snapshot, j *job.Job, req *api.StepRequest) (l *stepLayout, busy string, err error) {
	l = &stepLayout{req: req, task: taskSize(j, req), gresByNode: map[gres.Item][]uint64{}}
	l.resolveGRES(j)
	if l.isArbitrary() && len(req.Nodes) == 0 {
		return nil, "", api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithHint("--distribution=arbitrary requires a node list from --nodelist or SLURM_HOSTFILE")
	}
	if l.isArbitrary() && req.Tasks == 0 {
		req.Tasks = uint32(len(req.Nodes))
	}
	if err := l.chooseNodes(snap, j); err != nil {
		return nil, "", err
	}
	if reason := l.unreadyReason(snap); reason != "" {
		return nil, reason, nil
	}
	gpuTasks, err := l.tasksForGPUs()
	if err != nil {
		return nil, "", err
	}
	count := max(l.taskCount(), gpuTasks)
	if count > maxStepTasks {
		return nil, "", api.Errorf(api.ErrInvalid, "a step may have at most %d tasks", maxStepTasks)
	}
	l.tasks = count
	full := func(n *stepNode) uint32 { return n.share.CPUs }
	perNode, ok := l.distributeTasks(count, full)
	if !ok {
		rule := ""
		if n := &l.nodes[0]; n.usable < n.share.CPUs {
			rule = fmt.Sprintf(" with --threads-per-core=%d or its --hint", l.task.ThreadsPerCore)
		}
		return nil, "", tooLargeError("%d tasks of %d CPUs do not fit on the chosen nodes of job %d%s", count, l.cpusPerTask(), j.ID, rule)
	}
	if req.Exact && !req.Overlap && !req.Overcommit {
		// The step takes only the CPUs it needs, so place its tasks where CPUs are free now.
		free := func(n *stepNode) uint32 { return n.free }
		perNode, ok = l.distributeTasks(count, free)
		if !ok {
			return l, l.describeBusy(j, "CPUs", l.nodes), nil
		}
	}
	if err := l.assignResources(perNode); err != nil {
		return nil, "", err
	}
	l.assignRanks(perNode)
	busy = l.busyReason(j)
	if busy == "" && req.Ports != 0 {
		busy, err = l.reservePorts(snap, j)
	}
	return l, busy, err
}

// maxStepTasks is the maximum number of tasks in a step.
const maxStepTasks = 100_000

func (l *stepLayout) cpusPerTask() uint32 { return uint32(l.task.CPUCount()) }

// tasksForGPUs returns the minimum task count that --ntasks-per-gpu implies for the step's GPUs.
// It returns 0 if the number of GPUs follows from the task count instead.
func (l *stepLayout) tasksForGPUs() (uint32, error) {
	perGPU := uint64(l.req.TasksPerGPU)
	if perGPU == 0 {
		return 0, nil
	}
	held := l.countOnNodes(gres.Item{Name: gres.GPU})
	perStep := l.gres.PerJob.Count(gres.GPU)
	if l.jobGPUs {
		perStep = min(perStep, held)
	}
	gpus := max(perStep, l.gres.PerNode.Count(gres.GPU)*uint64(len(l.nodes)))
	switch {
	case held == 0:
		return 0, api.Reject(api.ErrInvalid, api.CodeGRES).WithHint("--ntasks-per-gpu requires a job with GPUs")
	case gpus == 0 && uint64(l.req.Tasks) > held*perGPU:
		return 0, api.Reject(api.ErrInvalid, api.CodeGRES).WithHint("the job has too few GPUs for --ntasks and --ntasks-per-gpu")
	case gpus == 0 && l.req.Tasks == 0:
		gpus = held
	}
	return uint32(min(gpus*perGPU, maxStepTasks)), nil
}

// chooseNodes sets l.nodes. It examines all of the job's nodes only if its shortlist might not be the
// best choice, so that a small step is cheap in a wide job.
func (l *stepLayout) chooseNodes(snap *state.Snapshot, j *job.Job) error {
	if few := l.shortlist(snap, j); few != nil && l.chooseAmong(snap, j, few) == nil {
		canImprove := func(n stepNode) bool { return !n.named && (n.drawbacks != 0 || n.isTooSmall) }
		if len(l.nodes) == len(few) && !slices.ContainsFunc(l.nodes, canImprove) {
			return nil
		}
	}
	return l.chooseAmong(snap, j, nil)
}

// shortlist returns as many nodes as the step wants: those that it names, and then the next idle
// ones. It returns nil if there are too few, or if their number depends on all nodes.
func (l *stepLayout) shortlist(snap *state.Snapshot, j *job.Job) map[job.NodeID]bool {
	shares := j.Alloc.Nodes
	want := l.nodeCount(len(shares))
	if want >= len(j.Alloc.Workers()) || l.isPacked() {
		return nil
	}
	few := map[job.NodeID]bool{}
	for _, name := range l.req.Nodes {
		if n := snap.NodeByName(name); n != nil {
			few[n.ID] = true
		}
	}
	if len(few) >= want {
		return few
	}
	busy := nodesWithSteps(j)
	first := l.firstShare(snap, j)
	for i := range shares {
		if s := &shares[(first+i)%len(shares)]; !s.IsSpare() && (l.req.Relative >= 0 || !busy.Has(int(s.Node))) {
			few[s.Node] = true
		}
		if len(few) == want {
			return few
		}
	}
	return nil
}

// chooseAmong sets l.nodes to the best of the given nodes, or of all the job's nodes if only is nil.
func (l *stepLayout) chooseAmong(snap *state.Snapshot, j *job.Job, only map[job.NodeID]bool) error {
	nodes, err := l.candidates(snap, j, only)
	if err != nil {
		return err
	}
	first := l.firstShare(snap, j)
	if from := slices.IndexFunc(nodes, func(n stepNode) bool { return n.index >= first }); from > 0 {
		nodes = slices.Concat(nodes[from:], nodes[:from])
	}
	return l.selectNodes(nodes)
}

// candidates returns the job's nodes that the step may use. If only is not nil, it skips all others.
func (l *stepLayout) candidates(snap *state.Snapshot, j *job.Job, only map[job.NodeID]bool) ([]stepNode, error) {
	req := l.req
	features, err := partition.ParseConstraint(req.Constraint)
	if err != nil {
		return nil, api.Reject(api.ErrInvalid, api.CodeFeature).WithCause(err)
	}
	lacking := 0
	unusedByNode := j.FreeStepCapacity(only)
	out := make([]stepNode, 0, len(unusedByNode))
	busy := nodesWithSteps(j)
	excluded := setof.List(req.Exclude)
	missing := setof.List(req.Nodes)
	for i := range j.Alloc.Nodes {
		s := &j.Alloc.Nodes[i]
		beforeRelative := req.Relative > 0 && i < int(req.Relative)
		takesTasks := s.IsWorking() || s.HasRank() && s.HasFailed() // a failed share will get a new node
		if unusedByNode[s.Node] == nil || !takesTasks || excluded[s.Name] || beforeRelative {
			continue
		}
		n := snap.Node(s.Node)
		if n == nil {
			continue
		}
		if !slices.ContainsFunc(features.Any, func(e partition.Expr) bool { return e.Matches(n.ActiveFeatures()) }) {
			lacking++
			continue
		}
		unused := *unusedByNode[s.Node]
		out = append(out, stepNode{share: s, index: i, free: unused.CPUs, named: missing[s.Name], busy: busy.Has(int(s.Node)),
			usable: uint32(l.task.UsableCPUs(int(s.CPUs), s.Threads())), unused: unused, threads: s.Threads()})
		delete(missing, s.Name)
	}
	for _, name := range req.Nodes {
		if missing[name] {
			return nil, api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithHint("node " + name + " is not allocated to the job or is excluded")
		}
	}
	switch {
	case len(out) == 0 && lacking > 0:
		return nil, api.Reject(api.ErrInvalid, api.CodeFeature).WithHint("no node of the job matches the constraint " + req.Constraint)
	case len(out) == 0:
		return nil, api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithHint("all nodes of the job are excluded or released; check --exclude and --relative")
	}
	return out, nil
}

// nodeCount returns how many nodes the step asks for, given the number that it may use.
func (l *stepLayout) nodeCount(usable int) int {
	want := cmp.Or(int(l.req.MaxNodes), int(l.req.MinNodes), countDistinct(l.req.Nodes), usable)
	if l.req.Tasks > 0 {
		return min(want, int(l.req.Tasks))
	}
	return want
}

// selectNodes picks the step's nodes from all, in the order of compareNodes. Ties keep the order
// of all.
func (l *stepLayout) selectNodes(all []stepNode) error {
	req := l.req
	want := l.nodeCount(len(all))
	if int(req.MinNodes) > len(all) {
		return api.Reject(api.ErrInvalid, api.CodeNodeConfig)
	}
	if l.isPacked() && req.Tasks > 0 {
		want = min(want, l.minPackedNodes(all))
	}
	want = min(max(want, countDistinct(req.Nodes)), len(all))
	tasks := max(1, (req.Tasks+uint32(want)-1)/uint32(want))
	for i := range all {
		n := &all[i]
		l.checkResources(n, tasks, want)
		cpusPerNode := uint32(min(l.task.Cores(int(tasks), 0, n.threads)*n.threads, math.MaxUint32))
		n.isTooSmall = l.task.TasksOn(int(n.share.CPUs), n.threads) < int(tasks)
		n.drawbacks = l.drawbacks(n, min(cpusPerNode, n.share.CPUs))
	}
	slices.SortStableFunc(all, compareNodes)
	l.nodes = slices.SortedFunc(slices.Values(all[:want]), func(a, b stepNode) int { return a.index - b.index })
	return nil
}

// checkResources sets n.equipped and n.available for the given number of tasks on n, in a step
// that spans the given number of nodes.
func (l *stepLayout) checkResources(n *stepNode, tasks uint32, nodes int) {
	n.equipped = true
	n.available = true
	if m := l.req.Memory; m.Per == job.MemoryPerNode && n.share.MemoryMB > 0 {
		n.equipped = m.MB <= n.share.MemoryMB
		n.available = m.MB <= n.unused.MemoryMB
	}
	want := l.requestedGRES(nil, tasks)
	if len(want) == 0 && !l.jobGPUs {
		for _, it := range l.gres.PerJob {
			it.Count = (it.Count + uint64(nodes) - 1) / uint64(nodes)
			want = append(want, it)
		}
	}
	for _, it := range want {
		n.equipped = n.equipped && it.Count <= countGRES(n.share, it)
		if free := n.unused.Devices[it.Name]; free != nil && uint64(free.Len()) < it.Count {
			n.available = false
		}
	}
}

// firstShare returns the index of the share at which the search for nodes starts. By default it follows
// the nodes of the job's previous step, in Slurm's round-robin order.
func (l *stepLayout) firstShare(snap *state.Snapshot, j *job.Job) int {
	last := snap.LastStep(j.ID)
	if last == nil || l.req.Hidden || l.req.Relative >= 0 {
		return max(0, int(l.req.Relative))
	}
	workers := j.Alloc.Workers()
	nodes := setof.List(last.Nodes)
	usedByLast := func(at int) bool { return nodes[workers[at%len(workers)].Node] }
	next := len(workers)
	for next > 0 && (!usedByLast(next-1) || usedByLast(next)) {
		next--
	}
	return next
}

// isPacked reports whether the tasks should be packed onto as few nodes as possible.
func (l *stepLayout) isPacked() bool {
	return slices.Contains(strings.Split(strings.ToLower(l.req.Dist), ","), "pack")
}

// minPackedNodes returns how many nodes are needed to provide CPUs for all tasks. As in Slurm it
// is computed only if all nodes have the same CPU count; otherwise it is len(all).
func (l *stepLayout) minPackedNodes(all []stepNode) int {
	cpusPerNode := uint64(all[0].usable)
	if cpusPerNode == 0 || slices.ContainsFunc(all, func(n stepNode) bool { return uint64(n.usable) != cpusPerNode }) {
		return len(all)
	}
	return int((uint64(l.req.Tasks)*uint64(l.task.Footprint(all[0].threads)) + cpusPerNode - 1) / cpusPerNode)
}

// drawbacks returns a bit for each preference that n misses, for a step that needs cpus CPUs per node.
// From the highest bit down, it prefers nodes that have not failed, have enough CPUs, have the GRES and
// memory, run no other step, and have those resources free. Concurrent steps therefore land on
// separate nodes, as in Slurm. --relative ignores failures and other steps.
func (l *stepLayout) drawbacks(n *stepNode, cpus uint32) (bits uint) {
	isRelative := l.req.Relative >= 0
	for _, isMet := range []bool{
		!n.share.HasFailed() || isRelative,
		!n.isTooSmall || l.req.Overcommit,
		n.equipped,
		!n.busy || isRelative,
		n.free >= cpus && n.available || isRelative && l.req.Overlap,
	} {
		bits <<= 1
		if !isMet {
			bits |= 1
		}
	}
	return bits
}

// compareNodes orders nodes by preference: named ones first, and then by their drawbacks.
func compareNodes(a, b stepNode) int {
	switch {
	case a.named && !b.named:
		return -1
	case b.named && !a.named:
		return 1
	case a.drawbacks == b.drawbacks && (a.isTooSmall || b.isTooSmall): // the larger leaves fewer tasks to other nodes
		return cmp.Compare(b.share.CPUs, a.share.CPUs)
	}
	return cmp.Compare(a.drawbacks, b.drawbacks)
}

// nodesWithSteps returns the IDs of the nodes on which the job has a running step.
func nodesWithSteps(j *job.Job) *bitset.Set {
	set := &bitset.Set{}
	for i := range j.Attempt.Steps {
		if s := &j.Attempt.Steps[i]; s.IsActive() && s.ID != job.InteractiveStep {
			for _, id := range s.Nodes {
				set.Add(int(id))
			}
		}
	}
	return set
}

func countDistinct(names []string) int { return len(setof.List(names)) }

// assignResources computes the CPUs, cores, GRES and memory that the step holds on each node.
func (l *stepLayout) assignResources(perNode []uint32) error {
	for i := range l.nodes {
		n := &l.nodes[i]
		if limit := max(job.MaxTasksPerNode, n.share.CPUs); perNode[i] > limit {
			return tooLargeError("%d tasks would run on node %s, which allows %d per step; use more nodes or more steps", perNode[i], n.share.Name, limit)
		}
		n.part = job.StepPart{Tasks: perNode[i]}
		if err := l.assignGRES(n); err != nil {
			return err
		}
		cpus, err := l.assignCPUs(n)
		if err != nil {
			return err
		}
		n.part.MemoryMB = l.memoryMB(n, cpus)
		if n.share.MemoryMB > 0 && n.part.MemoryMB > n.share.MemoryMB {
			return api.Reject(api.ErrInvalid, api.CodeTaskMemory)
		}
	}
	return nil
}

// assignCPUs gives the step its cores on n, which has its GRES, and returns how many of their CPUs the tasks use. Steps
// never share a core unless they overlap. --cpus-per-gpu implies --exact.
func (l *stepLayout) assignCPUs(n *stepNode) (used uint32, err error) {
	forGPUs := n.gpus() * uint64(l.task.CPUsPerGPU)
	switch {
	case forGPUs > uint64(n.usable) && !l.req.Overcommit:
		return 0, tooLargeError("--cpus-per-gpu requires %d CPUs on node %s, where the job has only %d", forGPUs, n.share.Name, n.usable)
	case forGPUs == 0 && !l.req.Exact:
		n.part.CPUs, n.part.Cores = n.share.CPUs, n.share.Cores
		return n.usable, nil
	}
	tasks := int(n.part.Tasks)
	cpus := min(max(int(min(forGPUs, math.MaxInt32)), tasks*l.task.Footprint(n.threads)), int(n.usable))
	cores := l.task.Cores(tasks, cpus, n.threads)
	n.part.CPUs = uint32(min(cores*n.threads, int(n.share.CPUs)))
	if n.free >= uint32(cpus) { // a job that is allocated threads may hold only a part of its last core
		n.part.CPUs = min(n.part.CPUs, n.free)
	}
	n.part.Cores = n.pickCores(cores)
	return uint32(cpus), nil
}

// gpus returns the number of GPUs that the step holds on the node.
func (n *stepNode) gpus() (count uint64) {
	for _, d := range n.part.GRES {
		if d.Name == gres.GPU {
			count += d.Count
		}
	}
	return count
}

// pickCores returns up to want of the job's cores on the node, free ones first.
func (n *stepNode) pickCores(want int) *bitset.Set {
	if want >= n.share.Cores.Len() {
		return n.share.Cores
	}
	out := &bitset.Set{}
	for _, free := range []bool{true, false} {
		for c := range n.share.Cores.All {
			if out.Len() < want && n.unused.Cores.Has(c) == free {
				out.Add(c)
			}
		}
	}
	return out
}

// memoryMB returns the memory that the step reserves on a node where it uses cpus. As in Slurm, a step that requests
// none reserves 0 and shares all of the job's memory with other steps.
func (l *stepLayout) memoryMB(n *stepNode, cpus uint32) uint64 {
	const maxMB = 1 << 40 // keeps the products below from overflowing
	m := l.task.Memory
	if n.share.MemoryMB == 0 && m.Per != job.MemoryPerNode {
		return 0 // the job's memory is not tracked
	}
	switch m.Per {
	case job.MemoryPerNode:
		return m.MB
	case job.MemoryPerCPU: // required for the tasks' CPUs, best effort for additional CPUs
		mb := min(m.MB, maxMB)
		required := min(uint64(cpus), uint64(n.part.Tasks)*uint64(l.cpusPerTask()))
		return max(mb*required, min(mb*uint64(cpus), n.share.MemoryMB))
	case job.MemoryPerGPU:
		return min(m.MB, maxMB) * n.gpus()
	}
	return 0
}

// busyReason describes the resources that the step needs and other steps hold. It returns "" if
// the step can start.
func (l *stepLayout) busyReason(j *job.Job) string {
	if l.req.Overlap || l.req.Hidden {
		return ""
	}
	for i := range l.nodes {
		n := &l.nodes[i]
		cpus := n.unused.CPUs
		memory := n.unused.MemoryMB
		devices := n.unused.Devices
		here := l.nodes[i : i+1]
		switch {
		case n.part.CPUs > cpus:
			return l.describeBusy(j, "CPUs", here)
		case n.share.MemoryMB > 0 && n.part.MemoryMB > memory:
			return l.describeBusy(j, "memory", here)
		}
		cores := n.part.Cores.Clone()
		cores.Subtract(n.unused.Cores)
		if !cores.Empty() {
			return l.describeBusy(j, "CPUs", here)
		}
		for _, d := range n.part.GRES {
			if d.Index == nil {
				continue
			}
			rest := d.Index.Clone()
			rest.Subtract(devices[d.Name])
			if !rest.Empty() {
				return l.describeBusy(j, d.Name, here)
			}
		}
	}
	return ""
}

// describeBusy formats the message that names a busy resource and the steps that hold it, and notes the resource in l.
func (l *stepLayout) describeBusy(j *job.Job, resource string, nodes []stepNode) string {
	held := max(slices.IndexFunc(nodes, func(n stepNode) bool { return n.free < n.share.CPUs }), 0)
	l.lacks, l.lacksOn = resource, nodes[held].share.Node
	var names, steps []string
	var ids bitset.Set
	for i := range nodes {
		names = append(names, nodes[i].share.Name)
		ids.Add(int(nodes[i].share.Node))
	}
	for i := range j.Attempt.Steps {
		s := &j.Attempt.Steps[i]
		if s.IsActive() && !s.Overlap && slices.ContainsFunc(s.Nodes, func(id job.NodeID) bool { return ids.Has(int(id)) }) {
			steps = append(steps, strconv.FormatUint(uint64(s.ID), 10))
		}
	}
	if len(steps) > maxStepsInMessage {
		steps = append(steps[:maxStepsInMessage], "...")
	}
	return fmt.Sprintf("%s on %s: held by StepId=%d.%s; use --exact to take only the resources a step needs, or --overlap to share them", resource, hostlist.Compress(names), j.ID, strings.Join(steps, ","))
}

// maxStepsInMessage is the maximum number of steps listed in a message.
const maxStepsInMessage = 10
