package v1

// AuditRecord is one request that has changed the cluster.
type AuditRecord struct {
	Time             Time        `json:"time"`
	UID              uint32      `json:"uid"`
	User             string      `json:"user"`
	Host             string      `json:"host" doc:"Where the request came from."`
	Request          string      `json:"request" doc:"A summary for people, such as the command line."`
	Parts            []AuditPart `json:"parts"`
	OmittedPartCount uint32      `json:"omitted_part_count,omitempty" doc:"Parts that were not recorded, because there were too many."`
}

// AuditPart holds the objects that a request has changed in the same way.
type AuditPart struct {
	Kind               string        `json:"kind" doc:"Of the objects, such as job, node, account or configuration."`
	Objects            string        `json:"objects" doc:"Their names, as a hostlist."`
	ObjectCount        uint32        `json:"object_count"`
	Truncated          bool          `json:"truncated,omitempty" doc:"objects does not name them all."`
	Changes            []AuditChange `json:"changes"`
	OmittedChangeCount uint32        `json:"omitted_change_count,omitempty" doc:"Changes that were not recorded, because there were too many."`
}

// AuditChange is the change of one field.
type AuditChange struct {
	Field  string `json:"field"`
	Before string `json:"before" doc:"As it was recorded for people. Empty if the field had no value. The same holds for after."`
	After  string `json:"after"`
}
