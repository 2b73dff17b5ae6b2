package main

import (
	"fmt"
	"math"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

func rerunCommand() *cli.Command {
	return &cli.Command{
		Name:      "rerun",
		Usage:     "submit one of your jobs again, or the failed tasks of an array",
		UsageText: "muster rerun [--failed | --tasks INDEXES] [--script FILE] [--force] JOB [-- SBATCH_OPTION...]",
		Description: "Submits a new job with the stored script of JOB and its arguments, options, working directory,\n" +
			"environment, umask and resource limits. Options of sbatch after -- override the original's, as in\n" +
			"muster rerun 12 -- --mem=64G. JOB is a name, or the ID of a job, an array or a task such as 12_3.\n\n" +
			"Tasks that run again keep the array's limit on running tasks, and SLURM_ARRAY_TASK_COUNT, _MIN, _MAX\n" +
			"and _STEP. Canceled tasks do not count as failed.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "failed", Usage: "run only the array's failed tasks"},
			&cli.StringFlag{Name: "tasks", Usage: "run only the array's tasks with these `INDEXES`, such as 3,7-9"},
			&cli.PathFlag{Name: "script", Usage: "run the script in `FILE` instead of the stored one"},
			&cli.BoolFlag{Name: "force", Usage: "submit it although JOB may still be running on a node that does not respond"},
			&cli.BoolFlag{Name: "parsable", Usage: "print only the ID of the new job"},
			cmdline.JSONFlag(),
		},
		Action: cmdline.WithArgs(1, math.MaxInt, "a job's ID or name", rerunJob),
	}
}

func rerunJob(c *cli.Context) error {
	if c.Bool("json") && c.Bool("parsable") {
		return fmt.Errorf("--json cannot be combined with --parsable")
	}
	id, err := resolveJob(c, c.Args().First(), toRepeat)
	if err != nil {
		return err
	}
	ref, err := slurm.ParseOneJobRef(id)
	if err != nil {
		return err
	}
	const maxSubmitLine = 4096
	rerun := &sbatch.Rerun{
		More: c.Args().Tail(), Failed: c.Bool("failed"), Tasks: c.String("tasks"), Force: c.Bool("force"), UID: uint32(os.Getuid()), Now: time.Now(),
		SubmitLine: english.Clip("muster "+strings.Join(os.Args[1:], " "), maxSubmitLine),
		SiteOptions: func() []api.SiteOption {
			var config api.ConfigReply
			invoke(api.MethodConfig, nil, &config) // after a failure, the unknown option is reported
			return config.Options
		},
	}
	if c.IsSet("tasks") && rerun.Tasks == "" {
		return fmt.Errorf("--tasks is empty; give indexes such as 3,7-9")
	}
	if c.IsSet("script") {
		if rerun.Script, err = opt.ReadScript(c.Path("script")); err != nil {
			return err
		}
	}
	var original api.Original
	if err := invoke(api.MethodOriginal, &api.OriginalRequest{Job: ref, ForRerun: true}, &original); err != nil {
		return err
	}
	request, warnings, err := rerun.Request(&original)
	if err != nil {
		return err
	}
	var reply api.SubmitReply
	if err := invoke(api.MethodSubmit, request, &reply); err != nil {
		return err
	}
	switch {
	case c.Bool("json") && request.TestOnly:
		return cmdline.PrintJSON(c, convert.JobEstimate(&reply, warnings))
	case c.Bool("json"):
		return cmdline.PrintJSON(c, convert.SubmittedJob(&reply, warnings))
	}
	for _, warning := range append(warnings, reply.Messages...) {
		fmt.Fprintln(c.App.ErrWriter, "muster:", english.Printable(warning))
	}
	out := &linePrinter{out: c.App.Writer}
	switch {
	case request.TestOnly:
		out.printf("The job would start at %s on %s", reply.Test.Start.Std().Local().Format(time.DateTime), reply.Test.Nodes)
	case c.Bool("parsable"):
		out.printf("%d", reply.Jobs[0])
	default:
		out.printf("Submitted batch job %d", reply.Jobs[0])
	}
	return out.err
}
