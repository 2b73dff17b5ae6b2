package api

import (
	"muster/internal/wire"
	"muster/job"
)

// RPC methods that inspect or control the daemons themselves.
const (
	MethodNodeSteps     = "node.steps"   // NodeStepsRequest, NodeStepsReply: scontrol listpids and similar
	MethodLogLevel      = "log.level"    // LogLevelRequest, ChangeReply: scontrol setdebug
	MethodLocalLogLevel = "log.level.of" // like MethodLogLevel, for the called controller only
	MethodLogs          = "log.job"      // LogsRequest, LogsReply: muster logs
	MethodLocalLogs     = "log.job.of"   // like MethodLogs, for the called controller only
)

// NodeStepsRequest asks a node which steps are running on it.
type NodeStepsRequest struct{ Node string }

// Code implements wire.Message.
func (r *NodeStepsRequest) Code(w *wire.Coder) { w.String(1, &r.Node) }

// NodeStepsReply lists the steps on a node, sorted by job and step.
type NodeStepsReply struct{ Steps []NodeStep }

// Code implements wire.Message.
func (r *NodeStepsReply) Code(w *wire.Coder) { wire.Slice(w, 1, &r.Steps) }

// NodeStep is a step running on one node. The batch script counts as a step (job.BatchStep).
type NodeStep struct {
	Job       job.ID
	Step      job.StepID
	UID       uint32
	End       job.Time // when the job's time limit expires; 0 if it has none
	Processes []Process
}

// Code implements wire.Message.
func (s *NodeStep) Code(w *wire.Coder) {
	wire.Uint(w, 1, &s.Job)
	wire.Uint(w, 2, &s.Step)
	wire.Uint(w, 3, &s.UID)
	wire.Int(w, 4, &s.End)
	wire.Slice(w, 5, &s.Processes)
}

// Process is one process of a step.
type Process struct {
	PID       uint32
	IsTask    bool   // the task itself rather than one of its descendants
	Rank      uint32 // the task's global rank
	LocalRank uint32 // the task's index on its node
}

// Code implements wire.Message.
func (p *Process) Code(w *wire.Coder) {
	wire.Uint(w, 1, &p.PID)
	w.Bool(2, &p.IsTask)
	wire.Uint(w, 3, &p.Rank)
	wire.Uint(w, 4, &p.LocalRank)
}

// LogLevelRequest sets the log level of daemons until they restart.
type LogLevelRequest struct {
	Level int32    // a log/slog level
	Nodes []string // nodes to change; empty for the controllers
}

// Code implements wire.Message.
func (r *LogLevelRequest) Code(w *wire.Coder) {
	wire.Int(w, 1, &r.Level)
	wire.Texts(w, 2, &r.Nodes)
}

// LogsRequest requests the daemon log lines that mention a job.
type LogsRequest struct {
	Job   job.ID
	Nodes []string // nodes to query in addition to the controllers
}

// Code implements wire.Message.
func (r *LogsRequest) Code(w *wire.Coder) {
	wire.Uint(w, 1, &r.Job)
	wire.Texts(w, 2, &r.Nodes)
}

// LogsReply holds the matching lines that the daemons still have buffered, oldest first.
type LogsReply struct {
	Lines        []LogLine
	Unresponsive []string // daemons that did not respond
	Zone         string   // the cluster's time zone
}

// Code implements wire.Message.
func (r *LogsReply) Code(w *wire.Coder) {
	wire.Slice(w, 1, &r.Lines)
	wire.Texts(w, 2, &r.Unresponsive)
	w.String(3, &r.Zone)
}

// LogLine is one line of a daemon's log.
type LogLine struct {
	At   job.Time // by the clock of the daemon's host
	From string   // name of the controller or node
	Text string
}

// Code implements wire.Message.
func (l *LogLine) Code(w *wire.Coder) {
	wire.Int(w, 1, &l.At)
	w.String(2, &l.From)
	w.String(3, &l.Text)
}
