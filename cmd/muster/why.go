package main

import (
	"fmt"
	"io"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/slurm"
	v1 "muster/api/v1"
	"muster/api/why"
	"muster/cmd/muster/cmdline"
)

func whyCommand() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "explain why a job waits, is slow, or has failed",
		UsageText: "muster why [options] JOB",
		Flags:     []cli.Flag{cmdline.JSONFlag()},
		Description: "Gives the cause in one sentence, the evidence, and what to do, for a job in any state and of any age.\n\n" +
			"For a job that has failed, it names the first task or rank to fail, with its node and, for the job's\n" +
			"owner, its error message. A cause that Muster does not recognize is called unknown.\n\n" +
			"For a pending job, it lists what the job lacks, the jobs that it is waiting for, and changes to its\n" +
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
	if c.Bool("json") {
		return printExplanationJSON(c)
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

// printExplanationJSON prints the document of the REST API.
func printExplanationJSON(c *cli.Context) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	document, err := readView(client, v1.MethodJobWhy, &v1.JobPageQuery{ID: c.Args().First()})
	if err != nil {
		return err
	}
	return cmdline.PrintJSON(c, document)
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
