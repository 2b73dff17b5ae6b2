package explain

import (
	"fmt"
	"slices"
	"strings"

	"muster/gres"
	"muster/internal/english"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/view"
)

// resource is one of the things that a job needs from its nodes: CPUs, memory or a GRES.
type resource struct {
	perNode int64 // the least that each of its nodes must have free
	total   int64 // the least that they must have free together
	amount  func(*placement.Host, *placement.Resources) int64
	format  func(amount int64) string // such as "8 GPUs"
	isMass  bool                      // takes a singular verb, as memory does
}

// resources returns the resources that a job needs, GRES first.
func (d *demand) resources(v *view.View) []resource {
	need := d.need
	nodes := int64(d.minNodes)
	tasks := int64(need.TotalTasks(d.minNodes))
	var list []resource
	add := func(items gres.Spec, perNode, total func(count int64) int64) {
		for _, it := range items {
			if count := int64(it.Count); count > 0 {
				list = append(list, gresResource(it, perNode(count), total(count)))
			}
		}
	}
	times := func(factor int64) func(int64) int64 { return func(count int64) int64 { return count * factor } }
	add(need.GRES.Node, times(1), times(nodes))
	add(need.GRES.Task, times(int64(d.minTasks())), times(tasks))
	add(need.GRES.Job, func(int64) int64 { return 1 }, times(1))

	share := d.minShare(v)
	cpus := int64(max(1, share.CPUs))
	totalCPUs := cpus * nodes
	if !need.Overcommit {
		totalCPUs = max(totalCPUs, tasks*int64(need.Task.CPUCount()))
	}
	list = append(list, resource{
		perNode: cpus,
		total:   totalCPUs,
		amount:  func(h *placement.Host, r *placement.Resources) int64 { return int64(r.Cores * h.Threads) },
		format:  func(n int64) string { return english.Count(n, "CPU") },
	})
	if need.TrackMemory && share.MemoryMB > 0 {
		total := share.MemoryMB * nodes
		if need.Task.Memory.Per == job.MemoryPerCPU {
			total = max(total, totalCPUs*int64(need.Task.Memory.MB))
		}
		list = append(list, resource{
			perNode: share.MemoryMB,
			total:   total,
			amount:  func(_ *placement.Host, r *placement.Resources) int64 { return r.MemoryMB },
			format:  func(mb int64) string { return english.Megabytes(mb) + " of memory" },
			isMass:  true,
		})
	}
	return list
}

// minShare returns the least that the job takes of the first usable node that can run it.
func (d *demand) minShare(v *view.View) placement.NodeShare {
	var share placement.NodeShare
	for _, i := range d.nodes {
		h := v.Nodes[i].Host
		idle := h.Total()
		if d.need.ComputeShare(h, &idle, d.minTasks(), nil, &share) {
			return share
		}
	}
	return placement.NodeShare{}
}

func gresResource(it gres.Item, perNode, total int64) resource {
	return resource{
		perNode: perNode,
		total:   total,
		amount: func(h *placement.Host, r *placement.Resources) int64 {
			var sum int64
			for k := range h.Kinds {
				switch kind := &h.Kinds[k]; {
				case !it.Accepts(kind):
				case kind.NoConsume:
					sum += int64(kind.Total)
				default:
					sum += r.Devices[k]
				}
			}
			return sum
		},
		format: func(n int64) string { return formatGRES(it, n) },
	}
}

// formatGRES formats a number of the devices that an item asks for, as in "2 h100 GPUs".
func formatGRES(it gres.Item, n int64) string {
	typ := ""
	if it.HasType() {
		typ = it.Type + " "
	}
	switch it.Name {
	case "gpu":
		return english.Count(n, typ+"GPU")
	case gres.Shard:
		return english.Count(n, typ+"shard")
	}
	return fmt.Sprintf("%d %s%s", n, typ, it.Name)
}

// describeNeed returns what the job asks for, as in "needs 2 nodes, each with 8 GPUs and 1 CPU".
func (d *demand) describeNeed(v *view.View) string {
	nodes := int64(d.minNodes)
	var each, total []string
	for _, r := range d.resources(v) {
		switch {
		case d.needsIdleNodes() && r.isMass:
		case r.total > r.perNode*nodes:
			total = append(total, r.format(r.total))
		default:
			each = append(each, r.format(r.perNode))
		}
	}
	noun := "node"
	if d.needsIdleNodes() {
		noun = "idle node"
	}
	where := english.Count(nodes, noun)
	if len(total) > 0 && d.need.MaxNodes != d.minNodes {
		where = fmt.Sprintf("%d or more %ss", nodes, noun)
	}
	if len(each) > 0 {
		with := ", each with "
		if nodes == 1 && len(total) == 0 {
			with = " with "
		}
		where += with + english.List(each)
	}
	where += d.describeSockets()
	if len(total) > 0 {
		return "needs " + english.List(total) + " on " + where
	}
	return "needs " + where
}

// describeSockets returns the job's demands on sockets in parentheses, or "" if it has none.
func (d *demand) describeSockets() string {
	var rules []string
	if n := d.need.GPUsPerSocket; n > 0 {
		rules = append(rules, english.Count(n, "GPU")+" on each socket")
	}
	if n := d.need.TasksPerSocket; n > 0 {
		rules = append(rules, "at most "+english.Count(n, "task")+" on each socket")
	}
	if d.need.EnforceBinding {
		rules = append(rules, "cores on the sockets of its GPUs")
	}
	if len(rules) == 0 {
		return ""
	}
	return " (" + strings.Join(rules, ", ") + ")"
}

// describeShortage returns why the running jobs leave the job no room, or "" if they leave enough.
func (d *demand) describeShortage(v *view.View) string {
	if lacks := d.requiredNodeShortages(v); len(lacks) > 0 {
		return strings.Join(lacks, "; ")
	}
	roomy := d.nodesWithRoom(v)
	if d.place(v, roomy, func(i int) placement.Resources { return freeNow(&v.Nodes[i]) }) != nil {
		return d.describeReserve(v, roomy)
	}
	if d.need.Contiguous && len(roomy) >= d.minNodes {
		return fmt.Sprintf("%d nodes have room, but too few of them are consecutive (--contiguous)", len(roomy))
	}
	if d.needsIdleNodes() {
		return onlyNodes(len(roomy), "is", "are") + " idle"
	}
	var scarce, scattered []string
	for _, r := range d.resources(v) {
		switch lack, inTotal := d.describeLack(v, r); {
		case inTotal:
			scarce = append(scarce, lack)
		case lack != "":
			scattered = append(scattered, lack)
		}
	}
	switch {
	case len(scarce) > 0:
		return strings.Join(scarce, "; ")
	case len(scattered) > 0:
		return strings.Join(scattered, "; ")
	case len(roomy) < d.minNodes:
		return onlyNodes(len(roomy), "has", "have") + " all of that free at once"
	}
	return fmt.Sprintf("the %s with room cannot hold all of it", english.Count(len(roomy), "node"))
}

// describeReserve returns what idle GPUs keep of the nodes that have room for the job, or "" if they leave it enough.
func (d *demand) describeReserve(v *view.View, roomy []int) string {
	withReserve := func(i int) placement.Resources {
		h := v.Nodes[i].Host
		free := freeNow(&v.Nodes[i])
		free.Reserved = d.need.GPUReserve(h).Times(h.CountGPUs(&free))
		return free
	}
	if d.place(v, roomy, withReserve) != nil {
		return ""
	}
	required := slices.DeleteFunc(slices.Clone(roomy), func(i int) bool { return !d.isRequired(v.Nodes[i].Host.Node) })
	if len(required) >= d.minNodes {
		roomy = required
	}
	var gpus int64
	for _, i := range roomy {
		gpus += max(0, v.Nodes[i].Host.CountGPUs(new(freeNow(&v.Nodes[i]))))
	}
	return fmt.Sprintf("too few CPUs or too little memory would be left for %s on %s (gpu_node_reserves)", english.Count(gpus, "idle GPU"), v.FormatNodes(roomy))
}

// describeLack returns how the free amount of one resource falls short, or "" if it suffices.
// inTotal reports that all nodes together have too little.
func (d *demand) describeLack(v *view.View, r resource) (lack string, inTotal bool) {
	amounts := make([]int64, len(d.nodes))
	var sum int64
	enough := 0 // nodes with at least r.perNode
	for k, i := range d.nodes {
		free := freeNow(&v.Nodes[i])
		amounts[k] = max(0, r.amount(v.Nodes[i].Host, &free))
		sum += amounts[k]
		if amounts[k] >= r.perNode {
			enough++
		}
	}
	slices.Sort(amounts)
	slices.Reverse(amounts)
	var reachable int64 // on as many nodes as the job may use
	largest := amounts[:min(len(amounts), d.need.MaxUsableNodes())]
	for _, amount := range largest {
		reachable += amount
	}

	isFree := r.format(sum) + " " + english.Choose(sum, "is", "are") + " free"
	if r.isMass {
		isFree = r.format(sum) + " is free"
	}
	switch {
	case sum == 0:
		_, name, _ := strings.Cut(isFree, " ")
		return "no " + strings.TrimPrefix(name, "of "), true
	case sum < r.total:
		return "only " + isFree, true
	case enough == 0:
		return fmt.Sprintf("%s, but at most %s on a node", isFree, r.formatNumber(amounts[0])), false
	case enough < d.minNodes:
		return fmt.Sprintf("%s, but %s %s free", isFree, onlyNodes(enough, "has", "have"), r.formatNumber(r.perNode)), false
	case reachable < r.total:
		return fmt.Sprintf("%s, but at most %s on %s", isFree, r.formatNumber(reachable), english.Count(len(largest), "node")), false
	}
	return "", false
}

// formatNumber formats an amount without the name of the resource.
func (r *resource) formatNumber(amount int64) string {
	number, _, _ := strings.Cut(r.format(amount), " ")
	return number
}

// onlyNodes returns a subject and its verb, as in "no node has" or "only 2 nodes have".
func onlyNodes(n int, singular, plural string) string {
	if n == 0 {
		return "no node " + singular
	}
	return "only " + english.Count(n, "node") + " " + english.Choose(n, singular, plural)
}

// requiredNodeShortages returns what each node of --nodelist lacks.
func (d *demand) requiredNodeShortages(v *view.View) []string {
	resources := d.resources(v)
	var lacks []string
	for _, i := range d.nodes {
		n := &v.Nodes[i]
		if !d.isRequired(n.Host.Node) {
			continue
		}
		if d.needsIdleNodes() {
			if len(n.Allocs) > 0 {
				lacks = append(lacks, fmt.Sprintf("%s (--nodelist) runs %s", n.Host.Node.Name, english.Count(len(n.Allocs), "other job")))
			}
			continue
		}
		free := freeNow(n)
		var short []string
		for _, r := range resources {
			if amount := max(0, r.amount(n.Host, &free)); amount < r.perNode {
				short = append(short, r.format(amount))
			}
		}
		if len(short) > 0 {
			lacks = append(lacks, fmt.Sprintf("%s (--nodelist) has %s free", n.Host.Node.Name, english.List(short)))
		}
	}
	if more := len(lacks) - maxListed; more > 0 {
		lacks = append(lacks[:maxListed], english.Count(more, "more required node")+" in use")
	}
	return lacks
}

// describeTopology returns the topology rule that can keep the job off nodes with room, or "" if
// there is none.
func (d *demand) describeTopology(v *view.View) string {
	t := v.TopologyOf(d.partition)
	if t == nil {
		return ""
	}
	roomy := d.nodesWithRoom(v)
	leaf := "under one switch"
	if t.Block {
		leaf = "in one block"
	}
	spread := fmt.Sprintf("%s %s room, but at most %d %s", english.Count(len(roomy), "node"), english.Choose(len(roomy), "has", "have"), mostInOneLeaf(v, t, roomy), leaf)
	switch p := &d.job.Request.Placement; {
	case p.Sharing == job.ExclusiveTopo:
		return "no other job may use its blocks or switches (--exclusive=topo)"
	case p.Segment > 0 && t.Block:
		return spread + ", and " + describeSegments(d.job.Request)
	case p.Switches > 0:
		return fmt.Sprintf("%s, and it is waiting for nodes within --switches=%d", spread, p.Switches)
	case len(t.Sizes) > 0 && d.need.MaxUsableNodes() > 1:
		return fmt.Sprintf("%s, and block sizes are enforced: it must use as few blocks of %d as possible", spread, t.Sizes[0])
	}
	return ""
}

// describeSegments returns the rules that a job with --segment sets for its blocks.
func describeSegments(r *job.Request) string {
	p := &r.Placement
	text := fmt.Sprintf("each segment of %d must be in one block (--segment)", p.Segment)
	if spares := r.Recovery.SpareNodes; spares > 0 && p.Segment > 1 {
		text += ", with " + english.Count(spares, "spare node")
	}
	if p.SpreadSegments {
		text += "; no two segments may share a block (--spread-segments)"
	}
	if p.ConsolidateSegments {
		text += "; all must be in one group of blocks (--consolidate-segments)"
	}
	return text
}

// mostInOneLeaf returns the largest number of the nodes that share a block or leaf switch.
func mostInOneLeaf(v *view.View, t *partition.Topology, nodes []int) int {
	isListed := make(map[string]bool, len(nodes))
	for _, i := range nodes {
		isListed[v.Nodes[i].Host.Node.Name] = true
	}
	most := 0
	for _, leaf := range t.Leaves {
		count := 0
		for _, name := range leaf.Nodes {
			if isListed[name] {
				count++
			}
		}
		most = max(most, count)
	}
	return most
}
