package accounting

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"muster/job"
)

// UsageKey identifies one InUse counter. Fields that its kind does not use are empty.
type UsageKey struct {
	Kind                     UsageKeyKind
	Account, User, Partition string
	QOS                      string
}

// UsageKeyKind selects the group of jobs that a UsageKey covers.
type UsageKeyKind uint8

// Kinds of UsageKey.
const (
	HeldByAssoc      UsageKeyKind = iota + 1 // jobs of a user in an account
	HeldByPartition                          // jobs of a user in an account and partition
	HeldByAccount                            // jobs of an account, excluding sub-accounts
	HeldByQOS                                // jobs in a QOS
	HeldByQOSUser                            // jobs of a user in a QOS
	HeldByQOSAccount                         // jobs of an account in a QOS
)

// Compare orders keys by kind, QOS, account, user and partition.
func (k *UsageKey) Compare(o *UsageKey) int {
	// cmp.Or would evaluate every comparison, and each job update calls this hundreds of times.
	switch {
	case k.Kind != o.Kind:
		return cmp.Compare(k.Kind, o.Kind)
	case k.QOS != o.QOS:
		return strings.Compare(k.QOS, o.QOS)
	case k.Account != o.Account:
		return strings.Compare(k.Account, o.Account)
	case k.User != o.User:
		return strings.Compare(k.User, o.User)
	}
	return strings.Compare(k.Partition, o.Partition)
}

// InUse counts the jobs of one group and the resources that they currently hold.
type InUse struct {
	Jobs      uint64 // running or suspended
	Submitted uint64 // running, suspended or pending; each array task counts
	Accruing  uint64 // pending jobs that accrue age priority
	CPUs      uint64
	MemoryMB  uint64
	Nodes     uint64
	Billing   uint64
	Others    TRESList    // GRES and licenses
	Remaining []Remaining // use left until the jobs' time limits, sorted by TRES name
}

// Get returns the amount held of one resource.
func (u *InUse) Get(name string) uint64 {
	switch name {
	case "cpu":
		return u.CPUs
	case "mem":
		return u.MemoryMB
	case "node":
		return u.Nodes
	case "billing":
		return u.Billing
	}
	n, _ := u.Others.Get(name)
	return n
}

// Clone returns a copy that is safe to modify with Add and Remove.
func (u *InUse) Clone() InUse {
	out := *u
	out.Remaining = slices.Clone(u.Remaining)
	return out
}

// Plus returns the sum of u and o without modifying either.
func (u *InUse) Plus(o *InUse) InUse {
	out := *u
	if len(o.Remaining) > 0 {
		out = u.Clone()
	}
	out.Add(o)
	return out
}

// Add adds o to u in place. u must not be shared: start from a zero value or a Clone.
func (u *InUse) Add(o *InUse) {
	u.Jobs += o.Jobs
	u.Submitted += o.Submitted
	u.Accruing += o.Accruing
	u.CPUs += o.CPUs
	u.MemoryMB += o.MemoryMB
	u.Nodes += o.Nodes
	u.Billing += o.Billing
	for _, a := range o.Others {
		have, _ := u.Others.Get(a.Name)
		u.Others = u.Others.With(a.Name, have+a.Count)
	}
	u.Remaining = mergeRemaining(u.Remaining, o.Remaining, Remaining.add)
}

// Remove undoes Add.
func (u *InUse) Remove(o *InUse) {
	u.Jobs -= o.Jobs
	u.Submitted -= o.Submitted
	u.Accruing -= o.Accruing
	u.CPUs -= o.CPUs
	u.MemoryMB -= o.MemoryMB
	u.Nodes -= o.Nodes
	u.Billing -= o.Billing
	for _, a := range o.Others {
		if have, _ := u.Others.Get(a.Name); have == a.Count {
			u.Others = u.Others.Without(a.Name)
		} else {
			u.Others = u.Others.With(a.Name, have-a.Count)
		}
	}
	u.Remaining = mergeRemaining(u.Remaining, o.Remaining, Remaining.sub)
}

// IsEmpty reports whether the group has no running or pending jobs.
func (u *InUse) IsEmpty() bool { return u.Submitted == 0 && u.Jobs == 0 }

// AllocationInUse returns the resources held by one job with the given allocation.
func AllocationInUse(a *job.Allocation) InUse {
	u := InUse{Jobs: 1, Submitted: 1, CPUs: uint64(a.CPUs), MemoryMB: a.MemoryMB, Nodes: uint64(len(a.Nodes)), Billing: a.Billing}
	for i := range a.Nodes {
		for _, d := range a.Nodes[i].GRES {
			u.Others = u.Others.PlusGRES(d.Name, d.Type, d.Count)
		}
	}
	for _, l := range a.Licenses {
		u.Others = u.Others.Plus("license/"+l.Name, uint64(l.Count))
	}
	return u
}

func resourcesInUse(r *job.Resources) InUse {
	u := InUse{CPUs: uint64(r.CPUs), MemoryMB: r.MemoryMB, Nodes: uint64(r.Nodes), Billing: r.Billing}
	for _, d := range r.GRES {
		u.Others = u.Others.PlusGRES(d.Name, d.Type, d.Count)
	}
	for _, l := range r.Licenses {
		u.Others = u.Others.Plus("license/"+l.Name, uint64(l.Count))
	}
	return u
}

// TRESOf returns resources as a list, without their energy.
func TRESOf(r *job.Resources) TRESList {
	u := resourcesInUse(r)
	return slices.Concat(TRESList{{"billing", u.Billing}, {"cpu", u.CPUs}}, u.Others, TRESList{{"mem", u.MemoryMB}, {"node", u.Nodes}})
}

// UsageKeys yields the keys of all counters that a job counts toward. partitionQOS is a
// comma-separated list of further QOS (those of its partitions) that it also counts toward.
func UsageKeys(account, user, partition, qos, partitionQOS string) iter.Seq[UsageKey] {
	return func(yield func(UsageKey) bool) {
		more := yield(UsageKey{Kind: HeldByAssoc, Account: account, User: user}) &&
			yield(UsageKey{Kind: HeldByPartition, Account: account, User: user, Partition: partition}) &&
			yield(UsageKey{Kind: HeldByAccount, Account: account}) && yieldQOSKeys(qos, account, user, yield)
		for name := ""; more && partitionQOS != ""; {
			name, partitionQOS, _ = strings.Cut(partitionQOS, ",")
			if name != qos {
				more = yieldQOSKeys(name, account, user, yield)
			}
		}
	}
}

func yieldQOSKeys(qos, account, user string, yield func(UsageKey) bool) bool {
	return yield(UsageKey{Kind: HeldByQOS, QOS: qos}) && yield(UsageKey{Kind: HeldByQOSUser, QOS: qos, User: user}) &&
		yield(UsageKey{Kind: HeldByQOSAccount, QOS: qos, Account: account})
}
