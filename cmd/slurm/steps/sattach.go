package steps

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
)

// SattachFlags returns the options of sattach(1).
func SattachFlags() []opt.Flag {
	const required = opt.RequiredArg
	return []opt.Flag{
		{Name: "error-filter", Arg: required, ArgName: "TASK", Help: "show only the standard error of this task"},
		{Name: "help", Short: 'h', Help: cli.HelpHelp},
		{Name: "input-filter", Arg: required, ArgName: "TASK", Help: "send standard input only to this task"},
		{Name: "label", Short: 'l', Help: "prefix each line with its task number"},
		{Name: "layout", Help: "print which tasks run on which node, and exit", Note: "with --distribution=arbitrary, tasks are numbered node by node"},
		{Name: "output-filter", Arg: required, ArgName: "TASK", Help: "show only the output of this task, and only its standard error unless --error-filter is given"},
		{Name: "pty", Help: "pass all keystrokes to task 0 of a step that was started with srun --pty"},
		{Name: "quiet", Short: 'Q', Help: "print only the step's output and errors"},
		{Name: "usage", Short: 'u', Help: cli.HelpUsage},
		{Name: "verbose", Short: 'v', Help: "print the job, step and user to standard error first"},
		{Name: "version", Short: 'V', Help: cli.HelpVersion},
	}
}

// Sattach implements sattach(1), which shows the output of a running step, starting with its most
// recent lines, and sends its own standard input to the tasks.
func Sattach(in *cli.Invocation) int {
	given, rest, ok, code := in.ParseOptions(SattachFlags(), 1)
	if !ok {
		return code
	}
	c := &StepCommand{In: in, opts: opt.NewOptions(&opt.Input{Program: opt.Srun, Now: in.Now(), Dir: in.Dir, UID: in.UID})}
	o := sattachOptions{taskFilter: [2]int64{-1, -1}, inputFilter: -1}
	if stop, code := o.apply(in, c, given); stop {
		return code
	}
	ref, err := parseStepArg(rest)
	if err == nil {
		printAttachSettings(in, given, ref)
		err = c.connect()
	}
	if bad, ok := err.(stepSyntaxError); ok {
		return fatalf(in, "Bad job/step specified: %s", bad)
	}
	if err != nil {
		in.Errorf("%v", err)
		if _, ok := err.(usageError); ok {
			fmt.Fprintln(in.Stdout, "Usage: sattach [options] <jobid.stepid>")
		}
		return 1
	}
	defer c.Client.Close()
	s := &stepRunner{cmd: c, start: &api.StepStart{Programs: []api.Program{{Args: []string{"sattach"}}}}, grant: &api.Grant{}}
	if err := s.requestAttach(ref); err != nil {
		in.Errorf("Could not get job step info: %v", err)
		return 1
	}
	if err = wire.Decode(s.start.Grant, s.grant); err == nil && o.layout {
		printLayout(in, s.grant)
		return 0
	}
	if err == nil && o.inputFilter >= int64(s.grant.Tasks) {
		err = fmt.Errorf("Invalid --input-filter value: the step has no task %d", o.inputFilter)
	}
	if err == nil {
		err = s.prepare(nil)
	}
	if err == nil && s.grant.UID != in.UID {
		err = s.protectTerminal()
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	if o.inputFilter >= 0 {
		s.start.StdinRank = int32(o.inputFilter)
	}
	s.start.Env = nil
	s.taskFilter = o.taskFilter
	code = s.run()
	if s.numExited < s.grant.Tasks {
		c.infof("the step has ended or the connection to it was lost: %d of %d tasks were seen to exit", s.numExited, s.grant.Tasks)
	}
	return code
}

// protectTerminal keeps another user's tasks from controlling the caller's terminal.
func (s *stepRunner) protectTerminal() error {
	if s.start.Terminal {
		return fmt.Errorf("only the owner of job %d may attach with --pty; omit it, or repeat the command with sudo -u '#%d'", s.grant.Job, s.grant.UID)
	}
	s.stdout = cli.SanitizeIfTerminal(os.Stdout)
	s.stderr = cli.SanitizeIfTerminal(os.Stderr)
	s.cmd.In.Stderr = cli.SanitizeIfTerminal(os.Stderr)
	return nil
}

// sattachOptions holds the options that select the tasks and streams that sattach connects to.
type sattachOptions struct {
	taskFilter  [2]int64 // task whose stdout and stderr are shown; -1 means all
	inputFilter int64    // task that gets standard input; -1 means all
	layout      bool     // print only the step's layout
}

// apply applies the options. If stop is true, the command must exit with code.
func (o *sattachOptions) apply(in *cli.Invocation, c *StepCommand, given []opt.ParsedFlag) (stop bool, code int) {
	sameTask := true // --output-filter also filters stderr unless --error-filter is given
	for _, g := range given {
		switch g.Flag.Name {
		case "input-filter", "output-filter", "error-filter":
			n, err := strconv.ParseUint(g.Value, 10, 31)
			if err != nil {
				in.Errorf("Invalid --%s value: %s", g.Flag.Name, g.Value)
				return true, 1
			}
			switch g.Flag.Name {
			case "input-filter":
				o.inputFilter = int64(n)
			case "output-filter":
				o.taskFilter[0] = int64(n)
			default:
				o.taskFilter[1] = int64(n)
				sameTask = false
			}
		case "label":
			c.opts.Step.Label = true
		case "pty":
			c.opts.Step.Terminal = true
		case "quiet":
			c.opts.Client.Quiet = true
		case "layout":
			o.layout = true
		case "help", "usage":
			return true, cli.PrintHelpOrUsage(in, g.Flag.Name, cli.Help{
				Usage:   "[OPTIONS...] job_id.step_id",
				Summary: "Attach to a running job step: show its output and send it standard input.",
				Flags:   SattachFlags(),
			})
		case "version":
			return true, cli.PrintVersion(in)
		}
	}
	if c.opts.Client.Quiet && hasFlag(given, "verbose") {
		in.Errorf("don't specify both --verbose (-v) and --quiet (-Q)")
		return true, 1
	}
	if c.opts.Step.Terminal && max(o.inputFilter, o.taskFilter[0], o.taskFilter[1]) >= 0 {
		in.Errorf("don't specify both --pty and I/O filtering")
		return true, 1
	}
	if sameTask {
		o.taskFilter[1] = o.taskFilter[0]
	}
	return false, 0
}

// hasFlag reports whether the option with the given name is among given.
func hasFlag(given []opt.ParsedFlag, name string) bool {
	return slices.ContainsFunc(given, func(g opt.ParsedFlag) bool { return g.Flag.Name == name })
}

// usageError is an error after which sattach prints its usage line.
type usageError string

func (e usageError) Error() string { return string(e) }

// stepSyntaxError is an argument that is not a valid step ID, followed by the reason.
type stepSyntaxError string

func (e stepSyntaxError) Error() string { return string(e) }

// diagnoseStepID returns Slurm's explanation of why word is not a valid JOB.STEP.
func diagnoseStepID(word string) stepSyntaxError {
	id, step, _ := strings.Cut(word, ".")
	id, task, array := strings.Cut(id, "_")
	_, badTask := strconv.ParseUint(task, 10, 32)
	reason := api.CodeStepIDSyntax.Text()
	if n, err := strconv.ParseUint(id, 10, 32); err != nil || n == 0 {
		reason = api.CodeJobIDZero.Text()
	} else if array && badTask != nil {
		reason = api.CodeArrayIDSyntax.Text()
	} else if step == "" {
		reason = api.CodeStepIDEmpty.Text()
	}
	return stepSyntaxError(word + ": " + reason)
}

// requestAttach obtains the grant to attach to a step. Array tasks and heterogeneous job
// components are first resolved to their own job IDs.
func (s *stepRunner) requestAttach(ref *api.JobRef) error {
	request := &api.StepRequest{Job: ref.ID, Attach: true, Step: ref.Step}
	if ref.HasTask || ref.HasHet || ref.SLUID != 0 {
		jobRef := *ref
		jobRef.Step = 0
		jobRef.HasStep = false
		r, err := s.cmd.lookupJob(jobRef, 0)
		if err != nil {
			return err
		}
		request.Job = r.ID
	}
	err := api.MethodStep.Invoke(s.cmd.Client, request, &s.start.StepReply)
	return err
}

// parseStepArg parses sattach's single JOB.STEP argument.
func parseStepArg(words []string) (*api.JobRef, error) {
	if len(words) != 1 {
		return nil, usageError("too many parameters")
	}
	refs, err := slurm.ParseJobRefs(words[0])
	switch {
	case err != nil:
		return nil, diagnoseStepID(words[0])
	case len(refs) != 1 || !refs[0].HasStep:
		return nil, usageError("Failed to parse stepid from command line options")
	case refs[0].Step > job.InteractiveStep:
		return nil, errors.New("Cannot be used with extern or batch steps")
	}
	return &refs[0], nil
}

// printLayout prints which tasks of a step run on which node.
func printLayout(in *cli.Invocation, g *api.Grant) {
	names := make([]string, len(g.Nodes))
	for i := range g.Nodes {
		names[i] = g.Nodes[i].Name
	}
	fmt.Fprintf(in.Stdout, "Job step layout:\n\t%d tasks, %d nodes (%s)\n\n", g.Tasks, len(names), hostlist.Compress(names))
	for i, n := range g.Nodes {
		fmt.Fprintf(in.Stdout, "\tNode %d (%s), %d task(s): ", i, n.Name, len(n.Tasks))
		for _, rank := range n.Tasks {
			fmt.Fprintf(in.Stdout, "%d ", rank)
		}
		fmt.Fprintln(in.Stdout)
	}
}

// printAttachSettings prints the settings for --verbose, if that was given.
func printAttachSettings(in *cli.Invocation, given []opt.ParsedFlag, ref *api.JobRef) {
	verbose := 0
	for _, g := range given {
		if g.Flag.Name == "verbose" {
			verbose++
		}
	}
	if verbose == 0 {
		return
	}
	fmt.Fprintln(in.Stderr, "sattach: defined options for program `sattach'")
	line := func(name string, value any) { fmt.Fprintf(in.Stderr, "sattach: %-15s: %v\n", name, value) }
	line("job ID", ref.ID)
	line("step ID", slurm.StepName(ref.Step))
	line("uid", in.UID)
	line("verbose", verbose)
}
