package sched

import (
	"slices"

	"muster/job"
	"muster/sched/fit"
	"muster/sched/profile"
	"muster/sched/queue"
	"muster/sched/view"
)

// Forecast is when and where a job is expected to start.
type Forecast struct {
	Start     job.Time
	Partition string
	Nodes     []job.NodeID
	CPUs      uint32
	Holds     []job.PendingReason // what would keep the job pending although it fits at Start
}

// ForecastStart plans all jobs ahead of a pending job that is not heterogeneous, and then the job
// itself with a fresh budget of steps. If anything but resources holds the job, the forecast says
// when it would fit. It returns nil if no start time can be planned.
func ForecastStart(v *view.View, now job.Time, b Budget, id job.ID) *Forecast {
	return new(Cache).ForecastStart(v, now, b, id)
}

// ForecastStart is like the function ForecastStart, and faster after an explanation for the same cluster. v may
// be a modified copy of that explanation's view.
func (cache *Cache) ForecastStart(v *view.View, now job.Time, b Budget, id job.ID) *Forecast {
	b.Planned = len(v.Pending) + DefaultPlanned
	c := newCycle(cache.trialCache(), v, now, b)
	first, last := c.entriesOf(id)
	if first < 0 {
		return nil
	}
	c.runThrough(first, last, func() { c.renewSteps(b.Steps) })

	for _, booked := range c.timetable.all {
		if booked.job.Summary.ID == id && (booked.kind == bookedStart || booked.kind == bookedPlanned) {
			return c.newForecast(booked.query, &booked.slot)
		}
	}
	c.planDeferred()
	f := c.forecastIgnoringHolds(&c.view.Pending[c.queue[last].Index])
	if d := c.plan.diagnosisOf(id); f != nil && d != nil {
		f.Holds = holdsOtherThanResources(d.Reasons)
	}
	return f
}

// Queue is like queue.Builder.Build, and faster after an explanation for the same cluster. The result is valid until
// the next use of cache.
func (cache *Cache) Queue(v *view.View, now job.Time) []queue.Entry {
	trial := cache.trialCache()
	trial.resetUnlessMatches(v, len(v.Nodes) >= DefaultGridNodes)
	return trial.queue.Build(v, now)
}

// renewSteps allows for that many more steps. 0 stands for a cycle without a limit.
func (c *cycle) renewSteps(steps int) {
	if steps > 0 {
		c.budget.Steps = c.profile.Steps + steps
	}
}

// entriesOf returns the positions of the first and last queue entry of a job, or of the
// heterogeneous job that it belongs to. They are -1 if the job is not in the queue.
func (c *cycle) entriesOf(id job.ID) (first, last int) {
	index := slices.IndexFunc(c.view.Pending, func(p view.PendingJob) bool {
		return p.Summary.ID == id || slices.ContainsFunc(p.Components, func(p view.PendingJob) bool { return p.Summary.ID == id })
	})
	first = slices.IndexFunc(c.queue, func(e queue.Entry) bool { return int(e.Index) == index })
	last = first
	for i := first + 1; first >= 0 && c.queue[first].Repeated && i < len(c.queue); i++ {
		if int(c.queue[i].Index) == index {
			last = i
		}
	}
	return first, last
}

func (p *Plan) diagnosisOf(id job.ID) *Diagnosis {
	for i := len(p.Diagnoses) - 1; i >= 0; i-- {
		if p.Diagnoses[i].Job == id {
			return &p.Diagnoses[i]
		}
	}
	return nil
}

func (c *cycle) newForecast(q *fit.Query, s *fit.Slot) *Forecast {
	f := &Forecast{Start: s.Start, Partition: q.Partition.Name, Nodes: c.view.NodeIDs(s.Nodes)}
	for i := range s.Nodes {
		f.CPUs += uint32(s.Nodes[i].CPUs)
	}
	return f
}

// forecastIgnoringHolds finds when a job first fits after its begin time, or returns nil.
func (c *cycle) forecastIgnoringHolds(p *view.PendingJob) *Forecast {
	var best *Forecast
	for _, name := range p.Job.Request.Partitions {
		part := c.view.PartitionIndex(name)
		if part < 0 || p.Class.Invalid != "" {
			continue
		}
		r, _ := c.findReservation(p.Job, part)
		q := c.finder.NewQuery(fit.Target{Class: p.Class, Partition: part, Reservation: r, UsesSparePools: c.view.MayUseSparePools(p.Job, part)})
		if q.LacksRequiredNodes() {
			continue
		}
		from := max(c.now, p.Job.NotBefore())
		if r.ConfinesJobs() {
			from = max(from, r.Start)
		}
		s, ok := c.finder.At(q, from)
		if !ok {
			s, ok = c.finder.Earliest(q, profile.Window{From: from, MaxSteps: c.budget.Steps})
		}
		if ok && (best == nil || s.Start < best.Start) {
			best = c.newForecast(q, &s)
		}
	}
	return best
}

func holdsOtherThanResources(reasons []job.PendingReason) []job.PendingReason {
	var holds []job.PendingReason
	for _, r := range reasons {
		switch r.Reason {
		case job.ReasonResources, job.ReasonPriority, job.ReasonLicenses, job.ReasonBeginTime, job.ReasonReservation, job.ReasonReqNodeNotAvail:
		default:
			if !slices.Contains(holds, r) {
				holds = append(holds, r)
			}
		}
	}
	return holds
}
