package listing

import (
	"slices"
	"strings"

	"muster/cmd/slurm/cli"
	"muster/job"
	"muster/slurm"
	"muster/slurm/acctfilter"
	"muster/slurm/opt"
)

// applyFilterOption applies g if it is a filter option and reports that in handled. If stop is true, the
// value was invalid and the command must exit with code.
func applyFilterOption(in *cli.Invocation, f *acctfilter.Filter, g *opt.ParsedFlag) (handled bool, code int, stop bool) {
	switch g.Flag.Name {
	case "constraints":
		f.Constraints = append(f.Constraints, cli.SplitList(g.Value)...)
	case "associations":
		f.Associations = append(f.Associations, cli.SplitList(g.Value)...)
	case "reason":
		for _, w := range cli.SplitList(g.Value) {
			if !job.IsReason(w) {
				code, stop = fatalf(in, "unrecognized job reason value '%s'", w)
				return true, code, stop
			}
			f.Reasons = append(f.Reasons, w)
		}
	case "flags":
		for _, w := range cli.SplitList(g.Value) {
			if !slices.ContainsFunc(jobFlagNames(), func(name string) bool { return strings.EqualFold(name, w) }) {
				code, stop = failf(in, "str_2_job_flags: Invalid job flag %s", w)
				return true, code, stop
			}
			f.Flags = append(f.Flags, strings.ToLower(w))
		}
	case "timelimit-min", "timelimit-max":
		m, err := slurm.ParseTimeLimit(g.Value)
		if err != nil || m == 0 || strings.Trim(g.Value, "0:") == "" { // elsewhere a zero time means unlimited
			code, stop = fatalf(in, "Invalid time limit specification")
			return true, code, stop
		}
		if g.Flag.Name == "timelimit-min" {
			f.MinLimit = m
			f.HasMinLimit = true
		} else {
			f.MaxLimit = m
			f.HasMaxLimit = true
		}
	case "whole-hetjob":
		switch strings.ToLower(g.Value) {
		case "", "yes", "y":
			f.WholeHet = job.Yes
		case "no", "n":
			f.WholeHet = job.No
		default:
			code, stop = failf(in, "Invalid --whole-hetjob value \"%s\". Valid values: [yes|no].", g.Value)
			return true, code, stop
		}
	case "truncate":
		f.Truncate = true
	default:
		return false, 0, false
	}
	return true, 0, false
}

// jobFlagNames returns the valid values of --flags.
func jobFlagNames() []string {
	return []string{"None", "SchedSubmit", "SchedMain", "SchedBackfill", "StartReceived"}
}
