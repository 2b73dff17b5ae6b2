package main

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"muster/accounting"
	"muster/job"
	"muster/partition"
	"muster/sched/sim"
	"muster/sched/sim/trace"
)

// phillyNovember is one month of the trace, with a quarter of its jobs. The whole takes
// minutes for each policy.
const phillyNovember = "Philly-November"

// The policies of the "quotas" table.
const (
	hardQuotas          = "hard"              // GrpTRES
	borrowing           = "borrow"            // GuaranteedTRES; a requeued job starts over
	borrowingCheckpoint = "borrow-checkpoint" // GuaranteedTRES; a requeued job resumes
)

// QuotaMetrics holds the results of the "quotas" table that Row lacks. A job's wait is its
// turnaround less its run time, so it includes attempts that were lost.
type QuotaMetrics struct {
	GPUs      uint64  `json:"gpus"`
	Lost      float64 `json:"lost_utilization"` // spent on attempts that had to be repeated
	P95Wait   float64 `json:"p95_wait_s"`
	Reclaimed int     `json:"reclaimed_attempts"`
}

// quotasTable compares hard quotas with borrowing on the Philly trace, whose virtual clusters are
// the teams.
func quotasTable(o Options) ([]Row, error) {
	workloads, err := selectNames("workload", o.Workload, []string{phillyNovember, "Philly"})
	if err != nil {
		return nil, err
	}
	policies, err := selectNames("policy", o.Policy, []string{hardQuotas, borrowing, borrowingCheckpoint})
	if err != nil {
		return nil, err
	}
	w, err := loadPhilly(o.Data)
	if err != nil {
		return nil, err
	}
	var rows []Row
	for _, name := range workloads {
		part := w
		if name == phillyNovember {
			part = submittedIn(w, time.November)
		}
		for _, policy := range policies {
			row, err := quotasRow(part, policy)
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", name, policy, err)
			}
			row.Workload = name
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// submittedIn returns the jobs of a workload that were submitted in a month.
func submittedIn(w *trace.Workload, month time.Month) *trace.Workload {
	jobs := slices.DeleteFunc(slices.Clone(w.Jobs), func(j trace.Job) bool { return time.Unix(j.Submit, 0).UTC().Month() != month })
	return &trace.Workload{Jobs: jobs}
}

// teamNodes returns the number of nodes that each team owns. The trace does not record them, so a
// team gets twice its mean demand, and at least enough for its largest job.
func teamNodes(w *trace.Workload) map[string]int {
	gpuSeconds := map[string]int64{}
	largest := map[string]int64{}
	for _, j := range w.Jobs {
		gpuSeconds[j.Account] += int64(j.Procs) * j.Run
		largest[j.Account] = max(largest[j.Account], int64(j.Procs))
	}
	seconds := max(1, w.Jobs[len(w.Jobs)-1].Submit-w.Jobs[0].Submit)
	nodes := map[string]int{}
	for team := range largest {
		gpus := int(max(2*gpuSeconds[team]/seconds, largest[team]))
		nodes[team] = (gpus + trace.PhillyGPUsPerNode - 1) / trace.PhillyGPUsPerNode
	}
	return nodes
}

// quotasRow simulates a workload on a cluster that consists of the nodes of all its teams.
func quotasRow(w *trace.Workload, policy string) (Row, error) {
	setup := sim.Setup{Budget: sim.Budget(), Checkpoints: policy == borrowingCheckpoint}
	nodes := teamNodes(w)
	total := 0
	for _, team := range slices.Sorted(maps.Keys(nodes)) {
		total += nodes[team]
		gpus := accounting.TRESList{{Name: "gres/gpu", Count: uint64(nodes[team] * trace.PhillyGPUsPerNode)}}
		assoc := &accounting.Association{Account: team, Parent: accounting.RootAccount, Shares: 1}
		if policy == hardQuotas {
			assoc.Limits.GrpTRES = gpus
		} else {
			assoc.GuaranteedTRES = gpus
		}
		setup.Accounts = append(setup.Accounts, accounting.Change{Account: &accounting.Account{Name: team}}, accounting.Change{Assoc: assoc})
	}
	setup.Cluster = phillyCluster(total)
	setup.Cluster.Policy.Order = partition.OrderBalanced
	setup.Cluster.Policy.Enforce = []string{"associations", "limits"}
	setup.Cluster.Policy.Preempt = partition.Preemption{ReclaimMinRunTime: 5 * 60, ReclaimGraceTime: 60} // the defaults
	setup.Tasks, _ = sim.Tasks(w, &setup.Cluster, sim.Options{})
	result, err := sim.Run(&setup)
	if err != nil {
		return Row{}, err
	}
	if result.Unstarted > 0 {
		return Row{}, fmt.Errorf("%d jobs never finished", result.Unstarted)
	}
	row := measureQuotas(&setup, result)
	row.Policy = policy
	return row, nil
}

// measureQuotas computes a row from a simulation. Utilization is measured between the first and the
// last submission: after that, the cluster only drains.
func measureQuotas(setup *sim.Setup, result *sim.Result) Row {
	from := setup.Tasks[0].At
	to := setup.Tasks[len(setup.Tasks)-1].At
	capacity := float64(result.GPUs) * float64(to-from)
	row := Row{Quotas: &QuotaMetrics{GPUs: result.GPUs}}
	var waits []float64
	for i := range result.Spans {
		s := &result.Spans[i]
		share := float64(job.Time(s.GPUs)*max(0, min(s.End, to)-s.Start)) / capacity
		if s.Final || setup.Checkpoints {
			row.Utilization += share
		} else {
			row.Quotas.Lost += share
		}
		if !s.Final {
			row.Quotas.Reclaimed++
			continue
		}
		wait := float64(s.End-s.Submit-setup.Tasks[s.Task].Run) / 1000
		waits = append(waits, wait)
		row.MeanWait += wait
	}
	slices.Sort(waits)
	row.Jobs = len(waits)
	row.MeanWait /= float64(len(waits))
	row.MaxWait = waits[len(waits)-1]
	row.Quotas.P95Wait = waits[len(waits)*95/100]
	return row
}
