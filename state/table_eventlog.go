package state

import (
	"fmt"
	"iter"
	"sort"
	"strings"

	"muster/event"
	"muster/health"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

// eventRetention lists how many bytes of events, by event.Event.Size, each category retains. The
// categories have separate rings, so that a burst of jobs does not displace a node's failure.
var eventRetention = [...]struct {
	category event.Category
	maxBytes int
}{
	{event.Jobs, 16 << 20},
	{event.Nodes, 16 << 20},
	{event.Health, 16 << 20},
	{event.Controllers, 1 << 20},
}

type eventRing = ring[event.Event, *event.Event]

// eventLog holds the most recent events, in one ring per entry of eventRetention.
type eventLog [len(eventRetention)]eventRing

// eventRingIndex returns the position of a category in eventLog, or -1 if it is unknown.
func eventRingIndex(category event.Category) int {
	for i := range eventRetention {
		if eventRetention[i].category == category {
			return i
		}
	}
	return -1
}

// LastCursor returns the cursor after which future events will come.
func (s *Snapshot) LastCursor() uint64 { return s.counters.Cursor }

// Events yields the retained events whose cursor is greater than after, in ascending order. If a
// category has lost events after that cursor, an event of type event.Dropped takes their place.
func (s *Snapshot) Events(after uint64) iter.Seq[*event.Event] {
	return func(yield func(*event.Event) bool) {
		var next [len(eventRetention)]uint64 // position in each ring
		for i := range s.events {
			next[i] = seekCursor(&s.events[i], after)
		}
		for {
			var oldest *event.Event
			from := 0
			for i := range s.events {
				e := s.events[i].items.Get(next[i])
				if e != nil && (oldest == nil || e.Cursor < oldest.Cursor) {
					oldest = e
					from = i
				}
			}
			if oldest == nil {
				return
			}
			// The oldest item of a ring that has overflowed counts as dropped too. It is kept only
			// to mark where the loss ends.
			if n := next[from]; n > 1 && n == s.events[from].first() {
				oldest = &event.Event{Cursor: oldest.Cursor, At: oldest.At, Type: event.Dropped, Dropped: oldest.Category()}
			}
			if !yield(oldest) {
				return
			}
			next[from]++
		}
	}
}

// seekCursor returns the number of the first item of r whose cursor is greater than after.
func seekCursor(r *eventRing, after uint64) uint64 {
	first := r.first()
	skip := sort.Search(r.items.Len(), func(i int) bool { return r.items.Get(first+uint64(i)).Cursor > after })
	return first + uint64(skip)
}

// emit gives e the next cursor and the current time, and appends it to the event log.
func (t *tables) emit(e *event.Event) { t.emitAt(t.work.now, e) }

func (t *tables) emitAt(at job.Time, e *event.Event) {
	t.work.counters.Cursor++
	e.Cursor = t.work.counters.Cursor
	e.At = at
	i := eventRingIndex(e.Category())
	ringAppend(&t.work.events[i], t.epoch, e, eventRetention[i].maxBytes)
}

// loadEvent restores item n of an event ring from a snapshot file.
func (t *tables) loadEvent(n uint64, record []byte) error {
	e := &event.Event{}
	if err := wire.DecodeStrict(record, e); err != nil {
		return err
	}
	i := eventRingIndex(e.Category())
	if i < 0 {
		return fmt.Errorf("%w: event type %q; upgrade this controller", ErrUnsupported, e.Type)
	}
	ringPut(&t.work.events[i], t.epoch, n, e)
	return nil
}

// emitJobEvent emits the event, if any, for replacing the record before with r. before is nil for
// a new record.
func (t *tables) emitJobEvent(before *job.Job, r *jobRow) {
	if t.changes != nil { // a simulation has no readers of events
		return
	}
	var eventType event.Type
	isSplitOff := r.Array.JobID != 0 && r.Array.JobID != r.ID
	switch {
	case r.IsStagingOut():
	case before != nil:
		eventType = jobEventType(before.AsAccounted().State, before.Hold, &r.Job)
	case isSplitOff:
		eventType = jobEventType(job.Pending, r.holdAtSplit, &r.Job)
	default:
		eventType = event.JobSubmitted
	}
	if eventType != "" {
		t.emit(&event.Event{Type: eventType, Job: describeJob(&r.Job, eventType)})
	}
}

// jobEventType returns the type of event for a job that had the given state and hold, or "" if the
// change is not an event.
func jobEventType(state job.State, hold job.Hold, j *job.Job) event.Type {
	switch {
	case !state.HasEnded() && j.State.HasEnded(), state != job.NodeFail && j.State == job.NodeFail:
		return event.JobEnded
	case state.HasEnded() && j.State == job.Pending:
		return event.JobRequeued
	case state == job.Pending && j.State == job.Running:
		return event.JobStarted
	case state == job.Running && j.State == job.Suspended:
		return event.JobSuspended
	case state == job.Suspended && j.State == job.Running:
		return event.JobResumed
	case j.State == job.Pending && !hold.IsHeld() && j.Hold.IsHeld():
		return event.JobHeld
	case j.State == job.Pending && hold.IsHeld() && !j.Hold.IsHeld():
		return event.JobReleased
	}
	return ""
}

func describeJob(j *job.Job, eventType event.Type) *event.Job {
	out := &event.Job{
		ID: j.ID, ArrayID: j.Array.JobID, Tasks: j.Array.Pending, HetID: j.Het.Leader, Attempt: j.Attempt.Number,
		Name: j.Request.Name, UID: j.Owner.UID, User: j.Owner.User, Account: j.Account, State: j.State,
	}
	if j.Array.Task != job.NoTask {
		out.Task = j.Array.Task
	}
	if j.Alloc == nil {
		out.Partition = strings.Join(j.Request.Partitions, ",")
	} else {
		out.Partition = j.Alloc.Partition
		out.Nodes = j.NodeList()
	}
	if eventType == event.JobEnded {
		out.ExitCode = j.Attempt.Result.ExitCode
		out.Signal = j.Attempt.Result.Signal
		out.FailedNode = j.Attempt.Result.FailedNode
		out.Requeuing = j.Flags&job.RequeueFlags != 0
		if j.Attempt.Ending.Cause == job.CauseUsageLimit {
			out.Cause = job.CauseUsageLimit
		}
	}
	return out
}

// nodeEventRules lists the properties of a node whose changes are events, with the type of event
// for gaining and for losing each. An empty type means no event.
var nodeEventRules = [...]struct {
	has          func(*partition.Node) bool
	gained, lost event.Type
}{
	{hasNodeFlag(partition.NodeNotResponding), event.NodeNotResponding, event.NodeResponding},
	{func(n *partition.Node) bool { return n.State == partition.NodeDown }, event.NodeDown, ""},
	{hasNodeFlag(partition.NodeInvalidReg), event.NodeInvalid, ""},
	{func(n *partition.Node) bool {
		return n.State == partition.NodeUp && n.Flags&partition.NodeInvalidReg == 0
	}, event.NodeUp, ""},
	{hasNodeFlag(partition.NodeDrain | partition.NodeFail), event.NodeDrained, event.NodeResumed},
	{hasNodeFlag(partition.NodePoweringDown), event.NodePoweringDown, ""},
	{hasNodeFlag(partition.NodePoweredDown), event.NodePoweredDown, ""},
	{hasNodeFlag(partition.NodePoweringUp), event.NodePoweringUp, ""},
	{(*partition.Node).IsOff, "", event.NodePoweredUp},
}

func hasNodeFlag(flags partition.NodeFlag) func(*partition.Node) bool {
	return func(n *partition.Node) bool { return n.Flags&flags != 0 }
}

// emitNodeEvents emits the events for replacing the record old with updated.
func (t *tables) emitNodeEvents(old, updated *partition.Node) {
	if old.BootID != "" && old.BootID != updated.BootID && !old.IsOff() {
		t.emitNodeEvent(event.NodeRebooted, updated)
	}
	for _, rule := range nodeEventRules {
		had := rule.has(old)
		has := rule.has(updated)
		isExcused := rule.lost == event.NodeResponding && updated.IsOff() // it no longer has to respond
		switch {
		case has && !had && rule.gained != "":
			t.emitNodeEvent(rule.gained, updated)
		case had && !has && rule.lost != "" && !isExcused:
			t.emitNodeEvent(rule.lost, updated)
		}
	}
}

func (t *tables) emitNodeEvent(eventType event.Type, n *partition.Node) {
	t.emit(&event.Event{Type: eventType, Node: &event.Node{Name: n.Name, Reason: n.Reason, User: n.ReasonBy}})
}

// emitHealthEvent emits the event for a health transition and queues its alerts.
func (t *tables) emitHealthEvent(transition *health.Transition) {
	t.emit(&event.Event{Type: event.HealthType(transition.Kind), Health: transition})
	t.queueHealthAlerts(transition)
}
