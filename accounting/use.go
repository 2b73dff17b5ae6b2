package accounting

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"muster/job"
)

// UsageKey names one count of use. What does not belong to its kind is "".
type UsageKey struct {
	Kind                     UsageKeyKind
	Account, User, Partition string
	QOS                      string
}

// UsageKeyKind says whose use is counted.
type UsageKeyKind uint8

// The kinds of holder.
const (
	HeldByAssoc      UsageKeyKind = iota + 1 // jobs of a user in an account
	HeldByPart                               // of these, those in one partition
	HeldByAccount                            // of all users in an account itself, not of accounts below it
	HeldByQOS                                // of a QOS
	HeldByQOSUser                            // of a user in a QOS
	HeldByQOSAccount                         // of an account in a QOS
)

// Compare orders holders.
func (h *UsageKey) Compare(o *UsageKey) int {
	switch { // not cmp.Or, which would compare all: each change of a job comes here some hundred times
	case h.Kind != o.Kind:
		return cmp.Compare(h.Kind, o.Kind)
	case h.QOS != o.QOS:
		return strings.Compare(h.QOS, o.QOS)
	case h.Account != o.Account:
		return strings.Compare(h.Account, o.Account)
	case h.User != o.User:
		return strings.Compare(h.User, o.User)
	}
	return strings.Compare(h.Partition, o.Partition)
}

// InUse is what jobs of a holder hold at present.
type InUse struct {
	Jobs      uint64 // running or suspended
	Submitted uint64 // of these and waiting, array tasks counted singly
	Accruing  uint64 // of those waiting, the ones that gather age
	CPUs      uint64
	MemoryMB  uint64
	Nodes     uint64
	Billing   uint64
	Others    Amounts // gres and licences
	Left      []Left  // what running jobs have left to their time limits, by name
}

// Get is how much of a resource is held.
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

// Clone is a copy that Add and Remove may change.
func (u *InUse) Clone() InUse {
	out := *u
	out.Left = slices.Clone(u.Left)
	return out
}

// Plus is the use of both.
func (u *InUse) Plus(o *InUse) InUse {
	out := *u
	if len(o.Left) > 0 {
		out = u.Clone()
	}
	out.Add(o)
	return out
}

// Add adds o to a use that is the caller's own: a zero value or a clone.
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
	u.Left = joinLeft(u.Left, o.Left, Left.plus)
}

// Remove takes off what Add has added.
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
	u.Left = joinLeft(u.Left, o.Left, Left.less)
}

// Empty tells whether nothing is held or waits.
func (u *InUse) Empty() bool { return u.Submitted == 0 && u.Jobs == 0 }

// UseOf is what a job with an allocation holds.
func UseOf(a *job.Allocation) InUse {
	u := InUse{Jobs: 1, Submitted: 1, CPUs: uint64(a.CPUs), MemoryMB: a.MemoryMB, Nodes: uint64(len(a.Nodes)), Billing: a.Billing}
	add := func(name string, n uint64) {
		have, _ := u.Others.Get(name)
		u.Others = u.Others.With(name, have+n)
	}
	for i := range a.Nodes {
		for _, d := range a.Nodes[i].Devices {
			add("gres/"+d.Name, d.Count)
			if d.Type != "" {
				add("gres/"+d.Name+":"+d.Type, d.Count)
			}
		}
	}
	for _, l := range a.Licenses {
		add("license/"+l.Name, uint64(l.Count))
	}
	return u
}

// Holders are all counts that a job of an account, user, partition and QOS belongs
// to; also lists other QOS that it counts for, those of partitions, with commas between
// them.
func Holders(account, user, partition, qos, also string) iter.Seq[UsageKey] {
	return func(yield func(UsageKey) bool) {
		more := yield(UsageKey{Kind: HeldByAssoc, Account: account, User: user}) &&
			yield(UsageKey{Kind: HeldByPart, Account: account, User: user, Partition: partition}) &&
			yield(UsageKey{Kind: HeldByAccount, Account: account}) && ofQOS(qos, account, user, yield)
		for name := ""; more && also != ""; {
			name, also, _ = strings.Cut(also, ",")
			if name != qos {
				more = ofQOS(name, account, user, yield)
			}
		}
	}
}

func ofQOS(qos, account, user string, yield func(UsageKey) bool) bool {
	return yield(UsageKey{Kind: HeldByQOS, QOS: qos}) && yield(UsageKey{Kind: HeldByQOSUser, QOS: qos, User: user}) &&
		yield(UsageKey{Kind: HeldByQOSAccount, QOS: qos, Account: account})
}

// AskedBy is the least that a job comes to by its request, before it has a place.
func AskedBy(q *job.Request) InUse {
	u := InUse{Submitted: 1, CPUs: uint64(q.Size.MinCPUs), Nodes: uint64(max(1, q.Size.MinNodes))}
	switch q.Memory.Per {
	case job.MemoryPerNode:
		u.MemoryMB = q.Memory.MB * u.Nodes
	case job.MemoryPerCPU:
		u.MemoryMB = q.Memory.MB * u.CPUs
	}
	for _, d := range q.Gres.PerJob {
		u.Others = u.Others.With("gres/"+d.Name, d.Count)
	}
	for _, d := range q.Gres.PerNode {
		u.Others = u.Others.With("gres/"+d.Name, d.Count*u.Nodes)
	}
	return u
}
