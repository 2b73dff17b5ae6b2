package v1

// JobOutputFileList lists output files: those of the latest attempt first, and the batch script's before the
// steps'. A file with several writers is listed once. A page has at most 100, and there are none until the job has started.
type JobOutputFileList struct {
	List[JobOutputFile]
	Total    int    `json:"total"`
	Default  string `json:"default,omitempty" doc:"The name of the listed file to show first: the errors of a failed job, or else the first with content."`
	Attempt  uint32 `json:"attempt" doc:"The number of the latest attempt that has started. It starts at 1."`
	Complete bool   `json:"complete" doc:"The job had finished before the files were examined."`
}

// JobOutputFile describes an output file.
type JobOutputFile struct {
	Name             string `json:"name" doc:"stdout or stderr for the batch script. A step's file is 0.stdout, 0+1.stdout in a later component, and 0.stdout.5 for one task or node. A file of an earlier attempt ends in @ and its number."`
	Path             string `json:"path"`
	Node             string `json:"node" doc:"Where the file is read."`
	Status           string `json:"status" enum:"ok,missing,denied,not_regular,unknown" doc:"unknown means that the node did not answer in time, or was not asked."`
	Size             Bytes  `json:"size_bytes" doc:"Set if the status is ok."`
	ModifyTime       Time   `json:"modify_time,omitzero" doc:"Omitted if it is unknown."`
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

// JobOutput is a part of an output file.
type JobOutput struct {
	Path       string `json:"path"`
	Exists     bool   `json:"exists"`
	Size       Bytes  `json:"size_bytes" doc:"Of the whole file."`
	Offset     int64  `json:"offset" doc:"Of the part, in bytes."`
	NextOffset int64  `json:"next_offset" doc:"The offset at which to continue."`
	Check      string `json:"check,omitempty" doc:"The check with which to continue."`
	Text       string `json:"text" doc:"Untrusted. Invalid UTF-8 is replaced with U+FFFD, and control characters are kept."`
	Data       []byte `json:"data,omitempty" doc:"The exact bytes, if raw was set."`
	Truncated  bool   `json:"truncated" doc:"The file has become shorter than the requested offset or fails the check, so the part is its beginning."`
	Complete   bool   `json:"complete" doc:"The job has finished, and the part reaches the end of the file."`
}

// JobOutputMatchList is the result of searching a part of a file. It has at most 100 matches.
type JobOutputMatchList struct {
	List[JobOutputMatch]
	Size Bytes `json:"size_bytes" doc:"Of the whole file."`
}

// JobOutputMatch is a line that a search has found, or a part of a long line.
type JobOutputMatch struct {
	Offset int64  `json:"offset" doc:"In bytes."`
	Text   string `json:"text" doc:"Untrusted, but without control characters and escape sequences."`
}

// TaskOutput is the state and the last line of an array task, or of the tasks that have not started.
type TaskOutput struct {
	ID           string  `json:"id" doc:"Such as 12_3. For the tasks that have not started, it is the array's ID."`
	Index        *uint32 `json:"index,omitempty" doc:"Omitted if pending_tasks is set."`
	PendingTasks string  `json:"pending_tasks,omitempty" doc:"The array indexes that have not started, as squeue prints them: 4-9%2."`
	State        string  `json:"state" doc:"As squeue prints it, such as PENDING or NODE_FAIL."`
	PeakMemory   Bytes   `json:"peak_memory_bytes,omitempty" doc:"Of the latest attempt, as in seff. Omitted if it was not measured."`
	Path         string  `json:"path,omitempty" doc:"The file of last_line. Omitted if the task has not started."`
	Status       string  `json:"status,omitempty" enum:"ok,missing,denied,not_regular,unknown" doc:"Of that file. unknown means that no node has answered in time."`
	LastLine     string  `json:"last_line" doc:"The last line that is not blank, within the file's last 2 KiB. Untrusted, but without control characters and escape sequences."`

	ModifiedAfterEnd bool `json:"modified_after_end,omitempty" doc:"The file was modified well after the task ended, so it may hold another job's output."`
}
