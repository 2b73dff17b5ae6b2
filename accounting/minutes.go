package accounting

import (
	"fmt"
	"strings"

	"muster/job"
)

// jobMinutes judges what the job would use by its time limit (MaxTRESMins).
func (c *check) jobMinutes(l *Level) Refusal {
	for _, a := range l.Limits.MaxTRESMins {
		if want := c.wouldUse(a.Name); want.Compare(Over(a.Count, 60)) > 0 {
			return Refusal{minuteReason(a.Name)[l.kind(qosJobMinutes, assocJobMinutes)],
				fmt.Sprintf("%s: a job is limited to %d minutes of %s, this one may use %d", l, a.Count, a.Name, want.Whole()/60)}
		}
	}
	return Refusal{}
}

// usedUp judges what was used so far (GrpTRESMins). With safe limits a job starts only
// if it can run to its time limit, as those that run do. (What these used since use was
// last brought up to date is in neither count.)
func (c *check) usedUp(l *Level) Refusal {
	var used *Usage
	for _, a := range l.Limits.GrpTRESMins {
		if a.Name != Energy && c.ask.Want.Get(a.Name) == 0 { // all jobs consume energy
			continue
		}
		if used == nil {
			used = c.usedBy(l)
		}
		have := c.past(l, used.Get(a.Name))
		left := Spent{}
		if c.free() {
			have = Spent{}
		} else if c.rules.Safe && !c.alone {
			use := c.useOf(l)
			left = use.LeftAt(a.Name, c.ask.Now)
		}
		if c.full(have, left, c.wouldUse(a.Name), Over(a.Count, 60)) {
			return Refusal{minuteReason(a.Name)[l.kind(qosMinutes, assocMinutes)],
				fmt.Sprintf("%s: %d of %d minutes of %s are used", l, have.Whole()/60, a.Count, a.Name)}
		}
	}
	return Refusal{}
}

// walls judges for how long jobs ran so far (GrpWall).
func (c *check) walls(l *Level) Refusal {
	n, ok := l.Limits.GrpWall.Get()
	if !ok {
		return Refusal{}
	}
	if have := c.past(l, c.usedBy(l).Wall); c.full(have, Spent{}, Over(uint64(c.ask.Wall), 60), Over(n, 60)) {
		return Refusal{minuteReason("")[l.kind(qosWall, assocWall)], fmt.Sprintf("%s: %d of %d minutes are used (GrpWall)", l, have.Whole()/60, n)}
	}
	return Refusal{}
}

// Overspent tells whether a running job is to be ended, since those that it counts for have
// used all that they may (sacctmgr(1), GrpTRESMins and GrpWall), or since it has run for longer than
// the limits of one job are by now (MaxTRESMins): Wall of the ask is for how long it has run. With safe limits
// a job that was started runs to its end. As in Slurm limits on use of the account root keep jobs from
// starting, but end none.
func (r *Rules) Overspent(k *LimitRequest) Refusal {
	if !r.Limits || r.Safe {
		return Refusal{}
	}
	c := r.check(nobody{}, k)
	for l := range c.levels.each {
		if l.Assoc != nil && l.Assoc.User == "" && l.Assoc.Account == RootAccount {
			break
		}
		for _, judge := range []func(*Level) Refusal{c.usedUp, c.walls, c.jobMinutes} {
			if no := judge(&l); no.Is() {
				return no
			}
		}
	}
	return Refusal{}
}

// full tells whether a limit on use is reached, or, with safe limits or for a job
// alone, would be passed: safe limits count what running jobs have left, too.
func (c *check) full(have, left, want, limit Spent) bool {
	if c.alone {
		return want.Compare(limit) > 0
	}
	return have.Compare(limit) >= 0 || c.rules.Safe && have.Plus(left).Plus(c.counted(want)).Compare(limit) > 0
}

// running judges limits on what running jobs have left to use until their time limits:
// the job's own share counts in full (GrpTRESRunMins, MaxTRESRunMinsPerUser).
func (c *check) running(l *Level, list Amounts, of func(*Level) InUse, kind int) Refusal {
	if len(list) == 0 {
		return Refusal{}
	}
	use := of(l)
	for _, a := range list {
		want := c.counted(c.wouldUse(a.Name))
		if want.IsZero() {
			continue
		}
		// Slurm counts whole minutes of what runs.
		left := use.LeftAt(a.Name, c.ask.Now).Whole() / 60
		if c.free() {
			left = 0
		}
		if Over(left, 60).Plus(want).Compare(Over(a.Count, 60)) > 0 {
			return Refusal{minuteReason(a.Name)[kind],
				fmt.Sprintf("%s: running jobs are limited to %d minutes of %s, they have %d left and this one would add %d", l, a.Count, a.Name, left, want.Whole()/60)}
		}
	}
	return Refusal{}
}

// free tells whether what the job uses is never counted (UsageFactor=0). What others used, or
// have left to use, keeps it from nothing then.
func (c *check) free() bool {
	factor, ok := c.qos.UsageFactor.Get()
	return ok && factor == 0
}

// counted is what of a use would be added to what was used: with UsageFactorSafe the
// QOS's UsageFactor counts before the job starts, as it does after its end
// (sacctmgr(1), Flags).
func (c *check) counted(want Spent) Spent {
	if factor, ok := c.qos.UsageFactor.Get(); ok && c.qos.Flags.Has(UsageFactorSafe) {
		return want.Thousandths(factor)
	}
	return want
}

// wouldUse is what the job uses of a resource if it runs to its time limit.
func (c *check) wouldUse(name string) Spent {
	return Over(c.ask.Want.Get(name), 60).Times(uint64(c.ask.Wall))
}

// usedBy is what a level has used: of an account, all below it.
func (c *check) usedBy(l *Level) *Usage {
	switch a := l.Assoc; {
	case c.alone:
		return &Usage{}
	case l.QOS != nil:
		return c.rules.Used.Usage("", "", "", l.QOS.Name)
	case a.User != "":
		return c.rules.Used.Usage(a.Account, a.User, a.Partition, "")
	}
	if known, ok := c.rules.Used.(Sums); ok {
		return known.UsageBelow(l.Assoc.Account)
	}
	sum := &Usage{}
	c.addUsed(sum, l.Assoc.Account)
	return sum
}

// addUsed adds what was used in an account and in all below it.
func (c *check) addUsed(sum *Usage, account string) {
	for _, a := range c.rules.Book.Below(account) {
		if a.User == "" {
			c.addUsed(sum, a.Account)
		} else {
			sum.Add(c.rules.Used.Usage(a.Account, a.User, a.Partition, ""))
		}
	}
}

// The kinds of limit on minutes, as places in a row of reasons.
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

// minuteReason is the row of reasons of a resource, by kind of limit.
func minuteReason(name string) [10]job.Reason {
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
