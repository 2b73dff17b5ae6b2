package main

import (
	"cmp"
	"fmt"
	"math/rand"
	"slices"
	"time"

	"muster/conf/settings"
	"muster/partition"
	"muster/sched/sim"
	"muster/sched/sim/trace"
)

const week = 7 * 24 * 60 * 60 // in seconds

// phillyNodes is the size of the cluster for the Philly trace. Its 768 GPUs just cover the mean
// demand of the busiest week.
const phillyNodes = 96

// swfFiles maps the names of workloads to their traces.
var swfFiles = map[string]string{
	"KTH-SP2":    "KTH-SP2-1996.swf",
	"Lublin-1":   "lublin_256.swf",
	"Lublin-2":   "lublin_256_new2.swf",
	"CEA-Curie":  "CEA-Curie-sample.swf",
	"LLNL-Atlas": "LLNL-Atlas-2006-2.1-cln.swf",
	"NASA-iPSC":  "NASA-iPSC-1993-3.1-cln.swf",
}

// phillyWindows maps the names of workloads to the first days of two weeks of the Philly trace. Every
// third job of those weeks runs on one pool of windowGPUs.
var phillyWindows = map[string]time.Time{
	"Philly-Nov": time.Date(2017, 11, 6, 0, 0, 0, 0, time.UTC),
	"Philly-Dec": time.Date(2017, 12, 4, 0, 0, 0, 0, time.UTC),
}

const windowGPUs = 160

// usualWeights is the priority of the "weights" variant.
var usualWeights = partition.Priority{Multifactor: true, Age: 10_000, FairShare: 10_000, MaxAge: week, HalfLife: week, CalcPeriod: 300, DampeningFactor: 1}

// The "orders" table has a row for each combination of these workloads, variants and orders.
var (
	orderWorkloads = []string{"KTH-SP2", "Lublin-1", "Lublin-2", "CEA-Curie", "LLNL-Atlas", "NASA-iPSC", "Philly", "Philly-Nov", "Philly-Dec"}
	orderVariants  = []string{"original", "load-80", "load-120", "shuffled", "7-day-limits", "loose-limits", "weights"}
	orders         = []string{partition.OrderSlurm, partition.OrderBalanced}
)

// ordersTable simulates whole traces with Muster's scheduler in each queue order.
func ordersTable(o Options) ([]Row, error) {
	workloads, err := selectNames("workload", o.Workload, orderWorkloads)
	if err != nil {
		return nil, err
	}
	variants, err := selectNames("variant", o.Variant, orderVariants)
	if err != nil {
		return nil, err
	}
	policies, err := selectNames("policy", o.Policy, orders)
	if err != nil {
		return nil, err
	}

	var rows []Row
	for _, name := range workloads {
		jobs, cluster, err := loadOrderWorkload(o.Data, name)
		if err != nil {
			return nil, err
		}
		for _, variant := range variants {
			varied := applyVariant(jobs, variant)
			cluster := cluster
			if variant == "weights" {
				cluster.Policy.Priority = usualWeights
			}
			for _, order := range policies {
				row, err := simulateOrder(varied, cluster, order)
				if err != nil {
					return nil, fmt.Errorf("%s, %s, %s: %w", name, variant, order, err)
				}
				row.Workload = name
				row.Variant = variant
				rows = append(rows, row)
			}
		}
	}
	return rows, nil
}

// loadOrderWorkload returns the jobs of a workload and the cluster to run them on. As in the
// papers, an SWF machine is one pool of processors, and a job without a time limit gets its run
// time as the limit.
func loadOrderWorkload(dir, name string) ([]trace.Job, settings.Cluster, error) {
	if from, isWindow := phillyWindows[name]; isWindow || name == "Philly" {
		w, err := loadPhilly(dir)
		if err != nil {
			return nil, settings.Cluster{}, err
		}
		if isWindow {
			return sampleWindow(w.Jobs, from.Unix()), sim.Machine(windowGPUs), nil
		}
		return w.Jobs, phillyCluster(phillyNodes), nil
	}
	w, err := loadSWF(dir, swfFiles[name])
	if err != nil {
		return nil, settings.Cluster{}, err
	}
	for i := range w.Jobs {
		w.Jobs[i].Limit = w.Jobs[i].Estimate()
	}
	return w.Jobs, sim.Machine(w.Procs), nil
}

// sampleWindow returns every third job of two weeks, with one processor for each of its GPUs.
func sampleWindow(jobs []trace.Job, from int64) []trace.Job {
	jobs = slices.DeleteFunc(jobs, func(j trace.Job) bool { return j.Submit < from || j.Submit >= from+2*week })
	var sample []trace.Job
	for i := 0; i < len(jobs); i += 3 {
		jobs[i].Request = nil
		sample = append(sample, jobs[i])
	}
	return sample
}

// applyVariant returns a copy of jobs, changed as one of orderVariants describes. The copy is
// sorted by submit time, which counts from the first submission.
func applyVariant(jobs []trace.Job, variant string) []trace.Job {
	if len(jobs) == 0 {
		return nil
	}
	bySubmit := func(a, b trace.Job) int { return cmp.Compare(a.Submit, b.Submit) }
	jobs = slices.SortedStableFunc(slices.Values(jobs), bySubmit)
	first := jobs[0].Submit
	weeks := (jobs[len(jobs)-1].Submit-first)/week + 1
	shuffledWeeks := derangement(int(weeks))
	rng := rand.New(rand.NewSource(1))

	for i := range jobs {
		j := &jobs[i]
		j.Submit -= first
		switch variant {
		case "load-80":
			j.Submit = j.Submit * 100 / 80
		case "load-120":
			j.Submit = j.Submit * 100 / 120
		case "shuffled":
			j.Submit = int64(shuffledWeeks[j.Submit/week])*week + j.Submit%week
		case "7-day-limits":
			j.Run = min(j.Run, j.Limit)
			j.Limit = week
		case "loose-limits":
			j.Run = min(j.Run, j.Limit)
			j.Limit = j.Run * (100 + rng.Int63n(301)) / 100
		}
	}
	slices.SortStableFunc(jobs, bySubmit)
	return jobs
}

// derangement returns a fixed, pseudo-random permutation of 0 to n-1 that moves every element if
// n > 1 (Sattolo's algorithm). A plain shuffle may leave a trace of a few weeks unchanged.
func derangement(n int) []int {
	rng := rand.New(rand.NewSource(1))
	result := make([]int, n)
	for i := 1; i < n; i++ {
		k := rng.Intn(i)
		result[i] = result[k]
		result[k] = i
	}
	return result
}

// simulateOrder runs jobs on a cluster in the given queue order. It fails if a job never starts,
// because the metrics would not count that job.
func simulateOrder(jobs []trace.Job, cluster settings.Cluster, order string) (Row, error) {
	cluster.Policy.Order = order
	setup := sim.Setup{Cluster: cluster, Budget: sim.Budget()}
	setup.Tasks, _ = sim.Tasks(&trace.Workload{Jobs: jobs}, &setup.Cluster, sim.Options{})
	result, err := sim.Run(&setup)
	if err != nil {
		return Row{}, err
	}
	if result.Unstarted > 0 {
		return Row{}, fmt.Errorf("%d jobs never started", result.Unstarted)
	}
	s := result.Summary()
	wideMean, wideMax := widestWaits(result.Spans)
	return Row{
		Policy:       order,
		Jobs:         s.Jobs,
		MeanSlowdown: s.MeanSlowdown,
		MeanWait:     s.MeanWait,
		MaxWait:      float64(s.MaxWait),
		WideMeanWait: wideMean,
		WideMaxWait:  wideMax,
		Utilization:  s.Utilization(int(result.CPUs)),
	}, nil
}

// widestWaits returns the mean and the longest wait, in seconds, of the widest 1% of the jobs and of
// all that are as wide as one of those.
func widestWaits(spans []sim.Span) (mean, longest float64) {
	spans = slices.SortedFunc(slices.Values(spans), func(a, b sim.Span) int { return cmp.Compare(b.CPUs, a.CPUs) })
	var sum, count float64
	for _, s := range spans {
		if s.CPUs < spans[len(spans)/100].CPUs {
			break
		}
		wait := float64(s.Start-s.Submit) / 1000
		sum += wait
		count++
		longest = max(longest, wait)
	}
	return sum / max(1, count), longest
}
