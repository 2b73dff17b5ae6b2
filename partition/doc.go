// Package partition defines the configuration and layout of a cluster.
//
// [Cluster] is the parsed cluster.toml. It contains each [Node], [Partition], [License] and
// [Topology]; a [Reservation] is added at run time. The package also holds the rules that decide
// whether a job may run somewhere: partition access and limits ([Partition.CheckJob]), reservation
// access ([Reservation.Permits]), feature constraints ([ParseConstraint]), submit rules
// ([ApplyRules]), and node selection in switch trees and blocks ([TreeSelector], [BlockSelector]).
// Package placement computes how much of a node a job needs.
//
// These types are part of the replicated state, so all code here must be deterministic.
package partition
