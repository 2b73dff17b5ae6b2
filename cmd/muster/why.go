package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/slurm"
	"muster/api/why"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
)

func whyCommand() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "explain why a job is pending, when it should start, and what would start it sooner",
		UsageText: "muster why [--stacks] JOB",
		Description: "Lists what the job lacks, the running and pending jobs that it is waiting for, and changes to its\n" +
			"request that would help. The planned start assumes that all jobs use their full time limits, so it\n" +
			"is the latest; the likely start is a range predicted from past run times. For a job that is recovering\n" +
			"from a node failure, it shows the failed nodes and what the job is waiting for.\n\n" +
			"For a job that has its nodes, it shows the phase, such as staging with its progress. If a running job\n" +
			"underuses its GPUs, it names the likely bottleneck; Muster never acts on that.\n\n" +
			"Where accounts have guarantees, it says whether a pending or running job is covered or borrowing,\n" +
			"and why the jobs in its way are not reclaimed.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "stacks", Usage: "also show the processes of a running job and their stacks (owner and operators; once in 30 seconds)"},
		},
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
	request := &api.WhyRequest{Job: refs[0]}
	var reply api.WhyReply
	if err := invoke(api.MethodWhy, request, &reply); err != nil {
		return err
	}
	if _, err = io.WriteString(c.App.Writer, why.Format(&reply)); err != nil || !c.Bool("stacks") {
		return err
	}
	lines, err := collectStacks(request)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "\n%s\n", strings.Join(lines, "\n"))
	return err
}

// collectStacks returns the lines of the report on a running job's processes. The job controls parts of them, so
// they are made printable.
func collectStacks(request *api.WhyRequest) (lines []string, err error) {
	var reply api.StacksReply
	if err := invoke(api.MethodStacks, request, &reply); err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(reply.Text)) {
		lines = append(lines, english.Printable(strings.TrimSuffix(line, "\n")))
	}
	return lines, nil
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
