package accounting

import (
	"cmp"
	"fmt"
	"slices"

	"muster/gres"
	"muster/job"
	"muster/partition"
)

// Rules checks jobs against a registry, to the extent that the cluster enforces it
// (policy.enforce; AccountingStorageEnforce in slurm.conf(5)).
type Rules struct {
	Registry     *Registry
	Associations bool // jobs need an association
	QOS          bool // jobs need a QOS that their association allows
	Defined      bool // policy.enforce_defined; see defined.go
	Limits       bool
	Safe         bool // a job starts only if its limits let it run to completion
	Decays       bool // past usage decays over time
	IsBrief      bool // word refusals as the state machine of cluster version 1 must store them
	Reset        partition.UsageReset
	Spending     SpendingSource     // required if Limits is set
	Usage        UsageSource        // past usage; required if Limits is set
	Partitions   PartitionQOSSource // nil if no partition has a QOS
	Fair         FairShareSource    // nil disables UsageThreshold
}

// FairShareSource provides the fair-share factor of a user's association.
type FairShareSource interface {
	FairShare(a *Association) Fraction
}

// PartitionQOSSource provides the QOS of each partition, or "" if it has none.
type PartitionQOSSource interface {
	QOSFor(partition string) string
}

// RulesOf returns the rules that a policy enforces.
func RulesOf(reg *Registry, policy *partition.Policy) *Rules {
	r := NewRules(reg, policy.Enforce)
	r.Defined = policy.EnforceDefined
	r.Reset = policy.Priority.Reset
	r.Limits = r.Limits || r.Defined && !reg.IsUnchanged() // which spares a cluster without limits their cost
	return r
}

// NewRules returns the rules for the keywords of policy.enforce. "limits", "qos" and "safe" each
// imply "associations", and "safe" implies "limits".
func NewRules(reg *Registry, enforce []string) *Rules {
	r := &Rules{Registry: reg, Usage: noUsage{}, Spending: noUsage{}}
	for _, w := range enforce {
		r.Associations = true
		r.QOS = r.QOS || w == "qos"
		r.Limits = r.Limits || w == "limits" || w == "safe"
		r.Safe = r.Safe || w == "safe"
	}
	return r
}

// LimitRequest describes a job that is to be submitted or started.
type LimitRequest struct {
	Account, User, Partition, QOS string
	Want                          InUse       // requested resources; Submitted is the number of array tasks
	Wall                          job.Minutes // time limit, possibly Unlimited; 0 if not yet known
	Now                           job.Time    // reference time for limits on remaining run minutes
	AfterHalfLife                 bool        // count decaying past usage at half its value
	QOSGranted                    bool        // an operator assigned the QOS, so the user needs no access to it
	IsHealthTest                  bool        // the controller has created the job, so it needs no association
	IsAdmission                   bool        // the job is being submitted or updated
}

// EnforcedUse returns the part of u that counts against limits. CPUs are exempt if an operator set
// the job's size.
func EnforcedUse(q *job.Request, u InUse) InUse {
	if q.Size.ByAdmin {
		u.CPUs = 0
	}
	return u
}

// InUseSource provides the resources that jobs currently hold.
type InUseSource interface {
	InUse(h UsageKey) InUse
}

// InUseTotals is an InUseSource with precomputed totals for each account subtree, which saves
// summing them for every job.
type InUseTotals interface {
	InUseSource
	SubtreeInUse(account string) InUse
}

// SubtreeInUse sums the resources held by an account and its sub-accounts.
func (r *Registry) SubtreeInUse(inUse InUseSource, account string) InUse {
	sum := inUse.InUse(UsageKey{Kind: HeldByAccount, Account: account})
	for _, a := range r.Children(account) {
		if a.User == "" {
			more := r.SubtreeInUse(inUse, a.Account)
			sum = sum.Plus(&more)
		}
	}
	return sum
}

// Refusal explains why a job may not be submitted or started. The zero value means that it may.
type Refusal struct {
	Reason job.Reason
	Detail string
}

// Refused reports whether r is an actual refusal rather than the zero value.
func (r Refusal) Refused() bool { return r.Reason != job.ReasonNone }

// CheckAccess checks that the job has an association and may use its QOS.
func (r *Rules) CheckAccess(req *LimitRequest) Refusal {
	if !r.Associations && !r.Defined || req.IsHealthTest {
		return Refusal{}
	}
	switch a := r.Registry.AssocForJob(req.Account, req.User, req.Partition); {
	case a == nil && r.Associations:
		return refuseAccount(req)
	case r.QOS && !r.mayUseQOS(a, req):
		return refuseQOS(req)
	case r.Defined:
		return r.checkDefinedAccess(a, req)
	}
	return Refusal{}
}

func refuseAccount(req *LimitRequest) Refusal {
	return Refusal{job.ReasonInvalidAccount, fmt.Sprintf("user %s is not in account %q", req.User, req.Account)}
}

func refuseQOS(req *LimitRequest) Refusal {
	return Refusal{job.ReasonInvalidQOS, fmt.Sprintf("user %s in account %s may not use QOS %q", req.User, req.Account, req.QOS)}
}

// ChecksQOS reports whether a job may have only a QOS that its user is allowed.
func (r *Rules) ChecksQOS() bool { return r.QOS || r.Defined }

// mayUseQOS reports whether the requested QOS exists and is either allowed for a
// or was assigned by an operator.
func (r *Rules) mayUseQOS(a *Association, req *LimitRequest) bool {
	return r.Registry.LookupQOS(req.QOS) != nil && (req.QOSGranted || slices.Contains(r.Registry.AllowedQOS(a), req.QOS))
}

// CheckUsageThreshold checks the association's fair-share factor against the QOS's threshold
// (sacctmgr(1), EnforceUsageThreshold). The factor changes only when usage is updated, so the
// check need not be repeated after each job start.
func (r *Rules) CheckUsageThreshold(req *LimitRequest) Refusal {
	q := r.Registry.LookupQOS(req.QOS)
	own := r.Registry.AssocForJob(req.Account, req.User, req.Partition)
	enforced := q != nil && q.Flags.Has(EnforceUsageThreshold)
	if !enforced || r.Fair == nil || own == nil {
		return Refusal{}
	}
	n, ok := q.UsageThreshold.Get()
	if have := r.Fair.FairShare(own).Millionths(); ok && have < n {
		return Refusal{job.ReasonQOSUsageThreshold, fmt.Sprintf("QOS %s: fair-share factor %d is below UsageThreshold %d (both in millionths)", q.Name, have, n)}
	}
	return Refusal{}
}

// MinPrioThreshold returns the minimum priority that a job needs to get a backfill reservation,
// taken from the first level that sets one. It returns 0 if none does.
func (r *Rules) MinPrioThreshold(req *LimitRequest) uint64 {
	if !r.Limits {
		return 0
	}
	for l := range r.Levels(req) {
		if n, ok := l.Limits.MinPrio.Get(); ok && n > 0 {
			return n
		}
	}
	return 0
}

// CheckStart checks whether a job may start, given the resources held by other jobs of the same
// account, user and QOS.
func (r *Rules) CheckStart(inUse InUseSource, req *LimitRequest) Refusal {
	if refusal := r.CheckAccess(req); refusal.Refused() || !r.Limits {
		return refusal
	}
	return r.newLimitCheck(inUse, req).checkStart()
}

// CheckStartUnplaced is CheckStart for a job whose nodes are not selected yet. req.Want is only a
// lower bound, so minimum and per-node limits are not checked.
func (r *Rules) CheckStartUnplaced(inUse InUseSource, req *LimitRequest) Refusal {
	if refusal := r.CheckAccess(req); refusal.Refused() {
		return refusal
	}
	return r.CheckLimitsUnplaced(inUse, req)
}

// CheckMinutesUnplaced is CheckLimitsUnplaced restricted to the limits on wall-clock minutes and
// TRES-minutes.
func (r *Rules) CheckMinutesUnplaced(inUse InUseSource, req *LimitRequest) Refusal {
	c := r.newLimitCheck(inUse, req)
	c.unplaced = true
	for l := range c.levels.each {
		refusal := cmp.Or(
			c.checkGrpWall(&l),
			c.checkGrpMinutes(&l),
			c.checkRunMinutes(&l, l.Limits.GrpTRESRunMins, c.levelUse, l.pickKind(qosRunMinutes, assocRunMinutes)),
			c.checkJobMinutes(&l),
		)
		if q := l.QOS; q != nil {
			refusal = cmp.Or(
				refusal,
				c.checkRunMinutes(&l, q.PerAccount.TRESRunMins, c.qosAccountUse, accountRunMinutes),
				c.checkRunMinutes(&l, q.PerUser.TRESRunMins, c.qosUserUse, userRunMinutes),
			)
		}
		if refusal.Refused() {
			return refusal
		}
	}
	return Refusal{}
}

// CheckLimitsUnplaced is CheckStartUnplaced for a job that has already passed CheckAccess.
func (r *Rules) CheckLimitsUnplaced(inUse InUseSource, req *LimitRequest) Refusal {
	if !r.Limits {
		return Refusal{}
	}
	c := r.newLimitCheck(inUse, req)
	c.unplaced = true
	return c.checkStart()
}

// CheckSubmit checks that queuing the job exceeds no submit limit.
func (r *Rules) CheckSubmit(inUse InUseSource, req *LimitRequest) Refusal {
	if !r.Limits {
		return Refusal{}
	}
	return r.newLimitCheck(inUse, req).checkSubmit()
}

// DeniesOnLimit reports whether a QOS of the job has DenyOnLimit, which refuses a job that fails CheckAlone.
func (r *Rules) DeniesOnLimit(req *LimitRequest) bool {
	levels := r.levelsFor(req)
	return levels.hasFlag(DenyOnLimit)
}

// CheckAlone checks whether a job could ever start, that is, whether it stays within all limits
// when no other jobs exist.
func (r *Rules) CheckAlone(req *LimitRequest) Refusal { return r.CheckBeside(emptyCluster{}, req) }

// CheckBeside is like CheckAlone for a component of a heterogeneous job, given what the others hold.
func (r *Rules) CheckBeside(components InUseSource, req *LimitRequest) Refusal {
	if !r.Limits {
		return Refusal{}
	}
	c := r.newLimitCheck(components, req)
	c.isolated = true
	return c.checkFeasible()
}

// ExceedsPartOfGPUs reports whether a job takes a larger part of a limit on the CPUs, memory or billing of several jobs than
// of their GPUs. Enough such jobs would reach that limit before the one on GPUs. If a level does not limit GPUs, the
// lowest limit of the others counts.
//
// Example: an account may use 8 GPUs and 64 CPUs, which is 8 CPUs for each GPU. A job with 2 GPUs and 16 CPUs stays within
// its part. One with 2 GPUs and 24 CPUs exceeds it: two of those leave 4 GPUs, but too few CPUs for a third.
func (r *Rules) ExceedsPartOfGPUs(req *LimitRequest) bool {
	var limits []TRESList
	for l := range r.Levels(req) {
		limits = append(limits, l.Limits.GrpTRES)
		if q := l.QOS; q != nil {
			limits = append(limits, q.PerUser.TRES, q.PerAccount.TRES)
		}
	}
	var fewest uint64
	for _, list := range limits {
		if n, _ := list.Get(gres.GPUTRES); n > 0 && (fewest == 0 || n < fewest) {
			fewest = n
		}
	}
	own := req.Want.Get(gres.GPUTRES)
	for _, list := range limits {
		gpus, _ := list.Get(gres.GPUTRES)
		gpus = cmp.Or(gpus, fewest)
		if leavesGPUs := own > 0 && own < gpus; !leavesGPUs {
			continue
		}
		for _, name := range [...]string{"cpu", "mem", "billing"} {
			limit, isLimited := list.Get(name)
			if perGPU := limit / gpus; isLimited && req.Want.Get(name) > own*perGPU {
				return true
			}
		}
	}
	return false
}

// DefaultTimeLimit returns the time limit for a job that specifies none in a partition without a
// default: the longest that the wall-time limits allow, or 0 if there are none. With DenyOnLimit,
// MaxTRESMins counts too.
func (r *Rules) DefaultTimeLimit(req *LimitRequest) job.Minutes {
	if !r.Limits {
		return 0
	}
	c := r.newLimitCheck(emptyCluster{}, req)
	shortest := uint64(0)
	consider := func(n uint64, ok bool) {
		tighter := shortest == 0 || n < shortest
		if ok && n > 0 && tighter {
			shortest = n
		}
	}
	for l := range c.levels.each {
		consider(l.Limits.MaxWall.Get())
		if l.QOS != nil {
			consider(l.Limits.GrpWall.Get())
		}
		for _, a := range l.Limits.MaxTRESMins {
			if want := req.Want.Get(a.Name); want > 0 && c.levels.hasFlag(DenyOnLimit) {
				consider(a.Count/want, true)
			}
		}
	}
	return job.Minutes(min(shortest, uint64(job.Unlimited)))
}

func (r *Rules) newLimitCheck(inUse InUseSource, req *LimitRequest) *limitCheck {
	c := &limitCheck{rules: r, inUse: inUse, req: req, qos: r.Registry.LookupQOS(req.QOS), levels: r.levelsFor(req)}
	if c.qos == nil {
		c.qos = &QOS{}
	}
	return c
}

// partitionQOS returns the QOS of a partition, or "" if it has none.
func (r *Rules) partitionQOS(partition string) string {
	if r.Partitions == nil {
		return ""
	}
	return r.Partitions.QOSFor(partition)
}

// emptyCluster is an InUseSource without any jobs. A job that is refused against it can never
// start.
type emptyCluster struct{}

// InUse implements InUseSource.
func (emptyCluster) InUse(UsageKey) InUse { return InUse{} }

// noUsage is a UsageSource and SpendingSource without any past usage.
type noUsage struct{}

// Usage implements UsageSource.
func (noUsage) Usage(string, string, string, string) *Usage { return &Usage{} }

// Spent implements SpendingSource.
func (noUsage) Spent(*Association) *Usage { return &Usage{} }

// Month implements SpendingSource.
func (noUsage) Month() Month { return 0 }
