package accounting

import (
	"math/bits"
	"slices"
	"strings"

	"muster/partition"
)

// QOSFlags is a bit set of QOS flags (sacctmgr(1), Flags).
type QOSFlags uint32

// QOS flags.
const (
	// DenyOnLimit rejects a job at submission if it exceeds a limit on its own.
	DenyOnLimit QOSFlags = 1 << iota
	// EnforceUsageThreshold blocks jobs whose fair-share factor is below UsageThreshold.
	EnforceUsageThreshold
	// NoDecay exempts the QOS's usage from decay.
	NoDecay
	// NoReserve denies the QOS's jobs backfill reservations.
	NoReserve
	// OverPartQOS gives the QOS's limits precedence over those of the partition QOS.
	OverPartQOS
	// PartitionMaxNodes, PartitionMinNodes and PartitionTimeLimit exempt the QOS's jobs from the
	// corresponding partition limit.
	PartitionMaxNodes
	PartitionMinNodes
	PartitionTimeLimit
	// RequiresReservation requires jobs to name a reservation, at submission and afterwards.
	RequiresReservation
	// UsageFactorSafe applies UsageFactor to a job's projected usage when GrpTRESMins and GrpWall
	// are checked with safe limits.
	UsageFactorSafe
	// Relative makes the QOS's TRES limits percentages of the cluster, or of the partition if it
	// is a partition QOS.
	Relative
)

// Has reports whether all flags in g are set.
func (f QOSFlags) Has(g QOSFlags) bool { return f&g == g }

// qosFlagNames returns the flag names, indexed by bit number.
func qosFlagNames() []string {
	return []string{"DenyOnLimit", "EnforceUsageThreshold", "NoDecay", "NoReserve", "OverPartQOS", "PartitionMaxNodes",
		"PartitionMinNodes", "PartitionTimeLimit", "RequiresReservation", "UsageFactorSafe", "Relative"}
}

// List returns the flags that are set, in the order in which Slurm prints them.
func (f QOSFlags) List() []QOSFlags {
	all := []QOSFlags{DenyOnLimit, EnforceUsageThreshold, PartitionMinNodes, PartitionMaxNodes, PartitionTimeLimit,
		RequiresReservation, OverPartQOS, NoReserve, NoDecay, Relative, UsageFactorSafe}
	return slices.DeleteFunc(all, func(g QOSFlags) bool { return !f.Has(g) })
}

// WaivedLimits returns the partition limits that do not apply to jobs of q, which may be nil.
func (q *QOS) WaivedLimits() partition.WaivedLimits {
	if q == nil {
		return partition.WaivedLimits{}
	}
	return partition.WaivedLimits{MaxNodes: q.Flags.Has(PartitionMaxNodes), MinNodes: q.Flags.Has(PartitionMinNodes), Time: q.Flags.Has(PartitionTimeLimit)}
}

// String returns the comma-separated flag names.
func (f QOSFlags) String() string {
	var out []string
	names := qosFlagNames()
	for _, g := range f.List() {
		out = append(out, names[bits.TrailingZeros32(uint32(g))])
	}
	return strings.Join(out, ",")
}

// ParseQOSFlag returns the flag that name is or abbreviates, ignoring case, or 0 if there is not
// exactly one.
func ParseQOSFlag(name string) QOSFlags {
	var found QOSFlags
	for i, known := range qosFlagNames() {
		if strings.HasPrefix(strings.ToLower(known), strings.ToLower(name)) {
			found |= 1 << i
		}
	}
	if bits.OnesCount32(uint32(found)) != 1 {
		return 0
	}
	return found
}
