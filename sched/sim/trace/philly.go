package trace

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"muster/gres"
	"muster/job"
)

// PhillyGPUsPerNode is the number of GPUs per node that the requests of ParsePhilly assume.
const PhillyGPUsPerNode = 8

// ParsePhilly parses the job list of Microsoft's Philly cluster (Jeon et al., "Analysis of
// large-scale multi-tenant GPU clusters for DNN training workloads", USENIX ATC 2019): a CSV table
// with the columns timestamp, duration, num_gpus and cluster. Errors name the line and column.
//
// The jobs are sorted by submit time and have no time limit. Each requests its GPUs in equal
// shares on the fewest nodes, and one CPU per GPU. Its user and account are its virtual cluster.
func ParsePhilly(data []byte) (*Workload, error) {
	w := &Workload{}
	requests := map[int]*job.Request{} // by GPU count
	err := eachRow(data, []string{"timestamp", "duration", "num_gpus", "cluster"}, func(r *row) error {
		submit, err := time.Parse(time.DateTime, r.text("timestamp"))
		if err != nil {
			return fmt.Errorf("timestamp is %q, want YYYY-MM-DD HH:MM:SS", r.text("timestamp"))
		}
		run, err := strconv.ParseFloat(r.text("duration"), 64)
		if err != nil {
			return fmt.Errorf("duration is %q, want seconds", r.text("duration"))
		}
		gpus, err := strconv.ParseUint(r.text("num_gpus"), 10, 16)
		if err != nil || gpus == 0 {
			return fmt.Errorf("num_gpus is %q, want 1 to 65535", r.text("num_gpus"))
		}
		count := int(gpus)
		if requests[count] == nil {
			requests[count] = phillyRequest(count)
		}
		request := requests[count]
		w.Jobs = append(w.Jobs, Job{
			ID:      int64(len(w.Jobs) + 1),
			Submit:  submit.Unix(),
			Run:     int64(run),
			Limit:   -1,
			Procs:   int(request.Size.MinCPUs),
			Held:    int(request.Size.MinCPUs),
			User:    r.text("cluster"),
			Account: r.text("cluster"),
			Request: request,
		})
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(w.Jobs, func(a, b Job) int { return cmp.Compare(a.Submit, b.Submit) })
	return w, nil
}

// phillyRequest returns the request of a job with the given number of GPUs, rounded up to equal
// shares per node.
func phillyRequest(gpus int) *job.Request {
	nodes := (gpus + PhillyGPUsPerNode - 1) / PhillyGPUsPerNode
	perNode := (gpus + nodes - 1) / nodes
	r := &job.Request{Size: job.Size{
		MinNodes:     uint32(nodes),
		MaxNodes:     uint32(nodes),
		Tasks:        uint32(nodes),
		TasksPerNode: 1,
		CPUsPerTask:  uint16(perNode),
		MinCPUs:      uint32(nodes * perNode),
	}}
	r.GRES.PerNode = gres.Spec{{Name: gres.GPU, Count: uint64(perNode)}}
	return r
}
