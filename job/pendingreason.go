package job

import "fmt"

// PendingReason is a Reason with its particulars. The zero value means that there is no reason.
type PendingReason struct {
	Reason Reason
	Detail string // for people: which node, which limit, how much is missing
}

// IsSet reports whether p holds a reason.
func (p PendingReason) IsSet() bool { return p.Reason != ReasonNone }

// With returns the reason with a detail text.
func (r Reason) With(detail string) PendingReason {
	return PendingReason{Reason: r, Detail: detail}
}

// Withf is like With, and formats the detail like fmt.Sprintf.
func (r Reason) Withf(format string, args ...any) PendingReason {
	return r.With(fmt.Sprintf(format, args...))
}
