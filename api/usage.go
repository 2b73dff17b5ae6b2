package api

import (
	"muster/internal/wire"
	"muster/job"
)

// MethodUsage reports resource usage and cluster utilization for a period.
const MethodUsage = "acct.use" // UsageQuery, UsageReply: sreport, muster report

// UsageQuery selects the reporting period, which is widened to whole hours in the cluster's time
// zone.
type UsageQuery struct {
	From, To job.Time
	Sizes    bool // also break usage down by the jobs' CPU count
	Filter   UsageFilter
	Reserved bool // include the usage and planned end of each reservation
}

// Code implements wire.Message.
func (q *UsageQuery) Code(w *wire.Coder) {
	wire.Int(w, 1, &q.From)
	wire.Int(w, 2, &q.To)
	w.Bool(3, &q.Sizes)
	w.Bool(4, &q.Reserved)
	wire.Struct(w, 5, &q.Filter)
}

// UsageFilter restricts the jobs counted in UsageReply.Sizes. An empty list matches all jobs.
// Filtering by Jobs or Nodes is slower because it reads individual job records.
type UsageFilter struct {
	Jobs       []JobRef // by ID; arrays and heterogeneous jobs are allowed
	Partitions []string
	GIDs       []uint32
	Nodes      []string
	Resource   string // the TRES that UsageBySize.Allocated measures
}

// Code implements wire.Message.
func (o *UsageFilter) Code(w *wire.Coder) {
	wire.Slice(w, 1, &o.Jobs)
	wire.Texts(w, 2, &o.Partitions)
	wire.Ints(w, 3, &o.GIDs)
	wire.Texts(w, 4, &o.Nodes)
	w.String(5, &o.Resource)
}

// UsageReply holds the usage of a period. Running jobs and open events are counted up to Now.
type UsageReply struct {
	Now, From, To job.Time
	Cluster, Zone string
	Rows          []UsageRow    // sorted by account, user, then the other keys
	Utilization   []Utilization // one for each resource
	Events        []UsageEvent
	Accounts      []UsageAccount // the current account tree, parents before children
	Prices        []UsagePrice
	Currency      string
	Sizes         []UsageBySize
	Partitioned   []UsagePartition
}

// Code implements wire.Message.
func (r *UsageReply) Code(w *wire.Coder) {
	wire.Int(w, 1, &r.Now)
	wire.Int(w, 2, &r.From)
	wire.Int(w, 3, &r.To)
	w.String(4, &r.Cluster)
	w.String(5, &r.Zone)
	wire.Slice(w, 6, &r.Rows)
	wire.Slice(w, 7, &r.Utilization)
	wire.Slice(w, 8, &r.Events)
	wire.Slice(w, 9, &r.Accounts)
	wire.Slice(w, 10, &r.Prices)
	w.String(11, &r.Currency)
	wire.Slice(w, 12, &r.Sizes)
	wire.Slice(w, 13, &r.Partitioned)
}

// UsagePartition identifies a user association that is specific to one partition.
type UsagePartition struct{ Account, User, Partition string }

// Code implements wire.Message.
func (p *UsagePartition) Code(w *wire.Coder) {
	w.String(1, &p.Account)
	w.String(2, &p.User)
	w.String(3, &p.Partition)
}

// UsageBySize is the usage of one user's jobs with a given CPU count in one account.
type UsageBySize struct {
	Account, User, WCKey string
	CPUs                 uint32
	Jobs                 uint64 // jobs that ran during any part of the period
	Allocated            uint64 // resource-seconds of UsageFilter.Resource
}

// Code implements wire.Message.
func (s *UsageBySize) Code(w *wire.Coder) {
	w.String(1, &s.Account)
	w.String(2, &s.User)
	w.String(3, &s.WCKey)
	wire.Uint(w, 4, &s.CPUs)
	w.Uint64(5, &s.Jobs)
	w.Uint64(6, &s.Allocated)
}

// UsagePrice is the hourly price of a resource, in millionths of the currency unit
// (partition.Price).
type UsagePrice struct {
	Resource   string
	Millionths uint64
}

// Code implements wire.Message.
func (p *UsagePrice) Code(w *wire.Coder) {
	w.String(1, &p.Resource)
	w.Uint64(2, &p.Millionths)
}

// UsageRow is the usage of the jobs that share an account, user, partition, QOS, WCKey and
// reservation.
type UsageRow struct {
	Account, User, Partition, QOS, WCKey, Reservation string
	Allocated                                         []UsageAmount // resource-seconds; memory in MB-seconds
	Totals                                            UsageTotals
}

// Code implements wire.Message.
func (r *UsageRow) Code(w *wire.Coder) {
	for i, s := range []*string{&r.Account, &r.User, &r.Partition, &r.QOS, &r.WCKey, &r.Reservation} {
		w.String(i+1, s)
	}
	wire.Slice(w, 7, &r.Allocated)
	wire.Struct(w, 8, &r.Totals)
}

// Get returns the allocated resource-seconds of the named resource, or 0.
func (r *UsageRow) Get(resource string) uint64 {
	for i := range r.Allocated {
		if r.Allocated[i].Name == resource {
			return r.Allocated[i].Seconds
		}
	}
	return 0
}

// UsageAmount is a number of resource-seconds of one TRES.
type UsageAmount struct {
	Name    string // cpu, mem, node, billing, gres/NAME, gres/NAME:TYPE, license/NAME
	Seconds uint64
}

// Code implements wire.Message.
func (a *UsageAmount) Code(w *wire.Coder) {
	w.String(1, &a.Name)
	w.Uint64(2, &a.Seconds)
}

// UsageTotals sums up the job attempts that ended in the period, over their whole run time:
// CPU-seconds and MB-seconds allocated and used, and seconds spent pending and running.
type UsageTotals struct {
	Jobs, Failed, Waited, Wall, CPUHeld, CPUUsed, MemHeld, MemUsed uint64
	// These split Waited by pending reason. The reason for the remainder is unknown.
	ForPriority, ForResources, ForUnavailable, ForLimits uint64
}

func (d *UsageTotals) fields() []*uint64 {
	return []*uint64{&d.Jobs, &d.Failed, &d.Waited, &d.Wall, &d.CPUHeld, &d.CPUUsed, &d.MemHeld, &d.MemUsed,
		&d.ForPriority, &d.ForResources, &d.ForUnavailable, &d.ForLimits}
}

// Code implements wire.Message.
func (d *UsageTotals) Code(w *wire.Coder) {
	for i, v := range d.fields() {
		w.Uint64(i+1, v)
	}
}

// Add adds the counters of o to d.
func (d *UsageTotals) Add(o *UsageTotals) {
	dst := d.fields()
	src := o.fields()
	for i := range dst {
		*dst[i] += *src[i]
	}
}

// Utilization splits one resource's time into the categories of sreport cluster utilization, in
// resource-seconds.
type Utilization struct {
	Resource                                                             string
	Allocated, Down, PlannedDown, Idle, Planned, Reported, Overcommitted uint64
}

// Code implements wire.Message.
func (p *Utilization) Code(w *wire.Coder) {
	w.String(1, &p.Resource)
	for i, v := range []*uint64{&p.Allocated, &p.Down, &p.PlannedDown, &p.Idle, &p.Planned, &p.Reported, &p.Overcommitted} {
		w.Uint64(i+2, v)
	}
}

// UsageEvent is an interval during which a node was in one state or a reservation was active.
type UsageEvent struct {
	Kind             string // UP, DOWN, DRAIN, RESERVED
	Name, Reason, By string
	From, To         job.Time
	Resources        []UsageAmount // resource counts, not seconds
	Nodes            []string
	// With UsageQuery.Reserved: the usage of each resource by the reservation's jobs since From.
	Allocated []UsageAmount
}

// Code implements wire.Message.
func (e *UsageEvent) Code(w *wire.Coder) {
	w.String(1, &e.Kind)
	w.String(2, &e.Name)
	w.String(3, &e.Reason)
	w.String(4, &e.By)
	wire.Int(w, 5, &e.From)
	wire.Int(w, 6, &e.To)
	wire.Slice(w, 7, &e.Resources)
	wire.Texts(w, 8, &e.Nodes)
	wire.Slice(w, 9, &e.Allocated)
}

// UsageAccount is an account and its parent in the account tree.
type UsageAccount struct{ Name, Parent string }

// Code implements wire.Message.
func (a *UsageAccount) Code(w *wire.Coder) {
	w.String(1, &a.Name)
	w.String(2, &a.Parent)
}
