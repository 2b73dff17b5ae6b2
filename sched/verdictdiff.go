package sched

import (
	"maps"
	"slices"

	"muster/job"
)

// Equal tells whether a reader would see no difference.
func (v *Diagnosis) Equal(o *Diagnosis) bool {
	return v.Job == o.Job && v.Planned == o.Planned && (same(v.Reasons, o.Reasons) || slices.Equal(v.Reasons, o.Reasons)) && slices.Equal(v.Nodes, o.Nodes)
}

// Differences lists the verdicts of a plan that an earlier one did not give, and the jobs of which it no longer says anything.
// Both lists are gone through side by side, so it takes a map only for jobs whose place in the queue has changed.
func Differences(old, now []Diagnosis) (changed []Diagnosis, gone []job.ID) {
	onlyOld, onlyNow := map[job.ID]*Diagnosis{}, map[job.ID]*Diagnosis{} // so far
	pair := func(was, is *Diagnosis) {
		if !is.Equal(was) {
			changed = append(changed, *is)
		}
	}
	for len(old)+len(now) > 0 {
		switch {
		case len(old) > 0 && len(now) > 0 && old[0].Job == now[0].Job:
			pair(&old[0], &now[0])
			old, now = old[1:], now[1:]
		case len(now) > 0 && onlyOld[now[0].Job] != nil:
			pair(onlyOld[now[0].Job], &now[0])
			delete(onlyOld, now[0].Job)
			now = now[1:]
		case len(old) > 0 && onlyNow[old[0].Job] != nil:
			pair(&old[0], onlyNow[old[0].Job])
			delete(onlyNow, old[0].Job)
			old = old[1:]
		default:
			old, now = setAside(old, onlyOld), setAside(now, onlyNow)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(onlyNow)) {
		changed = append(changed, *onlyNow[id])
	}
	return changed, slices.Sorted(maps.Keys(onlyOld))
}

// setAside moves the first verdict of a list, if there is one, to a map.
func setAside(list []Diagnosis, to map[job.ID]*Diagnosis) []Diagnosis {
	if len(list) == 0 {
		return nil
	}
	to[list[0].Job] = &list[0]
	return list[1:]
}

// Standing lists the verdicts that hold after a plan: its own and, if it was cut, the earlier ones of jobs that it
// did not come to and that still wait.
func (p *Plan) Standing(earlier []Diagnosis, waits func(job.ID) bool) []Diagnosis {
	if !p.Truncated {
		return p.Diagnoses
	}
	_, unsaid := Differences(earlier, p.Diagnoses)
	all := slices.Clone(p.Diagnoses)
	for _, v := range earlier {
		if _, is := slices.BinarySearch(unsaid, v.Job); is && waits(v.Job) {
			all = append(all, v)
		}
	}
	return all
}
