// Package submit implements sbatch and scrontab, the commands that submit batch jobs. Submission
// carries one job from the command line to the controller; srun and salloc reuse it to report
// errors and warnings.
package submit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/internal/stdio"
	"muster/job"
	"muster/slurm/opt"
	"muster/slurm/sbatch"
)

// Sbatch implements sbatch(1), which submits a batch job.
func Sbatch(in *cli.Invocation) int {
	s := &Submission{In: in, input: in.OptionInput(opt.Sbatch)}
	if err := in.WithSiteOptions(s.input, s.parseCommandLine); err != nil {
		return s.Fail(err)
	}
	switch clientOpts := &s.early.Client; {
	case clientOpts.Help:
		return cli.PrintJobHelp(in, opt.Sbatch, "[OPTIONS...] [script [args...]]", "Submit a batch script, read from a file or from standard input.")
	case clientOpts.Usage:
		cli.PrintUsage(in, "script [args...]", cli.JobFlags(opt.Sbatch))
		return 0
	case clientOpts.Version:
		return cli.PrintVersion(in)
	}
	if err := s.readScript(); err != nil {
		return s.Fail(err)
	}
	if err := in.WithSiteOptions(s.input, s.resolveComponents); err != nil {
		return s.Fail(err)
	}
	request, err := s.buildRequest()
	if err != nil {
		return s.Fail(err)
	}
	return s.submit(request)
}

// Submission holds the state of one job submission, from parsing the command line to printing the
// controller's response.
type Submission struct {
	In         *cli.Invocation
	input      *opt.Input
	cmdline    [][]opt.ParsedFlag // command-line options, per heterogeneous job component
	args       []string           // the script and its arguments
	early      *opt.Options       // options that sbatch needs before it reads the script
	script     []byte
	scriptName string         // script name, for messages
	jobs       []*opt.Options // final options, per component
	Warnings   []string
	printed    []string // controller messages that were already printed
	snapshots  sbatch.Snapshots
}

// parseCommandLine splits the arguments at ":" into heterogeneous job components and parses the
// options of each.
func (s *Submission) parseCommandLine() error {
	flags := s.input.Flags()
	rest := s.In.Args
	s.cmdline = nil
	s.early = opt.NewOptions(s.input)
	for {
		given, remaining, err := opt.Getopt(rest, flags, true)
		if err != nil {
			return err
		}
		s.cmdline = append(s.cmdline, given)
		if len(remaining) == 0 || remaining[0] != ":" {
			s.args = slices.Clone(remaining) // In.Args must stay as typed: it is recorded with the job
			break
		}
		rest = remaining[1:]
	}
	for _, given := range s.cmdline {
		scratch := opt.NewOptions(s.input) // report invalid values before looking for the script
		for _, g := range given {
			o := scratch
			switch g.Flag.Name {
			case "help", "usage", "version", "wrap", "quiet", "verbose", "ignore-pbs", "parsable":
				o = s.early
			}
			if err := o.Apply([]opt.ParsedFlag{g}, opt.FromCommandLine); err != nil {
				return err
			}
			if s.early.Client.Help || s.early.Client.Usage || s.early.Client.Version {
				return nil
			}
		}
	}
	if v, ok := s.In.Getenv("SBATCH_IGNORE_PBS"); ok && v != "0" {
		s.early.Client.IgnorePBS = true
	}
	if s.early.Client.Wrapped && len(s.args) > 0 {
		return &opt.Error{Text: "Script arguments not permitted with --wrap option", Code: 1}
	}
	return nil
}

// readScript reads the script from its file, from --wrap or from standard input.
func (s *Submission) readScript() (err error) {
	switch {
	case s.early.Client.Wrapped:
		s.scriptName = "wrap"
		s.script = []byte("#!/bin/sh\n# This script was created by sbatch --wrap.\n\n" + s.early.Client.Wrap + "\n")
		return nil
	case len(s.args) == 0:
		s.scriptName = "stdin"
		data, err := cli.ReadBounded(s.In.Stdin, "Script from STDIN")
		if err != nil {
			return err
		}
		s.script = data
	default:
		path := s.findScript(s.args[0])
		s.scriptName = filepath.Base(path)
		f, err := os.Open(path)
		if err != nil {
			return &opt.ScriptError{Lines: []string{"Unable to open file " + s.scriptNameForError(path)}, Code: 1}
		}
		defer f.Close()
		data, err := cli.ReadBounded(f, "Script "+s.args[0])
		if err != nil && !errors.Is(err, syscall.EISDIR) { // a directory counts as an empty script
			return err
		}
		s.script = data
		s.args[0] = s.scriptNameForRecord(s.args[0], path)
	}
	s.script, err = opt.CleanScript(s.script)
	return err
}

// scriptNameForError returns the name under which Slurm reports a script that cannot be opened:
// the resolved path if the search found a file, otherwise the name as typed.
func (s *Submission) scriptNameForError(path string) string {
	name := s.args[0]
	if _, err := os.Stat(path); err != nil || strings.HasPrefix(name, ".") {
		return name
	}
	return path
}

// scriptNameForRecord returns the script name to store in the job record. That is the full path,
// resolved against --chdir if the command line has it. The name stays as typed if it starts with a
// dot or does not exist in that directory.
func (s *Submission) scriptNameForRecord(name, path string) string {
	if strings.HasPrefix(name, ".") {
		return name
	}
	if filepath.IsAbs(name) || !strings.Contains(name, "/") && !isReadableFile(filepath.Join(s.In.Dir, name)) {
		return path
	}
	dir := s.In.Dir
	for _, g := range s.cmdline[0] {
		if g.Flag.Name == "chdir" {
			dir = g.Value
			if !filepath.IsAbs(dir) {
				dir = s.In.Dir + "/" + dir
			}
		}
	}
	if full := dir + "/" + name; isReadableFile(full) {
		return full
	}
	return name
}

// findScript returns the path of a script. A name without a slash is searched in the working
// directory and then in PATH.
func (s *Submission) findScript(name string) string {
	local := name
	if !filepath.IsAbs(name) {
		local = filepath.Join(s.In.Dir, name)
	}
	if strings.Contains(name, "/") || isReadableFile(local) {
		return local
	}
	path, _ := s.In.Getenv("PATH")
	for dir := range strings.SplitSeq(path, ":") {
		if p := filepath.Join(dir, name); dir != "" && isReadableFile(p) {
			return p
		}
	}
	return local
}

// isReadableFile reports whether path is a regular file that this user can read.
func isReadableFile(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular() && syscall.Access(path, 4) == nil
}

// resolveComponents computes the options of every heterogeneous job component.
func (s *Submission) resolveComponents() error {
	sources := sbatch.Sources{
		Input:       s.input,
		Script:      s.script,
		ScriptName:  s.scriptName,
		IsWrapped:   s.early.Client.Wrapped,
		IgnorePBS:   s.early.Client.IgnorePBS,
		Getenv:      s.In.Getenv,
		CommandLine: s.cmdline,
	}
	jobs, warnings, err := sources.Resolve()
	s.jobs = jobs
	s.Warnings = warnings
	return err
}

// FlushWarnings prints and clears the collected warnings. With quiet it prints only those that
// Slurm reports as errors.
func (s *Submission) FlushWarnings(quiet bool) {
	for _, w := range s.Warnings {
		if !quiet || strings.HasPrefix(w, "error: ") {
			fmt.Fprintf(s.In.Stderr, "%s: %s\n", s.In.Name, w)
		}
	}
	s.Warnings = nil
}

// Fail prints pending warnings and err as Slurm does, and returns the exit code.
func (s *Submission) Fail(err error) int {
	s.FlushWarnings(s.early != nil && s.early.Client.Quiet)
	code := s.printError(err)
	s.In.PrintHint(err)
	return code
}

// printError prints Slurm's text of err, and returns the exit code.
func (s *Submission) printError(err error) int {
	var usage *opt.UsageError
	var script *opt.ScriptError
	var option *opt.Error
	var help *opt.HelpError
	switch {
	case errors.As(err, &help):
		s.In.Stdout.WriteString(help.Text)
		if help.ListGRES {
			return s.In.ListGRES()
		}
		return 1
	case errors.As(err, &usage):
		fmt.Fprintf(s.In.Stderr, "%s: %s\nTry \"%s --help\" for more information\n", s.In.Name, usage.Text, s.In.Name)
		return 255
	case errors.As(err, &script):
		for _, line := range script.Lines {
			s.In.Errorf("%s", line)
		}
		return script.Code
	case errors.As(err, &option):
		if option.Preamble != "" {
			fmt.Fprintln(s.In.Stderr, option.Preamble)
		}
		if option.Details != "" {
			for line := range strings.SplitSeq(option.Details, "\n") {
				s.In.Errorf("%s", line)
			}
		}
		if option.Fatal {
			fmt.Fprintf(s.In.Stderr, "%s: fatal: %s\n", s.In.Name, option.Text)
		} else {
			s.In.Errorf("%s", option.Text)
		}
		return option.Code
	}
	s.In.Errorf("%v", err)
	return 1
}

// submit sends the request, prints the response and returns the exit code.
func (s *Submission) submit(request *api.SubmitRequest) int {
	in := s.In
	clientOpts := s.jobs[0].Client
	quiet := s.early.Client.Quiet || clientOpts.Quiet
	if err := s.AttachSnapshot(request, s.jobs, quiet); err != nil {
		return s.Fail(err)
	}
	s.FlushWarnings(quiet)
	if err := in.SwitchUserByName(clientOpts.User, clientOpts.Group); err != nil {
		return s.Fail(err)
	}
	for i := range request.Jobs {
		results := request.Jobs[i].Request.Staging.Out
		if err := checkDestinations(results); err != nil {
			return s.Fail(err)
		}
		markDirectories(results)
	}
	if id, err := strconv.ParseUint(in.Env(job.CheckpointJobVariable), 10, 32); err == nil {
		request.From = job.ID(id)
	}
	client, err := in.Connect() // not closed: leaving that to process exit is cheaper and prints the job ID sooner
	if err != nil {
		in.Errorf("Batch job submission failed: %v", err)
		return 1
	}
	var reply api.SubmitReply
	if err := api.MethodSubmit.Invoke(client, request, &reply); err != nil {
		return s.ReportRejection(err, request.TestOnly)
	}
	if !quiet {
		s.PrintMessages(&reply)
	}
	switch {
	case request.TestOnly && quiet:
		return 0
	case request.TestOnly && len(request.Jobs) > 1:
		return s.testComponents(client, request)
	case request.TestOnly:
		s.PrintTestResult(request, &reply)
		return 0
	}
	if len(reply.Jobs) == 0 {
		in.Errorf("Batch job submission failed: the controller returned no job ID")
		return 1
	}
	s.printJobID(&reply, quiet)
	s.CleanSnapshots()
	if clientOpts.Wait {
		in.Stdout.Flush()
		if request.Jobs[0].Request.Staging.HasFiles() && !quiet && stdio.IsTerminal(os.Stderr) {
			defer showStaging(client.Socket(), reply.Jobs[0], os.Stderr)()
		}
		client.Follow(reply.Submitted)
		return waitForJob(in, client, reply.Jobs[0])
	}
	return 0
}

// PrintMessages prints the controller's messages about a submission, except those already printed
// for an earlier response.
func (s *Submission) PrintMessages(reply *api.SubmitReply) {
	for _, m := range reply.Messages {
		if !slices.Contains(s.printed, m) {
			fmt.Fprintf(s.In.Stderr, "%s: %s\n", s.In.Name, m)
		}
	}
	s.printed = append(s.printed, reply.Messages...)
}

// PrintTestResult prints the expected start of a job for --test-only.
func (s *Submission) PrintTestResult(request *api.SubmitRequest, reply *api.SubmitReply) {
	t := reply.Test
	onCluster := ""
	if request.Jobs[0].Request.Cluster != "" {
		onCluster = "on cluster " + reply.Cluster + " "
	}
	fmt.Fprintf(s.In.Stderr, "%s: Job %d to start at %s %sa using %d processors on nodes %s in partition %s\n", s.In.Name, t.Job,
		t.Start.Std().In(s.In.Now().Location()).Format("2006-01-02T15:04:05"), onCluster, t.CPUs, t.Nodes, t.Partition)
}

// testComponents implements --test-only for a heterogeneous job. As in Slurm, it tests each
// component separately and prints the latest start time and the union of the nodes.
func (s *Submission) testComponents(client *api.Client, request *api.SubmitRequest) int {
	var combined api.TestResult
	var nodes []string
	for i := range request.Jobs {
		single := *request
		single.Jobs = request.Jobs[i : i+1]
		var reply api.SubmitReply
		if err := api.MethodSubmit.Invoke(client, &single, &reply); err != nil {
			return s.ReportRejection(err, true)
		}
		s.PrintMessages(&reply)
		t := &reply.Test
		names, err := hostlist.Expand(t.Nodes)
		if err != nil {
			return s.Fail(err)
		}
		nodes = append(nodes, names...)
		combined.Job = max(combined.Job, t.Job)
		combined.Start = max(combined.Start, t.Start)
		combined.CPUs += t.CPUs
	}
	hostlist.Sort(nodes)
	fmt.Fprintf(s.In.Stderr, "%s: Job %d to start at %s using %d processors on %s\n", s.In.Name, combined.Job,
		combined.Start.Std().In(s.In.Now().Location()).Format("2006-01-02T15:04:05"), combined.CPUs, hostlist.Compress(slices.Compact(nodes)))
	return 0
}

// printJobID prints the ID of the submitted job.
func (s *Submission) printJobID(reply *api.SubmitReply, quiet bool) {
	cluster := ""
	if s.jobs[0].Job.Cluster != "" {
		cluster = reply.Cluster
	}
	id := strconv.FormatUint(uint64(reply.Jobs[0]), 10) // avoids fmt, whose first use costs more than the rest of this function
	switch {
	case quiet:
	case s.jobs[0].Client.Parsable && cluster != "":
		s.In.Stdout.WriteString(id + ";" + cluster + "\n")
	case s.jobs[0].Client.Parsable:
		s.In.Stdout.WriteString(id + "\n")
	case cluster != "":
		s.In.Stdout.WriteString("Submitted batch job " + id + " on cluster " + cluster + "\n")
	default:
		s.In.Stdout.WriteString("Submitted batch job " + id + "\n")
	}
}

// ReportRejection prints why the controller rejected the job and returns the exit code. The last
// line of the error text is Slurm's message; earlier lines explain it.
func (s *Submission) ReportRejection(err error, testOnly bool) int {
	var e *api.Error
	if !errors.As(err, &e) {
		s.In.Errorf("Batch job submission failed: %v", err)
		return 1
	}
	lines := strings.Split(e.Text, "\n")
	last := len(lines) - 1
	for _, line := range lines[:last] {
		s.In.Errorf("%s", line)
	}
	switch {
	case testOnly:
		fmt.Fprintf(s.In.Stderr, "allocation failure: %s\n", lines[last])
	case e.IsFoundByClient():
		s.In.Errorf("%s", lines[last])
	default:
		s.In.Errorf("Batch job submission failed: %s", lines[last])
	}
	if e.Hint != "" {
		fmt.Fprintf(s.In.Stderr, "%s: %s\n", s.In.Name, e.Hint)
	}
	return s.In.ErrorExitCode()
}

// waitForJob waits until a job ends and returns the highest exit code of its array tasks, or 1 if
// one was killed by a signal.
func waitForJob(in *cli.Invocation, client *api.Client, id job.ID) int {
	var reply api.WaitReply
	if err := api.MethodWaitJob.Invoke(client, &api.WaitRequest{Job: id}, &reply); err != nil {
		in.Errorf("Currently unable to load job state information: %v", err)
		return 1
	}
	if !reply.Known {
		in.Errorf("Job %d no longer found and exit code not found", id)
		return 1 // the ledger has every job that has ended, so this one was lost
	}
	return jobExitCode(&reply)
}

// jobExitCode returns the exit code of a finished job, or 1 if a signal ended it.
func jobExitCode(reply *api.WaitReply) int {
	if reply.Exit == 0 && reply.Signal != 0 {
		return 1
	}
	return int(reply.Exit)
}
