package config

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"muster/conf"
	"muster/internal/hostlist"
	"muster/internal/wire"
	"muster/partition"
	"muster/state"
	"muster/state/auditfields"
)

// drift finds the changes made with scontrol that a file reverts. It compares the results of trial
// applications, so the state machine alone decides what a file resets.
type drift struct {
	live  *state.Snapshot
	base  *state.Snapshot // with the active configuration applied again
	next  *state.Snapshot // with the file applied
	lines []string
	order string // the change in the order of the partitions, which a file alone can cause
}

// findDrift returns the differences between the running cluster and the file after, other than those
// between the active file before and after.
// It fails only if ctx is done.
func findDrift(ctx context.Context, snap *state.Snapshot, before, after *conf.File) (*drift, error) {
	d := &drift{live: snap, base: snap.TryConfiguration(snap.Cluster())}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	d.next = snap.TryConfiguration(&after.Cluster)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	d.compareNodes()
	d.comparePartitions()
	exclusions := func(e partition.SuspendExclusions) []auditfields.Field {
		return []auditfields.Field{
			{Name: "SuspendExcNodes", Value: e.Nodes},
			{Name: "SuspendExcParts", Value: auditfields.FormatList(e.Partitions)},
			{Name: "SuspendExcStates", Value: auditfields.FormatList(e.States)},
		}
	}
	for _, change := range reverted(exclusions(snap.Cluster().Power.Exclusions), exclusions(before.Cluster.Power.Exclusions), exclusions(after.Cluster.Power.Exclusions)) {
		d.addLine("~ power: %s", change)
	}
	return d, nil
}

func (d *drift) addLine(format string, args ...any) {
	d.lines = append(d.lines, fmt.Sprintf(format, args...))
}

// reverted describes the fields of live that are neither as in base, which may be nil, nor as in next.
func reverted(live, base, next []auditfields.Field) (changes []string) {
	for i, f := range live {
		if f != next[i] && (base == nil || f != base[i]) {
			changes = append(changes, fmt.Sprintf("%s: %s -> %s (was set with scontrol)", f.Name, cmp.Or(f.Value, "(none)"), cmp.Or(next[i].Value, "(none)")))
		}
	}
	return changes
}

func (d *drift) compareNodes() {
	var created, changes []string
	names := map[string][]string{} // by change
	for live := range d.live.Nodes() {
		base, next := d.base.NodeByName(live.Name), d.next.NodeByName(live.Name)
		if next == nil {
			if base == nil {
				created = append(created, live.Name)
			}
			continue
		}
		for _, change := range reverted(nodeFields(live), nodeFields(base), nodeFields(next)) {
			if names[change] == nil {
				changes = append(changes, change)
			}
			names[change] = append(names[change], live.Name)
		}
	}
	for _, change := range changes {
		d.addLine("~ node %s: %s", hostlist.Compress(names[change]), change)
	}
	if len(created) > 0 {
		d.addLine("- node %s (was created with scontrol)", hostlist.Compress(created))
	}
}

// nodeFields returns all that scontrol can set in n, except for its state.
func nodeFields(n *partition.Node) []auditfields.Field {
	if n == nil {
		return nil
	}
	settings := *n
	settings.Active = n.ActiveFeatures()
	return slices.DeleteFunc(auditfields.Node(&settings), func(f auditfields.Field) bool { return f.Name == "State" || f.Name == "Reason" })
}

func (d *drift) comparePartitions() {
	var liveOrder, nextOrder []string
	for next := range d.next.Partitions() {
		live, base := d.live.Partition(next.Name), d.base.Partition(next.Name)
		if live == nil {
			if base != nil {
				d.addLine("+ partition %s (was deleted with scontrol)", next.Name)
			}
			continue
		}
		nextOrder = append(nextOrder, next.Name)
		changes := reverted(auditfields.Partition(live), auditfields.Partition(base), auditfields.Partition(next))
		if len(changes) == 0 && base != nil && samePartition(base, next) && !samePartition(live, next) {
			changes = []string{"other settings that were changed with scontrol"}
		}
		for _, change := range changes {
			d.addLine("~ partition %s: %s", next.Name, change)
		}
	}
	for live := range d.live.Partitions() {
		if d.next.Partition(live.Name) != nil {
			liveOrder = append(liveOrder, live.Name)
		} else if d.base.Partition(live.Name) == nil {
			d.addLine("- partition %s (was created with scontrol)", live.Name)
		}
	}
	if !slices.Equal(liveOrder, nextOrder) {
		d.order = fmt.Sprintf("~ order of partitions: %s -> %s", strings.Join(liveOrder, ","), strings.Join(nextOrder, ","))
	}
}

// samePartition compares all settings, but not the members, which follow from them and from the nodes.
func samePartition(a, b *partition.Partition) bool {
	encode := func(p partition.Partition) []byte {
		p.Nodes = nil
		return wire.Encode(nil, &p)
	}
	return bytes.Equal(encode(*a), encode(*b))
}
