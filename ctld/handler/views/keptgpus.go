package views

import (
	"cmp"
	"maps"
	"slices"

	"muster/accounting"
	"muster/api"
	"muster/api/convert"
	v1 "muster/api/v1"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/gres"
	"muster/job"
	"muster/state"
)

// maxKeptGPUs is the length of a list of v1.KeptGPUs, including the entry for the rest.
const maxKeptGPUs = 5

type keeper struct {
	party      accounting.GPUParty
	until      job.Time
	isStranded bool
}

// keptGPUs sums up the reserved GPUs, in units of gres.WholeDevice.
type keptGPUs map[keeper]uint64

func (k keptGPUs) add(states []readmodel.GPUState) {
	for _, s := range states {
		if s.Obstacle == api.GPUReserved && s.Unallocated > 0 {
			k[keeper{s.KeptFor, s.KeptUntil, s.IsStranded}] += s.Unallocated
		}
	}
}

// sharedKeptGPUs returns the sums over all nodes, which callers must not modify.
func sharedKeptGPUs(core service.Core, snap *state.Snapshot) keptGPUs {
	return readmodel.Shared(core, snap, func() keptGPUs {
		kept, gpus := keptGPUs{}, readmodel.NewGPUs(snap, core)
		for n := range snap.Nodes() {
			kept.add(gpus.States(n))
		}
		return kept
	})
}

// describe returns the largest sums first. It merges those that the caller cannot tell apart.
func (k keptGPUs) describe(snap *state.Snapshot, r *service.Request) []v1.KeptGPUs {
	jobs := r.Visibility(snap, "jobs")
	sums := map[v1.KeptGPUs]uint64{}
	for key, amount := range k {
		sums[key.describe(snap, r, jobs)] += amount
	}
	list := slices.SortedFunc(maps.Keys(sums), func(a, b v1.KeptGPUs) int {
		return cmp.Or(cmp.Compare(sums[b], sums[a]), cmp.Compare(a.Cause, b.Cause), cmp.Compare(a.JobID, b.JobID),
			cmp.Compare(a.Name, b.Name), a.StartTime.Compare(b.StartTime.Time))
	})
	if len(list) > maxKeptGPUs {
		rest := v1.KeptGPUs{Cause: "other"}
		for _, entry := range list[maxKeptGPUs-1:] {
			sums[rest] += sums[entry]
		}
		list = append(list[:maxKeptGPUs-1], rest)
	}
	for i := range list {
		list[i].GPUs = float64(sums[list[i]]) / gres.WholeDevice
	}
	return list
}

// describe returns what the caller may know of k, without a count.
func (k keeper) describe(snap *state.Snapshot, r *service.Request, jobs service.Visibility) v1.KeptGPUs {
	switch {
	case k.isStranded:
		return v1.KeptGPUs{Cause: "stranded"}
	case k.party.Reservation != "" && r.HidesReservation(snap, k.party.Reservation):
		return v1.KeptGPUs{Cause: "reservation"}
	case k.party.Reservation != "":
		return v1.KeptGPUs{Cause: "reservation", Name: k.party.Reservation}
	case k.party.SparePool != "" && r.IsPrivate(snap, "partitions"):
		return v1.KeptGPUs{Cause: "spare_pool"}
	case k.party.SparePool != "":
		return v1.KeptGPUs{Cause: "spare_pool", Name: k.party.SparePool}
	}
	entry := v1.KeptGPUs{Cause: "job", Planned: k.until != 0}
	if j := jobs.Job(snap, k.party.Job); j != nil {
		entry.JobID = uint32(j.ID)
		entry.Name = j.Request.Name
		entry.User = j.Owner.User
		entry.StartTime = convert.Time(k.until)
	}
	return entry
}
