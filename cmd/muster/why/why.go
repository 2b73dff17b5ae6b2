// Package why formats the output of muster why.
package why

import (
	"fmt"
	"strings"
	"time"

	"muster/api"
	"muster/job"
)

// Format returns the explanation for a job, with times in the cluster's time zone.
func Format(r *api.WhyReply) string {
	zone, err := time.LoadLocation(r.Zone)
	if err != nil {
		zone = time.UTC
	}
	at := func(t job.Time) string { return t.Std().In(zone).Format("2006-01-02T15:04:05") }
	var text strings.Builder
	if r.State != job.Pending {
		fmt.Fprintf(&text, "Job %s is not pending; its state is %s.\n", r.Job, r.State)
		return text.String()
	}
	fmt.Fprintf(&text, "Job %s is pending. Jobs ahead of it in the queue: %d.\n", r.Job, r.Ahead)
	for _, w := range r.Reasons {
		fmt.Fprintf(&text, "  %s: %s\n", w.Reason, w.Detail)
	}
	switch {
	case r.Planned != 0 && r.Nodes != "":
		fmt.Fprintf(&text, "It is expected to start at %s on %s.\n", at(r.Planned), r.Nodes)
	case r.Planned != 0:
		fmt.Fprintf(&text, "It is expected to start at %s.\n", at(r.Planned))
	default:
		fmt.Fprintf(&text, "It has no expected start time.\n")
	}
	for _, b := range r.Blockers {
		fmt.Fprintf(&text, "  ahead: job %d takes %d of the nodes it could use, starting at %s\n", b.Job, b.Nodes, at(b.Start))
	}
	for i, c := range r.Suggestions {
		if i == 0 {
			fmt.Fprintf(&text, "It would start sooner with any of these changes:\n")
		}
		fmt.Fprintf(&text, "  %s: at %s\n", c.Change, at(c.Start))
	}
	return text.String()
}
