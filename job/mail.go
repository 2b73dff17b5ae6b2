package job

import "muster/internal/wire"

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
	Event     uint32 // one of the Mail* bits
	Job       ID
	Array     ID     // array job ID; 0 if the job is not part of an array
	Task      uint32 // array task index; NoTask for a whole array
	Summary   bool   // the mail covers a whole array
	Name      string
	Owner     string // user name of the job's owner
	Recipient string // --mail-user as given; "" means the owner
	State     State
	// MinStatus and MaxStatus are the lowest and highest exit status, encoded as code*256+signal.
	// They differ only in an array summary.
	MinStatus, MaxStatus uint32
	Requeued             bool   // at least one task of the array was requeued
	HasSeconds           bool   // whether Seconds is valid
	Seconds              uint32 // queued time for MailBegin, otherwise run time
}

// Code implements wire.Message.
func (e *MailEvent) Code(c *wire.Coder) {
	wire.Uint(c, 1, &e.Event)
	wire.Uint(c, 2, &e.Job)
	wire.Uint(c, 3, &e.Array)
	wire.Uint(c, 4, &e.Task)
	c.Bool(5, &e.Summary)
	c.String(6, &e.Name)
	c.String(7, &e.Owner)
	c.String(8, &e.Recipient)
	wire.Uint(c, 9, &e.State)
	wire.Uint(c, 10, &e.MinStatus)
	wire.Uint(c, 11, &e.MaxStatus)
	c.Bool(12, &e.Requeued)
	c.Bool(13, &e.HasSeconds)
	wire.Uint(c, 14, &e.Seconds)
}
