package dispatch

import (
	"fmt"
	"slices"
	"strings"

	"muster/api/pb"
	"muster/gres"
	"muster/internal/version"
	"muster/partition"
	"muster/state"
)

// problem returns why the node must not run jobs, or "" if it may. The reason is either reported
// by the node, an invalid definition or a shortfall against its declared resources.
func (s *Session) problem(snap *state.Snapshot) string {
	if oldest, newest := s.hello.Build.Versions(); oldest > snap.Version() || newest != 0 && newest < version.Oldest {
		return fmt.Sprintf("it supports cluster version %s, but the cluster has version %d; install the controllers' release",
			version.Range(oldest, newest), snap.Version())
	}
	old := snap.NodeByName(s.name)
	if old == nil {
		return s.hello.Problem
	}
	n, err := s.define(snap, old)
	if err != nil {
		return err.Error()
	}
	if s.hello.Problem != "" || snap.Cluster().Policy.ConfigOverrides {
		return s.hello.Problem
	}
	return resourceShortfall(&n, s.hello.Inventory)
}

// minCloudMemoryPercent replaces partition.MinMemoryPercent for cloud nodes, which are usually declared with the
// nominal memory of their machine type (slurm.conf(5), node_reg_mem_percent).
const minCloudMemoryPercent = 90

// resourceShortfall describes the resources of which a node has less than cluster.toml declares,
// for example after a memory module fails or a GPU is cut into MIG slices. It returns "" if there
// are none. A node that reports no GPUs at all passes, because it may be unable to detect them.
func resourceShortfall(n *partition.Node, found *pb.Inventory) string {
	if found == nil {
		return ""
	}
	var list []string
	addShortfall := func(resource string, got, want uint64) {
		list = append(list, fmt.Sprintf("%s %d of %d", resource, got, want))
	}
	if want := uint64(n.Size().CPUs); uint64(found.Cpus) < want {
		addShortfall("CPUs", uint64(found.Cpus), want)
	}
	percent := uint64(partition.MinMemoryPercent)
	if n.Flags&partition.NodeCloud != 0 {
		percent = minCloudMemoryPercent
	}
	if want := n.Declared.MemoryMB; found.MemoryMb < want*percent/100 {
		addShortfall("RealMemory", found.MemoryMb, want)
	}
	for _, c := range countGPUs(n, found) {
		if c.detected < c.declared {
			addShortfall(c.tres, c.detected, c.declared)
		}
	}
	if list == nil {
		return ""
	}
	return "has fewer resources than configured: " + strings.Join(list, ", ")
}

// gpuCount holds a node's declared and detected number of GPUs of one type.
type gpuCount struct {
	tres               string // such as gres/gpu:h100
	detected, declared uint64
}

// countGPUs returns a gpuCount for each declared type of accelerator. It returns nil if the node declares or
// detects none. Nodes detect all accelerators as GPUs.
func countGPUs(n *partition.Node, found *pb.Inventory) []gpuCount {
	var detected []gres.Device
	for _, d := range found.Devices {
		if d.Name == gres.GPU {
			detected = append(detected, gres.Device{Name: d.Name, Type: d.Type, UUID: d.Uuid, VisibleEnv: d.Visible})
		}
	}
	if n.GRES.Detected || len(detected) == 0 {
		return nil
	}
	var counts []gpuCount
	var declared []gres.Device
	var countOf []int // index in counts of each declared device
	for _, k := range n.GRES.Kinds() {
		variable := gres.VendorOfGRES(k.Name).VisibleEnv()
		isOfVendor := func(d gres.Device) bool { return variable != "" && d.VisibleEnv == variable }
		if k.Name != gres.GPU && !slices.ContainsFunc(detected, isOfVendor) {
			continue
		}
		for range k.Total {
			declared = append(declared, gres.Device{Name: k.Name, Type: k.Type})
			countOf = append(countOf, len(counts))
		}
		counts = append(counts, gpuCount{tres: strings.TrimSuffix("gres/"+k.Name+":"+k.Type, ":"), declared: k.Total})
	}
	for i, match := range gres.MatchDetected(declared, detected) {
		if match >= 0 {
			counts[countOf[i]].detected++
		}
	}
	return counts
}
