package accounting

import (
	"fmt"
	"strings"

	"muster/job"
)

// check judges one job by all levels that set limits for it.
type check struct {
	rules  *Rules
	uses   Uses
	ask    *LimitRequest
	qos    *QOS // its own
	levels levels
	early  bool // the job is not placed yet
	alone  bool // nobody holds or has used anything
}

// start judges all that keeps a job from starting, what does not depend on its place
// first.
func (c *check) start() Refusal {
	for l := range c.levels.each {
		if no := c.counts(&l); no.Is() {
			return no
		}
	}
	for l := range c.levels.each {
		if no := c.sizes(&l); no.Is() {
			return no
		}
	}
	return Refusal{}
}

// possible judges whether a job could start if it were the only one.
func (c *check) possible() Refusal {
	for l := range c.levels.each {
		for _, judge := range []func(*Level) Refusal{c.wall, c.walls, c.sizes} {
			if no := judge(&l); no.Is() {
				return no
			}
		}
	}
	return Refusal{}
}

// String names a level for people.
func (l *Level) String() string {
	if l.QOS != nil {
		return "QOS " + l.QOS.Name
	}
	return l.Assoc.String()
}

// pick is the reason of a limit that both QOS and associations have.
func (l *Level) pick(qos, assoc job.Reason) job.Reason {
	if l.QOS != nil {
		return qos
	}
	return assoc
}

// kind is the same for places in a row of reasons.
func (l *Level) kind(qos, assoc int) int {
	if l.QOS != nil {
		return qos
	}
	return assoc
}

// over makes the refusal of a count that would pass a limit.
func over(r job.Reason, who, what string, limit, held uint64) Refusal {
	return Refusal{r, fmt.Sprintf("%s: %s is limited to %d, %d are held", who, what, limit, held)}
}

// counts judges the limits of a level on numbers of jobs and on time.
func (c *check) counts(l *Level) Refusal {
	if no := c.jobs(l, l.Limits.GrpJobs, c.useOf, l.pick(job.ReasonQOSGrpJobsLimit, job.ReasonAssocGrpJobsLimit), "GrpJobs"); no.Is() {
		return no
	}
	if no := c.walls(l); no.Is() {
		return no
	}
	if l.QOS != nil {
		if no := c.jobs(l, l.QOS.PerAccount.Jobs, c.useOfAccount, job.ReasonMaxJobsPerAccount, "MaxJobsPerAccount"); no.Is() {
			return no
		}
		if no := c.jobs(l, l.QOS.PerUser.Jobs, c.useOfUser, job.ReasonQOSMaxJobsPerUserLimit, "MaxJobsPerUser"); no.Is() {
			return no
		}
	} else if no := c.jobs(l, l.Limits.MaxJobs, c.useOf, job.ReasonAssocMaxJobsLimit, "MaxJobs"); no.Is() {
		return no
	}
	return c.wall(l)
}

func (c *check) jobs(l *Level, b Bound, of func(*Level) InUse, r job.Reason, what string) Refusal {
	n, ok := b.Get()
	if !ok {
		return Refusal{}
	}
	if use := of(l); use.Jobs+1 > n {
		return over(r, l.String(), what, n, use.Jobs)
	}
	return Refusal{}
}

// sizes judges the limits of a level on resources.
func (c *check) sizes(l *Level) Refusal {
	if no := c.usedUp(l); no.Is() {
		return no
	}
	if no := c.amounts(l, l.Limits.GrpTRES, c.useOf, l.kind(group, assocGroup)); no.Is() {
		return no
	}
	if no := c.running(l, l.Limits.GrpTRESRunMins, c.useOf, l.kind(qosRunMinutes, assocRunMinutes)); no.Is() {
		return no
	}
	if no := c.jobMinutes(l); no.Is() {
		return no
	}
	if no := c.amounts(l, l.Limits.MaxTRES, nothing, l.kind(perJob, assocJob)); no.Is() {
		return no
	}
	if no := c.perNode(l); no.Is() || l.QOS == nil {
		return no
	}
	return c.qosSizes(l)
}

// qosSizes judges what only a QOS has.
func (c *check) qosSizes(l *Level) Refusal {
	q := l.QOS
	for _, a := range q.MinTRES {
		waived := a.Name == "cpu" && c.ask.Want.CPUs == 0 // see Judged
		if n := c.ask.Want.Get(a.Name); n < a.Count && !c.early && !waived {
			return Refusal{resourceReason(a.Name)[least], fmt.Sprintf("%s: at least %d of %s are to be asked for, not %d", l, a.Count, a.Name, n)}
		}
	}
	for _, part := range []struct {
		of         *Part
		use        func(*Level) InUse
		size, left int
	}{
		{&q.PerAccount, c.useOfAccount, perAccount, accountRunMinutes}, {&q.PerUser, c.useOfUser, perUser, userRunMinutes},
	} {
		if no := c.amounts(l, part.of.TRES, part.use, part.size); no.Is() {
			return no
		}
		if no := c.running(l, part.of.TRESRunMins, part.use, part.left); no.Is() {
			return no
		}
	}
	return Refusal{}
}

// submits judges the limits on the number of jobs in the queue.
func (c *check) submits() Refusal {
	want := max(c.ask.Want.Submitted, 1)
	passed := func(b Bound, of func(*Level) InUse, l *Level) bool { return b != 0 && b.Passed(of(l).Submitted+want) }
	for l := range c.levels.each {
		switch {
		case passed(l.Limits.GrpSubmit, c.useOf, &l):
			return Refusal{l.pick(job.ReasonQOSGrpSubmitJobsLimit, job.ReasonAssocGrpSubmitJobsLimit), l.String() + ": GrpSubmitJobs"}
		case l.QOS == nil && passed(l.Limits.MaxSubmit, c.useOf, &l):
			return Refusal{job.ReasonAssocMaxSubmitJobLimit, l.String() + ": MaxSubmitJobs"}
		case l.QOS == nil:
		case passed(l.QOS.PerAccount.Submit, c.useOfAccount, &l):
			return Refusal{job.ReasonMaxSubmitJobsPerAccount, l.String() + ": MaxSubmitJobsPerAccount"}
		case passed(l.QOS.PerUser.Submit, c.useOfUser, &l):
			return Refusal{job.ReasonQOSMaxSubmitJobPerUserLimit, l.String() + ": MaxSubmitJobsPerUser"}
		}
	}
	return Refusal{}
}

// wall judges the time limit of the job.
func (c *check) wall(l *Level) Refusal {
	n, ok := l.Limits.MaxWall.Get()
	if !ok || c.ask.Wall == 0 || uint64(c.ask.Wall) <= n && c.ask.Wall != job.Unlimited {
		return Refusal{}
	}
	return Refusal{l.pick(job.ReasonQOSMaxWallDurationPerJobLimit, job.ReasonAssocMaxWallDurationPerJobLimit), fmt.Sprintf("%s: MaxWall is %d minutes", l, n)}
}

// amounts judges limits on what is held of resources.
func (c *check) amounts(l *Level, list Amounts, of func(*Level) InUse, kind int) Refusal {
	if len(list) == 0 {
		return Refusal{}
	}
	use := of(l)
	for _, a := range list {
		if held, want := use.Get(a.Name), c.ask.Want.Get(a.Name); want > 0 && held+want > a.Count {
			return over(resourceReason(a.Name)[kind], l.String(), a.Name, a.Count, held)
		}
	}
	return Refusal{}
}

// perNode judges what a job has on each of its nodes on average, as Slurm does. How
// many these are is not known before it is placed.
func (c *check) perNode(l *Level) Refusal {
	for _, a := range l.Limits.MaxTRESPerNode {
		if n := c.ask.Want.Get(a.Name) / max(c.ask.Want.Nodes, 1); n > a.Count && !c.early {
			return Refusal{resourceReason(a.Name)[l.kind(qosNode, assocNode)],
				fmt.Sprintf("%s: %s is limited to %d for each node, the job has %d", l, a.Name, a.Count, n)}
		}
	}
	return Refusal{}
}

func nothing(*Level) InUse { return InUse{} }

// useOf is what all jobs of a level hold: of an account, all below it.
func (c *check) useOf(l *Level) InUse {
	a := l.Assoc
	switch {
	case l.QOS != nil:
		return c.uses.Use(UsageKey{Kind: HeldByQOS, QOS: l.QOS.Name})
	case a.User != "" && a.Partition != "":
		return c.uses.Use(UsageKey{Kind: HeldByPart, Account: a.Account, User: a.User, Partition: a.Partition})
	case a.User != "":
		return c.uses.Use(UsageKey{Kind: HeldByAssoc, Account: a.Account, User: a.User})
	}
	if known, ok := c.uses.(Totals); ok {
		return known.Below(a.Account)
	}
	return c.rules.Book.SumOf(c.uses, a.Account)
}

// useOfUser is what the job's user holds in a QOS.
func (c *check) useOfUser(l *Level) InUse {
	return c.uses.Use(UsageKey{Kind: HeldByQOSUser, QOS: l.QOS.Name, User: c.ask.User})
}

// useOfAccount is what the job's account holds in a QOS.
func (c *check) useOfAccount(l *Level) InUse {
	return c.uses.Use(UsageKey{Kind: HeldByQOSAccount, QOS: l.QOS.Name, Account: c.ask.Account})
}

// String names an association for people.
func (a *Association) String() string {
	switch {
	case a.User == "":
		return "account " + a.Account
	case a.Partition != "":
		return fmt.Sprintf("user %s in account %s, partition %s", a.User, a.Account, a.Partition)
	}
	return fmt.Sprintf("user %s in account %s", a.User, a.Account)
}

// The kinds of limit on resources, as places in a row of reasons.
const (
	perJob = iota
	group
	perAccount
	perUser
	least
	assocGroup
	assocJob
	qosNode
	assocNode
)

// resourceReason is the row of reasons of a resource, by kind of limit.
func resourceReason(name string) [9]job.Reason {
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
