package sim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/accounting"
	"muster/cmd/muster/cmdline"
	"muster/conf"
	"muster/conf/settings"
	"muster/partition"
	"muster/sched/cyclelog"
	"muster/sched/sim"
	"muster/sched/sim/trace"
)

func simRunCommand() *cli.Command {
	return &cli.Command{
		Name:      "run",
		Usage:     "simulate a workload trace on a cluster",
		UsageText: "muster sim run [--conf cluster.toml] --trace FILE [--accounts FILE] [--policy slurm|balanced] [--load PERCENT] [--seed N] [--format table|csv|json|svg]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "conf", Usage: "cluster `FILE`, or an openb node list (.csv) (default: one machine with the trace's processor count)"},
			&cli.StringFlag{Name: "trace", Usage: "workload `FILE`: SWF, sacct -P output, an openb pod list or a scenario; plain, .gz or .zst", Required: true},
			accountsFlag(),
			&cli.StringFlag{Name: "type", Usage: "trace `TYPE`: swf, sacct, openb or scenario (default: detected)"},
			&cli.StringFlag{Name: "policy", Usage: "queue `ORDER`, overriding the cluster file: balanced, or slurm, in which users take no turns"},
			&cli.Int64Flag{Name: "seed", Usage: "shuffle the gaps between submissions with this `SEED`; 0 leaves them unchanged"},
			&cli.Float64Flag{Name: "load", Usage: "scale the gaps between submissions so that the jobs ask for `PERCENT` of the GPUs, or else of the CPUs", DefaultText: "as in the trace"},
			&cli.IntFlag{Name: "from", Usage: "zero-based `INDEX` of the first job to simulate"},
			&cli.IntFlag{Name: "count", Usage: "simulate at most `N` jobs", DefaultText: "all"},
			&cli.BoolFlag{Name: "clairvoyant", Usage: "set each job's time limit to its actual run time"},
			&cli.IntFlag{Name: "likely", Value: 1000, Usage: "compute likely starts for a sample of at most `N` submissions; 0 for none"},
			&cli.StringFlag{Name: "record", Usage: "record the last scheduling cycles in `DIR` for muster sim replay"},
			&cli.IntFlag{Name: "keep", Value: 1000, Usage: "keep the last `N` recorded cycles"},
			cmdline.FormatFlag("table", "csv", "json", "svg"),
			cmdline.UnstableJSONFlag(),
		},
		Action: simRun,
	}
}

func simRun(c *cli.Context) error {
	format, err := cmdline.Format(c)
	if err != nil {
		return err
	}
	if err := cmdline.CheckArgs(c, 0, 0, "none"); err != nil {
		return err
	}
	if n := c.Int("likely"); n < 0 {
		return fmt.Errorf("--likely: %d, want 0 or more", n)
	}
	load := c.Float64("load")
	if c.IsSet("load") && !(load >= 1 && load <= 1000) {
		return fmt.Errorf("--load: %v, want a percentage from 1 to 1000, such as 80", load)
	}
	w, err := loadWorkload(c.String("trace"), c.String("type"))
	if err != nil {
		return err
	}
	cluster, err := simCluster(c.String("conf"), c.String("policy"), w)
	if err != nil {
		return err
	}
	setup := sim.Setup{Cluster: cluster, Budget: sim.Budget(), LikelySample: c.Int("likely")}
	setup.Accounts, err = loadAccounts(c.String("accounts"), accounting.NewRegistry(), &cluster)
	if err != nil {
		return err
	}
	var skipped int
	setup.Tasks, skipped = sim.Tasks(w, &cluster, sim.Options{Clairvoyant: c.Bool("clairvoyant"), From: c.Int("from"), Count: c.Int("count")})
	if load > 0 {
		if err := sim.ScaleToLoad(setup.Tasks, &cluster, load/100); err != nil {
			return fmt.Errorf("--load: %w", err)
		}
	}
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
	return writeRun(os.Stdout, format, r, newSimReport(r, &cluster, skipped, time.Since(start)))
}

// simCluster loads the cluster at path or, if path is empty, builds a single machine of the size
// given in the trace. A cluster that has no cluster file gets the queue order of a new cluster.
func simCluster(path, policy string, w *trace.Workload) (settings.Cluster, error) {
	var cluster settings.Cluster
	defaults, err := conf.Parse("the default configuration", []byte(`name = "simulated"`))
	if err != nil {
		return cluster, err
	}
	withDefaultOrder := func(c settings.Cluster) settings.Cluster {
		c.Policy.Order = defaults.Cluster.Policy.Order
		c.Policy.Priority = defaults.Cluster.Policy.Priority
		return c
	}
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
		cluster = withDefaultOrder(sim.GPUCluster(nodes))
	case path != "":
		file, err := conf.Load(path)
		if err != nil {
			return cluster, err
		}
		cluster = file.Cluster
	case w.Procs > 0:
		cluster = withDefaultOrder(sim.Machine(w.Procs))
	default:
		return cluster, errors.New("the trace does not specify a machine size; use --conf")
	}
	switch policy {
	case "":
	case partition.OrderSlurm:
		cluster.Policy.Order = policy
		cluster.Policy.Priority.TakeTurns = false
	case partition.OrderBalanced:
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
	if len(w.Jobs) == 0 {
		return nil, fmt.Errorf("%s, read as %s, has no job that ran; check that it is the right file, and the period of its export", filepath.Base(path), kind)
	}
	return w, nil
}
