package sacctfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
)

// addStep parses a step's line and adds the step to the job.
func (b *jobBuilder) addStep(r *row) error {
	_, name, ok := strings.Cut(r.get("jobidraw"), ".")
	id, err := parseStepID(name)
	if !ok || err != nil {
		return fmt.Errorf("invalid step ID in JobIDRaw %q", r.get("jobidraw"))
	}
	s := job.Step{ID: id, Name: r.get("jobname"), CommandLine: r.get("submitline"), Container: r.get("container"),
		Stdin: r.get("stdin"), Stdout: r.get("stdout"), Stderr: r.get("stderr")}
	if s.State, _, err = parseState(r.get("state")); err != nil {
		return err
	}
	if !s.State.HasEnded() {
		s.State = job.Cancelled // the job has ended, so the step's end record was lost
	}
	if s.Start, err = r.parseTime("start"); err != nil {
		return err
	}
	if s.End, err = r.parseTime("end"); err != nil {
		return err
	}
	s.End = max(s.End, s.Start)
	if s.ExitCode, s.Signal, err = parseExitCode(r.get("exitcode")); err != nil {
		return err
	}
	allocated, err := parseTRES(r.get("alloctres"))
	if err != nil {
		return err
	}
	tasks, err := r.parseUint("ntasks", 1<<31)
	if err != nil {
		return err
	}
	s.Tasks = uint32(tasks)
	s.CPUs = allocated.CPUs
	s.MemoryMB = allocated.MemoryMB
	s.GRES = toDeviceShares(allocated.GRES)
	names, err := hostlist.Expand(r.get("nodelist"))
	if err != nil {
		return fmt.Errorf("invalid NodeList %.60q", r.get("nodelist"))
	}
	for _, n := range names {
		if node, ok := b.nodes[n]; ok {
			s.Nodes = append(s.Nodes, node)
		}
	}
	if s.Usage, err = r.parseUsage(); err != nil {
		return err
	}
	b.job.Attempt.Steps = append(b.job.Attempt.Steps, s)
	return nil
}

func parseStepID(name string) (job.StepID, error) {
	switch name {
	case "batch":
		return job.BatchStep, nil
	case "extern":
		return job.ExternStep, nil
	case "interactive":
		return job.InteractiveStep, nil
	}
	name, _, _ = strings.Cut(name, "+") // a component of a heterogeneous step
	n, err := strconv.ParseUint(name, 10, 31)
	return job.StepID(n), err
}

// parseUsage parses the measured resource usage of a job or step.
func (r *row) parseUsage() (u job.Usage, err error) {
	if u.UserUS, err = parseMicroseconds(r.get("usercpu")); err != nil {
		return u, err
	}
	if u.SystemUS, err = parseMicroseconds(r.get("systemcpu")); err != nil {
		return u, err
	}
	if u.MaxRSSKB, err = slurm.ParseSize(r.get("maxrss"), slurm.Kilo); err != nil {
		return u, err
	}
	u.MaxVMKB, err = slurm.ParseSize(r.get("maxvmsize"), slurm.Kilo)
	return u, err
}

// setScriptUsage sets the batch script's usage from the batch step or, if the file lists no steps
// for the job, from the job's own line.
func (b *jobBuilder) setScriptUsage(hasSteps bool) error {
	at := slices.IndexFunc(b.job.Attempt.Steps, func(s job.Step) bool { return s.ID == job.BatchStep })
	switch {
	case at >= 0:
		b.job.Attempt.Result.Usage = b.job.Attempt.Steps[at].Usage
	case hasSteps:
		b.job.Request.Interactive = true // steps without a batch step mean that there was no script
	default:
		var err error
		b.job.Attempt.Result.Usage, err = b.parseUsage()
		return err
	}
	return nil
}
