package accounting

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/english"
	"muster/job"
)

// limitCheck evaluates one job against all levels that set limits for it.
type limitCheck struct {
	rules    *Rules
	inUse    InUseSource
	req      *LimitRequest
	qos      *QOS // the job's QOS; never nil
	levels   levels
	unplaced bool // the job has no node selection yet
	isolated bool // assume no other jobs and no past usage

	isRunning bool // the job has started, and req.Wall is its run time
}

// checkStart checks all limits that can keep a job from starting, beginning with those that do not
// depend on its placement.
func (c *limitCheck) checkStart() Refusal {
	var l Level // one for all levels, because it escapes to the heap
	for l = range c.levels.each {
		if refusal := c.checkJobLimits(&l); refusal.Refused() {
			return refusal
		}
	}
	for l = range c.levels.each {
		if refusal := c.checkTRESLimits(&l); refusal.Refused() {
			return refusal
		}
	}
	return Refusal{}
}

// checkFeasible checks whether the job could start on an otherwise empty cluster.
func (c *limitCheck) checkFeasible() Refusal {
	for l := range c.levels.each {
		for _, checkFn := range []func(*Level) Refusal{c.checkMaxWall, c.checkGrpWall, c.checkTRESLimits} {
			if refusal := checkFn(&l); refusal.Refused() {
				return refusal
			}
		}
	}
	return Refusal{}
}

// String returns the level's name for use in messages.
func (l *Level) String() string {
	if l.QOS != nil {
		return "QOS " + l.QOS.Name
	}
	return l.Assoc.String()
}

// pickReason returns qos for a QOS level and assoc for an association level.
func (l *Level) pickReason(qos, assoc job.Reason) job.Reason {
	if l.QOS != nil {
		return qos
	}
	return assoc
}

// pickKind is like pickReason for indexes into the tables of resourceReasons and minuteReasons.
func (l *Level) pickKind(qos, assoc int) int {
	if l.QOS != nil {
		return qos
	}
	return assoc
}

// limitReached returns the refusal for a count that would exceed its limit.
func limitReached(r job.Reason, level, limitName string, limit, held uint64) Refusal {
	return Refusal{r, fmt.Sprintf("%s: %s is limited to %d, %d in use", level, limitName, limit, held)}
}

// checkJobLimits checks a level's limits on job counts and wall time.
func (c *limitCheck) checkJobLimits(l *Level) Refusal {
	if refusal := c.checkJobCount(l, l.Limits.GrpJobs, c.levelUse, l.pickReason(job.ReasonQOSGrpJobsLimit, job.ReasonAssocGrpJobsLimit), "GrpJobs"); refusal.Refused() {
		return refusal
	}
	if refusal := c.checkGrpWall(l); refusal.Refused() {
		return refusal
	}
	if l.QOS != nil {
		if refusal := c.checkJobCount(l, l.QOS.PerAccount.Jobs, c.qosAccountUse, job.ReasonMaxJobsPerAccount, "MaxJobsPerAccount"); refusal.Refused() {
			return refusal
		}
		if refusal := c.checkJobCount(l, l.QOS.PerUser.Jobs, c.qosUserUse, job.ReasonQOSMaxJobsPerUserLimit, "MaxJobsPerUser"); refusal.Refused() {
			return refusal
		}
	} else if refusal := c.checkJobCount(l, l.Limits.MaxJobs, c.levelUse, job.ReasonAssocMaxJobsLimit, "MaxJobs"); refusal.Refused() {
		return refusal
	}
	return c.checkMaxWall(l)
}

func (c *limitCheck) checkJobCount(l *Level, b Bound, useFor func(*Level) InUse, r job.Reason, limitName string) Refusal {
	n, ok := b.Get()
	if !ok {
		return Refusal{}
	}
	if use := useFor(l); use.Jobs+1 > n {
		return limitReached(r, l.String(), limitName, n, use.Jobs)
	}
	return Refusal{}
}

// checkTRESLimits checks a level's limits on resources.
func (c *limitCheck) checkTRESLimits(l *Level) Refusal {
	if refusal := c.checkGrpMinutes(l); refusal.Refused() {
		return refusal
	}
	if refusal := c.checkTRES(l, l.Limits.GrpTRES, c.levelUse, l.pickKind(qosGroup, assocGroup)); refusal.Refused() {
		return refusal
	}
	if refusal := c.checkRunMinutes(l, l.Limits.GrpTRESRunMins, c.levelUse, l.pickKind(qosRunMinutes, assocRunMinutes)); refusal.Refused() {
		return refusal
	}
	if refusal := c.checkJobMinutes(l); refusal.Refused() {
		return refusal
	}
	if refusal := c.checkTRES(l, l.Limits.MaxTRES, noUse, l.pickKind(qosPerJob, assocPerJob)); refusal.Refused() {
		return refusal
	}
	if refusal := c.checkTRESPerNode(l); refusal.Refused() || l.QOS == nil {
		return refusal
	}
	return c.checkQOSTRES(l)
}

// checkQOSTRES checks the resource limits that only a QOS has.
func (c *limitCheck) checkQOSTRES(l *Level) Refusal {
	q := l.QOS
	for _, a := range q.MinTRES {
		waived := a.Name == "cpu" && c.req.Want.CPUs == 0 // see EnforcedUse
		if n := c.req.Want.Get(a.Name); n < a.Count && !c.unplaced && !waived {
			return Refusal{resourceReasons(a.Name)[qosMin], fmt.Sprintf("%s: a job must request at least %d %s, not %d", l, a.Count, a.Name, n)}
		}
	}
	for _, part := range []struct {
		of         *MemberLimits
		use        func(*Level) InUse
		size, left int
	}{
		{&q.PerAccount, c.qosAccountUse, qosPerAccount, accountRunMinutes}, {&q.PerUser, c.qosUserUse, qosPerUser, userRunMinutes},
	} {
		if refusal := c.checkTRES(l, part.of.TRES, part.use, part.size); refusal.Refused() {
			return refusal
		}
		if refusal := c.checkRunMinutes(l, part.of.TRESRunMins, part.use, part.left); refusal.Refused() {
			return refusal
		}
	}
	return Refusal{}
}

// checkSubmit checks the limits on the number of queued jobs.
func (c *limitCheck) checkSubmit() Refusal {
	want := max(c.req.Want.Submitted, 1)
	exceeded := func(b Bound, useFor func(*Level) InUse, l *Level) bool {
		return b != 0 && b.ExceededBy(useFor(l).Submitted+want)
	}
	for l := range c.levels.each {
		switch {
		case exceeded(l.Limits.GrpSubmit, c.levelUse, &l):
			return Refusal{l.pickReason(job.ReasonQOSGrpSubmitJobsLimit, job.ReasonAssocGrpSubmitJobsLimit), l.String() + ": GrpSubmitJobs"}
		case l.QOS == nil && exceeded(l.Limits.MaxSubmit, c.levelUse, &l):
			return Refusal{job.ReasonAssocMaxSubmitJobLimit, l.String() + ": MaxSubmitJobs"}
		case l.QOS == nil:
		case exceeded(l.QOS.PerAccount.Submit, c.qosAccountUse, &l):
			return Refusal{job.ReasonMaxSubmitJobsPerAccount, l.String() + ": MaxSubmitJobsPerAccount"}
		case exceeded(l.QOS.PerUser.Submit, c.qosUserUse, &l):
			return Refusal{job.ReasonQOSMaxSubmitJobPerUserLimit, l.String() + ": MaxSubmitJobsPerUser"}
		}
	}
	return Refusal{}
}

// checkMaxWall checks the job's time limit against MaxWall.
func (c *limitCheck) checkMaxWall(l *Level) Refusal {
	n, ok := l.Limits.MaxWall.Get()
	withinLimit := uint64(c.req.Wall) <= n && c.req.Wall != job.Unlimited
	if !ok || c.req.Wall == 0 || withinLimit {
		return Refusal{}
	}
	return Refusal{l.pickReason(job.ReasonQOSMaxWallDurationPerJobLimit, job.ReasonAssocMaxWallDurationPerJobLimit), fmt.Sprintf("%s: MaxWall is %s", l, english.Minutes(n))}
}

// checkTRES checks that the resources in use plus the request stay within limits.
func (c *limitCheck) checkTRES(l *Level, limits TRESList, useFor func(*Level) InUse, kind int) Refusal {
	if len(limits) == 0 {
		return Refusal{}
	}
	use := useFor(l)
	for _, a := range limits {
		held := use.Get(a.Name)
		want := c.req.Want.Get(a.Name)
		if want > a.Count {
			return Refusal{resourceReasons(a.Name)[kind], fmt.Sprintf("%s: %s is limited to %d, but the job requests %d", l, a.Name, a.Count, want)}
		}
		if want > 0 && held+want > a.Count {
			return limitReached(resourceReasons(a.Name)[kind], l.String(), a.Name, a.Count, held)
		}
	}
	return Refusal{}
}

// checkTRESPerNode checks the job's average resources per node, as Slurm does. It is skipped
// before placement, when the node count is unknown.
func (c *limitCheck) checkTRESPerNode(l *Level) Refusal {
	for _, a := range l.Limits.MaxTRESPerNode {
		if n := c.req.Want.Get(a.Name) / max(c.req.Want.Nodes, 1); n > a.Count && !c.unplaced {
			return Refusal{resourceReasons(a.Name)[l.pickKind(qosPerNode, assocPerNode)],
				fmt.Sprintf("%s: %s is limited to %d per node, the job has %d", l, a.Name, a.Count, n)}
		}
	}
	return Refusal{}
}

func noUse(*Level) InUse { return InUse{} }

// levelUse returns the resources held by all jobs of a level. For an account this includes its
// sub-accounts.
func (c *limitCheck) levelUse(l *Level) InUse {
	a := l.Assoc
	switch {
	case l.QOS != nil:
		return c.inUse.InUse(UsageKey{Kind: HeldByQOS, QOS: l.QOS.Name})
	case a.User != "" && a.Partition != "":
		return c.inUse.InUse(UsageKey{Kind: HeldByPartition, Account: a.Account, User: a.User, Partition: a.Partition})
	case a.User != "":
		return c.inUse.InUse(UsageKey{Kind: HeldByAssoc, Account: a.Account, User: a.User})
	}
	if totals, ok := c.inUse.(InUseTotals); ok {
		return totals.SubtreeInUse(a.Account)
	}
	return c.rules.Registry.SubtreeInUse(c.inUse, a.Account)
}

// qosUserUse returns the resources that the job's user holds in the level's QOS.
func (c *limitCheck) qosUserUse(l *Level) InUse {
	return c.inUse.InUse(UsageKey{Kind: HeldByQOSUser, QOS: l.QOS.Name, User: c.req.User})
}

// qosAccountUse returns the resources that the job's account holds in the level's QOS.
func (c *limitCheck) qosAccountUse(l *Level) InUse {
	return c.inUse.InUse(UsageKey{Kind: HeldByQOSAccount, QOS: l.QOS.Name, Account: c.req.Account})
}

// String returns the association's name for use in messages.
func (a *Association) String() string {
	switch {
	case a.User == "":
		return "account " + a.Account
	case a.Partition != "":
		return fmt.Sprintf("user %s in account %s, partition %s", a.User, a.Account, a.Partition)
	}
	return fmt.Sprintf("user %s in account %s", a.User, a.Account)
}

// Kinds of resource limit, used as indexes into the result of resourceReasons.
const (
	qosPerJob = iota
	qosGroup
	qosPerAccount
	qosPerUser
	qosMin
	assocGroup
	assocPerJob
	qosPerNode
	assocPerNode
)

// IsConcurrencyLimit reports whether r is a limit on the number or the resources of the jobs that run at once, so that
// the end of a running job can lift it.
func IsConcurrencyLimit(r job.Reason) bool {
	switch r {
	case job.ReasonQOSGrpJobsLimit, job.ReasonAssocGrpJobsLimit, job.ReasonMaxJobsPerAccount, job.ReasonQOSMaxJobsPerUserLimit,
		job.ReasonAssocMaxJobsLimit, job.ReasonAssocGuaranteeLimit:
		return true
	}
	return slices.ContainsFunc([]string{"cpu", "mem", "node", "license", "billing", "gres"}, func(family string) bool {
		reasons := resourceReasons(family)
		return r == reasons[qosGroup] || r == reasons[assocGroup] || r == reasons[qosPerAccount] || r == reasons[qosPerUser]
	})
}

// resourceReasons returns the pending reasons for a resource, indexed by kind of limit.
func resourceReasons(name string) [9]job.Reason {
	family, _, _ := strings.Cut(name, "/")
	switch family {
	case "cpu":
		return [9]job.Reason{job.ReasonQOSMaxCpuPerJobLimit, job.ReasonQOSGrpCpuLimit, job.ReasonMaxCpuPerAccount, job.ReasonQOSMaxCpuPerUserLimit,
			job.ReasonQOSMinCpuNotSatisfied, job.ReasonAssocGrpCpuLimit, job.ReasonAssocMaxCpuPerJobLimit,
			job.ReasonQOSMaxCpuPerNode, job.ReasonAssocMaxCpuPerNode}
	case "mem":
		return [9]job.Reason{job.ReasonQOSMaxMemoryPerJob, job.ReasonQOSGrpMemLimit, job.ReasonMaxMemoryPerAccount, job.ReasonQOSMaxMemoryPerUser,
			job.ReasonQOSMinMemory, job.ReasonAssocGrpMemLimit, job.ReasonAssocMaxMemPerJob,
			job.ReasonQOSMaxMemoryPerNode, job.ReasonAssocMaxMemPerNode}
	case "node":
		return [9]job.Reason{job.ReasonQOSMaxNodePerJobLimit, job.ReasonQOSGrpNodeLimit, job.ReasonMaxNodePerAccount, job.ReasonQOSMaxNodePerUserLimit,
			job.ReasonQOSMinNode, job.ReasonAssocGrpNodeLimit, job.ReasonAssocMaxNodePerJobLimit,
			job.ReasonQOSMaxUnknownPerNode, job.ReasonAssocMaxUnknownPerNode}
	case "license":
		return [9]job.Reason{job.ReasonQOSMaxLicensePerJob, job.ReasonQOSGrpLicense, job.ReasonMaxLicensePerAccount, job.ReasonQOSMaxLicensePerUser,
			job.ReasonQOSMinLicense, job.ReasonAssocGrpLicense, job.ReasonAssocMaxLicensePerJob,
			job.ReasonQOSMaxUnknownPerNode, job.ReasonAssocMaxUnknownPerNode}
	case "billing":
		return [9]job.Reason{job.ReasonQOSMaxBillingPerJob, job.ReasonQOSGrpBilling, job.ReasonMaxBillingPerAccount, job.ReasonQOSMaxBillingPerUser,
			job.ReasonQOSMinBilling, job.ReasonAssocGrpBilling, job.ReasonAssocMaxBillingPerJob,
			job.ReasonQOSMaxBillingPerNode, job.ReasonAssocMaxBillingPerNode}
	}
	return [9]job.Reason{job.ReasonQOSMaxGRESPerJob, job.ReasonQOSGrpGRES, job.ReasonMaxGRESPerAccount, job.ReasonQOSMaxGRESPerUser,
		job.ReasonQOSMinGRES, job.ReasonAssocGrpGRES, job.ReasonAssocMaxGRESPerJob,
		job.ReasonQOSMaxGRESPerNode, job.ReasonAssocMaxGRESPerNode}
}
