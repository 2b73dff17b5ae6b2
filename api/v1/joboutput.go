package v1

// Bounds on requests for a job's output.
const (
	MaxJobOutputBytes       = 1 << 20 // JobOutputQuery.Limit
	MaxJobOutputSearchBytes = 512     // JobOutputSearch.Text
)

// JobOutputFilesQuery selects a page of a job's output files.
type JobOutputFilesQuery struct {
	JobPageQuery
	File string `json:"file" query:"file" maxLength:"64" doc:"Only the file with this name, or the files whose names begin with these parts, such as 0 or 0.stderr."`
	Skip int    `json:"skip" query:"skip" minimum:"0" doc:"The number of files to skip."`
}

// JobOutputFiles lists output files: those of the latest attempt first, and the batch script's before the
// steps'. A file with several writers is listed once.
type JobOutputFiles struct {
	Files    []JobOutputFile `json:"files" doc:"At most 100. Empty until the job has started."`
	Total    int             `json:"total"`
	Default  string          `json:"default,omitempty" doc:"The name of the listed file to show first: the errors of a failed job, or else the first with content."`
	Attempt  uint32          `json:"attempt" doc:"The number of the latest attempt that has started. It starts at 1."`
	Complete bool            `json:"complete" doc:"The job had finished before the files were examined."`
}

// JobOutputFile describes an output file.
type JobOutputFile struct {
	Name             string `json:"name" doc:"stdout or stderr for the batch script. A step's file is 0.stdout, 0+1.stdout in a later component, and 0.stdout.5 for one task or node. A file of an earlier attempt ends in @ and its number."`
	Path             string `json:"path"`
	Node             string `json:"node" doc:"Where the file is read."`
	Status           string `json:"status" enum:"ok,missing,denied,not_regular,unknown" doc:"unknown means that the node did not answer in time, or was not asked."`
	Size             int64  `json:"size" doc:"In bytes, if the status is ok."`
	Modified         int64  `json:"modified,omitempty" doc:"In Unix milliseconds. Omitted if it is unknown."`
	ModifiedAfterEnd bool   `json:"modified_after_end,omitempty" doc:"The file was modified well after the job ended, so it may hold another job's output."`
}

// Values of JobOutputFile.Status.
const (
	FileOK         = "ok"
	FileMissing    = "missing"
	FileDenied     = "denied"
	FileNotRegular = "not_regular"
	FileUnknown    = "unknown"
)

// JobOutputFileQuery names an output file of a job.
type JobOutputFileQuery struct {
	JobPageQuery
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
func (q *JobOutputQuery) Continue(part *JobOutput) {
	q.Offset = part.NextOffset
	q.Check = part.Check
}

// JobOutput is a part of an output file.
type JobOutput struct {
	Path       string `json:"path"`
	Exists     bool   `json:"exists"`
	Size       int64  `json:"size" doc:"Of the file, in bytes."`
	Offset     int64  `json:"offset" doc:"Of the part, in bytes."`
	NextOffset int64  `json:"next_offset" doc:"The offset at which to continue."`
	Check      string `json:"check,omitempty" doc:"The check with which to continue."`
	Text       string `json:"text" doc:"Untrusted. Invalid UTF-8 is replaced with U+FFFD, and control characters are kept."`
	Data       []byte `json:"data,omitempty" doc:"The exact bytes, if raw was set."`
	Truncated  bool   `json:"truncated" doc:"The file has become shorter than the requested offset or fails the check, so the part is its beginning."`
	Complete   bool   `json:"complete" doc:"The job has finished, and the part reaches the end of the file."`
}

// JobOutputSearch searches an output file.
type JobOutputSearch struct {
	JobOutputFileQuery
	Text   string `json:"q" query:"q" required:"true" minLength:"1" maxLength:"128" doc:"A literal text. The case of ASCII letters is ignored."`
	Offset int64  `json:"offset" query:"offset" minimum:"0" doc:"Where to begin, in bytes."`
}

// JobOutputMatches is the result of searching a part of a file.
type JobOutputMatches struct {
	Matches    []JobOutputMatch `json:"matches" doc:"At most 100."`
	NextOffset int64            `json:"next_offset" doc:"The offset at which to continue. It equals size once the whole file has been searched."`
	Size       int64            `json:"size" doc:"Of the file, in bytes."`
}

// JobOutputMatch is a line that a search has found, or a part of a long line.
type JobOutputMatch struct {
	Offset int64  `json:"offset" doc:"In bytes."`
	Text   string `json:"text" doc:"Untrusted, but without control characters and escape sequences."`
}
