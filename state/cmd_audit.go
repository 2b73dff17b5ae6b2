package state

import "muster/accounting"

// AuditEvent adds an audit record for an action that happens outside the state machine, such as a
// change of controller membership or a signal to another user's job. It has no other effect.
// Without Envelope.AuditText, it only stores the result under its request ID.
type AuditEvent struct {
	Parts []accounting.AuditPart `wire:"1"`
}

// Kind implements Command.
func (*AuditEvent) Kind() Kind { return KindAuditEvent }

// apply does nothing: Machine.execute writes the audit record.
func (*AuditEvent) apply(*Machine) Result { return Result{} }
