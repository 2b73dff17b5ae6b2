package api

import (
	"time"

	"muster/event"
)

// MaxEventWait is how long a query with Wait blocks if no event matches.
const MaxEventWait = 5 * time.Second

// EventQuery asks for the events after a cursor.
type EventQuery struct {
	After  uint64       `wire:"1"` // 0 starts with the oldest retained event
	Filter event.Filter `wire:"2"`
	Wait   bool         `wire:"3"` // wait for a matching event, for at most MaxEventWait
}

// EventList is a page of events in ascending order of their cursors.
type EventList struct {
	Events []event.Event `wire:"2"`
	// Next is the value of After for the next page. It also covers the events that did not match.
	Next uint64 `wire:"3"`
	More bool   `wire:"4"` // there already are events after Next
}
