package accounting

import (
	"cmp"
	"slices"

	"muster/job"
)

// GPUUse is what a GPU, MIG slice or other accelerator is doing. It has exactly one use at any time. The numeric values
// are persisted.
type GPUUse uint8

// Uses of a GPU, in the order of the reports.
const (
	GPUUsed          GPUUse = iota + 1 // since version 2
	GPUAllocatedIdle                   // since version 2
	GPUShared                          // since version 2
	GPUStranded                        // since version 2
	GPUKept                            // since version 2
	GPUWithheld                        // since version 2
	GPUWithoutDemand                   // since version 2
	GPUDown                            // since version 2
	GPUUnknown                         // since version 2
)

var gpuUseNames = [...]string{"", "used", "allocated_idle", "shared", "stranded", "kept", "withheld", "no_demand", "down", "unknown"}

// GPUUses returns all uses in order.
func GPUUses() (uses []GPUUse) {
	for use := GPUUsed; use <= GPUUnknown; use++ {
		uses = append(uses, use)
	}
	return uses
}

// String returns the name of the use in reports and metrics.
func (u GPUUse) String() string { return gpuUseNames[min(u, GPUUnknown)] }

// IsSampled reports whether only the leader's samples can tell the use. Together, these uses are the time that sreport
// shows as idle. The others follow from the records of jobs and nodes.
func (u GPUUse) IsSampled() bool { return u != GPUUsed && u != GPUAllocatedIdle && u != GPUDown }

// GPUParty is who or what is behind a use of GPUs. It is zero if that is not known or not recorded.
type GPUParty struct {
	Job         job.ID `wire:"1,since=2"` // for a task, its array
	Account     string `wire:"2,since=2"`
	User        string `wire:"3,since=2"`
	Node        string `wire:"4,since=2"`
	Reservation string `wire:"5,since=2"`
	SparePool   string `wire:"6,since=2"`
	Type        string `wire:"7,since=2"` // of the GPUs, such as gpu:a100
}

func (p GPUParty) compare(o GPUParty) int {
	return cmp.Or(cmp.Compare(p.Job, o.Job), cmp.Compare(p.Account, o.Account), cmp.Compare(p.User, o.User), cmp.Compare(p.Node, o.Node),
		cmp.Compare(p.Reservation, o.Reservation), cmp.Compare(p.SparePool, o.SparePool), cmp.Compare(p.Type, o.Type))
}

// GPUTime is the time that GPUs spent in one use because of one party.
type GPUTime struct {
	Use GPUUse   `wire:"1,since=2"`
	By  GPUParty `wire:"2,since=2"`
	MS  uint64   `wire:"3,since=2"` // summed over the GPUs
}

// SumGPUTimes reorders times, and returns one entry for each use and party, sorted by those. It omits empty entries.
func SumGPUTimes(times []GPUTime) []GPUTime {
	slices.SortFunc(times, func(a, b GPUTime) int {
		if a.Use != b.Use {
			return cmp.Compare(a.Use, b.Use)
		}
		return a.By.compare(b.By)
	})
	sums := times[:0]
	for _, t := range times {
		switch last := len(sums) - 1; {
		case t.MS == 0:
		case last >= 0 && sums[last].Use == t.Use && sums[last].By == t.By:
			sums[last].MS += t.MS
		default:
			sums = append(sums, t)
		}
	}
	return sums
}

// LargestGPUTimes is like SumGPUTimes, but names only the given number of parties for each use, the largest first. The
// time of the others follows them in an entry without a party.
func LargestGPUTimes(times []GPUTime, parties int) []GPUTime {
	times = SumGPUTimes(times)
	slices.SortStableFunc(times, func(a, b GPUTime) int { return cmp.Compare(b.MS, a.MS) })
	var largest []GPUTime
	for _, use := range GPUUses() {
		rest, named := GPUTime{Use: use}, 0
		for _, t := range times {
			switch {
			case t.Use != use:
			case named < parties && t.By != GPUParty{}:
				largest = append(largest, t)
				named++
			default:
				rest.MS += t.MS
			}
		}
		if rest.MS > 0 {
			largest = append(largest, rest)
		}
	}
	return largest
}
