package api

import "muster/job"

// CrontabReply holds a user's crontab. Text is empty if there is none.
type CrontabReply struct {
	Text string `wire:"1"`
}

// CrontabRequest replaces the caller's crontab; an empty Text removes it. Entries holds the parsed
// entries of Text, in order.
type CrontabRequest struct {
	Text        string         `wire:"1"`
	Entries     []CrontabEntry `wire:"2"`
	Environment []byte         `wire:"3"` // shared by all entries; encoded as in SubmitRequest
}

// CrontabEntry is one recurring job.
type CrontabEntry struct {
	Cron   job.Cron  `wire:"1"`
	Script []byte    `wire:"2"`
	Job    SubmitJob `wire:"3"`
}

// CrontabResult holds one job ID per entry. If an entry was rejected, Failure holds Slurm's error
// text instead and nothing was changed.
type CrontabResult struct {
	Jobs        []job.ID `wire:"1"`
	Messages    []string `wire:"2"` // lines for the user's stderr
	Failure     string   `wire:"3"`
	FailedEntry uint32   `wire:"4"` // index of the rejected entry
}
