// Package noded implements the node daemon. It registers the node's hardware with the
// controllers, launches and terminates jobs to match the desired state sent by the leader, and
// resends every job's final report until the leader acknowledges it.
//
// This package only wires the components in its subpackages together and runs their event loop. A separate
// shepherd process is the parent of all job processes, so that noded can restart without affecting them.
// See docs/internals/nodes.md for an overview.
package noded
