package main

import (
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/slurm"
	"muster/api/why"
	"muster/cmd/muster/cmdline"
)

func whyCommand() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "explain why a job is pending, when it should start, and what would start it sooner",
		UsageText: "muster why JOB",
		Description: "Lists what the job lacks, the running and pending jobs that it is waiting for, and changes to its\n" +
			"request that would help. The planned start assumes that all jobs use their full time limits, so it\n" +
			"is the latest; the likely start is a range predicted from past run times. For a job that is recovering\n" +
			"from a node failure, it shows the failed nodes and what the job is waiting for. For a\n" +
			"CONFIGURING job, it shows the nodes that are still powering up. For a job that is staging, it shows\n" +
			"the progress, and afterwards where any unsaved results are.\n\n" +
			"Where accounts have guarantees, it says whether a pending or running job is covered or borrowing,\n" +
			"and why the jobs in its way are not reclaimed.",
		Action: explainJob,
	}
}

func explainJob(c *cli.Context) error {
	if err := cmdline.CheckArgs(c, 1, 1, "a job ID"); err != nil {
		return err
	}
	refs, err := slurm.ParseJobRefs(c.Args().First())
	if err != nil {
		return err
	}
	var reply api.WhyReply
	if err := invoke(api.MethodWhy, &api.WhyRequest{Job: refs[0]}, &reply); err != nil {
		return err
	}
	if _, err = io.WriteString(c.App.Writer, why.Format(&reply)); err != nil || reply.Staging == nil || reply.Staging.Nodes == "" {
		return err
	}
	var progress api.TransfersReply
	if err := invoke(api.MethodTransfers, &api.WhyRequest{Job: refs[0]}, &progress); err != nil {
		return fmt.Errorf("get the progress of staging: %w", err)
	}
	p := &linePrinter{out: c.App.Writer}
	for _, t := range progress.Transfers {
		p.printf("  %s: %s", t.Label(), t.Status)
	}
	return p.err
}

// linePrinter prints formatted lines and remembers the first write error, after which it prints
// nothing.
type linePrinter struct {
	out io.Writer
	err error
}

func (p *linePrinter) printf(format string, args ...any) {
	if p.err == nil {
		_, p.err = fmt.Fprintf(p.out, format+"\n", args...)
	}
}
