package priority

import (
	"iter"
	"slices"

	"muster/accounting"
	"muster/job"
)

// StartAccruing returns the pending jobs that may now begin to accrue age priority, in submission
// order, as far as the MaxJobsAccrue and GrpJobsAccrue limits allow.
func StartAccruing(rules *accounting.Rules, uses accounting.InUseSource, waiting iter.Seq[*job.Job], now job.Time) []job.ID {
	var jobs []*job.Job
	for j := range waiting {
		if j.AwaitsAccrual(now) {
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, func(a, b *job.Job) int { return int(a.ID) - int(b.ID) })
	t := &accruingUsage{InUseSource: uses, added: map[accounting.UsageKey]uint64{}}
	full := map[[4]string]bool{} // subjects that have reached their limit
	var list []job.ID
	for _, j := range jobs {
		k := accounting.LimitRequest{Account: j.Account, User: j.User(), QOS: j.QOS}
		if len(j.Request.Partitions) > 0 {
			k.Partition = j.Request.Partitions[0]
		}
		subject := [...]string{k.Account, k.User, k.Partition, k.QOS}
		if full[subject] {
			continue
		}
		slots, limited := rules.AccrueSlots(t, &k)
		if limited && slots == 0 {
			full[subject] = true
			continue
		}
		list = append(list, j.ID)
		if limited {
			t.add(&k, min(slots, uint64(max(1, pendingTasks(j)))))
		}
	}
	return list
}

func pendingTasks(j *job.Job) int {
	if j.Array.Pending == nil {
		return 1
	}
	return j.Array.Pending.Len()
}

// accruingUsage adds the jobs selected so far to those that already accrue age.
type accruingUsage struct {
	accounting.InUseSource
	added map[accounting.UsageKey]uint64
}

// InUse implements accounting.InUseSource.
func (t *accruingUsage) InUse(h accounting.UsageKey) accounting.InUse {
	use := t.InUseSource.InUse(h)
	use.Accruing += t.added[h]
	return use
}

func (t *accruingUsage) add(k *accounting.LimitRequest, n uint64) {
	for h := range accounting.UsageKeys(k.Account, k.User, k.Partition, k.QOS, "") {
		t.added[h] += n
	}
}
