package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/api/pages"
	"muster/gres"
	"muster/internal/english"
)

// Names returns the names of the available reports.
func Names() []string {
	return []string{"usage", "efficiency", "waste", "waits", "utilization", "gpus", "chargeback", Reliability}
}

// Formats returns the names of the output formats.
func Formats() []string { return []string{"text", "csv", "json", "html"} }

// Validate returns an error if the report name or output format is unknown.
func Validate(name, format string) error {
	if !slices.Contains(Names(), name) {
		return fmt.Errorf("report %q: want one of %s", name, strings.Join(Names(), ", "))
	}
	if !slices.Contains(Formats(), format) {
		return fmt.Errorf("format %q: want one of %s", format, strings.Join(Formats(), ", "))
	}
	return nil
}

// Report is a table of usage for one cluster and period. It has no creation time, so a report of a
// finished period is reproducible.
type Report struct {
	Name, Cluster, Period string
	From, To              time.Time // in the cluster's time zone
	Open                  bool      // the period has not ended, so values may still grow
	Columns               []string
	Labels                int // number of leading label columns; the rest are numeric
	Rows                  [][]string
	Outline               []Outline // for each row; nil unless the report has subtotals
	Notes                 []string  // sentences about what the figures cover
	Bars                  int       // index of the column shown in the chart
	Parts                 []int     // indexes of the columns shown as bar segments

	layout   Layout
	currency string         // of all numbers, in chargeback
	gpuUses  []pages.GPUUse // in gpus

	// A report that shows durations in minutes has them in seconds here, for Document.
	documentColumns []string
	documentRows    [][]string
}

// Outline is the place of a row among the subtotals.
type Outline struct {
	Depth   int  // the number of subtotals that include the row
	IsTotal bool // the row sums up other rows
}

func newReport(name, cluster string, p Period, open bool) *Report {
	return &Report{Name: name, Cluster: cluster, Period: p.Name, From: p.From, To: p.To, Open: open}
}

// New builds the named report, other than Reliability, from the usage in period p.
func New(name string, p Period, use *api.UsageReply) *Report {
	return newGrouped(name, p, use, Layout{})
}

func newGrouped(name string, p Period, use *api.UsageReply, layout Layout) *Report {
	r := newReport(name, use.Cluster, p, use.Now < use.To)
	r.layout = layout
	switch name {
	case "usage":
		r.usage(use)
	case "efficiency":
		r.efficiency(use)
	case "waste":
		r.waste(use)
	case "waits":
		r.waits(use)
	case "utilization":
		r.utilization(use)
		r.noteGPUTotals(use.GPUTimes)
	case "gpus":
		r.gpus(use)
	case "chargeback":
		r.chargeback(use)
	}
	if purged := use.From.Std().In(p.From.Location()); purged.After(p.From) && p.From.Unix() >= 0 {
		r.Notes = append(r.Notes, "Usage before "+purged.Format(time.RFC3339)+" has been purged (keep_usage).")
	}
	if use.IsPartial && !dividesGPUs(name) {
		r.Notes = append(r.Notes, "Usage is private on this cluster. The rows and totals cover only you and the accounts that you coordinate.")
	}
	if use.SilentJobs > 0 {
		r.Notes = append(r.Notes, "GPU readings are incomplete for "+english.Count(use.SilentJobs, "running job")+", whose nodes are not reporting.")
	}
	return r
}

// usage lists allocated resources by account and user, with a column for each accelerator and each of its
// types.
func (r *Report) usage(use *api.UsageReply) {
	var accelerators []string
	for i := range use.Rows {
		for _, a := range use.Rows[i].Allocated {
			if gres.IsAcceleratorTRES(a.Name) && !slices.Contains(accelerators, a.Name) {
				accelerators = append(accelerators, a.Name)
			}
		}
	}
	slices.Sort(accelerators)
	r.Columns = []string{"account", "user", "cpu_hours", "gib_hours", "node_hours", "billing_hours"}
	r.Bars = 2
	if len(accelerators) > 0 {
		r.Bars = len(r.Columns) + max(0, slices.Index(accelerators, gres.GPUTRES)) // a name sorts before its types
	}
	for _, name := range accelerators {
		r.Columns = append(r.Columns, strings.TrimPrefix(name, "gres/")+"_hours")
	}
	if len(accelerators) > 0 {
		r.Columns = append(r.Columns, "gpu_hours_idle")
	}
	r.addTree(membersOf(use), func(g group) []string {
		cells := []string{hours(g.allocated("cpu")), gibHours(g.allocated("mem")), hours(g.allocated("node")), hours(g.allocated("billing"))}
		for _, name := range accelerators {
			cells = append(cells, hours(g.allocated(name)))
		}
		if len(accelerators) == 0 {
			return cells
		}
		gpus := g.gpus()
		return append(cells, gpus.hours(gpus.idle))
	}, nil)
}

// waits lists the mean time from eligibility to start of the jobs that ended in the period, by
// partition and QOS, broken down by pending reason.
func (r *Report) waits(use *api.UsageReply) {
	r.Columns = []string{"partition", "qos", "jobs", "mean_wait_minutes", "priority_minutes", "resources_minutes", "unavailable_minutes", "limits_minutes", "unknown_minutes"}
	r.documentColumns = []string{"partition", "qos", "jobs", "mean_wait_seconds", "priority_seconds", "resources_seconds", "unavailable_seconds", "limits_seconds", "unknown_seconds"}
	r.Labels = 2
	r.Bars = 3
	r.Parts = []int{4, 5, 6, 7, 8}
	r.Notes = append(r.Notes, "The figures cover the jobs that ended in the period.")
	sums := map[[2]string]*api.UsageTotals{}
	var order [][2]string
	for i := range use.Rows {
		row := &use.Rows[i]
		k := [2]string{row.Partition, row.QOS}
		if sums[k] == nil {
			sums[k] = &api.UsageTotals{}
			order = append(order, k)
		}
		sums[k].Add(&row.Totals)
	}
	slices.SortFunc(order, func(a, b [2]string) int { return slices.Compare(a[:], b[:]) })
	for _, k := range order {
		if d := sums[k]; d.Jobs > 0 {
			line := []string{k[0], k[1], fmt.Sprint(d.Jobs)}
			inSeconds := slices.Clone(line)
			known := min(d.Waited, d.ForPriority+d.ForResources+d.ForUnavailable+d.ForLimits)
			for _, n := range []uint64{d.Waited, d.ForPriority, d.ForResources, d.ForUnavailable, d.ForLimits, d.Waited - known} {
				line = append(line, fmt.Sprintf("%.1f", float64(n)/60/float64(d.Jobs)))
				inSeconds = append(inSeconds, fmt.Sprintf("%.1f", float64(n)/float64(d.Jobs)))
			}
			r.documentRows = append(r.documentRows, inSeconds)
			r.Rows = append(r.Rows, line)
		}
	}
}

// utilization splits each resource's time into allocated, down, idle and planned.
func (r *Report) utilization(use *api.UsageReply) {
	r.Columns = []string{"resource", "allocated_hours", "down_hours", "planned_down_hours", "idle_hours", "planned_hours", "reported_hours", "used_percent", "available_percent"}
	r.Labels = 1
	r.Bars = 6
	r.Parts = []int{1, 5, 4, 3, 2}
	hasSpares := slices.ContainsFunc(use.Utilization, func(p api.Utilization) bool { return p.Spare > 0 })
	if hasSpares {
		r.Columns = append(r.Columns, "spare_hours")
	}
	for i := range use.Utilization {
		p := &use.Utilization[i]
		if p.Reported == 0 || p.Resource == "billing" || strings.HasPrefix(p.Resource, "license/") {
			continue // their capacity is not recorded
		}
		format := hours
		if p.Resource == "mem" {
			format = gibHours
			r.Notes = append(r.Notes, "The row mem is in GiB hours.")
		}
		line := []string{p.Resource}
		for _, n := range []uint64{p.Allocated, p.Down, p.PlannedDown, p.Idle, p.Planned, p.Reported} {
			line = append(line, format(n))
		}
		line = append(line, percent(p.Allocated, p.Reported), percent(p.Reported-min(p.Reported, p.Down+p.PlannedDown), p.Reported))
		if hasSpares {
			line = append(line, format(p.Spare))
		}
		r.Rows = append(r.Rows, line)
	}
}

func hours(seconds uint64) string { return fmt.Sprintf("%.2f", float64(seconds)/3600) }

func gibHours(mbSeconds uint64) string { return fmt.Sprintf("%.2f", float64(mbSeconds)/3600/1024) }

func percent(part, whole uint64) string {
	if whole == 0 {
		return notMeasured
	}
	return fmt.Sprintf("%.1f", 100*float64(part)/float64(whole))
}
