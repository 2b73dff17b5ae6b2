// Package mail sends the mail that users request with --mail-type, and Muster's own messages about jobs, budgets and idle
// GPUs. Those go to the destination that a user has set with muster notify, which may be a webhook. It runs only on the leader.
//
// The queue of due mails is part of the replicated state. A mail is removed from it only after its
// delivery has been tried, so a leader change may send a mail twice but never loses one.
package mail

import (
	"context"
	"sync"
	"time"

	"muster/api"
	"muster/ctld/leader/task"
	"muster/internal/clock"
	"muster/job"
	"muster/state"
)

const (
	// numWorkers bounds the mail programs that run at once.
	numWorkers = 8
	// programTimeout bounds one run of the mail program, as for Slurm's MailProg.
	programTimeout = 30 * time.Second
	// limitCheckInterval is how often time limit thresholds are checked.
	limitCheckInterval = time.Second
	// passInterval is how often the messages for destinations are composed and sent.
	passInterval = time.Second
)

// Sender sends mails during one term of leadership.
type Sender struct {
	Env *task.Env
	// Deliver sends one mail. If nil, the configured mail program is run.
	Deliver func(ctx context.Context, m *Message) error
	// Explain returns the body of a mail that reports a failure. If it is nil, no mail has a body.
	Explain func(ctx context.Context, e *job.MailEvent) (string, error)
	// Inspect explains a running job to its owner. If it is nil, nobody is told about failed tasks.
	Inspect func(ctx context.Context, j *job.Job) (*api.WhyReply, error)

	dropped uint64   // count of dropped mails when it was last logged
	sent    []uint64 // mails that were sent but are not yet removed from the state
}

// Message holds the arguments and environment for the mail program.
type Message struct {
	Program, Subject string
	To               []string
	Env              []string
	Body             string // for its standard input
}

// Run sends mails until ctx is canceled. It then kills the running mail programs and waits for
// them.
func (s *Sender) Run(ctx context.Context) {
	if s.Deliver == nil {
		s.Deliver = runProgram
	}
	work := make(chan queuedMail)
	done := make(chan uint64, numWorkers)
	exited := make(chan struct{}, numWorkers)
	for range numWorkers {
		go func() {
			defer func() { exited <- struct{}{} }()
			for m := range work {
				s.Env.Guard.Do("mail delivery", func() { s.send(ctx, &m) })
				done <- m.number
			}
		}()
	}
	s.Env.Guard.Restart(ctx, "mail queue", func(ctx context.Context) { s.loop(ctx, work, done) })
	close(work)
	for running := numWorkers; running > 0; {
		select {
		case <-done:
		case <-exited:
			running--
		}
	}
}

// RunDestinations composes and sends the messages for users' destinations, until ctx is canceled.
func (s *Sender) RunDestinations(ctx context.Context) {
	if s.Deliver == nil {
		s.Deliver = runProgram
	}
	var routines sync.WaitGroup
	deadTasks := make(chan news, 1)
	routines.Go(func() {
		s.Env.Guard.Restart(ctx, "digests", func(ctx context.Context) { s.runDigests(ctx, deadTasks) })
	})
	if s.Inspect != nil {
		routines.Go(func() {
			s.Env.Guard.Restart(ctx, "failed tasks", func(ctx context.Context) { s.findDeadTasks(ctx, deadTasks) })
		})
	}
	s.Env.Guard.Restart(ctx, "deliveries", s.runCourier)
	routines.Wait()
}

// queuedMail is a mail together with its number in the state's queue.
type queuedMail struct {
	number  uint64
	event   *job.MailEvent
	message Message
}

// loop hands mails to the workers, oldest first, and removes finished ones from the state.
func (s *Sender) loop(ctx context.Context, work chan<- queuedMail, done <-chan uint64) {
	inProgress := map[uint64]bool{} // being sent, or sent but still in the state
	watcher := limitWatcher{}
	limitCheck := s.Env.Clock.After(clock.UntilTick(s.Env.Clock.Now(), limitCheckInterval))
	for {
		snap := s.Env.Core.Snapshot()
		s.logDropped(snap)
		next := s.nextMail(snap, inProgress)
		var out chan<- queuedMail // nil, and thus never ready, if there is nothing to send
		if next.number != 0 {
			out = work
		}
		select {
		case <-ctx.Done():
			return
		case out <- next:
			inProgress[next.number] = true
		case n := <-done:
			s.sent = append(s.sent, n)
			s.commitSent(ctx, done, inProgress)
		case <-limitCheck:
			s.Env.Measure(ctx, func() {
				s.commitSent(ctx, done, inProgress)
				if list := watcher.dueEvents(snap, s.Env.Core.Now()); len(list) > 0 {
					s.Env.Propose(ctx, "time limit mails", &state.QueueLimitMail{List: list})
				}
			})
			limitCheck = s.Env.Clock.After(clock.UntilTick(s.Env.Clock.Now(), limitCheckInterval))
		case <-s.changedIfIdle(snap, out != nil):
		}
	}
}

// changedIfIdle returns a channel that is closed when the state changes, or nil if busy is set.
func (s *Sender) changedIfIdle(snap *state.Snapshot, busy bool) <-chan struct{} {
	if busy {
		return nil
	}
	return s.Env.Core.Changed(snap)
}

// nextMail returns the oldest mail that is not in progress. Its number is 0 if there is none. A
// mail whose composition panics is dropped, so that it does not block the queue.
func (s *Sender) nextMail(snap *state.Snapshot, inProgress map[uint64]bool) queuedMail {
	for n, e := range snap.Mails() {
		if inProgress[n] || e.ForDestination {
			continue
		}
		next := queuedMail{number: n, event: e}
		if s.Env.Guard.Do("mail composition", func() { next.message = *compose(snap, e) }) {
			return next
		}
		inProgress[n] = true
		s.sent = append(s.sent, n)
	}
	return queuedMail{}
}

// commitSent removes all finished mails from the state. If the commit fails, it is retried after
// the next mail or the next limit check.
func (s *Sender) commitSent(ctx context.Context, done <-chan uint64, inProgress map[uint64]bool) {
	for more := true; more; {
		select {
		case n := <-done:
			s.sent = append(s.sent, n)
		default:
			more = false
		}
	}
	if len(s.sent) == 0 || s.Env.Propose(ctx, "sent mails", &state.AckMail{Numbers: s.sent}) != task.Applied {
		return
	}
	for _, n := range s.sent {
		delete(inProgress, n)
	}
	s.sent = nil
}

// send delivers one mail. A failure is logged and not retried.
func (s *Sender) send(ctx context.Context, m *queuedMail) {
	if s.Explain != nil && m.event.ReportsFailure() {
		var err error
		if m.message.Body, err = s.Explain(ctx, m.event); err != nil && ctx.Err() == nil {
			s.Env.Log.Warn("failed to explain a job for its mail", "job", m.event.Job, "err", err)
		}
	}
	if err := s.Deliver(ctx, &m.message); err != nil && ctx.Err() == nil {
		s.Env.Log.Error("failed to send mail", "subject", m.message.Subject, "program", m.message.Program, "err", err)
	}
}

// logDropped logs any mails newly dropped because the queue was full.
func (s *Sender) logDropped(snap *state.Snapshot) {
	if n := snap.DroppedMails(); n > s.dropped {
		s.Env.Log.Error("mail queue overflowed; check whether the mail program hangs", "dropped", n-s.dropped)
		s.dropped = n
	}
}
