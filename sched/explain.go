package sched

import (
	"cmp"
	"fmt"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// Explanation is all that the planner can say of one waiting job.
type Explanation struct {
	Diagnosis
	Ahead int // jobs before it in order
	// Before are jobs ahead in order that have been given, now or for later, nodes
	// that this one could use: the first of them, by the time at which they start.
	Before []Before
	// Sooner are changes of the request with each of which it would start sooner:
	// of each kind the smallest that does.
	Sooner []Change
}

// Before is one job ahead.
type Before struct {
	Job   job.ID
	Start job.Time // when it is to start
	Nodes int      // how many nodes that the other could use it takes
}

// Change is a change of a request.
type Change struct {
	What  string // for people
	Start job.Time
}

// listed are the takings of a cycle that is made for an explanation, or its forecast.
type listed struct {
	listing  bool // note them
	takings  []taking
	asked    job.ID // of which a forecast is wanted; 0: none
	forecast *Forecast
}

// mostBefore is how many jobs ahead an explanation names.
const mostBefore = 5

// Explain plans all jobs ahead of one and says what holds that one, and what would
// help. It is false if the job does not wait by itself: an explanation of a
// component of a heterogeneous job is that of its leader.
func (v *View) Explain(now job.Time, b Budget, id job.ID) (*Explanation, bool) {
	b.Planned = len(v.Pending) + 1
	c := newCycle(v, now, b)
	order := c.order()
	at := slices.IndexFunc(order, func(e entry) bool { return c.holds(e, id) })
	if at < 0 {
		return nil, false
	}
	c.pinAll(order)
	c.listing = true
	for i := range order[:at] {
		c.look(&order[i])
	}
	c.listing = false
	x := &explainer{cycle: c, waiting: &v.Pending[order[at].at]}
	out := &Explanation{Ahead: jobsOf(order[:at])}
	x.before(out)
	x.changes(out)
	for i := at; i < len(order); i++ { // in all of its partitions
		if c.holds(order[i], id) {
			c.look(&order[i])
		}
	}
	if last := len(c.plan.Diagnoses) - 1; last >= 0 && c.plan.Diagnoses[last].Job == x.waiting.Job.ID {
		out.Diagnosis = c.plan.Diagnoses[last]
		out.Reasons = x.allReasons(&out.Diagnosis)
	} else { // it starts in this cycle
		out.Diagnosis = Diagnosis{Job: x.waiting.Job.ID, Planned: now,
			Reasons: []PendingReason{{job.ReasonNone, "it will start in the next scheduling cycle"}}}
		out.Before, out.Sooner = nil, nil
	}
	return out, true
}

// jobsOf counts the jobs of some entries: one of several partitions has several.
func jobsOf(list []entry) int {
	var seen bitset.Set
	for i := range list {
		if list[i].in != inMagnets {
			seen.Add(int(list[i].at))
		}
	}
	return seen.Len()
}

// holds tells whether an entry is of a job, or of one of its components.
func (c *cycle) holds(e entry, id job.ID) bool {
	if e.in == inMagnets {
		return false
	}
	w := &c.view.Pending[e.at]
	return w.Job.ID == id || slices.ContainsFunc(w.Parts, func(p Part) bool { return p.Job.ID == id })
}

// explainer tries changes of one job's request in a cycle in which all jobs ahead
// have been looked at.
type explainer struct {
	*cycle
	waiting *PendingJob
	base    job.Time // when it can start as it is, never if it cannot
}

// allReasons lists those of a verdict once each, and a deadline that its planned start would miss.
func (x *explainer) allReasons(v *Diagnosis) []PendingReason {
	var whys []PendingReason
	for _, why := range v.Reasons {
		if !slices.Contains(whys, why) {
			whys = append(whys, why)
		}
	}
	j := x.waiting.Job
	inTime := func(name string) bool { return !x.view.late(j, x.view.partition(name), v.Planned) }
	if v.Planned != 0 && !slices.ContainsFunc(j.Request.Partitions, inTime) {
		whys = append(whys, PendingReason{job.ReasonDeadLine, "its planned start is too late for its deadline; it will be canceled unless resources free up sooner"})
	}
	return slices.Concat(whys, x.victimReasons(v), x.reservationsInTheWay(whys), x.slackReason(v))
}

// reservationsInTheWay names those that keep what a job is short of, unless they are private.
func (x *explainer) reservationsInTheWay(whys []PendingReason) (out []PendingReason) {
	r := x.waiting.Job.Request
	if len(x.view.Reservations) == 0 || len(r.Partitions) == 0 || slices.Contains(x.view.Policy.PrivateData, "reservations") {
		return nil
	}
	t := x.trial(r, x.view.partition(r.Partitions[0]))
	if t == nil {
		return nil
	}
	waitsFor := func(reasons ...job.Reason) bool {
		return slices.ContainsFunc(whys, func(w PendingReason) bool { return slices.Contains(reasons, w.Reason) })
	}
	var usable bitset.Set
	for _, i := range t.nodes {
		if n := x.view.Nodes[i].Host.Node; t.need.MaxUsableNodes() > len(r.Placement.Nodes) || slices.Contains(r.Placement.Nodes, n.Name) {
			usable.Add(int(n.ID))
		}
	}
	wanted, _ := partition.ParseLicenses(r.Licenses) // it has a trial, so they can be read
	for _, resv := range x.view.Reservations {
		if _, _, meets := resv.At(x.now).Occurrence(x.now, endOf(x.now, t.limit)); !meets || resv.Name == r.Reservation {
			continue
		}
		say := func(what string) {
			out = append(out, PendingReason{job.ReasonReservation, "reservation " + resv.Name + " holds " + what + " before its time limit would end"})
		}
		if waitsFor(job.ReasonResources, job.ReasonReqNodeNotAvail) && resv.Excludes(t.resv) &&
			slices.ContainsFunc(resv.Nodes, func(id job.NodeID) bool { return usable.Has(int(id)) }) {
			say("resources on nodes that it could use")
		}
		for _, l := range resv.Licenses {
			if waitsFor(job.ReasonLicenses) && slices.ContainsFunc(wanted.List, func(w job.License) bool { return w.Name == l.Name }) {
				say(count(int(l.Count), "licence") + " of " + l.Name)
			}
		}
	}
	return out[:min(len(out), mostBefore)]
}

// trial is that of a request in a partition, nil if rules hold it there.
func (x *explainer) trial(r *job.Request, part int) *trial {
	j := *x.waiting.Job
	j.Request = r
	w := PendingJob{Job: &j, Class: NewClass(r)}
	if part < 0 || len(x.rules(&w, part)) > 0 {
		return nil
	}
	resv, not := x.reservation(&j, part)
	if len(not) > 0 {
		return nil
	}
	return x.trialOf(w.Class, part, resv)
}

// earliest is when a request could start in any of its partitions, never if it cannot.
func (x *explainer) earliest(r *job.Request) job.Time {
	start := never
	for _, name := range r.Partitions {
		if t := x.trial(r, x.view.partition(name)); t != nil {
			if s, ok := x.soonest(t); ok {
				start = min(start, s.start)
			}
		}
	}
	return start
}

// before names the jobs ahead that take nodes which the job could use.
func (x *explainer) before(out *Explanation) {
	r := x.waiting.Job.Request
	if len(r.Partitions) == 0 {
		return
	}
	t := x.trial(r, x.view.partition(r.Partitions[0]))
	if t == nil {
		return
	}
	for _, g := range x.takings {
		b := Before{Job: g.job, Start: g.spot.start}
		for i := range g.spot.placed {
			if at := g.spot.placed[i].Candidate; t.bits[at/64]&(1<<(at%64)) != 0 {
				b.Nodes++
			}
		}
		if b.Nodes > 0 {
			out.Before = append(out.Before, b)
		}
	}
	slices.SortFunc(out.Before, func(a, b Before) int {
		return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.Job, b.Job))
	})
	out.Before = out.Before[:min(mostBefore, len(out.Before))]
}

// changes tries fewer nodes, a shorter limit, less memory, fewer GPUs and other partitions.
func (x *explainer) changes(out *Explanation) {
	r := x.waiting.Job.Request
	if len(x.waiting.Parts) > 0 || len(r.Partitions) == 0 {
		return
	}
	part := x.view.partition(r.Partitions[0])
	if part < 0 || x.waiting.Class.Bad != "" {
		return
	}
	t := x.trialOf(x.waiting.Class, part, nil) // for what it asks: a limit of the partition may hold it
	x.base = x.earliest(r)
	if x.base == x.now {
		return
	}
	add := func(start job.Time, format string, args ...any) {
		if start < x.base {
			out.Sooner = append(out.Sooner, Change{What: fmt.Sprintf(format, args...), Start: start})
		}
	}
	if n, start := x.most(t.need.MinNodes-1, func(q *job.Request, n int) { setNodes(q, n) }); n > 0 {
		add(start, "%s instead of %d (--nodes)", count(n, "node"), t.need.MinNodes)
	}
	if n, start := x.most(int(min(t.limit, 1<<20))-1, func(q *job.Request, n int) { q.Timing.Limit = job.Minutes(n) }); n > 0 {
		add(start, "a time limit of %s (--time)", count(n, "minute"))
	}
	x.lessMemory(t, add)
	x.fewerGPUs(add)
	for p := range x.view.Partitions {
		name := x.view.Partitions[p].Name
		if slices.Contains(r.Partitions, name) {
			continue
		}
		q := *r
		q.Partitions = []string{name}
		add(x.earliest(&q), "partition %s (--partition)", name)
	}
}

// lessMemory tries to name memory, or less of it.
func (x *explainer) lessMemory(t *trial, add func(job.Time, string, ...any)) {
	if !t.need.TrackMemory || len(t.kinds) == 0 {
		return
	}
	free := t.kinds[0].host.Total()
	if !t.need.ComputeShare(t.kinds[0].host, &free, leastTasks(t.need), nil, &t.cost) {
		return
	}
	perNode := t.cost.MemoryMB
	set := func(q *job.Request, n int) { q.Memory = job.Memory{Per: job.MemoryPerNode, MB: uint64(n)} }
	if n, start := x.most(int(perNode)-1, set); n > 0 {
		add(start, "%d MB of memory per node instead of %d (--mem)", n, perNode)
	}
}

// fewerGPUs tries a lower count for a job that has one only, by node or by job.
func (x *explainer) fewerGPUs(add func(job.Time, string, ...any)) {
	g := &x.waiting.Job.Request.GRES
	all := slices.Concat(g.PerNode, g.PerJob)
	if len(all) != 1 || all[0].Name != "gpu" || len(g.PerTask)+len(g.PerSocket) > 0 {
		return
	}
	set := func(q *job.Request, n int) {
		list := &q.GRES.PerNode
		if len(*list) == 0 {
			list = &q.GRES.PerJob
		}
		*list = gres.Spec{{Name: "gpu", Type: all[0].Type, Count: uint64(n)}}
	}
	if n, start := x.most(int(min(all[0].Count, 1<<20))-1, set); n > 0 {
		add(start, "%s instead of %d (--gres, --gpus)", count(n, "GPU"), all[0].Count)
	}
}

// most is the largest number up to high with which a request starts sooner, by
// halving: 0 if there is none.
func (x *explainer) most(high int, set func(*job.Request, int)) (int, job.Time) {
	best, start := 0, never
	for low := 1; low <= high; {
		mid := low + (high-low)/2
		q := *x.waiting.Job.Request
		set(&q, mid)
		if at := x.earliest(&q); at < x.base {
			best, start, low = mid, at, mid+1
		} else {
			high = mid - 1
		}
	}
	return best, start
}

// setNodes asks for so many nodes, and for no more tasks than they have now.
func setNodes(q *job.Request, n int) {
	s := &q.Size
	if s.Tasks > 0 && s.MinNodes > 0 {
		s.Tasks = max(uint32(n), s.Tasks*uint32(n)/s.MinNodes)
	}
	s.MinNodes, s.MaxNodes, s.NodeCounts = uint32(n), uint32(n), nil
}
