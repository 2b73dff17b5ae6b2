package check

import (
	"slices"
	"strconv"
	"time"
)

func (r Resources) plus(other Resources) Resources {
	return Resources{r.CPUs + other.CPUs, r.MemoryMB + other.MemoryMB, r.GPUs + other.GPUs, r.Shards + other.Shards}
}

func (r Resources) times(n int) Resources {
	return Resources{n * r.CPUs, n * r.MemoryMB, n * r.GPUs, n * r.Shards}
}

// scattered returns what a load takes if each of its shards is on another GPU.
func (r Resources) scattered() Resources {
	r.GPUs, r.Shards = r.GPUs+r.Shards, 0
	return r
}

// holds reports whether a node is large enough for a load whose shards are packed tightly.
func (n *Node) holds(load Resources) bool {
	return load.CPUs <= n.CPUs && load.MemoryMB <= n.MemoryMB && load.GPUs <= n.GPUs && load.Shards*n.GPUs <= (n.GPUs-load.GPUs)*n.Shards
}

// hasGPUs reports whether a list names different GPUs of a node, which may be nil.
func (n *Node) hasGPUs(indexes []string) bool {
	found := 0
	for i := 0; n != nil && i < n.GPUs; i++ {
		if slices.Contains(indexes, strconv.Itoa(i)) {
			found++
		}
	}
	return found == len(indexes)
}

// allows reports whether a component may use a node, which may be nil.
func (q *Component) allows(n *Node) bool {
	return n != nil && (q.GPUType == "" || q.GPUType == n.GPUType) && (q.On == nil && !n.Reserved || slices.Contains(q.On, n.Name))
}

// typeOn returns the type of the whole GPUs that a component gets on a node, or "". It must be the same on all its nodes.
func (q *Component) typeOn(n *Node) string {
	if n == nil || q.PerNode.GPUs == 0 {
		return ""
	}
	return n.GPUType
}

// checkAllocation is the part of rule 1 that a record has what its component requests.
func (c *judge) checkAllocation(a *attempt, r Record) {
	request := &a.job.Components[r.Component]
	isForbidden := func(node string) bool {
		n := c.run.node(node)
		return !request.allows(n) || request.typeOn(n) != request.typeOn(c.run.node(r.Nodes[0]))
	}
	size := len(r.Nodes)
	if size < request.Nodes || size > max(request.Nodes, request.MaxNodes) || size != len(distinct(r.Nodes)) || slices.ContainsFunc(r.Nodes, isForbidden) {
		c.reportAttempt(WrongResources, a, r.Start, "job %s has the nodes %v for the request %+v", r.ID, r.Nodes, *request)
	}
	mayLackSpares := c.happens(Span{a.attempts[0].From, r.Start.Add(rounding)}, func(e *Event) bool { return e.Effect != Harmless || e.Suspect })
	if r.Spares < 0 || r.Spares > request.Spares || r.Spares < request.Spares && !mayLackSpares {
		c.reportAttempt(WrongResources, a, r.Start, "job %s has %d spares, want %d", r.ID, r.Spares, request.Spares)
	}
	if want := request.PerNode.times(size + r.Spares); r.Allocated != want {
		c.reportAttempt(WrongCharge, a, r.Start, "job %s is charged for %+v, want %+v", r.ID, r.Allocated, want)
	}
}

// checkLaunches is the part of rule 1 that a program runs once on each node of its records, with what it requests.
func (c *judge) checkLaunches(a *attempt) {
	for _, l := range a.launches {
		nodes := make([][]string, len(a.records))
		for _, p := range l.processes {
			nodes[p.Component] = append(nodes[p.Component], p.Node)
			c.checkProcess(a, p)
		}
		endedEarly := !(a.state() == "COMPLETED" && l == last(a.launches)) && c.undelayed(a, l.From, l.To) <= launchTime
		for component, ran := range nodes {
			matches := func(r Record) bool {
				want := r.Nodes
				if a.job.ScriptOnly {
					want = want[:min(1, len(want))]
				}
				isSubset := len(distinct(ran)) == len(ran) && len(distinct(slices.Concat(ran, want))) == len(want)
				return r.span().contains(earlier(later(l.From, a.From), last(a.records[component]).End)) && isSubset && (len(ran) == len(want) || endedEarly)
			}
			if !slices.ContainsFunc(a.records[component], matches) {
				c.reportAttempt(WrongRecord, a, l.From, "component %d ran on %v, which are not the nodes of its record", component, ran)
			}
		}
	}
}

func (c *judge) checkProcess(a *attempt, p Process) {
	want := a.job.Components[p.Component].PerNode
	if p.CPUs != want.CPUs || p.Shards != want.Shards || len(p.GPUs) != want.GPUs || !c.run.node(p.Node).hasGPUs(p.GPUs) {
		c.reportAttempt(WrongResources, a, p.First, "it has %d CPUs, %d shards and the GPUs %v on %s, want %+v", p.CPUs, p.Shards, p.GPUs, p.Node, want)
	}
	if slices.Contains(p.Notes, Misplaced) {
		c.reportAttempt(WrongEnvironment, a, p.First, "it lacks on %s what its options ask for", p.Node)
	}
	// Only a stall or an expired lease stops a running program. The absence of a controller or daemon must not.
	stalls := c.during(func(e *Event) bool { return e.Delays && (e.Suspect || e.freezes(a.job)) && e.concerns(a.nodes()...) })
	for _, pause := range p.Pauses {
		if length := pause.without(stalls); length > beatTime {
			c.reportAttempt(NeedlessPause, a, pause.From, "it stood still on %s for %v", p.Node, length)
		}
	}
}

// loadAt returns what the records hold of each node in a second, and how many spares they hold somewhere.
func (c *judge) loadAt(t time.Time, counts func(*attempt, Record) bool) (load map[string]Resources, spares int) {
	load = map[string]Resources{}
	for _, a := range c.attempts {
		if !a.contains(t) {
			continue
		}
		for _, r := range a.allRecords() {
			if r.holdsAt(t) && counts(a, r) {
				for _, node := range r.Nodes {
					load[node] = load[node].plus(a.job.Components[r.Component].PerNode)
				}
				spares += r.Spares
			}
		}
	}
	return load, spares
}

// isReshaping reports whether a job is recovering or shrinking in place, or staging out after a fault. It may have
// released a node for which it is still charged.
func (a *attempt) isReshaping(r Record, t time.Time) bool {
	isRunning := slices.ContainsFunc(a.launches, func(l *launch) bool { return l.contains(t.Add(rounding)) })
	return (a.job.InPlace || r.State == "NODE_FAIL") && !isRunning && r.State != a.job.State
}

// checkCapacity is the part of rule 3 that no node is given away twice.
func (c *judge) checkCapacity() {
	for _, a := range c.attempts {
		for _, r := range a.allRecords() {
			load, _ := c.loadAt(r.Start, func(other *attempt, held Record) bool { return other == a || !other.isReshaping(held, r.Start) })
			for _, name := range r.Nodes {
				if n := c.run.node(name); n != nil && !n.holds(load[name]) {
					c.reportAttempt(Oversubscribed, a, r.Start, "with it, the jobs on %s hold %+v", name, load[name])
				}
			}
			c.checkSpares(r.Start, load)
		}
	}
}

// checkSpares requires that the load of a second leaves room for the spares of each job, which records do not name.
func (c *judge) checkSpares(t time.Time, load map[string]Resources) {
	for _, a := range c.attempts {
		request := &a.job.Components[0]
		for _, r := range a.records[0] {
			if r.Spares == 0 || !r.holdsAt(t) || a.isReshaping(r, t) {
				continue
			}
			possible := 0
			for _, n := range c.run.Nodes {
				if request.allows(&n) && !slices.Contains(r.Nodes, n.Name) && n.holds(load[n.Name].plus(request.PerNode)) {
					possible++
				}
			}
			if possible < r.Spares {
				c.reportAttempt(Oversubscribed, a, t, "it is charged for %d spares, but other jobs leave room for %d", r.Spares, possible)
			}
		}
	}
}

// checkPlacement is the part of rule 3 that no job gets a node that an incident has already called drained or silent.
func (c *judge) checkPlacement(a *attempt) {
	if a.job.InPlace && a.number > 0 { // it may have had the node before
		return
	}
	for _, i := range c.run.Incidents {
		if a.From.Sub(i.At) <= clockLag || !slices.Contains(a.firstNodes(), i.Node) {
			continue
		}
		if c.happens(around(i.At, 0, clockLag), func(e *Event) bool {
			isOut := e.Effect == Warns && i.Cause == "drain" || e.Silences && i.Cause == "not_responding" && len(a.launches) == 0
			// The driver notes the end of a disturbance only when its command has returned.
			return isOut && e.Node == i.Node && e.Undone.Sub(a.From) >= rounding+beatTime
		}) {
			c.reportAttempt(BrokenDevice, a, a.From, "it was placed on %s after the incident %+v", i.Node, i)
			return
		}
	}
}

// checkDevices is the part of rule 3 that a GPU has one process at a time, and that broken hardware is not used.
func (c *judge) checkDevices() {
	for i, p := range c.run.Proof {
		for _, other := range c.run.Proof[:i] {
			if other.Node == p.Node && intersects(other.GPUs, p.GPUs) && p.First.Before(other.Last) && other.First.Before(p.Last) {
				c.report(Overlap, p.Job, p.First, "it shared a GPU of %s with job %s", p.Node, other.Job)
			}
		}
	}
	for _, e := range c.run.Events {
		if !e.Reported.IsZero() {
			for _, a := range c.attempts {
				c.checkBrokenHardware(a, &e)
			}
		}
	}
}

func (c *judge) checkBrokenHardware(a *attempt, e *Event) {
	placedLater := later(a.From, a.job.Submitted).After(e.Reported)
	if placedLater && e.GPUs == nil && a.From.Add(rounding).Before(e.Repaired) && slices.Contains(a.nodesDuring(around(a.From, 0, 0)), e.Node) {
		c.reportAttempt(BrokenDevice, a, a.From, "it was placed on %s", e.Node)
		return
	}
	for _, l := range a.launches {
		for _, p := range l.processes {
			switch {
			case p.Node != e.Node || e.GPUs != nil && !intersects(p.GPUs, e.GPUs) || p.First.After(e.Repaired):
			case placedLater || p.First.Sub(e.Reported) > launchTime:
				c.reportAttempt(BrokenDevice, a, p.First, "it started on %s", e.Node)
			case e.GPUs != nil && p.Last.Sub(e.Reported) > killTime:
				c.reportAttempt(BrokenDevice, a, e.Reported, "it kept running on %s", e.Node)
			}
		}
	}
}
