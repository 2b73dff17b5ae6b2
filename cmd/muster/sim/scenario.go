package sim

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"muster/sched/sim/trace"
	"muster/slurm"
	"muster/slurm/opt"
)

// readScenario parses a hand-written workload whose jobs are described with sbatch options.
func readScenario(data []byte) (*trace.Workload, error) {
	return trace.ParseScenario(data, parseSbatchOptions)
}

// parseSbatchOptions parses the sbatch options of one scenario line. Its --dependency refers to
// other lines by name.
func parseSbatchOptions(args []string, named trace.NameResolver) (*trace.Submission, error) {
	given, rest, err := opt.Getopt(args, opt.Flags(opt.Sbatch), true)
	if err != nil {
		return nil, err
	}
	if len(rest) > 0 {
		return nil, errors.New(rest[0] + " is not an sbatch option")
	}
	o := opt.NewOptions(&opt.Input{Program: opt.Sbatch, Now: time.Unix(0, 0).UTC(), Dir: "/", UID: 1000, ReadFile: opt.ReadNodeFile})
	if err := o.Apply(given, opt.FromCommandLine); err != nil {
		return nil, err
	}
	if err := o.Finish(); err != nil {
		return nil, err
	}
	if o.Hold || o.Job.Timing.Begin != 0 || o.Job.Timing.Deadline != 0 {
		return nil, errors.New("--hold, --begin and --deadline are not simulated; use at=")
	}
	r := o.Job
	r.Size.MinCPUs = r.Size.LeastCPUs()
	submission := &trace.Submission{Request: &r}
	if o.Array != "" {
		a, err := slurm.ParseArray(o.Array, slurm.MaxArrayIndex+1)
		if err != nil {
			return nil, fmt.Errorf("--array=%s: %w", o.Array, err)
		}
		submission.Array = &trace.Array{Tasks: a.Tasks, Limit: a.Limit, Bounds: a.Bounds}
	}
	text, err := resolveDependencyNames(o.Dependency, named)
	if err == nil {
		submission.Deps, submission.AnyDep, err = slurm.ParseDependency(text)
	}
	if err != nil {
		return nil, fmt.Errorf("--dependency=%s: %w", o.Dependency, err)
	}
	return submission, nil
}

// resolveDependencyNames replaces each line name in a dependency expression with the IDs of all
// jobs on that line.
func resolveDependencyNames(text string, named trace.NameResolver) (string, error) {
	if text == "" {
		return "", nil
	}
	separator := byte(',')
	if strings.Contains(text, "?") {
		separator = '?'
	}
	parts := slurm.SplitOutsideBrackets(text, separator)
	for i, part := range parts {
		kind, targets, ok := strings.Cut(part, ":")
		switch {
		case !ok && strings.EqualFold(part, "singleton"):
			continue
		case !ok:
			// Slurm treats a bare job ID as afterany.
			kind = "afterany"
			targets = part
		}
		out := []string{kind}
		for target := range strings.SplitSeq(targets, ":") {
			name, rest := target, ""
			if at := strings.IndexAny(target, "_+("); at >= 0 {
				name = target[:at]
				rest = target[at:]
			}
			ids, err := named(name)
			if err != nil {
				return "", err
			}
			for _, id := range ids {
				out = append(out, strconv.FormatInt(id, 10)+rest)
			}
		}
		parts[i] = strings.Join(out, ":")
	}
	return strings.Join(parts, string(separator)), nil
}
