package job

import "fmt"

// PendingReason is a Reason with its particulars. The zero value means that there is no reason.
type PendingReason struct {
	Reason Reason
	// Unavailable is the number of unavailable nodes that the job waits for. If it is not 0, Detail
	// only names them, or the first few.
	Unavailable uint32
	Detail      string // for people: which node, which limit, how much is missing
}

// IsSet reports whether p holds a reason.
func (p PendingReason) IsSet() bool { return p.Reason != ReasonNone }

// Describe returns the detail in a form that can stand alone, which for unavailable nodes is Slurm's.
func (p PendingReason) Describe() string {
	if p.Unavailable > 0 {
		return "UnavailableNodes:" + p.Detail
	}
	return p.Detail
}

// NodesUnavailable returns the reason of a job that waits for count unavailable nodes with the given
// names.
func NodesUnavailable(count int, names string) PendingReason {
	return PendingReason{Reason: ReasonReqNodeNotAvail, Unavailable: uint32(count), Detail: names}
}

// With returns the reason with a detail text.
func (r Reason) With(detail string) PendingReason {
	return PendingReason{Reason: r, Detail: detail}
}

// Withf is like With, and formats the detail like fmt.Sprintf.
func (r Reason) Withf(format string, args ...any) PendingReason {
	return r.With(fmt.Sprintf(format, args...))
}
