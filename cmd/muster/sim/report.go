package sim

import (
	"fmt"
	"io"
	"math"
	"strconv"
	"time"

	"muster/cmd/muster/cmdline"
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
	"muster/sched/sim"
	"muster/sched/sim/chart"
	"muster/sched/sim/measure"
)

// simReport is the --format json output of sim run.
type simReport struct {
	measure.Summary
	Policy         string           `json:"policy"`
	TakeTurns      bool             `json:"take_turns"`
	MedianUserWait float64          `json:"median_user_wait_seconds"`
	Utilization    float64          `json:"utilization"` // of the GPUs, or of the CPUs if there are no GPUs
	CPUUtilization float64          `json:"cpu_utilization"`
	ToLastStart    float64          `json:"utilization_to_last_start"` // of the CPUs
	GPUPercent     float64          `json:"gpu_allocated_percent"`
	LatestStart    measure.Accuracy `json:"latest_start"`
	LikelyStart    measure.Coverage `json:"likely_start"`
	Unstarted      int              `json:"unstarted"`
	LeftOut        int              `json:"left_out"`
	Cycles         int              `json:"cycles"`
	Steps          int              `json:"steps"`
	Refused        int              `json:"refused_starts"`
	Delays         int              `json:"delayed_promises"`
	Hash           string           `json:"state_hash"`
	Wall           float64          `json:"wall_seconds"`
}

func newSimReport(r *sim.Result, cluster *settings.Cluster, skipped int, elapsed time.Duration) *simReport {
	a := &simReport{
		Summary:    r.Summary(),
		Policy:     cluster.Policy.Order,
		GPUPercent: 100 * r.GPUUtilization(),
		Unstarted:  r.Unstarted,
		LeftOut:    skipped,
		Cycles:     r.Cycles,
		Steps:      r.Steps,
		Refused:    r.Refused,
		Delays:     r.Delays,
		Hash:       fmt.Sprintf("%x", r.Hash),
		Wall:       elapsed.Seconds(),
	}
	a.TakeTurns = cluster.Policy.Priority.TakeTurns
	a.MedianUserWait = r.MedianUserWait()
	a.LatestStart, a.LikelyStart = r.Accuracy()
	a.CPUUtilization = a.Summary.Utilization(int(r.CPUs))
	a.ToLastStart = a.Summary.UtilizationToLastStart(int(r.CPUs))
	a.Utilization = a.CPUUtilization
	if r.GPUs > 0 {
		a.Utilization = r.GPUUtilization()
	}
	if a.Policy == "" {
		a.Policy = partition.OrderSlurm
	}
	return a
}

func writeRun(w io.Writer, format string, r *sim.Result, a *simReport) error {
	switch format {
	case "json":
		return cmdline.WriteUnstableJSON(w, a)
	case "svg":
		return chart.WriteSVG(w, r)
	case "csv":
		return writeSpans(w, r)
	case "table":
		return writeRunTable(w, r, a)
	}
	return fmt.Errorf("--format: %q, want table, csv, json or svg", format)
}

// writeRunTable prints the report with rounded numbers.
func writeRunTable(w io.Writer, r *sim.Result, a *simReport) error {
	policy := a.Policy
	if a.TakeTurns {
		policy += ", with turns"
	}
	lines := [][]string{
		{"policy", policy},
		{"jobs", strconv.Itoa(a.Jobs)},
		{"unstarted", strconv.Itoa(a.Unstarted)},
		{"left out", strconv.Itoa(a.LeftOut)},
		{"makespan", formatSeconds(float64(a.Makespan))},
	}
	if r.GPUs > 0 {
		lines = append(lines, []string{"GPU utilization", formatShare(a.Utilization)})
	}
	lines = append(lines, [][]string{
		{"CPU utilization", formatShare(a.CPUUtilization)},
		{"mean wait", formatSeconds(a.MeanWait)},
		{"median user's wait", formatSeconds(a.MedianUserWait)},
		{"max wait", formatSeconds(float64(a.MaxWait))},
		{"mean turnaround", formatSeconds(a.MeanTurnaround)},
		{"max turnaround", formatSeconds(float64(a.MaxTurnaround))},
		{"mean bounded slowdown", fmt.Sprintf("%.2f", a.MeanSlowdown)},
		{"max bounded slowdown", fmt.Sprintf("%.2f", a.MaxSlowdown)},
		{"cycles", strconv.Itoa(a.Cycles)},
		{"refused starts", strconv.Itoa(a.Refused)},
		{"delayed promises", strconv.Itoa(a.Delays)},
		{"state hash", a.Hash},
		{},
		{"predicted start", "jobs", "started later", "median error", "p90 error"},
		accuracyRow("latest", a.LatestStart),
		{},
		{"predicted range", "jobs", "started later", "in range", "median ratio"},
		coverageRow("likely", a.LikelyStart),
	}...)
	return writeColumns(w, lines, false)
}

func accuracyRow(name string, a measure.Accuracy) []string {
	if a.Jobs == 0 {
		return []string{name, "0", "-", "-", "-"}
	}
	return []string{name, strconv.Itoa(a.Jobs), formatShare(a.Later), formatSeconds(float64(a.MedianError)), formatSeconds(float64(a.P90Error))}
}

func coverageRow(name string, c measure.Coverage) []string {
	if c.Jobs == 0 {
		return []string{name, "0", "-", "-", "-"}
	}
	return []string{name, strconv.Itoa(c.Jobs), formatShare(c.Later), formatShare(c.Within), fmt.Sprintf("%.1f", c.MedianRatio)}
}

// writeSpans prints one CSV line per attempt. Times are in seconds since the first submission.
func writeSpans(w io.Writer, r *sim.Result) error {
	lines := [][]string{{"job", "task", "submit", "start", "end", "cpus", "gpus", "nodes", "partition", "state", "index", "suspended",
		"latest_start", "likely_from", "likely_to", "user", "account"}}
	seconds := func(t job.Time) string { return strconv.FormatFloat(float64(t)/1000, 'f', -1, 64) }
	origin := r.FirstSubmit()
	at := func(t job.Time) string {
		if t == 0 {
			return ""
		}
		return seconds(t - origin)
	}
	for i := range r.Spans {
		s := &r.Spans[i]
		index := "" // not an array task
		if s.Index != job.NoTask {
			index = fmt.Sprint(s.Index)
		}
		lines = append(lines, []string{
			fmt.Sprint(s.Job), strconv.Itoa(s.Task), at(s.Submit), at(s.Start), at(s.End),
			fmt.Sprint(s.CPUs), fmt.Sprint(s.GPUs), strconv.Itoa(len(s.Nodes)),
			s.Partition, s.State.String(), index, seconds(s.Suspended()),
			at(s.Told.Latest), at(s.Told.LikelyFrom), at(s.Told.LikelyTo), s.User, s.Account,
		})
	}
	return writeColumns(w, lines, true)
}

// formatShare formats a fraction as a percentage, such as "84.5%".
func formatShare(fraction float64) string { return fmt.Sprintf("%.1f%%", 100*fraction) }

// formatSeconds rounds a duration to its two largest units, such as "45s", "1h1m" or "3d".
func formatSeconds(seconds float64) string {
	if seconds <= -0.5 {
		return "-" + formatSeconds(-seconds)
	}
	units := []struct {
		symbol  string
		seconds int
	}{{"d", 86400}, {"h", 3600}, {"m", 60}, {"s", 1}}
	for i, large := range units[:len(units)-1] {
		small := units[i+1]
		if int(math.Round(seconds)) < large.seconds {
			continue
		}
		rounded := int(math.Round(seconds/float64(small.seconds))) * small.seconds
		text := fmt.Sprint(rounded/large.seconds, large.symbol)
		if rest := rounded % large.seconds; rest > 0 {
			text += fmt.Sprint(rest/small.seconds, small.symbol)
		}
		return text
	}
	return fmt.Sprint(int(math.Round(seconds)), "s")
}
