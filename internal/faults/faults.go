// Package faults injects deliberate bugs, to verify that the chaos tests detect them. It is active
// only in builds with the tag "faults", where the environment variable FAULTS holds a
// comma-separated list of the faults to enable.
package faults

// Fault names.
const (
	BoltNoSync = "bolt-no-sync" // the Raft log store does not fsync its transactions
	NoDirSync  = "no-dir-sync"  // directories are not fsynced
	StaleRead  = "stale-read"   // the leader serves reads without confirming its leadership
	EarlyReply = "early-reply"  // a job update is acknowledged before it is committed
	NoRequests = "no-requests"  // request IDs are ignored, so retries are applied twice
	TailNoSync = "tail-no-sync" // the write-ahead log is not fsynced
	SlowSync   = "slow-sync"    // each fsync of the write-ahead log takes 5 ms longer
	DropReport = "drop-report"  // a node drops one in ten completion reports
	StartTwice = "start-twice"  // a node launches a duplicate of a job
	NoFreeze   = "no-freeze"    // a node does not freeze jobs whose lease has expired
	SkipFence  = "skip-fence"   // the leases of a node expire as soon as it is unresponsive
	Unsorted   = "unsorted"     // Apply terminates jobs in map iteration order

	SkipCharge = "skip-charge" // the end of every other job is not charged to its association
	NoiseKills = "noise-kills" // a throttled GPU ends its jobs

	// SkipReadiness makes a node take jobs before it is ready, and blame them for the launches that fail.
	SkipReadiness = "skip-readiness"

	// PoisonEntry makes Apply panic on a command that contains "poison-panic", and allocate 1 GiB
	// first on one that contains "poison-memory".
	PoisonEntry = "poison-entry"

	ClockAhead  = "clock-ahead"  // the wall clock is an hour ahead
	ClockBehind = "clock-behind" // the wall clock is an hour behind
)
