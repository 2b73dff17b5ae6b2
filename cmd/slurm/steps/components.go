package steps

import (
	"errors"
	"fmt"
	"slices"

	"muster/api"
	"muster/cmd/slurm/cli"
	"muster/internal/hostlist"
	"muster/slurm/env"
	"muster/slurm/opt"
)

// parseStepCommand parses the command line of srun or salloc: options and a program, followed by
// further heterogeneous job components after each ":" (see srun(1)). Options that are not
// per-component carry over to later components. For an invalid option value it returns the
// affected component along with the error.
func parseStepCommand(in *cli.Invocation, p opt.Program) (*StepCommand, error) {
	input := in.OptionInput(p)
	input.InJob = jobIDFromEnv(in) != ""
	var first *StepCommand
	err := in.WithSiteOptions(input, func() (err error) {
		first, err = parseComponents(in, input)
		return err
	})
	return first, err
}

func parseComponents(in *cli.Invocation, input *opt.Input) (*StepCommand, error) {
	p := input.Program
	var first *StepCommand
	var sticky [][]opt.ParsedFlag // by component
	for words := in.Args; ; {
		given, rest, err := opt.Getopt(words, input.Flags(), true)
		if err != nil {
			return nil, err
		}
		more := false
		c := &StepCommand{In: in, opts: opt.NewOptions(input)}
		c.args, words, more = cutComponent(rest, p)
		if err := c.opts.ApplyEnvironment(in.Getenv); err != nil {
			return nil, err
		}
		for _, list := range append(sticky, given) {
			if err := c.opts.Apply(list, opt.FromCommandLine); err != nil {
				c.opts.Client.TestOnly = slices.ContainsFunc(given, func(g opt.ParsedFlag) bool { return g.Flag.Name == "test-only" })
				return c, err
			}
		}
		sticky = append(sticky, opt.Inherited(given))
		if first == nil {
			first = c
		} else {
			first.others = append(first.others, c)
		}
		if !more {
			break
		}
	}
	first.inheritPrograms()
	return first, nil
}

// cutComponent splits words at the next ":" into this component's program and the remaining
// components. salloc has one command for all components, which may itself contain a ":".
func cutComponent(words []string, p opt.Program) (args, rest []string, more bool) {
	at := slices.Index(words, ":")
	if at < 0 || p == opt.Salloc && at > 0 {
		return words, nil, false
	}
	return words[:at], words[at+1:], true
}

// inheritPrograms gives each component without a program that of the next component. salloc's
// command is given with the last one.
func (c *StepCommand) inheritPrograms() {
	all := c.components()
	for i := len(all) - 2; i >= 0; i-- {
		if len(all[i].args) == 0 {
			all[i].args = all[i+1].args
		}
	}
}

// components returns all components of the command line, starting with c.
func (c *StepCommand) components() []*StepCommand {
	return append([]*StepCommand{c}, c.others...)
}

// hetGroup assigns a command to one heterogeneous job component. The steps of all groups run as
// one application.
type hetGroup struct {
	command *StepCommand
	offset  uint32 // index of the component in its heterogeneous job
}

// assignGroups assigns the commands to the job's components: to those that --het-group names, or
// else the first command to the first component and so on. The result is sorted by offset.
func (c *StepCommand) assignGroups() ([]hetGroup, error) {
	var out []hetGroup
	for i, component := range c.components() {
		list := []uint32{uint32(i)}
		if text := component.opts.Step.HetGroup; text != "" {
			var err error
			if list, err = parseHetGroups(text); err != nil {
				return nil, err
			}
		}
		for _, g := range list {
			if slices.ContainsFunc(out, func(o hetGroup) bool { return o.offset == g }) {
				return nil, fmt.Errorf("Duplicate het groups in single srun not supported")
			}
			out = append(out, hetGroup{component, g})
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("--het-group names no component")
	}
	slices.SortStableFunc(out, func(a, b hetGroup) int { return int(a.offset) - int(b.offset) })
	if len(out) > 1 && slices.ContainsFunc(out, func(g hetGroup) bool { return g.command.opts.Step.MultiProg }) {
		return nil, fmt.Errorf("--multi-prog option not supported with multiple het groups")
	}
	return out, nil
}

// useDisjointNodes sets up a component of a step in a job that is not heterogeneous, so that it
// avoids the nodes in used.
func (c *StepCommand) useDisjointNodes(r *api.JobRecord, used []string) error {
	o := *c.opts
	c.opts = &o
	if o.SetFrom("ntasks") != opt.FromCommandLine {
		o.HasTaskCount = false
		o.Job.Size.Tasks = 0
	}
	if o.SetFrom("nodes") != opt.FromCommandLine {
		o.Job.Size.MinNodes = 1
		o.Job.Size.MaxNodes = 1
	}
	want := int(o.Job.Size.MinNodes)
	all := len(r.Alloc.Workers())
	if len(used)+want > all {
		return fmt.Errorf("Allocation failure of %d nodes: job size of %d, already allocated %d nodes to previous components.", want, all, len(used))
	}
	place := &o.Job.Placement
	place.Exclude = slices.Concat(place.Exclude, used)
	if slices.ContainsFunc(place.Nodes, func(name string) bool { return slices.Contains(used, name) }) {
		c.In.Errorf("Requested nodelist %s overlaps with excluded %s.", hostlist.Compress(place.Nodes), hostlist.Compress(place.Exclude))
		return errors.New("Job not submitted.") //lint:ignore ST1005 Slurm's text
	}
	return nil
}

// hetEnvironment returns the component data for the environment of a heterogeneous job's
// allocation.
func hetEnvironment(records []*api.JobRecord) env.HetJob {
	h := env.HetJob{Size: uint32(len(records))}
	for _, r := range records {
		component := env.HetComponent{ID: r.ID, Name: r.Name, Account: r.Account, Partition: r.Partition, QOS: r.QOS, Request: r.Request, Task: r.Alloc.Task}
		for i := range r.Alloc.Nodes {
			n := &r.Alloc.Nodes[i]
			component.Nodes = append(component.Nodes, env.NodeTasks{Name: n.Name, CPUs: r.Alloc.UsableCPUs(n), Tasks: n.Tasks})
		}
		h.Components = append(h.Components, component)
	}
	return h
}
