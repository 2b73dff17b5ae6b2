package steps

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/api/slurm"
	"muster/api/slurm/env"
	"muster/api/slurm/format"
	"muster/noded/shepherd"
)

// describe says how the task is launched: the user and the groups are those of
// the job as the controllers gave it to this node.
func (t *task) describe() error {
	st, l := t.step, t.step.job.Launch
	args, err := t.program()
	if err != nil {
		return err
	}
	if strings.HasSuffix(args[0], "/") { // --bcast into a directory
		args = append([]string{fmt.Sprintf("%sslurm_bcast_%d.%d_%s", args[0], st.grant.Job, st.grant.Step, st.runner.cfg.Node)}, args[1:]...)
	}
	groups1, group2, err := t.joins()
	if err != nil {
		return err
	}
	s := &shepherd.Spec{
		Key: t.key, Path: args[0], Args: args, Search: true, Dir: st.start.Dir,
		UID: l.Uid, GID: l.Gid, Groups: l.Groups, Umask: st.start.Umask, Append: st.start.Append,
		Groups1: groups1, Group2: group2, Stdin: t.file(st.start.Stdin),
		Stdout: t.file(st.start.Stdout), Stderr: t.file(st.start.Stderr), Terminal: t.terminal,
		Rows: st.start.Rows, Columns: st.start.Columns,
		CPUs: st.bindings[t.local].cpus, Memory: st.bindings[t.local].memory, Report: st.bindings[t.local].report + t.bindReport(), Lease: st.job.Lease, View: st.job.View,
	}
	s.Env = t.environment(nil)
	if t.terminal {
		s.Stdin = ""
		s.Stderr = ""
	}
	if t.in != nil {
		s.Stdin = t.pipe("in")
		s.HoldIn = s.Stdin
		s.RelayInput = !st.grant.Hidden
		s.HoldOut = append(s.HoldOut, s.Stdin+besideSuffix)
	}
	if t.out != nil {
		s.Stdout = t.pipe("out")
		s.OutputTerminal = st.start.Unbuffered && !t.terminal
		s.HoldOut = append(s.HoldOut, s.Stdout)
	}
	if t.err != nil {
		s.Stderr = t.pipe("err")
		s.HoldOut = append(s.HoldOut, s.Stderr)
	}
	for _, lim := range st.start.Limits {
		if number, ok := slurm.LimitNumber(lim.Name); ok {
			s.Limits = append(s.Limits, shepherd.Limit{Name: lim.Name, Resource: number, Value: lim.Value})
		}
	}
	more, err := st.equipMPI(t, s)
	if err != nil {
		return err
	}
	if len(more) > 0 {
		s.Env = t.environment(more)
	}
	t.spec = s
	if st.grant.Hidden {
		return nil
	}
	WithProlog(s, st.runner.cfg.Shepherd, l.GetPrograms().GetTaskProlog(), st.start.TaskProlog)
	if st.start.WaitForChildren {
		s.Supervise(st.runner.cfg.Shepherd, st.start.KillOnBadExit)
	}
	return nil
}

// program is the command line of the task.
func (t *task) program() ([]string, error) {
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
	return nil, fmt.Errorf("no program is named for task %d", t.rank)
}

// file is the name of a file that the user chose for the task.
func (t *task) file(pattern string) string {
	if pattern == "" {
		return ""
	}
	st := t.step
	short, _, _ := strings.Cut(st.runner.cfg.Node, ".")
	name := env.ExpandPattern(pattern, &env.Names{
		Job: st.grant.Job, ArrayJob: st.start.ArrayJob, ArrayTask: st.start.ArrayTask, Name: st.start.JobName,
		User: st.job.Launch.User, Node: short, NodeIndex: st.start.NodesBefore + st.number, Rank: st.start.Before + t.rank, Step: stepName(st.grant.Step),
		SLUID: string(format.AppendSLUID(nil, st.job.Launch.GetInfo().GetSluid())),
	})
	if !filepath.IsAbs(name) {
		name = filepath.Join(st.start.Dir, name)
	}
	return name
}

// environment is what srun sent, with what differs by node and task, and more.
func (t *task) environment(more []string) []byte {
	st := t.step
	cfg := &t.step.runner.cfg
	ids := make([]string, len(st.part.Tasks))
	for i, r := range st.part.Tasks {
		ids[i] = strconv.FormatUint(uint64(st.start.Before+r), 10)
	}
	number := func(v uint32) string { return strconv.FormatUint(uint64(v), 10) }
	set := []string{
		"SLURM_PROCID=" + number(st.start.Before+t.rank), "SLURM_LOCALID=" + number(t.local), "SLURM_NODEID=" + number(st.start.NodesBefore+st.number),
		"SLURM_GTIDS=" + strings.Join(ids, ","), "SLURMD_NODENAME=" + cfg.Node,
		"SLURM_CPUS_ON_NODE=" + number(st.part.CPUs), "SLURM_TOPOLOGY_ADDR=" + cfg.Inventory().Address, "SLURM_TOPOLOGY_ADDR_PATTERN=" + cfg.Inventory().AddressPattern,
		"SLURM_PRIO_PROCESS=0", "SLURMD_DEBUG=2",
		"MUSTER_SOCKET=" + cfg.Socket, "MUSTER_BOOT_ID=" + cfg.BootID,
	}
	set = append(set, st.job.Env...)
	set = append(set, more...)
	if st.peer != "" { // where srun runs
		set = append(set, "SLURM_LAUNCH_NODE_IPADDR="+st.peer, "SLURM_SRUN_COMM_HOST="+st.peer)
	}
	set = append(set, t.devices()...)
	names := map[string]bool{shepherd.PIDVariable: true}
	for _, e := range set {
		name, _, _ := strings.Cut(e, "=")
		names[name] = true
	}
	var b []byte
	hasTemp := false
	for _, e := range slurm.SplitEnvironment(st.start.Env) {
		name, _, _ := strings.Cut(e, "=")
		hasTemp = hasTemp || name == "TMPDIR"
		if !names[name] {
			b = append(append(b, e...), 0)
		}
	}
	if !hasTemp {
		set = append(set, "TMPDIR=/tmp")
	}
	for _, e := range set {
		if !strings.HasSuffix(e, unsetMark) {
			b = append(append(b, e...), 0)
		}
	}
	return b
}

// unsetMark ends an entry that only takes a variable away.
const unsetMark = "=\x01"
