package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/api/why"
	"muster/cmd/muster/cmdline"
	"muster/conf"
	"muster/internal/english"
	"muster/internal/retry"
	"muster/job"
	"muster/job/pipeline"
	"muster/slurm"
)

const (
	// timeoutStatus is that of timeout(1).
	timeoutStatus = 124
	// maxExplained bounds the jobs for which muster wait asks why.
	maxExplained = 20
	// The pause between two looks at the jobs grows with the time waited, between these bounds.
	minWaitPause, maxWaitPause = 100 * time.Millisecond, 2 * time.Second
	// analysisInterval is how often a waiting job is analyzed for a cause, other than a dependency, that it cannot start.
	analysisInterval = 30 * time.Second
)

func waitCommand() *cli.Command {
	return &cli.Command{
		Name:      "wait",
		Usage:     "wait until jobs, arrays or a pipeline have finished",
		UsageText: "muster wait [--pipeline] [--timeout DURATION] [--follow | --json] [JOB...]",
		Description: "Waits until each JOB has ended or can never start, also while the controllers fail over, and says\n" +
			"how it ended. JOB is a name or an ID such as 12 or 12_3, and defaults to your latest job.\n\n" +
			"The exit status is 0 if all have succeeded, 124 after the timeout, and otherwise the exit code of\n" +
			"the first job that has failed, or 1. Interrupting the command leaves the jobs alone.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "pipeline", Aliases: []string{"p"}, Usage: "also wait for the owner's jobs that dependencies connect with JOB, and for their reruns"},
			&cli.DurationFlag{Name: "timeout", Usage: "stop waiting after `DURATION`, such as 90s or 2h", DefaultText: "none"},
			&cli.BoolFlag{Name: "follow", Aliases: []string{"f"}, Usage: "show the output of the job meanwhile"},
			cmdline.JSONFlag(),
		},
		Action: withJSONError(cmdline.WithArgs(0, math.MaxInt, "the IDs or names of jobs", waitForJobs)),
	}
}

func waitForJobs(c *cli.Context) error {
	w := &waiter{c: c, query: api.StagesQuery{Pipeline: c.Bool("pipeline")}}
	defer w.poller.close()
	var names []string
	for _, arg := range c.Args().Slice() {
		if strings.Trim(arg, "0123456789_,") == "" { // a name may have commas
			names = append(names, strings.Split(arg, ",")...)
		} else {
			names = append(names, arg)
		}
	}
	if len(names) == 0 {
		names = []string{""}
	}
	switch {
	case c.Bool("follow") && (c.Bool("json") || w.query.Pipeline || len(names) > 1):
		return errors.New("--follow needs a single job, and cannot be combined with --json or --pipeline")
	case c.IsSet("timeout") && c.Duration("timeout") <= 0:
		return errors.New("--timeout must be positive; leave it out to wait without a limit")
	}
	for _, name := range names {
		id, err := resolveJob(c, name, toRead)
		if err != nil {
			return err
		}
		ref, err := slurm.ParseOneJobRef(id)
		if err != nil {
			return err
		}
		w.query.Jobs = append(w.query.Jobs, ref)
	}
	ctx := c.Context
	if c.IsSet("timeout") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Duration("timeout"))
		defer cancel()
	}
	err := w.run(ctx)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return w.report(err != nil)
}

// waiter waits for the jobs of one command.
type waiter struct {
	c      *cli.Context
	poller poller
	query  api.StagesQuery

	stages     []api.Stage // from the last answer
	analyzedAt time.Time
}

func isOpen(s api.Stage) bool { return s.Outcome <= pipeline.Running }

// run returns once no stage is open, or with the error of ctx.
func (w *waiter) run(ctx context.Context) error {
	var output *followedOutput
	for begin := time.Now(); ; {
		asked := time.Now()
		var reply api.StagesReply
		if err := poll(ctx, &w.poller, api.MethodStages, &w.query, &reply); err != nil {
			return err
		}
		took := time.Since(asked)
		w.stages = reply.Stages
		w.findImpossible(ctx)
		isOver := !slices.ContainsFunc(w.stages, isOpen)
		if w.c.Bool("follow") && output == nil {
			var err error
			if output, err = followOutput(w.c, w.stages[0]); err != nil {
				return err
			}
			defer output.close()
		}
		if err := output.print(); err != nil || isOver {
			return err
		}
		// A large pipeline is asked for less often, so that waiting for it costs the controller little.
		pause := max(min(max(time.Since(begin)/10, minWaitPause), maxWaitPause), min(20*took, time.Minute))
		if retry.Wait(ctx, pause); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// findImpossible gives the outcome Never to all open stages if none of the first in their chains can start, for a cause other
// than a dependency. It ignores errors, because a later look repeats it.
func (w *waiter) findImpossible(ctx context.Context) {
	isRunning := func(s api.Stage) bool { return s.Outcome == pipeline.Running }
	if time.Since(w.analyzedAt) < analysisInterval || slices.ContainsFunc(w.stages, isRunning) {
		return
	}
	w.analyzedAt = time.Now()
	open := map[api.JobRef]bool{}
	for _, s := range w.stages {
		open[s.Job] = isOpen(s)
	}
	asked := 0
	for _, s := range w.stages {
		if !isOpen(s) || slices.ContainsFunc(s.After, func(id job.ID) bool { return open[api.JobRef{ID: id}] }) {
			continue
		}
		var reply api.WhyReply
		if asked++; asked > maxExplained || poll(ctx, &w.poller, api.MethodWhy, &api.WhyRequest{Job: s.Job}, &reply) != nil || !reply.Never {
			return
		}
	}
	for i := range w.stages {
		if isOpen(w.stages[i]) {
			w.stages[i].Outcome = pipeline.Never
		}
	}
}

// report prints how the jobs stand, and returns the exit status as an error.
func (w *waiter) report(hasTimedOut bool) error {
	result := v1.WaitResult{TimedOut: hasTimedOut, Jobs: []v1.WaitedJob{}}
	status := 0
	// The explanations must not outlast a timeout by much.
	ctx, cancel := context.WithTimeout(w.c.Context, 10*time.Second)
	defer cancel()
	explained := 0
	for _, s := range w.stages {
		waited := v1.WaitedJob{ID: formatRef(s.Job), Name: s.Name, Outcome: s.Outcome.String(), ExitCode: s.ExitStatus}
		if s.ReplacedBy != 0 {
			waited.ReplacedBy = s.ReplacedBy.String()
		}
		isBad := s.Outcome == pipeline.Failed || s.Outcome == pipeline.Never
		if isBad {
			status = cmp.Or(status, int(s.ExitStatus))
		}
		var reply api.WhyReply
		if (isBad || isOpen(s) || len(w.stages) == 1) && explained < maxExplained {
			if explained++; poll(ctx, &w.poller, api.MethodWhy, &api.WhyRequest{Job: s.Job, Zone: conf.HostZone()}, &reply) == nil {
				summary := why.Summarize(&reply)
				waited.Cause, waited.Sentence = summary.Cause, summary.Sentence
			}
		}
		result.Succeeded = !hasTimedOut && !isBad && (result.Succeeded || len(result.Jobs) == 0)
		result.Jobs = append(result.Jobs, waited)
	}
	if err := w.print(&result); err != nil {
		return err
	}
	switch {
	case hasTimedOut:
		return &statusError{fmt.Sprintf("stopped waiting after %s; the jobs are not affected", w.c.Duration("timeout")), timeoutStatus}
	case !result.Succeeded:
		return &statusError{status: cmp.Or(status, 1)}
	}
	return nil
}

var outcomePhrases = map[string]string{
	"waiting": "is pending", "running": "is running", "succeeded": "completed", "failed": "failed", "never": "can never start",
	"skipped": "was not needed", "replaced": "was submitted again as job ",
}

func (w *waiter) print(result *v1.WaitResult) error {
	if w.c.Bool("json") {
		return cmdline.WriteJSONLine(w.c.App.Writer, result)
	}
	out := &linePrinter{out: w.c.App.Writer}
	if w.c.Bool("follow") { // standard output holds only the job's
		out.out = w.c.App.ErrWriter
	}
	for _, j := range result.Jobs {
		brief := fmt.Sprintf("Job %s %s%s.", j.ID, outcomePhrases[j.Outcome], j.ReplacedBy)
		out.printf("%s", english.Printable(cmp.Or(j.Sentence, brief)))
	}
	return out.err
}

func formatRef(ref api.JobRef) string {
	if ref.HasTask {
		return fmt.Sprintf("%d_%d", ref.ID, ref.Task)
	}
	return ref.ID.String()
}

// followedOutput prints a job's output as muster logs does. A nil one prints nothing.
type followedOutput struct{ reader *logReader }

func followOutput(c *cli.Context, s api.Stage) (*followedOutput, error) {
	if s.IsArray {
		return nil, fmt.Errorf("job %d is an array; follow one of its tasks, such as %[1]d_0", s.Job.ID)
	}
	client, err := api.Connect()
	if err != nil {
		return nil, err
	}
	return &followedOutput{newLogReader(c, client, formatRef(s.Job))}, nil
}

// print prints what is new. Output that cannot be read does not end the wait.
func (o *followedOutput) print() error {
	if o == nil {
		return nil
	}
	_, err := o.reader.printNew()
	if _, isOurs := errors.AsType[outputError](err); isOurs {
		return err
	} else if err != nil {
		o.reader.warn("%v", err)
	}
	o.reader.hasListed = true
	return nil
}

func (o *followedOutput) close() {
	o.reader.endFile() // an error of standard output has been reported
	o.reader.client.Close()
}
