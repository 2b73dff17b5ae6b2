package state

import (
	"fmt"
	"hash/crc32"
	"io"
	"sync/atomic"

	"muster/internal/wire"
	"muster/job"
)

// Machine is the replicated state machine: it applies log entries and publishes a Snapshot after
// each. Only one goroutine may use it, except that Snapshot may be called from any goroutine.
type Machine struct {
	tables
	published atomic.Pointer[Snapshot]
	actor     Actor             // sender of the current command
	sender    budgetKey         // owner of the current budget
	budgets   map[budgetKey]int // work left for each sender in the current entry
	resume    progress          // where the current command stopped in an earlier entry
	checksum  uint32            // CRC-32C of the current command
	audit     *auditor          // nil unless the current command is audited
	decoder   wire.Coder        // decodes commands
	sizer     wire.Sizer        // measures steps
	batched   []batchedAlloc    // see tryBatchReport; empty between entries
}

// New returns a machine with empty state.
func New() *Machine {
	m := &Machine{budgets: map[budgetKey]int{}}
	m.decoder.Intern = new(stringCache).intern
	m.init()
	m.publish()
	return m
}

// Snapshot returns the most recently published snapshot. It is safe for concurrent use.
func (m *Machine) Snapshot() *Snapshot { return m.published.Load() }

// publish freezes the working state as a new snapshot and starts the next epoch.
func (m *Machine) publish() {
	r := m.work
	r.indices = m.work.indices.freeze()
	r.inUse = copyTree(m.work.inUse)
	r.usage = copyTree(m.work.usage)
	m.epoch++
	m.published.Store(&r)
}

// Restore replaces the machine's state with the contents of a snapshot file. It verifies all
// checksums and the state hash first; on error the machine is unchanged.
func (m *Machine) Restore(r io.Reader) error { return m.RestoreParallel(r, runSequentially) }

// RestoreParallel is like Restore but uses parallel to run independent work concurrently.
func (m *Machine) RestoreParallel(r io.Reader, parallel ParallelFunc) error {
	return m.restoreWith(r, parallel, nil)
}

// RestoreConverted is like Restore with the records that c, unless it is nil, returns. If c changes any, the state gets a new hash, so only
// the checksums of the file are verified, and no replica of the original state may be joined with the result.
func (m *Machine) RestoreConverted(r io.Reader, c Converter) error {
	return m.restoreWith(r, runSequentially, c)
}

func (m *Machine) restoreWith(r io.Reader, parallel ParallelFunc, c Converter) error {
	if err := m.restore(r, parallel, c); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	m.publish()
	return nil
}

// Apply applies the log entry at the given Raft index, publishes the resulting snapshot, and
// returns one Result per command, in order. It returns an error if a command is corrupt or
// unsupported by this version, in which case the replica must stop.
func (m *Machine) Apply(index uint64, e *Entry) ([]Result, error) {
	commands := make([]Command, len(e.Commands))
	for i := range e.Commands {
		c, err := e.Commands[i].decode(&m.decoder)
		if err == nil {
			err = checkSupported(c)
		}
		if err != nil {
			return nil, fmt.Errorf("raft entry %d, command %d: %w", index, i, err)
		}
		commands[i] = c
	}
	m.recordLeaderless(e)
	if e.AfterOutage {
		m.recordOutage(e.Now)
	}
	m.advance(index, e.Now)
	m.raiseCounters(e)
	results := make([]Result, len(commands))
	for i, c := range commands {
		m.selectBudget(&e.Commands[i])
		results[i] = m.applyDeduplicated(&e.Commands[i], c)
		m.budgets[m.sender] = m.budget
	}
	m.fitDefaultMemory()
	m.flushBatched()
	m.updateHash()
	m.publish()
	return results, nil
}

// advance moves state time forward for a new entry and processes everything that has become due.
func (m *Machine) advance(index uint64, now job.Time) {
	m.work.index = index
	m.work.now = max(m.work.now, now)
	m.expireResults()
	clear(m.budgets)
	m.budget = dueBudget
	m.processDueJobs()
}

// selectBudget makes the budget of the sender of e the current one.
func (m *Machine) selectBudget(e *Envelope) {
	m.sender = budgetKey{uid: e.Actor.UID}
	if e.RequestID == (RequestID{}) {
		m.sender = budgetKey{daemon: true}
	}
	left, ok := m.budgets[m.sender]
	if !ok {
		left = senderBudget
	}
	m.budget = left
}

// applyDeduplicated executes a command, or returns the stored result if the same request was
// already applied. If that result is Incomplete, it continues the command.
func (m *Machine) applyDeduplicated(e *Envelope, c Command) Result {
	m.resume = progress{}
	if e.RequestID == (RequestID{}) {
		return m.execute(e, c)
	}
	if n, ok := m.resultKeys[e.RequestID]; ok {
		res := m.work.results.Get(n).resultForRetry(e.Digest)
		if res.Code != Incomplete {
			return res
		}
		m.resume = res.progress
	}
	if e.FirstSent != 0 && e.FirstSent < m.work.resultCutoff() {
		return Result{Code: TooOld, Text: "the request was first sent more than 15 minutes ago, so its result is no longer known"}
	}
	if m.mustPause() {
		return Result{Code: Incomplete}
	}
	m.checksum = crc32.Checksum(e.Body, crcTable)
	res := m.execute(e, c)
	// The client retries these outcomes under the same request ID, so they must not be stored.
	if res.Code != StepMustWait && res.Code != Conflict {
		m.storeResult(e.RequestID, e.Digest, res)
	}
	return res
}

// execute applies one command, audits it if requested, and reevaluates the jobs that depend on the
// jobs it started or ended.
func (m *Machine) execute(e *Envelope, c Command) Result {
	m.actor = e.Actor
	m.transitionErr = nil
	if err := checkCommandSize(e); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	if m.work.trust.IsDisabled(e.Actor.User) {
		return Result{Code: UserDisabled, Text: disabledText(e.Actor.User)}
	}
	if r, ok := c.(*AttemptReport); ok && e.AuditText == "" && m.tryBatchReport(r) {
		return Result{Jobs: []job.ID{r.Job}}
	}
	m.flushBatched()
	m.audit = m.beginAudit(e, c)
	res := c.apply(m)
	m.flushBatched()
	if m.audit != nil && m.transitionErr == nil {
		m.recordAudit(m.audit.finish(m, &res))
	}
	m.audit = nil
	m.processWakeups()
	if m.transitionErr != nil {
		return Result{Code: Invalid, Text: "internal error: " + m.transitionErr.Error()}
	}
	return res
}

// put stores a job row like putJob, and then applies the power rules to the nodes that the job gets or leaves.
func (m *Machine) put(r *jobRow) bool {
	if !m.work.cluster.Power.IsEnabled() || m.changes != nil {
		return m.putJob(r)
	}
	var before *job.Allocation
	if old := m.work.Job(r.ID); old != nil {
		before = old.Alloc
	}
	if !m.putJob(r) {
		return false
	}
	m.trackPowerDownRequests(before, r.Alloc)
	return true
}
