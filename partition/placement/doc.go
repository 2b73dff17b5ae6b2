// Package placement computes what a job needs from each node and chooses the nodes for it.
//
// [NewRequirements] resolves a job's request against a partition. [Placer.Place] then takes a list
// of [Candidate] hosts with their free [Resources], and returns the chosen nodes and the job's
// [NodeShare] of each: tasks, cores, memory and GRES.
//
// The package considers one moment in time and works with counts. The scheduler decides when a job
// starts, in which order candidates are preferred, and which specific cores and devices it gets.
package placement
