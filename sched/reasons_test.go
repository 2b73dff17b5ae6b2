package sched

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/partition"
	"muster/sched/view"
)

// Every constraint that holds a job is among its pending reasons, and no other is.
func TestDiagnosis_ReasonsAreComplete(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const cores = 8
		c := newTestCluster(rapid.IntRange(1, 3).Draw(t, "nodes"), cores)
		for range rapid.IntRange(0, 5).Draw(t, "running jobs") {
			tasks := rapid.Uint32Range(1, cores).Draw(t, "running tasks")
			c.submit(cpuJob(tasks, 30), withMemoryPerNode(100*uint64(tasks)))
		}
		c.startJobs()
		c.Pending = nil
		c.Promises = nil

		tasks := rapid.Uint32Range(1, cores).Draw(t, "tasks")
		memory := rapid.Uint64Range(1, 3900).Draw(t, "memory")
		options := []jobOption{cpuJob(tasks, 30), withNodes(1), withMemoryPerNode(memory)}
		var want []job.Reason
		maybe := func(reason job.Reason, constrain jobOption) {
			if rapid.IntRange(0, 3).Draw(t, reason.String()) == 0 {
				want = append(want, reason)
				options = append(options, constrain)
			}
		}
		maybe(job.ReasonJobHeldUser, withHold(job.HeldByUser))
		maybe(job.ReasonDependency, func(j *job.Job) { j.Deps = []job.Dependency{{On: 99}} })
		maybe(job.ReasonBeginTime, func(j *job.Job) { j.Request.Timing.Begin = c.now + 5*minute })
		maybe(job.ReasonPartitionDown, func(*job.Job) { c.Partitions[0].State = partition.PartitionDown })
		maybe(job.ReasonPartitionTimeLimit, func(*job.Job) { c.Partitions[0].MaxTime = 20 })
		maybe(job.ReasonLicenses, func(j *job.Job) {
			c.Licenses = []partition.License{{Name: "solver", Total: 1}}
			c.LicenseAllocs = []view.LicenseAlloc{{Job: 77, Licenses: []job.License{{Name: "solver", Count: 1}}}}
			j.Request.Licenses = "solver"
		})
		hasRoom := func(n view.Node) bool {
			free := n.Host.Total().MemoryMB
			for _, a := range n.Allocs {
				free -= a.Resources.MemoryMB
			}
			return cores-n.BusyCores.Len() >= int(tasks) && free >= int64(memory)
		}
		if !slices.ContainsFunc(c.Nodes, hasRoom) {
			want = append(want, job.ReasonResources)
		}

		id := c.submit(options...)
		var got []job.Reason
		if d := c.runCycle().DiagnosisOf(id); d != nil {
			for _, r := range d.Reasons {
				got = append(got, r.Reason)
			}
		}
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Fatalf("got reasons %v, want %v", got, want)
		}
	})
}
