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

// phillyTight is that month on a smaller cluster, where teams compete for nodes.
const phillyTight = "Philly-November-tight"

// The policies of the "quotas" table.
const (
	hardQuotas          = "hard"              // GrpTRES
	borrowing           = "borrow"            // GuaranteedTRES; a requeued job starts over
	borrowingCheckpoint = "borrow-checkpoint" // GuaranteedTRES; a requeued job resumes
	// These are like borrowingCheckpoint, with restartCost and longer time limits for jobs of N > 1 nodes.
	rigid         = "rigid"
	elastic       = "elastic"        // those jobs run on N/2 to N nodes
	elasticDouble = "elastic-double" // on N/2 to 2N
)

// restartCost is the time that a job loses after a requeue or a resize, in milliseconds.
const restartCost = 180_000

// QuotaMetrics holds the results of the "quotas" table that Row lacks. A job's wait is its
// turnaround less the time in which it made lasting progress, so it includes restarts and lost attempts.
type QuotaMetrics struct {
	GPUs      uint64  `json:"gpus"`
	Lost      float64 `json:"lost_utilization"` // spent on restarts, and on attempts that had to be repeated
	P95Wait   float64 `json:"p95_wait_s"`
	Reclaimed int     `json:"reclaimed_attempts"`
	Resizes   int     `json:"resizes"`
	// MultiNodeTurnaround is the mean over the jobs that have several nodes in the trace.
	MultiNodeTurnaround float64 `json:"multi_node_turnaround_s"`
}

// quotasTable compares hard quotas with borrowing on the Philly trace, whose virtual clusters are
// the teams.
func quotasTable(o Options) ([]Row, error) {
	workloads, err := selectNames("workload", o.Workload, []string{phillyNovember, phillyTight, "Philly"})
	if err != nil {
		return nil, err
	}
	policies, err := selectNames("policy", o.Policy, []string{hardQuotas, borrowing, borrowingCheckpoint, rigid, elastic, elasticDouble})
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
		if name != "Philly" {
			part = submittedIn(w, time.November)
		}
		percent := int64(200)
		if name == phillyTight {
			percent = 150
		}
		for _, policy := range policies {
			row, err := quotasRow(part, teamNodes(part, percent), policy)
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
// team gets a percentage of its mean demand, and at least enough for its largest job.
func teamNodes(w *trace.Workload, percent int64) map[string]int {
	gpuSeconds := map[string]int64{}
	largest := map[string]int64{}
	for _, j := range w.Jobs {
		gpuSeconds[j.Account] += int64(j.Procs) * j.Run
		largest[j.Account] = max(largest[j.Account], int64(j.Procs))
	}
	seconds := max(1, w.Jobs[len(w.Jobs)-1].Submit-w.Jobs[0].Submit)
	nodes := map[string]int{}
	for team := range largest {
		gpus := int(max(percent*gpuSeconds[team]/seconds/100, largest[team]))
		nodes[team] = (gpus + phillyGPUsPerNode - 1) / phillyGPUsPerNode
	}
	return nodes
}

// quotasRow simulates a workload on a cluster that consists of the nodes of all its teams.
func quotasRow(w *trace.Workload, nodes map[string]int, policy string) (Row, error) {
	setup := sim.Setup{Budget: sim.Budget(), Checkpoints: policy != hardQuotas && policy != borrowing}
	total := 0
	for _, team := range slices.Sorted(maps.Keys(nodes)) {
		total += nodes[team]
		gpus := accounting.TRESList{{Name: "gres/gpu", Count: uint64(nodes[team] * phillyGPUsPerNode)}}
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
	setup.Cluster.Policy.ResizeInterval = 10 * 60                                                        // likewise
	setup.Tasks, _ = sim.Tasks(w, &setup.Cluster, sim.Options{})
	if policy == rigid || policy == elastic || policy == elasticDouble {
		setup.RestartCost = restartCost
	}
	for i := range setup.Tasks {
		setRange(&setup.Tasks[i], policy)
	}
	result, err := sim.Run(&setup)
	if err != nil {
		return Row{}, err
	}
	if result.Unstarted > 0 {
		return Row{}, fmt.Errorf("%d jobs never finished", result.Unstarted)
	}
	if result.Refused > 0 {
		return Row{}, fmt.Errorf("the state machine rejected %d starts or resizes", result.Refused)
	}
	if at := slices.IndexFunc(result.Spans, func(s sim.Span) bool { return s.State == job.Timeout }); at >= 0 {
		return Row{}, fmt.Errorf("job %d reached its time limit before its work was done", result.Spans[at].Job)
	}
	row := measureQuotas(&setup, result)
	row.Policy = policy
	return row, nil
}

// setRange gives a task of several nodes the sizes and the time limit of a policy. The limit suffices for half of the
// nodes and for many restarts, and is the same for rigid jobs, so that the scheduler knows no more about them.
func setRange(t *sim.Task, policy string) {
	r := &t.New[0].Request
	t.Nodes = r.Size.MinNodes
	if t.Nodes == 1 || policy != rigid && policy != elastic && policy != elasticDouble {
		return
	}
	r.Timing.Limit = 2*r.Timing.Limit + 60
	if policy == rigid {
		return
	}
	r.Recovery = job.RecoveryOptions{Elastic: true, OnNodeFail: job.NodeFailRestartJob}
	r.Recovery.CheckpointSignal.Before = sim.DefaultTimeToSave
	r.Size.Tasks = 0
	r.Size.MinNodes = (t.Nodes + 1) / 2
	r.Size.MinCPUs = r.Size.MinNodes * uint32(r.Size.CPUsPerTask)
	if policy == elasticDouble {
		r.Size.MaxNodes = 2 * t.Nodes
	}
}

// measureQuotas computes a row from a simulation. Utilization is measured between the first and the
// last submission: after that, the cluster only drains.
func measureQuotas(setup *sim.Setup, result *sim.Result) Row {
	from := setup.Tasks[0].At
	to := setup.Tasks[len(setup.Tasks)-1].At
	capacity := float64(result.GPUs) * float64(to-from)
	row := Row{Quotas: &QuotaMetrics{GPUs: result.GPUs}}
	var waits []float64
	multiNode := 0
	working := map[job.ID]job.Time{} // time of lasting progress
	for i := range result.Spans {
		s := &result.Spans[i]
		shareFrom := func(start job.Time) float64 { return float64(job.Time(s.GPUs)*max(0, min(s.End, to)-start)) / capacity }
		useful := s.End
		if s.Final || setup.Checkpoints {
			useful = s.Start + s.Restarting
		}
		working[s.Job] += s.End - useful
		row.Utilization += shareFrom(useful)
		row.Quotas.Lost += shareFrom(s.Start) - shareFrom(useful)
		if s.Resized {
			row.Quotas.Resizes++
			continue
		}
		if !s.Final {
			row.Quotas.Reclaimed++
			continue
		}
		wait := float64(s.End-setup.Tasks[s.Task].At-working[s.Job]) / 1000
		waits = append(waits, wait)
		row.MeanWait += wait
		if setup.Tasks[s.Task].Nodes > 1 {
			multiNode++
			row.Quotas.MultiNodeTurnaround += float64(s.End-setup.Tasks[s.Task].At) / 1000
		}
	}
	row.Quotas.MultiNodeTurnaround /= float64(max(1, multiNode))
	slices.Sort(waits)
	row.Jobs = len(waits)
	row.MeanWait /= float64(len(waits))
	row.MaxWait = waits[len(waits)-1]
	row.Quotas.P95Wait = waits[len(waits)*95/100]
	return row
}
