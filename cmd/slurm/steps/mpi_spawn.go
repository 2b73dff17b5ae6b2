package steps

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/env"
)

// Message name prefix and keys of the spawn requests that noded/steps/pmi sends when an MPI process
// starts another program.
const (
	spawnPrefix = "spawn "
	spawnCount  = "count"
	spawnArg    = "arg"
	spawnPreset = "known "
	spawnInfo   = "info "
)

// maxSpawned limits the number of spawned programs that one srun runs at once, including those that they spawn. The nodes
// could otherwise overload its host.
const maxSpawned = 64

// spawnRequest is a call of MPI_Comm_spawn. It comes from a node, so its values are only passed back to nodes. None names
// an option, a variable or a file on srun's host.
type spawnRequest struct {
	tasks        uint32
	args         []string // the program and its arguments
	nodes        []string // empty for any of the job's
	dir          string   // absolute, or relative to that of the calling step
	initialPairs []string // see api.StepStart
	isConfined   bool     // no replacement may stand in for nodes
}

func parseSpawnRequest(pairs []string) (*spawnRequest, error) {
	r := new(spawnRequest)
	for i := 0; i+1 < len(pairs); i += 2 {
		var err error
		switch key, value := pairs[i], pairs[i+1]; {
		case key == spawnCount:
			var tasks uint64
			tasks, err = strconv.ParseUint(value, 10, 31)
			r.tasks = uint32(tasks)
		case key == spawnArg:
			r.args = append(r.args, value)
		case strings.HasPrefix(key, spawnPreset):
			r.initialPairs = append(r.initialPairs, key[len(spawnPreset):], value)
		case key == spawnInfo+"host":
			r.nodes, err = hostlist.Expand(value)
		case key == spawnInfo+"wdir", key == spawnInfo+"wd":
			r.dir = value
		}
		if err != nil {
			return nil, fmt.Errorf("invalid %s: %w", pairs[i], err)
		}
	}
	if r.tasks == 0 || len(r.args) == 0 {
		return nil, errors.New("the request needs a program and a number of processes")
	}
	return r, nil
}

// confine keeps a request within what the asking node could do by itself. A node can create steps for the users of its
// jobs, except for root.
func (r *spawnRequest) confine(uid uint32, asking string) error {
	if uid != 0 {
		return nil
	}
	if slices.ContainsFunc(r.nodes, func(name string) bool { return name != asking }) {
		return fmt.Errorf("root's processes on %s may spawn only on that node; run the program as another user", asking)
	}
	r.nodes = []string{asking}
	r.isConfined = true
	return nil
}

// spawn runs a program as another step of the job, and answers the asking node. If the program fails, it aborts the
// application, which may be waiting for it. The caller must hold the lock.
func (app *application) spawn(node uint32, m *api.Fence) {
	answer := func(errText string) {
		app.sendResult(m.Name, []string{"\x00" + m.Name, errText}, slices.Values([]uint32{node}))
	}
	select {
	case app.spawnSlots <- struct{}{}:
	default:
		answer(fmt.Sprintf("too many spawned programs: %d are already running", maxSpawned))
		return
	}
	parent := app.stepOf(node)
	app.childrenDone.Go(func() {
		defer func() { <-app.spawnSlots }()
		child, err := parent.createSpawnedStep(node, m.Pairs)
		app.mu.Lock()
		if err != nil {
			answer(err.Error())
			app.mu.Unlock()
			return
		}
		app.children[child.app] = true
		if app.aborted {
			app.terminateChildren()
		}
		answer("")
		app.mu.Unlock()

		code := child.run()
		child.cmd.Client.Close()
		app.childEnded(child.app, child.app.finalExitCode(code))
	})
}

// createSpawnedStep creates the step that a node of the api.World has asked for, ready to run. It has no srun prolog or
// epilog, which would get the node's arguments.
func (s *stepRunner) createSpawnedStep(node uint32, pairs []string) (*stepRunner, error) {
	if s.start.MPI != "pmi2" {
		return nil, errors.New("the step was not started with --mpi=pmi2")
	}
	request, err := parseSpawnRequest(pairs)
	if err != nil {
		return nil, err
	}
	if err := request.confine(s.grant.UID, s.grant.Nodes[node-s.start.NodeOffset].Name); err != nil {
		return nil, err
	}
	c := s.spawnedCommand(request)
	if err := c.connect(); err != nil {
		return nil, err
	}
	child := &stepRunner{cmd: c, start: &api.StepStart{InitialPairs: request.initialPairs}, grant: &api.Grant{}, mayHaveSuccessor: true}
	if err := child.prepareSpawned(s, request); err != nil {
		c.Client.Close()
		return nil, err
	}
	return child, nil
}

func (s *stepRunner) prepareSpawned(parent *stepRunner, r *spawnRequest) error {
	if err := s.obtainGrant(parent.grant.Job, parent.environ); err != nil {
		return err
	}
	isSubstitute := func(n api.GrantNode) bool { return !slices.Contains(r.nodes, n.Name) }
	if r.isConfined && slices.ContainsFunc(s.grant.Nodes, isSubstitute) {
		return fmt.Errorf("node %s has left the job", r.nodes[0])
	}
	newApplication(s).spawnSlots = parent.app.spawnSlots
	s.equipReplacements()
	if err := s.prepare(s.refreshEnvironment(parent.environ)); err != nil {
		return err
	}
	s.start.Dir = r.dir
	if !filepath.IsAbs(r.dir) {
		s.start.Dir = filepath.Join(parent.start.Dir, r.dir)
	}
	if !strings.Contains(r.args[0], "/") { // the node must do the work of resolveProgram
		vars := slurm.SplitEnvironment(s.start.Env)
		s.start.Env = env.Merge(vars, []string{"PATH=" + strings.TrimPrefix(getenv(vars, "PATH")+":"+s.start.Dir, ":")})
	}
	return nil
}

// spawnedCommand returns the command for a program that the step spawns. Its tasks are set up like the step's own.
func (s *stepRunner) spawnedCommand(r *spawnRequest) *StepCommand {
	c := newHiddenCommand(s.cmd.In, nil, r.args...)
	c.isSpawned = true
	o, parent := c.opts, s.cmd.opts
	o.HasTaskCount = true
	o.Job.Size.Tasks = r.tasks
	o.Job.Placement.Nodes = r.nodes

	o.Job.Size.Overcommit = true
	o.Job.Batch.Stdin = os.DevNull
	o.Step.Overlap = true
	o.Step.MPI = s.start.MPI
	o.Step.AutoResume = job.No
	o.Client.Quiet = true

	if s.cmd.hasCPUsPerTask() {
		o.Job.Size.CPUsPerTask = parent.Job.Size.CPUsPerTask
	}
	o.Job.Batch.Export = parent.Job.Batch.Export
	o.Job.Container = parent.Job.Container.ForSteps()
	o.Step.TaskProlog = parent.Step.TaskProlog
	o.Step.TaskEpilog = parent.Step.TaskEpilog
	o.Client.Propagate = parent.Client.Propagate
	return c
}

// childEnded records the exit code of a spawned program.
func (app *application) childEnded(child *application, code int) {
	app.mu.Lock()
	defer app.mu.Unlock()
	delete(app.children, child)
	if code != 0 {
		app.childExitCode = max(app.childExitCode, code)
		app.terminate((*stepRunner).abort)
	}
}

// terminateChildren aborts all spawned programs. The caller must hold the lock.
func (app *application) terminateChildren() {
	for child := range app.children {
		child.mu.Lock()
		child.terminate((*stepRunner).abort)
		child.mu.Unlock()
	}
}

// finalExitCode waits for the spawned programs, terminating them first if code is nonzero, and
// returns the highest of code and their exit codes.
func (app *application) finalExitCode(code int) int {
	if code != 0 {
		app.mu.Lock()
		app.aborted = true
		app.terminateChildren()
		app.mu.Unlock()
	}
	app.childrenDone.Wait()
	app.mu.Lock()
	defer app.mu.Unlock()
	return max(code, app.childExitCode)
}
