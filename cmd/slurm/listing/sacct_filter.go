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
type acctChoice struct {
	constraints  []string // --constraints: the job requested one of these
	reasons      []string // --reason: the job's last pending reason is one of these
	flags        []string // --flags: the job has one of these scheduling flags
	associations []string // --associations: the job was charged to one of these IDs
	limit, upTo  job.Minutes
	limitGiven   bool
	upToGiven    bool
	truncate     bool    // --truncate: clip times to the time window
	expandPaths  bool    // --expand-patterns
	wholeHet     job.Tri // --whole-hetjob: whether one component selects all
	named        []api.JobRef
	windowStarts job.Time
	windowEnds   job.Time
}

// applyOption applies g if it is a filter option and reports that in handled. If stop is true, the
// value was invalid and the command must exit with code.
func (a *acctChoice) take(in *cli.Invocation, g *opt.Given) (taken bool, code int, stop bool) {
	switch g.Flag.Name {
	case "constraints":
		a.constraints = append(a.constraints, cli.Words(g.Value)...)
	case "associations":
		a.associations = append(a.associations, cli.Words(g.Value)...)
	case "reason":
		for _, w := range cli.Words(g.Value) {
			if !job.IsReason(w) {
				code, stop = fatal(in, "unrecognized job reason value '%s'", w)
				return true, code, stop
			}
			a.reasons = append(a.reasons, w)
		}
	case "flags":
		for _, w := range cli.Words(g.Value) {
			if !slices.ContainsFunc(acctFlags(), func(f string) bool { return strings.EqualFold(f, w) }) {
				code, stop = fail(in, "str_2_job_flags: Invalid job flag %s", w)
				return true, code, stop
			}
			a.flags = append(a.flags, strings.ToLower(w))
		}
	case "timelimit-min", "timelimit-max":
		m, err := slurm.ParseTimeLimit(g.Value)
		if err != nil || m == 0 || strings.Trim(g.Value, "0:") == "" { // elsewhere a zero time means unlimited
			code, stop = fatal(in, "Invalid time limit specification")
			return true, code, stop
		}
		if g.Flag.Name == "timelimit-min" {
			a.limit = m
			a.limitGiven = true
		} else {
			a.upTo = m
			a.upToGiven = true
		}
	case "whole-hetjob":
		switch strings.ToLower(g.Value) {
		case "", "yes", "y":
			a.wholeHet = job.Yes
		case "no", "n":
			a.wholeHet = job.No
		default:
			code, stop = fail(in, "Invalid --whole-hetjob value \"%s\". Valid values: [yes|no].", g.Value)
			return true, code, stop
		}
	case "truncate":
		a.truncate = true
	case "expand-patterns":
		a.expandPaths = true
	default:
		return false, 0, false
	}
	return true, 0, false
}

// jobFlagNames returns the valid values of --flags.
func acctFlags() []string {
	return []string{"None", "SchedSubmit", "SchedMain", "SchedBackfill", "StartReceived"}
}

// matchesFlags reports whether a job has one of the flags given with --flags.
func (a *acctChoice) handled(r *api.JobRecord) bool {
	had := strings.Split(strings.ToLower(format.AcctFlags(r)), ",")
	if len(a.flags) == 1 && a.flags[0] == "none" {
		return had[0] == ""
	}
	return slices.ContainsFunc(a.flags, func(f string) bool { return slices.Contains(had, f) })
}

// matches reports whether a job passes the filter. --timelimit-min without --timelimit-max selects
// exactly that limit.
func (a *acctChoice) keeps(r *api.JobRecord) bool {
	hasLimitRange := a.limitGiven && a.upToGiven
	limit := r.Times.Limit
	switch {
	case len(a.associations) > 0 && !slices.Contains(a.associations, strconv.FormatInt(slurm.AssociationNumber(r.Account, r.Owner.User, ""), 10)):
		return false
	case a.flags != nil && !a.handled(r):
		return false
	case a.limitGiven && !a.upToGiven && limit != a.limit:
		return false
	case hasLimitRange && (limit < a.limit || limit > a.upTo):
		return false
	case a.constraints != nil && (r.Request == nil || !slices.Contains(a.constraints, r.Request.Place.Constraint)):
		return false
	case a.reasons != nil && !slices.ContainsFunc(a.reasons, func(w string) bool { return strings.EqualFold(w, format.AcctReason(r)) }):
		return false
	}
	onlyNamedComponents := a.wholeHet == job.No && r.Het.Leader != 0 && len(a.named) > 0
	return !onlyNamedComponents || slices.ContainsFunc(a.named, func(ref api.JobRef) bool {
		if ref.HasHet {
			return ref.ID == r.Het.Leader && ref.Offset == r.Het.Offset
		}
		return ref.ID == r.ID
	})
}

// setJobs records the jobs given with --jobs. With --whole-hetjob=yes it changes refs in place to
// select all components.
func (a *acctChoice) nameJobs(refs []api.JobRef) {
	for i := range refs {
		if a.wholeHet == job.Yes {
			refs[i].HasHet, refs[i].Offset = false, 0
		}
	}
	a.named = refs
}

// clipToWindow implements --truncate by clipping a job's start and end to the time window.
func (a *acctChoice) cut(r *api.JobRecord) {
	if !a.truncate {
		return
	}
	t := &r.Times
	if t.Start != 0 && t.Start < a.windowStarts {
		t.Start = a.windowStarts
	}
	if a.windowEnds != 0 && t.End > a.windowEnds {
		t.End = a.windowEnds
	}
}

// apply removes the jobs that do not match from list and clips the times of the rest.
func (a *acctChoice) choose(list *api.JobList) {
	list.Jobs = slices.DeleteFunc(list.Jobs, func(r api.JobRecord) bool { return !a.keeps(&r) })
	for i := range list.Jobs {
		a.cut(&list.Jobs[i])
	}
}
