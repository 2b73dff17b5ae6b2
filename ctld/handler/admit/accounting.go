package admit

import (
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/job"
	"muster/sched/fit"
	"muster/state"
)

// resolveAssociation fills in the default account and QOS, and rejects values that the user
// may not use, to the extent that the cluster enforces accounting.
func (s *submission) resolveAssociation(req *job.Request) error {
	registry := s.snap.Registry()
	rules := s.snap.Rules()
	if lower := strings.ToLower(s.account); registry.Account(s.account) == nil && registry.Account(lower) != nil {
		s.account = lower // names are case-insensitive, as in Slurm
	}
	if lower := strings.ToLower(s.qos); registry.LookupQOS(s.qos) == nil && registry.LookupQOS(lower) != nil {
		s.qos = lower
	}
	s.account, s.qos = s.withDefaultAccount(req, s.account, s.qos)
	assoc := s.association(req, s.account)
	if assoc == nil && rules.Associations {
		return api.Reject(api.ErrDenied, api.CodeAccount)
	}
	unknown := registry.LookupQOS(s.qos) == nil
	forbidden := rules.QOS && !req.QOSByAdmin && !slices.Contains(registry.AllowedQOS(assoc), s.qos)
	if rules.Associations && unknown || forbidden {
		return api.Reject(api.ErrDenied, api.CodeQOS)
	}
	return nil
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
func (s *submission) checkQOSFlags(req *job.Request) error {
	name := s.qos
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

// defaultTimeLimit gives a job that requests no time limit the longest that its limits allow.
func (s *submission) defaultTimeLimit(req *job.Request) error {
	if rules, t := s.snap.Rules(), &req.Timing; rules.Limits && (t.Limit == 0 || t.ByPolicy) {
		t.Limit = s.snap.DefaultTimeLimit(rules, req, accounting.LimitRequest{Account: s.account, User: s.owner.User, QOS: s.qos})
		t.ByPolicy = t.Limit != 0
	}
	return nil
}

// checkLimits rejects a job that exceeds a submit limit or, with DenyOnLimit, could never start
// within its limits. An operator's update may exceed them.
func (s *submission) checkLimits(req *job.Request) error {
	rules := s.snap.Rules()
	if !rules.Limits {
		return nil
	}
	limitReq := accounting.LimitRequest{Account: s.account, User: s.owner.User, QOS: s.qos, Want: accounting.InUse{Submitted: s.tasks}}
	others := inUseWithout{snap: s.snap, jobs: s.tasks}
	if s.old != nil {
		if s.callerIsOperator() {
			return nil
		}
		others.keys = slices.Collect(s.snap.UsageKeys(s.old))
	}
	var obstacles []accounting.Refusal
	for _, name := range req.Partitions { // as in Slurm, the job must pass in every partition
		limitReq = s.limitRequestIn(name, req, limitReq)
		if err := s.checkSpareLimits(req, limitReq); err != nil {
			return err
		}
		if s.hasNewAssociation {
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
