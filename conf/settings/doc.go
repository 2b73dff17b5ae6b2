// Package settings defines the replicated configuration: cluster.toml after parsing.
//
// [Cluster] contains one section for each component, which receives it as it is. The nodes, partitions,
// topologies and scheduling policy in it are types of package partition. Package conf parses the file.
//
// These types are part of the replicated state, so all code here must be deterministic.
package settings
