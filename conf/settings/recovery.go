package settings

import "muster/job"

// Recovery holds the cluster's defaults for jobs that recover in place ([recovery] in cluster.toml).
type Recovery struct {
	SpareWait   uint32 `wire:"1"` // seconds that a job waits for a replacement node
	MaxRestarts uint32 `wire:"2"` // see lifecycle.Budget
	// MaxRestartsLimit is the highest --max-restarts that a job may request. It is at least MaxRestarts.
	MaxRestartsLimit uint32 `wire:"4"`
	MaxBackoff       uint32 `wire:"3"` // seconds; the longest delay of a recovery that soon follows another

	StackDumpProgram    string `wire:"15"` // run on each node of a hung job; "" for none
	StackDumpTimeout    uint32 `wire:"16"` // seconds
	StackDumpPrivileged bool   `wire:"17"` // run it as noded's user instead of the job's

	StragglerWindow  uint32 `wire:"23"` // seconds; 0 disables straggler detection
	StragglerWindows uint32 `wire:"24"` // consecutive slow windows that make a straggler
	StragglerPercent uint32 `wire:"25"` // minimum slowdown relative to the median

	// ResumeAfterTimeLimit allows requeueing a job that has saved a checkpoint at its time limit.
	ResumeAfterTimeLimit bool `wire:"27"`
}

// SpareWaitFor returns the number of seconds that a job with request q waits for a replacement node.
func (r *Recovery) SpareWaitFor(q *job.Request) uint32 {
	if q.Recovery.SpareWait != nil {
		return *q.Recovery.SpareWait
	}
	return r.SpareWait
}

// MaxRestartsFor returns how often a job with request q may recover.
func (r *Recovery) MaxRestartsFor(q *job.Request) uint32 {
	if q.Recovery.MaxRestarts != nil {
		return *q.Recovery.MaxRestarts
	}
	return r.MaxRestarts
}
