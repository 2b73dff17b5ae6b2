package testjob

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"muster/gres"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/partition/placement"
	"muster/state"
)

// builtinMemoryMB is the memory of a built-in check that does not take the whole node.
const builtinMemoryMB = 500

// fitToBuiltin sizes the request of a built-in check on a node, and tells the check what to expect there.
func fitToBuiltin(r *job.Request, check health.Builtin, n *partition.Node) error {
	if !check.UsesGPUs() {
		r.Placement.Sharing = 0
		r.Memory.MB = min(builtinMemoryMB, uint64(placement.NewHost(n).Total().MemoryMB))
	}
	expected, err := json.Marshal(describe(n))
	r.Batch.Args = append(slices.Clip(r.Batch.Args), string(expected))
	return err
}

func describe(n *partition.Node) health.BuiltinNode {
	h := placement.NewHost(n)
	described := health.BuiltinNode{CPUs: h.Cores * h.Threads, ThreadsPerCore: h.Threads}
	for _, d := range n.GRES.Devices {
		if gres.IsAccelerator(d.Name) {
			described.GPUs = append(described.GPUs, health.BuiltinGPU{GRES: d.Name, Type: d.Type, File: d.File, UUID: d.UUID})
		}
	}
	return described
}

// JudgeWithoutJob returns the verdict of a built-in check if that needs no job, and otherwise 0.
func JudgeWithoutJob(snap *state.Snapshot, check health.Builtin, n *partition.Node) (verdict health.Verdict, detail string) {
	c := snap.Cluster()
	gpus := describe(n).GPUs
	opensGPUs := check == health.BuiltinIsolation || check == health.BuiltinGPUs || check == health.BuiltinDriver
	switch {
	case check == health.BuiltinHealth, check == health.BuiltinDriver && n.Health.Any(isDriverFault):
		return judgeHealth(n)
	case (opensGPUs || check.UsesGPUs()) && len(gpus) == 0:
		return health.VerdictSkipped, "the node has no GPUs"
	case check.UsesGPUs() && placement.NewUsableHost(n).IsDegraded():
		return health.VerdictAborted, "some of its devices are out of service"
	case opensGPUs && c.Policy.GRES.Unconstrained:
		return health.VerdictSkipped, "the cluster does not confine devices"
	case opensGPUs && !slices.ContainsFunc(gpus, func(g health.BuiltinGPU) bool { return g.File != "" }):
		return health.VerdictSkipped, "its GPUs have no device files"
	case check == health.BuiltinCPUs && !c.Policy.Tasks.ConstrainCores:
		return health.VerdictSkipped, "the cluster does not confine cores"
	case check == health.BuiltinNetwork && !sharesAPartition(snap, n):
		return health.VerdictSkipped, "no other node is in its partitions"
	case check == health.BuiltinContainer && c.Access.NoContainers:
		return health.VerdictSkipped, "the cluster does not allow containers"
	}
	return 0, ""
}

func sharesAPartition(snap *state.Snapshot, n *partition.Node) bool {
	for p := range snap.Partitions() {
		if len(p.Nodes) > 1 && slices.Contains(p.Nodes, n.ID) {
			return true
		}
	}
	return false
}

func isDriverFault(c *health.Condition) bool {
	return c.Blocks() && c.Finding.Check == health.CheckGPUMonitor
}

func judgeHealth(n *partition.Node) (health.Verdict, string) {
	for i := 0; n.Health != nil && i < len(n.Health.Conditions); i++ {
		if c := &n.Health.Conditions[i]; c.Blocks() {
			return health.VerdictFailed, strings.TrimSuffix(c.Finding.String()+": "+c.Finding.Evidence, ": ")
		}
	}
	if !n.AvailableForTest(job.TriggerRequest) {
		return health.VerdictFailed, "it is out of service: " + cmp.Or(n.WithHealth().Reason, "see sinfo")
	}
	return health.VerdictPassed, "no condition keeps jobs off it"
}
