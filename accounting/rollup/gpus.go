package rollup

import (
	"strings"

	"muster/accounting"
	"muster/gres"
)

// countGPUs sums the accelerators in l. Their types are listed again, and so are left out.
func countGPUs(l accounting.TRESList) (sum uint64) {
	for _, a := range l {
		if isAllGPUs(a.Name) {
			sum += a.Count
		}
	}
	return sum
}

func isAllGPUs(resource string) bool {
	return gres.IsAcceleratorTRES(resource) && !strings.Contains(resource, ":")
}

// GPUTimes divides the time of all accelerators by its use. The entries add up to Utilization.Reported: GPUUsed and
// GPUAllocatedIdle to Allocated, GPUDown to Down and PlannedDown, and the others to Idle and Planned.
func (r *Report) GPUTimes() []accounting.GPUTime {
	var times, idle []accounting.GPUTime
	var all Utilization
	for _, h := range r.hours.Hours {
		var p Utilization
		for _, name := range h.resources() {
			if isAllGPUs(name) {
				p = p.Add(h.Utilization(name))
			}
		}
		times = append(times, divideUnallocated(h.GPUs, 1000*(p.Idle+p.Planned), 1000*p.Reported)...)
		all = all.Add(p)
	}
	for k, totals := range r.Totals {
		by := accounting.GPUParty{Account: k.Account, User: k.User}
		idle = append(idle, accounting.GPUTime{Use: accounting.GPUAllocatedIdle, By: by, MS: 1000 * totals.GPUs.Idle})
	}
	times = append(times, fitInto(1000*all.Allocated, idle, accounting.GPUUsed)...)
	times = append(times, fitInto(1000*(all.Down+all.PlannedDown), r.downTimes(), accounting.GPUDown)...)
	return accounting.SumGPUTimes(times)
}

// divideUnallocated divides the exact time of an hour in which GPUs were neither allocated nor down, in the proportions of
// the samples. What the samples lack is unknown, but only as far as they have missed some of the capacity.
func divideUnallocated(samples []accounting.GPUTime, unallocated, capacity uint64) []accounting.GPUTime {
	var parts []accounting.GPUTime
	for _, t := range samples {
		if t.Use.IsSampled() {
			parts = append(parts, t)
		}
	}
	missed := capacity - min(capacity, sumMS(samples))
	unknown := min(missed, unallocated-min(unallocated, sumMS(parts)))
	if len(parts) == 0 {
		unknown = unallocated
	}
	return append(stretch(parts, unallocated-unknown), accounting.GPUTime{Use: accounting.GPUUnknown, MS: unknown})
}

// fitInto returns entries that add up to total: the parts, which shrink if they exceed it, and a remainder with the given use.
func fitInto(total uint64, parts []accounting.GPUTime, remainder accounting.GPUUse) []accounting.GPUTime {
	parts = accounting.SumGPUTimes(parts)
	known := min(total, sumMS(parts))
	return append(stretch(parts, known), accounting.GPUTime{Use: remainder, MS: total - known})
}

// stretch changes parts in proportion so that they add up to exactly total.
func stretch(parts []accounting.GPUTime, total uint64) []accounting.GPUTime {
	left := sumMS(parts)
	for i := range parts {
		part := scale(total, parts[i].MS, left)
		left -= parts[i].MS
		total -= part
		parts[i].MS = part
	}
	return parts
}

func sumMS(times []accounting.GPUTime) (sum uint64) {
	for i := range times {
		sum += times[i].MS
	}
	return sum
}

// downTimes returns the time that GPUs were down by node, and by reservation for maintenance, as far as the events are retained.
func (r *Report) downTimes() []accounting.GPUTime {
	var times []accounting.GPUTime
	add := func(e *accounting.Event, by accounting.GPUParty, tres accounting.TRESList, isDeducted bool) {
		if from, to := r.clip(e.From.Unix(), e.To.Unix()); from < to {
			times = append(times, accounting.GPUTime{Use: accounting.GPUDown, By: by, MS: signed(1000*uint64(to-from)*countGPUs(tres), isDeducted)})
		}
	}
	for i := range r.Events {
		switch e := &r.Events[i]; {
		case e.Kind == accounting.NodeInService:
			add(e, accounting.GPUParty{Node: e.Name}, e.Blocked, false)
		case e.Kind != accounting.Reserved:
			add(e, accounting.GPUParty{Node: e.Name}, e.TRES, false)
		case e.Maint:
			add(e, accounting.GPUParty{Reservation: e.Name}, e.TRES, false)
		}
	}
	for i := range r.Overlaps {
		e := &r.Overlaps[i]
		by := accounting.GPUParty{Node: e.Name}
		if e.Reservation != "" {
			by = accounting.GPUParty{Reservation: e.Reservation}
		}
		add(e, by, e.TRES, !e.IsReversed)
	}
	times = accounting.SumGPUTimes(times)
	for i := range times {
		times[i].MS = uint64(max(0, int64(times[i].MS))) // in case an overlap has outlived its event
	}
	return times
}
