// Package shepherd implements the parent of every job process on a node, and noded's client for
// it.
//
// The shepherd is a small, long-lived process. Its Server launches the processes described by a
// Spec, reaps them, and keeps each Exit or Failure record until noded acknowledges it. It also
// holds their pipes open and enforces their leases. It outlives noded, whose Client reconnects
// through a Unix socket and receives the full state in a Welcome.
//
// The package depends only on the standard library, golang.org/x/sys and a few small internal
// packages, so that it rarely changes and has no reason to be restarted.
package shepherd
