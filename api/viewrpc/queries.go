package viewrpc

import (
	v1 "muster/api/v1"
)

// Bounds on requests for a job's output.
const (
	MaxJobOutputBytes       = 1 << 20 // JobOutputQuery.Limit
	MaxJobOutputSearchBytes = 512     // JobOutputSearch.Text
)

// JobOutputFilesQuery selects a page of a job's output files.
type JobOutputFilesQuery struct {
	JobQuery
	File   string `json:"file" query:"file" maxLength:"64" doc:"Only the file with this name, or the files whose names begin with these parts, such as 0 or 0.stderr."`
	Cursor string `json:"cursor" query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page. The other parameters must be unchanged."`
}

// TaskOutputQuery selects the last lines of an array's tasks.
type TaskOutputQuery struct {
	JobQuery
	File   string `json:"file" query:"file" enum:"stdout,stderr" doc:"The default is stderr for a task that has failed and written to it, and otherwise stdout."`
	Cursor string `json:"cursor" query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page. The other parameters must be unchanged."`
}

// JobOutputFileQuery names an output file of a job.
type JobOutputFileQuery struct {
	JobQuery
	File string `json:"file" query:"file" maxLength:"64" default:"stdout" doc:"The name of a JobOutputFile."`
}

// JobOutputQuery selects a part of an output file.
type JobOutputQuery struct {
	JobOutputFileQuery
	Offset int64  `json:"offset" query:"offset" minimum:"-1" default:"-1" doc:"In bytes. -1 selects the end of the file."`
	Limit  uint32 `json:"limit" query:"limit" minimum:"4" maximum:"1048576" default:"65536" doc:"In bytes."`
	Check  string `json:"check" query:"check" maxLength:"64" doc:"The check of the part that ended at offset. It detects a file that was rewritten or replaced."`
	Raw    bool   `json:"raw" query:"raw" doc:"Return data instead of text."`
}

// Continue makes q select what follows a part.
func (q *JobOutputQuery) Continue(part *v1.JobOutput) {
	q.Offset = part.NextOffset
	q.Check = part.Check
}

// JobOutputSearch searches an output file.
type JobOutputSearch struct {
	JobOutputFileQuery
	Text   string `json:"q" query:"q" required:"true" minLength:"1" maxLength:"128" doc:"A literal text. The case of ASCII letters is ignored."`
	Offset int64  `json:"offset" query:"offset" minimum:"0" doc:"Where the first page begins, in bytes."`
	Cursor string `json:"cursor" query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page. The other parameters must be unchanged."`
}

// IncidentRef names an incident.
type IncidentRef struct {
	ID string `json:"id" path:"id" doc:"Such as 12-1."`
}

// NodeQuery names a node.
type NodeQuery struct {
	Name string `path:"name"`
}

// JobQuery names a live or finished job.
type JobQuery struct {
	ID string `json:"id" path:"id" maxLength:"64" doc:"A job or a whole array (12), an array task (12_3) or a component (12+1)."`
}

// JobWhyQuery selects the job to explain.
type JobWhyQuery struct {
	JobQuery
	Zone string `json:"zone,omitempty" query:"zone" maxLength:"64" doc:"IANA time zone of the times in the sentences. The default is the cluster's."`
}

// JobTelemetryQuery selects the usage of a job.
type JobTelemetryQuery struct {
	JobQuery
	Node    string `json:"node" query:"node" maxLength:"255" doc:"Show only this node of the job."`
	Attempt uint32 `json:"attempt" query:"attempt" doc:"The number of an attempt, starting at 1. The default is the latest."`
}

// IncidentQuery selects a page of incidents.
type IncidentQuery struct {
	v1.IncidentFilter
	Limit  int    `json:"limit" query:"limit" minimum:"1" maximum:"500" default:"50"`
	Cursor string `json:"cursor" query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page. The other parameters must be unchanged."`
}
