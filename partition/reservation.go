package partition

import (
	"math"
	"slices"
	"strings"

	"muster/gres"
	"muster/job"
)

// The flags of reservations that have a meaning here (scontrol(1), Flags=).
const (
	AnyNodes        = "ANY_NODES" // its jobs may use any nodes
	Daily           = "DAILY"
	Flex            = "FLEX"        // its jobs may run outside of it, too, before it and after it
	ForceStart      = "FORCE_START" // a recurring one may have begun before it was made
	Hourly          = "HOURLY"
	IgnoreJobs      = "IGNORE_JOBS"
	Magnetic        = "MAGNETIC" // draws jobs that may use it and do not ask for it
	Maint           = "MAINT"
	NoHoldJobsAfter = "NO_HOLD_JOBS_AFTER_END" // jobs that still wait for it when it is gone run anywhere
	Overlap         = "OVERLAP"
	PurgeComp       = "PURGE_COMP"   // it goes when it has had no jobs for a while: PURGE_COMP=hh:mm:ss
	Replace         = "REPLACE"      // nodes that are lost or in use are replaced by idle ones
	ReplaceDown     = "REPLACE_DOWN" // nodes that are lost are, as by default
	StaticAlloc     = "STATIC"       // none are
	TimeFloat       = "TIME_FLOAT"   // its start stays ahead by the same time
	UserDelete      = "USER_DELETE"  // those who may use it may delete it
	Weekday         = "WEEKDAY"
	Weekend         = "WEEKEND"
	Weekly          = "WEEKLY"
)

// Has tells whether the reservation has a flag.
func (r *Reservation) Has(flag string) bool { return slices.Contains(r.Flags, flag) }

// Binds tells whether jobs in the reservation may use nothing but its nodes and its
// time. It is false without a reservation.
func (r *Reservation) Binds() bool { return r != nil && !r.Has(Flex) }

// BindsNodes tells whether jobs in the reservation may use nothing but its nodes.
func (r *Reservation) BindsNodes() bool { return r.Binds() && len(r.Nodes) > 0 && !r.Has(AnyNodes) }

// Recurs tells whether another occurrence follows the one in the record.
func (r *Reservation) Recurs() bool { return r.Every > 0 || r.Has(Weekday) || r.Has(Weekend) }

// LendsTo tells whether a job outside of reservations may use its nodes until its own jobs need them.
func (r *Reservation) LendsTo(q *job.Request) bool {
	return r.MaxStartDelay > 0 && q.Signal.Resv && uint32(q.Signal.Before) <= r.MaxStartDelay
}

// At is the reservation as it is at a moment: one that floats starts some time later.
func (r *Reservation) At(now job.Time) *Reservation {
	if r.Float == 0 {
		return r
	}
	next := *r
	next.Start = now + r.Float
	next.End = next.Start + (r.End - r.Start)
	return &next
}

// Covers tells whether a stretch of time overlaps an occurrence of the reservation;
// end 0 means for ever.
func (r *Reservation) Covers(start, end job.Time) bool {
	if end == 0 {
		end = math.MaxInt64
	}
	_, _, ok := r.Occurrence(start, end)
	return ok
}

// Occurrence is the first occurrence of the reservation that the time from one
// moment to another overlaps; its end is 0 if it has none. The next occurrence is as
// the record has it. Those after it are reckoned at the same distance, so that they
// are an hour off beyond a change to or from daylight saving, until they are next.
func (r *Reservation) Occurrence(from, to job.Time) (start, end job.Time, ok bool) {
	if r.Start < to && (r.End == 0 || from < r.End) {
		return r.Start, r.End, true
	}
	if r.Every <= 0 || r.End == 0 || from < r.End {
		return 0, 0, false
	}
	ahead := ((from-r.End)/r.Every + 1) * r.Every // the first that ends after from
	start = r.Start + ahead
	end = r.End + ahead
	return start, end, start < to
}

// Active tells whether the reservation holds at a time.
func (r *Reservation) Active(now job.Time) bool {
	return r.Float == 0 && r.Start <= now && (r.End == 0 || now < r.End)
}

// ReservedGres is what a reservation has of the devices of one of its nodes: so many of a
// kind, by name and type.
type ReservedGres struct {
	Node job.NodeID
	gres.Item
}

// GresOf lists what the reservation has of a node's devices.
func (r *Reservation) GresOf(id job.NodeID) gres.Spec {
	var out gres.Spec
	for _, g := range r.Gres {
		if g.Node == id {
			out = append(out, g.Item)
		}
	}
	return out
}

// MayUse tells whether somebody may use the reservation (scontrol(1), Users=, Groups=,
// Accounts=, QOS=): each of these lists that is given must let them in, and at least
// one must be given. A - before a name keeps it out.
func (r *Reservation) MayUse(who *Requester) bool {
	if !r.Open() {
		return false
	}
	return allows(r.Users, func(name string) bool { return name == who.User }) &&
		allows(r.Groups, func(name string) bool { return slices.Contains(who.Groups, name) }) &&
		allows(r.Accounts, who.under) &&
		allows(r.QOS, func(name string) bool { return name == who.QOS })
}

// Takes tells whether somebody's job may name the reservation. Root's may name any, but
// nobody's one that floats, since that never begins.
func (r *Reservation) Takes(who *Requester) bool {
	return r.Float == 0 && (who.UID == 0 || r.MayUse(who))
}

// Open tells whether the reservation is for somebody.
func (r *Reservation) Open() bool {
	return len(r.Users)+len(r.Groups)+len(r.Accounts)+len(r.QOS) > 0
}

// allows judges a list of names that all either carry a - or do not: one must be
// the asker's, or none. An empty list allows everybody.
func allows(list []string, askers func(name string) bool) bool {
	deny := false
	for _, x := range list {
		if rest, not := strings.CutPrefix(x, "-"); not {
			if askers(rest) {
				return false
			}
			deny = true
		}
	}
	return len(list) == 0 || deny || slices.ContainsFunc(list, askers)
}

// Maintenance tells whether the reservation is for work on the nodes.
func (r *Reservation) Maintenance() bool {
	return slices.ContainsFunc(r.Flags, func(f string) bool { return strings.EqualFold(f, "MAINT") })
}

// Excludes tells whether the reservation keeps the jobs of another off its nodes; nil stands for
// jobs without one. Where reservations overlap, MAINT goes before OVERLAP and that before the
// rest; two that have the same of these flags share the nodes.
func (r *Reservation) Excludes(other *Reservation) bool {
	if other == nil {
		return true
	}
	return other.Name != r.Name && !other.Maintenance() && (r.Maintenance() || !other.Has(Overlap))
}
