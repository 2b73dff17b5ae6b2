package accounts

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// correction is sacctmgr modify job: it changes what is kept of jobs that have ended. Users
// may do so with their own, but for what administrators note.
type correction struct {
	snap                   *state.Snapshot
	who                    *api.Caller // of whose jobs all must be; nil: an operator asks
	set                    accounting.Corrected
	notes                  bool // something is set that is an operator's affair
	refs                   []api.JobRef
	users, accounts, wckey []string
	from, to               job.Time
}

// correctJobs handles the change.
func correctJobs(ctx context.Context, core service.Core, r *service.Request, req *api.BookChange) error {
	c := &correction{snap: core.Snapshot()}
	if !r.Operates(c.snap) {
		c.who = &r.Caller
	}
	if err := c.values(req.Set); err != nil {
		return err
	}
	if err := c.where(req); err != nil {
		return err
	}
	const head = " Modified jobs...\n"
	no := &api.Error{Kind: api.ErrDenied, Output: head, Text: "sacctmgr: error: Your user doesn't have privilege to perform this action\n Error with request: " + slurm.TextDenied}
	if c.notes && c.who != nil {
		return no
	}
	found, others, err := c.find(ctx, core)
	switch {
	case others:
		return no
	case err != nil:
		return err
	case len(found) == 0:
		return &api.Error{Kind: api.ErrNotFound, Output: head, Text: " Error with request: Data has not changed since time specified"}
	}
	var text strings.Builder
	text.WriteString(head)
	zone, err := time.LoadLocation(c.snap.Cluster().TimeZone)
	if err != nil {
		zone = time.UTC
	}
	of := make([]accounting.Attempt, len(found))
	for i, j := range found {
		of[i] = j.Attempt
		fmt.Fprintf(&text, "  %d submitted at %s\n", j.ID, j.submit.Std().In(zone).Format("2006-01-02T15:04:05"))
	}
	for n := 0; req.Commit && len(of) > 0; n++ {
		part := of[:min(len(of), accounting.MaxCorrected)]
		of = of[len(part):]
		e := r.SealAsked(core, &state.AmendHistory{Correction: accounting.Correction{Of: part, Corrected: c.set}}, asked(req))
		e.Request = r.Nth(n)
		result, err := r.Propose(ctx, core, e)
		if err == nil {
			err = service.ResultError(result)
		}
		if err != nil {
			return err
		}
	}
	return r.Answer(&api.BookReply{Text: text.String()})
}

// values reads what is to be set.
func (c *correction) values(set []api.Pair) error {
	if len(set) == 0 {
		return api.Invalid(textNothingToSet)
	}
	for i := range set {
		p := &set[i]
		is := func(name string, least int) bool { return isField(p.Name, name, least) }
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
			c.notes = true
		case is("systemcomment", 13):
			c.set.SystemComment = &p.Value
			c.notes = true
		case is("newwckey", 1):
			key := strings.ToLower(p.Value)
			if err := checkName("a wckey", key); err != nil {
				return err
			}
			c.set.WCKey = &key
		case is("tres", 1):
			if err := c.resources(p); err != nil {
				return err
			}
		default:
			return said(unknownText(*p))
		}
	}
	return nil
}

// resources reads what jobs are to have held. Devices, nodes and licences stay: a record says which they were.
func (c *correction) resources(p *api.Pair) error {
	if err := setAmounts(&c.set.TRES, *p, true); err != nil {
		return err
	}
	for _, a := range c.set.TRES {
		if !slices.Contains([]string{"cpu", "mem", "billing", accounting.Energy}, a.Name) || a.Count > math.MaxUint32 && a.Name == "cpu" {
			return api.Invalid(fmt.Sprintf(" TRES=%s=%d: of a job that has ended cpu, mem, billing and energy can be changed", a.Name, a.Count))
		}
	}
	c.notes = true // what others are billed and shown is no affair of the user's
	return nil
}

// where reads which jobs are meant.
func (c *correction) where(req *api.BookChange) error {
	ids := slices.Clone(req.Names)
	for _, p := range req.Where {
		is := func(name string, least int) bool { return isField(p.Name, name, least) }
		switch {
		case is("accounts", 1), is("accts", 1):
			c.accounts = append(c.accounts, lower(p.Value)...)
		case is("jobid", 1):
			ids = append(ids, p.Value)
		case is("endtime", 1), is("starttime", 1):
			n, err := strconv.ParseInt(p.Value, 10, 64) // sacctmgr makes seconds of it
			if err != nil {
				return api.Invalid(fmt.Sprintf(" %s=%s is no time", p.Name, p.Value))
			}
			if is("endtime", 1) {
				c.to = job.Time(n * 1000)
			} else {
				c.from = job.Time(n * 1000)
			}
		case is("wckeys", 1):
			c.wckey = append(c.wckey, lower(p.Value)...)
		case is("users", 1):
			c.users = append(c.users, lower(p.Value)...)
		default:
			return api.Invalid(fmt.Sprintf(" Unknown condition: %s=%s\n Use keyword 'set' to modify value", p.Name, p.Value))
		}
	}
	for _, id := range ids {
		for one := range strings.SplitSeq(id, ",") {
			refs, err := slurm.ParseJobRefs(one)
			if err != nil {
				return api.Invalid("sacctmgr: fatal: Bad job/step specified: " + one)
			}
			c.refs = append(c.refs, refs...)
		}
	}
	if len(c.refs) > service.MaxTargets {
		return api.Invalid(fmt.Sprintf("more than %d jobs are named in one call", service.MaxTargets))
	}
	if len(c.refs)+len(c.users)+len(c.accounts)+len(c.wckey) == 0 && c.from == 0 && c.to == 0 {
		return api.Invalid(" Without a condition this would be for all: name what is meant")
	}
	return nil
}

// pastJob is what is needed of one: there may be millions.
type pastJob struct {
	accounting.Attempt
	submit job.Time
}

// MostCorrected is how many jobs one call corrects at most.
const MostCorrected = 100_000

// find lists the jobs, of each its last attempt. It ends with the first that is not the
// caller's, if all must be.
func (c *correction) find(ctx context.Context, core service.Core) (out []pastJob, others bool, err error) {
	last := map[job.ID]pastJob{}
	take := func(j *job.Job) bool {
		if !c.means(j) {
			return true
		}
		others = c.who != nil && j.Owner.UID != c.who.UID
		if old, ok := last[j.ID]; !others && (!ok || old.Number <= j.Attempt) {
			last[j.ID] = pastJob{accounting.AttemptOf(j), j.Times.Submit}
		}
		return !others && len(last) <= MostCorrected
	}
	if len(c.refs) > 0 {
		var ids []job.ID
		for i := range c.refs {
			ids = append(ids, c.refs[i].ID)
			if j := c.snap.Job(c.refs[i].ID); j != nil && !j.State.Ended() {
				return nil, false, api.Invalid(fmt.Sprintf(" Error with request: job %d has not ended: scontrol update changes it", j.ID))
			}
		}
		err = core.Ledger().Jobs(ctx, ids, take)
	} else {
		users := c.users
		if c.who != nil && len(users) == 0 {
			users = []string{c.who.User} // the leader does not go through all that ever ran for anybody
		}
		err = core.Ledger().During(ctx, c.from, c.to, users, func(_ uint64, j *job.Job) bool { return take(j) })
	}
	if err != nil {
		return nil, false, err
	}
	if len(last) > MostCorrected {
		return nil, false, api.Invalid(fmt.Sprintf(" Error with request: these are more than %d jobs: name those of a shorter time", MostCorrected))
	}
	for _, j := range last {
		out = append(out, j)
	}
	slices.SortFunc(out, func(a, b pastJob) int { return int(a.ID) - int(b.ID) })
	return out, others, nil
}

// means tells whether a job fits the conditions.
func (c *correction) means(j *job.Job) bool {
	named := len(c.refs) == 0 || slices.ContainsFunc(c.refs, func(ref api.JobRef) bool {
		switch {
		case ref.HasTask:
			return j.Array.JobID == ref.ID && j.Array.Task == ref.Task
		case ref.HasHet:
			return j.Het.Leader == ref.ID && j.Het.Offset == ref.Offset
		}
		return j.ID == ref.ID || j.Array.JobID == ref.ID
	})
	fits := func(list []string, value string) bool { return len(list) == 0 || slices.Contains(list, value) }
	return named && fits(c.users, j.Owner.User) && fits(c.accounts, j.Account) && fits(c.wckey, strings.TrimPrefix(j.Request.WCKey, "*")) &&
		(c.from == 0 || j.Times.Start >= c.from) && (c.to == 0 || j.Times.End < c.to)
}
