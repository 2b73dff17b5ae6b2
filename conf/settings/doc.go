// Package settings defines the replicated configuration: cluster.toml after parsing.
//
// [Cluster] contains one section for each component, which receives it as it is. The nodes, partitions,
// topologies and scheduling policy in it are types of package partition. Package conf parses the file.
//
// These types are part of the replicated state, so all code here must be deterministic.
//
// # Declaring a setting
//
// A key of cluster.toml is a tagged field of Cluster, or of a struct within it:
//
//   - toml is the table and the key, such as timers.kill_wait. On a slice of structs it names an array of tables, whose
//     keys omit the table.
//   - doc is the description on the reference page.
//   - type names the syntax and the stored unit, such as seconds, megabytes or path; see valueTypes in package conf.
//     Plain numbers, strings, booleans and lists of strings need none.
//   - values lists the permitted words. A string stores the word, or "" for none. A number stores the word's position,
//     and a boolean whether it is the second.
//   - default, min and max are written like the value. hint is added to the error for a value beyond min or max.
//   - recommended replaces default in a cluster with [RecommendedDefaults]. Commas separate the items of a list. The rules by
//     which it yields to other keys are in recommended.go of package conf.
//   - names is the kind of names that the key holds; see package naming. Commas separate them too, even within an item.
//   - empty makes an empty list differ from an omitted one, which is nil.
//   - common puts the key at the top of the reference page, and subject below a heading within its table. The subject of
//     a struct applies to its fields.
//   - since is the cluster version that introduced the key. The default of such a key is shown but not stored, so its
//     reader must take zero for it.
package settings
