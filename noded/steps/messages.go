package steps

import (
	"fmt"
	"time"

	"muster/api/pb"
	"muster/job"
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
	switch job.State(e.State) {
	case job.Failed:
		return fmt.Sprintf("slurmstepd: error: *** %s ON %s FAILED (non-zero exit code or other failure mode) ***\n", subject, node)
	case job.Timeout, job.Deadline:
		reason = ReasonTimeLimit
		if e.UsageLimit != "" {
			reason = " DUE TO USAGE LIMIT: " + e.UsageLimit
		}
	case job.Preempted:
		reason = ReasonPreempted
	case job.NodeFail:
		reason = " DUE TO NODE FAILURE, SEE SLURMCTLD LOG FOR DETAILS"
	case job.Pending:
		reason = " DUE TO JOB REQUEUE"
	case job.Cancelled:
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
