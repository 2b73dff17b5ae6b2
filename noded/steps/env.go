package steps

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/spool"
	"muster/noded/hook"
	"muster/noded/host/procs"
	"muster/noded/shepherd"
	"muster/slurm"
	"muster/slurm/env"
	"muster/slurm/format"
)

// Memory that an element of a list takes in addition to its contents, in bytes.
const (
	pointerBytes      = 8
	stringHeaderBytes = 16
	limitBytes        = 32
)

// buildSharedData collects the environment and arguments that all tasks have in common, without
// copying them.
func (st *step) buildSharedData() error {
	st.shared = &shepherd.StepData{Env: st.start.Env}
	if st.hasOneCommandLine() {
		st.shared.Args = st.start.Programs[0].Args[1:]
	}
	envPointerBytes := pointerBytes * bytes.Count(st.shared.Env, []byte{0})
	argBytes := 0
	for _, arg := range st.shared.Args {
		argBytes += len(arg) + 1 + pointerBytes
	}
	size := len(st.shared.Env) + envPointerBytes + argBytes
	if size > maxExecBytes {
		return fmt.Errorf("the step's environment and arguments take %d bytes, which exceeds the limit of %d", size, maxExecBytes)
	}
	// Each launch in progress has its own copy of the arguments and its own pointers to the variables.
	launches := min(len(st.nodeGrant.Tasks), shepherd.MaxJobThreads)
	if err := st.reserveMemory(launches * (envPointerBytes + argBytes + stringHeaderBytes*len(st.shared.Args))); err != nil {
		return err
	}
	st.tempDirEntry = "TMPDIR=/tmp"
	for entry := range bytes.SplitSeq(st.shared.Env, []byte{0}) {
		if bytes.HasPrefix(entry, []byte("TMPDIR=")) {
			st.tempDirEntry = string(entry)
			break
		}
	}
	return nil
}

// hasOneCommandLine reports whether all tasks have the same arguments, as they do without
// --multi-prog.
func (st *step) hasOneCommandLine() bool {
	first := &st.start.Programs[0]
	return len(first.Args) > 0 && len(first.Ranks) == 0
}

// reserveSpec charges the step's job for the part of the launch specification that is specific to
// the task.
func (t *task) reserveSpec() error {
	size := len(wire.Encode(nil, t.spec)) + stringHeaderBytes*len(t.spec.Args) + limitBytes*len(t.spec.Limits)
	if size > maxExecBytes {
		return fmt.Errorf("the arguments and paths of task %d take %d bytes, which exceeds the limit of %d", t.rank, size, maxExecBytes)
	}
	return t.step.reserveMemory(size)
}

// buildSpec builds the task's launch specification. The user and groups come from the job's
// launch, as sent by the controllers.
func (t *task) buildSpec() error {
	st, l := t.step, t.step.job.Launch
	args, err := t.commandLine()
	if err != nil {
		return err
	}
	if strings.HasSuffix(args[0], "/") { // --bcast into a directory
		args = append([]string{fmt.Sprintf("%sslurm_bcast_%d.%d_%s", args[0], st.grant.Job, st.grant.Step, st.runner.cfg.Node)}, args[1:]...)
	}
	if st.servesSSH() {
		args = []string{st.sshServerPath()}
	}
	cgroupsV1, cgroupV2, err := t.createCgroup()
	if err != nil {
		return err
	}
	bound := &st.bindings[t.local]
	s := &shepherd.Spec{
		Key:            t.key,
		Path:           args[0],
		Args:           args,
		Step:           st.shared,
		StepArgs:       st.hasOneCommandLine(),
		SearchPath:     true,
		Dir:            st.start.Dir,
		UID:            l.Uid,
		GID:            l.Gid,
		Groups:         l.Groups,
		Umask:          st.start.Umask,
		Append:         st.start.Append,
		CgroupsV1:      cgroupsV1,
		CgroupV2:       cgroupV2,
		Stdin:          t.expandPath(st.start.Stdin),
		Stdout:         t.expandPath(st.start.Stdout),
		Stderr:         t.expandPath(st.start.Stderr),
		Terminal:       t.terminal,
		Rows:           st.start.Rows,
		Columns:        st.start.Columns,
		CPUs:           bound.cpus,
		Memory:         bound.memory,
		Banner:         bound.report + t.gpuBindReport(),
		Lease:          st.job.Lease,
		MountNamespace: st.job.Hooks.MountNamespace,
	}
	s.RequiresDir = st.start.RequiresDir
	s.GuardsPaths = l.Submission != nil
	if s.GuardsPaths {
		s.FallbackDir = spool.FallbackDir(st.runner.cfg.SpoolDir)
	}
	if st.start.SharesOutput {
		s.SharesOutput = hook.SubmissionOf(l)
	}
	s.Env, s.Unset = t.environment(nil)
	for _, file := range []string{s.Stdout, s.Stderr} {
		if watcher := st.job.Hooks.Output; watcher != nil && file != "" {
			watcher.AddOutputFile(file, !s.Append && s.SharesOutput == nil && !st.resumed)
		}
	}
	if t.terminal {
		s.Stdin = ""
		s.Stderr = ""
	}
	if t.in != nil {
		s.Stdin = t.pipePath("in")
		s.HoldIn = s.Stdin
		s.RelayInput = !st.grant.Hidden
		s.HoldOut = append(s.HoldOut, s.Stdin+stagingSuffix)
	}
	if t.out != nil {
		s.Stdout = t.pipePath("out")
		// The SSH server buffers nothing, and a terminal would pass its output on in pieces of 4 kB.
		s.OutputTerminal = st.start.Unbuffered && !t.terminal && !st.servesSSH()
		s.HoldOut = append(s.HoldOut, s.Stdout)
	}
	if t.err != nil {
		s.Stderr = t.pipePath("err")
		s.HoldOut = append(s.HoldOut, s.Stderr)
	}
	for _, lim := range st.start.Limits {
		if number, ok := slurm.LimitNumber(lim.Name); ok {
			s.Limits = append(s.Limits, shepherd.Limit{Name: lim.Name, Resource: number, Value: lim.Value})
		}
	}
	if tracker, ok := st.job.Tracker.(*procs.Tracker); ok {
		s.Limits = append(s.Limits, tracker.MarkerLimit())
	}
	extra, err := st.setUpMPITask(t, s)
	if err != nil {
		return err
	}
	display, err := st.x11.setUpTask(t, s)
	if err != nil {
		return err
	}
	tmux, err := st.setUpTmux()
	if err != nil {
		return err
	}
	extra = slices.Concat(extra, display, tmux)
	if len(extra) > 0 {
		s.Env, s.Unset = t.environment(extra)
	}
	t.spec = s
	return nil
}

// wrapCommand surrounds the task's command with, from the inside out, the task prologs, the wrappers of
// the step's hooks and the supervisor of --wait-for-children. Hidden steps have only the wrappers.
func (t *task) wrapCommand() {
	st := t.step
	if st.grant.Hidden {
		st.hooks.Wrap(t.spec)
		return
	}
	AddTaskPrologs(t.spec, st.runner.cfg.Shepherd, st.job.Hooks.Settings.Programs.TaskProlog, st.start.TaskProlog)
	st.hooks.Wrap(t.spec)
	if st.start.WaitForChildren {
		t.spec.Supervise(st.runner.cfg.Shepherd, st.start.KillOnBadExit)
	}
}

// commandLine returns the program and arguments for the task's rank, expanding %t and %o in
// --multi-prog entries. It leaves out the arguments that are in step.shared.
func (t *task) commandLine() ([]string, error) {
	if t.step.hasOneCommandLine() {
		return t.step.start.Programs[0].Args[:1:1], nil
	}
	for _, p := range t.step.start.Programs {
		if len(p.Args) == 0 {
			continue
		}
		if len(p.Ranks) == 0 {
			return p.Args, nil
		}
		at := slices.Index(p.Ranks, t.rank)
		if at < 0 {
			continue
		}
		fill := strings.NewReplacer("%t", strconv.FormatUint(uint64(t.rank), 10), "%o", strconv.Itoa(at))
		out := make([]string, len(p.Args))
		for i, a := range p.Args {
			out[i] = fill.Replace(a)
		}
		return out, nil
	}
	return nil, fmt.Errorf("no program is specified for task %d", t.rank)
}

// expandPath expands a user's filename pattern for the task and makes it absolute.
func (t *task) expandPath(pattern string) string {
	if pattern == "" {
		return ""
	}
	st := t.step
	files := job.StepFiles{Dir: st.start.Dir, JobName: st.start.JobName, ArrayJob: st.start.ArrayJob, ArrayTask: st.start.ArrayTask}
	return env.ExpandStepPath(pattern, files, env.PatternValues{
		Job: st.grant.Job, User: st.job.Launch.User, Node: st.runner.cfg.Node, NodeIndex: st.start.NodeOffset + st.nodeIndex,
		Rank: st.start.TaskOffset + t.rank, Step: stepName(st.grant.Step), SLUID: string(format.AppendSLUID(nil, st.job.Launch.GetInfo().GetSluid())),
	})
}

// environment returns the per-node and per-task variables and extra as NUL-terminated entries, and
// the names of the variables to remove. Both override the environment sent by srun.
func (t *task) environment(extra []string) (entries []byte, unset []string) {
	st := t.step
	cfg := &t.step.runner.cfg
	ids := make([]string, len(st.nodeGrant.Tasks))
	for i, r := range st.nodeGrant.Tasks {
		ids[i] = strconv.FormatUint(uint64(st.start.TaskOffset+r), 10)
	}
	number := func(v uint32) string { return strconv.FormatUint(uint64(v), 10) }
	set := []string{
		"SLURM_PROCID=" + number(st.start.TaskOffset+t.rank), "SLURM_LOCALID=" + number(t.local), "SLURM_NODEID=" + number(st.start.NodeOffset+st.nodeIndex),
		"SLURM_GTIDS=" + strings.Join(ids, ","), "SLURMD_NODENAME=" + cfg.Node,
		"SLURM_CPUS_ON_NODE=" + number(st.nodeGrant.CPUs), "SLURM_TOPOLOGY_ADDR=" + cfg.Inventory().Address, "SLURM_TOPOLOGY_ADDR_PATTERN=" + cfg.Inventory().AddressPattern,
		"SLURM_PRIO_PROCESS=0", "SLURMD_DEBUG=2",
		"MUSTER_SOCKET=" + cfg.Socket, "MUSTER_BOOT_ID=" + cfg.BootID,
	}
	set = append(set, st.job.Hooks.JobEnv()...)
	set = append(set, extra...)
	if st.peer != "" { // the host where srun runs
		set = append(set, "SLURM_LAUNCH_NODE_IPADDR="+st.peer, "SLURM_SRUN_COMM_HOST="+st.peer)
	}
	set = append(set, t.deviceEnv()...)
	set = append(set, st.tempDirEntry) // the shepherd replaces it if the directory is unusable
	for _, e := range set {
		if name, ok := strings.CutSuffix(e, unsetSuffix); ok {
			unset = append(unset, name)
		} else {
			entries = append(append(entries, e...), 0)
		}
	}
	// srun passes on the variables of another job if it runs in another component of a heterogeneous job.
	for _, name := range st.job.Hooks.Unset {
		if !slices.ContainsFunc(set, func(e string) bool { return strings.HasPrefix(e, name+"=") }) {
			unset = append(unset, name)
		}
	}
	return entries, unset
}

// unsetSuffix marks an environment entry that removes the variable instead of setting it.
const unsetSuffix = "=\x01"
