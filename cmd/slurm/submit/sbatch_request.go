package submit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/env"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/internal/startlimit"
	"muster/job"
)

// buildRequest builds the submit request from the resolved options.
func (s *Submission) buildRequest() (*api.SubmitRequest, error) {
	leader := s.jobs[0]
	env, userEnv, err := s.jobEnvironment(leader)
	if err != nil {
		return nil, err
	}
	r := &api.SubmitRequest{Script: s.script, Environment: env, TestOnly: leader.Client.TestOnly}
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("get host name: %w", err)
	}
	for i, o := range s.jobs {
		o.Job.Batch.GetUserEnv = o.Job.Batch.GetUserEnv || userEnv
		if err := s.fillFromInvocation(o, host, i == 0); err != nil {
			return nil, err
		}
		j := api.SubmitJob{Request: o.Job, Array: o.Array, Dependency: o.Dependency, Hold: o.Hold, Requeue: o.RequeueChoice()}
		if o.Priority != nil {
			j.HasPriority = true
			j.Priority = *o.Priority
		}
		r.Jobs = append(r.Jobs, j)
	}
	return r, nil
}

// fillFromInvocation completes a component's request with values taken from this invocation, such
// as the default name, directories, umask and resource limits.
func (s *Submission) fillFromInvocation(o *opt.Options, host string, leader bool) error {
	r := &o.Job
	b := &r.Batch
	if r.Name == "" {
		switch {
		case s.early.Client.Wrapped:
			r.Name = "wrap"
		case len(s.args) > 0:
			r.Name = filepath.Base(s.args[0])
		default:
			r.Name = "sbatch"
		}
	}
	if b.WorkDir == "" {
		b.WorkDir = s.In.Dir
	}
	opt.ResolveStaging(r)
	b.SubmitDir = s.In.Dir
	b.SubmitHost = host
	b.Umask = Umask(s.In)
	r.SubmitLine = SubmitLine(s.In.Name, s.In.Args)
	if leader && len(s.args) > 0 {
		b.Command = s.args[0]
		b.Args = s.args[1:]
	}
	names, err := slurm.PropagatedLimits(o.Client.Propagate)
	if err != nil {
		return err
	}
	b.Rlimits, err = slurm.ReadLimits(names, SoftLimit)
	return err
}

// jobEnvironment returns the job's environment according to --export and --export-file. userEnv
// reports whether the user's login environment must be loaded as well.
func (s *Submission) jobEnvironment(o *opt.Options) (env []byte, userEnv bool, err error) {
	export, err := slurm.ParseExport(o.Job.Batch.Export)
	if err != nil {
		return nil, false, err
	}
	if o.SetFrom("export-file") == opt.Unset {
		env = export.Environment(s.In.Environ)
	} else if env, err = readExportFile(o.Client.ExportFile); err != nil {
		return nil, false, err
	}
	if o.Dependency != "" {
		env = slurm.JoinEnvironment(env, "SLURM_JOB_DEPENDENCY="+o.Dependency)
	}
	env = slurm.JoinEnvironment(env, OptionVariables(o, s.In.Getenv)...)
	if all, more, _ := strings.Cut(o.Job.Batch.Export, ","); strings.EqualFold(all, "ALL") && more != "" {
		env = slurm.JoinEnvironment(env, "SLURM_GET_USER_ENV=1") // Slurm sets this even though everything is exported
	}
	if len(s.jobs) > 1 {
		env = s.appendComponentVariables(env)
	}
	return env, export.UserEnv, nil
}

// OptionVariables returns the job's environment variables that follow from options and cannot be
// derived from the job record.
func OptionVariables(o *opt.Options, getenv func(string) (string, bool)) []string {
	out := slices.Concat(o.ExtraEnv, env.LauncherVars(getenv))
	if o.SetFrom("gpus-per-node") != opt.Unset { // the node cannot distinguish it from --gres
		out = append(out, "SLURM_GPUS_PER_NODE="+env.FormatGPUs(o.Job.GRES.PerNode))
	}
	switch o.Job.OOMKillStep {
	case job.Yes:
		out = append(out, "SLURM_OOM_KILL_STEP=1")
	case job.No:
		out = append(out, "SLURM_OOM_KILL_STEP=0")
	}
	if b := o.Step.MemBind; b != nil {
		out = append(out, b.Variables()...)
	}
	return out
}

// appendComponentVariables appends the variables that describe each component of a heterogeneous
// job.
func (s *Submission) appendComponentVariables(vars []byte) []byte {
	for i, o := range s.jobs {
		vars = slurm.JoinEnvironment(vars, env.HetComponentVars(i, &o.Job)...)
		if n := o.Job.Size.Tasks; n > 0 && o.SetFrom("ntasks") != opt.Unset {
			for _, name := range []string{"SLURM_NTASKS_HET_GROUP", "SLURM_NPROCS_HET_GROUP", "SLURM_NTASKS_PACK_GROUP", "SLURM_NPROCS_PACK_GROUP"} {
				vars = slurm.JoinEnvironment(vars, fmt.Sprintf("%s_%d=%d", name, i, n))
			}
		}
	}
	return vars
}

// readExportFile reads NUL-separated variables from a file, or from an open file descriptor if
// name is a number.
func readExportFile(name string) ([]byte, error) {
	f, err := openExportFile(name)
	if err != nil {
		return nil, &opt.Error{Text: "Could not open user environment file " + name, Hint: err.Error(), Code: 1}
	}
	defer f.Close()
	data, err := cli.ReadBounded(f, "Export file "+name)
	if errors.Is(err, syscall.EBADF) {
		return nil, &opt.Error{Text: "Could not open user environment file " + name, Hint: err.Error(), Code: 1}
	}
	if err != nil {
		return nil, err
	}
	var env []byte
	for _, v := range slurm.SplitEnvironment(data) {
		if key, _, ok := strings.Cut(v, "="); ok && key != "" {
			env = slurm.JoinEnvironment(env, v)
		}
	}
	return env, nil
}

func openExportFile(name string) (*os.File, error) {
	if fd, err := strconv.ParseUint(name, 10, 16); err == nil {
		if fd < 3 {
			return nil, fmt.Errorf("file descriptor %d is not allowed, use 3 or higher", fd)
		}
		return os.NewFile(uintptr(fd), "export-file"), nil
	}
	return os.Open(name)
}

// Umask returns the file mode creation mask for the job: SLURM_UMASK if set, otherwise that of
// this process.
func Umask(in *cli.Invocation) uint32 {
	if text, ok := in.Getenv("SLURM_UMASK"); ok {
		mask, _ := strconv.ParseUint(text, 8, 9) // an invalid value means 0, as in Slurm
		return uint32(mask)
	}
	return processUmask()
}

// processUmask returns this process's umask. It can only be read by setting it, so it is briefly
// 0.
func processUmask() uint32 {
	old := syscall.Umask(0)
	syscall.Umask(old)
	return uint32(old)
}

// SoftLimit returns the soft value of a resource limit; ^uint64(0) means unlimited.
func SoftLimit(number int) (uint64, error) {
	if number == syscall.RLIMIT_NOFILE { // the Go runtime raises this limit at startup
		if n, known := startlimit.OpenFiles(); known {
			return n, nil
		}
	}
	var l syscall.Rlimit
	if err := syscall.Getrlimit(number, &l); err != nil {
		return 0, err
	}
	return l.Cur, nil
}

// SubmitLine returns the command line as recorded with the job: the arguments joined by spaces,
// truncated to 4096 bytes.
func SubmitLine(name string, args []string) string {
	line := name + " " + strings.Join(args, " ")
	return strings.TrimRight(line[:min(len(line), 4096)], " ")
}
