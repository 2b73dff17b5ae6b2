package job

import "muster/internal/wire"

// Per-task usage metrics. They index Step.Ranges.
const (
	MetricCPU     = iota // user plus system time in microseconds
	MetricRSS            // peak resident memory in KB
	MetricVMSize         // peak virtual memory in KB
	MetricPages          // major page faults
	MetricRead           // KB read
	MetricWritten        // KB written
	numMetrics
)

// UsageRange summarizes one usage metric over the tasks of a step.
type UsageRange struct {
	Total, Max, Min  uint64
	MaxTask, MinTask uint32
	MaxNode, MinNode uint32 // indices into the step's Nodes
}

// Code implements wire.Message.
func (u *UsageRange) Code(c *wire.Coder) {
	c.Uint64(1, &u.Total)
	c.Uint64(2, &u.Max)
	c.Uint64(3, &u.Min)
	wire.Uint(c, 4, &u.MaxTask)
	wire.Uint(c, 5, &u.MinTask)
	wire.Uint(c, 6, &u.MaxNode)
	wire.Uint(c, 7, &u.MinNode)
}

// metrics returns the usage of one task, indexed by metric.
func (u *Usage) metrics() [numMetrics]uint64 {
	return [...]uint64{u.UserUS + u.SystemUS, u.MaxRSSKB, u.MaxVMKB, u.MaxPages, u.ReadKB, u.WrittenKB}
}

// AddTaskUsage adds the usage of a task on a node to ranges, which has one element per metric, and
// returns the result. If ranges is nil, it is allocated. On a tie for the minimum or maximum, the
// task added first is kept.
func AddTaskUsage(ranges []UsageRange, node, task uint32, u *Usage) []UsageRange {
	first := len(ranges) != numMetrics
	if first {
		ranges = make([]UsageRange, numMetrics)
	}
	for i, n := range u.metrics() {
		r := &ranges[i]
		r.Total += n
		if first || n > r.Max {
			r.Max = n
			r.MaxTask = task
			r.MaxNode = node
		}
		if first || n < r.Min {
			r.Min = n
			r.MinTask = task
			r.MinNode = node
		}
	}
	return ranges
}

// UsageRanges returns the usage ranges of an ended step. A single-task step stores only its total
// usage, so its ranges are derived from that.
func (s *Step) UsageRanges() []UsageRange {
	if len(s.Ranges) == numMetrics {
		return s.Ranges
	}
	return AddTaskUsage(nil, 0, 0, &s.Usage)
}

// AcceptsRanges reports whether ranges is valid for the step: it has one element per metric and
// refers only to tasks and nodes that the step has.
func (s *Step) AcceptsRanges(ranges []UsageRange) bool {
	for i := range ranges {
		r := &ranges[i]
		if int(max(r.MaxNode, r.MinNode)) >= len(s.Nodes) || max(r.MaxTask, r.MinTask) >= s.Tasks {
			return false
		}
	}
	return len(ranges) == numMetrics
}
