// Package event defines the cluster's event stream: changes of jobs, nodes, node health and
// controllers, in the order in which they were committed.
//
// The state machine creates the events as it applies Raft entries, so every controller numbers them
// alike and a reader can continue on any of them. A [Filter] selects events. An [Alert] is a
// problem that is reported to the site's webhook or program.
//
// The package is deterministic and does no I/O.
package event

import (
	"slices"
	"strings"

	"muster/health"
	"muster/internal/taskset"
	"muster/job"
)

// Event is one change in the cluster. It is immutable once it is stored. The field that is named
// after the event's category is set, unless Type is Dropped.
type Event struct {
	// Cursor is the event's position in the stream. It starts at 1 and only increases.
	Cursor     uint64             `wire:"1"`
	At         job.Time           `wire:"2"` // state time of the Raft entry
	Type       Type               `wire:"3"`
	Job        *Job               `wire:"4"`
	Node       *Node              `wire:"5"`
	Health     *health.Transition `wire:"6"`
	Controller *Controller        `wire:"7"`
	Dropped    Category           `wire:"8"` // the category of the events that were dropped
}

// Job describes a job, an array task or a group of pending tasks just after an event.
type Job struct {
	ID        job.ID       `wire:"1"`
	ArrayID   job.ID       `wire:"2"` // 0 outside an array
	Task      uint32       `wire:"3"` // index of a single task
	Tasks     *taskset.Set `wire:"4"` // indices of a group of tasks; nil for a single task
	HetID     job.ID       `wire:"5"` // first component of a heterogeneous job, or 0
	Attempt   uint32       `wire:"6"`
	Name      string       `wire:"7"`
	UID       uint32       `wire:"8"`
	User      string       `wire:"9"`
	Account   string       `wire:"10"`
	Partition string       `wire:"11"` // comma-separated if a pending job may use several
	Nodes     string       `wire:"12"` // hostlist expression; empty if the job has no allocation
	State     job.State    `wire:"13"`

	// These are set only for JobEnded.
	ExitCode   uint32 `wire:"14"`
	Signal     uint8  `wire:"15"`
	FailedNode string `wire:"16"`
	Requeuing  bool   `wire:"17"` // the job will return to the queue

	// These are set only for JobInterrupted and JobRecovered, with FailedNode. JobEnded has the Cause of a usage limit.
	Cause       job.Cause   `wire:"140"`
	Outcome     job.Outcome `wire:"141"`
	Replacement string      `wire:"142"`

	Resize *job.Resize `wire:"290"` // set only for JobResized

	// These are set only for JobGPUsIdle: the GPUs that the job holds, and those that have been idle for long.
	GPUs uint64        `wire:"340,since=2"`
	Idle *job.IdleGPUs `wire:"341,since=2"`
}

// Node describes a node just after an event.
type Node struct {
	Name   string `wire:"1"`
	Reason string `wire:"2"` // why the node is out of service
	User   string `wire:"3"` // author of Reason
}

// Controller describes a period in which the cluster had no leader. The period ends with the event.
type Controller struct {
	Leader string   `wire:"1"` // name of the new leader; empty if the leader did not change
	Since  job.Time `wire:"2"` // start of the period
}

// Category groups event types by their subject.
type Category string

// Event categories.
const (
	Jobs        Category = "job"
	Nodes       Category = "node"
	Health      Category = "health"
	Controllers Category = "controller"
)

// Categories returns all categories.
func Categories() []Category { return []Category{Jobs, Nodes, Health, Controllers} }

// Type names the change that an event describes, in the form "category.change".
type Type string

// Event types. [HealthType] returns those of health events.
const (
	JobSubmitted Type = "job.submitted"
	JobHeld      Type = "job.held"
	JobReleased  Type = "job.released"
	JobStarted   Type = "job.started"
	JobSuspended Type = "job.suspended"
	JobResumed   Type = "job.resumed"
	JobEnded     Type = "job.ended"
	JobRequeued  Type = "job.requeued"

	JobInterrupted Type = "job.interrupted"
	JobRecovered   Type = "job.recovered"
	JobResized     Type = "job.resized"

	JobGPUsIdle Type = "job.gpus-idle" // since version 2
	JobGPUsUsed Type = "job.gpus-used" // since version 2

	NodeUp            Type = "node.up"
	NodeDown          Type = "node.down"
	NodeNotResponding Type = "node.not-responding"
	NodeResponding    Type = "node.responding"
	NodeDrained       Type = "node.drained"
	NodeResumed       Type = "node.resumed"
	NodeInvalid       Type = "node.invalid"
	NodeRebooted      Type = "node.rebooted"
	NodeRemoved       Type = "node.removed"

	NodePoweringDown Type = "node.powering-down"
	NodePoweredDown  Type = "node.powered-down"
	NodePoweringUp   Type = "node.powering-up"
	NodePoweredUp    Type = "node.powered-up"

	ControllerElected Type = "controller.elected"
	ControllerOutage  Type = "controller.outage"

	// Dropped stands for events of one category that are no longer retained. It has the cursor and
	// time of the last of them.
	Dropped Type = "dropped"
)

// HealthType returns the type of the event for a kind of health transition.
func HealthType(kind health.TransitionKind) Type { return Type(string(Health) + "." + kind.String()) }

// Types returns the types that a Filter can select, which are all but Dropped.
func Types() []Type {
	var healthTypes []Type
	for kind := health.Raised; kind.String() != ""; kind++ {
		healthTypes = append(healthTypes, HealthType(kind))
	}
	return slices.Concat(
		[]Type{JobSubmitted, JobHeld, JobReleased, JobStarted, JobSuspended, JobResumed, JobEnded, JobRequeued, JobInterrupted, JobRecovered, JobResized},
		[]Type{JobGPUsIdle, JobGPUsUsed},
		[]Type{NodeUp, NodeDown, NodeNotResponding, NodeResponding, NodeDrained, NodeResumed, NodeInvalid, NodeRebooted, NodeRemoved},
		[]Type{NodePoweringDown, NodePoweredDown, NodePoweringUp, NodePoweredUp},
		healthTypes,
		[]Type{ControllerElected, ControllerOutage},
	)
}

// Category returns the part of t before the dot.
func (t Type) Category() Category {
	category, _, _ := strings.Cut(string(t), ".")
	return Category(category)
}

// Category returns the event's category or, for Dropped, that of the events it stands for.
func (e *Event) Category() Category {
	if e.Type == Dropped {
		return e.Dropped
	}
	return e.Type.Category()
}

// baseSize approximates the bytes that an event takes in memory, apart from its strings and lists.
const baseSize = 256

// Size approximates the bytes that e takes in memory. It depends only on the event's content.
func (e *Event) Size() int {
	size := baseSize
	if j := e.Job; j != nil {
		size += len(j.Name) + len(j.Partition) + len(j.Nodes) + j.Tasks.Bytes()
	}
	if n := e.Node; n != nil {
		size += len(n.Reason)
	}
	return size + transitionSize(e.Health)
}

func transitionSize(t *health.Transition) int {
	if t == nil {
		return 0
	}
	size := len(t.Detail) + 4*len(t.Jobs)
	if c := t.Condition; c != nil {
		size += baseSize + len(c.Finding.Device) + len(c.Finding.Serial) + len(c.Finding.Summary) + len(c.Finding.Evidence)
	}
	return size
}
