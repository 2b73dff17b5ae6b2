package main

import (
	"fmt"
	"io"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/slurm"
	"muster/job"
)

func whyCommand() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "explain why a job is pending, when it should start, and what would start it sooner",
		UsageText: "muster why JOB",
		Action:    why,
	}
}

func why(c *cli.Context) error {
	if err := checkArgs(c, 1, 1, "a job ID"); err != nil {
		return err
	}
	refs, err := slurm.ParseJobRefs(c.Args().First())
	if err != nil {
		return err
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	var reply api.WhyReply
	if _, err := client.Invoke(api.MethodWhy, &api.WhyRequest{Job: refs[0]}, &reply); err != nil {
		return err
	}
	return writeWhy(c.App.Writer, &reply)
}

// writeWhy prints the explanation for a job, with times in the cluster's time zone.
func writeWhy(out io.Writer, r *api.WhyReply) error {
	zone, err := time.LoadLocation(r.Zone)
	if err != nil {
		zone = time.UTC
	}
	at := func(t job.Time) string { return t.Std().In(zone).Format("2006-01-02T15:04:05") }
	p := &linePrinter{out: out}
	if r.State != job.Pending {
		p.printf("Job %s is not pending; its state is %s.", r.Job, r.State)
		return p.err
	}
	p.printf("Job %s is pending. Jobs ahead of it in the queue: %d.", r.Job, r.Ahead)
	for _, w := range r.Reasons {
		p.printf("  %s: %s", w.Reason, w.Detail)
	}
	switch {
	case r.Planned != 0 && r.Nodes != "":
		p.printf("It is expected to start at %s on %s.", at(r.Planned), r.Nodes)
	case r.Planned != 0:
		p.printf("It is expected to start at %s.", at(r.Planned))
	default:
		p.printf("It has no expected start time.")
	}
	for _, b := range r.Blockers {
		p.printf("  ahead: job %d takes %d of the nodes it could use, starting at %s", b.Job, b.Nodes, at(b.Start))
	}
	for i, c := range r.Suggestions {
		if i == 0 {
			p.printf("It would start sooner with any of these changes:")
		}
		p.printf("  %s: at %s", c.Change, at(c.Start))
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
