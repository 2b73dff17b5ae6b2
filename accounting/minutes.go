package accounting

import (
	"fmt"
	"strings"

	"muster/job"
	"muster/partition"
)

// checkJobMinutes checks the job's usage over its full time limit against MaxTRESMins.
func (c *limitCheck) checkJobMinutes(l *Level) Refusal {
	for _, a := range l.Limits.MaxTRESMins {
		if want := c.projectedUsage(a.Name); want.Compare(NewTRESSeconds(a.Count, 60)) > 0 {
			return Refusal{minuteReasons(a.Name)[l.pickKind(qosJobMinutes, assocJobMinutes)],
				fmt.Sprintf("%s: a job is limited to %d %s minutes, %s", l, a.Count, a.Name, c.describeJobMinutes(want))}
		}
	}
	return Refusal{}
}

// describeJobMinutes says what a job uses of MaxTRESMins.
func (c *limitCheck) describeJobMinutes(want TRESSeconds) string {
	switch {
	case c.isRunning:
		return fmt.Sprintf("this job has used %d", want.Seconds()/60)
	case c.req.Wall == job.Unlimited && !c.rules.IsBrief:
		return "this job has no time limit"
	}
	return fmt.Sprintf("this job could use %d", want.Seconds()/60)
}

// CheckJobMinutes checks a request against MaxTRESMins alone.
func (r *Rules) CheckJobMinutes(req *LimitRequest) Refusal {
	c := r.newLimitCheck(emptyCluster{}, req)
	for l := range c.levels.each {
		if refusal := c.checkJobMinutes(&l); refusal.Refused() {
			return refusal
		}
	}
	return Refusal{}
}

// usageCap is a limit on the past usage of one resource: an entry of GrpTRESMins or of a budget.
type usageCap struct {
	TRESCount
	isBudget bool
}

// usageCaps yields the limits on the past usage of resources.
func (l *Limits) usageCaps(yield func(usageCap) bool) {
	for _, a := range l.GrpTRESMins {
		if !yield(usageCap{TRESCount: a}) {
			return
		}
	}
	for _, a := range l.Budget {
		if !yield(usageCap{TRESCount: a, isBudget: true}) {
			return
		}
	}
}

func (u usageCap) limit() TRESSeconds {
	if u.isBudget {
		return NewTRESSeconds(u.Count, 1)
	}
	return NewTRESSeconds(u.Count, 60)
}

// describe names an amount of the resource in the unit of the limit.
func (u usageCap) describe(amount TRESSeconds) string {
	if u.isBudget {
		return FormatHours(amount.Seconds()) + " " + u.Name + " hours"
	}
	return fmt.Sprintf("%d %s minutes", amount.Seconds()/60, u.Name)
}

func (u usageCap) reason(l *Level) job.Reason {
	if u.isBudget {
		return job.ReasonAssocBudgetLimit
	}
	return minuteReasons(u.Name)[l.pickKind(qosMinutes, assocMinutes)]
}

// capUsage returns what counts against a limit of a level.
func (c *limitCheck) capUsage(l *Level, u usageCap) TRESSeconds {
	switch {
	case c.isolated, c.isUncharged():
		return TRESSeconds{}
	case u.isBudget:
		return c.rules.Spending.Spent(l.Assoc).Get(u.Name)
	}
	return c.pastUsage(l, c.levelUsage(l).Get(u.Name))
}

// describeCap says how much of a limit is used, and when it returns.
func (c *limitCheck) describeCap(l *Level, u usageCap) string {
	if u.isBudget {
		return new(c.balance(l, u.TRESCount)).String()
	}
	return fmt.Sprintf("%s: %d of %s used (GrpTRESMins%s)", l, c.levelUsage(l).Get(u.Name).Seconds()/60, u.describe(u.limit()), c.rules.describeReset())
}

// describeReset continues the name of a limit on past usage.
func (r *Rules) describeReset() string {
	return [...]string{
		partition.ResetDaily:     ", reset at midnight",
		partition.ResetWeekly:    ", reset on Sunday",
		partition.ResetMonthly:   ", reset on the first of the month",
		partition.ResetQuarterly: ", reset on the first day of the quarter",
		partition.ResetYearly:    ", reset on January 1",
	}[r.Reset]
}

// describeWant says what a job needs of a limit, for which it has to run to its time limit.
func (c *limitCheck) describeWant(amount string) string {
	if c.req.Wall == job.Unlimited {
		return "the job has no time limit"
	}
	return "the job could use " + amount
}

// checkGrpMinutes checks past usage against GrpTRESMins and the budget. With safe limits a job starts only if it
// and all running jobs can reach their time limits. Usage accrued since the last usage update
// counts as neither past nor remaining.
func (c *limitCheck) checkGrpMinutes(l *Level) Refusal {
	for u := range l.Limits.usageCaps {
		if u.Name != Energy && c.req.Want.Get(u.Name) == 0 { // all jobs consume energy
			continue
		}
		have, want := c.capUsage(l, u), c.projectedUsage(u.Name)
		left := TRESSeconds{}
		if c.rules.Safe && !c.isolated && !c.isUncharged() {
			use := c.levelUse(l)
			left = use.RemainingAt(u.Name, c.req.Now)
		}
		isDenied := !u.isBudget && c.isDenied(want, u.limit()) // a job that outlasts a budget can continue in the next period
		if !isDenied && !c.exceedsLimit(have, left, want, u.limit()) {
			continue
		}
		switch {
		case c.rules.IsBrief:
			return Refusal{u.reason(l), fmt.Sprintf("%s: %d of %s used", l, have.Seconds()/60, u.describe(u.limit()))}
		case c.isolated && u.Count == 0:
			return Refusal{u.reason(l), fmt.Sprintf("%s is limited to %s in all", l, u.describe(u.limit()))}
		case c.isolated:
			return Refusal{u.reason(l), fmt.Sprintf("%s is limited to %s in all, and %s", l, u.describe(u.limit()), c.describeWant(u.describe(want)))}
		case have.Compare(u.limit()) >= 0:
			return Refusal{u.reason(l), c.describeCap(l, u)}
		}
		return Refusal{u.reason(l), fmt.Sprintf("%s; running jobs could use another %s, and %s", c.describeCap(l, u), u.describe(left), c.describeWant(u.describe(want)))}
	}
	return Refusal{}
}

// checkGrpWall checks the accumulated run time of jobs against GrpWall.
func (c *limitCheck) checkGrpWall(l *Level) Refusal {
	n, ok := l.Limits.GrpWall.Get()
	if !ok {
		return Refusal{}
	}
	used, want, limit := c.levelUsage(l).Wall, NewTRESSeconds(uint64(c.req.Wall), 60), NewTRESSeconds(n, 60)
	have := c.pastUsage(l, used)
	if !c.isDenied(want, limit) && !c.exceedsLimit(have, TRESSeconds{}, want, limit) {
		return Refusal{}
	}
	reason := minuteReasons("")[l.pickKind(qosWall, assocWall)]
	if c.rules.IsBrief {
		return Refusal{reason, fmt.Sprintf("%s: %d of %d minutes used (GrpWall)", l, have.Seconds()/60, n)}
	}
	detail := fmt.Sprintf("%s: %d of %d minutes used (GrpWall%s)", l, used.Seconds()/60, n, c.rules.describeReset())
	if c.isolated {
		detail = fmt.Sprintf("%s is limited to %d minutes of run time in all (GrpWall)", l, n)
	}
	if have.Compare(limit) < 0 {
		detail += ", and " + c.describeWant(fmt.Sprintf("%d minutes", c.req.Wall))
	}
	return Refusal{reason, detail}
}

// CheckRunning returns a refusal if a running job must be terminated: a group it belongs to has
// exhausted its budget, GrpTRESMins or GrpWall (sacctmgr(1)), or the job has exceeded the current
// MaxTRESMins. req.Wall is the job's elapsed time.
//
// With safe limits a started job always runs to completion. As in Slurm, Slurm's usage limits on the root
// account block new jobs but never terminate one.
func (r *Rules) CheckRunning(req *LimitRequest) Refusal {
	if !r.Limits || r.Safe {
		return Refusal{}
	}
	c := r.newLimitCheck(emptyCluster{}, req)
	c.isRunning = true
	for l := range c.levels.each {
		if l.Assoc != nil && l.Assoc.User == "" && l.Assoc.Account == RootAccount {
			l.Limits = Limits{Budget: l.Limits.Budget}
		}
		for _, checkFn := range []func(*Level) Refusal{c.checkGrpMinutes, c.checkGrpWall, c.checkJobMinutes} {
			if refusal := checkFn(&l); refusal.Refused() {
				return refusal
			}
		}
	}
	return Refusal{}
}

// exceedsLimit reports whether a usage limit has been reached. With safe limits it also reports
// whether the request plus the remaining use of running jobs would exceed it.
func (c *limitCheck) exceedsLimit(have, left, want, limit TRESSeconds) bool {
	return have.Compare(limit) >= 0 || c.rules.Safe && have.Add(left).Add(c.charged(want)).Compare(limit) > 0
}

// isDenied reports whether DenyOnLimit refuses a submission that could use more than a whole usage limit. As in Slurm,
// it does so even if the scheduler would start the job.
func (c *limitCheck) isDenied(want, limit TRESSeconds) bool {
	return c.isolated && c.req.IsAdmission && c.levels.hasFlag(DenyOnLimit) && want.Compare(limit) > 0
}

// checkRunMinutes checks the remaining use of running jobs, plus the job's full use, against
// limits (GrpTRESRunMins, MaxTRESRunMinsPerUser).
func (c *limitCheck) checkRunMinutes(l *Level, limits TRESList, useFor func(*Level) InUse, kind int) Refusal {
	if len(limits) == 0 {
		return Refusal{}
	}
	use := useFor(l)
	for _, a := range limits {
		want := c.charged(c.projectedUsage(a.Name))
		if want.IsZero() {
			continue
		}
		// Slurm counts only whole minutes for running jobs.
		left := use.RemainingAt(a.Name, c.req.Now).Seconds() / 60
		if c.isUncharged() {
			left = 0
		}
		if NewTRESSeconds(left, 60).Add(want).Compare(NewTRESSeconds(a.Count, 60)) > 0 {
			return Refusal{minuteReasons(a.Name)[kind],
				fmt.Sprintf("%s: running jobs are limited to %d %s minutes, they have %d remaining and this job would add %d", l, a.Count, a.Name, left, want.Seconds()/60)}
		}
	}
	return Refusal{}
}

// isUncharged reports whether the job's usage is never charged (UsageFactor=0). Such a job is not
// blocked by the past or remaining usage of others.
func (c *limitCheck) isUncharged() bool {
	factor, ok := c.qos.UsageFactor.Get()
	return ok && factor == 0
}

// charged returns the part of want that counts against a budget. With UsageFactorSafe, the QOS's
// UsageFactor applies before the job starts as well as afterwards (sacctmgr(1), Flags).
func (c *limitCheck) charged(want TRESSeconds) TRESSeconds {
	if factor, ok := c.qos.UsageFactor.Get(); ok && c.qos.Flags.Has(UsageFactorSafe) {
		return want.MulThousandths(factor)
	}
	return want
}

// projectedUsage returns the job's usage of a resource if it runs to its time limit.
func (c *limitCheck) projectedUsage(name string) TRESSeconds {
	return NewTRESSeconds(c.req.Want.Get(name), 60).Mul(uint64(c.req.Wall))
}

// levelUsage returns the past usage of a level. For an account this includes its sub-accounts.
func (c *limitCheck) levelUsage(l *Level) *Usage {
	switch a := l.Assoc; {
	case c.isolated:
		return &Usage{}
	case l.QOS != nil:
		return c.rules.Usage.Usage("", "", "", l.QOS.Name)
	case a.User != "":
		return c.rules.Usage.Usage(a.Account, a.User, a.Partition, "")
	}
	if totals, ok := c.rules.Usage.(UsageTotals); ok {
		return totals.SubtreeUsage(l.Assoc.Account)
	}
	sum := &Usage{}
	c.addAccountUsage(sum, l.Assoc.Account)
	return sum
}

// addAccountUsage adds the past usage of an account and its sub-accounts to sum.
func (c *limitCheck) addAccountUsage(sum *Usage, account string) {
	sum.Add(c.rules.Usage.Usage(account, "", "", "")) // of deleted associations
	for _, a := range c.rules.Registry.Children(account) {
		if a.User == "" {
			c.addAccountUsage(sum, a.Account)
		} else {
			sum.Add(c.rules.Usage.Usage(a.Account, a.User, a.Partition, ""))
		}
	}
}

// Kinds of limit on minutes, used as indexes into the result of minuteReasons.
const (
	qosMinutes = iota
	qosJobMinutes
	assocMinutes
	assocJobMinutes
	qosWall
	assocWall
	qosRunMinutes
	assocRunMinutes
	accountRunMinutes
	userRunMinutes
)

// minuteReasons returns the pending reasons for a resource, indexed by kind of limit on minutes.
func minuteReasons(name string) [10]job.Reason {
	row := func(qosGroup, qosJob, assocGroup, assocJob, qosRun, assocRun, accountRun, userRun job.Reason) [10]job.Reason {
		return [10]job.Reason{qosMinutes: qosGroup, qosJobMinutes: qosJob, assocMinutes: assocGroup, assocJobMinutes: assocJob,
			qosWall: job.ReasonQOSGrpWallLimit, assocWall: job.ReasonAssocGrpWallLimit,
			qosRunMinutes: qosRun, assocRunMinutes: assocRun, accountRunMinutes: accountRun, userRunMinutes: userRun}
	}
	family, _, _ := strings.Cut(name, "/")
	switch family {
	case "cpu":
		return row(job.ReasonQOSGrpCPUMinutesLimit, job.ReasonQOSMaxCpuMinutesPerJobLimit, job.ReasonAssocGrpCPUMinutesLimit, job.ReasonAssocMaxCpuMinutesPerJobLimit,
			job.ReasonQOSGrpCPURunMinutesLimit, job.ReasonAssocGrpCPURunMinutesLimit, job.ReasonMaxCpuRunMinsPerAccount, job.ReasonMaxCpuRunMinsPerUser)
	case "mem":
		return row(job.ReasonQOSGrpMemoryMinutes, job.ReasonQOSMaxMemoryMinutesPerJob, job.ReasonAssocGrpMemMinutes, job.ReasonAssocMaxMemMinutesPerJob,
			job.ReasonQOSGrpMemoryRunMinutes, job.ReasonAssocGrpMemRunMinutes, job.ReasonMaxMemoryRunMinsPerAccount, job.ReasonMaxMemoryRunMinsPerUser)
	case "node":
		return row(job.ReasonQOSGrpNodeMinutes, job.ReasonQOSMaxNodeMinutesPerJob, job.ReasonAssocGrpNodeMinutes, job.ReasonAssocMaxNodeMinutesPerJob,
			job.ReasonQOSGrpNodeRunMinutes, job.ReasonAssocGrpNodeRunMinutes, job.ReasonMaxNodeRunMinsPerAccount, job.ReasonMaxNodeRunMinsPerUser)
	case Energy:
		return row(job.ReasonQOSGrpEnergyMinutes, job.ReasonQOSMaxEnergyMinutesPerJob, job.ReasonAssocGrpEnergyMinutes, job.ReasonAssocMaxEnergyMinutesPerJob,
			job.ReasonQOSGrpEnergyRunMinutes, job.ReasonAssocGrpEnergyRunMinutes, job.ReasonMaxEnergyRunMinsPerAccount, job.ReasonMaxEnergyRunMinsPerUser)
	case "license":
		return row(job.ReasonQOSGrpLicenseMinutes, job.ReasonQOSMaxLicenseMinutesPerJob, job.ReasonAssocGrpLicenseMinutes, job.ReasonAssocMaxLicenseMinutesPerJob,
			job.ReasonQOSGrpLicenseRunMinutes, job.ReasonAssocGrpLicenseRunMinutes, job.ReasonMaxLicenseRunMinsPerAccount, job.ReasonMaxLicenseRunMinsPerUser)
	case "billing":
		return row(job.ReasonQOSGrpBillingMinutes, job.ReasonQOSMaxBillingMinutesPerJob, job.ReasonAssocGrpBillingMinutes, job.ReasonAssocMaxBillingMinutesPerJob,
			job.ReasonQOSGrpBillingRunMinutes, job.ReasonAssocGrpBillingRunMinutes, job.ReasonMaxBillingRunMinsPerAccount, job.ReasonMaxBillingRunMinsPerUser)
	}
	return row(job.ReasonQOSGrpGRESMinutes, job.ReasonQOSMaxGRESMinutesPerJob, job.ReasonAssocGrpGRESMinutes, job.ReasonAssocMaxGRESMinutesPerJob,
		job.ReasonQOSGrpGRESRunMinutes, job.ReasonAssocGrpGRESRunMinutes, job.ReasonMaxGRESRunMinsPerAccount, job.ReasonMaxGRESRunMinsPerUser)
}
