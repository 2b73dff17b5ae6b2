// Package partition defines the layout of a cluster: nodes, partitions, reservations, licenses, network
// topology and the scheduling policy.
//
// The configuration (settings.Cluster) declares each [Node], [Partition], [License] and [Topology]; a
// [Reservation] is added at run time. The package also holds the rules that decide whether a job may
// run somewhere: partition access and limits ([Partition.CheckJob]), reservation access
// ([Reservation.Permits]), feature constraints ([ParseConstraint]), and node selection in switch trees
// and blocks ([TreeSelector], [BlockSelector]). Package placement computes how much of a node a job needs.
//
// These types are part of the replicated state, so all code here must be deterministic.
package partition
