package noded

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"muster/api/pb"
	"muster/internal/siteprogram"
)

// Drain reasons for a failed prolog or epilog, in Slurm's wording.
const (
	reasonPrologError = "Prolog error"
	reasonEpilogError = "Epilog error"
)

// maxReasonOutput bounds the bytes of a program's output in a drain reason.
const maxReasonOutput = 200

// drainReason returns reason, followed on the same line by the end of the output of the program that
// failed with err.
func drainReason(reason string, err error) string {
	failure, ok := errors.AsType[*siteprogram.OutputError](err)
	if !ok {
		return reason
	}
	output := strings.Join(strings.FieldsFunc(failure.Output, unicode.IsControl), " ")
	if len(output) > maxReasonOutput {
		output = "..." + output[len(output)-maxReasonOutput:]
	}
	return reason + ": " + strings.ToValidUTF8(output, "")
}

// prologError marks an error as a prolog failure, which drains the node.
type prologError struct{ err error }

func (p prologError) Error() string { return p.err.Error() }
func (p prologError) Unwrap() error { return p.err }

// runProlog runs the Prolog (slurm.conf(5)) before anything is created for the job. As in Slurm, a
// job canceled in the meantime waits for the prolog, so ctx must be the daemon's context.
func (p *preparer) runProlog(ctx context.Context, a *attempt) error {
	patterns := a.hooks.Settings.Programs.Prolog
	if len(patterns) == 0 {
		return nil
	}
	env := append(p.siteProgramEnv(a.launch), "SLURM_SCRIPT_CONTEXT=prolog_slurmd")
	if err := p.runSitePrograms(ctx, a, patterns, env); err != nil {
		p.log.Error("prolog failed; draining node", "job", a.key.Job, "attempt", a.key.Attempt, "err", err)
		return prologError{fmt.Errorf("prolog %w", err)}
	}
	return nil
}

// epilogEnvTimeout is how long a node that has reported the end of a batch script waits for the
// leader to send the epilog's environment. Only the leader knows the exit codes of all steps.
const epilogEnvTimeout = 5 * time.Second

// awaitEpilogEnv waits until the leader has sent the epilog's environment, or epilogEnvTimeout.
func (a *attempt) awaitEpilogEnv(ctx context.Context) {
	select {
	case e := <-a.epilogEnv:
		a.setEpilogEnv(e)
	case <-time.After(epilogEnvTimeout):
	case <-ctx.Done():
	}
}

// setEpilogEnv stores the environment for the epilog, unless one is stored already.
func (a *attempt) setEpilogEnv(e *pb.EpilogEnv) {
	select {
	case a.epilogEnv <- e:
	default:
	}
}

// runEpilog runs the Epilog after the job's last process has exited. It returns the reason to
// drain the node, or "" on success. The epilog may run twice if noded stops during the first run.
func (p *preparer) runEpilog(ctx context.Context, a *attempt, o *outcome) (drain string) {
	env := append(slices.Clip(a.hooks.Env), "SLURM_SCRIPT_CONTEXT=epilog_slurmd")
	select {
	case e := <-a.epilogEnv:
		env = append(env, p.siteProgramEnv(&pb.Launch{ProgramEnv: e.Env, Resources: a.launch.Resources})...)
	default: // the job continues without this node, or the leader does not know yet that it has ended
		env = append(env, p.siteProgramEnv(a.launch)...)
		env = append(env, fmt.Sprintf("SLURM_JOB_EXIT_CODE=%d", o.code<<8|o.signal&0x7f),
			fmt.Sprintf("SLURM_JOB_EXIT_CODE2=%d:%d", o.code, o.signal), "SLURM_JOB_DERIVED_EC=0")
	}
	err := p.runSitePrograms(ctx, a, a.hooks.Settings.Programs.Epilog, env)
	if err == nil || ctx.Err() != nil {
		return ""
	}
	p.log.Error("epilog failed; draining node", "job", a.key.Job, "attempt", a.key.Attempt, "err", err)
	return drainReason(reasonEpilogError, err)
}

// runSitePrograms runs the prologs or epilogs that patterns match until one fails. They run as the
// daemon's user, in / and without any of the job owner's environment.
func (p *preparer) runSitePrograms(ctx context.Context, a *attempt, patterns, env []string) error {
	programs, err := siteprogram.Expand(patterns)
	if err != nil {
		return fmt.Errorf("%w on node %s", err, p.cfg.Name)
	}
	for _, program := range programs {
		err := siteprogram.Run(ctx, seconds(a.hooks.Settings.Programs.Timeout), []string{program}, func(cmd *exec.Cmd) {
			cmd.Dir = "/"
			cmd.Env = env
		}, nil)
		if err != nil {
			return fmt.Errorf("%s on node %s: %w", program, p.cfg.Name, err)
		}
	}
	return nil
}

// siteProgramEnv returns the environment that describes a job and this node to a site program.
func (p *preparer) siteProgramEnv(l *pb.Launch) []string {
	env := []string{siteprogram.PathEnv, "SLURMD_NODENAME=" + p.cfg.Name, "MUSTER_SOCKET=" + p.cfg.Socket}
	for _, variable := range l.ProgramEnv {
		env = append(env, string(variable))
	}
	devices := l.GetResources().GetDevices()
	if gpus := gpuIndexList(devices); gpus != "" {
		env = append(env, "SLURM_JOB_GPUS="+gpus)
	}
	return append(env, p.inventory().VisibleEnv(devices, nil, false)...) // site programs can open all devices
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
