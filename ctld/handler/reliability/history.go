package reliability

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/health"
	"muster/job"
)

// notResponding takes the place of a check's name for a node that has stopped responding.
const notResponding health.Check = "not-responding"

// ongoing is the end of a fault that has not ended.
const ongoing job.Time = math.MaxInt64

// killDelay is how long after a fault has cleared the end of a job is still attributed to it. A job
// ends only once its processes have exited.
const killDelay = time.Minute

// interval is the time [from, to).
type interval struct{ from, to job.Time }

func (i interval) isEmpty() bool { return i.from >= i.to }

func (i interval) contains(t job.Time) bool { return i.from <= t && t < i.to }

// merge returns the union of the intervals as a sorted list of disjoint intervals.
func merge(intervals []interval) []interval {
	sorted := slices.SortedFunc(slices.Values(intervals), func(a, b interval) int { return cmp.Compare(a.from, b.from) })
	var out []interval
	for _, next := range sorted {
		if last := len(out) - 1; last >= 0 && next.from <= out[last].to {
			out[last].to = max(out[last].to, next.to)
		} else {
			out = append(out, next)
		}
	}
	return out
}

// covered returns how much of i the intervals cover.
func (i interval) covered(intervals []interval) job.Time {
	var total job.Time
	for _, part := range merge(intervals) {
		total += max(0, min(part.to, i.to)-max(part.from, i.from))
	}
	return total
}

type fault struct {
	interval
	check  health.Check
	device string
}

// degradation is a time in which a node was in service without some of its devices.
type degradation struct {
	interval
	share float64 // of the devices that were blocked, from 0 to 1
}

// blockedShare returns the largest share of any GRES, such as gpu, that was blocked during an event.
func blockedShare(e *accounting.Event) float64 {
	var share float64
	for _, blocked := range e.Blocked {
		isTyped := strings.Contains(blocked.Name, ":")
		if total, _ := e.TRES.Get(blocked.Name); total > 0 && !isTyped {
			share = max(share, float64(blocked.Count)/float64(total))
		}
	}
	return share
}

// nodeHistory holds the records of one node.
type nodeHistory struct {
	observed []interval
	down     []interval
	degraded []degradation
	faults   []fault
	jobEnds  []job.Time // when attempts ended because of the node
}

// history holds the records that are relevant to a period.
type history struct {
	period      interval
	nodes       map[string]*nodeHistory
	leaderless  []fault
	firstRecord job.Time // start of the earliest record of a node
	interrupted uint64   // also counts the attempts that name no failed node
}

func newHistory(period interval) *history {
	return &history{period: period, nodes: map[string]*nodeHistory{}, firstRecord: period.to}
}

func (h *history) node(name string) *nodeHistory {
	if h.nodes[name] == nil {
		h.nodes[name] = &nodeHistory{}
	}
	return h.nodes[name]
}

// addEvent adds an accounting event. A node's event that reaches now has not ended.
func (h *history) addEvent(e *accounting.Event, now job.Time) {
	span := interval{e.From, e.To}
	switch e.Kind {
	case accounting.Reserved, accounting.NodePoweredDown:
		return
	case accounting.ControllersDown:
		h.leaderless = append(h.leaderless, fault{interval: span})
		return
	}
	if e.To >= now {
		span.to = ongoing
	}
	n := h.node(e.Name)
	n.observed = append(n.observed, span)
	h.firstRecord = min(h.firstRecord, span.from)
	if e.Kind != accounting.NodeInService {
		n.down = append(n.down, span)
	}
	if share := blockedShare(e); share > 0 {
		n.degraded = append(n.degraded, degradation{span, share})
	}
	if e.Kind == accounting.NodeUnresponsive {
		n.faults = append(n.faults, fault{interval: span, check: notResponding})
	}
}

// addCondition adds a condition that ended at the given time, unless it is harmless or the fault of
// a job's program.
func (h *history) addCondition(node string, c *health.Condition, end job.Time) {
	f := &c.Finding
	isFault := f.Severity >= health.SeverityDegraded || c.Action > health.ActionRecord
	if isFault && c.First < h.period.to {
		n := h.node(node)
		n.faults = append(n.faults, fault{interval: interval{c.First, end}, check: f.Check, device: f.Device})
	}
}

// addJob counts an attempt if a node's failure ended it during the period.
func (h *history) addJob(j *job.Job) {
	neverRan := j.Alloc != nil && j.Alloc.AwaitsPower
	if j.State != job.NodeFail || neverRan || !h.period.contains(j.Times.End) {
		return
	}
	h.interrupted++
	if name := j.Attempt.Result.FailedNode; name != "" {
		n := h.node(name)
		n.jobEnds = append(n.jobEnds, j.Times.End)
	}
}

// summarize computes the figures.
func (h *history) summarize() *api.ReliabilityReply {
	reply := &api.ReliabilityReply{}
	checks := map[health.Check]*api.Reliability{}
	for name, n := range h.nodes {
		row := api.Reliability{Name: name, Interrupted: uint64(len(n.jobEnds))}
		h.countNode(&row, n)
		h.countNode(&reply.AllNodes, n)
		if isNoteworthy(&row) || row.Down > 0 {
			reply.Nodes = append(reply.Nodes, row)
		}
		h.countChecks(checks, n)
	}
	reply.AllNodes.Interrupted = h.interrupted
	for row := range maps.Values(checks) {
		row.Observed = reply.AllNodes.Observed
		row.Down = reply.AllNodes.Down
		if isNoteworthy(row) {
			reply.Checks = append(reply.Checks, *row)
		}
	}
	slices.SortFunc(reply.Nodes, compareRows)
	slices.SortFunc(reply.Checks, compareRows)

	h.countFaults(&reply.Controllers, h.leaderless)
	reply.Controllers.Down = reply.Controllers.Faulty
	reply.Controllers.Observed = max(reply.Controllers.Down, h.period.covered([]interval{{h.firstRecord, ongoing}}))
	return reply
}

func isNoteworthy(row *api.Reliability) bool {
	return row.Faults+row.Open+row.Recovered+row.Interrupted > 0
}

func compareRows(a, b api.Reliability) int {
	return cmp.Or(cmp.Compare(b.Faults, a.Faults), cmp.Compare(b.Faulty, a.Faulty), cmp.Compare(a.Name, b.Name))
}

// countNode adds a node's faults and availability to row.
func (h *history) countNode(row *api.Reliability, n *nodeHistory) {
	row.Observed += h.period.covered(n.observed)
	row.Down += h.period.covered(n.down)
	for _, d := range n.degraded {
		if part := (interval{max(d.from, h.period.from), min(d.to, h.period.to)}); !part.isEmpty() {
			row.Down += job.Time(d.share * float64(part.to-part.from-part.covered(n.down)))
		}
	}
	h.countFaults(row, n.faults)
}

// countChecks adds a node's faults and interrupted jobs to the rows of their checks.
func (h *history) countChecks(rows map[health.Check]*api.Reliability, n *nodeHistory) {
	byCheck := map[health.Check][]fault{}
	for _, f := range n.faults {
		byCheck[f.check] = append(byCheck[f.check], f)
	}
	for check, faults := range byCheck {
		if rows[check] == nil {
			rows[check] = &api.Reliability{Name: string(check)}
		}
		h.countFaults(rows[check], faults)
	}
	for _, end := range n.jobEnds {
		if f := n.faultAt(end); f != nil {
			rows[f.check].Interrupted++
		}
	}
}

// faultAt returns the most recent fault that can have ended a job at time t, or nil.
func (n *nodeHistory) faultAt(t job.Time) *fault {
	var latest *fault
	for i := range n.faults {
		f := &n.faults[i]
		if f.from <= t && t.Add(-killDelay) <= f.to && (latest == nil || f.from > latest.from) {
			latest = f
		}
	}
	return latest
}

// countFaults adds the faults of one node to row. Several checks may report one failure of a device,
// so its overlapping faults count once.
func (h *history) countFaults(row *api.Reliability, faults []fault) {
	type source struct {
		device string
		check  health.Check // set only for a fault of the whole node
	}
	bySource := map[source][]interval{}
	var all []interval
	for _, f := range faults {
		key := source{device: f.device}
		if f.device == "" {
			key.check = f.check
		}
		bySource[key] = append(bySource[key], f.interval)
		all = append(all, f.interval)
	}
	row.Faulty += h.period.covered(all)
	for _, intervals := range bySource {
		for _, f := range merge(intervals) {
			if h.period.contains(f.from) {
				row.Faults++
			}
			switch {
			case h.period.contains(f.to):
				row.Recovered++
				row.Recovery += f.to - f.from
			case f.from < h.period.to && f.to >= h.period.to:
				row.Open++
			}
		}
	}
}
