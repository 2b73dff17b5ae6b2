package check

import "time"

// Timers of the cluster, the jobs and the driver, which takes them from here.
const (
	KillWait          = 5 * time.Second
	Lease             = 10 * time.Second
	SpareWait         = 15 * time.Second
	MaxBackoff        = 5 * time.Second
	ReclaimMinRunTime = 5 * time.Second
	ReclaimGraceTime  = 3 * time.Second
	HangTimeout       = 20 * time.Second
	WarningTime       = 10 * time.Second // before the time limit
	ProbeInterval     = 2 * time.Second
	RequestInterval   = time.Second
)

// openGPUs is the number of GPUs that no team is guaranteed.
const openGPUs = 4

// Defaults and documented behavior of Muster.
const (
	rounding      = time.Second        // of the times in records
	groupLifetime = time.Minute        // of a user's cached groups
	halfLife      = 7 * 24 * time.Hour // of fair-share usage
	decayPeriod   = 5 * time.Minute    // between two updates of that usage
	stallRecovery = 30 * time.Second   // after a stall, in which no job counts as hung
	reconnectTime = 10 * time.Second   // after its restart, in which a node daemon enforces no time limit
	freezeDoubt   = time.Minute        // after a freeze, in which a failure is put down to it
	silenceDoubt  = 30 * time.Second   // after a node's silence, in which the failure of a step on several nodes is put down to it
	signalDelay   = 5 * time.Second    // after a start, in which no warning is signaled
)

// Allowances for two busy cores. Time that an event may delay does not count.
const (
	// clockLag is how far Muster's times may be behind.
	clockLag = time.Second
	// beatTime is how long a live process, or a client of the driver, may go without a sign of life.
	beatTime = 3 * time.Second
	// scheduleTime is how long a job may wait while there is room for it.
	scheduleTime = 6 * time.Second
	// launchTime is how long a job may hold its nodes before its program runs.
	launchTime = 8 * time.Second
	// reactionTime is how long Muster may take to act on an exit or a timer.
	reactionTime = 5 * time.Second
	// routeTime is how long the gateway may take to follow the start, the retirement or the return of a replica.
	routeTime = 3 * time.Second
	// healthTime is how long Muster may take to report broken hardware.
	healthTime = 5 * time.Second
	// returnTime is how long a node may stay out of service after a disturbance.
	returnTime = 15 * time.Second
	// maxRecovery is how long a job with a guarantee may take to run again. On a full cluster it may have to wait for
	// a job that runs for a minute.
	maxRecovery = 2 * time.Minute
	// promptAnswer is the time within which a probe or a request counts as answered at once.
	promptAnswer = 3 * time.Second
	// maxAnswer is the longest that one may take, even during a failover.
	maxAnswer = 10 * time.Second
	// minAvailability is the share of the time in which probes must be answered at once.
	minAvailability = 0.95
	// maxServiceOutage is the longest that the service may fail, even on a full cluster.
	maxServiceOutage = time.Minute
	// minServiceAvailability is the share of the time in which it must answer.
	minServiceAvailability = 0.9
)

// Derived allowances.
const (
	// killTime is how long a process that ignores SIGTERM may outlive the decision to end it.
	killTime = KillWait + reactionTime
	// evictionTime lasts from the choice of a victim until its resources are free.
	evictionTime = ReclaimGraceTime + killTime
	// backoffTime includes the jitter that Muster adds.
	backoffTime = MaxBackoff * 5 / 4
	// restartLosses is how many requests may fail while the node daemons, through which they pass, restart.
	restartLosses = int(routeTime / RequestInterval)
	// replacementTime is how long a job that recovers in place may wait for a node, and then for the victims on it.
	replacementTime = SpareWait + evictionTime
	// ReclaimTime is the longest that an owner may wait for its program to run on borrowed GPUs.
	ReclaimTime = ReclaimMinRunTime + evictionTime + launchTime
)
