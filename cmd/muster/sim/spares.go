package sim

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/job"
	"muster/sched/sim/faults"
)

// trainingFlags returns the flags of muster sim faults that apply only with --spares.
func trainingFlags() []cli.Flag {
	return []cli.Flag{
		&cli.DurationFlag{Name: "checkpoint-interval", Value: 30 * time.Minute, Usage: "with --spares: the job works for `TIME` between checkpoints"},
		&cli.DurationFlag{Name: "checkpoint-time", Value: time.Minute, Usage: "with --spares: the job pauses for `TIME` to write a checkpoint"},
		&cli.DurationFlag{Name: "detect-time", Value: 30 * time.Second, Usage: "with --spares: a failed node is fenced after `TIME`"},
		&cli.DurationFlag{Name: "restart-time", Value: 2 * time.Minute, Usage: "with --spares: the job needs `TIME` to start and load its checkpoint"},
	}
}

// checkTrainingFlags returns an error if a flag is out of range or would have no effect.
func checkTrainingFlags(c *cli.Context) error {
	for _, flag := range trainingFlags() {
		name := flag.Names()[0]
		if c.IsSet(name) && !c.IsSet("spares") {
			return fmt.Errorf("--%s requires --spares", name)
		}
		if c.Duration(name) < 0 {
			return fmt.Errorf("--%s %s: want 0s or more", name, c.Duration(name))
		}
	}
	if interval := c.Duration("checkpoint-interval"); interval < time.Second {
		return fmt.Errorf("--checkpoint-interval %s: want at least 1s", interval)
	}
	if c.IsSet("spares") && c.IsSet("job-days") {
		return errors.New("--job-days does not apply with --spares, where the job runs for the whole trace")
	}
	return nil
}

// sparesReport is the result of muster sim faults --spares.
type sparesReport struct {
	faultSummary
	Pools []poolStats `json:"pools"`
}

// poolStats holds the means of all runs with one number of spares.
type poolStats struct {
	Spares        int     `json:"spares"`
	Interruptions float64 `json:"interruptions"`
	Covered       float64 `json:"covered"` // share of the interruptions at which a spare was free

	// Shares of the elapsed time, which add up to 1.
	Waiting       float64 `json:"waiting"`
	Restarting    float64 `json:"restarting"`
	Lost          float64 `json:"lost"`
	Checkpointing float64 `json:"checkpointing"`
	ETTR          float64 `json:"ettr"`

	ETTRPerNode   float64 `json:"ettr_per_node"` // counting the spares as allocated
	IdleSpareDays float64 `json:"idle_spare_node_days"`
}

// simulateSpares replays a trace once for each value of --spares.
func simulateSpares(c *cli.Context, history *faults.Trace, summary faultSummary) (*sparesReport, error) {
	duration := func(flag string) job.Time { return job.Time(c.Duration(flag).Milliseconds()) }
	training := faults.Training{
		Nodes:              summary.JobNodes,
		CheckpointInterval: duration("checkpoint-interval"),
		CheckpointTime:     duration("checkpoint-time"),
		DetectTime:         duration("detect-time"),
		RestartTime:        duration("restart-time"),
		Probation:          defaultProbation,
	}
	if history.End() == 0 {
		return nil, fmt.Errorf("%s covers no time: all faults start on day 0", c.String("trace"))
	}
	report := &sparesReport{faultSummary: summary}
	runs := c.Int("runs")
	for _, spares := range c.IntSlice("spares") {
		if limit := summary.Nodes - training.Nodes; spares < 0 || spares > limit {
			return nil, fmt.Errorf("--spares %d: want 0 to %d, because the job takes %d of the %d nodes", spares, limit, training.Nodes, summary.Nodes)
		}
		total := history.Train(training, summary.Nodes, spares, runs)
		share := func(t job.Time) float64 { return float64(t) / float64(total.Elapsed()) }
		report.Pools = append(report.Pools, poolStats{
			Spares:        spares,
			Interruptions: float64(total.Interruptions) / float64(runs),
			Covered:       float64(total.Covered) / float64(max(1, total.Interruptions)),
			Waiting:       share(total.Waiting),
			Restarting:    share(total.Restarting),
			Lost:          share(total.Lost),
			Checkpointing: share(total.Checkpointing),
			ETTR:          total.ETTR(),
			ETTRPerNode:   total.ETTR() * float64(training.Nodes) / float64(training.Nodes+spares),
			IdleSpareDays: total.IdleSpares / float64(runs),
		})
	}
	return report, nil
}

func (r *sparesReport) write(w io.Writer, format string) error {
	percent := func(share float64) string { return fmt.Sprintf("%.1f%%", 100*share) }
	rows := [][]string{{"spares", "interruptions", "covered", "waiting", "restarting", "lost", "ETTR", "ETTR per node", "idle spare days"}}
	for _, p := range r.Pools {
		rows = append(rows, []string{
			strconv.Itoa(p.Spares),
			fmt.Sprintf("%.1f", p.Interruptions),
			percent(p.Covered),
			percent(p.Waiting),
			percent(p.Restarting),
			percent(p.Lost),
			fmt.Sprintf("%.3f", p.ETTR),
			fmt.Sprintf("%.3f", p.ETTRPerNode),
			fmt.Sprintf("%.0f", p.IdleSpareDays),
		})
	}
	switch format {
	case "json":
		return cmdline.WriteUnstableJSON(w, r)
	case "csv":
		return writeColumns(w, rows, true)
	case "table":
		fmt.Fprintf(w, "%s\n\n", r.heading())
		return writeColumns(w, rows, false)
	}
	return fmt.Errorf("--format: %q, want table, csv or json", format)
}
