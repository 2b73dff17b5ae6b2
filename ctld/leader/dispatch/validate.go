package dispatch

import (
	"fmt"
	"strings"

	"muster/api/pb"
	"muster/partition"
	"muster/state"
)

// problem returns why the node must not run jobs, or "" if it may. The reason is either reported
// by the node or a shortfall against its declared resources.
func (s *Session) problem(snap *state.Snapshot) string {
	n := snap.NodeByName(s.name)
	if s.hello.Problem != "" || n == nil || snap.Cluster().Policy.ConfigOverrides {
		return s.hello.Problem
	}
	return resourceShortfall(n, s.hello.Inventory)
}

// minMemoryPercent is the share of its declared memory that a node must have. Kernels reserve
// varying amounts, but a failed memory module costs more than the remainder.
const minMemoryPercent = 98

// resourceShortfall describes the resources of which a node has less than cluster.toml declares,
// for example after a memory module or GPU fails. It returns "" if there are none. A node that
// reports no GPUs at all passes, because it may be unable to detect them.
func resourceShortfall(n *partition.Node, found *pb.Inventory) string {
	if found == nil {
		return ""
	}
	var list []string
	addShortfall := func(resource string, got, want uint64) {
		list = append(list, fmt.Sprintf("%s %d of %d", resource, got, want))
	}
	if want := uint64(n.Size().CPUs); declaresCPUs(n) && uint64(found.Cpus) < want {
		addShortfall("CPUs", uint64(found.Cpus), want)
	}
	if want := n.Declared.MemoryMB; found.MemoryMb < want*minMemoryPercent/100 {
		addShortfall("RealMemory", found.MemoryMb, want)
	}
	if got, want := countGPUs(n, found); got > 0 && got < want {
		addShortfall("gres/gpu", got, want)
	}
	if list == nil {
		return ""
	}
	return "has fewer resources than configured: " + strings.Join(list, ", ")
}

// countGPUs returns the number of GPUs that the node detected and the number declared for it.
func countGPUs(n *partition.Node, found *pb.Inventory) (detected, declared uint64) {
	for _, d := range found.Devices {
		if d.Name == "gpu" {
			detected++
		}
	}
	if n.GRES.Detected { // the GPUs are autodetected, not declared
		return detected, 0
	}
	for _, k := range n.GRES.Kinds() {
		if k.Name == "gpu" {
			declared += k.Total
		}
	}
	return detected, declared
}

func declaresCPUs(n *partition.Node) bool {
	return n.Declared.CPUs != 0 || n.Declared.Sockets != 0 || n.Declared.CoresPerSocket != 0
}
