package sched

import (
	"cmp"
	"slices"
	"strings"

	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// A magnetic reservation draws jobs that may use it though they do not ask for it
// (scontrol(1), Flags=MAGNETIC): they start in it if it holds now and has room and time, and
// wait as if it were not there if not.
//
// As in Slurm such a job stands in the queue twice: for the reservations among the jobs that name one,
// and for all other room in its usual place.
//
// A job that names several reservations is drawn by each of them, and planned for one.

// inMagnets is entry.in of the first of these. Promises and verdicts belong to the second alone.
const inMagnets = -2

func namesSeveral(r *job.Request) bool { return strings.Contains(r.Reservation, ",") }

// draws tells whether a reservation draws a job now, in the given partition or, if that is negative, in any.
func (c *cycle) draws(r *partition.Reservation, j *job.Job, part int) bool {
	wanted := r.HasFlag(partition.FlagMagnetic)
	if names := j.Request.Reservation; names != "" {
		wanted = namesSeveral(j.Request) && slices.Contains(strings.Split(names, ","), r.Name)
	}
	if !wanted || !r.Active(c.now) || j.Owner == nil {
		return false
	}
	who := c.view.requesterIn(j, part)
	return r.Permits(&who) || j.Request.Reservation != "" && r.AcceptsJobsFrom(&who)
}

// drawnTest tells of entries whether some reservation draws their job. Of a payer's jobs that name none only the
// first is looked at if it is not drawn, unless groups count: a job has those that its user had at submission.
func (c *cycle) drawnTest() func(*entry) bool {
	var undrawn bitset.Set // payers
	byPayer := !slices.ContainsFunc(c.view.Reservations, func(r *partition.Reservation) bool {
		return r.HasFlag(partition.FlagMagnetic) && len(r.Groups) > 0
	})
	return func(e *entry) bool {
		if !e.reserved && (!c.magnetic || undrawn.Has(int(e.payer))) {
			return false
		}
		j := c.view.Pending[e.at].Job
		is := slices.ContainsFunc(c.view.Reservations, func(r *partition.Reservation) bool { return c.draws(r, j, -1) })
		if !is && !e.reserved && byPayer && e.payer != 0 {
			undrawn.Add(int(e.payer))
		}
		return is
	}
}

// orderWithMagnets finishes the order of a queue that is sorted by tier, with one more entry for each that is drawn.
func (c *cycle) orderWithMagnets(list []entry) []entry {
	out, isDrawn := c.withMagnets[:0], c.drawnTest()
	for _, e := range list {
		if w := &c.view.Pending[e.at]; e.part() >= 0 && isDrawn(&e) && len(w.Parts) == 0 && w.Class.Bad == "" {
			drawn := e
			drawn.reserved, drawn.id = true, 0 // it is known by that until the list is sorted
			out = append(out, drawn)
		}
		out = append(out, e)
	}
	c.withMagnets = out
	c.view.reservedFirst(out)
	out = c.byQOS(out)
	for i := range out { // only now, since sorting goes by the partition
		if e := &out[i]; e.id == 0 {
			e.in, e.id = inMagnets, c.view.Pending[e.at].Job.ID
		}
	}
	return out
}

// magnetsWithRoom lists the trials of an entry in the reservations that draw it and have room now, promises aside.
func (c *cycle) magnetsWithRoom(e *entry) (out []*trial) {
	w := &c.view.Pending[e.at]
	if clearFrom(w.Job) > c.now {
		return nil
	}
	c.waitsForSwitches = c.patient(w.Job)
	defer func() { c.waitsForSwitches = false }()
	for _, r := range c.view.Reservations {
		if !c.draws(r, w.Job, int(e.lane.part)) {
			continue
		}
		t := c.trialOf(w.Class, int(e.lane.part), r)
		if s, fits := c.spotNow(job.NoTask, t, nil); fits && !t.cutShort(&s) {
			out = append(out, t)
		}
	}
	return out
}

// lookInMagnets is look for an entry inMagnets. What has started is noted for the job's other entries.
func (c *cycle) lookInMagnets(e *entry) {
	c.reachTier(e)
	if e.state != nil && e.state.started {
		return
	}
	magnets := c.magnetsWithRoom(e)
	if len(magnets) == 0 {
		return
	}
	w, inPartition := &c.view.Pending[e.at], *e
	inPartition.in = e.lane.part
	c.balancing.looking = &inPartition
	if len(c.preemptor.surplus.list) > 0 {
		c.preemptor.closeSurplus(&inPartition)
	}
	if len(c.rules(w, inPartition.part())) > 0 {
		return
	}
	var p *pin
	if c.promises != nil && c.promises.pinned[e.at] {
		p = c.promises.find(e.id).pin
	}
	s := cmp.Or(e.state, &several{left: 1, task: job.NoTask})
	if s.started = c.drawTasks(w, magnets, p, s); s.tasks > 0 {
		put(&c.drawn, e.at, s)
	}
	if s.started && s.planned != nil { // in a partition of a higher tier
		c.take(s.planned, 1)
	}
}

// drawTasks starts a job, or tasks of an array, in reservations that draw it; false if any still waits.
func (c *cycle) drawTasks(w *PendingJob, magnets []*trial, p *pin, s *several) bool {
	j := w.Job
	for most, _ := c.tasks(w); s.tasks < most && !c.hasAllStarts(); {
		task := job.NoTask
		if j.IsArrayMeta() {
			task = nextTask(j, s.task)
		} else if j.Array.JobID != 0 {
			task = j.Array.Task
		}
		if !c.startInMagnet(j, task, magnets, p) {
			return false
		}
		if s.begin(task); !j.IsArrayMeta() || nextTask(j, task) == job.NoTask {
			return true
		}
	}
	return false
}

// startInMagnet starts a job, or one task of an array, in the first of some reservations that has room.
func (c *cycle) startInMagnet(j *job.Job, task uint32, magnets []*trial, p *pin) bool {
	for _, t := range magnets {
		s, fits := c.roomInMagnet(task, t, p)
		if !fits || t.cutShort(&s) {
			continue
		}
		if _, ok := c.startAt(j, task, t, &s, p); ok {
			return true
		}
	}
	return false
}

// roomInMagnet finds room now in a reservation. A job that has a promise takes nothing of those behind it.
func (c *cycle) roomInMagnet(task uint32, t *trial, p *pin) (spot, bool) {
	s, fits := c.spotNow(task, t, nil)
	if !fits || p == nil {
		return s, fits
	}
	for i := range p.spots { // its own promise is not in its way
		c.kept.hold(c.finder, &p.spots[i], 1)
		defer c.kept.hold(c.finder, &p.spots[i], -1)
	}
	return c.carefully(func() (spot, bool) {
		s, ok := c.at(t, c.now, s.limit, false)
		if !ok && t.need.MaxCoreSharers > 0 && !t.need.EnforceBinding {
			return c.besideOthers(t)
		}
		return s, ok
	})
}

// cutShort tells whether a spot has less time than a job asks for at least. One without a limit
// asks for no particular time, and one that names the reservation accepts its end.
func (t *trial) cutShort(s *spot) bool {
	least := cmp.Or(t.shortest, t.limit)
	return least != job.Unlimited && s.end < endOf(s.start, least) && t.class.Request.Reservation == ""
}
