package api

import (
	"muster/internal/wire"
	"muster/job"
)

// MethodUse asks what was used in a period, and what became of the cluster's time.
const MethodUse = "acct.use" // UseQuery, UseReply: sreport, muster report

// UseQuery names the period. It is moved outwards to whole hours of the cluster's zone.
type UseQuery struct {
	From, To job.Time
	Sizes    bool // also what jobs held by their number of CPUs
	Only     UseOnly
	Reserved bool // reservations have what their jobs held, and the ends that are planned
}

// Code implements wire.Message.
func (q *UseQuery) Code(w *wire.Coder) {
	wire.Int(w, 1, &q.From)
	wire.Int(w, 2, &q.To)
	w.Bool(3, &q.Sizes)
	w.Bool(4, &q.Reserved)
	wire.Struct(w, 5, &q.Only)
}

// UseOnly narrows the jobs that Sizes counts; a list that is empty takes all. Jobs and Nodes take longer:
// records are read for them.
type UseOnly struct {
	Jobs       []JobRef // by id; arrays and heterogeneous jobs, too
	Partitions []string
	GIDs       []uint32
	Nodes      []string
	Resource   string // what UseSize.Held is of
}

// Code implements wire.Message.
func (o *UseOnly) Code(w *wire.Coder) {
	wire.Slice(w, 1, &o.Jobs)
	wire.Texts(w, 2, &o.Partitions)
	wire.Ints(w, 3, &o.GIDs)
	wire.Texts(w, 4, &o.Nodes)
	w.String(5, &o.Resource)
}

// UseReply is what was used. What lasts counts up to Now.
type UseReply struct {
	Now, From, To job.Time
	Cluster, Zone string
	Rows          []UseRow   // by account, user, then the rest
	Parts         []UseParts // by resource
	Events        []UseEvent
	Accounts      []UseAccount // the tree as it is now, each after the one above it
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

// UsePartition names a user's association that is for one partition.
type UsePartition struct{ Account, User, Partition string }

// Code implements wire.Message.
func (p *UsePartition) Code(w *wire.Coder) {
	w.String(1, &p.Account)
	w.String(2, &p.User)
	w.String(3, &p.Partition)
}

// UseSize is what the jobs of one user in an account held that had some number of CPUs.
type UseSize struct {
	Account, User, WCKey string
	CPUs                 uint32
	Jobs                 uint64 // that ran in the period, if only for a part of it
	Held                 uint64 // resource-seconds of UseOnly.Resource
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

// UsePrice is what an hour of a resource costs (partition.Price).
type UsePrice struct {
	Resource   string
	Millionths uint64
}

// Code implements wire.Message.
func (p *UsePrice) Code(w *wire.Coder) {
	w.String(1, &p.Resource)
	w.Uint64(2, &p.Millionths)
}

// UseRow is what the jobs of one key held and did.
type UseRow struct {
	Account, User, Partition, QOS, WCKey, Reservation string
	Held                                              []UseAmount // resource-seconds, memory in MB-seconds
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

// Get is how much was held of a resource.
func (r *UseRow) Get(resource string) uint64 {
	for i := range r.Held {
		if r.Held[i].Name == resource {
			return r.Held[i].Seconds
		}
	}
	return 0
}

// UseAmount is a number of resource-seconds.
type UseAmount struct {
	Name    string // cpu, mem, node, billing, gres/NAME, gres/NAME:TYPE, license/NAME
	Seconds uint64
}

// Code implements wire.Message.
func (a *UseAmount) Code(w *wire.Coder) {
	w.String(1, &a.Name)
	w.Uint64(2, &a.Seconds)
}

// UseDone is about the attempts that ended in the period, from their starts on:
// CPU-seconds and MB-seconds that they held and used, seconds that they waited and ran.
type UseDone struct {
	Jobs, Failed, Waited, Wall, CPUHeld, CPUUsed, MemHeld, MemUsed uint64
	// Of Waited, by what held the jobs; the rest is not known.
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

// Add takes another one in.
func (d *UseDone) Add(o *UseDone) {
	mine := d.fields()
	theirs := o.fields()
	for i := range mine {
		*mine[i] += *theirs[i]
	}
}

// UseParts is what became of one resource's time, in resource-seconds.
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

// UseEvent is a stretch in which a node was in one condition or a reservation held.
type UseEvent struct {
	Kind             string // UP, DOWN, DRAIN, RESERVED
	Name, Reason, By string
	From, To         job.Time
	Has              []UseAmount // counts, not seconds
	Nodes            []string
	Held             []UseAmount // with UseQuery.Reserved: of each that it has, what its jobs held since From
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

// UseAccount is an account in the tree.
type UseAccount struct{ Name, Parent string }

// Code implements wire.Message.
func (a *UseAccount) Code(w *wire.Coder) {
	w.String(1, &a.Name)
	w.String(2, &a.Parent)
}
