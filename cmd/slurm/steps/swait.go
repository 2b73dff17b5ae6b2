package steps

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// SwaitFlags returns the options of swait(1).
func SwaitFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "help", Short: 'h', Help: cli.HelpHelp},
		{Name: "quiet", Short: 'Q', Help: "print only errors; cannot be combined with --verbose"},
		{Name: "timeout", Arg: opt.RequiredArg, ArgName: "SECONDS", Help: "exit with code 1 after this time (default: wait indefinitely)"},
		{Name: "usage", Help: cli.HelpUsage},
		{Name: "verbose", Short: 'v', Note: cli.NoteNoVerbose},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
	}
}

// Exit codes of swait.
const (
	swaitTimedOut = 1
	swaitFailed   = 2
)

// Swait implements swait(1), which waits until a job has no running steps, and none that srun
// --async has queued.
func Swait(in *cli.Invocation) int {
	given, rest, ok, code := in.ParseOptions(SwaitFlags(), swaitFailed)
	if !ok {
		return code
	}
	fail := func(format string, args ...any) int {
		in.Errorf(format, args...)
		return swaitFailed
	}
	var timeout time.Duration
	for _, g := range given {
		switch g.Flag.Name {
		case "help", "usage":
			return cli.PrintHelpOrUsage(in, g.Flag.Name, cli.Help{
				Usage:   "[OPTIONS...] [JOB[_TASK]]",
				Summary: "Wait until all steps of a job, by default the current one, have finished.",
				Flags:   SwaitFlags(),
			})
		case "version":
			return cli.PrintVersion(in)
		case "timeout":
			seconds, err := strconv.ParseUint(g.Value, 10, 31)
			if err != nil {
				return fail("--timeout: invalid value '%s' (a number of seconds is needed)", g.Value)
			}
			timeout = time.Duration(seconds) * time.Second
		}
	}
	if hasFlag(given, "quiet") && hasFlag(given, "verbose") {
		return fail("--verbose (-v) and --quiet (-Q) are mutually exclusive")
	}
	if len(rest) > 1 {
		return fail("too many arguments: give at most one job")
	}
	name := cmp.Or(append(rest, in.Env("SLURM_JOB_SLUID"), in.Env("SLURM_JOB_ID"))...)
	if name == "" {
		return fail("no job given, and SLURM_JOB_ID is not set")
	}
	client, err := in.Connect()
	if err != nil {
		return fail("%v", err)
	}
	defer client.Close()
	client.KeepWaiting()
	if timeout > 0 {
		client.SetTimeout(timeout)
	}
	id, err := lookupRunningJob(client, name)
	if err != nil {
		return fail("%v", err)
	}
	return waitForSteps(in, client, id, timeout)
}

// waitForSteps waits until the job has no running steps and returns the exit code. A timeout of 0
// means no limit.
func waitForSteps(in *cli.Invocation, client *api.Client, id job.ID, timeout time.Duration) int {
	done := make(chan error, 1)
	go func() { // on timeout, this ends when the process exits
		err := api.MethodWaitJob.Invoke(client, &api.WaitRequest{Job: id, Steps: true}, &api.WaitReply{})
		done <- err
	}()
	var expired <-chan time.Time
	if timeout > 0 {
		expired = time.After(timeout)
	}
	select {
	case err := <-done:
		if err != nil {
			in.Errorf("%v", err)
			return swaitFailed
		}
		return 0
	case <-expired:
		in.Errorf("timed out after %d seconds", timeout/time.Second)
		return swaitTimedOut
	}
}

// lookupRunningJob returns the ID of the job or array task that name refers to, and fails if it is
// not running.
func lookupRunningJob(client *api.Client, name string) (job.ID, error) {
	refs, err := slurm.ParseJobRefs(name)
	switch {
	case err != nil || refs[0].HasStep:
		return 0, fmt.Errorf("%s is not a job ID", name)
	case refs[0].HasHet:
		return 0, fmt.Errorf("%s: give the heterogeneous job component's own job ID", name)
	case len(refs) > 1:
		return 0, fmt.Errorf("%s: give a single array task", name)
	}
	var list api.JobList
	if err := api.MethodJobs.Invoke(client, &api.JobQuery{Jobs: refs, AnyState: true}, &list); err != nil {
		return 0, fmt.Errorf("cannot load JobId=%s: %w", name, err)
	}
	switch {
	case len(list.Jobs) == 0:
		return 0, fmt.Errorf("cannot load JobId=%s: Invalid job id specified", name)
	case len(list.Jobs) > 1:
		return 0, fmt.Errorf("JobId=%s matches several jobs: give a single task, such as %s_1", name, name)
	case list.Jobs[0].State == job.Pending:
		return 0, fmt.Errorf("JobId=%s has not started", name)
	case !list.Jobs[0].State.IsActive():
		return 0, fmt.Errorf("JobId=%s has already ended", name)
	}
	return list.Jobs[0].ID, nil
}
