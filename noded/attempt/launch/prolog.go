package launch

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
	"muster/noded/hook"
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

// PrologError is a failure of the prolog, which drains the node.
type PrologError struct{ err error }

// Error implements error.
func (e PrologError) Error() string { return e.err.Error() }

// Unwrap returns the cause.
func (e PrologError) Unwrap() error { return e.err }

// DrainReason returns the reason to drain the node.
func (e PrologError) DrainReason() string { return drainReason(reasonPrologError, e.err) }

// RunProlog runs the Prolog (slurm.conf(5)) before anything is created for the job. Its error is a
// PrologError. As in Slurm, a job canceled in the meantime waits for the prolog, so ctx must be the daemon's
// context.
func (p *Preparer) RunProlog(ctx context.Context, a *hook.Attempt) error {
	l := a.Launch
	patterns := a.Settings.Programs.Prolog
	if len(patterns) == 0 {
		return nil
	}
	env := append(p.SiteProgramEnv(l), "SLURM_SCRIPT_CONTEXT=prolog_slurmd")
	if err := p.runSitePrograms(ctx, a, patterns, env); err != nil {
		p.cfg.Log.Error("prolog failed; draining node", "job", l.Attempt.Job, "attempt", l.Attempt.Attempt, "err", err)
		return PrologError{fmt.Errorf("prolog %w", err)}
	}
	return nil
}

// RunEpilog runs the Epilog after the job's last process has exited. It returns the reason to
// drain the node, or "" on success. The epilog may run twice if noded stops during the first run.
//
// leaderEnv describes the job's end. It is nil if the job continues without this node, or if the leader does
// not know yet that it has ended; the exit code and signal on this node then take its place.
func (p *Preparer) RunEpilog(ctx context.Context, a *hook.Attempt, leaderEnv *pb.EpilogEnv, code, signal uint32) (drain string) {
	l := a.Launch
	env := append(slices.Clip(a.Env), "SLURM_SCRIPT_CONTEXT=epilog_slurmd")
	if leaderEnv != nil {
		env = append(env, p.SiteProgramEnv(&pb.Launch{ProgramEnv: leaderEnv.Env, Resources: l.Resources})...)
	} else {
		env = append(env, p.SiteProgramEnv(l)...)
		env = append(env, fmt.Sprintf("SLURM_JOB_EXIT_CODE=%d", code<<8|signal&0x7f),
			fmt.Sprintf("SLURM_JOB_EXIT_CODE2=%d:%d", code, signal), "SLURM_JOB_DERIVED_EC=0")
	}
	err := p.runSitePrograms(ctx, a, a.Settings.Programs.Epilog, env)
	if err == nil || ctx.Err() != nil {
		return ""
	}
	p.cfg.Log.Error("epilog failed; draining node", "job", l.Attempt.Job, "attempt", l.Attempt.Attempt, "err", err)
	return drainReason(reasonEpilogError, err)
}

// runSitePrograms runs the prologs or epilogs that patterns match until one fails. They run as the
// daemon's user, in / and without any of the job owner's environment.
func (p *Preparer) runSitePrograms(ctx context.Context, a *hook.Attempt, patterns, env []string) error {
	programs, err := siteprogram.Expand(patterns)
	if err != nil {
		return fmt.Errorf("%w on node %s", err, p.cfg.Node)
	}
	for _, program := range programs {
		err := siteprogram.Run(ctx, time.Duration(a.Settings.Programs.Timeout)*time.Second, []string{program}, func(cmd *exec.Cmd) {
			cmd.Dir = "/"
			cmd.Env = env
		})
		if err != nil {
			return fmt.Errorf("%s on node %s: %w", program, p.cfg.Node, err)
		}
	}
	return nil
}

// SiteProgramEnv returns the environment that describes a job and this node to a site program.
func (p *Preparer) SiteProgramEnv(l *pb.Launch) []string {
	env := []string{siteprogram.PathEnv(), "SLURMD_NODENAME=" + p.cfg.Node, "MUSTER_SOCKET=" + p.cfg.Socket}
	for _, variable := range l.ProgramEnv {
		env = append(env, string(variable))
	}
	devices := l.GetResources().GetDevices()
	if gpus := GPUIndexList(devices); gpus != "" {
		env = append(env, "SLURM_JOB_GPUS="+gpus)
	}
	return append(env, p.cfg.Inventory().VisibleEnv(devices, nil, false)...) // site programs can open all devices
}

// GPUIndexList returns the node-wide indexes of a job's GPUs of all types, comma-separated and
// without ranges, as `nvidia-smi -i` expects.
func GPUIndexList(devices []*pb.AllocatedGres) string {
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
