package partition

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"muster/gres"
	"muster/job"
)

// Reservation sets nodes, cores or licenses aside for certain users during a time window, which
// may recur.
type Reservation struct {
	Name        string         `wire:"1"`
	Start       job.Time       `wire:"2"`
	End         job.Time       `wire:"3"`
	Nodes       []job.NodeID   `wire:"4"`
	NodeList    string         `wire:"5"`
	Users       []string       `wire:"6"`
	Accounts    []string       `wire:"7"`
	Groups      []string       `wire:"17"` // Unix groups whose members may use it
	QOS         []string       `wire:"18"`
	Partition   string         `wire:"8"`
	Flags       []string       `wire:"9"`
	Features    string         `wire:"10"`
	CoreCount   uint32         `wire:"11"`
	Cores       []uint32       `wire:"19"` // cores reserved on each of Nodes; empty means whole nodes
	GRES        []ReservedGRES `wire:"21"` // set only with Cores; whole nodes include all their GRES
	Licenses    []job.License  `wire:"12"`
	CreatedBy   string         `wire:"13"`
	Comment     string         `wire:"14"`
	Since       job.Time       `wire:"15"` // when it was created or last updated
	Period      job.Time       `wire:"16"` // recurrence period in ms; 0 if it is one-off or irregular
	FloatOffset job.Time       `wire:"20"` // TIME_FLOAT: the start stays this many ms in the future; 0 if fixed
	// MaxStartDelay is the longest time, in seconds, that jobs borrowing the reserved nodes may
	// delay the reservation's own jobs. 0 disables borrowing.
	MaxStartDelay uint32 `wire:"22"`
	// DSTShift is the number of milliseconds by which Start is later than the usual time of day
	// because a daylight saving change skipped that time.
	DSTShift job.Time `wire:"23"`
	// PurgeSeconds is how long it may be without jobs if it has FlagPurgeComp, and otherwise 0.
	PurgeSeconds int64 `wire:"24"`
	// AllowedPartitions lists the partitions whose jobs may use it. Partition, in contrast, is the
	// source of its nodes.
	AllowedPartitions []string `wire:"105"`
}

// Supported reservation flags (scontrol(1), Flags=).
const (
	FlagAnyNodes           = "ANY_NODES" // its jobs may use any nodes
	FlagDaily              = "DAILY"
	FlagFlex               = "FLEX"        // its jobs may also use other nodes and other times
	FlagForceStart         = "FORCE_START" // a recurring reservation may start in the past
	FlagHourly             = "HOURLY"
	FlagIgnoreJobs         = "IGNORE_JOBS"
	FlagMagnetic           = "MAGNETIC" // attracts eligible jobs that do not request it
	FlagMaint              = "MAINT"
	FlagNoHoldJobsAfterEnd = "NO_HOLD_JOBS_AFTER_END" // jobs still pending when it ends are not held
	FlagOverlap            = "OVERLAP"
	FlagPurgeComp          = "PURGE_COMP"   // delete it after PurgeSeconds without jobs
	FlagReplace            = "REPLACE"      // replace down or allocated nodes with idle ones
	FlagReplaceDown        = "REPLACE_DOWN" // replace down nodes (the default)
	FlagStatic             = "STATIC"       // never replace nodes
	FlagTimeFloat          = "TIME_FLOAT"   // the start stays a fixed time in the future
	FlagUserDelete         = "USER_DELETE"  // its users may delete it
	FlagWeekday            = "WEEKDAY"
	FlagWeekend            = "WEEKEND"
	FlagWeekly             = "WEEKLY"
)

// HasFlag reports whether the reservation has the flag.
func (r *Reservation) HasFlag(flag string) bool { return slices.Contains(r.Flags, flag) }

// FormatReservationFlags formats flags as scontrol does, where PURGE_COMP includes its duration.
func FormatReservationFlags(flags []string, purgeSeconds int64) string {
	if at := slices.Index(flags, FlagPurgeComp); at >= 0 {
		span := fmt.Sprintf("%02d:%02d:%02d", purgeSeconds/3600%24, purgeSeconds/60%60, purgeSeconds%60)
		if days := purgeSeconds / 86400; days > 0 {
			span = fmt.Sprintf("%d-%s", days, span)
		}
		flags = slices.Clone(flags)
		flags[at] += "=" + span
	}
	return strings.Join(flags, ",")
}

// ConfinesJobs reports whether the reservation's jobs are restricted to its nodes and time window.
// It returns false for a nil reservation.
func (r *Reservation) ConfinesJobs() bool { return r != nil && !r.HasFlag(FlagFlex) }

// ConfinesToNodes reports whether the reservation's jobs are restricted to its nodes.
func (r *Reservation) ConfinesToNodes() bool {
	return r.ConfinesJobs() && len(r.Nodes) > 0 && !r.HasFlag(FlagAnyNodes)
}

// Recurs reports whether another occurrence follows the current one.
func (r *Reservation) Recurs() bool {
	return r.Period > 0 || r.HasFlag(FlagWeekday) || r.HasFlag(FlagWeekend)
}

// LendsTo reports whether a job without a reservation may borrow the reserved nodes until the
// reservation's own jobs need them (--signal=R:).
func (r *Reservation) LendsTo(q *job.Request) bool {
	return r.MaxStartDelay > 0 && q.Signal.Resv && uint32(q.Signal.Before) <= r.MaxStartDelay
}

// At returns the reservation as seen at time now: a floating reservation is moved to its offset
// from now, and any other is returned unchanged.
func (r *Reservation) At(now job.Time) *Reservation {
	if r.FloatOffset == 0 {
		return r
	}
	next := *r
	next.Start = now + r.FloatOffset
	next.End = next.Start + (r.End - r.Start)
	return &next
}

// Overlaps reports whether the interval [start, end) overlaps an occurrence of the reservation. An
// end of 0 means forever.
func (r *Reservation) Overlaps(start, end job.Time) bool {
	if end == 0 {
		end = math.MaxInt64
	}
	_, _, ok := r.Occurrence(start, end)
	return ok
}

// Occurrence returns the first occurrence that overlaps [from, to); end is 0 if it is open-ended.
// Occurrences after the current one are extrapolated with a fixed period, so they are an hour off
// across a daylight saving change until they become current.
func (r *Reservation) Occurrence(from, to job.Time) (start, end job.Time, ok bool) {
	if r.Start < to && (r.End == 0 || from < r.End) {
		return r.Start, r.End, true
	}
	if r.Period <= 0 || r.End == 0 || from < r.End {
		return 0, 0, false
	}
	ahead := ((from-r.End)/r.Period + 1) * r.Period // to the first occurrence that ends after from
	start = r.Start + ahead
	end = r.End + ahead
	return start, end, start < to
}

// Active reports whether the reservation is in effect at time now.
func (r *Reservation) Active(now job.Time) bool {
	return r.FloatOffset == 0 && r.Start <= now && (r.End == 0 || now < r.End)
}

// ReservedGRES is a count of one GRES name and type that a reservation holds on one node.
type ReservedGRES struct {
	Node      job.NodeID `wire:"1"`
	gres.Item `wire:"2"`
}

// GRESOn returns the GRES that the reservation holds on a node.
func (r *Reservation) GRESOn(id job.NodeID) gres.Spec {
	var out gres.Spec
	for _, g := range r.GRES {
		if g.Node == id {
			out = append(out, g.Item)
		}
	}
	return out
}

// Permits reports whether the requester passes every non-empty access list of the reservation
// (scontrol(1), Users=, Groups=, Accounts=, QOS=, AllowedPartitions=). A reservation without any
// list permits nobody. A name prefixed with "-" is denied.
func (r *Reservation) Permits(requester *Requester) bool {
	partitionAllowed := requester.Partition == "" ||
		accessListAllows(r.AllowedPartitions, func(name string) bool { return name == requester.Partition })
	return r.PermitsOwner(requester) && partitionAllowed &&
		accessListAllows(r.QOS, func(name string) bool { return name == requester.QOS })
}

// PermitsOwner is like Permits but ignores the requester's QOS and partition.
func (r *Reservation) PermitsOwner(requester *Requester) bool {
	return r.HasAccessList() && !r.NeedsGroupsOf(requester) &&
		accessListAllows(r.Users, func(name string) bool { return name == requester.User }) &&
		accessListAllows(r.Groups, func(name string) bool { return slices.Contains(requester.Groups, name) }) &&
		accessListAllows(r.Accounts, requester.inAccount)
}

// NeedsGroupsOf reports whether access depends on the requester's groups, and those are unknown. The reservation
// then does not admit the requester, who may be in a group that it excludes.
func (r *Reservation) NeedsGroupsOf(requester *Requester) bool {
	return len(r.Groups) > 0 && requester.Groups == nil
}

// AcceptsJobsFrom reports whether the requester may submit a job to the reservation. Root bypasses
// the access lists. A floating reservation accepts no jobs, because it never starts.
func (r *Reservation) AcceptsJobsFrom(requester *Requester) bool {
	return r.FloatOffset == 0 && (requester.UID == 0 || r.Permits(requester))
}

// HasAccessList reports whether the reservation names any users, groups, accounts, QOS or
// partitions.
func (r *Reservation) HasAccessList() bool {
	return len(r.Users)+len(r.Groups)+len(r.Accounts)+len(r.QOS)+len(r.AllowedPartitions) > 0
}

// accessListAllows evaluates a list whose names are either all allowed or all denied with a "-"
// prefix. An empty list allows everyone.
func accessListAllows(list []string, matches func(name string) bool) bool {
	deny := false
	for _, x := range list {
		if rest, not := strings.CutPrefix(x, "-"); not {
			if matches(rest) {
				return false
			}
			deny = true
		}
	}
	return len(list) == 0 || deny || slices.ContainsFunc(list, matches)
}

// IsMaintenance reports whether the reservation has the MAINT flag.
func (r *Reservation) IsMaintenance() bool {
	return slices.ContainsFunc(r.Flags, func(f string) bool { return strings.EqualFold(f, "MAINT") })
}

// Excludes reports whether r keeps the jobs of the reservation other off its nodes; a nil other
// stands for jobs without a reservation. Among overlapping reservations MAINT takes precedence
// over OVERLAP, and OVERLAP over the rest. Two reservations with the same one of these flags share
// the nodes.
func (r *Reservation) Excludes(other *Reservation) bool {
	if other == nil {
		return true
	}
	return other.Name != r.Name && !other.IsMaintenance() && (r.IsMaintenance() || !other.HasFlag(FlagOverlap))
}
