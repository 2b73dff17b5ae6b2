package api

import "muster/job"

// NodeStepsRequest asks a node which steps are running on it.
type NodeStepsRequest struct {
	Node string `wire:"1"`
}

// NodeStepsReply lists the steps on a node, sorted by job and step.
type NodeStepsReply struct {
	Steps []NodeStep `wire:"1"`
}

// NodeStep is a step running on one node. The batch script counts as a step (job.BatchStep).
type NodeStep struct {
	Job       job.ID     `wire:"1"`
	Step      job.StepID `wire:"2"`
	UID       uint32     `wire:"3"`
	End       job.Time   `wire:"4"` // when the job's time limit expires; 0 if it has none
	Processes []Process  `wire:"5"`
}

// Process is one process of a step.
type Process struct {
	PID       uint32 `wire:"1"`
	IsTask    bool   `wire:"2"` // the task itself rather than one of its descendants
	Rank      uint32 `wire:"3"` // the task's global rank
	LocalRank uint32 `wire:"4"` // the task's index on its node
}

// LogLevelRequest sets the log level of daemons until they restart.
type LogLevelRequest struct {
	Level int32    `wire:"1"` // a log/slog level
	Nodes []string `wire:"2"` // nodes to change; empty for the controllers
}

// LogsRequest requests the daemon log lines that mention a job.
type LogsRequest struct {
	Job   job.ID   `wire:"1"`
	Nodes []string `wire:"2"` // nodes to query in addition to the controllers
	// ForBundle asks for the controllers' latest lines without secrets, instead of those about a job.
	ForBundle bool `wire:"3,since=2"`
}

// LogsReply holds the matching lines that the daemons still have buffered, oldest first.
type LogsReply struct {
	Lines        []LogLine `wire:"1"`
	Unresponsive []string  `wire:"2"` // daemons that did not respond
}

// LogLine is one line of a daemon's log.
type LogLine struct {
	At   job.Time `wire:"1"` // by the clock of the daemon's host
	From string   `wire:"2"` // name of the controller or node
	Text string   `wire:"3"`
}
