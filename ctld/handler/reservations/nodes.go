package reservations

import (
	"regexp"
	"slices"
	"strings"

	"muster/api"
	"muster/ctld/leader/reservation"
	"muster/ctld/service"
)

// signedListSeparator matches the comma before a signed part of a list such as Nodes=+n1,-n[2,4].
var signedListSeparator = regexp.MustCompile(`,([+-])`)

// setNodes parses Nodes=. It replaces the node list, or adds and removes nodes that have a + or -
// sign.
func (u *reservationUpdate) setNodes(f api.Pair) error {
	if !u.create && f.Op == "" && f.Value == "" {
		u.clearNodes()
		return nil
	}
	parts := []string{f.Op + f.Value}
	if !u.create {
		parts = strings.Split(signedListSeparator.ReplaceAllString(parts[0], "\x00$1"), "\x00")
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
		return api.Reject(api.ErrInvalid, api.CodeReservation).WithPrefix(u.prefix)
	}
	u.demand.NodesNamed = true
	u.allNodes = f.Op == "" && strings.EqualFold(f.Value, "ALL")
	return nil
}

// changeNodes applies a hostlist to the reservation's nodes: op "" replaces them, "+" adds and "-"
// removes.
func (u *reservationUpdate) changeNodes(op, list string) error {
	names, err := service.ExpandNodes(u.snap, list)
	switch {
	case err != nil && u.create:
		return api.Reject(api.ErrInvalid, api.CodeNodeName).WithPrefix(u.prefix)
	case err != nil:
		return api.Reject(api.ErrInvalid, api.CodeReservation).WithPrefix(u.prefix)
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
		removed := slices.Sorted(slices.Values(names))
		names = slices.DeleteFunc(current, func(name string) bool {
			_, found := slices.BinarySearch(removed, name)
			return found
		})
	}
	u.selector.SetNodes(names)
	return nil
}

// clearNodes handles an empty Nodes=: it drops all nodes so that the same number is selected again
// (scontrol(1), Nodes).
func (u *reservationUpdate) clearNodes() {
	v := &u.value
	u.cleared = len(v.Nodes)
	v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(f string) bool { return f == reservation.SpecNodes })
	u.selector.SetNodes(nil)
}

// setNodeFlags sets SPEC_NODES, ALL_NODES and PART_NODES according to how the nodes were
// specified.
func (u *reservationUpdate) setNodeFlags() {
	v := &u.value
	flags := []string{reservation.SpecNodes}
	switch {
	case u.allNodes && v.Partition != "":
		u.selector.SetNodes(u.selector.PartitionNodes())
		flags = append(flags, reservation.PartNodes)
	case u.allNodes:
		flags = append(flags, reservation.AllNodes)
	}
	v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(f string) bool {
		return f == reservation.SpecNodes || f == reservation.AllNodes || f == reservation.PartNodes
	})
	v.Flags = append(v.Flags, flags...)
}

// selectWholeNodes gives the reservation whole nodes: the named ones or NodeCnt selected ones.
func (u *reservationUpdate) selectWholeNodes() error {
	v := &u.value
	if u.demand.Nodes > 0 || u.demand.NodesNamed {
		// It no longer holds individual cores.
		v.Cores = nil
		v.CoreCount = 0
	}
	// In an update, NodeCnt takes precedence over Nodes.
	countOverrides := !u.create && u.demand.Nodes != len(v.Nodes)
	if u.demand.Nodes > 0 && (!u.demand.NodesNamed || countOverrides) {
		v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(f string) bool { return f == reservation.AllNodes || f == reservation.PartNodes })
		names := u.selector.PickNodes(u.demand.Nodes)
		switch {
		case names != nil:
		case u.create && v.Features != "":
			return u.onePartitionError(api.CodeNodeConfig)
		case u.create:
			return u.onePartitionError(api.CodeNodesBusy)
		default:
			return api.Reject(api.ErrInvalid, api.CodeNodesBusy).WithPrefix(u.prefix)
		}
		u.selector.SetNodes(names)
	}
	if len(v.Nodes)+len(v.Licenses) == 0 {
		return api.Invalid(textNeedsNodes)
	}
	return nil
}

// defaultToPartitionNodes treats a new reservation that names a partition but no resources like
// one with Nodes=ALL, so that it follows the partition's nodes.
func (u *reservationUpdate) defaultToPartitionNodes() {
	d := &u.demand
	hasResources := d.NodesNamed || d.Nodes+d.Cores+len(d.GRES)+len(d.GRESPerNode)+len(u.value.Licenses) > 0
	if u.create && u.value.Partition != "" && !hasResources {
		d.NodesNamed = true
		u.allNodes = true
	}
}

// setPartition parses PartitionName=. An empty name in an update removes the partition; the
// reservation keeps its nodes.
func (u *reservationUpdate) setPartition(name string) error {
	v := &u.value
	switch {
	case name == "" && !u.create:
		v.Flags = slices.DeleteFunc(slices.Clone(v.Flags), func(f string) bool { return f == reservation.PartNodes })
	case u.snap.Partition(name) == nil:
		return api.Reject(api.ErrInvalid, api.CodePartition).WithPrefix(u.prefix)
	}
	v.Partition = name
	return nil
}

// checkConflicts rejects nodes that another reservation or a running job holds during the
// reservation.
func (u *reservationUpdate) checkConflicts() error {
	v := &u.value
	for i, id := range v.Nodes {
		if i < len(v.Cores) {
			if int(v.Cores[i]) > u.selector.FreeCores(id) {
				return api.Reject(api.ErrInvalid, api.CodeNodesBusy).WithPrefix(u.prefix)
			}
			continue
		}
		if u.selector.Overlaps(id) {
			return api.Reject(api.ErrInvalid, api.CodeReservationOverlap).WithPrefix(u.prefix)
		}
		if u.selector.IsBusy(id) {
			return api.Reject(api.ErrInvalid, api.CodeNodesBusy).WithPrefix(u.prefix)
		}
	}
	return nil
}

// onePartitionError returns an error with Slurm's note that a reservation lies in one partition.
func (u *reservationUpdate) onePartitionError(code api.Code) error {
	e := api.Reject(api.ErrInvalid, code).WithPrefix(u.prefix)
	e.Output = textOnePartition
	return e
}
