package accounts

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/naming"
	"muster/internal/timezone"
	"muster/job"
	"muster/slurm"
	"muster/state"
)

// jobAmendment holds the state of one sacctmgr modify job request, which edits the records of
// finished jobs. Users may edit their own jobs, except for operator-only fields.
type jobAmendment struct {
	snap                   *state.Snapshot
	owner                  *api.Caller // required owner of all jobs; nil if the caller is an operator
	visibility             service.Visibility
	set                    accounting.CorrectedFields
	needsOperator          bool // an operator-only field is being set
	refs                   []api.JobRef
	users, accounts, wckey []string
	from, to               job.Time
}

// modifyJobs implements sacctmgr modify job.
func modifyJobs(ctx context.Context, core service.Core, r *service.Request, req *api.AccountingChange) (*api.AccountingChangeReply, error) {
	c := &jobAmendment{snap: core.Snapshot()}
	c.visibility = r.Visibility(c.snap, "jobs")
	if !r.IsOperator(c.snap) {
		c.owner = &r.Caller
	}
	if err := c.parseSet(req.Set); err != nil {
		return nil, err
	}
	if err := c.parseWhere(req); err != nil {
		return nil, err
	}
	const head = " Modified jobs...\n"
	denied := &api.Error{Kind: api.ErrDenied, Output: head, Text: "sacctmgr: error: Your user doesn't have privilege to perform this action\n Error with request: " + api.CodeDenied.Text()}
	if c.needsOperator && c.owner != nil {
		return nil, denied
	}
	found, foreign, err := c.findJobs(ctx, core)
	switch {
	case foreign:
		return nil, denied
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, &api.Error{Kind: api.ErrNotFound, Output: head, Text: " Error with request: Data has not changed since time specified"}
	}
	var text strings.Builder
	text.WriteString(head)
	zone := timezone.LoadOrUTC(c.snap.Cluster().TimeZone)
	attempts := make([]accounting.Attempt, len(found))
	for i, j := range found {
		if key := c.set.WCKey; key != nil && !c.snap.MayUseWCKey(j.user, *key) {
			return nil, &api.Error{Kind: api.ErrDenied, Output: head, Text: " Error with request: " + api.CodeWCKey.Text()}
		}
		attempts[i] = j.attempt
		fmt.Fprintf(&text, "  %d submitted at %s\n", j.attempt.ID, j.submit.Std().In(zone).Format("2006-01-02T15:04:05"))
	}
	for n := 0; req.Commit && len(attempts) > 0; n++ {
		part := attempts[:min(len(attempts), accounting.MaxCorrectedAttempts)]
		attempts = attempts[len(part):]
		e := r.NewAuditedEnvelope(core, &state.AmendHistory{Correction: accounting.Correction{Attempts: part, CorrectedFields: c.set}}, describeRequest(req))
		e.RequestID = r.CommandID(n)
		result, err := r.Propose(ctx, core, e)
		if err == nil {
			err = service.ResultError(result)
		}
		if err != nil {
			return nil, err
		}
	}
	return &api.AccountingChangeReply{Text: text.String()}, nil
}

// parseSet parses the fields to change.
func (c *jobAmendment) parseSet(set []api.Pair) error {
	if len(set) == 0 {
		return api.Invalid(textNothingToSet)
	}
	for i := range set {
		p := &set[i]
		is := func(name string, minLen int) bool { return isField(p.Name, name, minLen) }
		switch {
		case is("derivedexitcode", 12), is("derivedec", 9):
			n, err := strconv.ParseUint(p.Value, 10, 8)
			if err != nil {
				return api.Invalid(fmt.Sprintf("sacctmgr: error: Invalid value for DerivedExitCode (%s)\n%s", p.Value, textNothingToSet))
			}
			code := uint32(n)
			c.set.Exit = &code
		case is("comment", 7), is("derivedexitstring", 12), is("derivedes", 9):
			c.set.Comment = &p.Value
		case is("extra", 5):
			c.set.Extra = &p.Value
		case is("admincomment", 12):
			c.set.AdminComment = &p.Value
			c.needsOperator = true
		case is("systemcomment", 13):
			c.set.SystemComment = &p.Value
			c.needsOperator = true
		case is("newwckey", 1):
			key := strings.ToLower(p.Value)
			if err := indented(naming.Check(naming.WCKey, key)); err != nil {
				return err
			}
			c.set.WCKey = &key
		case is("tres", 1):
			if err := c.parseTRES(p); err != nil {
				return err
			}
		default:
			return stdoutError(unknownOptionText(*p))
		}
	}
	return nil
}

// parseTRES parses a new allocated TRES list. GRES, nodes and licenses cannot be changed, because
// the record names the specific ones.
func (c *jobAmendment) parseTRES(p *api.Pair) error {
	if err := setTRES(&c.set.TRES, *p, true); err != nil {
		return err
	}
	for _, a := range c.set.TRES {
		if !slices.Contains([]string{"cpu", "mem", "billing", accounting.Energy}, a.Name) || a.Count > math.MaxUint32 && a.Name == "cpu" {
			return api.Invalid(fmt.Sprintf(" TRES=%s=%d: only cpu, mem, billing and energy can be changed for a finished job", a.Name, a.Count))
		}
	}
	c.needsOperator = true // users may not change billed usage
	return nil
}

// parseWhere parses the conditions that select jobs.
func (c *jobAmendment) parseWhere(req *api.AccountingChange) error {
	ids := slices.Clone(req.Names)
	for _, p := range req.Where {
		is := func(name string, minLen int) bool { return isField(p.Name, name, minLen) }
		switch {
		case is("accounts", 1), is("accts", 1):
			c.accounts = append(c.accounts, splitNames(p.Value)...)
		case is("jobid", 1):
			ids = append(ids, p.Value)
		case is("endtime", 1), is("starttime", 1):
			n, err := strconv.ParseInt(p.Value, 10, 64) // sacctmgr sends Unix seconds
			if err != nil {
				return api.Invalid(fmt.Sprintf(" %s=%s is not a valid time", p.Name, p.Value))
			}
			if is("endtime", 1) {
				c.to = job.Time(n * 1000)
			} else {
				c.from = job.Time(n * 1000)
			}
		case is("wckeys", 1):
			c.wckey = append(c.wckey, splitNames(p.Value)...)
		case is("users", 1):
			c.users = append(c.users, splitNames(p.Value)...)
		default:
			return api.Invalid(fmt.Sprintf(" Unknown condition: %s=%s\n Use keyword 'set' to modify value", p.Name, p.Value))
		}
	}
	for _, id := range ids {
		for item := range strings.SplitSeq(id, ",") {
			refs, err := slurm.ParseJobRefs(item)
			if err != nil {
				return api.Invalid("sacctmgr: fatal: Bad job/step specified: " + item)
			}
			c.refs = append(c.refs, refs...)
		}
	}
	if len(c.refs) > service.MaxTargets {
		return api.Invalid(fmt.Sprintf("a request may name at most %d jobs", service.MaxTargets))
	}
	if len(c.refs)+len(c.users)+len(c.accounts)+len(c.wckey) == 0 && c.from == 0 && c.to == 0 {
		return api.Invalid(" Without a condition this would modify all jobs; add a where clause")
	}
	return nil
}

// matchedJob holds the few fields needed of a selected job, since there may be very many.
type matchedJob struct {
	attempt  accounting.Attempt
	submit   job.Time
	user     string
	imported bool
}

// maxAmendedJobs is the maximum number of jobs that one request may modify.
const maxAmendedJobs = 100_000

// findJobs returns the last attempt of each matching job, sorted by ID. If the caller may modify
// only their own jobs, it stops at the first job of another user and sets foreign.
func (c *jobAmendment) findJobs(ctx context.Context, core service.Core) (out []matchedJob, foreign bool, err error) {
	last := map[job.ID]matchedJob{}
	visit := func(j *job.Job) bool {
		if !c.visibility.CanSeeJob(j) || !c.matches(j) {
			return true
		}
		foreign = c.owner != nil && j.Owner.UID != c.owner.UID
		old, ok := last[j.ID]
		isLater := old.imported == j.Imported && old.attempt.Number <= j.Attempt.Number
		if !foreign && (!ok || isLater || old.imported && !j.Imported) { // the same job as sacct -j shows
			last[j.ID] = matchedJob{accounting.AttemptOf(j), j.Times.Submit, j.Owner.User, j.Imported}
		}
		return !foreign && len(last) <= maxAmendedJobs
	}
	if len(c.refs) > 0 {
		var ids []job.ID
		var sluids []uint64
		for i := range c.refs {
			if c.refs[i].SLUID != 0 {
				sluids = append(sluids, c.refs[i].SLUID)
				continue
			}
			ids = append(ids, c.refs[i].ID)
			if j := c.visibility.Job(c.snap, c.refs[i].ID); j != nil && !j.State.HasEnded() {
				return nil, false, api.Invalid(fmt.Sprintf(" Error with request: job %d has not finished; use scontrol update to change it", j.ID))
			}
		}
		if len(sluids) > 0 {
			found, err := core.Ledger().JobIDs(ctx, sluids)
			if err != nil {
				return nil, false, err
			}
			ids = append(ids, found...)
		}
		if len(ids) > 0 {
			err = core.Ledger().Jobs(ctx, accounting.Lookup{IDs: ids}, visit)
		}
	} else {
		users := c.users
		if c.owner != nil && len(users) == 0 {
			users = []string{c.owner.User} // avoids scanning the whole ledger for an unprivileged user
		}
		hints := accounting.Hints{Accounts: c.accounts, WCKeys: c.wckey}
		err = core.Ledger().Scan(ctx, c.snap, accounting.Scan{From: c.from, To: c.to, Users: users, Hints: hints}, visit)
	}
	if err != nil {
		return nil, false, err
	}
	if len(last) > maxAmendedJobs {
		return nil, false, api.Invalid(fmt.Sprintf(" Error with request: more than %d jobs match; select a shorter period", maxAmendedJobs))
	}
	for _, j := range last {
		out = append(out, j)
	}
	slices.SortFunc(out, func(a, b matchedJob) int { return int(a.attempt.ID) - int(b.attempt.ID) })
	return out, foreign, nil
}

// matches reports whether a job satisfies the conditions.
func (c *jobAmendment) matches(j *job.Job) bool {
	named := len(c.refs) == 0 || slices.ContainsFunc(c.refs, func(ref api.JobRef) bool {
		switch {
		case ref.SLUID != 0:
			return j.RecordSLUID() == ref.SLUID
		case ref.HasTask:
			return j.Array.JobID == ref.ID && j.Array.Task == ref.Task
		case ref.HasHet:
			return j.Het.Leader == ref.ID && j.Het.Offset == ref.Offset
		}
		return j.ID == ref.ID || j.Array.JobID == ref.ID
	})
	fits := func(list []string, value string) bool { return len(list) == 0 || slices.Contains(list, value) }
	if !named || !fits(c.wckey, strings.TrimPrefix(j.Request.WCKey, "*")) {
		return false
	}
	startsInPeriod := c.from == 0 || j.Times.Start >= c.from
	endsInPeriod := c.to == 0 || j.Times.End < c.to
	return fits(c.users, j.Owner.User) && fits(c.accounts, j.Account) && startsInPeriod && endsInPeriod
}
