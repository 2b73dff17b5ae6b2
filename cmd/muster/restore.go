package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/setup"
	"muster/ctld/store/restore"
	"muster/job"
)

func restoreCommand() *cli.Command {
	return &cli.Command{
		Name:  "restore",
		Usage: "rebuild a cluster's first controller from a backup",
		UsageText: "muster restore --name NAME [--dir DIR] [--next-job-id ID] FILE\n\n" +
			"Stop all controllers first. The command writes " + defaultConfigFile + ", " + defaultCertsDir + " and the\n" +
			"controller's data directory, which must be missing or empty, and prints the next steps.\n" +
			"Jobs that were running at backup time are requeued if allowed, once their nodes have stopped them, and otherwise end as NODE_FAIL.\n" +
			"Jobs submitted after the backup are lost. Nodes kill all their jobs when they reconnect.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "name", Usage: "`NAME` of the controller, as listed in the backup's cluster.toml", Required: true},
			&cli.StringFlag{Name: "dir", Usage: "write cluster.toml, certs and data to `DIR` instead of the paths that the services use"},
			nextJobIDFlag(),
		},
		Action: cmdline.WithArgs(1, 1, "the backup", runRestore),
	}
}

func nextJobIDFlag() cli.Flag {
	return &cli.Uint64Flag{Name: "next-job-id", DefaultText: "skip at least 1000000 IDs",
		Usage: "give the next job this `ID`, which must be above all IDs that the cluster has assigned"}
}

// parseNextJobID returns the value of --next-job-id, or 0 if it is not set.
func parseNextJobID(c *cli.Context) (job.ID, error) {
	id := c.Uint64("next-job-id")
	if c.IsSet("next-job-id") && (id == 0 || id > restore.MaxNextJobID) {
		return 0, fmt.Errorf("--next-job-id: %d, want 1 to %d", id, restore.MaxNextJobID)
	}
	return job.ID(id), nil
}

func runRestore(c *cli.Context) error {
	nextJob, err := parseNextJobID(c)
	if err != nil {
		return err
	}
	opts := restore.RestoreOptions{Name: c.String("name"), Config: defaultConfigFile, Certs: defaultCertsDir, NextJob: nextJob,
		Log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn}))}
	if c.IsSet("dir") {
		dir, err := filepath.Abs(c.String("dir"))
		if err != nil {
			return err
		}
		opts.Data = filepath.Join(dir, "data")
		opts.Config = filepath.Join(dir, "cluster.toml")
		opts.Certs = filepath.Join(dir, "certs")
	}
	in, err := os.Open(c.Args().First())
	if err != nil {
		return err
	}
	defer in.Close()
	defer cmdline.CatchInterrupts(c)() // to remove the partial data
	var r *restore.RestoreResult
	err = readBackup(c, in, "restoring", func(ctx context.Context, backup io.Reader) (err error) {
		r, err = restore.Restore(ctx, backup, opts)
		return err
	})
	if err != nil {
		return explainFullDisk(fmt.Errorf("restore %s: %w", in.Name(), err))
	}
	_, err = fmt.Fprint(c.App.Writer, describeRestore(&opts, r))
	return err
}

// describeRestore returns a summary of a restore, followed by the next steps.
func describeRestore(opts *restore.RestoreOptions, r *restore.RestoreResult) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Restored cluster %s as of %s (index %d) into %s:\n", r.Cluster, r.Time.Format(time.RFC3339), r.Index, r.Data)
	fmt.Fprintf(&b, "%d jobs, of which %d were running and have been ended, and %d job, node and audit records.\n", r.Jobs, r.Terminated, r.Records)
	fmt.Fprintf(&b, "The next job gets ID %d.\n", r.NextJob)
	if r.OldConfig != "" {
		fmt.Fprintf(&b, "The previous cluster file is now %s.\n", r.OldConfig)
	}
	b.WriteString("\nNext steps:\n")
	if !r.Certs {
		fmt.Fprintf(&b, "- The backup has no certificates. Make sure that those of %s are in %s.\n", opts.Name, opts.Certs)
	}
	b.WriteString("- Check this host's clock, then start the controller:\n")
	if opts.Data == "" {
		fmt.Fprintf(&b, "    muster init --controller %s\n", opts.Name)
	} else {
		fmt.Fprintf(&b, "    musterd ctld --name %s --data %s --conf %s --certs %s\n", opts.Name, opts.Data, opts.Config, opts.Certs)
		fmt.Fprintf(&b, "  To use muster init or muster up with --dir instead, first rename %s to %s.\n",
			opts.Data, setup.DirLayout(filepath.Dir(opts.Data)).ControllerData)
	}
	if len(r.Others) > 0 {
		b.WriteString("- On each other controller, move the data directory away, and run muster up or muster join.\n" +
			"  Keep that directory: it may hold jobs, accounts and history from after the backup.\n")
	}
	b.WriteString("- Watch sinfo: nodes kill their old jobs and return to service by themselves.\n")
	return b.String()
}
