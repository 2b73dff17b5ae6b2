package job

// WaitRange is how much longer a pending job is expected to wait, in milliseconds. The zero value
// means that there is no estimate.
type WaitRange struct {
	Min Time `wire:"1"`
	Max Time `wire:"2"`
}

// IsKnown reports whether there is an estimate.
func (w WaitRange) IsKnown() bool { return w.Max > 0 }

// Before returns the part of the range up to a job's latest start, which is 0 if it has none. If the
// whole range is later, the job may start at any time until then.
func (w WaitRange) Before(latest, now Time) WaitRange {
	if latest == 0 {
		return w
	}
	w.Max = min(w.Max, max(1, latest-now))
	if w.Min >= w.Max {
		w.Min = 0
	}
	return w
}
