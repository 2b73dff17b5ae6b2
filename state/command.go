package state

import (
	"muster/internal/wire"
	"muster/job"
)

// Command is a change to the replicated state. All commands are defined in this package.
type Command interface {
	wire.Message
	// Kind returns the number that identifies the command's type in the Raft log.
	Kind() Kind
	// apply executes the command on the machine's working state. It must be deterministic.
	apply(m *Machine) Result
}

// Kind identifies a command type. The values are persisted; never reuse one.
type Kind uint16

// Command kinds.
const (
	KindConfigure Kind = iota + 1
	KindSubmit
	KindEnd
	KindUpdate
	KindRequeue
	KindSuspend
	KindStart
	KindNodeRegister
	KindNodeUnresponsive
	KindNodeAdmin
	KindReport
	KindTick
	KindPurge
	KindOutboxDone
	KindPromise
	KindReservation
	KindPartition
	KindStep
	KindReprioritize
	KindAccounting
	_ // 21 is reserved; it was a license command that was never used
	KindStepEnd
	KindComplete
	KindStartHet
	KindMailDue
	KindMailDone
	KindSetCrontab
	KindDecay
	KindSetNodeConfigStatus
	KindChangeTrust
	KindAuditEvent
	KindImport
	KindSetJobCompCursor
	KindAge
	KindRetain
	KindReboot
	KindStepCancel
	KindStepLimit
	KindAmendHistory
	KindSetTimeLimits
)

// commandConstructors maps each kind to a function that returns an empty command of that kind.
var commandConstructors = [...]func() Command{
	KindConfigure:           func() Command { return new(Configure) },
	KindSubmit:              func() Command { return new(Submit) },
	KindEnd:                 func() Command { return new(End) },
	KindUpdate:              func() Command { return new(Update) },
	KindRequeue:             func() Command { return new(Requeue) },
	KindSuspend:             func() Command { return new(Suspend) },
	KindStart:               func() Command { return new(Start) },
	KindNodeRegister:        func() Command { return new(NodeRegister) },
	KindNodeUnresponsive:    func() Command { return new(NodeUnresponsive) },
	KindNodeAdmin:           func() Command { return new(NodeAdmin) },
	KindReport:              func() Command { return new(Report) },
	KindTick:                func() Command { return new(Tick) },
	KindPurge:               func() Command { return new(Purge) },
	KindOutboxDone:          func() Command { return new(OutboxDone) },
	KindPromise:             func() Command { return new(Promise) },
	KindReservation:         func() Command { return new(Reservation) },
	KindPartition:           func() Command { return new(Partition) },
	KindStep:                func() Command { return new(StepCreate) },
	KindReprioritize:        func() Command { return new(Reprioritize) },
	KindAccounting:          func() Command { return new(Accounting) },
	KindStepEnd:             func() Command { return new(StepEnd) },
	KindComplete:            func() Command { return new(Complete) },
	KindStartHet:            func() Command { return new(StartHet) },
	KindMailDue:             func() Command { return new(MailDue) },
	KindMailDone:            func() Command { return new(MailDone) },
	KindSetCrontab:          func() Command { return new(SetCrontab) },
	KindDecay:               func() Command { return new(Decay) },
	KindSetNodeConfigStatus: func() Command { return new(SetNodeConfigStatus) },
	KindChangeTrust:         func() Command { return new(ChangeTrust) },
	KindAuditEvent:          func() Command { return new(AuditEvent) },
	KindImport:              func() Command { return new(Import) },
	KindSetJobCompCursor:    func() Command { return new(SetJobCompCursor) },
	KindAge:                 func() Command { return new(Age) },
	KindRetain:              func() Command { return new(Retain) },
	KindReboot:              func() Command { return new(Reboot) },
	KindStepCancel:          func() Command { return new(StepCancel) },
	KindStepLimit:           func() Command { return new(StepLimit) },
	KindAmendHistory:        func() Command { return new(AmendHistory) },
	KindSetTimeLimits:       func() Command { return new(SetTimeLimits) },
}

// newCommand returns an empty command of the given kind, or nil if this version of the program
// does not support that kind.
func newCommand(k Kind) Command {
	if int(k) >= len(commandConstructors) || commandConstructors[k] == nil {
		return nil
	}
	return commandConstructors[k]()
}

// Result is the outcome of one command.
type Result struct {
	Code Code
	Text string   // human-readable explanation if Code is not OK
	Jobs []job.ID // IDs of the jobs that were created or changed
	// Skipped lists the targets that could not be changed, each with the reason.
	Skipped []Skip
	// Step is the ID that StepCreate assigned.
	Step job.StepID
	// Duplicate is set if the request had already been applied and this is its stored result.
	Repeated bool
}

// Skip explains why one target of a command was not changed.
type Skip struct {
	Job  job.ID
	Code Code
	Text string
}

// Code classifies the outcome of a command.
type Code uint16

// Result codes. The values are persisted; only append to this list.
const (
	OK Code = iota
	NoSuchJob
	NoSuchNode
	NoSuchPartition
	NoSuchReservation
	AlreadyDone    // the job has already ended
	WrongState     // not possible in the job's current state
	NotRequeueable // the job was submitted with --no-requeue
	NoLongerFits   // the state changed after the start was scheduled
	Stale          // refers to an earlier attempt or boot
	TooOld         // a retry that is older than the deduplication window
	Exists
	InUse
	Invalid   // see Result.Text
	StepWaits // other steps hold the resources; not stored for deduplication
	NoBatch   // requires a batch job
	Conflict  // based on outdated state; not stored for deduplication
	OverLimit // an accounting limit would be exceeded
)
