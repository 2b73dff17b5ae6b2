package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/sched/sim/trace"
)

// Tables returns the names of the available tables.
func Tables() []string {
	return []string{"rlscheduler", "sc15-kth", "fgd", "orders", "quotas", "turns"}
}

// Describe returns a one-line description of a table, or "" for an unknown name.
func Describe(name string) string {
	switch name {
	case "rlscheduler":
		return "queue orders with and without backfill on two synthetic traces (RLScheduler, SC 2020)"
	case "sc15-kth":
		return "EASY backfilling on KTH-SP2 (Gaussier et al., SC 2015)"
	case "fgd":
		return "fragmentation of shared GPUs on the openb traces (FGD, USENIX ATC 2023); --policy planner runs Muster's scheduler"
	case "orders":
		return "Muster's scheduler with each of its queue orders"
	case "quotas":
		return "hard quotas against borrowing, on the Philly trace with its virtual clusters as teams"
	case "turns":
		return "a new cluster in Slurm's order and in the default one, on samples of the Philly trace"
	}
	return ""
}

// Options selects which part of a table to compute.
type Options struct {
	Data     string // directory of the traces, which may be compressed
	Workload string // "" means all
	Policy   string // "" means all
	Variant  string // of the workloads of the orders and turns tables; "" means all
	Seeds    int    // number of fgd seeds; 0 means ten, as in the paper
}

// Row is one row of a table. Metrics that the table does not report are zero.
type Row struct {
	Workload       string             `json:"workload"`
	Variant        string             `json:"variant,omitempty"`
	Policy         string             `json:"policy"`
	Backfill       *bool              `json:"backfill,omitempty"`
	Jobs           int                `json:"jobs,omitempty"`
	MeanSlowdown   float64            `json:"mean_bounded_slowdown,omitempty"`
	RMSSlowdown    float64            `json:"rms_bounded_slowdown,omitempty"`
	MaxSlowdown    float64            `json:"max_bounded_slowdown,omitempty"`
	MeanWait       float64            `json:"mean_wait_s,omitempty"`
	UserWait       float64            `json:"user_wait_s,omitempty"`      // median of the users' mean waits
	MaxWait        float64            `json:"max_wait_s,omitempty"`       // mean over the windows, if any
	WideMeanWait   float64            `json:"wide_mean_wait_s,omitempty"` // see widestWaits
	WideMaxWait    float64            `json:"wide_max_wait_s,omitempty"`
	MeanTurnaround float64            `json:"mean_turnaround_s,omitempty"`
	MaxTurnaround  int64              `json:"max_turnaround_s,omitempty"`
	Utilization    float64            `json:"utilization,omitempty"`
	Seeds          int                `json:"seeds,omitempty"`
	Allocated      map[string]float64 `json:"allocated_pct,omitempty"` // keyed by percent of demand
	Spread         float64            `json:"spread_pct,omitempty"`    // range at 100% demand, across seeds or (Muster) node orders
	Quotas         *QuotaMetrics      `json:"quotas,omitempty"`
}

// Table computes the named table. It fails on invalid options and on missing or malformed trace
// files.
func Table(name string, o Options) ([]Row, error) {
	o.Workload = workloadName(o.Workload)
	if o.Variant != "" && name != "orders" && name != "turns" {
		return nil, fmt.Errorf("table %s has no variants; only orders and turns have", name)
	}
	switch name {
	case "rlscheduler":
		return rlTable(o)
	case "sc15-kth":
		return sc15Table(o)
	case "fgd":
		return fgdTable(o)
	case "orders":
		return ordersTable(o)
	case "quotas":
		return quotasTable(o)
	case "turns":
		return turnsTable(o)
	}
	return nil, fmt.Errorf("unknown table %q; want one of %s", name, strings.Join(Tables(), ", "))
}

// selectNames returns the entry of list that matches want, ignoring case, or all of list if want
// is empty.
func selectNames(kind, want string, list []string) ([]string, error) {
	if want == "" {
		return list, nil
	}
	if i := slices.IndexFunc(list, func(s string) bool { return strings.EqualFold(s, want) }); i >= 0 {
		return list[i : i+1], nil
	}
	return nil, fmt.Errorf("unknown %s %q; want one of %s", kind, want, strings.Join(list, ", "))
}

// workloadName converts a trace's file name to its workload name.
func workloadName(workload string) string {
	workload = strings.TrimSuffix(strings.TrimSuffix(workload, ".csv"), ".swf")
	workload = strings.TrimPrefix(workload, podListPrefix)
	for name, file := range swfFiles {
		if file == workload+".swf" {
			return name
		}
	}
	return workload
}

// loadTrace reads a trace from dir or its swf, csv or misc subdirectory. The file may be compressed.
func loadTrace(dir, name string) ([]byte, error) {
	for _, sub := range []string{"", "swf", "csv", "misc"} {
		for _, packed := range []string{"", ".zst", ".gz"} {
			path := filepath.Join(dir, sub, name+packed)
			if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
				continue
			}
			return trace.Load(path)
		}
	}
	return nil, fmt.Errorf("no %s (plain, .zst or .gz) in %s or its swf, csv and misc subdirectories", name, dir)
}

func loadSWF(dir, name string) (*trace.Workload, error) {
	data, err := loadTrace(dir, name)
	if err != nil {
		return nil, err
	}
	w, err := trace.ParseSWF(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return w, nil
}

// rlTable returns two rows for each trace and policy: without and with backfilling.
func rlTable(o Options) ([]Row, error) {
	workloads, err := selectNames("workload", o.Workload, []string{"Lublin-1", "Lublin-2"})
	if err != nil {
		return nil, err
	}
	policies, err := selectNames("policy", o.Policy, RLPolicies())
	if err != nil {
		return nil, err
	}
	var rows []Row
	for _, name := range workloads {
		w, err := loadSWF(o.Data, swfFiles[name])
		if err != nil {
			return nil, err
		}
		for _, backfill := range []bool{false, true} {
			for _, p := range policies {
				r, err := RLScheduler(w, p, backfill)
				if err != nil {
					return nil, fmt.Errorf("%s: %w", name, err)
				}
				rows = append(rows, Row{Workload: name, Policy: p, Backfill: &backfill, Jobs: rlWindow * len(rlWindows),
					MeanSlowdown: r.Slowdown, Utilization: r.Utilization, MaxWait: r.MaxWait})
			}
		}
	}
	return rows, nil
}

func sc15Table(o Options) ([]Row, error) {
	if _, err := selectNames("workload", o.Workload, []string{"KTH-SP2"}); err != nil {
		return nil, err
	}
	policies, err := selectNames("policy", o.Policy, SC15Policies())
	if err != nil {
		return nil, err
	}
	w, err := loadSWF(o.Data, "KTH-SP2-1996.swf")
	if err != nil {
		return nil, err
	}
	var rows []Row
	for _, p := range policies {
		s, err := SC15(w, p)
		if err != nil {
			return nil, err
		}
		rows = append(rows, Row{Workload: "KTH-SP2", Policy: p, Jobs: s.Jobs, MeanSlowdown: s.MeanSlowdown, RMSSlowdown: s.RMSSlowdown,
			MaxSlowdown: s.MaxSlowdown, MeanWait: s.MeanWait, MaxWait: float64(s.MaxWait), MeanTurnaround: s.MeanTurnaround,
			MaxTurnaround: s.MaxTurnaround, Utilization: s.Utilization(w.Procs)})
	}
	return rows, nil
}

// musterPolicy is the name of Muster's allocator in the FGD table.
const musterPolicy = "muster"

// podListPrefix starts the file name of every pod list.
const podListPrefix = "openb_pod_list_"

// fgdTable returns a row for each pod list and policy.
func fgdTable(o Options) ([]Row, error) {
	all := append(FGDPolicies(), musterPolicy)
	if o.Policy != "" {
		all = append(all, plannerPolicy) // slower than all others combined, so run only on request
	}
	policies, err := selectNames("policy", o.Policy, all)
	if err != nil {
		return nil, err
	}
	data, err := loadTrace(o.Data, "openb_node_list_gpu_node.csv")
	if err != nil {
		return nil, err
	}
	nodes, err := trace.ParseOpenbNodes(data)
	if err != nil {
		return nil, fmt.Errorf("openb_node_list_gpu_node.csv: %w", err)
	}
	workloads := []string{o.Workload}
	if o.Workload == "" {
		workloads = podLists(o.Data)
	}
	seeds := o.Seeds
	if seeds == 0 {
		seeds = 10
	}
	var rows []Row
	for _, name := range workloads {
		data, err := loadTrace(o.Data, podListPrefix+name+".csv")
		if err != nil {
			return nil, err
		}
		pods, err := trace.ParseOpenbPods(data)
		if err != nil {
			return nil, fmt.Errorf("%s%s.csv: %w", podListPrefix, name, err)
		}
		cluster := NewOpenb(nodes, pods)
		for _, p := range policies {
			r := Row{Workload: name, Policy: p, Jobs: len(pods), Seeds: seeds}
			if p == musterPolicy {
				cluster.Muster(seeds).fill(&r)
			} else if err := cluster.fillFGD(p, &r); err != nil {
				return nil, err
			}
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// podLists returns the names of the pod lists in dir.
func podLists(dir string) []string {
	var out []string
	for _, sub := range []string{"", "csv"} {
		paths, _ := filepath.Glob(filepath.Join(dir, sub, podListPrefix+"*.csv*")) // fails only for a malformed pattern
		for _, p := range paths {
			name, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(p), podListPrefix), ".csv")
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// reportedDemands returns the demand percentages at which a row reports allocation.
func reportedDemands() []int { return []int{95, 100, 110, 120, 130} }

func (o *Openb) fillFGD(policy string, r *Row) error {
	m, err := o.FGDMean(policy, r.Seeds)
	if err != nil {
		return err
	}
	r.Allocated = map[string]float64{}
	r.Spread = m.Spread
	for _, x := range reportedDemands() {
		r.Allocated[strconv.Itoa(x)] = m.Mean[x]
	}
	return nil
}

// fill stores the results in r.
func (m *MusterResult) fill(r *Row) {
	r.Allocated = map[string]float64{}
	r.Spread = m.Spread
	for _, x := range reportedDemands() {
		r.Allocated[strconv.Itoa(x)] = m.OneByOne[x]
	}
}
