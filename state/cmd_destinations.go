package state

import (
	"fmt"
	"slices"
	"time"

	"muster/internal/english"
	"muster/job"
)

const (
	// A user gets digestBurst digests without delay, and after that one in each digestInterval.
	digestBurst    = 4
	digestInterval = 15 * time.Minute
	// MaxAddressBytes bounds Destination.Address.
	MaxAddressBytes = 2048
	// maxFailureBytes bounds Destination.Failure.
	maxFailureBytes = 500
)

// NextDigest returns the earliest time for the next message about the user's jobs.
func (d *Destination) NextDigest() job.Time {
	return d.RestedAt.Add(-(digestBurst - 1) * digestInterval)
}

// ChangeDestination sets, tests or deletes the destination of a user.
type ChangeDestination struct {
	UID  uint32       `wire:"1,since=2"`
	User string       `wire:"2,since=2"`
	Set  *Destination `wire:"3,since=2"` // only Origin, Medium, Address and LongSeconds count
	Test bool         `wire:"4,since=2"` // if neither is given, the destination is deleted
}

// Kind implements Command.
func (*ChangeDestination) Kind() Kind { return KindChangeDestination }

func (c *ChangeDestination) apply(m *Machine) Result {
	switch {
	case c.Set != nil:
		return c.set(m)
	case c.Test:
		return c.test(m)
	}
	m.deleteDestination(c.UID)
	return Result{}
}

func (c *ChangeDestination) set(m *Machine) Result {
	if c.Set.Medium.String() == "" || len(c.Set.Address) > MaxAddressBytes {
		return Result{Code: Invalid, Text: fmt.Sprintf("a destination needs a known kind, and an address of at most %d bytes", MaxAddressBytes)}
	}
	d := Destination{
		UID: c.UID, User: c.User, Origin: c.Set.Origin, Medium: c.Set.Medium, Address: c.Set.Address, LongSeconds: c.Set.LongSeconds,
		SetAt: m.work.now,
	}
	if old := m.work.StoredDestination(c.UID, c.User); old != nil {
		d.RestedAt = old.RestedAt
		d.Warned = old.Warned
	}
	for other := range m.work.Destinations() {
		if other.User == c.User && other.UID != c.UID { // of an earlier account with this name
			m.deleteDestination(other.UID)
			break
		}
	}
	m.putDestination(d)
	return Result{}
}

func (c *ChangeDestination) test(m *Machine) Result {
	d := m.work.Destination(c.UID, c.User)
	if d == nil {
		return Result{Code: Invalid, Text: "you have no destination; set one with muster notify set"}
	}
	if _, hasTest := m.work.QueuedFor(d); hasTest {
		return Result{Code: InUse, Text: "your previous test message has not been sent yet; see muster notify show"}
	}
	if m.work.mails.Len() >= maxQueuedMails {
		return Result{Code: InUse, Text: "the cluster's queue of messages is full; try again later"}
	}
	m.queueFor(d, job.MailEvent{Owner: c.User, IsTest: true, Notice: &job.MailNotice{
		Subject: m.work.cluster.Name + ": test message",
		Text:    "Messages about the jobs of " + c.User + " will arrive here.\n",
	}})
	return Result{}
}

// QueuedFor counts the messages that wait for a destination, and reports whether one is a test.
func (s *Snapshot) QueuedFor(d *Destination) (count uint32, hasTest bool) {
	for _, e := range s.Mails() {
		if e.ForDestination && e.UID == d.UID && s.StoredDestination(e.UID, e.Owner) != nil {
			count++
			hasTest = hasTest || e.IsTest
		}
	}
	return count, hasTest
}

// QueueDigest deletes endings, and queues the message that tells their owner about them, if there is one.
type QueueDigest struct {
	Endings []uint64       `wire:"1,since=2"`
	Mail    *job.MailEvent `wire:"2,since=2"` // with UID, Owner and Notice
	Warned  []job.ID       `wire:"3,since=2"` // to add to Destination.Warned
}

// Kind implements Command.
func (*QueueDigest) Kind() Kind { return KindQueueDigest }

func (c *QueueDigest) apply(m *Machine) Result {
	if c.Mail != nil && c.Mail.Notice == nil {
		return Result{Code: Invalid, Text: "a digest needs a text"}
	}
	isRepeated := slices.ContainsFunc(c.Endings, func(n uint64) bool { return m.work.Ending(n) == nil })
	if c.Mail != nil && isRepeated {
		return Result{Code: Stale, Text: "the owner has been told about these jobs"}
	}
	for _, n := range c.Endings {
		m.deleteEnding(n)
	}
	if c.Mail == nil {
		return Result{}
	}
	if d := m.work.Destination(c.Mail.UID, c.Mail.Owner); d != nil {
		next := *d
		next.RestedAt = max(d.RestedAt, m.work.now).Add(digestInterval)
		next.Warned = nil
		for _, id := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(d.Warned, c.Warned)))) {
			if m.work.IsUnfinished(id) {
				next.Warned = append(next.Warned, id)
			}
		}
		m.putDestination(next)
		m.queueFor(d, *c.Mail)
	}
	return Result{}
}

// RecordDelivery records a try to send a queued message to its user's destination.
type RecordDelivery struct {
	Number  uint64   `wire:"1,since=2"`
	SetAt   job.Time `wire:"2,since=2"` // of the destination that was tried
	Failure string   `wire:"3,since=2"` // "" after a success
	IsKept  bool     `wire:"4,since=2"` // for another try
}

// Kind implements Command.
func (*RecordDelivery) Kind() Kind { return KindRecordDelivery }

func (c *RecordDelivery) apply(m *Machine) Result {
	row := m.work.mails.Get(c.Number)
	if row == nil {
		return Result{Code: Stale, Text: "the message is no longer queued"}
	}
	d := m.work.StoredDestination(row.event.UID, row.event.Owner)
	isCurrent := d != nil && d.SetAt == c.SetAt
	if isCurrent {
		next := *d
		if c.Failure == "" {
			next.SentAt = m.work.now
		} else {
			next.FailedAt = m.work.now
			next.Failure = english.Truncate(c.Failure, maxFailureBytes)
		}
		m.putDestination(next)
	}
	wasReplaced := d != nil && !isCurrent // so the new destination gets a try
	if c.Failure == "" || !c.IsKept && !wasReplaced {
		m.deleteMail(c.Number)
	}
	return Result{}
}
