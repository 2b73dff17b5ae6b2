package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"muster/conf"
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched/sim"
	"muster/sched/sim/measure"
	"muster/sched/sim/trace"
)

// A lab's workload is every labSample-th small job of the Philly trace, whose virtual clusters stand for users.
const (
	labSample  = 20
	labOffsets = 5    // samples, each of which runs on every cluster of labServers
	labLoad    = 0.85 // offered
	labMaxRun  = 48 * hourSeconds

	hourSeconds = 60 * 60
)

// The "turns" table has a row for each combination of a workload, a variant and a policy.
var (
	labFrom      = time.Date(2017, 10, 1, 0, 0, 0, 0, time.UTC)
	labServers   = []int{2, 4}
	labLimits    = []int64{1, 4, 12, 24, 48, 96} // hours
	turnVariants = []string{"limits", "no-limits"}
	turnPolicies = []string{partition.OrderSlurm, "default"}
)

// labWorkload is one sample on one cluster.
type labWorkload struct{ servers, offset int }

// turnsTable simulates labs with the configuration of a new cluster, in Slurm's order and in the default one. After the rows of
// several workloads comes one with their medians.
func turnsTable(o Options) ([]Row, error) {
	labs := map[string]labWorkload{}
	for _, servers := range labServers {
		for offset := range labOffsets {
			labs[fmt.Sprintf("%dx8-%d", servers, offset)] = labWorkload{servers, offset}
		}
	}
	workloads, err := selectNames("workload", o.Workload, slices.Sorted(maps.Keys(labs)))
	if err != nil {
		return nil, err
	}
	variants, err := selectNames("variant", o.Variant, turnVariants)
	if err != nil {
		return nil, err
	}
	policies, err := selectNames("policy", o.Policy, turnPolicies)
	if err != nil {
		return nil, err
	}
	w, err := loadPhilly(o.Data)
	if err != nil {
		return nil, err
	}
	small := slices.DeleteFunc(w.Jobs, func(j trace.Job) bool {
		return j.Submit < labFrom.Unix() || j.Procs > phillyGPUsPerNode || j.Run > labMaxRun
	})

	var rows []Row
	for _, variant := range variants {
		for _, policy := range policies {
			var group []Row
			for _, name := range workloads {
				row, err := simulateLab(labs[name].jobs(small, variant == "limits"), labs[name].servers, policy == partition.OrderSlurm)
				if err != nil {
					return nil, fmt.Errorf("%s, %s, %s: %w", name, variant, policy, err)
				}
				row.Workload, row.Variant, row.Policy = name, variant, policy
				group = append(group, row)
			}
			rows = append(rows, group...)
			if len(group) > 1 {
				rows = append(rows, medianRow(group))
			}
		}
	}
	return rows, nil
}

// jobs samples the jobs, which are sorted by submit time, and scales those times to labLoad. A job's time limit, if
// any, is the first of labLimits that covers twice its run time.
func (l labWorkload) jobs(all []trace.Job, withLimits bool) []trace.Job {
	var jobs []trace.Job
	var gpuSeconds int64
	for i := l.offset; i < len(all); i += labSample {
		j := all[i]
		j.Account, j.Limit = "", 0
		if withLimits {
			j.Limit = hourSeconds * labLimits[slices.IndexFunc(labLimits, func(hours int64) bool { return hours*hourSeconds >= 2*j.Run })]
		}
		gpuSeconds += j.Run * int64(j.Procs)
		jobs = append(jobs, j)
	}
	if len(jobs) == 0 {
		return nil
	}
	first := jobs[0].Submit
	span := float64(gpuSeconds) / (labLoad * float64(l.servers*phillyGPUsPerNode))
	scale := span / float64(max(1, jobs[len(jobs)-1].Submit-first))
	for i := range jobs {
		jobs[i].Submit = int64(float64(jobs[i].Submit-first) * scale)
	}
	return jobs
}

// labCluster returns the configuration that muster conf init writes for servers with eight GPUs.
func labCluster(servers int) (settings.Cluster, error) {
	var text strings.Builder
	err := conf.Init(&text, conf.Starter{
		Controllers: []conf.Daemon{{Name: "n1"}},
		Nodes:       []conf.StarterNodes{{Names: fmt.Sprintf("n[1-%d]", servers), Cores: 64, MemoryMB: 512 << 10, GRES: []string{"gpu:8"}}},
	})
	if err != nil {
		return settings.Cluster{}, err
	}
	file, err := conf.Parse("lab", []byte(text.String()))
	if err != nil {
		return settings.Cluster{}, err
	}
	return file.Cluster, nil
}

// simulateLab runs jobs on a new cluster. Utilization is that of the GPUs, up to the last submission.
func simulateLab(jobs []trace.Job, servers int, isSlurmOrder bool) (Row, error) {
	cluster, err := labCluster(servers)
	if err != nil {
		return Row{}, err
	}
	if isSlurmOrder {
		cluster.Policy.Order = partition.OrderSlurm
		cluster.Policy.Priority.TakeTurns = false
	}
	setup := sim.Setup{Cluster: cluster, Budget: sim.Budget()}
	setup.Tasks, _ = sim.Tasks(&trace.Workload{Jobs: jobs}, &setup.Cluster, sim.Options{})
	result, err := sim.Run(&setup)
	if err != nil {
		return Row{}, err
	}
	if result.Unstarted > 0 || len(result.Spans) == 0 {
		return Row{}, fmt.Errorf("%d of %d jobs never started", result.Unstarted, len(setup.Tasks))
	}

	summary := result.Summary()
	row := Row{Jobs: summary.Jobs, MeanWait: summary.MeanWait, MaxWait: float64(summary.MaxWait)}
	first, last := setup.Tasks[0].At, setup.Tasks[len(setup.Tasks)-1].At
	var held job.Time
	for _, s := range result.Spans {
		held += (min(s.End, last) - min(s.Start, last)) * job.Time(s.GPUs)
	}
	row.UserWait = result.MedianUserWait()
	row.Utilization = float64(held) / float64(max(1, last-first)) / float64(result.GPUs)
	return row, nil
}

// medianRow returns the median of each metric of rows that differ only in their workload.
func medianRow(rows []Row) Row {
	of := func(metric func(*Row) float64) float64 {
		values := make([]float64, len(rows))
		for i := range rows {
			values[i] = metric(&rows[i])
		}
		return measure.Median(values)
	}
	return Row{
		Workload: "median", Variant: rows[0].Variant, Policy: rows[0].Policy,
		Jobs:        int(of(func(r *Row) float64 { return float64(r.Jobs) })),
		UserWait:    of(func(r *Row) float64 { return r.UserWait }),
		MeanWait:    of(func(r *Row) float64 { return r.MeanWait }),
		MaxWait:     of(func(r *Row) float64 { return r.MaxWait }),
		Utilization: of(func(r *Row) float64 { return r.Utilization }),
	}
}
