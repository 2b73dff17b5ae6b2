package job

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
	Total   uint64 `wire:"1"`
	Max     uint64 `wire:"2"`
	Min     uint64 `wire:"3"`
	MaxTask uint32 `wire:"4"`
	MinTask uint32 `wire:"5"`
	// MaxNode and MinNode are indices into the step's Nodes.
	MaxNode uint32 `wire:"6"`
	MinNode uint32 `wire:"7"`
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
