package steps

import (
	"os"
	"path/filepath"
	"strconv"

	"muster/job"
	"muster/slurm/env"
)

// interactiveCommand returns the command with which salloc starts its shell in the job's
// interactive step. options are srun's arguments in shell syntax (InteractiveStepOptions in
// slurm.conf(5)). container is nil unless the job has container options.
func interactiveCommand(options string, container *job.Container) []string {
	srun := "srun"
	if self, err := os.Executable(); err == nil { // salloc may have been started without PATH
		sibling := filepath.Join(filepath.Dir(self), srun)
		if _, err := os.Stat(sibling); err == nil {
			srun = sibling
		}
	}
	command := []string{"/bin/sh", "-c", `: "${SHELL:=/bin/sh}"; exec "$0" "$@" ` + options, srun}
	if container != nil && container.Bundle != "" { // srun inherits the other container options
		command = append(command, "--container="+container.Bundle)
	}
	return command
}

// interactiveEnvironment returns the environment of the interactive step: vars, with the variables
// that identify the step. The allocation's variables are unchanged, because srun reads
// them in the step's shell.
func (s *stepRunner) interactiveEnvironment(vars []string) []byte {
	id := strconv.FormatUint(uint64(s.grant.Job), 10)
	step := strconv.Itoa(int(int32(s.grant.Step))) // -6, as in Slurm
	return env.Merge(vars, []string{
		"SLURM_JOB_ID=" + id, "SLURM_JOBID=" + id, "SLURM_STEP_ID=" + step, "SLURM_STEPID=" + step,
		"SLURM_STEP_NODELIST=" + s.grant.Nodes[0].Name, "SLURM_STEP_NUM_NODES=1", "SLURM_STEP_NUM_TASKS=1", "SLURM_STEP_TASKS_PER_NODE=1",
	})
}
