package sim

import (
	"errors"

	"muster/accounting"
	"muster/conf/settings"
	"muster/gres"
	"muster/job"
)

// ScaleToLoad stretches or compresses the time between submissions, so that the tasks ask for the given fraction of the
// cluster between the first submission and the last. It counts GPUs if any task requests one, and otherwise CPUs.
func ScaleToLoad(list []Task, c *settings.Cluster, load float64) error {
	var cpus, gpus, cpuTime, gpuTime float64
	for i := range c.Nodes {
		cpus += float64(c.Nodes[i].Size().CPUs)
		gpus += float64(c.Nodes[i].GRES.Totals().Count(gres.GPU))
	}
	for i := range list {
		t := &list[i]
		want := accounting.MinRequestedAnywhere(&t.New[0].Request)
		run := float64(t.totalRun())
		cpuTime += run * float64(want.CPUs)
		gpuTime += run * float64(want.Get(gres.GPUTRES))
	}
	if len(list) == 0 || list[0].At == list[len(list)-1].At || cpus == 0 {
		return errors.New("the load can be set only for a cluster with nodes, and jobs that are submitted at different times")
	}
	span := cpuTime / cpus / load
	if gpuTime > 0 && gpus > 0 {
		span = gpuTime / gpus / load
	}
	first := list[0].At
	scale := span / float64(list[len(list)-1].At-first)
	for i := range list {
		list[i].At = first + job.Time(float64(list[i].At-first)*scale/1000)*1000
	}
	return nil
}

// totalRun returns the run time of a job, or the sum of those of an array's tasks.
func (t *Task) totalRun() job.Time {
	total := t.Run * job.Time(max(1, t.New[0].Tasks.Len()))
	for _, run := range t.Runs { // order does not matter: this is a sum
		total += run - t.Run
	}
	return total
}
