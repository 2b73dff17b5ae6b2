package dispatch

import (
	"fmt"
	"strings"

	"muster/api/pb"
	"muster/partition"
	"muster/state"
)

// problem is why a node must not get work, by its own word or because it lacks something; "" if
// all is well.
func (s *Session) problem(snap *state.Snapshot) string {
	n := snap.NodeNamed(s.name)
	if s.hello.Problem != "" || n == nil || snap.Cluster().Policy.ConfigOverrides {
		return s.hello.Problem
	}
	return lacking(n, s.hello.Found)
}

// enoughMemory is how much of its declared memory a node must have, in percent: kernels keep
// more or less of it to themselves, and a lost memory module is more than that.
const enoughMemory = 98

// lacking says what a node has less of than the cluster file says (a broken memory module, a GPU that
// fell off the bus); "" if nothing. A node that names no GPU at all may have ones that it can't tell.
func lacking(n *partition.Node, found *pb.Inventory) string {
	if found == nil {
		return ""
	}
	var list []string
	less := func(what string, has, want uint64) {
		list = append(list, fmt.Sprintf("%s %d of %d", what, has, want))
	}
	if want := uint64(n.Size().CPUs); declaresCPUs(n) && uint64(found.Cpus) < want {
		less("CPUs", uint64(found.Cpus), want)
	}
	if want := n.Declared.MemoryMB; found.MemoryMb < want*enoughMemory/100 {
		less("RealMemory", found.MemoryMb, want)
	}
	if has, want := gpus(n, found); has > 0 && has < want {
		less("gres/gpu", has, want)
	}
	if list == nil {
		return ""
	}
	return "has less than the cluster file says: " + strings.Join(list, ", ")
}

// gpus counts those that a node found and those that are declared for it.
func gpus(n *partition.Node, found *pb.Inventory) (has, want uint64) {
	for _, d := range found.Devices {
		if d.Name == "gpu" {
			has++
		}
	}
	if n.Gres.Found { // none are declared
		return has, 0
	}
	for _, k := range n.Gres.Kinds() {
		if k.Name == "gpu" {
			want += k.Total
		}
	}
	return has, want
}

func declaresCPUs(n *partition.Node) bool {
	return n.Declared.CPUs != 0 || n.Declared.Sockets != 0 || n.Declared.CoresPerSocket != 0
}
