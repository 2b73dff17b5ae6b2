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

// resolveAccounting fills in the default account, QOS and WCKey, and rejects values that the user
// may not use, to the extent that the cluster enforces accounting.
func (s *submission) resolveAccounting(req *job.Request, account, qos *string) error {
	registry := s.snap.Registry()
	rules := s.snap.Rules()
	if lower := strings.ToLower(*account); registry.Account(*account) == nil && registry.Account(lower) != nil {
		*account = lower // names are case-insensitive, as in Slurm
	}
	if lower := strings.ToLower(*qos); registry.LookupQOS(*qos) == nil && registry.LookupQOS(lower) != nil {
		*qos = lower
	}
	*account, *qos = s.withDefaultAccount(req, *account, *qos)
	assoc := s.association(req, *account)
	if assoc == nil && rules.Associations {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextAccount}
	}
	unknown := registry.LookupQOS(*qos) == nil
	forbidden := rules.QOS && !req.QOSByAdmin && !slices.Contains(registry.AllowedQOS(assoc), *qos)
	if rules.Associations && unknown || forbidden {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextQOS}
	}
	if err := s.resolveWCKey(req); err != nil {
		return err
	}
	return s.checkQOSFlags(req, *qos)
}

// resolveWCKey gives a job without a WCKey its user's default, prefixed with "*". If WCKeys are
// enforced, it rejects a key that the user does not have.
func (s *submission) resolveWCKey(req *job.Request) error {
	u := s.snap.Registry().User(s.owner.User)
	if u == nil {
		u = &accounting.User{}
	}
	if key := strings.TrimPrefix(req.WCKey, "*"); key == "" && u.DefaultWCKey != "" {
		req.WCKey = "*" + u.DefaultWCKey
	} else if slices.Contains(s.snap.Cluster().Policy.Enforce, "wckeys") && !slices.Contains(u.WCKeys, key) {
		return &api.Error{Kind: api.ErrDenied, Text: slurm.TextWCKey}
	}
	return nil
}

// checkQOSFlags rejects a job whose QOS is a Relative partition QOS. If QOS are enforced, it also
// rejects a job that has a RequiresReservation QOS but no reservation. A job keeps its
// reservation, so this is not checked again when it starts.
func (s *submission) checkQOSFlags(req *job.Request, name string) error {
	qos := s.snap.Registry().LookupQOS(name)
	if qos != nil && qos.Flags.Has(accounting.Relative) {
		for p := range s.snap.Partitions() {
			if p.QOS == name {
				return &api.Error{Kind: api.ErrDenied, Text: slurm.TextQOS, Hint: "QOS " + name + " has limits relative to partition " + p.Name + " and cannot be used as a job QOS; choose another --qos"}
			}
		}
	}
	needsReservation := qos != nil && s.snap.Rules().QOS && qos.Flags.Has(accounting.RequiresReservation)
	if !needsReservation || req.Reservation != "" {
		return nil
	}
	return &api.Error{Kind: api.ErrDenied, Text: slurm.TextQOS, Hint: "QOS " + name + " requires a reservation; add --reservation"}
}

// association returns the user's association with account for the first of the job's partitions
// that has one, falling back to the association without a partition. It returns nil if there is
// none.
func (s *submission) association(req *job.Request, account string) *accounting.Association {
	for _, p := range req.Partitions {
		if a := s.snap.Registry().AssocForJob(account, s.owner.User, p); a != nil {
			return a
		}
	}
	return s.snap.Registry().Assoc(account, s.owner.User, "")
}

// checkLimits rejects a job that exceeds a submit limit or, with DenyOnLimit, could never start
// within its limits. It also derives a default time limit from the accounting limits.
func (s *submission) checkLimits(out *state.NewJob) error {
	rules := s.snap.Rules()
	if !rules.Limits {
		return nil
	}
	req := &out.Request
	limitReq := accounting.LimitRequest{Account: out.Account, User: s.owner.User, QOS: out.QOS, Wall: req.Timing.Limit, Want: accounting.MinRequested(req)}
	if out.Tasks != nil {
		limitReq.Want.Submitted = uint64(out.Tasks.Len())
	}
	if req.Timing.Limit == 0 {
		req.Timing.Limit = s.snap.DefaultTimeLimit(rules, req, limitReq)
		req.Timing.ByPolicy = req.Timing.Limit != 0
	}
	for _, limitReq.Partition = range req.Partitions { // as in Slurm, the job must pass in every partition
		if p := s.snap.Partition(limitReq.Partition); p != nil {
			limitReq.Wall = p.TimeLimitFor(req)
		}
		violation := rules.CheckSubmit(s.snap, &limitReq)
		if !violation.Refused() {
			violation = rules.CheckFeasible(&limitReq)
		}
		if violation.Refused() {
			return &api.Error{Kind: api.ErrDenied, Text: violation.Reason.String() + "\n" + slurm.TextPolicy, Hint: violation.Detail}
		}
	}
	return nil
}

// setPriority computes a new job's priority, unless one was given explicitly.
func (s *submission) setPriority(out *state.NewJob) {
	if out.Priority != 0 {
		out.FixedPriority = true
		return
	}
	ranker := service.NewRanker(s.snap)
	if ranker == nil || out.Hold.IsHeld() {
		return
	}
	j := job.Job{Owner: &out.Owner, Request: &out.Request, Account: out.Account, QOS: out.QOS}
	rank := ranker.Rank(&j, s.now)
	out.Priority = rank.Priority
	out.PriorityOffsets = rank.Offsets
}

// checkAccounting rejects an update to an account, QOS or WCKey that the job's owner may not use.
func (u *jobUpdate) checkAccounting() error {
	account, qos := u.job.Account, u.job.QOS
	if u.request.WCKey != u.oldWCKey {
		u.owner = *u.job.Owner
		if err := u.resolveWCKey(&u.request); err != nil {
			return err
		}
	}
	if u.cmd.Account == nil && u.cmd.QOS == nil {
		if u.job.Request.Reservation != u.request.Reservation {
			return u.checkQOSFlags(&u.request, qos)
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
	if err := u.resolveAccounting(&u.request, &account, &qos); err != nil {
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
