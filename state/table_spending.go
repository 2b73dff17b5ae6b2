package state

import (
	"muster/accounting"
	"muster/job"
)

// Spending is kept in the usage table, in rows that have an accounting.BudgetPeriod. It is counted whether or not there is a
// budget, so that one which is set in the middle of a period agrees with the reports. A job is charged only to the monthly
// rows, which are added to those of the quarter and the year when the month ends.

func spendingKey(a *accounting.Association, period accounting.BudgetPeriod) usageKey {
	return usageKey{account: a.Account, user: a.User, partition: a.Partition, period: period}
}

// spend adds an attempt's usage between from and to, as far as it lies in the current month, to the spending of its
// association and of the accounts above. If to is before from, the usage is subtracted.
func (b *usageBatch) spend(j *job.Job, a *job.Allocation, from, to job.Time) {
	count := &b.snap.counters
	if count.Calendar == nil || b.imported {
		return
	}
	start := max(count.Calendar.Start, count.SpendingSince)
	seconds, combine := chargedSeconds(max(from, start), max(to, start))
	if seconds == 0 {
		return
	}
	registry := b.snap.registry.ForJobs()
	usage := accounting.AllocationUsage(a, seconds)
	applyUsageFactor(registry, j, &usage)
	payer := registry.AssocForJob(j.Account, j.Owner.User, a.Partition)
	if payer == nil {
		payer = registry.Assoc(registry.Heir(j.Account), "", "")
	}
	for ; payer != nil; payer = registry.ParentAssoc(payer) {
		combine(b.get(spendingKey(payer, accounting.Monthly)), &usage)
	}
}
