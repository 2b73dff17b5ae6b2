package admit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/accounting"
	"muster/api"
	"muster/ctld/service"
	"muster/internal/naming"
	"muster/job"
	"muster/sched/fit"
	"muster/state"
)

// resolveAssociation fills in the default account and QOS, and rejects values that the user
// may not use, to the extent that the cluster enforces accounting.
func (s *submission) resolveAssociation(req *job.Request) error {
	registry := s.snap.Registry()
	rules := s.snap.Rules()
	account, qos := s.account, s.qos
	if err := s.checkNames(); err != nil {
		return err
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
	if !rules.Defined {
		return nil
	}
	if s.old == nil || account != s.old.Account {
		s.noteLabel("account", account, s.account, registry.Account(s.account) != nil)
	}
	if s.old == nil || qos != s.old.QOS {
		s.noteLabel("QOS", qos, s.qos, !unknown)
	}
	return s.checkDefinedNames(req, assoc, qos != "")
}

// checkNames applies the rule for names to the account and QOS, unless the job or its service has them already.
func (s *submission) checkNames() error {
	if s.isOfStoredTemplate {
		return nil
	}
	registry := s.snap.Registry()
	if s.account != "" && (s.old == nil || s.account != s.old.Account) {
		if err := service.CheckName(registry, naming.Account, s.account); err != nil {
			return api.Reject(api.ErrDenied, api.CodeAccount).WithHint(err.Error())
		}
	}
	if s.qos != "" && (s.old == nil || s.qos != s.old.QOS) {
		if err := service.CheckName(registry, naming.QOS, s.qos); err != nil {
			return api.Reject(api.ErrDenied, api.CodeQOS).WithHint(err.Error())
		}
	}
	return nil
}

// noteLabel tells the user about a name that means nothing in this cluster. resolved is what the job has instead.
func (s *submission) noteLabel(kind, named, resolved string, exists bool) {
	switch {
	case named == "":
	case !strings.EqualFold(named, resolved):
		s.notify(fmt.Sprintf("warning: this cluster has no %s %.64q, so the name is ignored", kind, named))
	case !exists:
		s.notify(fmt.Sprintf("warning: this cluster has no %s %.64q, so the name is only a label", kind, named))
	}
}

// checkDefinedNames applies policy.enforce_defined to the job's account and QOS. assoc may be nil.
func (s *submission) checkDefinedNames(req *job.Request, assoc *accounting.Association, namesQOS bool) error {
	registry := s.snap.Registry()
	user := s.owner.User
	if assoc == nil && !registry.AdmitsWithoutAssoc(s.account, user) {
		return api.Reject(api.ErrDenied, api.CodeAccount).WithHint(fmt.Sprintf(
			"user %s has no association with account %.64q for this partition; sacctmgr show assoc user=%[1]s lists those that exist", user, s.account))
	}
	isRefused := namesQOS && registry.HasAccounts()
	if registry.LookupQOS(s.qos) != nil {
		isRefused = !req.QOSByAdmin && !registry.OffersQOS(assoc, s.qos)
	}
	if isRefused {
		allowed := registry.AllowedQOS(cmp.Or(assoc, registry.Assoc(accounting.RootAccount, "", "")))
		return api.Reject(api.ErrDenied, api.CodeQOS).
			WithHint(fmt.Sprintf("user %s has no QOS %.64q; the choices are: %s", user, s.qos, cmp.Or(strings.Join(allowed, ", "), "none")))
	}
	// The first configuration of a cluster precedes its QOS, so it cannot be refused for them.
	for _, name := range req.Partitions {
		if p := s.snap.Partition(name); p != nil && p.QOS != "" && registry.LookupQOS(p.QOS) == nil {
			return api.Reject(api.ErrState, api.CodeQOS).WithHint(fmt.Sprintf(
				"partition %s takes its limits from QOS %s, which does not exist; an administrator must add it with sacctmgr, or correct cluster.toml", name, p.QOS))
		}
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
	needsReservation := qos != nil && s.snap.Rules().ChecksQOS() && qos.Flags.Has(accounting.RequiresReservation)
	if !needsReservation || req.Reservation != "" {
		return nil
	}
	return api.Reject(api.ErrDenied, api.CodeQOS).WithHint("QOS " + name + " requires a reservation; add --reservation")
}

// association returns the user's association with account for the first of the job's partitions
// that has one, falling back to the association without a partition. It returns nil if there is
// none.
func (s *submission) association(req *job.Request, account string) *accounting.Association {
	registry := s.snap.Registry()
	if s.old != nil && s.old.Account == account { // its association may have been removed since
		registry = registry.ForJobs()
	}
	return registry.AssocForAny(account, s.owner.User, req.Partitions)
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
			if violation := rules.CheckSubmit(inUseSum{others, s.arriving}, &limitReq); violation.Refused() {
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
	} else if s.old == nil {
		s.warnOfBudgets(rules, &limitReq)
	}
	return nil
}

// warnOfBudgets tells the user about the budgets of a new job that are low or used up.
func (s *submission) warnOfBudgets(rules *accounting.Rules, limitReq *accounting.LimitRequest) {
	for _, b := range rules.LowBudgets(limitReq) {
		if b.Threshold() == accounting.BudgetUsedUp {
			s.notify("warning: the job has to wait, because " + b.String())
		} else {
			s.notify("warning: " + b.String())
		}
	}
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
	limitReq.IsAdmission = true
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
