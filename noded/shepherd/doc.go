// Package shepherd defines how noded uses the shepherd, the parent of every job process on a node: the protocol,
// its Client, and the subcommands of muster-shepherd that run as a job's user. Package launcher is the server.
//
// The shepherd is a small, long-lived process. It launches the processes described by a
// Spec, reaps them, and keeps each Exit or Failure record until noded acknowledges it. It also
// holds their pipes open and enforces their leases. It outlives noded, whose Client reconnects
// through a Unix socket and receives the full state in a Welcome.
package shepherd
