package accounting

import (
	"cmp"
	"slices"
	"strings"

	"muster/job"
)

// Usage is the decayed past usage of one association or one QOS (slurm.conf(5),
// PriorityDecayHalfLife). The usage of an account is the sum over the associations below it,
// including deleted ones. A record with a Period holds spending instead.
type Usage struct {
	// Account, User and Partition identify an association.
	Account   string `wire:"1"`
	User      string `wire:"2"`
	Partition string `wire:"3"`
	QOS       string `wire:"4"` // identifies a QOS; the fields above are then empty

	Raw  TRESSeconds `wire:"5"` // billing times seconds (RawUsage)
	Wall TRESSeconds `wire:"6"` // run time regardless of job size (for GrpWall)
	TRES []TRESUsage `wire:"7"`

	// Imported marks a copy of the part of the usage that came from another workload manager. A later
	// import replaces that part.
	Imported bool `wire:"255"`

	// Period marks what an association has spent in the current period of that kind, with everything below it. The
	// records of the longer periods lack the current month.
	Period BudgetPeriod `wire:"8,since=2"`
	// Announced holds, for each TRES of a budget with that period, the Balance.Threshold of which its users have been told.
	Announced TRESList `wire:"9,since=2"`
}

// TRESUsage is the past usage of one resource.
type TRESUsage struct {
	Name string      `wire:"1"` // TRES name, as in TRESCount
	Used TRESSeconds `wire:"2"`
}

// Compare orders usages by QOS, account, user and partition. The Imported ones follow the others, and spending comes last.
func (u *Usage) Compare(o *Usage) int {
	switch {
	case u.Period != o.Period:
		return cmp.Compare(u.Period, o.Period)
	case u.Imported && !o.Imported:
		return 1
	case o.Imported && !u.Imported:
		return -1
	}
	for _, d := range [...]int{strings.Compare(u.QOS, o.QOS), strings.Compare(u.Account, o.Account), strings.Compare(u.User, o.User)} {
		if d != 0 {
			return d
		}
	}
	return strings.Compare(u.Partition, o.Partition)
}

// IsZero reports whether all counters are zero.
func (u *Usage) IsZero() bool {
	return u.Raw.IsZero() && u.Wall.IsZero() && !slices.ContainsFunc(u.TRES, func(t TRESUsage) bool { return !t.Used.IsZero() })
}

// Get returns the usage of one resource.
func (u *Usage) Get(name string) TRESSeconds {
	if name == "billing" {
		return u.Raw
	}
	if i, ok := u.find(name); ok {
		return u.TRES[i].Used
	}
	return TRESSeconds{}
}

func (u *Usage) find(name string) (int, bool) {
	return slices.BinarySearchFunc(u.TRES, name, func(t TRESUsage, s string) int { return strings.Compare(t.Name, s) })
}

// Add adds o to u, modifying u.TRES in place.
func (u *Usage) Add(o *Usage) { u.merge(o, TRESSeconds.Add) }

// Sub subtracts o from u, modifying u.TRES in place.
func (u *Usage) Sub(o *Usage) { u.merge(o, TRESSeconds.Sub) }

func (u *Usage) merge(o *Usage, join func(a, b TRESSeconds) TRESSeconds) {
	u.Raw = join(u.Raw, o.Raw)
	u.Wall = join(u.Wall, o.Wall)
	for i := range o.TRES {
		t := &o.TRES[i]
		at, ok := u.find(t.Name)
		if !ok {
			u.TRES = slices.Insert(u.TRES, at, TRESUsage{Name: t.Name})
		}
		u.TRES[at].Used = join(u.TRES[at].Used, t.Used)
	}
}

// Transform applies fn to every counter, modifying u.TRES in place.
func (u *Usage) Transform(fn func(TRESSeconds) TRESSeconds) {
	u.Raw = fn(u.Raw)
	u.Wall = fn(u.Wall)
	for i := range u.TRES {
		u.TRES[i].Used = fn(u.TRES[i].Used)
	}
}

// Clone returns a deep copy.
func (u *Usage) Clone() *Usage {
	c := *u
	c.TRES = slices.Clone(u.TRES)
	return &c
}

// Billing returns what resources are billed for each second, given at least one weight.
func Billing(r *job.Resources, weights []job.TRESWeight, rule job.BillingRule) TRESSeconds {
	return weightedBilling(new(resourcesInUse(r)), weights, rule)
}

// AllocationUsage returns the usage of an allocation over the given number of seconds.
func AllocationUsage(a *job.Allocation, seconds uint64) Usage {
	use := resourcesInUse(new(a.Resources()))
	u := Usage{Raw: BillingRate(a).Mul(seconds), Wall: NewTRESSeconds(1, seconds)}
	add := func(name string, n uint64) {
		if n > 0 {
			at, _ := u.find(name)
			u.TRES = slices.Insert(u.TRES, at, TRESUsage{name, NewTRESSeconds(n, seconds)})
		}
	}
	add("cpu", use.CPUs)
	add("mem", use.MemoryMB)
	add("node", use.Nodes)
	for _, o := range use.Others {
		add(o.Name, o.Count)
	}
	return u
}

// EnergyUsage converts joules to usage. A joule is a watt-second, so limits on minutes count 60 J
// as one minute, as sreport does.
func EnergyUsage(joules uint64) Usage {
	return Usage{TRES: []TRESUsage{{Energy, NewTRESSeconds(joules, 1)}}}
}

// BillingRate returns the exact billing of an allocation for one second.
func BillingRate(a *job.Allocation) TRESSeconds {
	return NewTRESSeconds(a.Billing, 1).Add(TRESSecondsFromUnits(a.BillingFraction))
}

// SetBilling sets an allocation's billing from its partition's weights (slurm.conf(5),
// TRESBillingWeights). Without weights the billing is the CPU count. Otherwise it is the sum of
// amount times weight or, depending on rule, the largest node-level term plus the sum of the
// others.
func SetBilling(a *job.Allocation, weights []job.TRESWeight, rule job.BillingRule) {
	if len(weights) == 0 {
		a.Billing = uint64(a.CPUs)
		a.BillingFraction = 0
		return
	}
	all := Billing(new(a.Resources()), weights, rule)
	a.Billing = all.Seconds()
	a.BillingFraction = all.Sub(NewTRESSeconds(a.Billing, 1)).Lo
}

// weightedBilling returns the exact billing of use for one second; see SetBilling.
func weightedBilling(use *InUse, weights []job.TRESWeight, rule job.BillingRule) TRESSeconds {
	var highest, gres, sum TRESSeconds
	for _, w := range weights {
		term := TRESSecondsFromUnits(w.Weight).Mul(use.Get(w.TRES))
		family, _, _ := strings.Cut(w.TRES, "/")
		nodeLevel := family == "cpu" || family == "mem" || family == "node" || family == "gres"
		switch {
		case rule == job.BillSum || !nodeLevel:
			sum = sum.Add(term)
		case rule == job.BillMaxAndGRES && family == "gres":
			gres = gres.Add(term)
		case term.Compare(highest) > 0:
			highest = term
		}
	}
	return sum.Add(gres).Add(highest)
}
