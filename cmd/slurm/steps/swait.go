package steps

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// SwaitFlags is the grammar of swait(1).
func SwaitFlags() []opt.Flag {
	return []opt.Flag{
		{Name: "help", Short: 'h'}, {Name: "quiet", Short: 'Q'}, {Name: "timeout", Arg: opt.RequiredArg}, {Name: "usage"},
		{Name: "verbose", Short: 'v', Note: cli.Wordy}, {Name: "version", Short: 'V'},
	}
}

// The exit codes of swait.
const (
	swaitTimedOut = 1
	swaitFailed   = 2
)

// Swait waits until no step of a job runs, those of srun --async too: swait(1).
func Swait(in *cli.Invocation) int {
	given, rest, ok, code := in.Options(SwaitFlags(), swaitFailed)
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
			cli.PrintFlags(in, "swait [OPTIONS...] [JOB[_TASK]]", SwaitFlags())
			return 0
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
	if len(rest) > 1 {
		return fail("too many words: one job at most can be waited for")
	}
	name := cmp.Or(append(rest, in.Env("SLURM_JOB_SLUID"), in.Env("SLURM_JOB_ID"))...)
	if name == "" {
		return fail("no job is named, and SLURM_JOB_ID is not set")
	}
	client, err := in.Connect()
	if err != nil {
		return fail("%v", err)
	}
	defer client.Close()
	id, err := runningJob(client, name)
	if err != nil {
		return fail("%v", err)
	}
	return stepsOver(in, client, id, timeout)
}

// stepsOver waits until no step of a job runs, and at most for a time unless that is 0.
func stepsOver(in *cli.Invocation, client *api.Client, id job.ID, timeout time.Duration) int {
	done := make(chan error, 1)
	go func() { // ends with the command
		_, err := client.Ask(api.MethodWaitJob, &api.WaitRequest{Job: id, Steps: true}, &api.WaitReply{})
		done <- err
	}()
	var late <-chan time.Time
	if timeout > 0 {
		late = time.After(timeout)
	}
	select {
	case err := <-done:
		if err != nil {
			in.Errorf("%v", err)
			return swaitFailed
		}
		return 0
	case <-late:
		in.Errorf("timed out after %d seconds", timeout/time.Second)
		return swaitTimedOut
	}
}

// runningJob is the job, or the task of an array, that a name means. It must run.
func runningJob(client *api.Client, name string) (job.ID, error) {
	refs, err := slurm.ParseJobRefs(name)
	switch {
	case err != nil || refs[0].HasStep:
		return 0, fmt.Errorf("%s is no job id", name)
	case refs[0].HasHet:
		return 0, fmt.Errorf("%s: components of heterogeneous jobs have numbers of their own: name one of these", name)
	case len(refs) > 1:
		return 0, fmt.Errorf("%s: name one task of the array", name)
	}
	var list api.JobList
	if err := cli.Read(client, api.MethodJobs, &api.JobQuery{Jobs: refs, AnyState: true}, &list); err != nil {
		return 0, fmt.Errorf("cannot load JobId=%s: %w", name, err)
	}
	switch {
	case len(list.Jobs) == 0:
		return 0, fmt.Errorf("cannot load JobId=%s: Invalid job id specified", name)
	case len(list.Jobs) > 1:
		return 0, fmt.Errorf("JobId=%s has several parts: name one task, as %s_1", name, name)
	case list.Jobs[0].State == job.Pending:
		return 0, fmt.Errorf("JobId=%s has not begun", name)
	case !list.Jobs[0].State.Active():
		return 0, fmt.Errorf("JobId=%s is over", name)
	}
	return list.Jobs[0].ID, nil
}
