// Package state is the replicated machine: versioned commands, Apply, immutable
// roots, indices, snapshots and the state hash. It is deterministic: no clock,
// no randomness, no floats, no goroutine, no file, no network.
package state

import (
	"fmt"
	"sync/atomic"

	"muster/accounting"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"

	"github.com/tidwall/btree"
)

// requestMemory is how long the answer to a request is kept, in milliseconds of
// state time; a try older than that is refused, never done twice.
const requestMemory = job.Time(15 * 60 * 1000)

// Machine applies entries: it knows what each command means. One goroutine owns it; Root
// may be called by any.
type Machine struct {
	tables
	root     atomic.Pointer[Snapshot]
	by       Actor                // who sent the command at hand
	answered map[RequestID]uint64 // number in the answer table
	decoder  wire.Coder           // of commands
	gathered []releasing          // see gather; empty between entries
}

// shared is an owner or a request with the number of rows, in the job table or the outbox,
// that have it.
type shared[R any] struct {
	row  *R
	refs int
}

// New makes an empty machine.
func New() *Machine {
	m := &Machine{}
	m.reset()
	m.publish()
	return m
}

func (m *Machine) reset() {
	m.work = Snapshot{
		cluster:  &partition.Cluster{},
		registry: &accounting.Registry{},
		held:     heldTree(),
		trust:    &Trust{},
		usage:    btree.NewBTreeGOptions((*usageRow).before, btree.Options{NoLocks: true}),
		blobs:    newBlobCounts(0),
		indices:  newIndices(),
		counters: counters{Job: 1, Node: 1, SLUID: 1, Out: 1, Answer: 1, Priority: firstPriority, Version: 1},
	}
	m.epoch++
	m.decoder.Intern = new(recentNames).intern
	m.unsummed = unsummed{}
	m.events = nil
	m.fault = nil
	m.requests = map[Hash]*shared[requestRow]{}
	m.owners = map[Hash]*shared[ownerRow]{}
	m.renewShares()
	m.renewRelative()
	m.renewKinds()
	m.renewAccountUse()
	m.answered = map[RequestID]uint64{}
}

// Snapshot is the last published root.
func (m *Machine) Snapshot() *Snapshot { return m.root.Load() }

func (m *Machine) publish() {
	r := m.work
	r.indices = m.work.indices.freeze()
	r.held = m.work.held.Copy()
	r.usage = m.work.usage.Copy()
	m.epoch++
	m.root.Store(&r)
}

// Apply applies one entry and publishes the root after it. There is one Result
// for each command, in order. The error is for an entry that cannot be decoded
// or is of a version this program does not know: the replica must stop.
func (m *Machine) Apply(index uint64, e *Entry) ([]Result, error) {
	commands := make([]Command, len(e.Commands))
	for i := range e.Commands {
		c, err := e.Commands[i].open(&m.decoder)
		if err != nil {
			return nil, fmt.Errorf("raft entry %d, command %d: %w", index, i, err)
		}
		commands[i] = c
	}
	m.advance(index, e.Now)
	results := make([]Result, len(commands))
	for i, c := range commands {
		results[i] = m.applyDeduplicated(&e.Commands[i], c)
	}
	m.putGathered()
	m.sumChanged()
	m.publish()
	return results, nil
}

// advance moves state time on for a new entry, and does what is due by then.
func (m *Machine) advance(index uint64, now job.Time) {
	m.work.index = index
	m.work.now = max(m.work.now, now)
	m.forget()
	m.due()
}

// applyDeduplicated does a command unless an earlier try of the same request was done.
func (m *Machine) applyDeduplicated(e *Envelope, c Command) Result {
	if e.Request == (RequestID{}) {
		return m.do(e, c)
	}
	if n, ok := m.answered[e.Request]; ok {
		res := m.work.answers.Get(n).result
		res.Repeated = true
		return res
	}
	if e.FirstTry != 0 && e.FirstTry < m.work.now-requestMemory {
		return Result{Code: TooOld, Text: "the request was first sent more than 15 minutes ago and may have been done; look, then send it anew"}
	}
	res := m.do(e, c)
	if res.Code != StepWaits && res.Code != Conflict { // it is tried again, with the same number, when a step has ended
		m.remember(e.Request, res)
	}
	return res
}

// do runs one command and what follows from it for jobs that depend on others.
func (m *Machine) do(e *Envelope, c Command) Result {
	m.by = e.By
	m.fault = nil
	if r, ok := c.(*Report); ok && e.Asked == "" && m.gather(r) {
		return Result{Jobs: []job.ID{r.Job}}
	}
	m.putGathered()
	was := m.before(e, c)
	res := m.dispatch(c)
	m.putGathered()
	if was != nil && m.fault == nil {
		m.recordAudit(was.audit(m, &res))
	}
	m.wake()
	if m.fault != nil {
		return Result{Code: Invalid, Text: "internal error: " + m.fault.Error()}
	}
	return res
}

func (m *Machine) dispatch(c Command) Result {
	switch c := c.(type) {
	case *Submit:
		return m.submit(c)
	case *Start:
		return m.start(c)
	case *StartHet:
		return m.startHet(c)
	case *Report:
		return m.report(c)
	case *End:
		return m.end(c)
	case *Update:
		return m.update(c)
	case *Requeue:
		return m.requeue(c)
	case *Suspend:
		return m.suspend(c)
	case *Purge:
		return m.purge(c)
	case *OutboxDone:
		return m.outboxDone(c)
	case *Promise:
		return m.promise(c)
	case *Reprioritize:
		return m.reprioritize(c)
	case *Retain:
		return m.retain(c)
	case *Age:
		return m.ageJobs(c)
	case *MailDue:
		return m.mailLimits(c)
	case *MailDone:
		return m.mailDone(c)
	case *SetCrontab:
		return m.setCrontab(c)
	case *Import:
		return m.importJobs(c)
	case *SetJobCompCursor:
		return m.tellFrom(c)
	case *SetTimeLimits:
		return m.relimit(c)
	case *AmendHistory:
		return m.correct(c)
	case *AuditEvent:
		return Result{} // the record of it is all that there is
	case *Tick:
		return Result{} // all that is due was done when the entry began
	default:
		return m.dispatchCluster(c)
	}
}

// dispatchCluster is dispatch for what is about nodes and configuration.
func (m *Machine) dispatchCluster(c Command) Result {
	switch c := c.(type) {
	case *NodeRegister:
		return m.nodeRegister(c)
	case *NodeUnresponsive:
		return m.nodeSilent(c)
	case *NodeAdmin:
		return m.nodeAdmin(c)
	case *Reboot:
		return m.reboot(c)
	case *SetNodeConfigStatus:
		return m.nodesFollow(c)
	case *Configure:
		return m.configure(c)
	case *Partition:
		return m.setPartition(c)
	case *Reservation:
		return m.setReservation(c)
	case *Accounting:
		return m.accounting(c)
	case *Decay:
		return m.decay(c)
	case *ChangeTrust:
		return m.changeTrust(c)
	default:
		return m.dispatchStep(c)
	}
}

// due looks again at waiting jobs whose begin time or delay has come.
func (m *Machine) due() {
	var ids []job.ID
	for k := range m.work.below(byDue, uint64(m.work.now)+1) {
		ids = append(ids, k.jobOf())
	}
	for _, id := range ids {
		r := m.edit(id)
		m.checkDependencies(r)
		m.putWaiting(r)
	}
	m.wake()
}
