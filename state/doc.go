// Package state implements the replicated state machine of a Muster cluster: its jobs, nodes,
// partitions, reservations, accounts and usage.
//
// A [Command] describes one change. The leader wraps commands in an [Envelope] each, batches them
// into an [Entry] and replicates that through Raft. Every controller passes the committed entries
// to [Machine.Apply], which returns a [Result] per command and publishes a new [Snapshot].
// Snapshots are immutable, so readers need no locks. [Snapshot.WriteSnapshot] and [Machine.Restore]
// serialize the state, and [Snapshot.Hash] lets replicas verify that they agree. [SimMachine] runs
// the same logic for the simulator without the cost of replication.
//
// The package must be deterministic. It uses no clock, randomness, floating point, goroutines,
// files or network, and its results never depend on map iteration order.
//
// DESIGN.md describes the design, and which files hold the rules and which the storage.
package state
