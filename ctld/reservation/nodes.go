package reservation

import (
	"slices"
	"strings"

	"muster/gres"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// markNodes sets the flag that says how nodes were named.
func (u *reservationUpdate) markNodes() {
	v := &u.value
	flags := []string{specNodes}
	switch {
	case u.all && v.Partition != "":
		u.take(u.partitionNodes())
		flags = append(flags, partNodes)
	case u.all:
		flags = append(flags, allNodes)
	}
	v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(f string) bool {
		return f == specNodes || f == allNodes || f == partNodes
	})
	v.Flags = append(v.Flags, flags...)
}

// partitionNodes lists the nodes of the reservation's partition, or of all.
func (u *reservationUpdate) partitionNodes() []string {
	var names []string
	if p := u.snap.Partition(u.value.Partition); p != nil {
		for _, id := range p.Nodes {
			names = append(names, u.snap.Node(id).Name)
		}
		return names
	}
	for n := range u.snap.Nodes() {
		names = append(names, n.Name)
	}
	return names
}

// featured tells whether a node has what the reservation asks for.
func (u *reservationUpdate) featured(n *partition.Node) bool {
	f, err := partition.ParseFeatures(u.value.Features)
	return err == nil && slices.ContainsFunc(f.Any, func(e partition.Expr) bool { return e.Matches(n.FeaturesOf()) })
}

// InUse tells whether a job runs in a reservation.
func InUse(snap *state.Snapshot, name string) bool {
	for j := range snap.Holding() {
		if j.Alloc != nil && (j.Alloc.Reservation == name || j.Request.Reservation == name) {
			return true
		}
	}
	return false
}

// Wanted tells whether a job runs in a reservation or waits for it.
func Wanted(snap *state.Snapshot, name string) bool {
	if InUse(snap, name) {
		return true
	}
	for j := range snap.Waiting() {
		if j.Request.Reservation != "" && slices.Contains(strings.Split(j.Request.Reservation, ","), name) {
			return true
		}
	}
	return false
}

// Replenished is a reservation as it is to be: nodes that
// are lost, and with REPLACE those that have jobs, are replaced by idle ones, as many
// as there are. false: it is to stay as it is. Nodes that were named stay. Only a lost one is replaced by
// one that a waiting job was promised: else the reservation's jobs could keep a large one waiting.
func Replenished(snap *state.Snapshot, now job.Time, r *partition.Reservation) (*partition.Reservation, bool) {
	if keepsNodes(r) {
		return nil, false
	}
	u := &reservationUpdate{snap: snap, now: now, value: *r}
	busy := func(id job.NodeID) bool {
		for range snap.OnNode(id) {
			return true
		}
		return false
	}
	var kept, lost, used []string
	// by node, if it has no whole ones
	cores := map[string]uint32{}
	devices := map[string]gres.Spec{}
	for i, id := range r.Nodes {
		n := snap.Node(id)
		if n != nil && i < len(r.Cores) {
			cores[n.Name] = r.Cores[i]
			devices[n.Name] = r.GresOf(id)
		}
		switch {
		case n == nil:
		case !n.Available():
			lost = append(lost, n.Name)
		case r.Has(partition.Replace) && busy(id):
			used = append(used, n.Name)
		default:
			kept = append(kept, n.Name)
		}
	}
	if len(lost)+len(used) == 0 {
		return nil, false
	}
	free, promised := byPromise(snap, r, u.partitionNodes())
	fresh := 0
	down := len(lost)
	lost = append(lost, used...)
	for i, name := range append(free, promised...) {
		if i >= len(free) && fresh >= down {
			break
		}
		n := snap.NodeNamed(name)
		if fresh < len(lost) && !slices.Contains(r.Nodes, n.ID) && n.Available() && !busy(n.ID) && !u.overlaps(n.ID) &&
			u.standsIn(n, snap.NodeNamed(lost[fresh])) && (len(r.Cores) == 0 || u.hasRoom(n, cores[lost[fresh]], devices[lost[fresh]])) {
			kept = append(kept, name)
			cores[name] = cores[lost[fresh]]
			devices[name] = devices[lost[fresh]]
			fresh++
		}
	}
	if fresh == 0 {
		return nil, false
	}
	u.take(append(kept, lost[fresh:]...))
	if len(r.Cores) > 0 {
		u.value.Cores = nil
		u.value.Gres = nil
		for _, id := range u.value.Nodes {
			name := snap.Node(id).Name
			u.value.Cores = append(u.value.Cores, cores[name])
			for _, it := range devices[name] {
				u.value.Gres = append(u.value.Gres, partition.ReservedGres{Node: id, Item: it})
			}
		}
	}
	return &u.value, true
}

// byPromise parts nodes into those that no waiting job was promised before a reservation is over, and the
// others, which may be idle because a job gathers them.
func byPromise(snap *state.Snapshot, r *partition.Reservation, names []string) (free, promised []string) {
	taken := map[job.NodeID]bool{}
	note := func(start job.Time, nodes []state.PlannedShare) {
		for i := 0; i < len(nodes) && (start < r.End || r.Recurs()); i++ {
			taken[nodes[i].Node] = true
		}
	}
	for _, p := range snap.Promises() {
		note(p.Start, p.Nodes)
		for _, task := range p.Further {
			note(task.Start, task.Nodes)
		}
	}
	for _, name := range names {
		if taken[snap.NodeNamed(name).ID] {
			promised = append(promised, name)
		} else {
			free = append(free, name)
		}
	}
	return free, promised
}
