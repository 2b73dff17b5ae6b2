package gantt

import (
	"cmp"
	"context"
	"slices"
	"time"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api/convert"
	"muster/api/pages"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/job"
	"muster/state"
)

const (
	// A chart reads at most maxPastRecords job records, with a total of maxPastShares nodes, and for at most
	// pastTimeout.
	maxPastRecords = 50_000
	maxPastShares  = 1_000_000
	pastTimeout    = 5 * time.Second

	maxLatestFailed = 50
	maxEvents       = 200
	maxDetailBytes  = 200
)

// finishedAttempt holds what a chart needs of a job record, which is much larger.
type finishedAttempt struct {
	ownedJob
	uses []nodeUse
}

// readPast reads the history of the chart's range. It returns the attempts that have finished, the last to end
// first. If the ledger fails, the chart shows the error in their place.
func (c *Chart) readPast(ctx context.Context, ledger service.Ledger, snap *state.Snapshot) []booking {
	from, to := c.from, min(c.to, c.now+1)
	if from >= to {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pastTimeout)
	defer cancel()
	var finished []booking
	add := func(j *job.Job) {
		if b, ok := newFinishedBooking(snap, c.axis, j); ok && b.start < to && b.end > from {
			finished = append(finished, b)
		}
	}
	// These jobs have no record yet, because their nodes are still cleaning up.
	for j := range allocatedJobs(snap, c.axis) {
		if j.State.HasEnded() {
			add(j)
		}
	}
	var records, shares int
	err := ledger.Scan(ctx, snap, accounting.Scan{From: from, To: to}, func(j *job.Job) bool {
		records++
		if j.Alloc != nil {
			shares += len(j.Alloc.Nodes)
		}
		if records > maxPastRecords || shares > maxPastShares {
			c.frame.Past.ReadThrough = convert.Time(max(from, j.Times.PeriodSubmit()))
			return false
		}
		add(j)
		return true
	})
	if err == nil {
		err = c.readEvents(ctx, ledger, snap, from, to)
	}
	if err != nil {
		c.frame.Past.Error = err.Error()
	}
	slices.SortStableFunc(finished, func(x, y booking) int { return cmp.Compare(y.end, x.end) })
	return finished
}

// newFinishedBooking returns the booking of an attempt that has ended, or false if it had none of the selected
// nodes.
func newFinishedBooking(snap *state.Snapshot, a *axis, j *job.Job) (booking, bool) {
	if j.Alloc == nil || j.Times.Start == 0 {
		return booking{}, false
	}
	var uses []nodeUse
	isSelected := false
	for i := range j.Alloc.Nodes {
		s := &j.Alloc.Nodes[i]
		use := nodeUse{cpus: uint64(s.CPUs), gpus: s.GPUs(), isExclusive: s.WholeNode}
		if n := snap.NodeByName(s.Name); n != nil { // imported records have no node IDs
			use.node = n.ID
			isSelected = isSelected || a.nodes[n.ID] != nil
		}
		uses = append(uses, use)
	}
	if !isSelected {
		return booking{}, false
	}
	f := &finishedAttempt{ownedJob: ownedJob{owner: ownerOf(j), job: identify(j, j.Array.Task)}, uses: uses}
	p := j.Period(0)
	f.job.Outcome = p.Status.String()
	f.job.Failed = p.HasFailed()
	return booking{finished: f, start: p.Start, end: max(j.Times.End, p.Start+1)}, true
}

// nodeEvent is a PlanEvent of nodes, without its spans.
type nodeEvent struct {
	pages.PlanEvent
	nodes []job.NodeID
}

// readEvents reads when the selected nodes were out of service or reserved.
func (c *Chart) readEvents(ctx context.Context, ledger service.Ledger, snap *state.Snapshot, from, to job.Time) error {
	usage, err := ledger.UsageRollup(ctx, from, to, rollup.LiveNodes)
	if err != nil {
		return err
	}
	for _, e := range slices.Concat(usage.Events, usage.Outages) {
		event := pages.PlanEvent{Kind: eventKind(&e), Detail: english.Truncate(e.Reason, maxDetailBytes), Start: convert.Time(e.From), End: convert.Time(e.To)}
		if event.Kind == "" || e.From >= to || e.To <= from {
			continue
		}
		names := []string{e.Name}
		if e.Kind == accounting.Reserved {
			if e.To >= c.now {
				continue // it is among the chart's reservations
			}
			event.Name = e.Name
			names = e.Nodes
		}
		if nodes := c.axis.selected(snap, names); len(nodes) > 0 {
			event.Nodes = hostlist.Compress(names)
			c.events = append(c.events, nodeEvent{event, nodes})
		}
	}
	return nil
}

// eventKind returns the kind of PlanEvent that shows e, or "" if none does.
func eventKind(e *accounting.Event) string {
	switch {
	case e.Kind == accounting.NodeDown:
		return "down"
	case e.Kind == accounting.NodeDrained:
		return "drain"
	case e.Kind == accounting.NodeUnresponsive:
		return "not_responding"
	case e.Kind == accounting.Reserved && e.Maint:
		return "maintenance"
	case e.Kind == accounting.Reserved:
		return "reservation"
	}
	return ""
}

// selected returns those of the named nodes that are on the axis.
func (a *axis) selected(snap *state.Snapshot, names []string) []job.NodeID {
	var ids []job.NodeID
	for _, name := range names {
		if n := snap.NodeByName(name); n != nil && a.nodes[n.ID] != nil {
			ids = append(ids, n.ID)
		}
	}
	return ids
}

// rowSpans returns the whole rows of the given nodes.
func (a *axis) rowSpans(nodes []job.NodeID) []pages.PlanSpan {
	isUsed := make([]bool, len(a.rows))
	for _, id := range nodes {
		isUsed[a.nodes[id].row] = true
	}
	spans := []pages.PlanSpan{}
	for row := range isUsed {
		if isUsed[row] {
			spans = appendSpan(spans, float64(row), float64(row+1))
		}
	}
	return spans
}

// listEvents returns the latest events that a caller may see, and the number of the others.
func (c *Chart) listEvents(snap *state.Snapshot, viewer *Viewer) (listed []pages.PlanEvent, omitted int) {
	var events []nodeEvent
	for _, e := range c.events {
		isHidden := viewer.HidesNodeHistory || e.Name != "" && viewer.HidesReservation(e.Name)
		if !isHidden {
			events = append(events, e)
		}
	}
	for _, i := range viewer.Incidents {
		end := i.LostUntil(c.now)
		if i.FaultAt >= c.to || end < c.from {
			continue
		}
		names := slices.DeleteFunc(append([]string{i.Node}, i.OtherNodes...), func(name string) bool { return name == "" })
		nodes := c.axis.selected(snap, names)
		if len(nodes) == 0 && !c.hasAllNodes {
			continue
		}
		events = append(events, nodeEvent{pages.PlanEvent{
			Kind: "incident", Name: convert.IncidentJobName(i), Incident: convert.IncidentID(i), Nodes: hostlist.Compress(names),
			Detail: english.Truncate(cmp.Or(i.Evidence, i.Cause.String()), maxDetailBytes), Start: convert.Time(i.FaultAt), End: convert.Time(end),
		}, nodes})
	}
	slices.SortStableFunc(events, func(x, y nodeEvent) int { return y.Start.Compare(x.Start.Time) })
	listed = []pages.PlanEvent{}
	for _, e := range events[:min(len(events), maxEvents)] {
		e.Spans = c.axis.rowSpans(e.nodes)
		listed = append(listed, e.PlanEvent)
	}
	return listed, len(events) - len(listed)
}
