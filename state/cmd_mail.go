package state

import "muster/job"

// QueueLimitMail queues mail for jobs that are approaching their time limit. As in Slurm, the
// events are cleared from the job's request so that each is sent only once.
type QueueLimitMail struct {
	List []LimitMail `wire:"1"`
}

// LimitMail names an attempt and the events of job.MailTimeLimitMask that are due for it.
type LimitMail struct {
	Job     job.ID `wire:"1"`
	Attempt uint32 `wire:"2"`
	Events  uint32 `wire:"3"`
}

// Kind implements Command.
func (*QueueLimitMail) Kind() Kind { return KindQueueLimitMail }

func (c *QueueLimitMail) apply(m *Machine) Result {
	res := Result{}
	for _, l := range c.List {
		r := m.edit(l.Job)
		isRunning := r != nil && r.Attempt.Number == l.Attempt && r.State.IsActive()
		if !isRunning || r.UnsentLimitMail()&l.Events == 0 {
			res.Skipped = append(res.Skipped, Skip{Job: l.Job, Code: Stale, Text: "job is not running, or these mails were already sent"})
			continue
		}
		for bit := job.MailTimeLimit; bit <= job.MailTimeLimit50; bit <<= 1 {
			if r.UnsentLimitMail()&l.Events&bit != 0 {
				m.queueJobMail(r, bit)
			}
		}
		r.editAlloc().MailedLimits |= l.Events & job.MailTimeLimitMask
		m.put(r)
		res.Jobs = append(res.Jobs, r.ID)
	}
	return res
}

// AckMail removes mails from the queue after they were sent or given up on.
type AckMail struct {
	Numbers []uint64 `wire:"1"`
}

// Kind implements Command.
func (*AckMail) Kind() Kind { return KindAckMail }

func (c *AckMail) apply(m *Machine) Result {
	for _, n := range c.Numbers {
		m.deleteMail(n)
	}
	return Result{}
}
