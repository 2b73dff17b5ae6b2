package admit

import (
	"cmp"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/handler/service"
	"muster/job"
	"muster/sched/fit"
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
		return api.Reject(api.ErrDenied, api.CodeAccount)
	}
	unknown := registry.LookupQOS(*qos) == nil
	forbidden := rules.QOS && !req.QOSByAdmin && !slices.Contains(registry.AllowedQOS(assoc), *qos)
	if rules.Associations && unknown || forbidden {
		return api.Reject(api.ErrDenied, api.CodeQOS)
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
	} else if !s.snap.MayUseWCKey(s.owner.User, key) {
		return api.Reject(api.ErrDenied, api.CodeWCKey)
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
				return api.Reject(api.ErrDenied, api.CodeQOS).
					WithHint("QOS " + name + " has limits relative to partition " + p.Name + " and cannot be used as a job QOS; choose another --qos")
			}
		}
	}
	needsReservation := qos != nil && s.snap.Rules().QOS && qos.Flags.Has(accounting.RequiresReservation)
	if !needsReservation || req.Reservation != "" {
		return nil
	}
	return api.Reject(api.ErrDenied, api.CodeQOS).WithHint("QOS " + name + " requires a reservation; add --reservation")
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
	if !s.snap.Rules().Limits {
		return nil
	}
	req := &out.Request
	limitReq := accounting.LimitRequest{Account: out.Account, User: s.owner.User, QOS: out.QOS, Want: accounting.InUse{Submitted: 1}}
	if out.Tasks != nil {
		limitReq.Want.Submitted = uint64(out.Tasks.Len())
	}
	s.defaultTimeLimit(req, limitReq)
	return s.checkLimitsIn(s.snap, req, limitReq)
}

// defaultTimeLimit gives a job that requests no time limit the longest that its limits allow.
func (s *submission) defaultTimeLimit(req *job.Request, limitReq accounting.LimitRequest) {
	if req.Timing.Limit == 0 || req.Timing.ByPolicy {
		req.Timing.Limit = s.snap.DefaultTimeLimit(s.snap.Rules(), req, limitReq)
		req.Timing.ByPolicy = req.Timing.Limit != 0
	}
}

// checkLimitsIn checks a job against the limits of its association and QOS. The submit limits count
// the jobs in others, and are skipped if others is nil. Of limitReq.Want, only Submitted is used.
func (s *submission) checkLimitsIn(others accounting.InUseSource, req *job.Request, limitReq accounting.LimitRequest) error {
	rules := s.snap.Rules()
	var obstacles []accounting.Refusal
	for _, name := range req.Partitions { // as in Slurm, the job must pass in every partition
		limitReq = s.limitRequestIn(name, req, limitReq)
		if err := s.checkSpareLimits(req, limitReq); err != nil {
			return err
		}
		if others != nil {
			if violation := rules.CheckSubmit(others, &limitReq); violation.Refused() {
				return limitError(violation)
			}
		}
		if violation := rules.CheckAlone(&limitReq); violation.Refused() {
			if rules.DeniesOnLimit(&limitReq) {
				return limitError(violation)
			}
			obstacles = append(obstacles, violation)
		} else if violation := s.checkAllocationAlone(req, limitReq); violation.Refused() {
			obstacles = append(obstacles, violation)
		}
	}
	if len(obstacles) > 0 && len(obstacles) == len(req.Partitions) {
		s.warnCannotStart(obstacles[0].Detail)
	}
	return nil
}

// checkAllocationAlone applies the limits to what the job would get, which exceeds its request if it takes whole
// nodes or needs several. That is certain only if the nodes of its partition are alike.
func (s *submission) checkAllocationAlone(req *job.Request, limitReq accounting.LimitRequest) accounting.Refusal {
	p := s.snap.Partition(limitReq.Partition)
	if s.cannotStart != "" || s.testOnly || p == nil || len(s.snap.NodeKinds(p)) != 1 {
		return accounting.Refusal{}
	}
	usage, ok := s.emptyCluster().Usage(fit.Trial{Request: req, Partition: p.Name})
	if !ok {
		return accounting.Refusal{}
	}
	limitReq.Want = accounting.EnforcedUse(req, usage)
	return s.snap.Rules().CheckAlone(&limitReq)
}

// limitRequestIn completes limitReq with what the job needs in the named partition.
func (s *submission) limitRequestIn(name string, req *job.Request, limitReq accounting.LimitRequest) accounting.LimitRequest {
	p := s.snap.Partition(name)
	submitted := limitReq.Want.Submitted
	limitReq.Partition = name
	limitReq.Want = accounting.EnforcedUse(req, accounting.MinRequested(req, p, &s.cluster.Policy))
	limitReq.Want.Submitted = submitted
	if p != nil && !req.Timing.ByAdmin {
		limitReq.Wall = p.TimeLimitFor(req)
	}
	return limitReq
}

func limitError(violation accounting.Refusal) error {
	return api.Reject(api.ErrDenied, api.CodePolicy).WithPrefix(violation.Reason.String() + "\n").WithHint(violation.Detail)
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

// accountAndQOS returns the job's account and QOS after the update.
func (u *jobUpdate) accountAndQOS() (account, qos string) {
	return *cmp.Or(u.cmd.Account, &u.job.Account), *cmp.Or(u.cmd.QOS, &u.job.QOS)
}

// changesAssociation reports whether the update sets the account or QOS or changes the partitions,
// which together select the association and the limits.
func (u *jobUpdate) changesAssociation() bool {
	return u.cmd.Account != nil || u.cmd.QOS != nil || !slices.Equal(u.request.Partitions, u.job.AsPending().Partitions())
}

// checkAccounting rejects an update to an account, QOS, partition or WCKey that the job's owner may
// not use.
func (u *jobUpdate) checkAccounting() error {
	account, qos := u.accountAndQOS()
	if u.request.WCKey != u.oldWCKey {
		if err := u.resolveWCKey(&u.request); err != nil {
			return err
		}
	}
	if !u.changesAssociation() {
		if u.job.Request.Reservation != u.request.Reservation {
			return u.checkQOSFlags(&u.request, qos)
		}
		return nil
	}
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

// checkLimits applies the accounting limits of a submission to an updated pending job. An operator
// may exceed them.
func (u *jobUpdate) checkLimits(account, qos string) error {
	if !u.snap.Rules().Limits {
		return nil
	}
	req := &u.request
	limitReq := accounting.LimitRequest{Account: account, User: u.owner.User, QOS: qos}
	limitReq.Want.Submitted = u.tasks
	before := req.Timing
	u.defaultTimeLimit(req, limitReq)
	if req.Timing != before {
		u.cmd.Limit = &req.Timing.Limit
		u.changed = true
	}
	switch {
	case u.callerIsOperator():
		return nil
	case u.changesAssociation():
		return u.checkLimitsIn(u.otherJobs(), req, limitReq)
	}
	return u.checkLimitsIn(nil, req, limitReq)
}

// otherJobs returns the jobs in use, without the ones that are being updated.
func (u *jobUpdate) otherJobs() accounting.InUseSource {
	return inUseWithout{snap: u.snap, keys: slices.Collect(u.snap.UsageKeys(u.job)), jobs: u.tasks}
}

// inUseWithout is a snapshot's InUseSource with some submitted jobs subtracted under some keys.
type inUseWithout struct {
	snap *state.Snapshot
	keys []accounting.UsageKey
	jobs uint64
}

// InUse implements accounting.InUseSource.
func (w inUseWithout) InUse(key accounting.UsageKey) accounting.InUse {
	use := w.snap.InUse(key)
	if slices.Contains(w.keys, key) {
		use.Submitted -= min(use.Submitted, w.jobs)
	}
	return use
}
