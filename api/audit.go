package api

import "muster/job"

// AuditQuery filters the audit log. An empty field matches everything.
type AuditQuery struct {
	// From and To select the records in [From, To).
	From job.Time `wire:"1"`
	To   job.Time `wire:"2"`
	User string   `wire:"3"` // name or UID of the requesting user
	Job  string   `wire:"4"` // "12" (including all tasks of an array) or "12_3"
	Node string   `wire:"5"` // node name
}

// AuditList is one chunk of audit records, oldest first.
type AuditList struct {
	Records []AuditRecord `wire:"2"`
}

// AuditRecord describes one change: who requested it, from which host, and when. At is the time of
// the replicated state.
type AuditRecord struct {
	At      job.Time    `wire:"1"`
	UID     uint32      `wire:"2"`
	User    string      `wire:"3"`
	Host    string      `wire:"4"`
	Request string      `wire:"5"` // human-readable summary of the request
	Parts   []AuditPart `wire:"6"`
	Omitted uint32      `wire:"7"` // number of parts left out because there were too many
}

// AuditPart describes the same set of changes made to one or more objects of one kind.
type AuditPart struct {
	// Kind is job, node, partition, reservation, account, user, association, qos, resource, configuration,
	// controller, token or certificate.
	Kind      string        `wire:"1"`
	Objects   string        `wire:"2"` // object names in hostlist syntax
	Count     uint32        `wire:"3"`
	Truncated bool          `wire:"4"` // Objects is incomplete
	Changes   []AuditChange `wire:"5"`
	Omitted   uint32        `wire:"6"` // number of changes left out because there were too many
}

// AuditChange holds a field's value before and after a change; "" means unset.
type AuditChange struct {
	Field  string `wire:"1"`
	Before string `wire:"2"`
	After  string `wire:"3"`
}
