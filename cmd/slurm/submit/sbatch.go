// Package submit takes jobs from users to the cluster: sbatch and scrontab.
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
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/job"
)

// Sbatch submits a batch job: sbatch(1).
func Sbatch(in *cli.Invocation) int {
	s := &Submission{In: in, input: &opt.Input{
		Program: opt.Sbatch, Now: in.Now(), Dir: in.Dir, UID: in.UID, ReadFile: os.ReadFile,
	}}
	if err := in.WithSite(s.input, s.readCommandLine); err != nil {
		return s.Fail(err)
	}
	switch act := &s.first.Client; {
	case act.Help:
		return cli.PrintOptions(in, opt.Sbatch)
	case act.Usage:
		cli.PrintUsage(in, "script [args...]", cli.JobFlags(opt.Sbatch))
		return 0
	case act.Version:
		return cli.PrintVersion(in)
	}
	if err := s.readScript(); err != nil {
		return s.Fail(err)
	}
	if err := in.WithSite(s.input, s.readComponents); err != nil {
		return s.Fail(err)
	}
	request, err := s.request()
	if err != nil {
		return s.Fail(err)
	}
	return s.submit(request)
}

// Submission is one call of sbatch on its way to the controller.
type Submission struct {
	In       *cli.Invocation
	input    *opt.Input
	cli      [][]opt.Given // by component
	args     []string      // script and its arguments
	first    *opt.Options  // environment and command line alone: what sbatch itself acts on
	script   []byte
	name     string // of the script, for messages
	jobs     []*opt.Options
	Warnings []string
	noted    []string // see Notes
}

// readCommandLine splits the words at ":" into components and reads the options
// of each.
func (s *Submission) readCommandLine() error {
	flags := s.input.Flags()
	rest := s.In.Args
	s.cli = nil
	s.first = opt.NewOptions(s.input)
	for {
		given, left, err := opt.Getopt(rest, flags, true)
		if err != nil {
			return err
		}
		s.cli = append(s.cli, given)
		if len(left) == 0 || left[0] != ":" {
			s.args = slices.Clone(left) // the command line itself is recorded as it was typed
			break
		}
		rest = left[1:]
	}
	for _, given := range s.cli {
		try := opt.NewOptions(s.input) // a bad value is said before the script is looked for
		for _, g := range given {
			o := try
			switch g.Flag.Name {
			case "help", "usage", "version", "wrap", "quiet", "verbose", "ignore-pbs", "parsable":
				o = s.first
			}
			if err := o.Apply([]opt.Given{g}, opt.FromCommandLine); err != nil {
				return err
			}
			if s.first.Client.Help || s.first.Client.Usage || s.first.Client.Version {
				return nil
			}
		}
	}
	if v, ok := s.In.Getenv("SBATCH_IGNORE_PBS"); ok && v != "0" {
		s.first.Client.IgnorePBS = true
	}
	if s.first.Client.Wrapped && len(s.args) > 0 {
		return &opt.OptionError{Text: "Script arguments not permitted with --wrap option", Code: 1}
	}
	return nil
}

// readScript reads the script from its file, from --wrap or from stdin.
func (s *Submission) readScript() error {
	switch {
	case s.first.Client.Wrapped:
		s.name = "wrap"
		s.script = []byte("#!/bin/sh\n# This script was created by sbatch --wrap.\n\n" + s.first.Client.Wrap + "\n")
		return nil
	case len(s.args) == 0:
		s.name = "stdin"
		data, err := cli.ReadBounded(s.In.Stdin, "Script from STDIN")
		if err != nil {
			return err
		}
		s.script = data
	default:
		path := s.findScript(s.args[0])
		s.name = filepath.Base(path)
		f, err := os.Open(path)
		if err != nil {
			return &opt.ScriptError{Lines: []string{"Unable to open file " + s.openedName(path)}, Code: 1}
		}
		defer f.Close()
		data, err := cli.ReadBounded(f, "Script "+s.args[0])
		if err != nil && !errors.Is(err, syscall.EISDIR) { // a directory is an empty script
			return err
		}
		s.script = data
		s.args[0] = s.recordedName(s.args[0], path)
	}
	return opt.CheckScript(s.script)
}

// openedName is the name of a script that can't be opened, as Slurm says it: where it
// was found, if it was looked for.
func (s *Submission) openedName(path string) string {
	name := s.args[0]
	if _, err := os.Stat(path); err != nil || strings.HasPrefix(name, ".") {
		return name
	}
	return path
}

// recordedName is the name of the script that the job's record shows: with its
// directory, which is that of --chdir if the command line has one, as typed if
// it is not there or begins with a dot.
func (s *Submission) recordedName(name, path string) string {
	if strings.HasPrefix(name, ".") {
		return name
	}
	if filepath.IsAbs(name) || !strings.Contains(name, "/") && !readable(filepath.Join(s.In.Dir, name)) {
		return path
	}
	dir := s.In.Dir
	for _, g := range s.cli[0] {
		if g.Flag.Name == "chdir" {
			dir = g.Value
			if !filepath.IsAbs(dir) {
				dir = s.In.Dir + "/" + dir
			}
		}
	}
	if full := dir + "/" + name; readable(full) {
		return full
	}
	return name
}

// findScript looks for a script named without a slash in the working directory,
// then in PATH.
func (s *Submission) findScript(name string) string {
	local := name
	if !filepath.IsAbs(name) {
		local = filepath.Join(s.In.Dir, name)
	}
	if strings.Contains(name, "/") || readable(local) {
		return local
	}
	path, _ := s.In.Getenv("PATH")
	for dir := range strings.SplitSeq(path, ":") {
		if p := filepath.Join(dir, name); dir != "" && readable(p) {
			return p
		}
	}
	return local
}

// readable tells whether a plain file can be read by this user.
func readable(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.Mode().IsRegular() && syscall.Access(path, 4) == nil
}

// readComponents sets the options of every component: directives, then
// environment, then command line. Options that are not reset for each component
// are taken over by the later ones.
func (s *Submission) readComponents() error {
	directives := &opt.Directives{Components: [][]opt.Given{nil}}
	if !s.first.Client.Wrapped {
		d, err := opt.ReadDirectives(s.script, s.name, s.first.Client.IgnorePBS, s.input.Site...)
		if err != nil {
			return err
		}
		directives = d
	}
	s.Warnings = append(s.Warnings, directives.Warnings...)
	for i := range max(len(directives.Components), len(s.cli)) {
		o := opt.NewOptions(s.input)
		err := s.component(o, directives.Components, i)
		s.Warnings = append(s.Warnings, o.Warnings...)
		if err != nil {
			return err
		}
		s.jobs = append(s.jobs, o)
	}
	return nil
}

// component sets and checks the options of component n.
func (s *Submission) component(o *opt.Options, directives [][]opt.Given, n int) error {
	if len(s.cli) > 1 { // Slurm reads the command line twice: what is not of one component alone begins with its last value
		if err := s.applyAll(o, s.cli, len(s.cli), opt.FromCommandLine); err != nil {
			return err
		}
	}
	if err := s.applyAll(o, directives, n, opt.FromDirective); err != nil {
		return err
	}
	if err := o.ApplyEnvironment(s.In.Getenv); err != nil {
		return err
	}
	// The options of the last component on the command line are those of all further ones that the script has.
	n = min(n, len(s.cli)-1)
	if n >= 0 {
		if err := o.Apply(s.cli[n], opt.FromCommandLine); err != nil {
			return err
		}
	}
	return o.Finish()
}

// applyAll sets the options of component n after what it takes over.
func (s *Submission) applyAll(o *opt.Options, components [][]opt.Given, n int, from opt.Source) error {
	for i, given := range components {
		if i > n {
			break
		}
		if i < n {
			given = opt.Sticky(given)
		}
		if err := o.Apply(given, from); err != nil {
			return err
		}
	}
	return nil
}

// Warn prints what was noticed on the way, with quiet only what Slurm calls an
// error.
func (s *Submission) Warn(quiet bool) {
	for _, w := range s.Warnings {
		if !quiet || strings.HasPrefix(w, "error: ") {
			fmt.Fprintf(s.In.Stderr, "%s: %s\n", s.In.Name, w)
		}
	}
	s.Warnings = nil
}

// Fail prints an error as Slurm does and returns its exit code.
func (s *Submission) Fail(err error) int {
	s.Warn(s.first != nil && s.first.Client.Quiet)
	var usage *opt.UsageError
	var script *opt.ScriptError
	var option *opt.OptionError
	var help *opt.HelpError
	switch {
	case errors.As(err, &help):
		s.In.Stdout.WriteString(help.Text)
		if help.Kinds {
			return s.In.ListGres()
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
		if option.Before != "" {
			fmt.Fprintln(s.In.Stderr, option.Before)
		}
		if option.Explain != "" {
			for line := range strings.SplitSeq(option.Explain, "\n") {
				s.In.Errorf("%s", line)
			}
		}
		if option.Fatal {
			fmt.Fprintf(s.In.Stderr, "%s: fatal: %s\n", s.In.Name, option.Text)
		} else {
			s.In.Errorf("%s", option.Text)
		}
		if option.Hint != "" {
			fmt.Fprintf(s.In.Stderr, "%s: %s\n", s.In.Name, option.Hint)
		}
		return option.Code
	}
	s.In.Errorf("%v", err)
	return 1
}

// submit sends the request and prints the answer.
func (s *Submission) submit(request *api.SubmitRequest) int {
	in := s.In
	act := s.jobs[0].Client
	quiet := s.first.Client.Quiet || act.Quiet
	s.Warn(quiet)
	if err := in.BecomeAsked(act.User, act.Group); err != nil {
		return s.Fail(err)
	}
	client, err := in.Connect() // the end of this process closes it: that is cheaper, and the id is printed sooner
	if err != nil {
		in.Errorf("Batch job submission failed: %v", err)
		return 1
	}
	var reply api.SubmitReply
	if _, err := client.Ask(api.MethodSubmit, request, &reply); err != nil {
		return s.Refused(err, request.TestOnly)
	}
	if !quiet {
		s.Notes(&reply)
	}
	switch {
	case request.TestOnly && quiet:
		return 0
	case request.TestOnly && len(request.Jobs) > 1:
		return s.componentsCouldStart(client, request)
	case request.TestOnly:
		s.CouldStart(request, &reply)
		return 0
	}
	if len(reply.Jobs) == 0 {
		in.Errorf("Batch job submission failed: the controller gave no job id")
		return 1
	}
	s.report(&reply, quiet)
	if act.Wait {
		in.Stdout.Flush()
		return waitForJob(in, client, reply.Jobs[0])
	}
	return 0
}

// Notes prints what the controller has to say of a submission, unless an earlier reply has said it.
func (s *Submission) Notes(reply *api.SubmitReply) {
	for _, m := range reply.Messages {
		if !slices.Contains(s.noted, m) {
			fmt.Fprintf(s.In.Stderr, "%s: %s\n", s.In.Name, m)
		}
	}
	s.noted = append(s.noted, reply.Messages...)
}

// CouldStart prints the answer to --test-only.
func (s *Submission) CouldStart(request *api.SubmitRequest, reply *api.SubmitReply) {
	t := reply.Test
	where := ""
	if request.Jobs[0].Request.Cluster != "" {
		where = "on cluster " + reply.Cluster + " "
	}
	fmt.Fprintf(s.In.Stderr, "%s: Job %d to start at %s %sa using %d processors on nodes %s in partition %s\n", s.In.Name, t.Job,
		t.Start.Std().In(s.In.Now().Location()).Format("2006-01-02T15:04:05"), where, t.CPUs, t.Nodes, t.Partition)
}

// componentsCouldStart prints the answer to --test-only for a heterogeneous job: when the last
// component could start, and where all of them could, each by itself, as in Slurm.
func (s *Submission) componentsCouldStart(client *api.Client, request *api.SubmitRequest) int {
	var all api.TestResult
	var nodes []string
	for i := range request.Jobs {
		one := *request
		one.Jobs = request.Jobs[i : i+1]
		var reply api.SubmitReply
		if _, err := client.Ask(api.MethodSubmit, &one, &reply); err != nil {
			return s.Refused(err, true)
		}
		s.Notes(&reply)
		t := &reply.Test
		names, err := hostlist.Expand(t.Nodes)
		if err != nil {
			return s.Fail(err)
		}
		nodes = append(nodes, names...)
		all.Job = max(all.Job, t.Job)
		all.Start = max(all.Start, t.Start)
		all.CPUs = all.CPUs + t.CPUs
	}
	hostlist.Sort(nodes)
	fmt.Fprintf(s.In.Stderr, "%s: Job %d to start at %s using %d processors on %s\n", s.In.Name, all.Job,
		all.Start.Std().In(s.In.Now().Location()).Format("2006-01-02T15:04:05"), all.CPUs, hostlist.Compress(slices.Compact(nodes)))
	return 0
}

// report prints the id of the new job.
func (s *Submission) report(reply *api.SubmitReply, quiet bool) {
	cluster := ""
	if s.jobs[0].Job.Cluster != "" {
		cluster = reply.Cluster
	}
	id := strconv.FormatUint(uint64(reply.Jobs[0]), 10) // the first use of fmt costs more than all else here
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

// Refused prints why the cluster did not take the job. All lines of the text but
// the last explain; the last is Slurm's message.
func (s *Submission) Refused(err error, testOnly bool) int {
	var e *api.Error
	if !errors.As(err, &e) {
		s.In.Errorf("Batch job submission failed: %v", err)
		return 1
	}
	lines := strings.Split(e.Text, "\n")
	last := len(lines) - 1
	if testOnly && strings.HasSuffix(lines[0], "can not be satisfied") { // Slurm says this of jobs alone
		lines = lines[last:]
		last = 0
	}
	for _, line := range lines[:last] {
		s.In.Errorf("%s", line)
	}
	switch {
	case testOnly:
		fmt.Fprintf(s.In.Stderr, "allocation failure: %s\n", lines[last])
	case strings.HasPrefix(lines[last], "Invalid generic resource"), strings.HasPrefix(lines[last], "'"):
		s.In.Errorf("%s", lines[last])
	default:
		s.In.Errorf("Batch job submission failed: %s", lines[last])
	}
	if e.Hint != "" {
		fmt.Fprintf(s.In.Stderr, "%s: %s\n", s.In.Name, e.Hint)
	}
	return s.In.Failure()
}

// waitForJob waits for the end of a job; the exit code is the highest of its
// tasks, 1 if one was killed.
func waitForJob(in *cli.Invocation, client *api.Client, id job.ID) int {
	var reply api.WaitReply
	if _, err := client.Ask(api.MethodWaitJob, &api.WaitRequest{Job: id}, &reply); err != nil {
		in.Errorf("Currently unable to load job state information: %v", err)
		return 1
	}
	if !reply.Known {
		in.Errorf("Job %d no longer found and exit code not found", id)
		return 0
	}
	return exitOf(&reply)
}

// exitOf is the exit code of a command that waited for a job: the job's own, 1 if a
// signal ended it.
func exitOf(reply *api.WaitReply) int {
	if reply.Exit == 0 && reply.Signal != 0 {
		return 1
	}
	return int(reply.Exit)
}
