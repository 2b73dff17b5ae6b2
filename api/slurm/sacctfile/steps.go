package sacctfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
	"muster/job"
)

// step adds a step.
func (b *builder) step(r *row) error {
	_, name, ok := strings.Cut(r.get("jobidraw"), ".")
	id, err := stepID(name)
	if !ok || err != nil {
		return fmt.Errorf("JobIDRaw is %q, which is no step", r.get("jobidraw"))
	}
	s := job.Step{ID: id, Name: r.get("jobname")}
	if s.State, _, err = stateOf(r.get("state")); err != nil {
		return err
	}
	if !s.State.Ended() {
		s.State = job.Cancelled // its end was lost, as that of its job was not
	}
	if s.Start, err = r.moment("start"); err != nil {
		return err
	}
	if s.End, err = r.moment("end"); err != nil {
		return err
	}
	s.End = max(s.End, s.Start)
	if s.ExitCode, s.Signal, err = exit(r.get("exitcode")); err != nil {
		return err
	}
	held, err := parseTRES(r.get("alloctres"))
	if err != nil {
		return err
	}
	tasks, err := r.number("ntasks", 1<<31)
	if err != nil {
		return err
	}
	s.Tasks = uint32(tasks)
	s.CPUs = held.cpus
	s.MemoryMB = held.memoryMB
	s.Devices = devicesOf(held.devices)
	names, err := hostlist.Expand(r.get("nodelist"))
	if err != nil {
		return fmt.Errorf("NodeList is %.60q, which is no list of nodes", r.get("nodelist"))
	}
	for _, n := range names {
		if node, ok := b.nodes[n]; ok {
			s.Nodes = append(s.Nodes, node)
		}
	}
	if s.Usage, err = r.used(); err != nil {
		return err
	}
	b.job.Steps = append(b.job.Steps, s)
	return nil
}

func stepID(name string) (job.StepID, error) {
	switch name {
	case "batch":
		return job.BatchStep, nil
	case "extern":
		return job.ExternStep, nil
	case "interactive":
		return job.InteractiveStep, nil
	}
	n, err := strconv.ParseUint(name, 10, 31)
	return job.StepID(n), err
}

// used is what a job or a step was measured to use.
func (r *row) used() (u job.Usage, err error) {
	if u.UserUS, err = span(r.get("usercpu")); err != nil {
		return u, err
	}
	if u.SystemUS, err = span(r.get("systemcpu")); err != nil {
		return u, err
	}
	if u.MaxRSSKB, err = size(r.get("maxrss"), 10); err != nil {
		return u, err
	}
	u.MaxVMKB, err = size(r.get("maxvmsize"), 10)
	return u, err
}

// usage sets what the script used: the batch step's, or, in a file without steps, the
// job's.
func (b *builder) usage(steps bool) error {
	at := slices.IndexFunc(b.job.Steps, func(s job.Step) bool { return s.ID == job.BatchStep })
	switch {
	case at >= 0:
		b.job.End.Usage = b.job.Steps[at].Usage
	case steps:
		b.job.Request.Interactive = true // there was no script
	default:
		var err error
		b.job.End.Usage, err = b.used()
		return err
	}
	return nil
}
