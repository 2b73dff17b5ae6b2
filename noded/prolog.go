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

// Drain reasons for a failed prolog or epilog, in Slurm's wording.
const (
	reasonPrologError = "Prolog error"
	reasonEpilogError = "Epilog error"
)

// maxProgramOutput is how many trailing bytes of a failed site program's output are logged.
const maxProgramOutput = 1 << 10

// reasonPrologError marks an error as a prolog failure, which drains the node.
type prologError struct{ err error }

func (p prologError) Error() string { return p.err.Error() }
func (p prologError) Unwrap() error { return p.err }

// runProlog runs the Prolog (slurm.conf(5)) before anything is created for the job. As in Slurm, a
// job canceled in the meantime waits for the prolog, so ctx must be the daemon's context.
func (p *preparer) runProlog(ctx context.Context, a *attempt) error {
	path := a.launch.GetPrograms().GetProlog()
	if path == "" {
		return nil
	}
	if err := p.runSiteProgram(ctx, a.launch, path, "prolog_slurmd"); err != nil {
		p.log.Error("prolog failed; draining node", "job", a.key.Job, "attempt", a.key.Attempt, "program", path, "err", err)
		return prologError{fmt.Errorf("prolog %s on node %s: %w", path, p.cfg.Name, err)}
	}
	return nil
}

// runEpilog runs the Epilog after the job's last process has exited. It returns the reason to
// drain the node, or "" on success. The epilog may run twice if noded stops during the first run.
func (p *preparer) runEpilog(ctx context.Context, a *attempt, o *outcome) (drain string) {
	path := a.launch.GetPrograms().GetEpilog()
	if path == "" || !a.prologStarted.Load() {
		return ""
	}
	status := o.code<<8 | o.signal&0x7f
	extraEnv := append(p.scratchEnv(a.launch), fmt.Sprintf("SLURM_JOB_EXIT_CODE=%d", status), fmt.Sprintf("SLURM_JOB_EXIT_CODE2=%d:%d", o.code, o.signal))
	err := p.runSiteProgram(ctx, a.launch, path, "epilog_slurmd", extraEnv...)
	if err == nil || ctx.Err() != nil {
		return ""
	}
	p.log.Error("epilog failed; draining node", "job", a.key.Job, "attempt", a.key.Attempt, "program", path, "err", err)
	return reasonEpilogError
}

// runSiteProgram runs a prolog or epilog as the daemon's user, in / and without any of the job
// owner's environment.
func (p *preparer) runSiteProgram(ctx context.Context, l *pb.Launch, path, scriptContext string, extraEnv ...string) error {
	return runWithTimeout(ctx, time.Duration(l.Programs.TimeoutS)*time.Second, []string{path}, func(cmd *exec.Cmd) {
		cmd.Dir = "/"
		cmd.Env = append(p.siteProgramEnv(l), append(extraEnv, "SLURM_SCRIPT_CONTEXT="+scriptContext)...)
	}, nil)
}

// runWithTimeout runs a site program and kills its process group after limit. configure adjusts
// the command before it starts. started, if not nil, is called with the PID once it runs. A
// returned error includes the tail of the program's output.
func runWithTimeout(ctx context.Context, limit time.Duration, args []string, configure func(*exec.Cmd), started func(pid int) error) error {
	timeoutCtx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cmd := exec.CommandContext(timeoutCtx, args[0], args[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return unix.Kill(-cmd.Process.Pid, unix.SIGKILL) }
	cmd.WaitDelay = time.Second // leftover children may hold the output pipe open
	configure(cmd)
	output := capture.Tail{Max: maxProgramOutput}
	cmd.Stdout = &output
	cmd.Stderr = &output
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
		err = nil // the program itself succeeded
	}
	switch {
	case err == nil:
		return nil
	case timeoutCtx.Err() == context.DeadlineExceeded:
		err = fmt.Errorf("killed after timeout of %s", limit)
	}
	if text := strings.TrimSpace(string(output.Bytes)); text != "" {
		return fmt.Errorf("%w: %s", err, text)
	}
	return err
}

// sitePathEnv is the PATH entry for site programs.
const sitePathEnv = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// maxEnvValue bounds an environment value of a site program, in bytes. At 128 KiB execve(2) would
// fail, so user input could drain the node.
const maxEnvValue = 120 << 10

// jobNodes returns the job's nodes as a hostlist, and their count. It accepts both brief and full
// launches.
func jobNodes(l *pb.Launch) (list string, count uint32) {
	if len(l.Nodes) == 0 {
		return l.NodeList, l.NodeCount
	}
	var names []string
	for _, node := range l.Nodes {
		names = append(names, node.Name)
	}
	return hostlist.Compress(names), uint32(len(names))
}

// siteProgramEnv returns the environment that describes a job to a site program. The variable
// names follow Slurm's Prolog and Epilog Guide.
func (p *preparer) siteProgramEnv(l *pb.Launch) []string {
	env := []string{sitePathEnv, "SLURMD_NODENAME=" + p.cfg.Name}
	set := func(name, value string) {
		if value != "" && !strings.ContainsRune(value, 0) {
			env = append(env, name+"="+value[:min(len(value), maxEnvValue)])
		}
	}
	setUint := func(name string, value uint64) { set(name, strconv.FormatUint(value, 10)) }
	info := l.GetInfo()
	setUint("SLURM_JOB_ID", uint64(l.Attempt.Job))
	setUint("SLURM_JOBID", uint64(l.Attempt.Job))
	setUint("SLURM_JOB_UID", uint64(l.Uid))
	setUint("SLURM_JOB_GID", uint64(l.Gid))
	set("SLURM_JOB_USER", l.User)
	set("SLURM_JOB_GROUP", l.Group)
	set("SLURM_CLUSTER_NAME", info.GetCluster())
	set("SLURM_JOB_NAME", info.GetName())
	set("SLURM_JOB_PARTITION", info.GetPartition())
	set("SLURM_JOB_ACCOUNT", info.GetAccount())
	set("SLURM_JOB_QOS", info.GetQos())
	set("SLURM_JOB_RESERVATION", info.GetReservation())
	set("SLURM_JOB_LICENSES", info.GetLicenses())
	setUint("SLURM_JOB_RESTART_COUNT", uint64(info.GetRestarts()))
	if info.GetArrayJob() != 0 {
		setUint("SLURM_ARRAY_JOB_ID", uint64(info.ArrayJob))
		setUint("SLURM_ARRAY_TASK_ID", uint64(info.ArrayTask))
	}
	list, nodes := jobNodes(l)
	set("SLURM_JOB_NODELIST", list)
	setUint("SLURM_JOB_NUM_NODES", uint64(nodes))
	setUint("SLURM_JOB_START_TIME", uint64(toStateTime(l, l.StartMs).Unix()))
	if l.EndMs > 0 {
		setUint("SLURM_JOB_END_TIME", uint64(toStateTime(l, l.EndMs).Unix()))
	}
	devices := l.GetResources().GetDevices()
	set("SLURM_JOB_GPUS", gpuIndexList(devices))
	env = append(env, p.inventory().VisibleEnv(devices, nil, false)...) // site programs can open all devices
	req := new(job.Request)
	if wire.Decode(info.GetRequest(), req) == nil {
		set("SLURM_JOB_WORK_DIR", req.Batch.WorkDir)
		set("SLURM_JOB_CONSTRAINTS", req.Placement.Constraint)
		set("SLURM_JOB_COMMENT", req.Comment)
		for _, o := range req.Options {
			set(opt.SiteVariable(o.Name), o.Value)
		}
	}
	return env
}

// gpuIndexList returns the node-wide indexes of a job's GPUs of all types, comma-separated and
// without ranges, as `nvidia-smi -i` expects.
func gpuIndexList(devices []*pb.AllocatedGres) string {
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
