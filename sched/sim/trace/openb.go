package trace

import (
	"cmp"
	"errors"
	"slices"

	"muster/gres"
	"muster/job"
)

// GPUNode is a node of the "openb" cluster (Weng et al., "Beware of fragmentation: scheduling
// GPU-sharing workloads with fragmentation gradient descent", USENIX ATC 2023). CPU is in
// millicores.
type GPUNode struct {
	Name     string
	CPU, MiB int64
	GPUs     int
	Model    string
}

// GPUPod is a pod in an openb trace. CPU is in millicores, and Milli is the share of each GPU in
// thousandths.
type GPUPod struct {
	Name     string
	CPU, MiB int64
	GPUs     int
	Milli    int64
	Models   string // acceptable GPU models, separated by |; "" means any
	// Lifecycle times in seconds; 0 if the list omits them.
	Created, Scheduled, Deleted int64
}

// ParseOpenbNodes parses a CSV node list with a header. The columns may be in any order. Errors
// name the line and column.
func ParseOpenbNodes(data []byte) ([]GPUNode, error) {
	var out []GPUNode
	err := EachRow(data, []string{"sn", "cpu_milli", "memory_mib", "gpu"}, func(r *Row) error {
		out = append(out, GPUNode{Name: r.Text("sn"), CPU: r.number("cpu_milli"), MiB: r.number("memory_mib"), GPUs: int(r.number("gpu")), Model: r.Text("model")})
		return r.err
	})
	return out, err
}

// ParseOpenbPods parses a CSV pod list with a header and sorts the pods by name. Optional columns
// that are missing yield zero values.
func ParseOpenbPods(data []byte) ([]GPUPod, error) {
	var out []GPUPod
	err := EachRow(data, []string{"name", "cpu_milli", "memory_mib", "num_gpu", "gpu_milli"}, func(r *Row) error {
		out = append(out, GPUPod{Name: r.Text("name"), CPU: r.number("cpu_milli"), MiB: r.number("memory_mib"),
			GPUs: int(r.number("num_gpu")), Milli: r.number("gpu_milli"), Models: r.Text("gpu_spec"),
			Created: r.number("creation_time"), Scheduled: r.number("scheduled_time"), Deleted: r.number("deletion_time")})
		return r.err
	})
	slices.SortStableFunc(out, func(a, b GPUPod) int { return cmp.Compare(a.Name, b.Name) })
	return out, err
}

// ParseOpenb converts a pod list into a workload of single-node jobs without time limits.
// Fractional GPU requests are rounded up to whole GPUs.
func ParseOpenb(data []byte) (*Workload, error) {
	pods, err := ParseOpenbPods(data)
	if err != nil {
		return nil, err
	}
	w := &Workload{Jobs: make([]Job, 0, len(pods))}
	timed := false
	for i := range pods {
		p := &pods[i]
		cpus := max(1, int((p.CPU+999)/1000))
		r := &job.Request{Size: job.Size{Tasks: 1, CPUsPerTask: uint16(min(cpus, 1<<16-1)), MinCPUs: uint32(cpus), MinNodes: 1, MaxNodes: 1},
			Memory: job.Memory{Per: job.MemoryPerNode, MB: uint64(max(1, p.MiB))}}
		if p.GPUs > 0 {
			r.GRES.PerNode = gres.Spec{{Name: gres.GPU, Count: uint64(p.GPUs)}}
			r.Placement.Constraint = p.Models
		}
		timed = timed || p.Deleted > 0
		start := max(p.Scheduled, p.Created) // a pod that was never scheduled has no such time
		w.Jobs = append(w.Jobs, Job{ID: int64(i + 1), Submit: p.Created, Run: p.Deleted - start, Limit: -1, Procs: cpus, Held: cpus, Request: r})
	}
	if len(pods) > 0 && !timed {
		return nil, errors.New("the pod list has no creation and deletion times; use go run ./test/baselines fgd for such lists")
	}
	return w, nil
}
