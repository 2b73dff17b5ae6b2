package attempt

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"muster/api/pb"
	"muster/internal/siteprogram"
	"muster/job"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/host/cgroup"
)

// unkillableProgramTimeout is how long the UnkillableStepProgram may run, as in Slurm.
const unkillableProgramTimeout = 5 * time.Minute

// allSteps stands for every step of an attempt in a killLog.
const allSteps = ""

// killLog records which steps of an attempt have been sent SIGKILL. Steps are named as in
// launch.Tracker.LiveSteps. The maps are owned by the event loop.
type killLog struct {
	wholeJob atomic.Bool     // all of the attempt's processes have been sent SIGKILL
	watched  map[string]bool // a check for survivors is scheduled or done
	reported map[string]bool // found to be unkillable
}

// checkKilledSteps schedules a check for survivors in each attempt and step that has been sent
// SIGKILL since the last call.
func (s *Set) checkKilledSteps() {
	if s.Settings.Timers.UnkillableStepTimeout == 0 {
		return
	}
	for _, a := range s.runners {
		if a.kills.wholeJob.Load() {
			a.watchKilledStep(allSteps)
		}
	}
	for k, step := range s.Steps.KilledSteps() {
		if a := s.runners[k]; a != nil {
			a.watchKilledStep(step)
		}
	}
}

// watchKilledStep reports a step, or all steps, if processes remain after UnkillableStepTimeout.
func (a *runner) watchKilledStep(step string) {
	if a.kills.watched[step] || a.tracker == nil {
		return
	}
	if a.kills.watched == nil {
		a.kills.watched = map[string]bool{}
		a.kills.reported = map[string]bool{}
	}
	a.kills.watched[step] = true
	a.after(seconds(a.set.Settings.Timers.UnkillableStepTimeout), func() {
		if a.data.isParked {
			return
		}
		live := a.tracker.LiveSteps()
		slices.Sort(live)
		for _, name := range live {
			if (step == allSteps || step == name) && !a.kills.reported[name] && a.phase != lifecycle.Released {
				a.kills.reported[name] = true
				a.reportUnkillable(name)
			}
		}
	})
}

// reportUnkillable drains the node and runs the UnkillableStepProgram (slurm.conf(5)). The attempt
// keeps its resources until the processes exit, unless its job recovers in place.
func (a *runner) reportUnkillable(step string) {
	a.set.cfg.Log.Error("processes survived SIGKILL; draining node", "job", a.key.Job, "step", step, "timeout", seconds(a.set.Settings.Timers.UnkillableStepTimeout))
	reason := fmt.Sprintf("Kill task failed (JobId=%d StepId=%s)", a.key.Job, step)
	a.report(&pb.Report{AtMs: a.clock.now(), DrainReason: reason, Unkillable: a.kills.wholeJob.Load()})
	path := a.set.Settings.Programs.UnkillableStep
	if path == "" {
		return
	}
	jobID := strconv.FormatUint(uint64(a.key.Job), 10)
	stepID := numericStepID(step)
	env := []string{siteprogram.PathEnv(), "SLURM_JOB_SLUID=" + launch.SLUID(a.launch.GetInfo()),
		"SLURM_JOB_ID=" + jobID, "SLURM_JOBID=" + jobID, "SLURM_STEP_ID=" + stepID, "SLURM_STEPID=" + stepID}
	a.runBackground(func() {
		err := siteprogram.Run(a.set.ctx, unkillableProgramTimeout, []string{path}, func(cmd *exec.Cmd) {
			cmd.Dir = "/"
			cmd.Env = env
		})
		if err != nil && a.set.ctx.Err() == nil {
			a.set.cfg.Log.Error("unkillable_step_program failed", "job", a.key.Job, "step", step, "program", path, "err", err)
		}
	})
}

// numericStepID returns the decimal ID of a named step.
func numericStepID(name string) string {
	switch name {
	case cgroup.BatchStep:
		return strconv.FormatUint(uint64(job.BatchStep), 10)
	case cgroup.InteractiveStep:
		return strconv.FormatUint(uint64(job.InteractiveStep), 10)
	case cgroup.ExternStep:
		return strconv.FormatUint(uint64(job.ExternStep), 10)
	}
	return name
}
