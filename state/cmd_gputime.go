package state

import (
	"muster/accounting"
	"muster/job"
)

// RecordGPUTime adds the sum of the leader's samples of all GPUs during an interval to the ledger.
type RecordGPUTime struct {
	From  job.Time             `wire:"1,since=2"`
	To    job.Time             `wire:"2,since=2"`
	Times []accounting.GPUTime `wire:"3,since=2"`
}

// Kind implements Command.
func (*RecordGPUTime) Kind() Kind { return KindRecordGPUTime }

// Event returns the record of the interval.
func (c *RecordGPUTime) Event() *accounting.Event {
	return &accounting.Event{Kind: accounting.GPUsSampled, From: c.From, To: c.To, GPUs: c.Times}
}

func (c *RecordGPUTime) apply(m *Machine) Result {
	if c.From <= 0 || c.From >= c.To || c.To > m.work.now {
		return Result{Code: Invalid, Text: "the samples of GPUs must cover an interval in the past"}
	}
	m.recordEvent(c.Event())
	return Result{}
}
