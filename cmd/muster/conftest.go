package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"

	"github.com/urfave/cli/v2"

	"muster/api"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/cmd/muster/sim"
	"muster/conf/settings"
	"muster/internal/luaproc"
	"muster/internal/textfile"
	"muster/job"
	"muster/slurm/submitfilter"
	"muster/state"
)

// localScriptTimeout is the time in seconds that a script gets outside a controller.
const localScriptTimeout = 3

func confTestCommand() *cli.Command {
	return &cli.Command{
		Name:      "test",
		Usage:     "run a job submit script against past jobs and report what it would have done",
		UsageText: "muster conf test [--since TIME] [--interpreter LUA] [--json] FILE",
		Description: "FILE is a job_submit.lua. It runs on this host, and sees the cluster's current partitions, accounts and jobs,\n" +
			"which only administrators may read. Jobs are used as recorded: with their defaults, after the policy in effect\n" +
			"at the time, and without their batch script or environment. The exit code is 1 if the script fails for any job.\n" +
			"See docs/admin/job-submit-policy.md.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "since", Value: "now-1days", Usage: "use jobs from `TIME` on, in sacct -S format"},
			&cli.StringFlag{Name: "interpreter", Usage: "run the script with the program `LUA`, instead of the newest Lua on this host"},
			cmdline.JSONFlag(),
		},
		Action: cmdline.WithArgs(1, 1, "a script file", testPolicy),
	}
}

func testPolicy(c *cli.Context) error {
	text, err := textfile.ReadFile(c.Args().First(), textfile.Limit)
	if err != nil {
		return err
	}
	script := settings.JobSubmitScript{Source: string(text), Interpreter: c.String("interpreter"), Timeout: localScriptTimeout}
	runner := submitfilter.NewRunner(submitfilter.Config{Log: slog.New(slog.NewTextHandler(c.App.ErrWriter, nil))})
	defer runner.Stop()
	if err := runner.Check(script, nil); err != nil {
		return fmt.Errorf("%s: %w", c.Args().First(), err)
	}
	snap, err := fetchSnapshot()
	if err != nil {
		return err
	}
	if err := runner.Check(script, snap); err != nil {
		return fmt.Errorf("%s: %w", c.Args().First(), err)
	}
	since, err := pastTime(c, "since")
	if err != nil {
		return err
	}
	list := new(api.JobList)
	if err := invoke(api.MethodAccounting, &api.AcctQuery{From: job.NewTime(since), Filter: api.JobQuery{Fields: api.JobRequest}}, list); err != nil {
		return err
	}
	trial := tryPolicy(c.Context, runner, script, snap, list.Jobs)
	if c.Bool("json") {
		err = cmdline.PrintJSON(c, trial)
	} else {
		err = writeTrial(c.App.Writer, trial)
	}
	if err == nil && trial.FailedCount > 0 {
		return errors.New("the script failed for some jobs; with on_failure = \"refuse\" they would have been rejected")
	}
	return err
}

// fetchSnapshot returns the state of the running cluster.
func fetchSnapshot() (*state.Snapshot, error) {
	data, err := sim.FetchState()
	if err != nil {
		return nil, err
	}
	m := state.New()
	if err := m.Restore(bytes.NewReader(data)); err != nil {
		return nil, fmt.Errorf("read the cluster's state: %w", err)
	}
	return m.Snapshot(), nil
}

// checkSubmitScript compiles the job submit script of a cluster file, if it has one and this host has Lua.
func checkSubmitScript(script settings.JobSubmitScript, warnings io.Writer) error {
	if script.Source == "" {
		return nil
	}
	if _, err := luaproc.Find(script.Interpreter); err != nil {
		_, err = fmt.Fprintf(warnings, "warning: the job submit script was not checked: %v\n", err)
		return err
	}
	return submitfilter.NewRunner(submitfilter.Config{Log: slog.New(slog.NewTextHandler(warnings, nil))}).Check(script, nil)
}

func writeTrial(out io.Writer, t *v1.PolicyTrial) error {
	w := &linePrinter{out: out}
	for _, e := range t.Affected {
		w.printf("%d  %s  %s: %s", e.JobID, e.User, e.Outcome, e.Detail)
	}
	w.printf("%d jobs: %d unchanged, %d changed, %d refused, %d failed", t.JobCount, t.UnchangedCount, t.ChangedCount, t.RefusedCount, t.FailedCount)
	return w.err
}

// tryPolicy runs a script against recorded jobs. Each array is evaluated once, using its first record.
func tryPolicy(ctx context.Context, runner *submitfilter.Runner, script settings.JobSubmitScript, snap *state.Snapshot, jobs []api.JobRecord) *v1.PolicyTrial {
	seen := map[job.ID]bool{}
	t := &v1.PolicyTrial{Affected: []v1.PolicyEffect{}}
	for i := range jobs {
		r := &jobs[i]
		id := r.ID
		if r.Array.JobID != 0 {
			id = r.Array.JobID
		}
		if seen[id] {
			continue
		}
		seen[id] = true
		owner := &job.Owner{UID: r.Owner.UID, GID: r.Owner.GID, User: r.Owner.User}
		record := func(outcome, detail string) {
			t.Affected = append(t.Affected, v1.PolicyEffect{JobID: uint32(id), User: owner.User, Outcome: outcome, Detail: detail})
		}
		v, err := runner.Submit(ctx, script, snap, owner, recordedJob(r))
		switch {
		case err != nil:
			t.FailedCount++
			record("failed", describeFailure(err))
		case v.Code != 0:
			t.RefusedCount++
			record("refused", strings.Join(append(v.Messages, v.Reason()), "; "))
		case len(v.Changes)+len(v.Ignored) > 0:
			t.ChangedCount++
			for _, name := range v.Ignored {
				v.Changes = append(v.Changes, name+" (ignored)")
			}
			record("changed", strings.Join(v.Changes, ", "))
		default:
			t.UnchangedCount++
		}
	}
	t.JobCount = len(seen)
	return t
}

// describeFailure includes the hint, which names the field that a script has given an invalid value.
func describeFailure(err error) string {
	if e, ok := errors.AsType[*api.Error](err); ok && e.Hint != "" {
		return e.Hint
	}
	return strings.Join(strings.Fields(err.Error()), " ") // one line for each job
}

// recordedJob reconstructs a submission from its accounting record, as far as possible.
func recordedJob(r *api.JobRecord) *submitfilter.Submission {
	s := &submitfilter.Submission{Offset: job.NoTask}
	s.Request = job.Request{Name: r.Name, Account: r.Account, QOS: r.QOS, Partitions: strings.Split(r.Partition, ",")}
	if r.Request != nil {
		s.Request = *r.Request
	}
	if !s.Request.Interactive {
		s.Script = []byte("#!/bin/sh\n")
	}
	return s
}
