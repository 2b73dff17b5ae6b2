package state

import "muster/job"

// The work of applying an entry is metered, so that every replica interrupts it at the same point.
// A unit is the cost of visiting one index key, dependency or run of a task set.
const (
	recordWork = 64 // storing one job record, without its lists
	lookupWork = 2  // reading one job record
	// bytesPerWork is the number of bytes copied, encoded or hashed that cost one unit of work.
	bytesPerWork = 16
	// recordBytes is the size of a job's owner and request that recordWork covers. Jobs share both
	// in memory, but each accounting record repeats them.
	recordBytes = recordWork * bytesPerWork
	// senderBudget is the work that the commands of one user, or those of the daemons, may do in
	// one entry. The record being processed when it runs out is still completed.
	senderBudget = 10_000 * recordWork
	// dueBudget is the work that every entry may spend on jobs whose begin time has come.
	dueBudget = 1_000 * recordWork
)

// charge records work against the current budget.
func (t *tables) charge(units int) { t.budget -= units }

// isOverBudget reports whether work that can wait must be left to a later entry. A simulation has
// no budget.
func (t *tables) isOverBudget() bool { return t.budget <= 0 && t.changes == nil }

// storeWork returns the work of storing and hashing a job record.
func storeWork(j *job.Job) int {
	units := recordWork + 16*len(j.Deps) + 4*len(j.Attempt.Steps) + j.Array.Pending.Bytes()/bytesPerWork
	if j.Alloc != nil {
		units += 4 * len(j.Alloc.Nodes)
	}
	return units
}
