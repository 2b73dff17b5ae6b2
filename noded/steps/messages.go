package steps

import (
	"fmt"
	"time"

	"muster/api/pb"
)

// Termination reasons for CancelledLine, in Slurm's wording.
const (
	ByTerm  = " DUE to SIGNAL Terminated"
	ByKill  = " DUE to SIGNAL Killed"
	ByLimit = " DUE TO TIME LIMIT"
)

// TerminationLine returns the line that Slurm writes to the output of a terminated job or step.
// subject is, for example, "JOB 7".
func EndLine(l *pb.Launch, subject, node string, e *pb.Ending, now time.Time) string {
	reason := ""
	switch e.Why {
	case "FAILED":
		return fmt.Sprintf("slurmstepd: error: *** %s ON %s FAILED (non-zero exit code or other failure mode) ***\n", subject, node)
	case "TIMEOUT", "DEADLINE":
		reason = ByLimit
	case "PREEMPTED":
		reason = " DUE TO PREEMPTION"
	case "NODE_FAIL":
		reason = " DUE TO NODE FAILURE, SEE SLURMCTLD LOG FOR DETAILS"
	case "REQUEUED":
		reason = " DUE TO JOB REQUEUE"
	case "CANCELLED":
		reason = ByTerm
		if e.Now {
			reason = ByKill
		}
	}
	return CancelledLine(l, subject+" ON "+node, reason, now)
}

// CancelledLine returns Slurm's "CANCELLED AT" line, with now in the cluster's time zone. reason
// is "" or one of the Reason constants.
func CancelledLine(l *pb.Launch, subject, reason string, now time.Time) string {
	if zone, err := time.LoadLocation(l.GetInfo().GetTimeZone()); err == nil && l.GetInfo().GetTimeZone() != "" {
		now = now.In(zone)
	}
	return fmt.Sprintf("slurmstepd: error: *** %s CANCELLED AT %s%s ***\n", subject, now.Format("2006-01-02T15:04:05"), reason)
}
