package rollup

import (
	"maps"
	"slices"

	"muster/accounting"
	"muster/job"
)

// Use is what was used between two moments, both the start of an hour.
type Use struct {
	From, To int64
	Begin    int64 // of the sums: From, or later if what was used before is not kept
	Sums     map[Key]*Sum
	Events   []accounting.Event // that touch the stretch, by the order of their ends
	hours    *Batch
}

// NewUse is an empty one. From is taken back, and to forth, to the start of an hour
// of the cluster's zone.
func NewUse(c Calendar, from, to int64) *Use {
	from = c.Start(Hour, from)
	if start := c.Start(Hour, to); start < to {
		to = c.Next(Hour, start)
	}
	return &Use{From: from, To: to, Begin: from, Sums: map[Key]*Sum{}, hours: NewBatch(c)}
}

// Whole are the bounds of the whole hours in a stretch; first >= last if there is none.
func (u *Use) Whole(from, to int64) (first, last int64) {
	c := u.hours.Calendar
	first = c.Start(Hour, from)
	if first < from {
		first = c.Next(Hour, first)
	}
	return first, c.Start(Hour, to)
}

// Cover calls f with the stretches that Begin to To is made of: whole months, then
// days, then hours, as few as can be.
func (u *Use) Cover(f func(g Grain, start int64) error) error {
	c := u.hours.Calendar
	for t := u.Begin; t < u.To; {
		for _, g := range Grains() {
			if next := c.Next(g, t); c.Start(g, t) == t && next <= u.To {
				if err := f(g, t); err != nil {
					return err
				}
				t = next
				break
			}
		}
	}
	return nil
}

// Of is the sum of a key, which may be a new one.
func (u *Use) Of(k Key) *Sum {
	if u.Sums[k] == nil {
		u.Sums[k] = &Sum{}
	}
	return u.Sums[k]
}

// Take adds to one of the sums another that lies within the stretch and begins at start.
func (u *Use) Take(start int64, to, s *Sum) {
	to.Add(s)
	if start != u.Begin { // who ran already is in the sum before
		to.Before -= s.Before
	}
}

// Blank is an empty one for the same stretch.
func (u *Use) Blank() *Use {
	return &Use{From: u.From, To: u.To, Begin: u.Begin, Sums: map[Key]*Sum{}, hours: NewBatch(u.hours.Calendar)}
}

// TakeHour adds what became of the cluster's time in an hour within the stretch.
func (u *Use) TakeHour(start int64, c *Cluster) { u.hours.hour(start).Add(c) }

// Add takes in a record that is in no sum yet, or, as of now, a job that has not
// ended or an event that lasts.
func (u *Use) Add(r *accounting.Record, now int64) {
	if e := r.Event; e != nil {
		if from, to := u.clip(e.From.Unix(), e.To.Unix()); from < to {
			u.hours.each(Hour, from, to, func(start int64, seconds uint64) { u.hours.hour(start).event(e, seconds) })
		}
		if max(e.From.Unix(), u.From) < min(e.To.Unix(), u.To) {
			u.Events = append(u.Events, *e)
		}
		return
	}
	if j := r.Counted(); j != nil {
		u.addJob(j, now)
	}
}

func (u *Use) addJob(j *job.Job, now int64) {
	from, to, cpus := waits(j, now)
	from, to = u.clip(from, to)
	u.hours.each(Hour, from, to, func(start int64, seconds uint64) { add(&u.hours.hour(start).Wanted, "cpu", cpus*seconds) })
	if j.Alloc == nil || j.State == job.Pending {
		return
	}
	held := HeldBy(j.Alloc)
	from, to = Runs(j, now)
	consumed := energyOf(j, from, to)
	from, to = u.clip(from, to)
	u.hours.each(Hour, from, to, func(start int64, seconds uint64) { addAll(&u.hours.hour(start).Allocated, held, seconds) })
	first, last := u.clip(consumed.from, consumed.to)
	u.hours.each(Hour, first, last, func(start int64, seconds uint64) {
		consumed.add(&u.hours.hour(start).Allocated, max(start, first), seconds)
	})
	u.Count(j, now)
}

// Count adds what one job used that has or had an allocation to Sums alone.
func (u *Use) Count(j *job.Job, now int64) {
	begun, end := Runs(j, now)
	consumed := energyOf(j, begun, end)
	sum := &Sum{}
	if from, to := u.clip(begun, end); from < to {
		addAll(&sum.Held, HeldBy(j.Alloc), uint64(to-from))
		sum.count(begun >= u.Begin)
	}
	if from, to := u.clip(consumed.from, consumed.to); from < to {
		consumed.add(&sum.Held, from, uint64(to-from))
	}
	if end := j.Times.End.Unix(); j.State.Ended() && end >= u.Begin && end < u.To {
		sum.Done = DoneOf(j)
	}
	if len(sum.Held) > 0 || sum.Done.Jobs > 0 {
		u.Of(KeyOf(j)).Add(sum)
	}
}

func (u *Use) clip(from, to int64) (int64, int64) { return max(from, u.Begin), min(to, u.To) }

// Resources lists what the cluster had or jobs held, by name.
func (u *Use) Resources() []string {
	seen := map[string]bool{}
	for _, h := range u.hours.Hours {
		for _, l := range []accounting.Amounts{h.Reported, h.Allocated} {
			for _, a := range l {
				seen[a.Name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(seen))
}

// Parts is what became of a resource's time, divided hour by hour.
func (u *Use) Parts(resource string) Parts {
	var p Parts
	for _, h := range u.hours.Hours {
		p = p.Plus(h.PartsOf(resource))
	}
	return p
}

// Keys are whose use it is, in order.
func (u *Use) Keys() []Key { return slices.SortedFunc(maps.Keys(u.Sums), Key.Compare) }
