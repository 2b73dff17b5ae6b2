package api

import (
	"muster/internal/wire"
	"muster/job"
)

// MethodUsage reports resource usage and cluster utilization for a period.
const MethodUse = "acct.use" // UsageQuery, UsageReply: sreport, muster report

// UsageQuery selects the reporting period, which is widened to whole hours in the cluster's time
// zone.
type UseQuery struct {
	From, To job.Time
	Sizes    bool // also break usage down by the jobs' CPU count
	Only     UseOnly
	Reserved bool // include the usage and planned end of each reservation
}

// Code implements wire.Message.
func (q *UseQuery) Code(w *wire.Coder) {
	wire.Int(w, 1, &q.From)
	wire.Int(w, 2, &q.To)
	w.Bool(3, &q.Sizes)
	w.Bool(4, &q.Reserved)
	wire.Struct(w, 5, &q.Only)
}

// UsageFilter restricts the jobs counted in UsageReply.Sizes. An empty list matches all jobs.
// Filtering by Jobs or Nodes is slower because it reads individual job records.
type UseOnly struct {
	Jobs       []JobRef // by ID; arrays and heterogeneous jobs are allowed
	Partitions []string
	GIDs       []uint32
	Nodes      []string
	Resource   string // the TRES that UsageBySize.Allocated measures
}

// Code implements wire.Message.
func (o *UseOnly) Code(w *wire.Coder) {
	wire.Slice(w, 1, &o.Jobs)
	wire.Texts(w, 2, &o.Partitions)
	wire.Ints(w, 3, &o.GIDs)
	wire.Texts(w, 4, &o.Nodes)
	w.String(5, &o.Resource)
}

// UsageReply holds the usage of a period. Running jobs and open events are counted up to Now.
type UseReply struct {
	Now, From, To job.Time
	Cluster, Zone string
	Rows          []UseRow   // sorted by account, user, then the other keys
	Parts         []UseParts // one for each resource
	Events        []UseEvent
	Accounts      []UseAccount // the current account tree, parents before children
	Prices        []UsePrice
	Currency      string
	Sizes         []UseSize
	Partitioned   []UsePartition
}

// Code implements wire.Message.
func (r *UseReply) Code(w *wire.Coder) {
	wire.Int(w, 1, &r.Now)
	wire.Int(w, 2, &r.From)
	wire.Int(w, 3, &r.To)
	w.String(4, &r.Cluster)
	w.String(5, &r.Zone)
	wire.Slice(w, 6, &r.Rows)
	wire.Slice(w, 7, &r.Parts)
	wire.Slice(w, 8, &r.Events)
	wire.Slice(w, 9, &r.Accounts)
	wire.Slice(w, 10, &r.Prices)
	w.String(11, &r.Currency)
	wire.Slice(w, 12, &r.Sizes)
	wire.Slice(w, 13, &r.Partitioned)
}

// UsagePartition identifies a user association that is specific to one partition.
type UsePartition struct{ Account, User, Partition string }

// Code implements wire.Message.
func (p *UsePartition) Code(w *wire.Coder) {
	w.String(1, &p.Account)
	w.String(2, &p.User)
	w.String(3, &p.Partition)
}

// UsageBySize is the usage of one user's jobs with a given CPU count in one account.
type UseSize struct {
	Account, User, WCKey string
	CPUs                 uint32
	Jobs                 uint64 // jobs that ran during any part of the period
	Held                 uint64 // resource-seconds of UsageFilter.Resource
}

// Code implements wire.Message.
func (s *UseSize) Code(w *wire.Coder) {
	w.String(1, &s.Account)
	w.String(2, &s.User)
	w.String(3, &s.WCKey)
	wire.Uint(w, 4, &s.CPUs)
	w.Uint64(5, &s.Jobs)
	w.Uint64(6, &s.Held)
}

// UsagePrice is the hourly price of a resource, in millionths of the currency unit
// (partition.Price).
type UsePrice struct {
	Resource   string
	Millionths uint64
}

// Code implements wire.Message.
func (p *UsePrice) Code(w *wire.Coder) {
	w.String(1, &p.Resource)
	w.Uint64(2, &p.Millionths)
}

// UsageRow is the usage of the jobs that share an account, user, partition, QOS, WCKey and
// reservation.
type UseRow struct {
	Account, User, Partition, QOS, WCKey, Reservation string
	Held                                              []UseAmount // resource-seconds; memory in MB-seconds
	Done                                              UseDone
}

// Code implements wire.Message.
func (r *UseRow) Code(w *wire.Coder) {
	for i, s := range []*string{&r.Account, &r.User, &r.Partition, &r.QOS, &r.WCKey, &r.Reservation} {
		w.String(i+1, s)
	}
	wire.Slice(w, 7, &r.Held)
	wire.Struct(w, 8, &r.Done)
}

// Get returns the allocated resource-seconds of the named resource, or 0.
func (r *UseRow) Get(resource string) uint64 {
	for i := range r.Held {
		if r.Held[i].Name == resource {
			return r.Held[i].Seconds
		}
	}
	return 0
}

// UsageAmount is a number of resource-seconds of one TRES.
type UseAmount struct {
	Name    string // cpu, mem, node, billing, gres/NAME, gres/NAME:TYPE, license/NAME
	Seconds uint64
}

// Code implements wire.Message.
func (a *UseAmount) Code(w *wire.Coder) {
	w.String(1, &a.Name)
	w.Uint64(2, &a.Seconds)
}

// UsageTotals sums up the job attempts that ended in the period, over their whole run time:
// CPU-seconds and MB-seconds allocated and used, and seconds spent pending and running.
type UseDone struct {
	Jobs, Failed, Waited, Wall, CPUHeld, CPUUsed, MemHeld, MemUsed uint64
	// These split Waited by pending reason. The reason for the remainder is unknown.
	ForPriority, ForResources, ForUnavailable, ForLimits uint64
}

func (d *UseDone) fields() []*uint64 {
	return []*uint64{&d.Jobs, &d.Failed, &d.Waited, &d.Wall, &d.CPUHeld, &d.CPUUsed, &d.MemHeld, &d.MemUsed,
		&d.ForPriority, &d.ForResources, &d.ForUnavailable, &d.ForLimits}
}

// Code implements wire.Message.
func (d *UseDone) Code(w *wire.Coder) {
	for i, v := range d.fields() {
		w.Uint64(i+1, v)
	}
}

// Add adds the counters of o to d.
func (d *UseDone) Add(o *UseDone) {
	dst := d.fields()
	src := o.fields()
	for i := range dst {
		*dst[i] += *src[i]
	}
}

// Utilization splits one resource's time into the categories of sreport cluster utilization, in
// resource-seconds.
type UseParts struct {
	Resource                                                    string
	Allocated, Down, PlannedDown, Idle, Planned, Reported, Over uint64
}

// Code implements wire.Message.
func (p *UseParts) Code(w *wire.Coder) {
	w.String(1, &p.Resource)
	for i, v := range []*uint64{&p.Allocated, &p.Down, &p.PlannedDown, &p.Idle, &p.Planned, &p.Reported, &p.Over} {
		w.Uint64(i+2, v)
	}
}

// UsageEvent is an interval during which a node was in one state or a reservation was active.
type UseEvent struct {
	Kind             string // UP, DOWN, DRAIN, RESERVED
	Name, Reason, By string
	From, To         job.Time
	Has              []UseAmount // resource counts, not seconds
	Nodes            []string
	// With UsageQuery.Reserved: the usage of each resource by the reservation's jobs since From.
	Held []UseAmount
}

// Code implements wire.Message.
func (e *UseEvent) Code(w *wire.Coder) {
	w.String(1, &e.Kind)
	w.String(2, &e.Name)
	w.String(3, &e.Reason)
	w.String(4, &e.By)
	wire.Int(w, 5, &e.From)
	wire.Int(w, 6, &e.To)
	wire.Slice(w, 7, &e.Has)
	wire.Texts(w, 8, &e.Nodes)
	wire.Slice(w, 9, &e.Held)
}

// UsageAccount is an account and its parent in the account tree.
type UseAccount struct{ Name, Parent string }

// Code implements wire.Message.
func (a *UseAccount) Code(w *wire.Coder) {
	w.String(1, &a.Name)
	w.String(2, &a.Parent)
}
