package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/nodetest"
	"muster/health"
	"muster/internal/english"
	"muster/internal/table"
	"muster/job"
)

// Exit statuses of `muster health test`. Any other error has status 1.
const (
	exitBadNodes      = 2 // a node failed or is slow
	exitUntestedNodes = 3 // no node is known to be bad, but some have no verdict
)

const (
	maxTestPollInterval = 2 * time.Second
	// pendingNoticeDelay is how long test jobs may be pending before a notice is printed.
	pendingNoticeDelay = 10 * time.Second
)

func healthTestCommand() *cli.Command {
	return &cli.Command{
		Name:      "test",
		Usage:     "check that jobs and GPUs work on nodes, or run the site's health tests there",
		UsageText: "muster health test NODES [--test NAME]... [--timeout DURATION] [--tolerance PERCENT] [--json]",
		Description: "Without configured tests, or with --test builtin, it runs jobs that check the confinement of CPUs and GPUs, the\n" +
			"GPUs' libraries, containers, PMIx and the network. That changes nothing, and a failure writes a support bundle.\n\n" +
			"Otherwise it submits the tests of [[health.test]] in cluster.toml as exclusive jobs. NODES is a\n" +
			"hostlist or ALL; drained nodes in it are tested too. If a pair fails or is slow, each of its nodes\n" +
			"runs again with a known-good node. A node that fails gets a condition, and a pass clears it. A slow\n" +
			"node is only reported. Interrupting the command cancels its jobs.\n\n" +
			"Exit status: 0 if every node passed or was skipped, 2 if a node failed or is slow, 3 if a node has no\n" +
			"verdict, and 1 for any other error.",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "test", Usage: "run only the test `NAME`; may be repeated"},
			&cli.DurationFlag{Name: "timeout", Usage: "cancel the remaining jobs after `DURATION`, such as 30m", DefaultText: "none"},
			&cli.Float64Flag{Name: "tolerance", Value: 10, Usage: "do not report a node as slow if its result is within `PERCENT` of the median"},
			cmdline.JSONFlag(),
		},
		Action: cmdline.WithArgs(1, 1, "a list of nodes, such as n[1-8] or ALL", runHealthTests),
	}
}

func runHealthTests(c *cli.Context) error {
	tolerance := c.Float64("tolerance") / 100
	if isValid := tolerance >= 0 && tolerance < 1; !isValid {
		return errors.New("--tolerance must be at least 0 and below 100")
	}
	client, err := api.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	var plan api.TestPlanReply
	if err := api.MethodTestPlan.Invoke(client, &api.TestPlanRequest{Nodes: c.Args().First(), Tests: c.StringSlice("test")}, &plan); err != nil {
		return err
	}

	defer cmdline.CatchInterrupts(c)() // to cancel the jobs
	ctx := c.Context
	if c.IsSet("timeout") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, c.Duration("timeout"), errors.New("--timeout expired"))
		defer cancel()
	}
	runner := &testRunner{client: client, progress: &linePrinter{out: c.App.ErrWriter}}
	var reports []v1.NodeTest
	for i := range plan.Tests {
		campaign := nodetest.NewCampaign(&plan.Tests[i], tolerance)
		for runs := campaign.Next(); len(runs) > 0; runs = campaign.Next() {
			if err := runner.runRound(ctx, plan.Tests[i].Name, runs, campaign.Record); err != nil {
				return err
			}
		}
		reports = append(reports, campaign.Report())
	}
	if err := writeTestReports(c, reports); err != nil {
		return err
	}
	runner.writeBundles(reports)
	return testExitError(reports)
}

// maxBundles is the number of failed nodes whose support bundles one run writes.
const maxBundles = 3

// writeBundles writes the support bundles of the first nodes that have failed a built-in check to temporary files.
func (r *testRunner) writeBundles(reports []v1.NodeTest) {
	var nodes []string
	for _, report := range reports {
		for _, n := range report.Nodes {
			if health.IsBuiltinName(report.Test) && n.Status == nodetest.Failed && len(nodes) < maxBundles && !slices.Contains(nodes, n.Node) {
				nodes = append(nodes, n.Node)
			}
		}
	}
	for _, node := range nodes {
		create := func() (*os.File, error) { return os.CreateTemp("", "muster-bundle-"+node+"-*.json") }
		if err := saveBundle(r.progress.out, r.client, node, create); err != nil {
			r.progress.printf("node %s: %v", node, err)
		}
	}
}

// testRunner submits test jobs and waits for their results.
type testRunner struct {
	client   *api.Client
	progress *linePrinter
}

// runRound runs jobs and passes each result to record, in the order of runs. A job that cannot be
// submitted, or that has not finished when ctx ends, has the verdict aborted.
func (r *testRunner) runRound(ctx context.Context, test string, runs []nodetest.Run, record func(nodetest.Run, health.TestResult)) error {
	results := make([]health.TestResult, len(runs))
	unfinished := map[job.ID]int{} // index in runs
	defer func() { r.cancel(slices.Sorted(maps.Keys(unfinished))) }()

	for i, run := range runs {
		results[i] = health.TestResult{Test: test, Verdict: health.VerdictAborted, Nodes: run.Nodes}
		if ctx.Err() != nil {
			continue
		}
		var reply api.SubmitReply
		err := api.MethodTestSubmit.Invoke(r.client, &api.TestSubmitRequest{Test: test, Nodes: run.Nodes, Suspect: run.Suspect}, &reply)
		var apiErr *api.Error
		switch {
		case errors.As(err, &apiErr) && apiErr.Kind == api.ErrState: // such as a node that has just failed
			results[i].Detail = apiErr.Text
		case err != nil:
			return err
		default:
			results[i].Job = reply.Jobs[0]
			unfinished[reply.Jobs[0]] = i
		}
	}
	if len(unfinished) > 0 {
		r.progress.printf("%s: waiting for %s", test, english.Count(len(unfinished), "job"))
	}
	if err := r.wait(ctx, unfinished, results); err != nil {
		return err
	}
	for i, run := range runs {
		if results[i].Verdict == health.VerdictAborted && results[i].Detail == "" {
			results[i].Detail = context.Cause(ctx).Error()
		}
		record(run, results[i])
	}
	return nil
}

// wait moves each job that finishes from unfinished to its index in results, until none is left or
// ctx ends.
func (r *testRunner) wait(ctx context.Context, unfinished map[job.ID]int, results []health.TestResult) error {
	started := time.Now()
	noticed := false
	var p poller
	defer p.close()
	for len(unfinished) > 0 {
		interval := min(50*time.Millisecond+time.Since(started)/10, maxTestPollInterval)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(interval):
		}
		var reply api.TestStatusReply
		err := poll(ctx, &p, api.MethodTestStatus, &api.TestStatusRequest{Jobs: slices.Collect(maps.Keys(unfinished))}, &reply)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		for _, result := range reply.Results {
			results[unfinished[result.Job]] = result
			delete(unfinished, result.Job)
		}
		if !noticed && len(reply.Pending) > 0 && time.Since(started) > pendingNoticeDelay {
			noticed = true
			r.progress.printf("%s still pending; see muster why %d", english.Count(len(reply.Pending), "job"), reply.Pending[0])
		}
	}
	return nil
}

// cancel cancels the jobs whose results are no longer awaited.
func (r *testRunner) cancel(ids []job.ID) {
	if len(ids) == 0 {
		return
	}
	req := &api.CancelRequest{}
	for _, id := range ids {
		req.Jobs = append(req.Jobs, id.String())
	}
	if err := api.MethodCancel.Invoke(r.client, req, &api.CancelReply{}); err != nil {
		r.progress.printf("failed to cancel jobs %s: %v", strings.Join(req.Jobs, ","), err)
	}
}

func writeTestReports(c *cli.Context, reports []v1.NodeTest) error {
	if c.Bool("json") {
		return cmdline.PrintJSON(c, v1.NewList(reports))
	}
	_, err := io.WriteString(c.App.Writer, nodetest.Format(reports, table.Width(c.App.Writer)))
	return err
}

// testExitError returns nil if every node passed or was skipped, and otherwise an error that names
// the other nodes and sets the exit status.
func testExitError(reports []v1.NodeTest) error {
	var parts []string
	status := exitUntestedNodes
	for _, s := range []string{nodetest.Failed, nodetest.Slow, nodetest.Inconclusive, nodetest.Untested} {
		nodes := nodetest.NodesWith(reports, s)
		if nodes == "" {
			continue
		}
		parts = append(parts, fmt.Sprintf("%s: %s", s, nodes))
		if s == nodetest.Failed || s == nodetest.Slow {
			status = exitBadNodes
		}
	}
	if len(parts) == 0 {
		return nil
	}
	return &statusError{text: strings.Join(parts, "; "), status: status}
}

// statusError is an error that makes muster exit with a status other than 1.
type statusError struct {
	text   string
	status int
}

func (e *statusError) Error() string { return e.text }
