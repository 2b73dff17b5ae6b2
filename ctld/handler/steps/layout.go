package steps

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/gres"
	"muster/internal/bitset"
	"muster/internal/hostlist"
	"muster/internal/setof"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// stepPlan is where the tasks of a step go.
type stepPlan struct {
	req     *api.StepRequest
	nodes   []stepNode
	perTask []job.DeviceShare
	ports   job.Ports
	// jobGPUs: the step has inherited its job's --gpus, and gets those of them that are on its nodes.
	jobGPUs bool
	dealt   map[gres.Item][]uint64 // what deal has come to
}

// stepNode is one node of a plan.
type stepNode struct {
	share  *job.Share
	at     int // number of the share in the allocation
	free   uint32
	usable uint32 // CPUs of the share that tasks are dealt to
	named  bool   // by --nodelist
	busy   bool   // another step runs there
	part   job.StepPart
	ranks  []uint32
	room   job.StepRoom // what other steps leave
	// threads of a core.
	threads uint32
	// equipped: the job has the devices and the memory for the step there. available: no other step holds them.
	equipped, available bool
}

// layOut places a step in its job. busy says which resource other steps hold
// that it has to wait for; the error is for what the job has no room for at all.
func layOut(snap *state.Snapshot, j *job.Job, req *api.StepRequest) (p *stepPlan, busy string, err error) {
	p, busy, err = layOutOnMost(snap, j, req)
	if busy == "" || req.MaxNodes <= req.MinNodes {
		return p, busy, err
	}
	// A range of nodes does not wait for more than have CPUs free.
	fewer := *req
	fewer.MaxNodes = 0
	for _, room := range j.RoomsForStep(nil) {
		if free := room.CPUs; free == room.Share.CPUs || req.Exact && free >= max(1, req.CPUsPerTask) {
			fewer.MaxNodes++
		}
	}
	if fewer.MaxNodes >= max(1, req.MinNodes) && fewer.MaxNodes < req.MaxNodes {
		if p, busy, err := layOutOnMost(snap, j, &fewer); busy == "" && err == nil {
			return p, "", nil
		}
	}
	return p, busy, nil
}

// layOutOnMost is layOut on as many nodes as the step may have.
func layOutOnMost(snap *state.Snapshot, j *job.Job, req *api.StepRequest) (p *stepPlan, busy string, err error) {
	p = &stepPlan{req: req, dealt: map[gres.Item][]uint64{},
		jobGPUs: req.GPUsOfJob && req.Gres.PerJob.Count("gpu") == j.Request.Gres.PerJob.Count("gpu")}
	if p.arbitrary() && len(req.Nodes) == 0 {
		return nil, "", &api.Error{Kind: api.ErrInvalid, Text: textStepNodes, Hint: "--distribution=arbitrary needs a list of nodes: --nodelist or SLURM_HOSTFILE"}
	}
	if p.arbitrary() && req.Tasks == 0 {
		req.Tasks = uint32(len(req.Nodes))
	}
	nodes, err := p.candidates(snap, j)
	if err != nil {
		return nil, "", err
	}
	if err := p.choose(p.fromNext(snap, j, nodes)); err != nil {
		return nil, "", err
	}
	gpuTasks, err := p.tasksOfGPUs()
	if err != nil {
		return nil, "", err
	}
	count := max(p.taskCount(j), gpuTasks)
	if count > maxStepTasks {
		return nil, "", api.Errorf(api.ErrInvalid, "a step has at most %d tasks", maxStepTasks)
	}
	full := func(n *stepNode) uint32 { return n.share.CPUs }
	perNode, ok := p.spread(count, full)
	if !ok {
		return nil, "", tooMany("%d tasks of %d CPUs do not fit on the chosen nodes of job %d", count, p.cpusPerTask(), j.ID)
	}
	if req.Exact && !req.Overlap && !req.Overcommit {
		// As many CPUs as the tasks need: where they are free now.
		free := func(n *stepNode) uint32 { return n.free }
		perNode, ok = p.spread(count, free)
		if !ok {
			return nil, p.waitsFor(j, "CPUs", p.nodes), nil
		}
	}
	if err := p.fill(j, perNode); err != nil {
		return nil, "", err
	}
	p.rank(perNode)
	busy = p.wait(j)
	if busy == "" && req.Ports != 0 {
		busy, err = p.reservePorts(snap, j)
	}
	return p, busy, err
}

// maxStepTasks bounds the tasks of one step.
const maxStepTasks = 100_000

// maxNodeTasks bounds those of one node where they outnumber its CPUs (slurm.conf(5), MaxTasksPerNode).
const maxNodeTasks = 512

func (p *stepPlan) cpusPerTask() uint32 { return max(1, p.req.CPUsPerTask) }

// tasksOfGPUs is how many tasks --ntasks-per-gpu means for the GPUs that the step asks for, or else
// for those that the job has on the nodes.
func (p *stepPlan) tasksOfGPUs() (uint32, error) {
	if p.req.TasksPerGPU == 0 {
		return 0, nil
	}
	gpus := p.req.Gres.PerJob.Count("gpu") + p.req.Gres.PerNode.Count("gpu")*uint64(len(p.nodes))
	if gpus == 0 || p.jobGPUs {
		gpus = 0
		for i := range p.nodes {
			gpus += devicesOf(p.nodes[i].share, gres.Item{Name: "gpu"})
		}
	}
	if gpus == 0 {
		return 0, &api.Error{Kind: api.ErrInvalid, Text: textStepGres, Hint: "--ntasks-per-gpu is for jobs that have GPUs"}
	}
	return uint32(min(gpus*uint64(p.req.TasksPerGPU), maxStepTasks)), nil
}

// candidates are the job's nodes that the step may use.
func (p *stepPlan) candidates(snap *state.Snapshot, j *job.Job) ([]stepNode, error) {
	req := p.req
	features, err := partition.ParseFeatures(req.Constraint)
	if err != nil {
		return nil, api.InvalidFor(slurm.TextFeature, err)
	}
	var out []stepNode
	lacking := 0
	rooms := j.RoomsForStep(nil)
	busy := nodesWithSteps(j)
	excluded := setof.List(req.Exclude)
	missing := setof.List(req.Nodes)
	for i := range j.Alloc.Nodes {
		s := &j.Alloc.Nodes[i]
		if s.Released || s.Leaving || excluded[s.Name] || req.Relative > 0 && i < int(req.Relative) {
			continue
		}
		n := snap.Node(s.Node)
		if n == nil {
			continue
		}
		if !slices.ContainsFunc(features.Any, func(e partition.Expr) bool { return e.Matches(n.FeaturesOf()) }) {
			lacking++
			continue
		}
		room := *rooms[s.Node]
		out = append(out, stepNode{share: s, at: i, free: room.CPUs, named: missing[s.Name], busy: busy.Has(int(s.Node)),
			usable: j.Request.UsableCPUs(s.CPUs, s.Cores.Len()), room: room, threads: max(1, uint32(n.Declared.ThreadsPerCore))})
		delete(missing, s.Name)
	}
	for _, name := range req.Nodes {
		if missing[name] {
			return nil, &api.Error{Kind: api.ErrInvalid, Text: textStepNodes, Hint: "node " + name + " is not one of the job's, or excluded"}
		}
	}
	switch {
	case len(out) == 0 && lacking > 0:
		return nil, &api.Error{Kind: api.ErrInvalid, Text: slurm.TextFeature, Hint: "no node of the job has " + req.Constraint}
	case len(out) == 0:
		return nil, &api.Error{Kind: api.ErrInvalid, Text: textStepNodes, Hint: "no node of the job is left for the step"}
	}
	return out, nil
}

// choose picks the nodes: as many as are wanted, those named first, then the best ones
// (better), in the order given.
func (p *stepPlan) choose(all []stepNode) error {
	req := p.req
	want := len(all)
	switch {
	case req.MaxNodes > 0:
		want = int(req.MaxNodes)
	case req.MinNodes > 0:
		want = int(req.MinNodes)
	case len(req.Nodes) > 0:
		want = distinct(req.Nodes)
	}
	if req.Tasks > 0 {
		want = min(want, int(req.Tasks))
	}
	if int(req.MinNodes) > len(all) {
		return &api.Error{Kind: api.ErrInvalid, Text: "Requested node configuration is not available"}
	}
	if p.packed() && req.Tasks > 0 {
		want = min(want, p.fewest(all))
	}
	want = min(max(want, distinct(req.Nodes)), len(all))
	tasks := max(1, (req.Tasks+uint32(want)-1)/uint32(want))
	each := p.cpusPerTask() * tasks
	for i := range all {
		p.assess(&all[i], tasks, want)
	}
	slices.SortStableFunc(all, func(a, b stepNode) int { return p.better(&a, &b, each) })
	p.nodes = slices.SortedFunc(slices.Values(all[:want]), func(a, b stepNode) int { return a.at - b.at })
	return nil
}

// assess compares a node's devices and memory with what some tasks need there, of a step on so many nodes.
func (p *stepPlan) assess(n *stepNode, tasks uint32, nodes int) {
	n.equipped = true
	n.available = true
	if m := p.req.Memory; m.Per == job.MemoryPerNode && n.share.MemoryMB > 0 {
		n.equipped = m.MB <= n.share.MemoryMB
		n.available = m.MB <= n.room.MemoryMB
	}
	want, asked := p.wanted(nil, tasks)
	if !asked && !p.jobGPUs {
		for _, it := range p.req.Gres.PerJob {
			it.Count = (it.Count + uint64(nodes) - 1) / uint64(nodes)
			want = append(want, it)
		}
	}
	for _, it := range want {
		n.equipped = n.equipped && it.Count <= devicesOf(n.share, it)
		if free := n.room.Devices[it.Name]; free != nil && uint64(free.Len()) < it.Count {
			n.available = false
		}
	}
}

// fromNext puts the nodes after those of the job's last step first, as Slurm goes round them.
func (p *stepPlan) fromNext(snap *state.Snapshot, j *job.Job, all []stepNode) []stepNode {
	last := snap.LastStep(j.ID)
	if last == nil || p.req.Hidden || p.req.Relative >= 0 {
		return all
	}
	nodes := setof.List(last.Nodes)
	had := func(at int) bool { return nodes[j.Alloc.Nodes[at%len(j.Alloc.Nodes)].Node] }
	next := len(j.Alloc.Nodes)
	for next > 0 && (!had(next-1) || had(next)) {
		next--
	}
	from := slices.IndexFunc(all, func(n stepNode) bool { return n.at >= next })
	if next == 0 || from < 0 {
		return all
	}
	return slices.Concat(all[from:], all[:from])
}

// packed tells whether the tasks are to be on as few nodes as have the CPUs for them.
func (p *stepPlan) packed() bool {
	return slices.Contains(strings.Split(strings.ToLower(p.req.Dist), ","), "pack")
}

// fewest is how many of the nodes have the CPUs for all tasks. As in Slurm it is worked out only
// where all have the same number.
func (p *stepPlan) fewest(all []stepNode) int {
	each := uint64(all[0].share.CPUs)
	if each == 0 || slices.ContainsFunc(all, func(n stepNode) bool { return uint64(n.share.CPUs) != each }) {
		return len(all)
	}
	return int((uint64(p.req.Tasks)*uint64(p.cpusPerTask()) + each - 1) / each)
}

// better compares two nodes for a step whose nodes have tasks for some CPUs each. One that was
// named comes first, then one that has so many and the devices and memory, then one without another step
// (but --relative keeps the order), then one where all that is free.
// So steps that are begun side by side go to nodes of their own, as in Slurm.
func (p *stepPlan) better(a, b *stepNode, cpus uint32) int {
	for _, good := range []func(*stepNode) bool{
		func(n *stepNode) bool { return n.named },
		func(n *stepNode) bool { return p.req.Overcommit || n.share.CPUs >= cpus },
		func(n *stepNode) bool { return n.equipped },
		func(n *stepNode) bool { return !n.busy || p.req.Relative >= 0 },
		func(n *stepNode) bool { return n.free >= cpus && n.available || p.req.Relative >= 0 && p.req.Overlap },
	} {
		if x, y := good(a), good(b); x != y {
			if x {
				return -1
			}
			return 1
		}
	}
	if a.share.CPUs < cpus { // too small, both: the larger one leaves less to others
		return cmp.Compare(b.share.CPUs, a.share.CPUs)
	}
	return 0
}

// nodesWithSteps are the ids of the nodes on which a step of the job runs.
func nodesWithSteps(j *job.Job) *bitset.Set {
	set := &bitset.Set{}
	for i := range j.Steps {
		if s := &j.Steps[i]; s.Active() {
			for _, id := range s.Nodes {
				set.Add(int(id))
			}
		}
	}
	return set
}

func distinct(names []string) int { return len(setof.List(names)) }

// fill works out what the step holds on each node.
func (p *stepPlan) fill(j *job.Job, perNode []uint32) error {
	for i := range p.nodes {
		n := &p.nodes[i]
		if most := max(maxNodeTasks, n.share.CPUs); perNode[i] > most {
			return tooMany("%d tasks come to node %s, which takes %d of a step; use more nodes or more steps", perNode[i], n.share.Name, most)
		}
		n.part = job.StepPart{Tasks: perNode[i], CPUs: n.share.CPUs}
		if p.req.Exact {
			n.part.CPUs = min(n.share.CPUs, perNode[i]*p.cpusPerTask())
		}
		if err := p.devices(j, n); err != nil {
			return err
		}
		if err := p.cpusForGPUs(n); err != nil {
			return err
		}
		n.part.Cores = n.cores()
		n.part.MemoryMB = p.memory(n)
		if n.share.MemoryMB > 0 && n.part.MemoryMB > n.share.MemoryMB {
			return &api.Error{Kind: api.ErrInvalid, Text: textMemory}
		}
	}
	return nil
}

// cpusForGPUs gives a part the CPUs of --cpus-per-gpu, which implies --exact.
func (p *stepPlan) cpusForGPUs(n *stepNode) error {
	cpus := n.gpus() * uint64(p.req.Gres.CPUsPerGPU)
	if cpus > uint64(n.share.CPUs) && !p.req.Overcommit {
		return tooMany("--cpus-per-gpu comes to %d CPUs on node %s, where the job has %d", cpus, n.share.Name, n.share.CPUs)
	}
	if cpus > 0 {
		n.part.CPUs = uint32(min(uint64(n.share.CPUs), max(cpus, uint64(n.part.Tasks))))
	}
	return nil
}

// gpus is how many GPUs the part has.
func (n *stepNode) gpus() (count uint64) {
	for _, d := range n.part.Devices {
		if d.Name == "gpu" {
			count += d.Count
		}
	}
	return count
}

// cores are those of the part: all of the share's, or as many as its CPUs need,
// free ones first.
func (n *stepNode) cores() *bitset.Set {
	if n.share.Cores.Empty() || n.part.CPUs >= n.share.CPUs {
		return n.share.Cores
	}
	want := int((n.part.CPUs + n.threads - 1) / n.threads)
	out := &bitset.Set{}
	for _, free := range []bool{true, false} {
		for c := range n.share.Cores.All {
			if out.Len() < want && n.room.Cores.Has(c) == free {
				out.Add(c)
			}
		}
	}
	return out
}

// memory that the step has for itself on a node: what it asked for. One that asked for none may
// use all of the job's, beside others, as in Slurm.
func (p *stepPlan) memory(n *stepNode) uint64 {
	const maxMB = 1 << 40 // so that no product overflows
	m := p.req.Memory
	if n.share.MemoryMB == 0 && m.Per != job.MemoryPerNode {
		return 0 // the job's is not counted
	}
	switch m.Per {
	case job.MemoryPerNode:
		return m.MB
	case job.MemoryPerCPU: // its tasks need theirs; of the CPUs that it holds besides it gets what there is
		mb := min(m.MB, maxMB)
		used := min(n.part.CPUs, n.part.Tasks*p.cpusPerTask())
		return max(mb*uint64(used), min(mb*uint64(n.part.CPUs), n.share.MemoryMB))
	case job.MemoryPerGPU:
		return min(m.MB, maxMB) * n.gpus()
	}
	return 0
}

// wait says what other steps hold of what this one wants; "" if it can begin.
func (p *stepPlan) wait(j *job.Job) string {
	if p.req.Overlap || p.req.Hidden {
		return ""
	}
	for i := range p.nodes {
		n := &p.nodes[i]
		cpus := n.room.CPUs
		memory := n.room.MemoryMB
		devices := n.room.Devices
		here := p.nodes[i : i+1]
		switch {
		case n.part.CPUs > cpus:
			return p.waitsFor(j, "CPUs", here)
		case n.share.MemoryMB > 0 && n.part.MemoryMB > memory:
			return p.waitsFor(j, "memory", here)
		}
		cores := n.part.Cores.Clone()
		cores.Subtract(n.room.Cores)
		if !cores.Empty() {
			return p.waitsFor(j, "CPUs", here)
		}
		for _, d := range n.part.Devices {
			if d.Index == nil {
				continue
			}
			rest := d.Index.Clone()
			rest.Subtract(devices[d.Name])
			if !rest.Empty() {
				return p.waitsFor(j, d.Name, here)
			}
		}
	}
	return ""
}

// waitsFor says what a step waits for, and which steps hold it.
func (p *stepPlan) waitsFor(j *job.Job, what string, nodes []stepNode) string {
	var names, steps []string
	var ids bitset.Set
	for i := range nodes {
		names = append(names, nodes[i].share.Name)
		ids.Add(int(nodes[i].share.Node))
	}
	for i := range j.Steps {
		s := &j.Steps[i]
		if s.Active() && !s.Overlap && slices.ContainsFunc(s.Nodes, func(id job.NodeID) bool { return ids.Has(int(id)) }) {
			steps = append(steps, strconv.FormatUint(uint64(s.ID), 10))
		}
	}
	if len(steps) > mostNamed {
		steps = append(steps[:mostNamed], "...")
	}
	return fmt.Sprintf("%s on %s: held by StepId=%d.%s; --exact takes only what a step needs, --overlap shares", what, hostlist.Compress(names), j.ID, strings.Join(steps, ","))
}

// mostNamed is how many steps are named in a message.
const mostNamed = 10
