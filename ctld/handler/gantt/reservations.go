package gantt

import (
	"slices"

	"muster/api/convert"
	"muster/api/pages"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/state"
)

const (
	maxReservations = 100
	// maxOccurrences covers an hourly reservation over a week.
	maxOccurrences = 170
	// minReservedShare keeps a reservation of a few nodes visible in a large group.
	minReservedShare = 0.1
)

// listReservations returns the earliest reservations of the selected nodes that have not ended, by start.
func listReservations(snap *state.Snapshot, a *axis, now, to job.Time) []pages.PlanReservation {
	var list []pages.PlanReservation
	for stored := range snap.Reservations() {
		r := stored.At(now)
		periods := listOccurrences(r, now, to)
		spans := reservedSpans(snap, a, r)
		if len(periods) == 0 || len(spans) == 0 {
			continue
		}
		list = append(list, pages.PlanReservation{
			Name: r.Name, Maintenance: r.IsMaintenance(), Recurs: r.Recurs(), Users: r.Users, Accounts: r.Accounts,
			NodeCount: len(r.Nodes), Nodes: reservedNodes(snap, r), Periods: periods, Spans: spans,
		})
	}
	slices.SortStableFunc(list, func(x, y pages.PlanReservation) int { return x.Periods[0].Start.Compare(y.Periods[0].Start.Time) })
	return list[:min(len(list), maxReservations)]
}

func reservedNodes(snap *state.Snapshot, r *partition.Reservation) string {
	var names []string
	for _, id := range r.Nodes {
		if n := snap.Node(id); n != nil {
			names = append(names, n.Name)
		}
	}
	hostlist.Sort(names)
	return hostlist.Compress(names)
}

// listOccurrences returns the current or next occurrence, and the later ones that start before to.
func listOccurrences(r *partition.Reservation, now, to job.Time) []pages.PlanPeriod {
	var periods []pages.PlanPeriod
	start, end, ok := r.Occurrence(now, forever)
	for ok && len(periods) < maxOccurrences {
		periods = append(periods, pages.PlanPeriod{Start: convert.Time(start), End: convert.Time(end)})
		if end == 0 {
			break
		}
		start, end, ok = r.Occurrence(end, to)
	}
	return periods
}

// reservedSpans returns the reservation's share of each row. It is at the bottom, because bars fill a
// row from the top.
func reservedSpans(snap *state.Snapshot, a *axis, r *partition.Reservation) []pages.PlanSpan {
	nodesInRow := make([]float64, len(a.rows))
	for i, id := range r.Nodes {
		n := a.nodes[id]
		switch {
		case n == nil:
		case i < len(r.Cores):
			nodesInRow[n.row] += min(1, float64(r.Cores[i])/float64(max(snap.Node(id).Size().Cores(), 1)))
		default:
			nodesInRow[n.row]++
		}
	}
	var spans []pages.PlanSpan
	for i, nodes := range nodesInRow {
		if nodes > 0 {
			share := max(minReservedShare, nodes/float64(len(a.rows[i].nodes)))
			spans = appendSpan(spans, float64(i+1)-share, float64(i+1))
		}
	}
	return spans
}
