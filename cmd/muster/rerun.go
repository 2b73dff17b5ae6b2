package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/urfave/cli/v2"

	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/cmd/muster/cmdline"
	"muster/internal/english"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

func rerunCommand() *cli.Command {
	return &cli.Command{
		Name:      "rerun",
		Usage:     "submit one of your jobs again, or the failed tasks of an array",
		UsageText: "muster rerun [--failed | --tasks INDEXES] [--script FILE] [--no-dependents] [--force] JOB [-- SBATCH_OPTION...]",
		Description: "Submits a new job with the stored script of JOB and its arguments, options, working directory,\n" +
			"environment, umask and resource limits. Options of sbatch after -- override the original's, as in\n" +
			"muster rerun 12 -- --mem=64G. JOB is a name, or the ID of a job, an array or a task such as 12_3.\n\n" +
			"If JOB has a snapshot, the new job runs the same code. To take a new one, add -- --snapshot.\n\n" +
			"If JOB did not succeed, the new job takes its place: your waiting jobs depend on it instead, and those\n" +
			"that were canceled because of JOB are submitted again. Dependencies that were fulfilled are dropped.\n\n" +
			"Tasks that run again keep the array's limit on running tasks, and SLURM_ARRAY_TASK_COUNT, _MIN, _MAX\n" +
			"and _STEP. Canceled tasks do not count as failed.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "failed", Usage: "run only the array's failed tasks"},
			&cli.StringFlag{Name: "tasks", Usage: "run only the array's tasks with these `INDEXES`, such as 3,7-9"},
			&cli.PathFlag{Name: "script", Usage: "run the script in `FILE` instead of the stored one"},
			&cli.BoolFlag{Name: "force", Usage: "submit it although JOB may still be running on a node that does not respond, it already has a rerun, or the new job cannot start"},
			&cli.BoolFlag{Name: "no-dependents", Usage: "leave the jobs that depend on JOB as they are"},
			&cli.BoolFlag{Name: "parsable", Usage: "print only the ID of the new job"},
			cmdline.JSONFlag(),
		},
		Action: withJSONError(cmdline.WithArgs(1, math.MaxInt, "a job's ID or name", rerunJob)),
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
	const maxSubmitLine = 4096
	rerun := &sbatch.Rerun{
		More: c.Args().Tail(), Failed: c.Bool("failed"), Tasks: c.String("tasks"), Force: c.Bool("force"), LeavesDependents: c.Bool("no-dependents"),
		UID: uint32(os.Getuid()), Now: time.Now(), Snapshots: &sbatch.Snapshots{Connect: api.Connect},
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
	original, err := fetchOriginal(id, true)
	if err != nil {
		return err
	}
	request, warnings, err := rerun.Request(original)
	if err != nil {
		return err
	}
	warnings = slices.Concat(warnings, rerun.Snapshots.Notes, rerun.Snapshots.Warnings)
	var reply api.SubmitReply
	if err := invoke(api.MethodSubmit, request, &reply); err != nil {
		// An earlier command may have been interrupted before it had resumed all jobs.
		if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Kind == api.ErrState && request.RefuseRepeated && original.Terms.RepeatedAs != 0 {
			resumed, resumeErr := resume(rerun, original, request, original.Terms.RepeatedAs)
			printResumed(c.App.ErrWriter, resumed)
			err = errors.Join(err, resumeErr)
		}
		return err
	}
	if c.Bool("json") && request.TestOnly {
		return cmdline.PrintJSON(c, convert.JobEstimate(&reply, warnings))
	}
	out := &linePrinter{out: c.App.Writer}
	if !c.Bool("json") {
		for _, warning := range append(warnings, reply.Messages...) {
			fmt.Fprintln(c.App.ErrWriter, "muster:", english.Printable(warning))
		}
	}
	switch {
	case request.TestOnly:
		out.printf("The job would start at %s on %s", reply.Test.Start.Std().Local().Format(time.DateTime), reply.Test.Nodes)
		return out.err
	case c.Bool("parsable"):
		out.printf("%d", reply.Jobs[0])
	case !c.Bool("json"):
		out.printf("Submitted batch job %d", reply.Jobs[0])
	}
	submitted := convert.SubmittedJob(&reply, warnings)
	submitted.Resumed, err = resume(rerun, original, request, reply.Jobs[0])
	if err != nil {
		err = &statusError{fmt.Sprintf("job %d was submitted, but not all jobs behind job %s were resumed: %v", reply.Jobs[0], original.Job, err), 1}
	}
	if c.Bool("json") {
		return cmp.Or(cmdline.PrintJSON(c, submitted), err)
	}
	printResumed(c.App.ErrWriter, submitted.Resumed)
	return cmp.Or(out.err, err)
}

// fetchOriginal returns how a job was submitted.
func fetchOriginal(id string, forRerun bool) (*api.Original, error) {
	ref, err := slurm.ParseOneJobRef(id)
	if err != nil {
		return nil, err
	}
	var original api.Original
	err = invoke(api.MethodOriginal, &api.OriginalRequest{Job: ref, ForRerun: forRerun}, &original)
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Errno == api.CodeNoSuchJob {
		refusal.Text = fmt.Sprintf("job %s was not found; sacct lists your jobs", id)
	}
	return &original, err
}

func resume(rerun *sbatch.Rerun, original *api.Original, request *api.SubmitRequest, id job.ID) ([]v1.ResumedJob, error) {
	client, err := api.Connect()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	client.KeepWaiting() // half a pipeline is worse than a wait for the next leader
	cluster := sbatch.Cluster{
		Plan: caller(client, api.MethodPlanResume), Original: caller(client, api.MethodOriginal),
		Submit: caller(client, api.MethodSubmit), Update: caller(client, api.MethodUpdateJob),
	}
	var done, total atomic.Int64
	cluster.Progress = func(jobs, of int) {
		done.Store(int64(jobs))
		total.Store(int64(of))
	}
	defer client.ShowProgress(func() string {
		if total.Load() == 0 {
			return "finding the jobs behind the original"
		}
		return fmt.Sprintf("resuming the jobs behind the original: %d of %d done", done.Load(), total.Load())
	})()
	return rerun.Resume(cluster, original, request, id)
}

func caller[Request, Reply wire.Message](client *api.Client, m api.Method[Request, Reply]) func(Request, Reply) error {
	return func(request Request, reply Reply) error { return m.Invoke(client, request, reply) }
}

// printResumed says what has become of the jobs behind the original. It belongs on standard error, because scripts
// take the new job's ID from the end of the output.
func printResumed(w io.Writer, resumed []v1.ResumedJob) {
	const maxListed = 20
	listed := 0
	for _, j := range resumed {
		if j.Problem == "" {
			if listed++; listed > maxListed {
				continue
			}
		}
		id, dependency := english.Clip(j.ID, 80), english.Clip(j.Dependency, 80)
		switch {
		case j.Action == v1.ResumeLeft:
			fmt.Fprintf(w, "Job %s was not resumed: %s\n", id, english.Printable(j.Problem))
		case j.Action == v1.ResumeResubmitted:
			fmt.Fprintf(w, "Job %s had been canceled, and is submitted again as job %s\n", id, j.NewID)
		case j.Problem != "":
			fmt.Fprintf(w, "Job %s now waits for %s, but still cannot start, because %s\n", id, dependency, j.Problem)
		default:
			fmt.Fprintf(w, "Job %s now waits for %s\n", id, dependency)
		}
	}
	if listed > maxListed {
		fmt.Fprintf(w, "Resumed %s as well; --json lists all\n", english.Count(listed-maxListed, "other job"))
	}
}
