package steps

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"sync"

	"muster/api"
	"muster/api/slurm/opt"
	"muster/internal/hostlist"
	"muster/job"
)

// hetGroups reads the value of --het-group: the numbers of components, such as
// 0,2-3, in ascending order.
func hetGroups(text string) ([]uint32, error) {
	names, err := hostlist.Expand("[" + text + "]")
	if err != nil {
		return nil, fmt.Errorf("Invalid --het-group value %q: %w", text, err)
	}
	var out []uint32
	for _, name := range names {
		n, err := strconv.ParseUint(name, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("Invalid --het-group value %q: %q is no component's number", text, name)
		}
		out = append(out, uint32(n))
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// runGroups runs programs in several components of a heterogeneous job at once,
// as one application: the tasks are numbered through. The exit code is the highest
// of all. Each component's step is one of that component's job.
func (c *StepCommand) runGroups(leader job.ID, environ []string) int {
	steps, err := c.beginGroups(leader)
	defer func() {
		for _, s := range steps {
			s.c.Client.Close()
		}
	}()
	if err != nil {
		if err != errSaid {
			c.In.Errorf("%v", err)
		}
		return 1
	}
	var tasks, nodes uint32
	for _, s := range steps {
		s.start.Before = tasks
		s.start.NodesBefore = nodes
		s.start.Leader = leader
		tasks += s.grant.Tasks
		nodes += uint32(len(s.grant.Nodes))
	}
	c.launched = newProgram(steps...)
	spreadOver(steps)
	var whole *api.World
	if shareMPI(steps) {
		whole = world(steps)
	}
	for _, s := range steps {
		s.start.All = tasks
		s.start.AllNodes = nodes
		s.start.World = whole
		s.c.terminalTaken = slices.ContainsFunc(steps, func(o *stepIO) bool { return o.start.Terminal })
		var err error
		if s.c.o.Step.Bcast {
			err = s.broadcast()
		}
		if err == nil {
			err = s.prepare(environ)
		}
		if err != nil {
			c.In.Errorf("%v", err)
			return 1
		}
	}
	if len(steps) == 1 {
		return steps[0].runAround(environ, steps[0].run)
	}
	return steps[0].runAround(environ, func() int { return runTogether(steps) })
}

// spread is where an application in components of a heterogeneous job is. Its tasks are told of
// all nodes, as in Slurm.
type spread struct {
	nodes       []string
	tasks, cpus []uint32 // of the application, and of the job there
}

// spreadOver tells the steps of a heterogeneous job of each other.
func spreadOver(steps []*stepIO) {
	var all spread
	for _, s := range steps {
		if s.record.Het.Leader == 0 {
			return
		}
		for _, n := range s.grant.Nodes {
			all.nodes = append(all.nodes, n.Name)
			all.tasks = append(all.tasks, uint32(len(n.Tasks)))
			for i := range s.record.Alloc.Nodes {
				if a := &s.record.Alloc.Nodes[i]; a.Name == n.Name {
					all.cpus = append(all.cpus, a.CPUs)
				}
			}
		}
	}
	for _, s := range steps {
		s.spread = &all
	}
}

// errSaid is an error that the user has been told.
var errSaid = errors.New("it has been said")

// beginGroups gets the steps of all groups, with one number if the job is
// heterogeneous. Those that it has got it returns with an error, too.
func (c *StepCommand) beginGroups(leader job.ID) (steps []*stepIO, err error) {
	groups, err := c.groups()
	if err != nil {
		return nil, err
	}
	var used []string
	for _, g := range groups {
		one := *g.command
		one.Client = nil
		r, err := one.component(leader, g.offset, used, len(c.more) > 0)
		if err != nil {
			return steps, err
		}
		id := r.ID
		if len(steps) > 0 && id != leader {
			one.number = steps[0].grant.Step
			one.numbered = true
		}
		s := one.beginStep(id)
		if s == nil {
			return steps, errSaid
		}
		s.record = r
		steps = append(steps, s)
		for _, n := range s.grant.Nodes {
			used = append(used, n.Name)
		}
	}
	return steps, nil
}

// component finds the job of a component and takes its size for the step, unless
// the command line has its own. Several commands in a job that has no components
// get nodes of their own; used are taken.
func (c *StepCommand) component(leader job.ID, group uint32, used []string, several bool) (*api.JobRecord, error) {
	if err := c.connect(); err != nil {
		return nil, err
	}
	r, err := c.LookUpRef(api.JobRef{ID: leader, Offset: group, HasHet: true})
	if err != nil {
		r, err = c.LookUpRef(api.JobRef{ID: leader})
		if err == nil && several && r.Het.Leader == 0 && c.o.Step.HetGroup == "" {
			return r, c.onOwnNodes(r, used)
		}
		if err == nil && r.Het.Leader != 0 {
			return nil, fmt.Errorf("Requested het-group offset exceeds highest hetjob index (%d > %d)", group, len(r.Het.IDs)-1)
		}
		if err != nil || group != 0 {
			return nil, fmt.Errorf("Attempt to run a job step with het group value of %d, which job %d does not have", group, leader)
		}
	}
	c.fitTo(r)
	return r, nil
}

// fitTo: what the environment says of nodes and tasks is that of the first
// component.
func (c *StepCommand) fitTo(r *api.JobRecord) {
	o := *c.o
	c.o = &o
	if o.WasSet("ntasks") != opt.FromCommandLine {
		o.TaskCount = false
		o.Job.Size.Tasks = 0
		for i := range r.Alloc.Nodes {
			o.Job.Size.Tasks += r.Alloc.Nodes[i].Tasks
		}
		if s := &r.Request.Size; s.Tasks == 0 && s.TasksPerNode == 0 && s.TasksPerGPU == 0 {
			o.Job.Size.Tasks = uint32(len(r.Alloc.Nodes)) // also of whole nodes, which have room for more
		}
		o.TaskCount = o.Job.Size.Tasks > 0
	}
	if o.WasSet("nodes") != opt.FromCommandLine {
		o.Job.Size.MinNodes = 0
		o.Job.Size.MaxNodes = 0
		if o.WasSet("ntasks") != opt.FromCommandLine {
			o.Job.Size.MinNodes = uint32(len(r.Alloc.Nodes))
			o.Job.Size.MaxNodes = o.Job.Size.MinNodes
		}
	}
	if o.WasSet("ntasks-per-node") != opt.FromCommandLine {
		o.Job.Size.TasksPerNode = 0
	}
	if o.WasSet("cpus-per-task") != opt.FromCommandLine {
		o.Job.Size.CPUsPerTask = r.Request.Size.CPUsPerTask
	}
	if r.Het.Offset > 0 && !c.allocated {
		c.inheritFrom(r.Request)
	}
}

// inheritFrom replaces the devices and memory of the first component, which a batch script has in its
// environment, by those of the step's own. A step that asks for none has all of its job's.
func (c *StepCommand) inheritFrom(own *job.Request) {
	typed := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return c.o.WasSet(name) == opt.FromCommandLine })
	}
	q := &c.o.Job
	if !typed("gpus", "ntasks-per-gpu") {
		q.Gres.PerJob = nil
		q.Size.TasksPerGPU = own.Size.TasksPerGPU
	}
	if !typed("gres", "gpus-per-node") {
		q.Gres.PerNode = nil
	}
	if !typed("gpus-per-task", "tres-per-task") {
		q.Gres.PerTask = nil
		if !typed("gpus", "gres", "gpus-per-node") {
			q.Gres.PerTask = own.Gres.PerTask
		}
	}
	if !typed("gpu-bind", "tres-bind", "gpus-per-task", "tres-per-task") {
		q.Gres.Bind = own.Gres.Bind
	}
	if !typed("cpus-per-gpu") {
		q.Gres.CPUsPerGPU = 0
	}
	if !typed("mem", "mem-per-cpu", "mem-per-gpu") && q.Memory != (job.Memory{}) {
		q.Memory = own.Memory
	}
}

// runTogether runs steps at once. Input of srun itself goes to all of them.
func runTogether(steps []*stepIO) int {
	codes := make([]int, len(steps))
	var shared []*io.PipeWriter
	var source io.Reader
	var running sync.WaitGroup
	for i, s := range steps {
		var in *io.PipeReader
		if _, typed := s.input.(keyboard); typed || s.input == io.Reader(os.Stdin) {
			source = s.input
			var w *io.PipeWriter
			in, w = io.Pipe()
			s.input = in
			shared = append(shared, w)
		}
		running.Go(func() {
			codes[i] = s.run()
			if in != nil {
				in.Close() // what copies does not wait for it any more
			}
		})
	}
	if len(shared) > 0 {
		go copyToAll(shared, source)
	}
	running.Wait()
	return slices.Max(codes)
}

// copyToAll copies standard input to all that still read.
func copyToAll(to []*io.PipeWriter, from io.Reader) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		for _, w := range to {
			w.Write(buf[:n]) // a step that has ended takes nothing
		}
		if err != nil {
			break
		}
	}
	for _, w := range to {
		w.Close()
	}
}
