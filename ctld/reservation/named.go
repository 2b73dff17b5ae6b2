package reservation

import (
	"regexp"
	"slices"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// beforeSign finds where the next part of Nodes=+n1,-n[2,4] begins.
var beforeSign = regexp.MustCompile(`,([+-])`)

// setNodes takes the nodes that are named, or adds and removes those behind signs.
func (u *reservationUpdate) setNodes(f api.Pair) error {
	if !u.create && f.Op == "" && f.Value == "" {
		u.clearNodes()
		return nil
	}
	parts := []string{f.Op + f.Value}
	if !u.create {
		parts = strings.Split(beforeSign.ReplaceAllString(parts[0], "\x00$1"), "\x00")
	}
	for _, part := range parts {
		op := ""
		if (!u.create || f.Op != "") && strings.IndexAny(part, "+-") == 0 {
			op = part[:1]
			part = part[1:]
		}
		if err := u.changeNodes(op, part); err != nil {
			return err
		}
	}
	if len(u.value.Nodes) == 0 && !u.create {
		return api.Invalid(u.prefix + slurm.TextReservation)
	}
	u.chosen = true
	u.all = f.Op == "" && strings.EqualFold(f.Value, "ALL")
	return nil
}

// changeNodes replaces the nodes by those of a host list, adds these (+) or removes them (-).
func (u *reservationUpdate) changeNodes(op, list string) error {
	names, err := service.ExpandNodes(u.snap, list)
	switch {
	case err != nil && u.create:
		return api.Invalid(u.prefix + slurm.TextNodeName)
	case err != nil:
		return api.Invalid(u.prefix + slurm.TextReservation)
	}
	var current []string
	for _, id := range u.value.Nodes {
		if n := u.snap.Node(id); n != nil {
			current = append(current, n.Name)
		}
	}
	switch op {
	case "+":
		names = append(current, names...)
	case "-":
		gone := slices.Sorted(slices.Values(names))
		names = slices.DeleteFunc(current, func(name string) bool {
			_, found := slices.BinarySearch(gone, name)
			return found
		})
	}
	u.take(names)
	return nil
}

// clearNodes has as many nodes chosen anew as the reservation had (scontrol(1), Nodes).
func (u *reservationUpdate) clearNodes() {
	v := &u.value
	u.cleared = len(v.Nodes)
	v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(f string) bool { return f == specNodes })
	u.take(nil)
}

// Followed is a reservation of all nodes of the cluster or of a partition with those that are there now
// (scontrol(1), PART_NODES). false: it has them, or is of another kind.
func Followed(snap *state.Snapshot, r *partition.Reservation) (*partition.Reservation, bool) {
	var nodes []job.NodeID
	switch p := snap.Partition(r.Partition); {
	case len(r.Cores) > 0:
	case r.Has(partNodes) && p != nil:
		nodes = p.Nodes
	case r.Has(allNodes):
		for n := range snap.Nodes() {
			nodes = append(nodes, n.ID)
		}
	}
	sorted := func(ids []job.NodeID) []job.NodeID { return slices.Sorted(slices.Values(ids)) }
	if len(nodes) == 0 || slices.Equal(sorted(nodes), sorted(r.Nodes)) { // without any it would bind its jobs to none
		return nil, false
	}
	names := make([]string, len(nodes))
	for i, id := range nodes {
		names[i] = snap.Node(id).Name
	}
	u := &reservationUpdate{snap: snap, value: *r}
	u.take(names)
	return &u.value, true
}
