package steps

import (
	"fmt"
	"time"

	"muster/api/pb"
)

// Termination reasons for CancelledLine, in Slurm's wording.
const (
	ReasonTerminated = " DUE to SIGNAL Terminated"
	ReasonKilled     = " DUE to SIGNAL Killed"
	ReasonTimeLimit  = " DUE TO TIME LIMIT"
	ReasonPreempted  = " DUE TO PREEMPTION"
)

// ErrorLine returns the line that reports an error of the node in the output of a job or step.
func ErrorLine(err error) string { return "slurmstepd: error: " + err.Error() + "\n" }

// TerminationLine returns the line that Slurm writes to the output of a terminated job or step.
// subject is, for example, "JOB 7".
func TerminationLine(l *pb.Launch, subject, node string, e *pb.Termination, now time.Time) string {
	reason := ""
	switch e.Reason {
	case "FAILED":
		return fmt.Sprintf("slurmstepd: error: *** %s ON %s FAILED (non-zero exit code or other failure mode) ***\n", subject, node)
	case "TIMEOUT", "DEADLINE":
		reason = ReasonTimeLimit
	case "PREEMPTED":
		reason = ReasonPreempted
	case "NODE_FAIL":
		reason = " DUE TO NODE FAILURE, SEE SLURMCTLD LOG FOR DETAILS"
	case "REQUEUED":
		reason = " DUE TO JOB REQUEUE"
	case "CANCELLED":
		reason = ReasonTerminated
		if e.Immediate {
			reason = ReasonKilled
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
