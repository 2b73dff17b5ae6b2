package sched

import "muster/job"

// Without the grid a search skips the times at which too few single nodes have room for any part of a job.

// maxTries bounds the rounds of that.
const maxTries = 64

// twins are nodes in a row of a trial that share their line. One is asked for all. Steps are counted as if
// each were: which lines are shared depends on earlier plans, and a plan must not.
type twins struct {
	node, count int
	required    bool
	earliest    job.Time // at which they have room, as far as was asked
}

// gatherTwins begins a search on the nodes of a trial.
func (f *finder) gatherTwins(t *trial) {
	list := f.twins[:0]
	var last *segments
	for k, i := range t.nodes {
		s := f.line(i).segments
		if n := len(list) - 1; s == last && list[n].required == t.required[k] && (f.reserved == nil || f.alike(list[n].node, i)) {
			list[n].count++
			continue
		}
		list, last = append(list, twins{node: i, count: 1, required: t.required[k]}), s
	}
	f.twins = list
}

// ready is the first time, not before from, at which enough nodes could each take some part of the job.
func (f *finder) ready(t *trial, from job.Time) job.Time {
	for range maxTries {
		if from = f.mustsReady(t, from); from == never {
			return never
		}
		next := f.enoughReady(t, from)
		if next == from || next == never {
			return next
		}
		from = next
	}
	return from
}

// enoughReady is by when enough nodes have had room for some part of a job, from a time on.
func (f *finder) enoughReady(t *trial, from job.Time) job.Time {
	missing := t.least
	f.sorted = f.sorted[:0]
	for k := range f.twins {
		x := &f.twins[k]
		looks := f.ask(t, x, from)
		if x.earliest > from {
			f.steps, f.sorted = f.steps+looks*x.count, append(f.sorted, *x)
			continue
		}
		f.steps += looks * min(x.count, missing)
		if missing -= x.count; missing <= 0 {
			return from
		}
	}
	return nthEarliest(f.sorted, missing)
}

// nthEarliest is the time of the node that would come n-th, from 1 on, if a list were sorted. It overwrites the list.
func nthEarliest(list []twins, n int) job.Time {
	for {
		pivot, sooner, equal := list[len(list)/2].earliest, 0, 0
		for i := range list {
			if x := &list[i]; x.earliest < pivot {
				sooner += x.count
			} else if x.earliest == pivot {
				equal += x.count
			}
		}
		later := n > sooner
		if later {
			if n -= sooner + equal; n <= 0 {
				return pivot
			}
		}
		rest := list[:0]
		for _, x := range list {
			if x.earliest != pivot && x.earliest > pivot == later {
				rest = append(rest, x)
			}
		}
		list = rest
	}
}

// mustsReady is the first time, not before from, at which each node that the job must have
// could take some part of it.
func (f *finder) mustsReady(t *trial, from job.Time) job.Time {
	if len(t.musts) == 0 {
		return from
	}
	for range maxTries {
		latest := from
		for k := range f.twins {
			if x := &f.twins[k]; x.required {
				f.steps += f.ask(t, x, from) * x.count
				latest = max(latest, x.earliest)
			}
		}
		if latest == from || latest == never {
			return latest
		}
		from = latest
	}
	return from
}

// ask finds out when twins first have room for some part of a job, unless that is known, and tells how many
// segments it has looked at.
func (f *finder) ask(t *trial, x *twins, from job.Time) (looks int) {
	if x.earliest >= from {
		return 0
	}
	length := t.length()
	x.earliest = never
	for range maxTries {
		start, n := f.firstRoom(t, x.node, from, length, never)
		if looks += n; start == never {
			break
		}
		r := f.blocked(x.node, start, plus(start, length), t)
		if r == nil || t.resv != nil {
			x.earliest = start
			break
		}
		if _, from, _ = r.Occurrence(start, plus(start, length)); from == 0 {
			break
		}
	}
	return looks
}
