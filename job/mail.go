package job

import "slices"

// Bits of Mail.Types, which select the events that trigger mail (sbatch(1), --mail-type).
const (
	MailInvalidDepend uint32 = 1 << iota
	MailBegin
	MailEnd
	MailFail
	MailRequeue
	MailTimeLimit
	MailTimeLimit90
	MailTimeLimit80
	MailTimeLimit50
	MailStageOut
	MailArrayTasks // not an event: send mail for each array task separately
)

// MailTimeLimitMask selects the events that occur as a job approaches its time limit.
const MailTimeLimitMask = MailTimeLimit | MailTimeLimit90 | MailTimeLimit80 | MailTimeLimit50

// MailEvent is a job event for which mail must be sent. It carries everything the message needs,
// because the job may have been purged by then.
type MailEvent struct {
	Event     uint32 `wire:"1"` // one of the Mail* bits
	Job       ID     `wire:"2"`
	Array     ID     `wire:"3"` // array job ID; 0 if the job is not part of an array
	Task      uint32 `wire:"4"` // array task index; NoTask for a whole array
	Summary   bool   `wire:"5"` // the mail covers a whole array
	Name      string `wire:"6"`
	Owner     string `wire:"7"` // user name of the job's owner
	Recipient string `wire:"8"` // --mail-user as given; "" means the owner
	State     State  `wire:"9"`
	// MinStatus and MaxStatus are the lowest and highest exit status, encoded as code*256+signal.
	// They differ only in an array summary.
	MinStatus  uint32 `wire:"10"`
	MaxStatus  uint32 `wire:"11"`
	Requeued   bool   `wire:"12"` // at least one task of the array was requeued
	HasSeconds bool   `wire:"13"` // whether Seconds is valid
	Seconds    uint32 `wire:"14"` // queued time for MailBegin, otherwise run time
	// Recovery describes a recovery in place, such as "restarted after a hang". Event is then MailRequeue.
	Recovery string `wire:"80"`
	Attempt  uint32 `wire:"185"`
	UID      uint32 `wire:"186"` // of the job's owner
	// IsRedirected is Mail.IsRedirected.
	IsRedirected bool `wire:"187"`
	// Notice is set for a mail that is not one of --mail-type. If Event is set too, the job's explanation precedes its text.
	Notice *MailNotice `wire:"188,since=2"`
	// ForDestination is set for a notice that goes to the destination that its user has set with muster notify. UID and
	// QueuedAt are then set too. IsTest is set if the user has asked for it.
	ForDestination bool `wire:"360,since=2"`
	QueuedAt       Time `wire:"361,since=2"`
	IsTest         bool `wire:"362,since=2"`
}

// Medium is the kind of a user's destination, which decides the format of its messages.
type Medium uint8

// The media. All but mail are webhooks.
const (
	ByMail  Medium = iota + 1 // since version 2
	BySlack                   // since version 2
	ByTeams                   // since version 2
	ByNtfy                    // since version 2
)

// MediumNames returns the names of the media, in the order of their values.
func MediumNames() []string { return []string{"mail", "slack", "teams", "ntfy"} }

// ParseMedium returns the medium with the given name, or 0 if there is none.
func ParseMedium(name string) Medium { return Medium(slices.Index(MediumNames(), name) + 1) }

// String returns the medium's name, or "" for an invalid one.
func (m Medium) String() string {
	if names := MediumNames(); m >= 1 && int(m) <= len(names) {
		return names[m-1]
	}
	return ""
}

// MailNotice is a message for a user.
type MailNotice struct {
	Subject string `wire:"1"`
	Text    string `wire:"2"`
}

// ReportsFailure reports whether the mail announces an end other than success.
func (e *MailEvent) ReportsFailure() bool {
	return e.Event == MailFail || e.Event == MailEnd && (e.State != Completed || e.MaxStatus != 0)
}

// UnsentLimitMail returns the requested events of MailTimeLimitMask that have not been mailed for the job's allocation.
func (j *Job) UnsentLimitMail() uint32 {
	return j.Request.Mail.Types & MailTimeLimitMask &^ j.Alloc.MailedLimits
}
