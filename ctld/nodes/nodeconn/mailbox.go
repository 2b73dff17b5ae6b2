package nodeconn

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"muster/api/pb"
)

// Outbox accepts the leader's messages for one node.
type Outbox interface {
	// Send queues m and must not block.
	Send(m *pb.ToNode)
	// Close ends the node's stream with an error that the node logs.
	Close(err error)
}

// Mailbox is an Outbox that queues messages for a single consumer, merging consecutive ones where
// that preserves their meaning. It is safe for concurrent use.
type Mailbox struct {
	mu        sync.Mutex
	queue     []*pb.ToNode
	lastBytes int           // estimated size of the launches and attempts in the last queued message
	ready     chan struct{} // signaled when Take has something to return
	ackTimer  *time.Timer   // signals ready after ackDelay; nil if no acknowledgment is waiting
	closeErr  error
}

// maxQueuedMessages bounds the queue of a node that does not read. On overflow the node loses its
// stream, and gets a full sync when it reconnects.
const maxQueuedMessages = 16_384

// ackDelay is how long an acknowledgment waits for another message to travel with. A node that has
// just finished a job usually gets the next one, and is then woken once for both.
const ackDelay = 20 * time.Millisecond

var errSlowReader = errors.New("the node is reading too slowly and must reconnect")

// NewMailbox returns an empty mailbox.
func NewMailbox() *Mailbox { return &Mailbox{ready: make(chan struct{}, 1)} }

// Send implements Outbox. The mailbox takes ownership of m.
func (b *Mailbox) Send(m *pb.ToNode) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closeErr != nil {
		return
	}
	bytes := launchBytes(m.GetDesired().GetLaunch()...) + attemptBytes(m.GetDesired().GetAttempts()...)
	if n := len(b.queue); n == 0 || b.lastBytes+bytes > maxLaunchBytes || !merge(b.queue[n-1], m) {
		b.queue = append(b.queue, m)
		b.lastBytes = 0
	}
	b.lastBytes += bytes
	if len(b.queue) > maxQueuedMessages {
		b.queue = nil
		b.closeErr = errSlowReader
	}
	if b.closeErr != nil || !isAckOnly(m) {
		b.notify()
	} else if b.ackTimer == nil {
		b.ackTimer = time.AfterFunc(ackDelay, b.notify)
	}
}

// Close implements Outbox.
func (b *Mailbox) Close(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closeErr == nil {
		b.closeErr = err
	}
	b.notify()
}

func (b *Mailbox) notify() {
	select {
	case b.ready <- struct{}{}:
	default:
	}
}

// Ready returns a channel that is signaled when Take may return something new.
func (b *Mailbox) Ready() <-chan struct{} { return b.ready }

// Take removes and returns all queued messages in order. The error is the one that the mailbox was
// closed with, if any.
func (b *Mailbox) Take() ([]*pb.ToNode, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	q := b.queue
	b.queue = nil
	if b.ackTimer != nil {
		b.ackTimer.Stop()
		b.ackTimer = nil
	}
	return q, b.closeErr
}

// merge folds m into last and reports whether it could. Both must come from the same term and hold
// only acknowledgments and incremental changes. A node applies launches before terminations, so
// a launch is not merged in after a termination.
func merge(last, m *pb.ToNode) bool {
	if last.Term != m.Term || !isMergeable(last) || !isMergeable(m) {
		return false
	}
	terminates := func(a *pb.DesiredAttempt) bool { return a.Termination != nil }
	if len(m.Desired.GetLaunch()) > 0 && slices.ContainsFunc(last.Desired.GetAttempts(), terminates) {
		return false
	}
	last.ReportAcks = append(last.ReportAcks, m.ReportAcks...)
	last.HealthAck = max(last.HealthAck, m.HealthAck)
	last.LeaderTimeMs = max(last.LeaderTimeMs, m.LeaderTimeMs)
	if m.Desired == nil {
		return true
	}
	last.Index = m.Index
	last.EntryMs = m.EntryMs
	if last.Desired == nil {
		last.Desired = m.Desired
		return true
	}
	d := last.Desired
	d.Launch = append(d.Launch, m.Desired.Launch...)
	d.Notices = append(d.Notices, m.Desired.Notices...)
	for _, next := range m.Desired.Attempts {
		isReplaced := func(a *pb.DesiredAttempt) bool {
			return a.Attempt.Job == next.Attempt.Job && a.Attempt.Attempt == next.Attempt.Attempt
		}
		d.Attempts = append(slices.DeleteFunc(d.Attempts, isReplaced), next)
	}
	d.Reboot = cmp.Or(m.Desired.Reboot, d.Reboot)
	d.Service = cmp.Or(m.Desired.Service, d.Service)
	return true
}

func isAckOnly(m *pb.ToNode) bool {
	return len(m.ReportAcks) > 0 && m.Desired == nil && isMergeable(m)
}

// isMergeable reports whether m holds nothing but acknowledgments and incremental changes.
func isMergeable(m *pb.ToNode) bool {
	hasRequest := m.Signal != nil || m.Command != nil || m.Rewind != nil || m.Refusal != ""
	isFullSync := m.Config != nil || m.Desired.GetFull()
	return !hasRequest && !isFullSync && m.LeaseNs == 0
}
