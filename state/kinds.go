package state

// Kind implements Command.
func (*Configure) Kind() Kind { return KindConfigure }

// Kind implements Command.
func (*Submit) Kind() Kind { return KindSubmit }

// Kind implements Command.
func (*End) Kind() Kind { return KindEnd }

// Kind implements Command.
func (*Update) Kind() Kind { return KindUpdate }

// Kind implements Command.
func (*Requeue) Kind() Kind { return KindRequeue }

// Kind implements Command.
func (*Suspend) Kind() Kind { return KindSuspend }

// Kind implements Command.
func (*Start) Kind() Kind { return KindStart }

// Kind implements Command.
func (*StartHet) Kind() Kind { return KindStartHet }

// Kind implements Command.
func (*NodeRegister) Kind() Kind { return KindNodeRegister }

// Kind implements Command.
func (*NodeUnresponsive) Kind() Kind { return KindNodeUnresponsive }

// Kind implements Command.
func (*NodeAdmin) Kind() Kind { return KindNodeAdmin }

// Kind implements Command.
func (*Report) Kind() Kind { return KindReport }

// Kind implements Command.
func (*Tick) Kind() Kind { return KindTick }

// Kind implements Command.
func (*Purge) Kind() Kind { return KindPurge }

// Kind implements Command.
func (*OutboxDone) Kind() Kind { return KindOutboxDone }

// Kind implements Command.
func (*Promise) Kind() Kind { return KindPromise }

// Kind implements Command.
func (*Reservation) Kind() Kind { return KindReservation }

// Kind implements Command.
func (*Partition) Kind() Kind { return KindPartition }

// Kind implements Command.
func (*Reprioritize) Kind() Kind { return KindReprioritize }

// Kind implements Command.
func (*Reboot) Kind() Kind { return KindReboot }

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

// apply does nothing: Machine.advance has already processed everything that is due.
func (*Tick) apply(*Machine) Result { return Result{} }

// apply does nothing: Machine.execute writes the audit record.
func (*AuditEvent) apply(*Machine) Result { return Result{} }
