package steps

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
)

// SattachFlags is the grammar of sattach(1).
func SattachFlags() []opt.Flag {
	const r, n = opt.RequiredArg, opt.NoArg
	return []opt.Flag{
		{Name: "error-filter", Arg: r}, {Name: "help", Short: 'h', Arg: n}, {Name: "input-filter", Arg: r, Refuse: "the input of a step stays with its srun"}, {Name: "label", Short: 'l', Arg: n},
		{Name: "layout", Arg: n, Note: "with --distribution=arbitrary it numbers the tasks node by node"}, {Name: "output-filter", Arg: r}, {Name: "pty", Arg: n, Refuse: "a terminal belongs to one srun"}, {Name: "quiet", Short: 'Q', Arg: n},
		{Name: "usage", Short: 'u', Arg: n}, {Name: "verbose", Short: 'v', Arg: n, Note: cli.Wordy}, {Name: "version", Short: 'V', Arg: n},
	}
}

// Sattach shows the output of a running step, beginning with its last lines: sattach(1). The step's
// input stays that of its srun.
func Sattach(in *cli.Invocation) int {
	given, rest, ok, code := in.Options(SattachFlags(), 1)
	if !ok {
		return code
	}
	c := &StepCommand{In: in, o: opt.NewOptions(&opt.Input{Program: opt.Srun, Now: in.Now(), Dir: in.Dir, UID: in.UID})}
	o := sattachOptions{only: [2]int64{-1, -1}}
	if ended, code := o.take(in, c, given); ended {
		return code
	}
	ref, err := attachTo(rest)
	if err == nil {
		err = c.connect()
	}
	if bad, ok := err.(unreadableStep); ok {
		return fatal(in, "Bad job/step specified: %s", bad)
	}
	if err != nil {
		in.Errorf("%v", err)
		if _, ok := err.(badStep); ok {
			fmt.Fprintln(in.Stdout, "Usage: sattach [options] <jobid.stepid>")
		}
		return 1
	}
	defer c.Client.Close()
	s := &stepIO{c: c, start: &api.StepStart{Programs: []api.Program{{Args: []string{"sattach"}}}}, grant: &api.Grant{}}
	if err := s.askToLook(ref); err != nil {
		in.Errorf("Could not get job step info: %v", err)
		return 1
	}
	if err = wire.Decode(s.start.Grant, s.grant); err == nil && o.layout {
		printLayout(in, s.grant)
		return 0
	}
	if err == nil {
		err = s.prepare(nil)
	}
	if err != nil {
		in.Errorf("%v", err)
		return 1
	}
	s.start.Stdin = "/dev/null"
	s.start.Env = nil
	s.only = o.only
	code = s.run()
	if s.ended < s.grant.Tasks {
		fmt.Fprintf(in.Stderr, "sattach: the step has ended, or this end of it is lost: %d of %d tasks were seen to end\n", s.ended, s.grant.Tasks)
	}
	return code
}

// sattachOptions are those that say what is shown.
type sattachOptions struct {
	only   [2]int64 // the task whose output, and whose error output, is shown; -1: all
	layout bool     // of the step, and nothing else
}

// take reads the options. ended says that one of them was all that was wanted, or wrong.
func (o *sattachOptions) take(in *cli.Invocation, c *StepCommand, given []opt.Given) (ended bool, code int) {
	both := true // the error output is that of the same task
	for _, g := range given {
		switch g.Flag.Name {
		case "output-filter", "error-filter":
			n, err := strconv.ParseUint(g.Value, 10, 31)
			if err != nil {
				in.Errorf("Invalid --%s value: %s", g.Flag.Name, g.Value)
				return true, 1
			}
			if g.Flag.Name == "output-filter" {
				o.only[0] = int64(n)
			} else {
				o.only[1] = int64(n)
				both = false
			}
		case "label":
			c.o.Step.Label = true
		case "layout":
			o.layout = true
		case "help", "usage":
			cli.PrintFlags(in, "sattach [options] <jobid.stepid>", SattachFlags())
			return true, 0
		case "version":
			return true, cli.PrintVersion(in)
		}
	}
	if both {
		o.only[1] = o.only[0]
	}
	return false, 0
}

// badStep is an error after which sattach says how it is called.
type badStep string

func (e badStep) Error() string { return string(e) }

// unreadableStep is a word that can't name a step, with the reason.
type unreadableStep string

func (e unreadableStep) Error() string { return string(e) }

// whyUnreadable says what is wrong with a word that should be JOB.STEP.
func whyUnreadable(word string) unreadableStep {
	id, step, _ := strings.Cut(word, ".")
	id, task, array := strings.Cut(id, "_")
	_, badTask := strconv.ParseUint(task, 10, 32)
	reason := "StepID includes unexpected non-numeric characters"
	if n, err := strconv.ParseUint(id, 10, 32); err != nil || n == 0 {
		reason = "JobID can not be zero"
	} else if array && badTask != nil {
		reason = "Job Array ID includes unexpected non-numeric characters"
	} else if step == "" {
		reason = "StepID must not be an empty string"
	}
	return unreadableStep(word + ": " + reason)
}

// askToLook gets the grant to look at a step. A task of an array and a component have ids of their own.
func (s *stepIO) askToLook(ref *api.JobRef) error {
	request := &api.StepRequest{Job: ref.ID, Attach: true, Step: ref.Step}
	if ref.HasTask || ref.HasHet || ref.SLUID != 0 {
		ofJob := *ref
		ofJob.Step = 0
		ofJob.HasStep = false
		r, err := s.c.find(ofJob)
		if err != nil {
			return err
		}
		request.Job = r.ID
	}
	_, err := s.c.Client.Ask(api.MethodStep, request, &s.start.StepReply)
	return err
}

// attachTo is the step that the words name.
func attachTo(words []string) (*api.JobRef, error) {
	if len(words) != 1 {
		return nil, badStep("too many parameters")
	}
	refs, err := slurm.ParseJobRefs(words[0])
	switch {
	case err != nil:
		return nil, whyUnreadable(words[0])
	case len(refs) != 1 || !refs[0].HasStep:
		return nil, badStep("Failed to parse stepid from command line options")
	case refs[0].Step >= job.InteractiveStep:
		return nil, errors.New("Cannot be used with extern or batch steps")
	}
	return &refs[0], nil
}

// printLayout says which tasks of a step are on which node.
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
