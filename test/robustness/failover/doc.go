// Package failover tests that a cluster of the real binaries loses nothing it has acknowledged
// when controllers and nodes are killed, replaced, restored from a backup or upgraded.
//
// The main test runs up to thousands of jobs through three controllers and four nodes while
// killing both. Jobs append to a proof file ($PROOF), which records what ran independently of
// Muster and is compared with its accounting records.
package failover
