package main

import (
	"fmt"

	"muster/conf/settings"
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
	w, err := trace.ParsePhilly(data)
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
		list[i] = trace.GPUNode{Name: fmt.Sprint("n", i+1), CPU: trace.PhillyGPUsPerNode * 1000, MiB: 1, GPUs: trace.PhillyGPUsPerNode}
	}
	cluster := sim.GPUCluster(list)
	cluster.Policy.TrackMemory = false
	return cluster
}
