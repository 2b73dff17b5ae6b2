package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/api/why"
	"muster/cmd/muster/cmdline"
	"muster/conf"
	"muster/internal/english"
	"muster/slurm"
)

func whyCommand() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "explain why a job waits, is slow, or has failed",
		UsageText: "muster why [options] [JOB]",
		Description: "Gives the cause in one sentence, the evidence, and what to do, for a job in any state and of any age.\n" +
			"JOB is an ID or a name, and defaults to your latest job. A step stands for its job, and a list of\n" +
			"array tasks for the first of them.\n\n" +
			"For a job that has failed, it names the first task or rank to fail, with its node and, for the job's\n" +
			"owner, the end of its output, beginning with the most likely error message.\n\n" +
			"For a pending job, it lists what the job lacks, the jobs that it is waiting for, and changes to its\n" +
			"request that would help. The planned start assumes that all jobs use their full time limits, so it\n" +
			"is the latest; the likely start is a range predicted from past run times. For a job that is recovering\n" +
			"from a node failure, it shows the failed nodes and what the job is waiting for.\n\n" +
			"For a job that has its nodes, it shows the phase, such as staging with its progress. If a running job\n" +
			"underuses its GPUs, it names the likely bottleneck; Muster never acts on that.\n\n" +
			"Where accounts have guarantees, it says whether a pending or running job is covered or borrowing,\n" +
			"and why the jobs in its way are not reclaimed.",
		Flags: []cli.Flag{
			cmdline.JSONFlag(),
			&cli.BoolFlag{Name: "wait", Usage: "wait for the whole analysis of a pending job, which takes seconds on a large cluster"},
			&cli.BoolFlag{Name: "stacks", Usage: "also show the processes of a running job and their stacks (owner and operators; once in 30 seconds)"},
		},
		Action: withJSONError(withJob(explainJob)),
	}
}

func explainJob(c *cli.Context, jobID string) error {
	refs, err := slurm.ParseJobRefs(jobID)
	if err != nil {
		return err
	}
	if c.Bool("json") { // the REST API takes neither a step nor a list of tasks
		id, _, _ := strings.Cut(jobID, ".")
		if refs[0].HasTask {
			id = fmt.Sprintf("%d_%d", refs[0].ID, refs[0].Task)
		}
		return printExplanationJSON(c, id)
	}
	var reply api.WhyReply
	err = awaitAnalysis(c, func() (isPartial bool, err error) {
		reply = api.WhyReply{}
		err = invoke(api.MethodWhy, &api.WhyRequest{Job: refs[0], Zone: conf.HostZone()}, &reply)
		return reply.IsPartial, err
	})
	if err != nil {
		return err
	}
	if _, err = io.WriteString(c.App.Writer, why.Format(&reply)); err != nil || !c.Bool("stacks") {
		return err
	}
	lines, err := collectStacks(jobID)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "\n%s\n", strings.Join(lines, "\n"))
	return err
}

// awaitAnalysis calls ask once or, with --wait, until its answer is complete.
func awaitAnalysis(c *cli.Context, ask func() (isPartial bool, err error)) error {
	const interval = 500 * time.Millisecond
	for {
		if isPartial, err := ask(); err != nil || !isPartial || !c.Bool("wait") {
			return err
		}
		time.Sleep(interval)
	}
}

// collectStacks returns the lines of the report on a running job's processes. The job controls parts of them, so
// they are made printable.
func collectStacks(jobID string) (lines []string, err error) {
	refs, err := slurm.ParseJobRefs(jobID)
	if err != nil {
		return nil, err
	}
	var reply api.StacksReply
	if err := invoke(api.MethodStacks, &api.WhyRequest{Job: refs[0]}, &reply); err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(reply.Text)) {
		lines = append(lines, english.Printable(strings.TrimSuffix(line, "\n")))
	}
	return lines, nil
}

// printExplanationJSON prints the document of the REST API.
func printExplanationJSON(c *cli.Context, jobID string) error {
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	var document *v1.JobWhy
	err = awaitAnalysis(c, func() (isPartial bool, err error) {
		document, err = cmdline.ReadView(client, viewrpc.MethodJobWhy, &viewrpc.JobWhyQuery{JobQuery: viewrpc.JobQuery{ID: jobID}, Zone: conf.HostZone()})
		return err == nil && document.Partial, err
	})
	if err != nil {
		return err
	}
	if c.Bool("stacks") {
		if document.Stacks, err = collectStacks(jobID); err != nil {
			return err
		}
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
