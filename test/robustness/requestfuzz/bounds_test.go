package requestfuzz

import "time"

const mib = 1 << 20

// Bounds on the controller. Exceeding one is a finding. Keep them consistent with
// docs/reference/limits.md.
const (
	// maxCPU and maxAllocated apply to each Raft entry, and to each handler call, scheduling cycle
	// and run of the periodic tasks, not counting the entries that it proposes.
	maxCPU       = 2 * time.Second
	maxAllocated = 256 * mib

	maxSnapshotGrowthPerEntry = 16 * mib
	maxLedgerBytesPerEntry    = 16 * mib
	maxLedgerBytesPerRequest  = 256 * mib
	maxEntriesPerRequest      = 20_000
	// maxCommandBytes is one user's share of the store's queue.
	maxCommandBytes = 16 * mib

	// maxPeriodicRecordsPerMinute bounds the ledger records that the periodic tasks write for one
	// job. More than that means that they are in a loop.
	maxPeriodicRecordsPerMinute = 4
)

// Bounds on the fuzzer itself.
const (
	// abortFactor is the multiple of maxCPU or maxAllocated at which the watchdog ends a sequence.
	abortFactor = 2
	// maxProcessData is the RLIMIT_DATA of a sequence. It stops allocations that are too sudden for
	// the watchdog.
	maxProcessData = 4096 * mib
	// maxSequenceTime ends a sequence that is deadlocked.
	maxSequenceTime = 10 * time.Minute

	// A sequence ends at the first of these limits, which are all deterministic.
	stepsPerSequence   = 150
	entriesPerSequence = 5000
	bytesPerSequence   = 300 * mib // requests, responses, snapshots and ledger records together
	maxSnapshotBytes   = 400 * mib // a larger state is not restored
)
