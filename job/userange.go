package job

import "muster/internal/wire"

// The measures of what tasks use, in the order of Step.Ranges.
const (
	UseCPU     = iota // microseconds of user and system time
	UseMemory         // kilobytes, the most at any time
	UseVirtual        // kilobytes of address space, the most at any time
	UsePages          // page faults that needed the disk
	UseRead           // kilobytes
	UseWritten        // kilobytes
	useMeasures
)

// UseRange is how one measure of use was spread over the tasks of a step.
type UseRange struct {
	Total, Max, Min  uint64
	MaxTask, MinTask uint32
	MaxNode, MinNode uint32 // numbers in the step's Nodes
}

// Code implements wire.Message.
func (u *UseRange) Code(c *wire.Coder) {
	c.Uint64(1, &u.Total)
	c.Uint64(2, &u.Max)
	c.Uint64(3, &u.Min)
	wire.Uint(c, 4, &u.MaxTask)
	wire.Uint(c, 5, &u.MinTask)
	wire.Uint(c, 6, &u.MaxNode)
	wire.Uint(c, 7, &u.MinNode)
}

// measures lists the use of one task.
func (u *Usage) measures() [useMeasures]uint64 {
	return [...]uint64{u.UserUS + u.SystemUS, u.MaxRSSKB, u.MaxVMKB, u.MaxPages, u.ReadKB, u.WrittenKB}
}

// AddTask counts what a task on a node used, one range for each measure. The first of
// tasks that used the same is named.
func AddTask(ranges []UseRange, node, task uint32, u *Usage) []UseRange {
	first := len(ranges) != useMeasures
	if first {
		ranges = make([]UseRange, useMeasures)
	}
	for i, n := range u.measures() {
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

// UseRanges are the ranges of a step that has ended, also of one with a single task, of
// which only the sum is kept.
func (s *Step) UseRanges() []UseRange {
	if len(s.Ranges) == useMeasures {
		return s.Ranges
	}
	return AddTask(nil, 0, 0, &s.Usage)
}

// MayHave tells whether ranges can be those of the step.
func (s *Step) MayHave(ranges []UseRange) bool {
	for i := range ranges {
		r := &ranges[i]
		if int(max(r.MaxNode, r.MinNode)) >= len(s.Nodes) || max(r.MaxTask, r.MinTask) >= s.Tasks {
			return false
		}
	}
	return len(ranges) == useMeasures
}
