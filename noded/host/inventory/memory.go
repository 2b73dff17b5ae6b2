package inventory

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	gpuNodePattern    = regexp.MustCompile(`(?m)^Node:\s+(\d+)`)
	nodeMemoryPattern = regexp.MustCompile(`MemTotal:\s+(\d+) kB`)
)

// withoutGPUMemory returns how much of a machine's totalKB belongs to the host. Where GPUs are NUMA nodes, as on Grace
// systems, Linux counts their memory too. root contains proc and sys.
func withoutGPUMemory(root fs.FS, totalKB uint64) (uint64, error) {
	statuses, _ := fs.Glob(root, "proc/driver/nvidia/gpus/*/numa_status") // the patterns are valid
	nodes, _ := fs.Glob(root, "sys/devices/system/node/node[0-9]*")
	if len(statuses) == 0 || len(nodes) == 0 {
		return totalKB, nil
	}
	var gpuNodes []string
	for _, file := range statuses {
		text, _ := fs.ReadFile(root, file) // fails in MIG mode, in which each instance is a node
		if match := gpuNodePattern.FindSubmatch(text); match != nil {
			gpuNodes = append(gpuNodes, "node"+string(match[1]))
		}
	}
	// The host's nodes are added up, because the driver may be bringing the others online right now.
	var hostKB uint64
	for _, dir := range nodes {
		cpus, err := fs.ReadFile(root, dir+"/cpulist")
		if err != nil {
			return 0, fmt.Errorf("tell the host's memory from that of its GPUs: %w", err)
		}
		// Other nodes without CPUs, such as CXL memory, count only if the nodes of all GPUs are known.
		mayBeGPU := len(gpuNodes) < len(statuses) || slices.Contains(gpuNodes, path.Base(dir))
		if mayBeGPU && strings.TrimSpace(string(cpus)) == "" {
			continue
		}
		size, err := nodeMemoryKB(root, dir)
		if err != nil {
			return 0, fmt.Errorf("tell the host's memory from that of its GPUs: %w", err)
		}
		hostKB += size
	}
	return min(hostKB, totalKB), nil
}

func nodeMemoryKB(root fs.FS, dir string) (uint64, error) {
	text, err := fs.ReadFile(root, dir+"/meminfo")
	if err != nil {
		return 0, err
	}
	match := nodeMemoryPattern.FindSubmatch(text)
	if match == nil {
		return 0, fmt.Errorf("/%s/meminfo lacks MemTotal", dir)
	}
	return strconv.ParseUint(string(match[1]), 10, 64)
}
