package control

import (
	"errors"
	"fmt"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/sharedpath"
	"muster/internal/strerror"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
)

// jobAction returns the implementation of a subcommand that acts on a list of jobs, such as hold,
// release, requeue or suspend.
func jobAction(name string) func(*cli.Invocation, *ScontrolOptions, []string) int {
	return func(in *cli.Invocation, o *ScontrolOptions, args []string) int {
		request := &api.ControlRequest{Verb: name}
		for _, w := range args {
			if state, ok := slurm.CutPrefixFold(w, "state="); ok && name == "requeuehold" {
				if !strings.EqualFold(state, "SpecialExit") {
					fmt.Fprintf(in.Stderr, "invalid state: %s, use State=SpecialExit\n", state)
					return 1
				}
				request.Special = true
				continue
			}
			if strings.HasPrefix(name, "requeue") && strings.EqualFold(w, "incomplete") {
				request.Incomplete = true
				continue
			}
			if ids, ok := parseJobNameSelector(name, w); ok {
				request.Jobs = append(request.Jobs, ids)
				continue
			}
			ids, ok := parseJobList(w)
			if !ok {
				code := reportInvalidJobs(in, o, []string{w})
				if isHoldOrRelease(name) && !o.quiet {
					fmt.Fprintf(in.Stderr, "slurm_suspend error:%s\n", api.CodeNoSuchJob.Text())
				}
				return code
			}
			request.Jobs = append(request.Jobs, ids...)
		}
		partSize := api.JobsInPart
		if name == "top" { // it orders its jobs among each other
			partSize = len(request.Jobs)
		}
		send := func(client *api.Client, jobs []string, reply *api.ChangeReply) error {
			part := *request
			part.Jobs = jobs
			return api.MethodControlJob.Invoke(client, &part, reply)
		}
		return changeJobs(in, request.Jobs, partSize, send, func(reply *api.ChangeReply) int {
			code := reportFailures(in, o, reply)
			if code != 0 && isHoldOrRelease(name) && !o.quiet {
				if last := reply.Failures[len(reply.Failures)-1]; !last.PerTask {
					fmt.Fprintf(in.Stderr, "slurm_suspend error:%s\n", last.Text)
				}
			}
			return code
		})
	}
}

// isHoldOrRelease reports whether verb holds or releases jobs.
func isHoldOrRelease(verb string) bool { return verb == "hold" || verb == "uhold" || verb == "release" }

// parseJobNameSelector parses name=NAME or jobname=NAME, which hold and release accept in place of
// a job ID.
func parseJobNameSelector(verb, word string) (string, bool) {
	for _, prefix := range []string{"name=", "jobname="} {
		if name, ok := slurm.CutPrefixFold(word, prefix); ok && isHoldOrRelease(verb) {
			return "name=" + name, true
		}
	}
	return "", false
}

// parseJobList parses an argument that names jobs, such as "12,13_[1-3]" or "jobid=12".
func parseJobList(word string) ([]string, bool) {
	for _, prefix := range []string{"jobid=", "job="} {
		if rest, ok := slurm.CutPrefixFold(word, prefix); ok {
			word = rest
		}
	}
	if word == "" {
		return nil, false
	}
	return splitJobIDs(word)
}

// resolveJobID returns the ID of the job with the given SLUID, or 0 if there is none. If sluid is 0,
// it returns id.
func resolveJobID(in *cli.Invocation, id job.ID, sluid uint64) (job.ID, error) {
	if sluid == 0 {
		return id, nil
	}
	var list api.JobList
	err := cli.Fetch(in, api.MethodJobs, &api.JobQuery{Jobs: []api.JobRef{{SLUID: sluid}}, AnyState: true}, &list)
	if api.CodeOf(err) == api.CodeNoSuchJob {
		return 0, nil
	}
	if err != nil || len(list.Jobs) == 0 {
		return 0, err
	}
	return list.Jobs[0].ID, nil
}

// reportInvalidJobs prints Slurm's error for each invalid job ID and returns exit code 1.
func reportInvalidJobs(in *cli.Invocation, o *ScontrolOptions, names []string) int {
	if !o.quiet {
		for _, n := range names {
			fmt.Fprintf(in.Stderr, "%s for job %s\n", api.CodeNoSuchJob.Text(), n)
		}
	}
	return 1
}

// sendChange sends an RPC that changes state and returns the exit code. It prints an error if the
// RPC fails as a whole; failures of single targets are in reply.
func sendChange[Request, Reply wire.Message](in *cli.Invocation, m api.Method[Request, Reply], request Request, reply Reply) int {
	return sendChangeWithPrefix(in, "", m, request, reply)
}

// sendChangeWithPrefix is like sendChange but prints prefix before an error from the controller.
func sendChangeWithPrefix[Request, Reply wire.Message](in *cli.Invocation, prefix string, m api.Method[Request, Reply], request Request, reply Reply) int {
	client, err := in.Connect()
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	defer client.Close()
	if err := m.Invoke(client, request, reply); err != nil {
		return reportChangeError(in, prefix, err)
	}
	return 0
}

// reportChangeError prints the error of a whole RPC, with prefix if it is the controller's, and returns exit code 1.
func reportChangeError(in *cli.Invocation, prefix string, err error) int {
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		in.Errorf("%v", err)
		return 1
	}
	fmt.Fprint(in.Stdout, e.Output)
	fmt.Fprintln(in.Stderr, prefix+e.Text)
	if e.Hint != "" {
		fmt.Fprintf(in.Stderr, "scontrol: %s\n", e.Hint)
	}
	return 1
}

// reportFailures prints the controller's output and the targets that were not changed. It returns
// exit code 1 if there are any.
func reportFailures(in *cli.Invocation, o *ScontrolOptions, reply *api.ChangeReply) int {
	for _, m := range reply.Messages {
		fmt.Fprintf(in.Stderr, "%s: %s\n", in.Name, m)
	}
	if reply.Output != "" {
		fmt.Fprintln(in.Stdout, reply.Output)
	}
	if len(reply.Failures) == 0 {
		return 0
	}
	if !o.quiet {
		for _, f := range reply.Failures {
			switch {
			case f.UsageError:
				in.Errorf("%s", f.Text)
			case f.PerTask:
				fmt.Fprintf(in.Stderr, "%s: %s\n", f.Target, f.Text)
			case f.Target == "":
				fmt.Fprintln(in.Stderr, f.Text)
			default:
				fmt.Fprintf(in.Stderr, "%s for job %s\n", f.Text, f.Target)
			}
		}
	}
	return 1
}

// scontrolWaitJob waits until a job is running, so that its nodes can be used. It fails if the job
// has already ended by then.
func scontrolWaitJob(in *cli.Invocation, _ *ScontrolOptions, args []string) int {
	ids, ok := parseJobList(args[0])
	if !ok || len(ids) != 1 {
		fmt.Fprintf(in.Stderr, "Invalid job_id %s", args[0]) // no newline, as in Slurm
		return 1
	}
	name, err := slurm.ParseJobSpec(ids[0])
	if err == nil {
		name.ID, err = resolveJobID(in, name.ID, name.SLUID)
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	client, err := in.Connect()
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	defer client.Close()
	client.KeepWaiting()
	// A call that is answered at once lets the client notice a restore during the wait.
	err = api.MethodJobs.Invoke(client, &api.JobQuery{Jobs: []api.JobRef{{ID: name.ID}}, AnyState: true}, &api.JobList{})
	var found api.WaitReply
	if err == nil || api.CodeOf(err) == api.CodeNoSuchJob {
		err = api.MethodWaitJob.Invoke(client, &api.WaitRequest{Job: name.ID, Start: true}, &found)
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	if !found.Known {
		fmt.Fprintf(in.Stderr, "scontrol: Problem running job %s\n", format.JobName(name.ID, name.SLUID))
		return 1
	}
	if found.State != job.Running {
		fmt.Fprintf(in.Stderr, "scontrol: Job %d no longer running\n", name.ID)
		return 1
	}
	fmt.Fprintf(in.Stderr, "scontrol: Nodes are ready for job %d\n", name.ID)
	return 0
}

// scontrolWrite implements "scontrol write batch_script ID [FILE]", which saves a job's script as
// it was submitted.
func scontrolWrite(in *cli.Invocation, o *ScontrolOptions, args []string) int {
	if !abbreviates(args[0], "batch_script", 1) {
		fmt.Fprintf(in.Stderr, "invalid write argument:%s\n", args[0])
		return 1
	}
	if len(args) < 2 {
		fmt.Fprintln(in.Stderr, "too few arguments for keyword:write")
		return 1
	}
	refs, err := slurm.ParseJobRefs(args[1])
	if err != nil || len(refs) == 0 {
		return reportInvalidJobs(in, o, args[1:2])
	}
	var reply api.ScriptReply
	client, err := in.Connect()
	if err != nil {
		return in.ReportRPCError("slurm_job_batch_script", err)
	}
	defer client.Close()
	if err := api.MethodScript.Invoke(client, &api.ScriptRequest{Job: refs[0]}, &reply); err != nil {
		fmt.Fprintf(in.Stderr, "job script retrieval failed: %s\n", cli.ErrorText(err))
		return 0 // as in Slurm
	}
	file := fmt.Sprintf("slurm-%s.sh", args[1])
	if len(args) > 2 {
		file = args[2]
	}
	if file == "-" {
		in.Stdout.Write(reply.Data) // a write error is reported when main flushes
		if len(reply.Data) > 0 && reply.Data[len(reply.Data)-1] != '\n' {
			fmt.Fprintln(in.Stdout)
		}
		return 0
	}
	if err := sharedpath.WriteFile(file, reply.Data, 0o666); err != nil {
		fmt.Fprintf(in.Stderr, "failed to open file `%s`: %s\n", file, strerror.Text(err))
		return 1
	}
	fmt.Fprintf(in.Stdout, "batch script for job %s written to %s\n", args[1], file)
	return 0
}

// abbreviates reports whether word is a case-insensitive prefix of name with at least minLen
// bytes.
func abbreviates(word, name string, minLen int) bool {
	return len(word) >= minLen && len(word) <= len(name) && strings.EqualFold(word, name[:len(word)])
}
