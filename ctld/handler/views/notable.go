package views

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"muster/api/convert"
	"muster/api/eventformat"
	"muster/api/pages"
	"muster/ctld/handler/events"
	"muster/ctld/service"
	"muster/event"
	"muster/health"
	"muster/state"
)

// maxNotableEvents leaves enough events for a caller from whom most are hidden.
const maxNotableEvents = 256

// notableEvents follows the event stream, so that a request examines only the events since the previous
// request. The zero value is ready to use.
type notableEvents struct {
	mu     sync.Mutex
	cursor uint64
	recent []*event.Event // oldest first
}

// isNotable excludes the routine events of jobs and of health tests.
func isNotable(e *event.Event) bool {
	switch {
	case e.Type == event.Dropped:
		return false
	case e.Job != nil:
		return e.Type == event.JobInterrupted || e.Type == event.JobRecovered
	case e.Health != nil:
		return !slices.Contains([]health.TransitionKind{health.Updated, health.TestPassed, health.TestSkipped}, e.Health.Kind)
	}
	return true
}

// latest returns all or the last few of the events that the caller may see, newest first.
func (n *notableEvents) latest(core service.Core, r *service.Request, all bool) (list []pages.NotableEvent, hasMore bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	snap := core.Snapshot() // under the lock, so that the cursor never goes back
	n.advance(snap)
	redact := events.Redactor(snap, r)
	list = []pages.NotableEvent{}
	for _, e := range slices.Backward(n.recent) {
		visible := redact(e)
		if visible == nil {
			continue
		}
		if !all && len(list) == overviewEvents {
			return list, true
		}
		record := convert.Event(visible)
		entry := pages.NotableEvent{
			Cursor: e.Cursor, Time: record.Time, Type: string(e.Type), Message: describeNotable(visible), Node: record.Node, JobID: record.JobID,
		}
		if visible.Job != nil {
			entry.FailedNode = visible.Job.FailedNode
		}
		list = append(list, entry)
	}
	return list, false
}

func (n *notableEvents) advance(snap *state.Snapshot) {
	for e := range snap.Events(n.cursor) {
		if isNotable(e) {
			n.recent = append(n.recent, e)
			n.recent = n.recent[max(0, len(n.recent)-maxNotableEvents):]
		}
	}
	n.cursor = snap.LastCursor()
}

// describeNotable is like eventformat.Message, without the policy's identifiers.
func describeNotable(e *event.Event) string {
	switch {
	case e.Job != nil:
		detail := e.Job.Cause.String()
		node := e.Job.FailedNode
		if e.Type == event.JobRecovered {
			detail = e.Job.Outcome.String()
			node = e.Job.Replacement
		}
		text := fmt.Sprintf("job %d (%s) of %s: %s", e.Job.ID, e.Job.Name, e.Job.User, strings.ReplaceAll(detail, "_", " "))
		if node != "" {
			text += " on " + node
		}
		return text
	case e.Health != nil && e.Health.Condition != nil:
		text := e.Health.Node + ", " + e.Health.Condition.Finding.String()
		if e.Health.Detail != "" {
			text += " (" + e.Health.Detail + ")"
		}
		return text
	case e.Node != nil:
		shown := *e
		shown.Node = &event.Node{Name: e.Node.Name, Reason: e.Node.Reason, User: humanAuthor(e.Node.User)}
		return eventformat.Message(&shown)
	}
	return eventformat.Message(e)
}
