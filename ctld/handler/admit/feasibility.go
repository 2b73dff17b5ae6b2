package admit

import (
	"cmp"
	"fmt"
	"slices"

	"muster/api"
	"muster/gres"
	"muster/internal/english"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/sched/feed"
	"muster/sched/fit"
	"muster/state"
)

// The scheduler's own placement decides whether a job could start on the empty cluster. The rest of this file
// only finds out why one could not.

// textReservationProblem is Slurm's message for a job that cannot run in its reservation.
const textReservationProblem = "Problem using reservation"

func (s *submission) emptyCluster() *fit.EmptyCluster {
	return state.FromNodes(s.snap, func(snap *state.Snapshot) *fit.EmptyCluster { return fit.NewEmptyCluster(feed.EmptyView(snap)) })
}

func (s *submission) trial(req *job.Request, p *partition.Partition, waived partition.WaivedLimits) fit.Trial {
	return fit.Trial{Request: req, Partition: p.Name, Reservation: s.bindingReservation(req), WaivesMaxNodes: waived.MaxNodes}
}

// findShortage returns why a job that fits in its partition must wait for an administrator to enlarge its
// reservation or to shrink the spare pool, or nil.
func (s *submission) findShortage(t fit.Trial, qos string) *obstacle {
	p := s.snap.Partition(t.Partition)
	t.Reservation = s.confiningReservation(t.Request)
	switch {
	case t.Reservation != nil && !s.emptyCluster().FitsReservation(t):
		return exceedsPartition(api.CodeNodeConfig, "it does not fit in reservation "+t.Reservation.Name)
	case t.Request.Reservation == "" && p.SpareNodes > 0 && s.emptyCluster().NeedsSparePool(t, qos, s.snap.Registry()):
		return exceedsPartition(api.CodeNodeCount, fmt.Sprintf("partition %s has only %d nodes outside its spare pool, which runs only preemptible jobs",
			p.Name, len(p.Nodes)-int(p.SpareNodes)))
	}
	return nil
}

// explainInfeasible returns why a job does not fit on the empty cluster.
func (s *submission) explainInfeasible(t fit.Trial) *obstacle {
	req := t.Request
	p := s.snap.Partition(t.Partition)
	need := placement.NewRequirements(req, p, &s.cluster.Policy)
	if need.MinNodes > len(p.Nodes) {
		return exceedsPartition(api.CodeNodeCount, fmt.Sprintf("needs %d nodes; partition %s has %d", need.MinNodes, p.Name, len(p.Nodes)))
	}
	empty := s.emptyCluster()
	hosts, missing := empty.Candidates(t)
	if len(missing) > 0 {
		return &obstacle{rejection: s.missingNodeError(req, p, need, missing[0])}
	}
	if err := checkFeatureCounts(req, hosts); err != nil {
		return &obstacle{rejection: err}
	}
	flat := t
	flat.IgnoresTopology = true
	if topology := s.snap.TopologyOf(p); topology != nil && empty.Nodes(flat) > 0 {
		return &obstacle{rejection: api.Reject(api.ErrInvalid, api.CodeTopology).WithHint(topologyHint(req, topology))}
	}
	flat.WaivesMaxNodes = true
	if nodes := empty.Nodes(flat); nodes > 0 && p.MaxNodes != nil {
		return exceedsPartition(api.CodePartitionConfig, fmt.Sprintf("needs %d nodes; partition %s allows %d", nodes, p.Name, *p.MaxNodes))
	}
	if cpus, limit := requestedCPUs(need), s.partitionCPUs(p); cpus > limit && fitsLargerPartition(need, hosts) {
		return exceedsPartition(api.CodeTooManyCPUs, fmt.Sprintf("needs %d CPUs; partition %s offers %d", cpus, p.Name, limit))
	}
	anyMemory := *need
	anyMemory.MaxMemory = 0
	if p.MaxMemory.Per == job.MemoryPerNode && need.MaxMemory > 0 && !fits(need, hosts) && fits(&anyMemory, hosts) {
		return exceedsPartition(api.CodeTaskMemory, fmt.Sprintf("partition %s allows %d MB of memory per node", p.Name, need.MaxMemory))
	}
	return &obstacle{rejection: s.nodeConfigError(need, hosts, len(hosts) == 0 && s.shapeExcludesNodes(req, p))}
}

// fits reports whether a job fits on idle hosts, whatever their topology.
func fits(need *placement.Requirements, hosts []placement.Candidate) bool {
	var placer placement.Placer
	_, _, ok := placer.Place(need, hosts)
	return ok
}

func requestedCPUs(need *placement.Requirements) int {
	return need.TotalTasks(need.MinNodes) * need.Task.CPUCount()
}

// partitionCPUs returns the CPUs of a partition's nodes, within its MaxCPUsPerNode.
func (s *submission) partitionCPUs(p *partition.Partition) int {
	cpus := 0
	for _, kind := range s.snap.NodeKinds(p) {
		cpus += kind.Count * kind.Host.Cores * kind.Host.Threads
	}
	if p.MaxCPUsPerNode != nil {
		cpus = min(cpus, len(p.Nodes)*int(*p.MaxCPUsPerNode))
	}
	return cpus
}

// fitsLargerPartition reports whether more nodes like hosts, or a higher MaxCPUsPerNode, would let a job start.
func fitsLargerPartition(need *placement.Requirements, hosts []placement.Candidate) bool {
	small := *need
	small.MaxCPUsPerNode = nil
	// Each node needs one of the per-job GRES, so more nodes may not help.
	cappedByGRES := need.MaxUsableNodes() < need.Tasks && need.MaxUsableNodes() <= len(hosts)
	if need.MaxNodes == 0 && !cappedByGRES {
		small.Tasks = min(need.Tasks, need.MinNodes)
	}
	return fits(&small, hosts)
}

func topologyHint(req *job.Request, t *partition.Topology) string {
	switch {
	case !t.Block:
		return "no switch connects enough suitable nodes; scontrol show topology lists the switches"
	case req.Placement.Segment > 0:
		return fmt.Sprintf("the blocks have too few suitable nodes for segments of %d; scontrol show topology lists them", req.Placement.Segment)
	}
	return "the nodes must be in one block or aligned group of blocks; use --segment to allow several"
}

// missingNodeError returns the error for a node of --nodelist that the job cannot use.
func (s *submission) missingNodeError(req *job.Request, p *partition.Partition, need *placement.Requirements, name string) *api.Error {
	switch n := s.snap.NodeByName(name); {
	case s.shapeExcludesNodes(req, p):
		return s.nodeConfigError(need, nil, true)
	case s.bindingReservation(req) != nil:
		return api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithPrefix(textReservationProblem + "\n").
			WithHint(fmt.Sprintf("node %s is not part of reservation %s in partition %s", name, req.Reservation, p.Name))
	case n != nil && slices.Contains(p.Nodes, n.ID):
		return api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithHint(fmt.Sprintf("node %s does not meet the job's other options", name))
	}
	return api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithHint(fmt.Sprintf("node %s is not in partition %s", name, p.Name))
}

// checkFeatureCounts checks that enough hosts match each counted group of --constraint.
func checkFeatureCounts(req *job.Request, hosts []placement.Candidate) *api.Error {
	f, err := partition.ParseConstraint(req.Placement.Constraint)
	if err != nil {
		return api.Reject(api.ErrInvalid, api.CodeFeature).WithCause(err)
	}
	for i := range f.Counts {
		g := &f.Counts[i]
		have := 0
		for k := range hosts {
			if g.Expr.Matches(hosts[k].Host.Node.ActiveFeatures()) {
				have++
			}
		}
		if have < g.Count {
			return api.Reject(api.ErrInvalid, api.CodeNodeConfig).
				WithHint(fmt.Sprintf("need %d nodes for --constraint=%s, but only %d match", g.Count, req.Placement.Constraint, have))
		}
	}
	return nil
}

// nodeConfigError returns the error for a job that does not fit on hosts, naming the resource that
// no node has enough of. badShape means that the socket, core or thread request ruled out the
// nodes.
func (s *submission) nodeConfigError(need *placement.Requirements, hosts []placement.Candidate, badShape bool) *api.Error {
	var cpus int
	var memory int64
	for _, h := range hosts {
		cpus = max(cpus, h.Free.Cores*h.Host.Threads)
		memory = max(memory, h.Free.MemoryMB)
	}
	neededCPUs := max(need.Task.CPUCount()*max(need.TasksPerNode, 1), need.MinCPUs)
	const tooLarge = "the job needs %s on a node, but the nodes that it may use have at most %v"
	var prefix, hint string
	switch {
	case len(hosts) == 0 && badShape:
		prefix = "Socket, core and/or thread specification can not be satisfied\n"
		hint = "no node that the job may use has the requested sockets, cores per socket and threads per core"
	case len(hosts) == 0:
	case int64(minNodeMemory(need)) > memory:
		prefix = "Memory specification can not be satisfied\n"
		hint = fmt.Sprintf(tooLarge, describeNodeMemory(need), english.Megabytes(memory))
		if slices.ContainsFunc(hosts, func(h placement.Candidate) bool { return h.Host.Size.MemoryMB >= minNodeMemory(need) }) {
			hint += " for jobs, and keep the rest for the system (MemSpecLimit); request less, or all of that with --mem=0"
		}
	case neededCPUs > cpus:
		prefix = "CPU count per node can not be satisfied\n"
		hint = fmt.Sprintf(tooLarge, english.Count(neededCPUs, "CPU"), cpus)
	}
	if s.testOnly { // Slurm names the resource only for real submissions
		prefix = ""
	}
	return api.Reject(api.ErrInvalid, api.CodeNodeConfig).WithPrefix(prefix).
		WithHint(cmp.Or(hint, sliceHint(need, hosts), oneTypeHint(need, hosts), gresHint(need, hosts), coreLimitHint(need, hosts)))
}

// sliceHint returns a hint if a job that names no GPU type would fit only on MIG slices, which
// Slurm would allow. Otherwise it returns "".
func sliceHint(need *placement.Requirements, hosts []placement.Candidate) string {
	if fits(need, hosts) {
		return ""
	}
	var placer placement.Placer
	sliced := *need
	sliced.GRES = need.GRES.WithGPUType(gres.AnyType)
	placed, _, _ := placer.Place(&sliced, hosts)
	for _, a := range placed {
		for k, kind := range hosts[a.Candidate].Host.Kinds {
			if kind.Slice && a.Devices[k] > 0 {
				return fmt.Sprintf("too few whole GPUs; MIG slices must be requested by type on this cluster (gres.untyped_slices), as in --gres=gpu:%s:1", kind.Type)
			}
		}
	}
	return ""
}

// oneTypeHint returns a hint if the job would fit only with GPUs of mixed types, which Slurm would
// allow. Otherwise it returns "".
func oneTypeHint(need *placement.Requirements, hosts []placement.Candidate) string {
	mixed := *need
	mixed.MixTypes = true
	if fits(need, hosts) || !fits(&mixed, hosts) {
		return ""
	}
	return "all GPUs of a job must have the same type on this cluster (gres.one_type); request fewer, or name each type, as in --gres=gpu:a:1,gpu:b:2"
}

// minNodeMemory returns the memory in MB that a node needs to run one task of the job.
func minNodeMemory(need *placement.Requirements) uint64 {
	switch need.Task.Memory.Per {
	case job.MemoryPerNode:
		return need.Task.Memory.MB
	case job.MemoryPerCPU:
		return need.Task.Memory.MB * uint64(need.Task.CPUCount())
	}
	return 0
}

// describeNodeMemory words the least memory that the job needs on one node, for an error message. It adds the
// amount per CPU, because that is often a default which the user has not seen.
func describeNodeMemory(need *placement.Requirements) string {
	text := english.Megabytes(minNodeMemory(need)) + " of memory"
	if need.Task.Memory.Per == job.MemoryPerCPU {
		text += " (" + english.Megabytes(need.Task.Memory.MB) + " per CPU)"
	}
	return text
}

// shapeExcludesNodes reports whether the job's socket, core or thread request rules out a node of
// p that would otherwise be suitable.
func (s *submission) shapeExcludesNodes(req *job.Request, p *partition.Partition) bool {
	bare := *req
	bare.Size.SocketsPerNode = 0
	bare.Size.CoresPerSocket = 0
	bare.Size.ThreadsPerCore = 0
	return slices.ContainsFunc(s.snap.NodeKinds(p), func(k placement.NodeClass) bool {
		return placement.Suits(&bare, k.Host) && !placement.Suits(req, k.Host)
	})
}

// coreLimitHint returns a hint if the job would fit without the limits on the cores of a node, or else "".
func coreLimitHint(need *placement.Requirements, hosts []placement.Candidate) string {
	unlimited := *need
	unlimited.MaxCPUsPerNode = nil
	unlimited.MaxCPUsPerSocket = nil
	if need.LimitsCPUs() && fits(&unlimited, hosts) {
		return "the partition's MaxCPUsPerNode or MaxCPUsPerSocket leaves too few CPUs on each node"
	}
	if !slices.ContainsFunc(hosts, func(c placement.Candidate) bool { return c.Free.RestrictedCores > 0 }) {
		return ""
	}
	hosts = slices.Clone(hosts)
	for i := range hosts {
		hosts[i].Free.RestrictedCores = 0
	}
	if fits(&unlimited, hosts) {
		return "some cores are only for jobs with GPUs (RestrictedCoresPerGPU); request fewer CPUs or more GPUs"
	}
	return ""
}

// reservationStartSlack is how far, in milliseconds, the clock of a client that created a
// reservation starting "now" may be ahead of the cluster's.
const reservationStartSlack = 30_000

// bindingReservation returns the active reservation that confines the job to its nodes, or nil. A
// reservation that has not started does not count, because its nodes may still change.
func (s *submission) bindingReservation(req *job.Request) *partition.Reservation {
	if r := s.confiningReservation(req); r != nil && r.Active(s.now+reservationStartSlack) {
		return r
	}
	return nil
}

// confiningReservation is like bindingReservation, but includes a reservation that has not started.
func (s *submission) confiningReservation(req *job.Request) *partition.Reservation {
	if r := s.snap.Reservation(req.Reservation); r.ConfinesToNodes() { // nil if the job lists none or several
		return r
	}
	return nil
}
