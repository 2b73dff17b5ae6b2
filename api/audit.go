package api

import (
	"muster/internal/wire"
	"muster/job"
)

// MethodAudit lists the audit log of changes that users requested. Only operators and
// administrators may call it, and not from a compute node.
const MethodAudit = "audit.list" // AuditQuery; one AuditList per chunk: muster audit

// AuditQuery filters the audit log. An empty field matches everything.
type AuditQuery struct {
	From, To job.Time // To is exclusive
	User     string   // name or UID of the requesting user
	Job      string   // "12" (including all tasks of an array) or "12_3"
	Node     string   // node name
}

// Code implements wire.Message.
func (q *AuditQuery) Code(w *wire.Coder) {
	wire.Int(w, 1, &q.From)
	wire.Int(w, 2, &q.To)
	w.String(3, &q.User)
	w.String(4, &q.Job)
	w.String(5, &q.Node)
}

// AuditList is one chunk of audit records, oldest first.
type AuditList struct {
	Zone    string // the cluster's IANA time zone
	Records []AuditRecord
}

// Code implements wire.Message.
func (l *AuditList) Code(w *wire.Coder) {
	w.String(1, &l.Zone)
	wire.Slice(w, 2, &l.Records)
}

// AuditRecord describes one change: who requested it, from which host, and when. At is the time of
// the replicated state.
type AuditRecord struct {
	At      job.Time
	UID     uint32
	User    string
	Host    string
	Request string // human-readable summary of the request
	Parts   []AuditPart
	Omitted uint32 // number of parts left out because there were too many
}

// Code implements wire.Message.
func (a *AuditRecord) Code(w *wire.Coder) {
	wire.Int(w, 1, &a.At)
	wire.Uint(w, 2, &a.UID)
	w.String(3, &a.User)
	w.String(4, &a.Host)
	w.String(5, &a.Request)
	wire.Slice(w, 6, &a.Parts)
	wire.Uint(w, 7, &a.Omitted)
}

// AuditPart describes the same set of changes made to one or more objects of one kind.
type AuditPart struct {
	// Kind is job, node, partition, reservation, account, user, association, qos, configuration,
	// controller, token or certificate.
	Kind      string
	Objects   string // object names in hostlist syntax
	Count     uint32
	Truncated bool // Objects is incomplete
	Changes   []AuditChange
	Omitted   uint32 // number of changes left out because there were too many
}

// Code implements wire.Message.
func (p *AuditPart) Code(w *wire.Coder) {
	w.String(1, &p.Kind)
	w.String(2, &p.Objects)
	wire.Uint(w, 3, &p.Count)
	w.Bool(4, &p.Truncated)
	wire.Slice(w, 5, &p.Changes)
	wire.Uint(w, 6, &p.Omitted)
}

// AuditChange holds a field's value before and after a change; "" means unset.
type AuditChange struct{ Field, Before, After string }

// Code implements wire.Message.
func (c *AuditChange) Code(w *wire.Coder) {
	w.String(1, &c.Field)
	w.String(2, &c.Before)
	w.String(3, &c.After)
}
