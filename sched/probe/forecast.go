package probe

import (
	"slices"

	"muster/job"
	"muster/sched"
	"muster/sched/cycle"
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
func ForecastStart(v *view.View, now job.Time, b cycle.Budget, id job.ID) *Forecast {
	return new(Cache).ForecastStart(v, now, b, id)
}

// ForecastStart is like the function ForecastStart, and faster after an explanation for the same cluster. v may
// be a modified copy of that explanation's view.
func (cache *Cache) ForecastStart(v *view.View, now job.Time, b cycle.Budget, id job.ID) *Forecast {
	b.Planned = len(v.Pending) + cycle.DefaultPlanned
	run := sched.Begin(&cache.trials, v, now, b)
	c := run.Cycle
	first, last := entriesOf(run, id)
	if first < 0 {
		return nil
	}
	run.EvaluateThrough(first, last, func() {
		if b.Steps > 0 {
			c.Budget.Steps = c.Profile.Steps + b.Steps
		}
	})

	for _, booked := range c.Timetable.All {
		if booked.Job.Summary.ID == id && (booked.Kind == cycle.BookedStart || booked.Kind == cycle.BookedPlanned) {
			return newForecast(c, booked.Query, &booked.Slot)
		}
	}
	run.PlanDeferred()
	f := forecastIgnoringHolds(c, &c.View.Pending[run.Queue[last].Index])
	if d := run.Plan.DiagnosisOf(id); f != nil && d != nil {
		f.Holds = holdsOtherThanResources(d.Reasons)
	}
	return f
}

// Queue is like queue.Builder.Build, and faster after an explanation for the same cluster. The result is valid until
// the next use of cache.
func (cache *Cache) Queue(v *view.View, now job.Time) []queue.Entry {
	return cache.trials.Queue(v, now)
}

// entriesOf returns the positions of the first and last queue entry of a job, or of the
// heterogeneous job that it belongs to. They are -1 if the job is not in the queue.
func entriesOf(run *sched.Run, id job.ID) (first, last int) {
	index := slices.IndexFunc(run.Cycle.View.Pending, func(p view.PendingJob) bool {
		return p.Summary.ID == id || slices.ContainsFunc(p.Components, func(p view.PendingJob) bool { return p.Summary.ID == id })
	})
	first = slices.IndexFunc(run.Queue, func(e queue.Entry) bool { return int(e.Index) == index })
	last = first
	for i := first + 1; first >= 0 && run.Queue[first].Repeated && i < len(run.Queue); i++ {
		if int(run.Queue[i].Index) == index {
			last = i
		}
	}
	return first, last
}

func newForecast(c *cycle.State, q *fit.Query, s *fit.Slot) *Forecast {
	f := &Forecast{Start: s.Start, Partition: q.Partition.Name, Nodes: c.View.NodeIDs(s.Nodes)}
	for i := range s.Nodes {
		f.CPUs += uint32(s.Nodes[i].CPUs)
	}
	return f
}

// forecastIgnoringHolds finds when a job first fits after its begin time, or returns nil.
func forecastIgnoringHolds(c *cycle.State, p *view.PendingJob) *Forecast {
	var best *Forecast
	for _, name := range p.Job.Request.Partitions {
		part := c.View.PartitionIndex(name)
		if part < 0 || p.Class.Invalid != "" {
			continue
		}
		r, _ := c.FindReservation(p.Job, part)
		q := c.Finder.NewQuery(fit.Target{Class: p.Class, Partition: part, Reservation: r, UsesSparePools: c.View.MayUseSparePools(p.Job, part)})
		if q.LacksRequiredNodes() {
			continue
		}
		from := max(c.Now, p.Job.NotBefore())
		if r.ConfinesJobs() {
			from = max(from, r.Start)
		}
		s, ok := c.Finder.At(q, from)
		if !ok {
			s, ok = c.Finder.Earliest(q, profile.Window{From: from, MaxSteps: c.Budget.Steps})
		}
		if ok && (best == nil || s.Start < best.Start) {
			c.Finder.SeekWholeShare(q, &s)
			best = newForecast(c, q, &s)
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
