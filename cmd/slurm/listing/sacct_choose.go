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

// acctChoice holds the selections of sacct that are made here, since the cluster
// has no index for them.
type acctChoice struct {
	constraints  []string // --constraints: the job asked for one of these
	reasons      []string // --reason: it waited last for one of these
	flags        []string // --flags: it was handled in one of these ways
	associations []string // --associations: it was charged to one of these numbers
	limit, upTo  job.Minutes
	limitGiven   bool
	upToGiven    bool
	truncate     bool    // --truncate: times are cut to the window
	expandPaths  bool    // --expand-patterns
	wholeHet     job.Tri // --whole-hetjob: what the id of a component means
	named        []api.JobRef
	windowStarts job.Time
	windowEnds   job.Time
}

// take acts on one option; false if it is none of these, or with a complaint.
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
		if err != nil || m == 0 || strings.Trim(g.Value, "0:") == "" { // no time is no limit elsewhere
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

// acctFlags are the words of --flags.
func acctFlags() []string {
	return []string{"None", "SchedSubmit", "SchedMain", "SchedBackfill", "StartReceived"}
}

// handled tells whether a job was handled in one of the ways that --flags names.
func (a *acctChoice) handled(r *api.JobRecord) bool {
	had := strings.Split(strings.ToLower(format.AcctFlags(r)), ",")
	if len(a.flags) == 1 && a.flags[0] == "none" {
		return had[0] == ""
	}
	return slices.ContainsFunc(a.flags, func(f string) bool { return slices.Contains(had, f) })
}

// keeps tells whether a job is chosen. A lower limit alone means exactly it.
func (a *acctChoice) keeps(r *api.JobRecord) bool {
	limit := r.Times.Limit
	switch {
	case len(a.associations) > 0 && !slices.Contains(a.associations, strconv.FormatInt(slurm.AssociationNumber(r.Account, r.Owner.User, ""), 10)):
		return false
	case a.flags != nil && !a.handled(r):
		return false
	case a.limitGiven && !a.upToGiven && limit != a.limit:
		return false
	case a.limitGiven && a.upToGiven && (limit < a.limit || limit > a.upTo):
		return false
	case a.constraints != nil && (r.Request == nil || !slices.Contains(a.constraints, r.Request.Place.Constraint)):
		return false
	case a.reasons != nil && !slices.ContainsFunc(a.reasons, func(w string) bool { return strings.EqualFold(w, format.AcctReason(r)) }):
		return false
	}
	return a.wholeHet != job.No || r.Het.Leader == 0 || len(a.named) == 0 || slices.ContainsFunc(a.named, func(ref api.JobRef) bool {
		return ref.ID == r.ID && !ref.HasHet || ref.HasHet && ref.ID == r.Het.Leader && ref.Offset == r.Het.Offset
	})
}

// nameJobs notes the jobs that were named, and with --whole-hetjob names their
// other components, too.
func (a *acctChoice) nameJobs(refs []api.JobRef) {
	for i := range refs {
		if a.wholeHet == job.Yes {
			refs[i].HasHet, refs[i].Offset = false, 0
		}
	}
	a.named = refs
}

// cut applies --truncate: what lies outside the window that was asked for is not
// counted.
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

// choose applies the selections to an answer.
func (a *acctChoice) choose(list *api.JobList) {
	list.Jobs = slices.DeleteFunc(list.Jobs, func(r api.JobRecord) bool { return !a.keeps(&r) })
	for i := range list.Jobs {
		a.cut(&list.Jobs[i])
	}
}
