package service

import (
	"slices"

	"muster/accounting"
	"muster/conf/dormant"
	"muster/state"
)

// Prerequisites returns what settings depend on in a cluster with the configuration, nodes and partitions of snap, and
// with the given registry.
func Prerequisites(snap *state.Snapshot, registry *accounting.Registry) *dormant.Cluster {
	partitions := slices.Collect(snap.Partitions())
	return &dormant.Cluster{
		Settings: snap.Cluster(), Partitions: partitions, Registry: registry,
		Capacity: snap.InstalledCapacity(), ExpectsNodes: slices.ContainsFunc(partitions, snap.ExpectsNodes),
	}
}
