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
	KindTerminate
	KindUpdate
	KindRequeue
	KindSuspend
	KindStart
	KindNodeRegister
	KindNodeUnresponsive
	KindUpdateNodes
	KindAttemptReport
	KindTick
	KindPurge
	KindAckOutbox
	KindUpdatePromises
	KindSetReservation
	KindSetPartition
	KindStepCreate
	KindReprioritize
	KindUpdateRegistry
	_ // 21 is reserved
	KindStepEnd
	KindCompleteAllocation
	KindStartHet
	KindQueueLimitMail
	KindAckMail
	KindSetCrontab
	KindDecayUsage
	KindSetNodeConfigStatus
	KindChangeTrust
	KindAuditEvent
	KindImportJobs
	KindSetJobCompCursor
	KindStartAccrual
	KindSetRetention
	KindReboot
	KindStepCancel
	KindSetStepLimit
	KindAmendHistory
	KindSetTimeLimits
	KindRecover
	KindSkipped
	KindProgramExit
	KindHealthReport
	KindClearHealth
	KindAdvanceHealth
	KindResetBreaker
	KindOverrideHealth

	KindAckAlerts       Kind = 60
	KindSetDaemonAlerts Kind = 59
	KindPinImage        Kind = 69
	KindSetGroups       Kind = 70

	KindAnnounceAbsence Kind = 77
	KindRecordBroadcast Kind = 78
	KindRaiseVersion    Kind = 79
	KindRecordClone     Kind = 87
)

// Command kinds of fencing.
const (
	KindSetWitnesses  Kind = 88 // since version 2
	KindReleaseFenced Kind = 89 // since version 2
)

// KindRecordBackup is the kind of RecordBackup.
const KindRecordBackup Kind = 99 // since version 2

// KindRecordGPUTime is the kind of RecordGPUTime.
const KindRecordGPUTime Kind = 106 // since version 2

// KindResumeInsteadOfCopy is the kind of ResumeInsteadOfCopy.
const KindResumeInsteadOfCopy Kind = 112 // since version 2

// Command kinds of dynamic nodes.
const (
	KindCreateNodes Kind = 75
	KindDeleteNodes Kind = 76
)

// Command kinds of health checks and repairs.
const (
	KindHealthCheckExit Kind = 50
	KindPreflightExit   Kind = 51
	KindAdvanceRepair   Kind = 52
)

// Command kinds of job recovery.
const (
	KindReshape Kind = 61 + iota
	KindWarnOfDrains
	KindReportHang
	KindFirstProgress
	KindSetSparePools
	KindReportStragglers
	KindEnableAutoResume
	KindRecoverStep
)

// Command kinds of power saving.
const (
	KindChangePower Kind = 80 + iota
	KindUseNodeToken
	KindSetSuspendExclusions
)

// Command kinds of services.
const (
	KindChangeService Kind = 90 + iota
	KindAddReplica
	KindUpdateReplicas
)

// Command kinds of rolling updates.
const (
	KindChangeRollout  Kind = 100 // since version 2
	KindAdvanceRollout Kind = 101 // since version 2
)

// KindStepWait is the kind of StepWait.
const KindStepWait Kind = 107 // since version 2

// KindReportIdleGPUs is the kind of ReportIdleGPUs.
const KindReportIdleGPUs Kind = 104 // since version 2

// Command kinds of messages to users' destinations.
const (
	KindChangeDestination Kind = 109 // since version 2
	KindQueueDigest       Kind = 110 // since version 2
	KindRecordDelivery    Kind = 111 // since version 2
)

// commandConstructors maps each kind to a function that returns an empty command of that kind.
var commandConstructors = [...]func() Command{
	KindConfigure:           func() Command { return new(Configure) },
	KindSubmit:              func() Command { return new(Submit) },
	KindTerminate:           func() Command { return new(Terminate) },
	KindUpdate:              func() Command { return new(Update) },
	KindRequeue:             func() Command { return new(Requeue) },
	KindSuspend:             func() Command { return new(Suspend) },
	KindStart:               func() Command { return new(Start) },
	KindNodeRegister:        func() Command { return new(NodeRegister) },
	KindNodeUnresponsive:    func() Command { return new(NodeUnresponsive) },
	KindCreateNodes:         func() Command { return new(CreateNodes) },
	KindDeleteNodes:         func() Command { return new(DeleteNodes) },
	KindUpdateNodes:         func() Command { return new(UpdateNodes) },
	KindAttemptReport:       func() Command { return new(AttemptReport) },
	KindTick:                func() Command { return new(Tick) },
	KindPurge:               func() Command { return new(Purge) },
	KindAckOutbox:           func() Command { return new(AckOutbox) },
	KindUpdatePromises:      func() Command { return new(UpdatePromises) },
	KindSetReservation:      func() Command { return new(SetReservation) },
	KindSetPartition:        func() Command { return new(SetPartition) },
	KindStepCreate:          func() Command { return new(StepCreate) },
	KindReprioritize:        func() Command { return new(Reprioritize) },
	KindUpdateRegistry:      func() Command { return new(UpdateRegistry) },
	KindStepEnd:             func() Command { return new(StepEnd) },
	KindCompleteAllocation:  func() Command { return new(CompleteAllocation) },
	KindStartHet:            func() Command { return new(StartHet) },
	KindQueueLimitMail:      func() Command { return new(QueueLimitMail) },
	KindSetDaemonAlerts:     func() Command { return new(SetDaemonAlerts) },
	KindAckAlerts:           func() Command { return new(AckAlerts) },
	KindAckMail:             func() Command { return new(AckMail) },
	KindSetCrontab:          func() Command { return new(SetCrontab) },
	KindDecayUsage:          func() Command { return new(DecayUsage) },
	KindSetNodeConfigStatus: func() Command { return new(SetNodeConfigStatus) },
	KindChangeTrust:         func() Command { return new(ChangeTrust) },
	KindAuditEvent:          func() Command { return new(AuditEvent) },
	KindImportJobs:          func() Command { return new(ImportJobs) },
	KindSetJobCompCursor:    func() Command { return new(SetJobCompCursor) },
	KindStartAccrual:        func() Command { return new(StartAccrual) },
	KindSetRetention:        func() Command { return new(SetRetention) },
	KindSetGroups:           func() Command { return new(SetGroups) },
	KindReboot:              func() Command { return new(Reboot) },
	KindHealthCheckExit:     func() Command { return new(HealthCheckExit) },
	KindPreflightExit:       func() Command { return new(PreflightExit) },
	KindAdvanceRepair:       func() Command { return new(AdvanceRepair) },
	KindReshape:             func() Command { return new(Reshape) },
	KindResumeInsteadOfCopy: func() Command { return new(ResumeInsteadOfCopy) },
	KindWarnOfDrains:        func() Command { return new(WarnOfDrains) },
	KindReportHang:          func() Command { return new(ReportHang) },
	KindReportStragglers:    func() Command { return new(ReportStragglers) },
	KindFirstProgress:       func() Command { return new(FirstProgress) },
	KindSetSparePools:       func() Command { return new(SetSparePools) },
	KindEnableAutoResume:    func() Command { return new(EnableAutoResume) },
	KindRecoverStep:         func() Command { return new(RecoverStep) },
	KindStepCancel:          func() Command { return new(StepCancel) },
	KindStepWait:            func() Command { return new(StepWait) },
	KindSetStepLimit:        func() Command { return new(SetStepLimit) },
	KindAmendHistory:        func() Command { return new(AmendHistory) },
	KindSetTimeLimits:       func() Command { return new(SetTimeLimits) },
	KindRecover:             func() Command { return new(Recover) },
	KindSkipped:             func() Command { return new(Skipped) },
	KindProgramExit:         func() Command { return new(ProgramExit) },
	KindHealthReport:        func() Command { return new(HealthReport) },
	KindClearHealth:         func() Command { return new(ClearHealth) },
	KindAdvanceHealth:       func() Command { return new(AdvanceHealth) },
	KindRecordClone:         func() Command { return new(RecordClone) },
	KindAnnounceAbsence:     func() Command { return new(AnnounceAbsence) },
	KindRecordBroadcast:     func() Command { return new(RecordBroadcast) },
	KindRaiseVersion:        func() Command { return new(RaiseVersion) },
	KindSetWitnesses:        func() Command { return new(SetWitnesses) },
	KindReleaseFenced:       func() Command { return new(ReleaseFenced) },
	KindRecordGPUTime:       func() Command { return new(RecordGPUTime) },
	KindRecordBackup:        func() Command { return new(RecordBackup) },
	KindPinImage:            func() Command { return new(PinImage) },
	KindOverrideHealth:      func() Command { return new(OverrideHealth) },
	KindResetBreaker:        func() Command { return new(ResetBreaker) },

	KindChangePower:          func() Command { return new(ChangePower) },
	KindUseNodeToken:         func() Command { return new(UseNodeToken) },
	KindSetSuspendExclusions: func() Command { return new(SetSuspendExclusions) },

	KindChangeService:  func() Command { return new(ChangeService) },
	KindAddReplica:     func() Command { return new(AddReplica) },
	KindUpdateReplicas: func() Command { return new(UpdateReplicas) },

	KindChangeRollout:  func() Command { return new(ChangeRollout) },
	KindAdvanceRollout: func() Command { return new(AdvanceRollout) },

	KindReportIdleGPUs: func() Command { return new(ReportIdleGPUs) },

	KindChangeDestination: func() Command { return new(ChangeDestination) },
	KindQueueDigest:       func() Command { return new(QueueDigest) },
	KindRecordDelivery:    func() Command { return new(RecordDelivery) },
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
	Text string   // human-readable explanation if Code is not OK; see also PinImage
	Jobs []job.ID // IDs of the jobs that were created or changed
	// Skipped lists the targets that could not be changed, each with the reason.
	Skipped []Skip
	// Step is the ID that StepCreate assigned.
	Step job.StepID
	// Duplicate is set if the request had already been applied and this is its stored result.
	Duplicate bool

	progress progress // set if Code is Incomplete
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
	Invalid      // see Result.Text
	StepMustWait // other steps hold the resources; not stored for deduplication
	NotBatchJob  // requires a batch job
	Conflict     // based on outdated state; not stored for deduplication
	OverLimit    // an accounting limit would be exceeded
	TooLarge     // a limit on the size of the state would be exceeded; see Result.Text
	// Incomplete means that the sender has used up its work budget for this entry. Proposing the
	// same envelope again continues the command.
	Incomplete
	Denied             // only an operator may make the change
	PartitionInUse     // the partition has unfinished jobs
	TooManySteps       // the job has had MaxSteps steps
	RebootIssued       // it is too late to cancel the reboot
	NoRebootPending    // there is no reboot to cancel
	FeatureUnavailable // an active feature is not among the node's available features
	NoPowerSaving      // requires power saving to be configured
	UserDisabled       // see Revocation.IsDisabled
)
