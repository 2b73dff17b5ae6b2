package noded

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/api/slurm/opt"
	"muster/internal/capture"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/job"
)

// What a node's reason says after a program of the site has failed; Slurm's words.
const (
	prologError = "Prolog error"
	epilogError = "Epilog error"
)

// programTail is how much of what a failing program wrote goes into the log, in
// bytes.
const programTail = 1 << 10

// prologFailure is a prolog that did not end well.
type prologFailure struct{ error }

func (p prologFailure) Unwrap() error { return p.error }

// prolog runs the site's program before anything of a job is made on this node
// (slurm.conf(5), Prolog). It ends before the job may, as in Slurm: a job that is
// cancelled meanwhile waits for it, so ctx is that of the daemon.
func (p *preparer) prolog(ctx context.Context, a *attempt) error {
	path := a.launch.GetPrograms().GetProlog()
	if path == "" {
		return nil
	}
	if err := p.runProgram(ctx, a.launch, path, "prolog_slurmd"); err != nil {
		p.log.Error("prolog failed, the node takes no more jobs", "job", a.key.Job, "attempt", a.key.Attempt, "program", path, "err", err)
		return prologFailure{fmt.Errorf("prolog %s on node %s: %w", path, p.cfg.Name, err)}
	}
	return nil
}

// epilog runs the site's program after the last process of a job; "" or the
// reason to take the node out of service. It may run a second time where the
// daemon is stopped during the first.
func (p *preparer) epilog(ctx context.Context, a *attempt, o *outcome) (drain string) {
	path := a.launch.GetPrograms().GetEpilog()
	if path == "" || !a.begun.Load() {
		return ""
	}
	status := o.code<<8 | o.signal&0x7f
	more := append(p.scratchVariable(a.launch), fmt.Sprintf("SLURM_JOB_EXIT_CODE=%d", status), fmt.Sprintf("SLURM_JOB_EXIT_CODE2=%d:%d", o.code, o.signal))
	err := p.runProgram(ctx, a.launch, path, "epilog_slurmd", more...)
	if err == nil || ctx.Err() != nil {
		return ""
	}
	p.log.Error("epilog failed, the node takes no more jobs", "job", a.key.Job, "attempt", a.key.Attempt, "program", path, "err", err)
	return epilogError
}

// runProgram runs a program of the site as this daemon's user, in / and with
// nothing of the job's user in its environment.
func (p *preparer) runProgram(ctx context.Context, l *pb.Launch, path, what string, more ...string) error {
	return runWithin(ctx, time.Duration(l.Programs.TimeS)*time.Second, []string{path}, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = append(p.programEnvironment(l), append(more, "SLURM_SCRIPT_CONTEXT="+what)...)
	}, nil)
}

// runWithin runs a program of the site; set completes how. It is killed, with its process
// group, when its time is over. The error has the end of what it wrote. started is called
// with its number when it runs; nil: nothing is to be done then.
func runWithin(ctx context.Context, limit time.Duration, args []string, set func(*exec.Cmd), started func(pid int) error) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := exec.CommandContext(limited, args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	cmd.WaitDelay = time.Second // what it left behind may hold its output open
	set(cmd)
	said := capture.Tail{Max: programTail}
	cmd.Stdout = &said
	cmd.Stderr = &said
	err := cmd.Start()
	if err == nil && started != nil {
		if err = started(cmd.Process.Pid); err != nil {
			cmd.Process.Kill()
			err = errors.Join(err, cmd.Wait())
		}
	}
	if err == nil {
		err = cmd.Wait()
	}
	if errors.Is(err, exec.ErrWaitDelay) {
		err = nil // it ended well
	}
	switch {
	case err == nil:
		return nil
	case limited.Err() == context.DeadlineExceeded:
		err = fmt.Errorf("not ended after %s, killed", limit)
	}
	if text := strings.TrimSpace(string(said.Bytes)); text != "" {
		return fmt.Errorf("%w: %s", err, text)
	}
	return err
}

// programPath is where programs of the site find others.
const programPath = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// maxVariable bounds a value in the environment of such a program. With one of 128 KiB it would
// not start (execve(2)), and the node would be drained for what a user wrote.
const maxVariable = 120 << 10

// jobNodes are the nodes of a job as a host list, and their number, from a brief launch or a full one.
func jobNodes(l *pb.Launch) (list string, count uint32) {
	if len(l.Nodes) == 0 {
		return l.NodeList, l.NodeCount
	}
	var names []string
	for _, on := range l.Nodes {
		names = append(names, on.Name)
	}
	return hostlist.Compress(names), uint32(len(names))
}

// programEnvironment tells a program of the site what job it is about (the names
// of Slurm's guide to prologs and epilogs).
func (p *preparer) programEnvironment(l *pb.Launch) []string {
	env := []string{programPath, "SLURMD_NODENAME=" + p.cfg.Name}
	set := func(name, value string) {
		if value != "" && !strings.ContainsRune(value, 0) {
			env = append(env, name+"="+value[:min(len(value), maxVariable)])
		}
	}
	count := func(name string, value uint64) { set(name, strconv.FormatUint(value, 10)) }
	in := l.GetInfo()
	count("SLURM_JOB_ID", uint64(l.Attempt.Job))
	count("SLURM_JOBID", uint64(l.Attempt.Job))
	count("SLURM_JOB_UID", uint64(l.Uid))
	count("SLURM_JOB_GID", uint64(l.Gid))
	set("SLURM_JOB_USER", l.User)
	set("SLURM_JOB_GROUP", l.Group)
	set("SLURM_CLUSTER_NAME", in.GetCluster())
	set("SLURM_JOB_NAME", in.GetName())
	set("SLURM_JOB_PARTITION", in.GetPartition())
	set("SLURM_JOB_ACCOUNT", in.GetAccount())
	set("SLURM_JOB_QOS", in.GetQos())
	set("SLURM_JOB_RESERVATION", in.GetReservation())
	set("SLURM_JOB_LICENSES", in.GetLicenses())
	count("SLURM_JOB_RESTART_COUNT", uint64(in.GetRestarts()))
	if in.GetArrayJob() != 0 {
		count("SLURM_ARRAY_JOB_ID", uint64(in.ArrayJob))
		count("SLURM_ARRAY_TASK_ID", uint64(in.ArrayTask))
	}
	list, nodes := jobNodes(l)
	set("SLURM_JOB_NODELIST", list)
	count("SLURM_JOB_NUM_NODES", uint64(nodes))
	count("SLURM_JOB_START_TIME", uint64(l.StartMs/1000))
	if l.EndMs > 0 {
		count("SLURM_JOB_END_TIME", uint64(l.EndMs/1000))
	}
	devices := l.GetPart().GetDevices()
	set("SLURM_JOB_GPUS", gpuNumbers(devices))
	env = append(env, p.inventory().Visible(devices, nil, false)...) // the program can open all devices
	req := new(job.Request)
	if wire.Decode(in.GetRequest(), req) == nil {
		set("SLURM_JOB_WORK_DIR", req.Batch.WorkDir)
		set("SLURM_JOB_CONSTRAINTS", req.Place.Constraint)
		set("SLURM_JOB_COMMENT", req.Comment)
		for _, o := range req.Options {
			set(opt.OptionVariable(o.Name), o.Value)
		}
	}
	return env
}

// gpuNumbers lists the node's numbers of a job's GPUs, of all types and without ranges, as nvidia-smi -i takes them.
func gpuNumbers(devices []*pb.PartDevice) string {
	var numbers []string
	for _, d := range devices {
		if d.Name == "gpu" {
			for _, i := range d.Index {
				numbers = append(numbers, strconv.Itoa(int(i)))
			}
		}
	}
	return strings.Join(numbers, ",")
}
