package mail

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"muster/conf/settings"
	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/internal/english"
	"muster/internal/webhook"
	"muster/job"
	"muster/state"
)

const (
	// The wait before another try is half of the message's age, but at least minRetryWait. One that fails at an age of
	// retryTime is dropped. That makes at most about 20 tries, whichever controllers lead.
	minRetryWait = 5 * time.Second
	retryTime    = time.Hour
	// A message has the first maxExplanationLines of muster why, each cut to maxExplanationBytes.
	maxExplanationLines = 8
	maxExplanationBytes = 300
	// explainTimeout bounds the time for which a message waits for its explanation.
	explainTimeout = 30 * time.Second
)

// firstLines returns the start of an explanation.
func firstLines(text string) string {
	lines := slices.Collect(strings.Lines(text))
	lines = lines[:min(len(lines), maxExplanationLines)]
	if n := len(lines); n > 0 && strings.HasSuffix(lines[n-1], ":\n") { // a heading without what follows it
		lines = lines[:n-1]
	}
	var out strings.Builder
	for _, line := range lines {
		out.WriteString(english.Truncate(strings.TrimSuffix(line, "\n"), maxExplanationBytes) + "\n")
	}
	return out.String()
}

// courier delivers the messages for users' destinations. Each user has a worker, which sends them in order, so a dead
// destination holds up only its own.
type courier struct {
	*Sender
	programs chan struct{} // holds a token for each mail program that runs

	mu     sync.Mutex
	pauses map[uint32]pause // by UID
}

// pause is the wait after a failure. A new destination, which has another SetAt, need not observe it.
type pause struct{ setAt, until job.Time }

// runCourier delivers messages until ctx is canceled.
func (s *Sender) runCourier(ctx context.Context) {
	c := &courier{Sender: s, programs: make(chan struct{}, numWorkers), pauses: map[uint32]pause{}}
	workers := task.NewWorkers[uint32](s.Env, "message to a destination")
	workers.Every(ctx, passInterval, func(snap, _ *state.Snapshot) {
		now := s.Env.Core.Now()
		var orphans []uint64
		for number, e := range snap.Mails() {
			if !e.ForDestination {
				continue
			}
			d := snap.Destination(e.UID, e.Owner)
			switch {
			case d == nil:
				orphans = append(orphans, number)
			case !workers.IsBusy(e.UID) && (e.IsTest || !c.isPaused(d, now)):
				workers.Start(e.UID, func(ctx context.Context) state.Command { return c.try(ctx, snap.Cluster(), d, number, e) })
			}
		}
		if len(orphans) > 0 {
			s.Env.Propose(ctx, "messages without a destination", &state.AckMail{Numbers: orphans})
		}
	})
}

func (c *courier) isPaused(d *state.Destination, now job.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.pauses[d.UID]
	return p.setAt == d.SetAt && now < p.until
}

// try sends a message once, and returns the command that records the outcome.
func (c *courier) try(ctx context.Context, cluster *settings.Cluster, d *state.Destination, number uint64, e *job.MailEvent) state.Command {
	result := &state.RecordDelivery{Number: number, SetAt: d.SetAt}
	var wait time.Duration
	err := service.CheckDestination(cluster, d.Medium, d.Address)
	if err == nil {
		err = c.deliver(ctx, cluster, d, e)
		wait = retryWait(e, err, c.Env.Core.Now())
	}
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		result.Failure = english.Printable(err.Error())
		result.IsKept = wait > 0
		// The error is for the owner alone, because even a host or a mail address may be private.
		c.Env.Log.Info("failed to send a message to a user's destination", "user", e.Owner, "kind", d.Medium.String(), "will_retry", result.IsKept)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if wait > 0 {
		c.pauses[d.UID] = pause{setAt: d.SetAt, until: c.Env.Core.Now().Add(wait)}
	} else if !e.IsTest || err == nil {
		delete(c.pauses, d.UID)
	}
	return result
}

// retryWait returns the time until the next try after one that has returned err, or 0 if there is to be none.
func retryWait(e *job.MailEvent, err error, now job.Time) time.Duration {
	age := now.Sub(e.QueuedAt)
	answer, hasAnswered := errors.AsType[*webhook.StatusError](err)
	if err == nil || e.IsTest || age >= retryTime || hasAnswered && answer.IsRefusal() {
		return 0
	}
	wait := max(age/2, minRetryWait)
	if hasAnswered {
		wait = max(wait, answer.RetryAfter)
	}
	return min(wait, retryTime-age)
}

func (c *courier) deliver(ctx context.Context, cluster *settings.Cluster, d *state.Destination, e *job.MailEvent) error {
	subject, _ := cutAt(english.Printable(e.Notice.Subject), maxNameBytes)
	text := english.PrintableLines(c.explain(ctx, e) + e.Notice.Text)
	if d.Medium != job.ByMail {
		header, body, err := webhookRequest(d.Medium, subject, text)
		if err != nil {
			return err
		}
		return webhook.Post(ctx, d.Address, header, body, time.Duration(cluster.Notify.Timeout)*time.Second)
	}
	select {
	case c.programs <- struct{}{}:
		defer func() { <-c.programs }()
	case <-ctx.Done():
		return ctx.Err()
	}
	mail := &job.MailEvent{Owner: e.Owner, Recipient: d.Address, Notice: &job.MailNotice{Subject: subject, Text: text}}
	return c.Deliver(ctx, composeNotice(cluster, mail))
}

// explain returns the first lines of muster why for a message about a job's end. The subject has to do if that fails.
func (c *courier) explain(ctx context.Context, e *job.MailEvent) string {
	if e.Event == 0 || c.Explain == nil {
		return ""
	}
	limited, cancel := context.WithTimeout(ctx, explainTimeout)
	defer cancel()
	text, err := c.Explain(limited, e)
	if err != nil && ctx.Err() == nil {
		c.Env.Log.Warn("failed to explain a job for its message", "job", e.Job, "err", err)
	}
	return firstLines(text)
}
