package main

import (
	"fmt"
	"slices"

	"muster/partition"
	"muster/sched/sim"
	"muster/sched/sim/measure"
	"muster/sched/sim/trace"
)

// orders returns Muster's queue orders, which the "orders" table compares.
func orders() []string { return []string{partition.OrderSlurm, partition.OrderBalanced} }

// runMuster simulates jobs with Muster's scheduler on a machine of procs processors. As in the
// papers, a job without a time limit gets its run time as one.
func runMuster(jobs []trace.Job, procs int, order string) (*sim.Result, error) {
	jobs = slices.Clone(jobs)
	for i := range jobs {
		jobs[i].Limit = jobs[i].Estimate()
	}
	setup := sim.Setup{Cluster: sim.Machine(procs), Budget: sim.Budget()}
	setup.Cluster.Policy.Order = order
	setup.Tasks, _ = sim.Tasks(&trace.Workload{Jobs: jobs}, &setup.Cluster, sim.Options{})
	return sim.Run(&setup)
}

// ordersTable returns a row for each trace and order. It uses RLScheduler's ten windows of the
// Lublin traces, and the whole of the others.
func ordersTable(o Options) ([]Row, error) {
	workloads, err := selectNames("workload", o.Workload, []string{"KTH-SP2", "Lublin-1", "Lublin-2", "CEA-Curie"})
	if err != nil {
		return nil, err
	}
	policies, err := selectNames("policy", o.Policy, orders())
	if err != nil {
		return nil, err
	}
	var rows []Row
	for _, name := range workloads {
		w, err := loadSWF(o.Data, traceFile(name))
		if err != nil {
			return nil, err
		}
		list := make([]*Row, len(policies))
		errs := make([]error, len(policies))
		parallel(len(policies), func(i int) { list[i], errs[i] = orderRow(w, name, policies[i]) })
		for i, p := range policies {
			if errs[i] != nil {
				return nil, fmt.Errorf("%s, %s: %w", name, p, errs[i])
			}
			rows = append(rows, *list[i])
		}
	}
	return rows, nil
}

// traceFile returns the file name of a workload's trace.
func traceFile(workload string) string {
	return map[string]string{"KTH-SP2": "KTH-SP2-1996.swf", "Lublin-1": "lublin_256.swf", "Lublin-2": "lublin_256_new2.swf", "CEA-Curie": "CEA-Curie-sample.swf"}[workload]
}

func orderRow(w *trace.Workload, name, order string) (*Row, error) {
	r := &Row{Workload: name, Policy: order}
	if name != "Lublin-1" && name != "Lublin-2" {
		result, err := runMuster(SC15Jobs(w), w.Procs, order)
		if err != nil {
			return nil, err
		}
		s := result.Summary()
		r.Jobs = s.Jobs
		r.MeanSlowdown = s.MeanSlowdown
		r.RMSSlowdown = s.RMSSlowdown
		r.MaxSlowdown = s.MaxSlowdown
		r.MeanWait = s.MeanWait
		r.MaxWait = float64(s.MaxWait)
		r.MeanTurnaround = s.MeanTurnaround
		r.MaxTurnaround = s.MaxTurnaround
		r.Utilization = s.Utilization(w.Procs)
		return r, nil
	}
	m, err := Windows(w, func(jobs []trace.Job) ([]measure.Outcome, error) {
		result, err := runMuster(jobs, w.Procs, order)
		if err != nil {
			return nil, err
		}
		return result.Outcomes(), nil
	})
	r.Jobs = rlWindow * len(rlWindows)
	r.MeanSlowdown = m.Slowdown
	r.Utilization = m.Utilization
	r.MaxWait = m.MaxWait
	return r, err
}
