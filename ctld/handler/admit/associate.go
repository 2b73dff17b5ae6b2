package admit

import (
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// settleAccount fills in account and QOS of a job whose user left them open, and
// refuses those that he may not use, as far as the cluster enforces that.
func (s *submission) settleAccount(q *job.Request, account, qos *string) error {
	registry := s.snap.Registry()
	rules := s.snap.Rules()
	if lower := strings.ToLower(*account); registry.Account(*account) == nil && registry.Account(lower) != nil {
		*account = lower // as in Slurm, which does not tell the cases of names apart
	}
	if lower := strings.ToLower(*qos); registry.QOSNamed(*qos) == nil && registry.QOSNamed(lower) != nil {
		*qos = lower
	}
	*account, *qos = s.openAccount(q, *account, *qos)
	assoc := s.association(q, *account)
	if assoc == nil && rules.Associations {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextAccount}
	}
	unknown := registry.QOSNamed(*qos) == nil
	if rules.Associations && unknown || rules.QOS && !q.QOSByAdmin && !slices.Contains(registry.Allowed(assoc), *qos) {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextQOS}
	}
	if err := s.settleWCKey(q); err != nil {
		return err
	}
	return s.checkReserved(q, *qos)
}

// settleWCKey gives a job that names no workload key the default of its user, marked by
// a star, and refuses one that the user does not have where that is enforced.
func (s *submission) settleWCKey(q *job.Request) error {
	u := s.snap.Registry().User(s.owner.User)
	if u == nil {
		u = &accounting.User{}
	}
	if key := strings.TrimPrefix(q.WCKey, "*"); key == "" && u.DefaultWCKey != "" {
		q.WCKey = "*" + u.DefaultWCKey
	} else if slices.Contains(s.snap.Cluster().Policy.Enforce, "wckeys") && !slices.Contains(u.WCKeys, key) {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextWCKey}
	}
	return nil
}

// checkReserved refuses a job in a Relative QOS that is a partition's, and one without a
// reservation in a QOS with RequiresReservation, where QOS are enforced. A job keeps its reservation, so nothing is judged at its start.
func (s *submission) checkReserved(q *job.Request, name string) error {
	qos := s.snap.Registry().QOSNamed(name)
	if qos != nil && qos.Flags.Has(accounting.Relative) {
		for p := range s.snap.Partitions() {
			if p.QOS == name {
				return &api.Error{Kind: api.ErrDenied, Text: slurm.TextQOS, Hint: "QOS " + name + " has limits that are parts of partition " + p.Name + ", and is for that alone"}
			}
		}
	}
	if qos == nil || !s.snap.Rules().QOS || !qos.Flags.Has(accounting.RequiresReservation) || q.Reservation != "" {
		return nil
	}
	return &api.Error{Kind: api.ErrDenied, Text: slurm.TextQOS, Hint: "QOS " + name + " is only for jobs of a reservation (--reservation)"}
}

// association is the user's in an account, for the first of the job's partitions
// that has one; nil if there is none.
func (s *submission) association(q *job.Request, account string) *accounting.Association {
	for _, p := range q.Partitions {
		if a := s.snap.Registry().Of(account, s.owner.User, p); a != nil {
			return a
		}
	}
	return s.snap.Registry().Assoc(account, s.owner.User, "")
}

// checkPolicy refuses what a submit limit keeps out, or, with DenyOnLimit, what
// could never start.
func (s *submission) checkPolicy(out *state.NewJob) error {
	rules := s.snap.Rules()
	if !rules.Limits {
		return nil
	}
	q := &out.Request
	k := accounting.LimitRequest{Account: out.Account, User: s.owner.User, QOS: out.QOS, Wall: q.Timing.Limit, Want: accounting.AskedBy(q)}
	if out.Tasks != nil {
		k.Want.Submitted = uint64(out.Tasks.Len())
	}
	if q.Timing.Limit == 0 {
		q.Timing.Limit = s.snap.DefaultLimit(rules, q, k)
		q.Timing.ByPolicy = q.Timing.Limit != 0
	}
	for _, k.Partition = range q.Partitions { // as in Slurm it must pass in each
		if p := s.snap.Partition(k.Partition); p != nil {
			k.Wall = p.Limit(q)
		}
		no := rules.Queue(s.snap, &k)
		if !no.Is() {
			no = rules.Possible(&k)
		}
		if no.Is() {
			return &api.Error{Kind: api.ErrDenied, Text: no.Reason.String() + "\n" + slurm.TextPolicy, Hint: no.Detail}
		}
	}
	return nil
}

// setPriority works out the priority of a new job that asks for none.
func (s *submission) setPriority(out *state.NewJob) {
	if out.Priority != 0 {
		out.Fixed = true
		return
	}
	ranker := service.Ranker(s.snap)
	if ranker == nil || out.Held.Is() {
		return
	}
	j := job.Job{Owner: &out.Owner, Request: &out.Request, Account: out.Account, QOS: out.QOS}
	rank := ranker.Rank(&j, s.now)
	out.Priority = rank.Priority
	out.PriorityOffsets = rank.Offsets
}

// checkAccount refuses a change to an account or QOS that the job's user may not
// use.
func (u *jobUpdate) checkAccount() error {
	account, qos := u.job.Account, u.job.QOS
	if u.request.WCKey != u.hadWCKey {
		u.owner = *u.job.Owner
		if err := u.settleWCKey(&u.request); err != nil {
			return err
		}
	}
	if u.cmd.Account == nil && u.cmd.QOS == nil {
		if u.job.Request.Reservation != u.request.Reservation {
			return u.checkReserved(&u.request, qos)
		}
		return nil
	}
	if u.cmd.Account != nil {
		account = *u.cmd.Account
	}
	if u.cmd.QOS != nil {
		qos = *u.cmd.QOS
	}
	u.owner = *u.job.Owner
	if err := u.settleAccount(&u.request, &account, &qos); err != nil {
		return err
	}
	if u.cmd.Account != nil {
		u.cmd.Account = &account
	}
	if u.cmd.QOS != nil {
		u.cmd.QOS = &qos
	}
	return nil
}
