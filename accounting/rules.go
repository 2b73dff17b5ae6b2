package accounting

import (
	"cmp"
	"fmt"
	"slices"

	"muster/job"
)

// Rules judge jobs by a book, as far as the cluster enforces it (policy.enforce,
// AccountingStorageEnforce in slurm.conf(5)).
type Rules struct {
	Book         *Registry
	Associations bool // jobs need an association
	QOS          bool // and a QOS that it may use
	Limits       bool
	Safe         bool       // a job starts only if its limits let it run to its end
	Decays       bool       // what was used counts less as time passes
	Used         Used       // what was used so far; needed for limits
	Partitions   Partitions // nil: no partition has a QOS
	Fair         Fair       // nil: UsageThreshold is not judged
}

// Fair tells the fair-share factor of a user's association.
type Fair interface {
	FairShare(a *Association) Fraction
}

// Partitions tells which QOS the partitions have; "" for none.
type Partitions interface {
	QOSOf(partition string) string
}

// RulesOf reads the words of policy.enforce: limits, qos and safe each need
// associations, and safe needs limits.
func RulesOf(b *Registry, enforce []string) *Rules {
	r := &Rules{Book: b, Used: unused{}}
	for _, w := range enforce {
		r.Associations = true
		r.QOS = r.QOS || w == "qos"
		r.Limits = r.Limits || w == "limits" || w == "safe"
		r.Safe = r.Safe || w == "safe"
	}
	return r
}

// LimitRequest is what a job wants: to be submitted, or to start.
type LimitRequest struct {
	Account, User, Partition, QOS string
	Want                          InUse       // Submitted: of how many tasks it is
	Wall                          job.Minutes // its time limit, Unlimited included; 0: not known yet
	Now                           job.Time    // for limits on what running jobs have left
	AfterHalfLife                 bool        // past use counts half, where it decays
	Granted                       bool        // an operator gave the job its QOS: the user may have none of it
}

// Judged is what a job uses as far as limits hold it: none of the CPUs that an operator gave it.
func Judged(q *job.Request, u InUse) InUse {
	if q.Size.ByAdmin {
		u.CPUs = 0
	}
	return u
}

// Uses tells what is held at present.
type Uses interface {
	Use(h UsageKey) InUse
}

// Totals are uses that know what an account and all below it hold, so that it need
// not be added up for each job.
type Totals interface {
	Uses
	Below(account string) InUse
}

// SumOf adds up what an account and all below it hold.
func (b *Registry) SumOf(uses Uses, account string) InUse {
	sum := uses.Use(UsageKey{Kind: HeldByAccount, Account: account})
	for _, a := range b.Below(account) {
		if a.User == "" {
			more := b.SumOf(uses, a.Account)
			sum = sum.Plus(&more)
		}
	}
	return sum
}

// Refusal is why a job may not start, or not be submitted. The zero value is
// consent.
type Refusal struct {
	Reason job.Reason
	Detail string
}

// Is tells whether anything is refused.
func (r Refusal) Is() bool { return r.Reason != job.ReasonNone }

// Member tells whether a job belongs: it has an association, and may use its QOS.
func (r *Rules) Member(k *LimitRequest) Refusal {
	if !r.Associations {
		return Refusal{}
	}
	a := r.Book.Of(k.Account, k.User, k.Partition)
	if a == nil {
		return Refusal{job.ReasonInvalidAccount, fmt.Sprintf("user %s is not in account %q", k.User, k.Account)}
	}
	if r.QOS && (r.Book.QOSNamed(k.QOS) == nil || !k.Granted && !slices.Contains(r.Book.Allowed(a), k.QOS)) {
		return Refusal{job.ReasonInvalidQOS, fmt.Sprintf("user %s in account %s may not use QOS %q", k.User, k.Account, k.QOS)}
	}
	return Refusal{}
}

// Worthy tells whether a member's fair share is not below the threshold of its QOS
// (sacctmgr(1), EnforceUsageThreshold). Starts do not change it before use is counted
// anew, so that it is not judged at each again.
func (r *Rules) Worthy(k *LimitRequest) Refusal {
	q := r.Book.QOSNamed(k.QOS)
	own := r.Book.Of(k.Account, k.User, k.Partition)
	if r.Fair == nil || q == nil || own == nil || !q.Flags.Has(EnforceUsageThreshold) {
		return Refusal{}
	}
	n, ok := q.UsageThreshold.Get()
	if have := r.Fair.FairShare(own).Millionths(); ok && have < n {
		return Refusal{job.ReasonQOSUsageThreshold, fmt.Sprintf("QOS %s: its fair share is %d millionths, UsageThreshold is %d", q.Name, have, n)}
	}
	return Refusal{}
}

// LeastForeseen is the least priority of a job for which room is kept when it cannot start
// now: MinPrioThreshold of the first level that has one.
func (r *Rules) LeastForeseen(k *LimitRequest) uint64 {
	if !r.Limits {
		return 0
	}
	for l := range r.Levels(k) {
		if n, ok := l.Limits.MinPrio.Get(); ok && n > 0 {
			return n
		}
	}
	return 0
}

// Start tells whether a job may start, by what others of the same account, user
// and QOS hold.
func (r *Rules) Start(uses Uses, k *LimitRequest) Refusal {
	if no := r.Member(k); no.Is() || !r.Limits {
		return no
	}
	return r.check(uses, k).start()
}

// StartAtLeast is Start for a job that is not placed yet: Want is the least that
// it can come to, so what asks for a least amount is not judged.
func (r *Rules) StartAtLeast(uses Uses, k *LimitRequest) Refusal {
	if no := r.Member(k); no.Is() {
		return no
	}
	return r.LimitsAtLeast(uses, k)
}

// MinutesAtLeast is LimitsAtLeast for the limits on minutes of jobs and of resources alone.
func (r *Rules) MinutesAtLeast(uses Uses, k *LimitRequest) Refusal {
	c := r.check(uses, k)
	c.early = true
	for l := range c.levels.each {
		no := cmp.Or(c.walls(&l), c.usedUp(&l), c.running(&l, l.Limits.GrpTRESRunMins, c.useOf, l.kind(qosRunMinutes, assocRunMinutes)), c.jobMinutes(&l))
		if q := l.QOS; q != nil {
			no = cmp.Or(no, c.running(&l, q.PerAccount.TRESRunMins, c.useOfAccount, accountRunMinutes), c.running(&l, q.PerUser.TRESRunMins, c.useOfUser, userRunMinutes))
		}
		if no.Is() {
			return no
		}
	}
	return Refusal{}
}

// LimitsAtLeast is StartAtLeast for a job that is known to belong.
func (r *Rules) LimitsAtLeast(uses Uses, k *LimitRequest) Refusal {
	if !r.Limits {
		return Refusal{}
	}
	c := r.check(uses, k)
	c.early = true
	return c.start()
}

// Queue tells whether a job may be in the queue: that no submit limit is passed.
func (r *Rules) Queue(uses Uses, k *LimitRequest) Refusal {
	if !r.Limits {
		return Refusal{}
	}
	return r.check(uses, k).submits()
}

// Possible tells, for a QOS with DenyOnLimit, whether a job could ever start: that
// it passes no limit even when nobody else has a job.
func (r *Rules) Possible(k *LimitRequest) Refusal {
	c := r.check(nobody{}, k)
	if !r.Limits || !c.levels.flag(DenyOnLimit) {
		return Refusal{}
	}
	c.alone = true
	return c.possible()
}

// DefaultWall is the time limit that a job gets which names none, in a partition without a default:
// the longest that limits on time allow; 0 if there are none. With DenyOnLimit those on minutes
// of one job count, too.
func (r *Rules) DefaultWall(k *LimitRequest) job.Minutes {
	if !r.Limits {
		return 0
	}
	c := r.check(nobody{}, k)
	least := uint64(0)
	take := func(n uint64, ok bool) {
		if ok && n > 0 && (least == 0 || n < least) {
			least = n
		}
	}
	for l := range c.levels.each {
		take(l.Limits.MaxWall.Get())
		if l.QOS != nil {
			take(l.Limits.GrpWall.Get())
		}
		for _, a := range l.Limits.MaxTRESMins {
			if want := k.Want.Get(a.Name); want > 0 && c.levels.flag(DenyOnLimit) {
				take(a.Count/want, true)
			}
		}
	}
	return job.Minutes(min(least, uint64(job.Unlimited)))
}

func (r *Rules) check(uses Uses, k *LimitRequest) *check {
	c := &check{rules: r, uses: uses, ask: k, qos: r.Book.QOSNamed(k.QOS), levels: r.levelsOf(k)}
	if c.qos == nil {
		c.qos = &QOS{}
	}
	return c
}

// partQOS is the QOS of a partition; "" if it has none.
func (r *Rules) partQOS(partition string) string {
	if r.Partitions == nil {
		return ""
	}
	return r.Partitions.QOSOf(partition)
}

// nobody holds anything: what is refused even so can never start.
type nobody struct{}

// Use implements Uses.
func (nobody) Use(UsageKey) InUse { return InUse{} }

// unused is a cluster in which nothing was used so far.
type unused struct{}

// Usage implements Used.
func (unused) Usage(string, string, string, string) *Usage { return &Usage{} }
