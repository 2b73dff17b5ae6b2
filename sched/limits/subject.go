package limits

import (
	"muster/accounting"
	"muster/job"
)

// Subject identifies the set of limits that a job counts against. Jobs may share one Subject value.
type Subject struct {
	Number             int // unique among a view's shared subjects, from 1; 0 if not numbered
	Account, User, QOS string
	Granted            bool // an operator assigned the QOS
	IsHealthTest       bool
}

// SubjectOf returns the Subject of a job.
func SubjectOf(j *job.Job) Subject {
	return Subject{Account: j.Account, User: j.User(), QOS: j.QOS, Granted: j.Request.QOSByAdmin, IsHealthTest: j.Request.HealthTest != nil}
}

// MinimumUsage returns a lower bound on a job's usage. Resources that depend on the placement are
// checked once the job is placed.
func MinimumUsage(j *job.Job) accounting.InUse {
	usage := accounting.MinRequestedAnywhere(j.Request)
	usage.Jobs = 1
	return accounting.EnforcedUse(j.Request, usage)
}
