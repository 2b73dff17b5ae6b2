// Package noded implements the node daemon. It registers the node's hardware with the
// controllers, launches and terminates jobs to match the desired state sent by the leader, and
// resends every job's final report until the leader acknowledges it.
//
// A Node runs a single event loop that owns one attempt value for each job run on the node. A
// link connects it to a controller, a preparer does the slow file and cgroup work on worker
// goroutines, and a separate shepherd process is the parent of all job processes, so that noded
// can restart without affecting them. See DESIGN.md for an overview.
package noded
