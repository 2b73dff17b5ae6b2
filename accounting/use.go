package accounting

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"muster/job"
)

// Holder names one count of use. What does not belong to its kind is "".
type Holder struct {
	Kind                     HolderKind
	Account, User, Partition string
	QOS                      string
}

// HolderKind says whose use is counted.
type HolderKind uint8

// The kinds of holder.
const (
	HeldByAssoc      HolderKind = iota + 1 // jobs of a user in an account
	HeldByPart                             // of these, those in one partition
	HeldByAccount                          // of all users in an account itself, not of accounts below it
	HeldByQOS                              // of a QOS
	HeldByQOSUser                          // of a user in a QOS
	HeldByQOSAccount                       // of an account in a QOS
)

// Compare orders holders.
func (h *Holder) Compare(o *Holder) int {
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

// Use is what jobs of a holder hold at present.
type Use struct {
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
func (u *Use) Get(name string) uint64 {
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
func (u *Use) Clone() Use {
	out := *u
	out.Left = slices.Clone(u.Left)
	return out
}

// Plus is the use of both.
func (u *Use) Plus(o *Use) Use {
	out := *u
	if len(o.Left) > 0 {
		out = u.Clone()
	}
	out.Add(o)
	return out
}

// Add adds o to a use that is the caller's own: a zero value or a clone.
func (u *Use) Add(o *Use) {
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
func (u *Use) Remove(o *Use) {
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
func (u *Use) Empty() bool { return u.Submitted == 0 && u.Jobs == 0 }

// UseOf is what a job with an allocation holds.
func UseOf(a *job.Allocation) Use {
	u := Use{Jobs: 1, Submitted: 1, CPUs: uint64(a.CPUs), MemoryMB: a.MemoryMB, Nodes: uint64(len(a.Nodes)), Billing: a.Billing}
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
func Holders(account, user, partition, qos, also string) iter.Seq[Holder] {
	return func(yield func(Holder) bool) {
		more := yield(Holder{Kind: HeldByAssoc, Account: account, User: user}) &&
			yield(Holder{Kind: HeldByPart, Account: account, User: user, Partition: partition}) &&
			yield(Holder{Kind: HeldByAccount, Account: account}) && ofQOS(qos, account, user, yield)
		for name := ""; more && also != ""; {
			if name, also, _ = strings.Cut(also, ","); name != qos {
				more = ofQOS(name, account, user, yield)
			}
		}
	}
}

func ofQOS(qos, account, user string, yield func(Holder) bool) bool {
	return yield(Holder{Kind: HeldByQOS, QOS: qos}) && yield(Holder{Kind: HeldByQOSUser, QOS: qos, User: user}) &&
		yield(Holder{Kind: HeldByQOSAccount, QOS: qos, Account: account})
}

// AskedBy is the least that a job comes to by its request, before it has a place.
func AskedBy(q *job.Request) Use {
	u := Use{Submitted: 1, CPUs: uint64(q.Size.MinCPUs), Nodes: uint64(max(1, q.Size.MinNodes))}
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
