package listing

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/api/slurm/opt"
	"muster/cmd/slurm/cli"
	"muster/job"
)

// sacctFilter holds the selections that sacct applies on the client, because the job history has
// no index for them.
type sacctFilter struct {
	constraints        []string // --constraints: the job requested one of these
	reasons            []string // --reason: the job's last pending reason is one of these
	flags              []string // --flags: the job has one of these scheduling flags
	associations       []string // --associations: the job was charged to one of these IDs
	minLimit, maxLimit job.Minutes
	hasMinLimit        bool
	hasMaxLimit        bool
	truncate           bool         // --truncate: clip times to the time window
	expandPaths        bool         // --expand-patterns
	wholeHet           job.TriState // --whole-hetjob: whether one component selects all
	jobs               []api.JobRef
	windowStart        job.Time
	windowEnd          job.Time
}

// applyOption applies g if it is a filter option and reports that in handled. If stop is true, the
// value was invalid and the command must exit with code.
func (sf *sacctFilter) applyOption(in *cli.Invocation, g *opt.ParsedFlag) (handled bool, code int, stop bool) {
	switch g.Flag.Name {
	case "constraints":
		sf.constraints = append(sf.constraints, cli.SplitList(g.Value)...)
	case "associations":
		sf.associations = append(sf.associations, cli.SplitList(g.Value)...)
	case "reason":
		for _, w := range cli.SplitList(g.Value) {
			if !job.IsReason(w) {
				code, stop = fatalf(in, "unrecognized job reason value '%s'", w)
				return true, code, stop
			}
			sf.reasons = append(sf.reasons, w)
		}
	case "flags":
		for _, w := range cli.SplitList(g.Value) {
			if !slices.ContainsFunc(jobFlagNames(), func(f string) bool { return strings.EqualFold(f, w) }) {
				code, stop = failf(in, "str_2_job_flags: Invalid job flag %s", w)
				return true, code, stop
			}
			sf.flags = append(sf.flags, strings.ToLower(w))
		}
	case "timelimit-min", "timelimit-max":
		m, err := slurm.ParseTimeLimit(g.Value)
		if err != nil || m == 0 || strings.Trim(g.Value, "0:") == "" { // elsewhere a zero time means unlimited
			code, stop = fatalf(in, "Invalid time limit specification")
			return true, code, stop
		}
		if g.Flag.Name == "timelimit-min" {
			sf.minLimit = m
			sf.hasMinLimit = true
		} else {
			sf.maxLimit = m
			sf.hasMaxLimit = true
		}
	case "whole-hetjob":
		switch strings.ToLower(g.Value) {
		case "", "yes", "y":
			sf.wholeHet = job.Yes
		case "no", "n":
			sf.wholeHet = job.No
		default:
			code, stop = failf(in, "Invalid --whole-hetjob value \"%s\". Valid values: [yes|no].", g.Value)
			return true, code, stop
		}
	case "truncate":
		sf.truncate = true
	case "expand-patterns":
		sf.expandPaths = true
	default:
		return false, 0, false
	}
	return true, 0, false
}

// jobFlagNames returns the valid values of --flags.
func jobFlagNames() []string {
	return []string{"None", "SchedSubmit", "SchedMain", "SchedBackfill", "StartReceived"}
}

// matchesFlags reports whether a job has one of the flags given with --flags.
func (sf *sacctFilter) matchesFlags(r *api.JobRecord) bool {
	jobFlags := strings.Split(strings.ToLower(format.AcctFlags(r)), ",")
	if len(sf.flags) == 1 && sf.flags[0] == "none" {
		return jobFlags[0] == ""
	}
	return slices.ContainsFunc(sf.flags, func(f string) bool { return slices.Contains(jobFlags, f) })
}

// matches reports whether a job passes the filter. --timelimit-min without --timelimit-max selects
// exactly that limit.
func (sf *sacctFilter) matches(r *api.JobRecord) bool {
	hasLimitRange := sf.hasMinLimit && sf.hasMaxLimit
	limit := r.Times.Limit
	switch {
	case len(sf.associations) > 0 && !slices.Contains(sf.associations, strconv.FormatInt(slurm.AssociationID(r.Account, r.Owner.User, ""), 10)):
		return false
	case sf.flags != nil && !sf.matchesFlags(r):
		return false
	case sf.hasMinLimit && !sf.hasMaxLimit && limit != sf.minLimit:
		return false
	case hasLimitRange && (limit < sf.minLimit || limit > sf.maxLimit):
		return false
	case sf.constraints != nil && (r.Request == nil || !slices.Contains(sf.constraints, r.Request.Placement.Constraint)):
		return false
	case sf.reasons != nil && !slices.ContainsFunc(sf.reasons, func(w string) bool { return strings.EqualFold(w, format.AcctReason(r)) }):
		return false
	}
	onlyNamedComponents := sf.wholeHet == job.No && r.Het.Leader != 0 && len(sf.jobs) > 0
	return !onlyNamedComponents || slices.ContainsFunc(sf.jobs, func(ref api.JobRef) bool {
		if ref.HasHet {
			return ref.ID == r.Het.Leader && ref.Offset == r.Het.Offset
		}
		return ref.ID == r.ID || ref.SLUID != 0 && matchesJob(&ref, r)
	})
}

// setJobs records the jobs given with --jobs. With --whole-hetjob=yes it changes refs in place to
// select all components.
func (sf *sacctFilter) setJobs(refs []api.JobRef) {
	for i := range refs {
		if sf.wholeHet == job.Yes {
			refs[i].HasHet, refs[i].Offset = false, 0
		}
	}
	sf.jobs = refs
}

// clipToWindow implements --truncate by clipping a job's start and end to the time window.
func (sf *sacctFilter) clipToWindow(r *api.JobRecord) {
	if !sf.truncate {
		return
	}
	t := &r.Times
	if t.Start != 0 && t.Start < sf.windowStart {
		t.Start = sf.windowStart
	}
	if sf.windowEnd != 0 && t.End > sf.windowEnd {
		t.End = sf.windowEnd
	}
}

// apply removes the jobs that do not match from list and clips the times of the rest.
func (sf *sacctFilter) apply(list *api.JobList) {
	list.Jobs = slices.DeleteFunc(list.Jobs, func(r api.JobRecord) bool { return !sf.matches(&r) })
	for i := range list.Jobs {
		sf.clipToWindow(&list.Jobs[i])
	}
}
