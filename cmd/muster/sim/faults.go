package sim

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/job"
	"muster/sched/sim/faults"
	"muster/sched/sim/trace"
)

// maxSimulatedNodes bounds --nodes of muster sim faults.
const maxSimulatedNodes = 1_000_000

// defaultProbation is the default of [health] probation.
const defaultProbation = faults.Day

func simFaultsCommand() *cli.Command {
	return &cli.Command{
		Name:      "faults",
		Usage:     "replay a trace of node faults against a wide job: its interruptions, or its ETTR for each number of spares",
		UsageText: "muster sim faults --trace FILE [--nodes 400] [--job-nodes 256] [--spares 0,4,8,16] [--format table|csv|json]",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "trace", Usage: "CSV `FILE` with the columns start_day, end_day and node", Required: true},
			&cli.IntFlag{Name: "nodes", Value: 400, Usage: "the cluster has `N` nodes, including nodes without a fault in the trace"},
			&cli.IntFlag{Name: "job-nodes", Value: 256, Usage: "the job has `N` nodes"},
			&cli.IntFlag{Name: "job-days", Value: 7, Usage: "the job is rescheduled every `N` days"},
			&cli.IntFlag{Name: "runs", Value: 20, Usage: "average over `N` random placements"},
			cmdline.FormatFlag("table", "csv", "json"),
			cmdline.UnstableJSONFlag(),
			&cli.IntSliceFlag{Name: "spares", Usage: "show the effective training time ratio (ETTR) for each number of spare nodes in `LIST`"},
		}, trainingFlags()...),
		Action: simFaults,
	}
}

// faultSummary describes the input of muster sim faults. The reports embed it to keep their JSON flat.
type faultSummary struct {
	Faults   int        `json:"fault_count"`
	Duration v1.Seconds `json:"duration_seconds"` // whole days
	Nodes    int        `json:"node_count"`
	JobNodes int        `json:"job_node_count"`
}

func (s *faultSummary) heading() string {
	return fmt.Sprintf("%d faults on %d nodes in %d days; one job on %d nodes", s.Faults, s.Nodes, s.Duration.Duration()/(24*time.Hour), s.JobNodes)
}

// faultReport is the result of muster sim faults without --spares.
type faultReport struct {
	faultSummary
	Placements []placementStats `json:"placements"`
	Forecast   faults.Forecast  `json:"forecast"`
}

// placementStats holds the interruptions of all runs with one way to choose nodes.
type placementStats struct {
	Placement string  `json:"placement"`
	Mean      float64 `json:"mean_interruptions"`
	Min       int     `json:"min_interruptions"`
	Max       int     `json:"max_interruptions"`
}

func simFaults(c *cli.Context) error {
	format, err := cmdline.Format(c)
	if err != nil {
		return err
	}
	if err := cmdline.CheckArgs(c, 0, 0, "none"); err != nil {
		return err
	}
	for _, name := range []string{"nodes", "job-nodes", "job-days", "runs"} {
		if n := c.Int(name); n < 1 || n > maxSimulatedNodes {
			return fmt.Errorf("--%s %d: want 1 to %d", name, n, maxSimulatedNodes)
		}
	}
	if err := checkTrainingFlags(c); err != nil {
		return err
	}
	data, err := trace.Load(c.String("trace"))
	if err != nil {
		return err
	}
	history, err := faults.Parse(data)
	if err != nil {
		return fmt.Errorf("parse %s as a fault trace: %w", c.String("trace"), err)
	}
	setup := faults.Setup{
		Nodes:     c.Int("nodes"),
		JobNodes:  c.Int("job-nodes"),
		Period:    job.Time(c.Int("job-days")) * faults.Day,
		Probation: defaultProbation,
	}
	if needed := max(history.Nodes, setup.JobNodes); setup.Nodes < needed {
		return fmt.Errorf("--nodes %d: the trace has %d nodes and the job %d; want at least %d", setup.Nodes, history.Nodes, setup.JobNodes, needed)
	}
	summary := faultSummary{
		Faults:   len(history.Faults),
		Duration: convert.Milliseconds((history.End()/faults.Day + 1) * faults.Day),
		Nodes:    setup.Nodes,
		JobNodes: setup.JobNodes,
	}
	if c.IsSet("spares") {
		report, err := simulateSpares(c, history, summary)
		if err != nil {
			return err
		}
		return report.write(os.Stdout, format)
	}
	report := &faultReport{faultSummary: summary, Forecast: history.Forecast(setup.Nodes)}
	for _, placement := range []string{"random", "score"} {
		var counts []int
		sum := 0
		for seed := range c.Int("runs") {
			count := history.Interruptions(setup, placement == "score", uint64(seed))
			counts = append(counts, count)
			sum += count
		}
		mean := float64(sum) / float64(len(counts))
		report.Placements = append(report.Placements, placementStats{placement, mean, slices.Min(counts), slices.Max(counts)})
	}
	return report.write(os.Stdout, format)
}

func (r *faultReport) write(w io.Writer, format string) error {
	rows := [][]string{{"placement", "interruptions", "min", "max"}}
	for _, p := range r.Placements {
		rows = append(rows, []string{p.Placement, fmt.Sprintf("%.1f", p.Mean), strconv.Itoa(p.Min), strconv.Itoa(p.Max)})
	}
	switch format {
	case "json":
		return cmdline.WriteUnstableJSON(w, r)
	case "csv":
		return writeColumns(w, rows, true)
	case "table":
		fmt.Fprintf(w, "%s\n\n", r.heading())
		if err := writeColumns(w, rows, false); err != nil {
			return err
		}
		_, err := fmt.Fprintf(w, "\nA score of %.1f or more as a forecast of a fault within %d days: precision %.3f, recall %.3f, base rate %.3f\n",
			faults.ForecastScore/1000.0, faults.ForecastHorizon/faults.Day, r.Forecast.Precision, r.Forecast.Recall, r.Forecast.BaseRate)
		return err
	}
	return fmt.Errorf("--format: %q, want table, csv or json", format)
}
