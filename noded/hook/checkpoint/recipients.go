package checkpoint

import (
	"slices"

	"golang.org/x/sys/unix"

	"muster/job"
	"muster/noded/host/procs"
)

// The rule that chooses who receives a checkpoint signal. docs/reference/interruptions.md states it for users.

// shells lists the executables whose handlers are traps.
var shells = []string{"sh", "bash", "dash", "zsh", "ksh", "ksh93", "mksh", "tcsh", "csh", "fish"}

// bystanders lists processes, by name or executable, whose handlers never save a checkpoint.
var bystanders = []string{
	// These pass a signal on to all of their children, or end them. The children get it directly instead.
	"srun", "pt_elastic", "torchrun", "deepspeed", "uv", "pixi", "micromamba", "timeout", "make", "xargs", "parallel", "tini", "dumb-init",
	"mpirun", "mpiexec", "mpiexec.hydra", "hydra_pmi_proxy", "orterun", "orted", "prterun", "prted", "prte",
	// These quit, or serve the files that the program is about to use.
	"pt_data_worker", "rsync", "ssh", "nvidia-smi", "tensorboard", "squashfuse", "squashfuse_ll", "fuse-overlayfs", "fuse2fs",
	// Muster's commands would pass for a Go program of the job, and so would a task until its launcher has executed it.
	"muster", "muster-cmds", "muster-shepherd",
}

// role is what a process would do with the signal.
type role uint8

const (
	roleNone      role = iota // it would die, ignore the signal, or do something other than save
	roleProgram               // it has a handler
	roleTrap                  // it is a shell with a trap
	roleExitTrap              // it is bash with an EXIT trap, which makes it catch all fatal signals
	roleGoProgram             // it catches all signals, like Go's runtime, whether or not it handles them
)

func isNodeJS(p *procs.Details) bool { return p.Executable == "node" || p.Executable == "nodejs" }

func roleOf(p *procs.Details, sig unix.Signal) role {
	isShell := slices.Contains(shells, p.Executable)
	taken := p.Caught
	if !isShell { // a program may block a signal in order to read it
		taken |= p.Blocked
	}
	// No program has a use for SIGVTALRM as well. Go also catches SIGURG, which is not fatal.
	takesAll := sig != unix.SIGVTALRM && taken.Has(unix.SIGVTALRM)
	switch {
	case !taken.Has(sig) && p.Wait != procs.WaitSignal:
		return roleNone
	case slices.Contains(bystanders, p.Name), slices.Contains(bystanders, p.Executable):
		return roleNone
	case isNodeJS(p) && sig == unix.SIGUSR1: // it would open a debugger port to all users of the node
		return roleNone
	case isShell && takesAll:
		return roleExitTrap
	case isShell:
		return roleTrap
	case takesAll && p.Caught.Has(unix.SIGURG):
		return roleGoProgram
	case takesAll: // as during vfork(2)
		return roleNone
	}
	return roleProgram
}

// recipients is the result of the search.
type recipients struct {
	programs []procs.Details
	shells   []trappingShell
	// guesses are Go programs that a script is waiting for. They are tried if nothing else has a handler.
	guesses      []procs.Details
	steps        []int // the sruns whose tasks are about to save
	exitTraps    int   // shells whose traps cannot be seen
	hasNodeJS    bool
	isDelegating bool // the node has no task, and an srun runs them elsewhere
}

// trappingShell is a shell that has a trap for the signal.
type trappingShell struct {
	procs.Details
	// awaited lists the processes below it that are about to save, or that run tasks which are.
	awaited []int
}

// search walks the process trees of an attempt on one node.
type search struct {
	recipients
	sig          unix.Signal
	children     map[int][]*procs.Details
	awaitsSteps  bool // a shell awaits its sruns
	hasSeenSteps bool
}

// findRecipients returns those of an attempt's processes that should receive sig. script is the PID of the batch script,
// or 0 if it runs on another node. Processes that descend neither from it nor from a task are left out.
func findRecipients(processes []procs.Details, script int, tasks []int, sig unix.Signal) recipients {
	s := search{sig: sig, children: map[int][]*procs.Details{}}
	var scriptRoot *procs.Details
	var taskRoots []*procs.Details
	for i := range processes {
		switch p := &processes[i]; {
		case p.PID == script:
			scriptRoot = p
		case slices.Contains(tasks, p.PID):
			taskRoots = append(taskRoots, p)
		default:
			s.children[p.Parent] = append(s.children[p.Parent], p)
		}
	}
	for _, task := range taskRoots {
		s.visit(task, true)
	}
	s.awaitsSteps = len(taskRoots) == 0 || len(s.programs)+len(s.shells) > 0
	if scriptRoot != nil {
		s.visit(scriptRoot, true)
	}
	s.isDelegating = s.hasSeenSteps && len(taskRoots) == 0
	return s.recipients
}

// visit searches a branch, and returns the processes in it that a shell above has to await. isAwaited says that
// everything above p is waiting for its children.
func (s *search) visit(p *procs.Details, isAwaited bool) (awaited []int) {
	if p.Name == "srun" && p.Ignored.Has(job.SignalOfSparedStep) {
		return nil
	}
	role := roleOf(p, s.sig)
	s.hasNodeJS = s.hasNodeJS || isNodeJS(p)
	for _, child := range s.children[p.PID] {
		// A program's children are its helpers, and may have inherited its handler, unless it only waits for them. A parent
		// also polls its data loaders, so that counts only for new programs, like the ranks of multiprocessing's spawn.
		isHelper := role == roleProgram && p.Wait != procs.WaitChild && (p.Wait != procs.WaitPoll || child.IsFork)
		if !isHelper {
			awaited = append(awaited, s.visit(child, isAwaited && (p.Wait == procs.WaitChild || slices.Contains(shells, p.Executable)))...)
		}
	}
	switch {
	case p.Name == "srun":
		s.hasSeenSteps = true
		if s.awaitsSteps && !p.IsFork {
			s.steps = append(s.steps, p.PID)
			awaited = append(awaited, p.PID)
		}
	case role == roleProgram:
		s.programs = append(s.programs, *p)
		awaited = append(awaited, p.PID)
	case role == roleTrap:
		s.shells = append(s.shells, trappingShell{*p, slices.Clone(awaited)})
	case role == roleExitTrap:
		s.exitTraps++
	case role == roleGoProgram && isAwaited && len(s.children[p.PID]) == 0: // a parent, like Apptainer, would pass it on blindly
		s.guesses = append(s.guesses, *p)
	}
	return awaited
}

// findBatchShell returns the recipient of --checkpoint-signal=B:SIGNAL: the script, unless the signal could only kill it.
func findBatchShell(processes []procs.Details, script int, sig unix.Signal) recipients {
	for _, p := range processes {
		if p.PID == script && ((p.Caught | p.Blocked).Has(sig) || p.Wait == procs.WaitSignal) {
			return recipients{programs: []procs.Details{p}}
		}
	}
	return recipients{isDelegating: script == 0}
}
