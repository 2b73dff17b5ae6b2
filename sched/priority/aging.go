package priority

import (
	"iter"
	"slices"

	"muster/accounting"
	"muster/job"
)

// StartAccruing returns the pending jobs that may now begin to accrue age priority, in submission
// order, as far as the MaxJobsAccrue and GrpJobsAccrue limits allow.
func Aging(rules *accounting.Rules, uses accounting.Uses, waiting iter.Seq[*job.Job], now job.Time) []job.ID {
	var jobs []*job.Job
	for j := range waiting {
		if j.WaitsForAge(now) {
			jobs = append(jobs, j)
		}
	}
	slices.SortFunc(jobs, func(a, b *job.Job) int { return int(a.ID) - int(b.ID) })
	t := &agingUses{Uses: uses, begun: map[accounting.UsageKey]uint64{}}
	full := map[[4]string]bool{} // subjects that have reached their limit
	var list []job.ID
	for _, j := range jobs {
		k := accounting.LimitRequest{Account: j.Account, User: j.User(), QOS: j.QOS}
		if len(j.Request.Partitions) > 0 {
			k.Partition = j.Request.Partitions[0]
		}
		whose := [...]string{k.Account, k.User, k.Partition, k.QOS}
		if full[whose] {
			continue
		}
		room, limited := rules.Accrues(t, &k)
		if limited && room == 0 {
			full[whose] = true
			continue
		}
		list = append(list, j.ID)
		if limited {
			t.begin(&k, min(room, uint64(max(1, tasks(j)))))
		}
	}
	return list
}

func tasks(j *job.Job) int {
	if j.Array.Waiting == nil {
		return 1
	}
	return j.Array.Waiting.Len()
}

// accruingUsage adds the jobs selected so far to those that already accrue age.
type agingUses struct {
	accounting.Uses
	begun map[accounting.UsageKey]uint64
}

// Use implements accounting.Uses.
func (t *agingUses) Use(h accounting.UsageKey) accounting.InUse {
	use := t.Uses.Use(h)
	use.Accruing += t.begun[h]
	return use
}

func (t *agingUses) begin(k *accounting.LimitRequest, n uint64) {
	for h := range accounting.Holders(k.Account, k.User, k.Partition, k.QOS, "") {
		t.begun[h] += n
	}
}
