package sched

import (
	"slices"

	"muster/job"
)

// Forecast is when and where a job is expected to start.
type Forecast struct {
	Start     job.Time
	Partition string
	Nodes     []job.NodeID
	CPUs      uint32
	Holds     []PendingReason // what would keep the job waiting though there is room at Start
}

// Forecast plans all jobs ahead of a plain waiting job, and then that one with as many steps again. If something
// else than room holds it, the answer is when there is room for it. It is nil if no start is in sight.
func (v *View) Forecast(now job.Time, b Budget, id job.ID) *Forecast {
	b.Planned = len(v.Pending) + DefaultPlanned
	c := newCycle(v, now, b)
	c.asked = id
	order := c.order()
	c.pinAll(order)
	for len(order) > 0 && !c.holds(order[len(order)-1], id) {
		order = order[:len(order)-1]
	}
	if len(order) == 0 {
		return nil
	}
	for i := range order {
		if b.Steps > 0 && c.holds(order[i], id) {
			c.budget.Steps = c.steps + b.Steps
		}
		c.look(&order[i])
	}
	if at := slices.IndexFunc(c.plan.Starts, func(s Start) bool { return s.Job == id }); at >= 0 {
		return forecastOfStart(now, &c.plan.Starts[at].Alloc)
	}
	if c.expect(); c.forecast == nil {
		c.forecastRoom(&v.Pending[order[len(order)-1].at])
		if c.forecast != nil {
			c.forecast.Holds = c.plan.holdsBesidesRoom(id)
		}
	}
	return c.forecast
}

// holdsBesidesRoom lists the reasons of a job's verdict that forecastRoom does not go by.
func (p *Plan) holdsBesidesRoom(id job.ID) (out []PendingReason) {
	at := slices.IndexFunc(p.Diagnoses, func(v Diagnosis) bool { return v.Job == id })
	if at < 0 {
		return nil
	}
	for _, why := range p.Diagnoses[at].Reasons {
		switch why.Reason {
		case job.ReasonResources, job.ReasonPriority, job.ReasonLicenses, job.ReasonBeginTime, job.ReasonReservation, job.ReasonReqNodeNotAvail:
		default:
			if !slices.Contains(out, why) {
				out = append(out, why)
			}
		}
	}
	return out
}

func forecastOfStart(now job.Time, a *job.Allocation) *Forecast {
	f := &Forecast{Start: now, Partition: a.Partition, CPUs: a.CPUs}
	for i := range a.Nodes {
		f.Nodes = append(f.Nodes, a.Nodes[i].Node)
	}
	return f
}

// noteForecast keeps the earliest room that was found for the job that a forecast is asked of.
func (c *cycle) noteForecast(id job.ID, t *trial, s *spot) {
	if id != c.asked || c.forecast != nil && c.forecast.Start <= s.start {
		return
	}
	c.forecast = &Forecast{Start: s.start, Partition: t.part.Name, Nodes: c.view.nodeIDs(s.placed)}
	for i := range s.placed {
		c.forecast.CPUs += uint32(s.placed[i].CPUs)
	}
}

// forecastRoom looks for room from a job's begin time on, whatever else holds it.
func (c *cycle) forecastRoom(w *PendingJob) {
	for _, name := range w.Job.Request.Partitions {
		part := c.view.partition(name)
		if part < 0 || w.Class.Bad != "" {
			continue
		}
		resv, _ := c.reservation(w.Job, part)
		t := c.newTrial(w.Class, part, resv)
		if len(t.absent) > 0 {
			continue
		}
		t.after = max(t.after, w.Job.Request.Timing.Begin)
		s, ok := c.at(t, t.after, t.limit, false)
		if !ok {
			s, ok = c.ifSteps(t)
		}
		if ok {
			c.noteForecast(w.Job.ID, t, &s)
		}
	}
}
