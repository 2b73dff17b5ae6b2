package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/accounting"
	"muster/conf"
	"muster/job"
	"muster/partition"
	"muster/sched/cyclelog"
	"muster/sched/sim"
	"muster/sched/sim/measure"
	"muster/sched/sim/trace"
)

func simRunCommand() *cli.Command {
	return &cli.Command{
		Name:      "run",
		Usage:     "simulate a workload trace on a cluster",
		UsageText: "muster sim run [--cluster cluster.toml] --trace FILE [--accounts FILE] [--policy slurm|balanced] [--seed N] [--format table|csv|json|svg]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "cluster", Usage: "cluster `FILE`, or an openb node list (.csv) (default: one machine with the trace's processor count)"},
			&cli.StringFlag{Name: "trace", Usage: "workload `FILE`: SWF, sacct -P output, an openb pod list or a scenario; plain, .gz or .zst", Required: true},
			accountsFlag(),
			&cli.StringFlag{Name: "type", Usage: "trace `TYPE`: swf, sacct, openb or scenario (default: detected)"},
			&cli.StringFlag{Name: "policy", Usage: "queue `ORDER`, overriding the cluster file: slurm or balanced"},
			&cli.Int64Flag{Name: "seed", Usage: "shuffle the gaps between submissions with this `SEED`; 0 leaves them unchanged"},
			&cli.IntFlag{Name: "from", Usage: "zero-based `INDEX` of the first job to simulate"},
			&cli.IntFlag{Name: "count", Usage: "simulate at most `N` jobs", DefaultText: "all"},
			&cli.BoolFlag{Name: "clairvoyant", Usage: "set each job's time limit to its actual run time"},
			&cli.StringFlag{Name: "record", Usage: "record the last scheduling cycles in `DIR` for muster sim replay"},
			&cli.IntFlag{Name: "keep", Value: 1000, Usage: "keep the last `N` recorded cycles"},
			formatFlag("table", "csv", "json", "svg"),
		},
		Action: simRun,
	}
}

// runReport is the --format json output of sim run.
type simReport struct {
	measure.Summary
	Policy      string  `json:"policy"`
	Utilization float64 `json:"utilization"`
	ToLastStart float64 `json:"utilization_to_last_start"`
	Allocated   float64 `json:"gpu_allocated_pct"`
	Unstarted   int     `json:"unstarted"`
	LeftOut     int     `json:"left_out"`
	Cycles      int     `json:"cycles"`
	Steps       int     `json:"steps"`
	Refused     int     `json:"refused_starts"`
	Delays      int     `json:"delayed_promises"`
	Hash        string  `json:"state_hash"`
	Wall        float64 `json:"wall_s"`
}

func simRun(c *cli.Context) error {
	if err := checkArgs(c, 0, 0, "none"); err != nil {
		return err
	}
	w, err := loadWorkload(c.String("trace"), c.String("type"))
	if err != nil {
		return err
	}
	cluster, err := simCluster(c.String("cluster"), c.String("policy"), w)
	if err != nil {
		return err
	}
	setup := sim.Setup{Cluster: cluster, Budget: sim.Budget()}
	setup.Accounts, err = loadAccounts(c.String("accounts"), accounting.NewRegistry(), &cluster)
	if err != nil {
		return err
	}
	var skipped int
	setup.Tasks, skipped = sim.Tasks(w, &cluster, sim.Options{Clairvoyant: c.Bool("clairvoyant"), From: c.Int("from"), Count: c.Int("count")})
	if seed := c.Int64("seed"); seed != 0 {
		sim.Shuffle(setup.Tasks, seed)
	}
	if dir := c.String("record"); dir != "" {
		setup.Record, err = cyclelog.Open(dir, c.Int("keep"))
		if err != nil {
			return err
		}
	}
	start := time.Now()
	r, err := sim.Run(&setup)
	if err != nil {
		return err
	}
	return writeRun(c.String("format"), r, newSimReport(r, &cluster, skipped, time.Since(start)))
}

func newSimReport(r *sim.Result, cluster *partition.Cluster, skipped int, elapsed time.Duration) *simReport {
	a := &simReport{
		Summary:   r.Summary(),
		Policy:    cluster.Policy.Order,
		Allocated: 100 * r.GPUUtilization(),
		Unstarted: r.Unstarted,
		LeftOut:   skipped,
		Cycles:    r.Cycles,
		Steps:     r.Steps,
		Refused:   r.Refused,
		Delays:    r.Delays,
		Hash:      fmt.Sprintf("%x", r.Hash),
		Wall:      elapsed.Seconds(),
	}
	a.Utilization = a.Summary.Utilization(int(r.CPUs))
	a.ToLastStart = a.Summary.UtilizationToLastStart(int(r.CPUs))
	if a.Policy == "" {
		a.Policy = partition.OrderSlurm
	}
	return a
}

// simCluster loads the cluster at path or, if path is empty, builds a single machine of the size
// given in the trace.
func simCluster(path, policy string, w *trace.Workload) (partition.Cluster, error) {
	var cluster partition.Cluster
	switch {
	case strings.Contains(filepath.Base(path), ".csv"):
		data, err := trace.Load(path)
		if err != nil {
			return cluster, err
		}
		nodes, err := trace.ParseOpenbNodes(data)
		if err != nil {
			return cluster, fmt.Errorf("parse %s as a node list: %w", filepath.Base(path), err)
		}
		cluster = sim.GPUCluster(nodes)
	case path != "":
		file, err := conf.Load(path)
		if err != nil {
			return cluster, err
		}
		cluster = file.Cluster
	case w.Procs > 0:
		cluster = sim.Machine(w.Procs)
	default:
		return cluster, errors.New("the trace does not specify a machine size; use --cluster")
	}
	switch policy {
	case "":
	case partition.OrderSlurm, partition.OrderBalanced:
		cluster.Policy.Order = policy
	default:
		return cluster, fmt.Errorf("--policy: %q, want %s or %s", policy, partition.OrderSlurm, partition.OrderBalanced)
	}
	return cluster, nil
}

// loadWorkload reads a trace of the given type. If kind is empty, the type is detected from the
// content.
func loadWorkload(path, kind string) (*trace.Workload, error) {
	data, err := trace.Load(path)
	if err != nil {
		return nil, err
	}
	if kind == "" {
		kind = trace.DetectFormat(data)
	}
	var w *trace.Workload
	switch kind {
	case "swf":
		w, err = trace.ParseSWF(data)
	case "sacct":
		w, err = trace.ParseSacct(data)
	case "openb":
		w, err = trace.ParseOpenb(data)
	case "scenario":
		w, err = readScenario(data)
	default:
		return nil, fmt.Errorf("--type: %q, want swf, sacct, openb or scenario", kind)
	}
	if err != nil {
		return nil, fmt.Errorf("parse %s as %s: %w", filepath.Base(path), kind, err)
	}
	return w, nil
}

func writeRun(format string, r *sim.Result, a *simReport) error {
	switch format {
	case "json":
		e := json.NewEncoder(os.Stdout)
		e.SetIndent("", "  ")
		return e.Encode(a)
	case "svg":
		return sim.WriteSVG(os.Stdout, r)
	case "csv":
		return writeSpans(os.Stdout, r)
	case "table":
		return writeRunTable(os.Stdout, a)
	}
	return fmt.Errorf("--format: %q, want table, csv, json or svg", format)
}

// writeRunTable prints the fields of the report, one per line.
func writeRunTable(w io.Writer, a *simReport) error {
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var lines [][]string
	for {
		name, err := d.Token()
		if err != nil {
			break
		}
		if _, brace := name.(json.Delim); brace {
			continue
		}
		value, err := d.Token()
		if err != nil {
			return err
		}
		lines = append(lines, []string{strings.ReplaceAll(fmt.Sprint(name), "_", " "), fmt.Sprint(value)})
	}
	return writeColumns(w, lines, false)
}

// writeSpans prints one CSV line per attempt. Times are in seconds since the first submission.
func writeSpans(w io.Writer, r *sim.Result) error {
	lines := [][]string{{"job", "task", "submit", "start", "end", "cpus", "gpus", "nodes", "partition", "state", "index", "suspended"}}
	zero := r.FirstSubmit()
	at := func(t int64) string { return strconv.FormatFloat(float64(t)/1000, 'f', -1, 64) }
	for i := range r.Spans {
		s := &r.Spans[i]
		index := "" // not an array task
		if s.Index != job.NoTask {
			index = fmt.Sprint(s.Index)
		}
		lines = append(lines, []string{
			fmt.Sprint(s.Job), strconv.Itoa(s.Task),
			at(int64(s.Submit - zero)), at(int64(s.Start - zero)), at(int64(s.End - zero)),
			fmt.Sprint(s.CPUs), fmt.Sprint(s.GPUs), strconv.Itoa(len(s.Nodes)),
			s.Partition, s.State.String(), index, at(int64(s.Suspended())),
		})
	}
	return writeColumns(w, lines, true)
}
