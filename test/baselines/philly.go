package main

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"muster/conf/settings"
	"muster/gres"
	"muster/job"
	"muster/sched/sim"
	"muster/sched/sim/trace"
)

// loadPhilly reads the Philly job list from dir or its misc subdirectory. The trace has no time
// limits, so each job gets its run time as the limit.
func loadPhilly(dir string) (*trace.Workload, error) {
	const name = "philly_2017_sia.csv"
	data, err := loadTrace(dir, name)
	if err != nil {
		return nil, err
	}
	w, err := parsePhilly(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	for i := range w.Jobs {
		w.Jobs[i].Limit = w.Jobs[i].Run
	}
	return w, nil
}

// phillyCluster returns a cluster of 8-GPU nodes with one CPU per GPU, as the requests of
// loadPhilly expect.
func phillyCluster(nodes int) settings.Cluster {
	list := make([]trace.GPUNode, nodes)
	for i := range list {
		list[i] = trace.GPUNode{Name: fmt.Sprint("n", i+1), CPU: phillyGPUsPerNode * 1000, MiB: 1, GPUs: phillyGPUsPerNode}
	}
	cluster := sim.GPUCluster(list)
	cluster.Policy.TrackMemory = false
	return cluster
}

// phillyGPUsPerNode is the number of GPUs per node that the requests of parsePhilly assume.
const phillyGPUsPerNode = 8

// parsePhilly parses the job list of Microsoft's Philly cluster (Jeon et al., "Analysis of
// large-scale multi-tenant GPU clusters for DNN training workloads", USENIX ATC 2019): a CSV table
// with the columns timestamp, duration, num_gpus and cluster. Errors name the line and column.
//
// The jobs are sorted by submit time and have no time limit. Each requests its GPUs in equal
// shares on the fewest nodes, and one CPU per GPU. Its user and account are its virtual cluster.
func parsePhilly(data []byte) (*trace.Workload, error) {
	w := &trace.Workload{}
	requests := map[int]*job.Request{} // by GPU count
	err := trace.EachRow(data, []string{"timestamp", "duration", "num_gpus", "cluster"}, func(r *trace.Row) error {
		submit, err := time.Parse(time.DateTime, r.Text("timestamp"))
		if err != nil {
			return fmt.Errorf("timestamp is %q, want YYYY-MM-DD HH:MM:SS", r.Text("timestamp"))
		}
		run, err := strconv.ParseFloat(r.Text("duration"), 64)
		if err != nil {
			return fmt.Errorf("duration is %q, want seconds", r.Text("duration"))
		}
		gpus, err := strconv.ParseUint(r.Text("num_gpus"), 10, 16)
		if err != nil || gpus == 0 {
			return fmt.Errorf("num_gpus is %q, want 1 to 65535", r.Text("num_gpus"))
		}
		count := int(gpus)
		if requests[count] == nil {
			requests[count] = phillyRequest(count)
		}
		request := requests[count]
		w.Jobs = append(w.Jobs, trace.Job{
			ID:      int64(len(w.Jobs) + 1),
			Submit:  submit.Unix(),
			Run:     int64(run),
			Limit:   -1,
			Procs:   int(request.Size.MinCPUs),
			Held:    int(request.Size.MinCPUs),
			User:    r.Text("cluster"),
			Account: r.Text("cluster"),
			Request: request,
		})
		return nil
	})
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(w.Jobs, func(a, b trace.Job) int { return cmp.Compare(a.Submit, b.Submit) })
	return w, nil
}

// phillyRequest returns the request of a job with the given number of GPUs, rounded up to equal
// shares per node.
func phillyRequest(gpus int) *job.Request {
	nodes := (gpus + phillyGPUsPerNode - 1) / phillyGPUsPerNode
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
