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
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm/opt"
)

// parseHetGroups parses the value of --het-group, such as "0,2-3", into sorted, distinct component
// offsets.
func parseHetGroups(text string) ([]uint32, error) {
	names, err := hostlist.Expand("[" + text + "]")
	if err != nil {
		return nil, fmt.Errorf("Invalid --het-group value %q: %w", text, err)
	}
	var out []uint32
	for _, name := range names {
		n, err := strconv.ParseUint(name, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("Invalid --het-group value %q: %q is not a component number", text, name)
		}
		out = append(out, uint32(n))
	}
	slices.Sort(out)
	return slices.Compact(out), nil
}

// runHetGroups runs programs in several components of a heterogeneous job as one application, with
// ranks numbered across the components. Each step belongs to its component's job. It returns the
// highest exit code.
func (c *StepCommand) runHetGroups(leader job.ID, environ []string) int {
	steps, err := c.createGroupSteps(leader, environ)
	defer func() {
		for _, s := range steps {
			s.cmd.Client.Close()
		}
	}()
	if err != nil {
		if err != errReported {
			c.In.Errorf("%v", err)
		}
		return 1
	}
	var tasks, nodes uint32
	for _, s := range steps {
		s.start.TaskOffset = tasks
		s.start.NodeOffset = nodes
		s.start.Leader = leader
		tasks += s.grant.Tasks
		nodes += uint32(len(s.grant.Nodes))
	}
	c.app = newApplication(steps...)
	shareLayout(steps)
	var world *api.World
	if shareMPI(steps) {
		world = buildWorld(steps)
	}
	for _, s := range steps {
		s.start.TotalTasks = tasks
		s.start.TotalNodes = nodes
		s.start.World = world
		s.cmd.terminalTaken = slices.ContainsFunc(steps, func(o *stepRunner) bool { return o.start.Terminal })
		var err error
		if s.cmd.opts.Step.Bcast {
			err = s.broadcastProgram()
		}
		if err == nil {
			err = s.prepare(environ)
		}
		if err != nil {
			s.abortLaunch(err)
			return 1
		}
	}
	if len(steps) == 1 {
		return c.app.finalExitCode(steps[0].runWithHooks(environ, steps[0].run))
	}
	return c.app.finalExitCode(steps[0].runWithHooks(environ, func() int { return runConcurrently(steps) }))
}

// hetLayout describes the nodes of an application across all heterogeneous job components. As in
// Slurm, the environment of every task lists all of them.
type hetLayout struct {
	nodes       []string
	tasks, cpus []uint32 // per node: the application's tasks and the job's CPUs
}

// shareLayout gives each step the combined layout of all steps, if there are several or the job is
// heterogeneous.
func shareLayout(steps []*stepRunner) {
	if len(steps) == 1 && steps[0].record.Het.Leader == 0 {
		return
	}
	var all hetLayout
	for _, s := range steps {
		for _, n := range s.grant.Nodes {
			all.nodes = append(all.nodes, n.Name)
			all.tasks = append(all.tasks, uint32(len(n.Tasks)))
			for i := range s.record.Alloc.Nodes {
				if a := &s.record.Alloc.Nodes[i]; a.Name == n.Name {
					all.cpus = append(all.cpus, s.record.Alloc.UsableCPUs(a))
				}
			}
		}
	}
	for _, s := range steps {
		s.layout = &all
	}
}

// errReported marks an error that has already been printed.
var errReported = errors.New("error already reported")

// createGroupSteps creates one step per group; in a heterogeneous job they share a step ID. On
// error it also returns the steps created so far.
func (c *StepCommand) createGroupSteps(leader job.ID, environ []string) (steps []*stepRunner, err error) {
	groups, err := c.assignGroups()
	if err != nil {
		return nil, err
	}
	highest := uint32(0)
	for _, g := range groups {
		highest = max(highest, g.offset)
	}
	if err := c.checkHetGroup(leader, highest, len(groups) > 1); err != nil {
		return nil, err
	}
	var used []string
	for _, g := range groups {
		component := *g.command
		component.Client = nil
		component.opts.Step.AutoResume = job.No
		r, err := component.resolveComponent(leader, g.offset, used, len(c.others) > 0)
		if err != nil {
			return steps, err
		}
		id := r.ID
		if len(steps) > 0 && id != leader {
			component.stepID = steps[0].grant.Step
			component.hasStepID = true
		}
		s := component.createStep(id, environ)
		if s == nil {
			return steps, errReported
		}
		s.record = r
		steps = append(steps, s)
		for _, n := range s.grant.Nodes {
			used = append(used, n.Name)
		}
	}
	return steps, nil
}

// checkHetGroup returns an error if the job has no component with the offset highest. Slurm's
// message depends on whether the step runs in several components.
func (c *StepCommand) checkHetGroup(leader job.ID, highest uint32, several bool) error {
	if highest == 0 {
		return nil
	}
	query := *c
	query.Client = nil
	if err := query.connect(); err != nil {
		return err
	}
	defer query.Client.Close()
	r, err := query.LookupAllocationByRef(api.JobRef{ID: leader})
	if err != nil {
		return fmt.Errorf("Unable to confirm allocation for job %d: %w", leader, err)
	}
	last := max(len(r.Het.IDs)-1, 0)
	dividesRegularJob := r.Het.Leader == 0 && c.opts.Step.HetGroup == ""
	switch {
	case int(highest) <= last, dividesRegularJob:
		return nil
	case several && last > 0:
		return fmt.Errorf("Attempt to run a job step with het group value of %d, but the job allocation has maximum value of %d", highest, last)
	}
	return fmt.Errorf("Requested het-group offset exceeds highest hetjob index (%d > %d)", highest, last)
}

// resolveComponent returns the job record of a component and sizes the step to it, unless the
// command line gives a size. If several commands run in a job that is not heterogeneous, each gets
// nodes that are not in used.
func (c *StepCommand) resolveComponent(leader job.ID, group uint32, used []string, several bool) (*api.JobRecord, error) {
	if err := c.connect(); err != nil {
		return nil, err
	}
	r, err := c.LookupAllocationByRef(api.JobRef{ID: leader, Offset: group, HasHet: true})
	if err != nil {
		r, err = c.LookupAllocationByRef(api.JobRef{ID: leader})
		isRegularJob := err == nil && r.Het.Leader == 0
		if isRegularJob && several && c.opts.Step.HetGroup == "" {
			return r, c.useDisjointNodes(r, used)
		}
		if err != nil || group != 0 {
			return nil, fmt.Errorf("Attempt to run a job step with het group value of %d, which job %d does not have", group, leader)
		}
	}
	c.sizeToComponent(r)
	if r.Het.Offset > 0 && !c.allocated { // the environment describes the first component's container
		return r, c.opts.InheritContainer(r.Request.Container.ForSteps())
	}
	return r, nil
}

// sizeToComponent replaces the node and task counts inherited from the environment, which describe
// the first component, with those of component r.
func (c *StepCommand) sizeToComponent(r *api.JobRecord) {
	o := *c.opts
	c.opts = &o
	if o.SetFrom("ntasks") != opt.FromCommandLine {
		o.HasTaskCount = false
		o.Job.Size.Tasks = 0
		for i := range r.Alloc.Nodes {
			o.Job.Size.Tasks += r.Alloc.Nodes[i].Tasks
		}
		if s := &r.Request.Size; s.Tasks == 0 && s.TasksPerNode == 0 && s.TasksPerGPU == 0 {
			o.Job.Size.Tasks = uint32(len(r.Alloc.Nodes)) // one task per node, even if a whole node could hold more
		}
		o.HasTaskCount = o.Job.Size.Tasks > 0
	}
	if o.SetFrom("nodes") != opt.FromCommandLine {
		o.Job.Size.MinNodes = 0
		o.Job.Size.MaxNodes = 0
		if o.SetFrom("ntasks") != opt.FromCommandLine {
			o.Job.Size.MinNodes = uint32(len(r.Alloc.Nodes))
			o.Job.Size.MaxNodes = o.Job.Size.MinNodes
		}
	}
	if o.SetFrom("ntasks-per-node") != opt.FromCommandLine {
		o.Job.Size.TasksPerNode = 0
	}
	if o.SetFrom("cpus-per-task") != opt.FromCommandLine {
		o.Job.Size.CPUsPerTask = r.Request.WithCPUsOf(&r.Alloc.Task).Size.CPUsPerTask
	}
	if r.Het.Offset > 0 && !c.allocated {
		c.inheritResources(r.Request, r.Alloc.Task.Memory)
	}
}

// inheritResources replaces the GRES, threads and memory inherited from the batch script's environment,
// which describe the first component, with those of the step's own component. A step that requests
// none gets all of its job's.
func (c *StepCommand) inheritResources(component *job.Request, granted job.Memory) {
	onCommandLine := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return c.opts.SetFrom(name) == opt.FromCommandLine })
	}
	q := &c.opts.Job
	if !onCommandLine("gpus", "ntasks-per-gpu") {
		q.GRES.PerJob = nil
		q.Size.TasksPerGPU = component.Size.TasksPerGPU
	}
	if !onCommandLine("gres", "gpus-per-node") {
		q.GRES.PerNode = nil
	}
	if !onCommandLine("gpus-per-task", "tres-per-task") {
		q.GRES.PerTask = nil
		if !onCommandLine("gpus", "gres", "gpus-per-node") {
			q.GRES.PerTask = component.GRES.PerTask
		}
	}
	if !onCommandLine("gpu-bind", "tres-bind", "gpus-per-task", "tres-per-task") {
		q.GRES.Bind = component.GRES.Bind
	}
	if !onCommandLine("hint", "threads-per-core", "extra-node-info") {
		q.Placement.Hint, q.Size.ThreadsPerCore = component.Placement.Hint, component.Size.ThreadsPerCore
	}
	if !onCommandLine("hint", "ntasks-per-core") {
		q.Size.TasksPerCore = component.Size.TasksPerCore
	}
	if !onCommandLine("cpus-per-gpu") {
		q.GRES.CPUsPerGPU = 0
	}
	if !onCommandLine("mem", "mem-per-cpu", "mem-per-gpu") && q.Memory != (job.Memory{}) {
		q.Memory = component.Memory
		if q.Memory.Per == job.MemoryPerCPU { // a limit may have lowered it
			q.Memory = granted
		}
	}
}

// runConcurrently runs the steps at the same time and returns their highest exit code. srun's
// standard input is copied to all that read it.
func runConcurrently(steps []*stepRunner) int {
	codes := make([]int, len(steps))
	var shared []*io.PipeWriter
	var source io.Reader
	var running sync.WaitGroup
	for i, s := range steps {
		var in *io.PipeReader
		if _, isTerminal := s.input.(terminalReader); isTerminal || s.input == io.Reader(os.Stdin) {
			source = s.input
			var w *io.PipeWriter
			in, w = io.Pipe()
			s.input = in
			shared = append(shared, w)
		}
		running.Go(func() {
			codes[i] = s.run()
			if in != nil {
				in.Close() // unblocks copyToAll
			}
		})
	}
	if len(shared) > 0 {
		go copyToAll(shared, source)
	}
	running.Wait()
	return slices.Max(codes)
}

// copyToAll copies from to every pipe that is still open, and closes them at the end of the input.
func copyToAll(to []*io.PipeWriter, from io.Reader) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		for _, w := range to {
			w.Write(buf[:n]) // fails harmlessly once the step has ended
		}
		if err != nil {
			break
		}
	}
	for _, w := range to {
		w.Close()
	}
}
