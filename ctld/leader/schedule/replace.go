package schedule

import (
	"context"
	"maps"
	"slices"

	"muster/ctld/leader/reservation"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// replaceAllocatedNodes replaces the nodes of REPLACE reservations on which the committed commands
// in list have started jobs. The periodic check would miss a job that ends between two of its runs.
func (s *Scheduler) replaceAllocatedNodes(ctx context.Context, list []state.Command) {
	allocated := nodesByReservation(list)
	for _, name := range slices.Sorted(maps.Keys(allocated)) {
		snap := s.Core.Snapshot() // includes the previous replacement, so that no node is taken twice
		r := snap.Reservation(name)
		if r == nil || !r.HasFlag(partition.FlagReplace) {
			continue
		}
		s.replaceReservedNodes(ctx, snap, r, allocated[name]...)
	}
}

// repairReservations replaces the failed nodes of the reservations in which jobs are recovering, and returns
// the resulting snapshot. The periodic check may come after the deadline of a recovery.
func (s *Scheduler) repairReservations(ctx context.Context, snap *state.Snapshot) *state.Snapshot {
	for j := range snap.RecoveringJobs() {
		if r := snap.Reservation(j.Alloc.Reservation); r != nil {
			s.replaceReservedNodes(ctx, snap, r)
			snap = s.Core.Snapshot()
		}
	}
	return snap
}

func (s *Scheduler) replaceReservedNodes(ctx context.Context, snap *state.Snapshot, r *partition.Reservation, justAllocated ...job.NodeID) {
	next, changed := reservation.ReplaceNodes(snap, s.Core.Now(), r, justAllocated...)
	if changed && s.Propose(ctx, "reservation update", &state.SetReservation{Value: *next}) {
		s.Log.Info("replaced nodes of reservation", "reservation", r.Name, "nodes", next.NodeList, "before", r.NodeList)
	}
}

// nodesByReservation returns the nodes that the starts in list allocate in each reservation.
func nodesByReservation(list []state.Command) map[string][]job.NodeID {
	nodes := map[string][]job.NodeID{}
	add := func(a *job.Allocation) {
		if a.Reservation == "" {
			return
		}
		for i := range a.Nodes {
			nodes[a.Reservation] = append(nodes[a.Reservation], a.Nodes[i].Node)
		}
	}
	for _, cmd := range list {
		switch cmd := cmd.(type) {
		case *state.Start:
			add(&cmd.Alloc)
		case *state.StartHet:
			for i := range cmd.Components {
				add(&cmd.Components[i].Alloc)
			}
		}
	}
	return nodes
}
