package job

// This file has the terms in which the scheduler describes guarantees to users. Package sched/quota
// has the rules. Counts are in the unit of their TRES, with memory in MB.

// Cover says which guarantee has room for a job.
type Cover uint8

// The covers.
const (
	Borrowing       Cover = iota // none
	CoveredByParent              // only that of an account above, which does not hold against its sub-accounts
	Covered                      // that from which its account draws
)

// String returns the name that scontrol, muster quota and the REST API show.
func (c Cover) String() string {
	switch c {
	case Covered:
		return "Covered"
	case CoveredByParent:
		return "CoveredByParent"
	}
	return "Borrowing"
}

// Charge is what a job counts against a guarantee of one TRES.
type Charge struct {
	TRES    string `wire:"1"`
	Count   uint64 `wire:"2"` // 0 if the job makes only a fraction of an accelerator unusable
	Blocked uint64 `wire:"3"` // the part of Count that it makes unusable without holding it
}

// Standing is how guarantees regard a running job. It changes as other jobs of its account start and end.
type Standing struct {
	Cover   Cover    `wire:"1"`
	Charges []Charge `wire:"2"` // of all components of a heterogeneous job
	// ExemptUntil is the end of its minimum run time, or 0 if it can be neither reclaimed nor moved.
	ExemptUntil Time `wire:"3"`
}

// ReclaimableAt returns from when another account can reclaim the job, or 0 if none can.
func (s *Standing) ReclaimableAt() Time {
	if s.Cover == Covered {
		return 0
	}
	return s.ExemptUntil
}

// Claim is how guarantees regard a pending job, or the next task of an array.
type Claim struct {
	Cover Cover `wire:"1"`
	// From is set if Cover holds only from then on, and AfterUnlimited if it holds only once a job without
	// a time limit has ended.
	From           Time   `wire:"2"`
	AfterUnlimited bool   `wire:"3"`
	Displaces      bool   `wire:"4"` // Cover holds in place of its account's jobs of a lower QOS
	Needs          []Need `wire:"5"`
	// Exceptions says why a job with cover waits longer than the minimum run time and the grace time.
	Exceptions []Obstacle `wire:"6"`
}

// IsLater reports whether the job has to wait for room in the guarantee.
func (c *Claim) IsLater() bool { return c.From != 0 || c.AfterUnlimited }

// Need compares the charge of a job that would start now with the guarantee from which it draws, at the
// time of its run when that is fullest.
type Need struct {
	Charge     Charge `wire:"1"`
	Account    string `wire:"2"` // has the guarantee; empty if the remaining fields are private
	Guaranteed uint64 `wire:"3"` // without what Account has passed on to sub-accounts
	Used       uint64 `wire:"4"` // by running jobs
	Booked     uint64 `wire:"5"` // by pending jobs ahead
	Excess     uint64 `wire:"6"` // of all these and the job over the guarantee; 0 if the job fits
}

// Obstacle is something that keeps a job within its guarantee from getting its resources back in time.
type Obstacle uint8

// The obstacles.
const (
	NoObstacle Obstacle = iota

	// Why another job is not reclaimed.
	ObstacleInteractive
	ObstacleNoRequeue
	ObstaclePreemptOff
	ObstacleNotCharged      // it uses nothing that is guaranteed
	ObstacleCovered         // its account cannot spare it
	ObstacleCoveredTogether // its account cannot spare it along with the others in the way
	ObstacleLongerTerms     // its exempt time or grace time exceeds the cluster's
	ObstacleJobAhead
	ObstacleReservation

	// Why a covered job is not moved.
	ObstacleWouldNotRestart
	ObstacleNotSmaller
	ObstacleNamesItsNodes
	ObstacleMovedBefore
	ObstacleNoRoomElsewhere

	// These concern no other job.
	ObstacleOvercommitted // guarantees exceed the capacity in service
	ObstacleNodesUnavailable
	ObstacleOwnLimits
	ObstacleDeadline
)
