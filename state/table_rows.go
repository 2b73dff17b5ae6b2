package state

import (
	"muster/accounting"
	"muster/event"
	"muster/health"
	"muster/internal/bitset"
	"muster/internal/paged"
	"muster/internal/version"
	"muster/job"
	"muster/partition"
)

// jobRow is a job record together with the job table's bookkeeping for it.
type jobRow struct {
	job.Job
	owner       *ownerRow
	request     *requestRow
	hash        Hash
	hashed      bool        // hash is valid and included in the state hash
	endedSteps  *endedStep  // steps that ended while the job runs; Steps has the running ones
	parts       *jobParts   // set by hashParts
	holdAtSplit job.Hold    // hold of the array record that the row was split off
	tasks       uint32      // number of array tasks in the record; 0 outside arrays
	lastOutbox  uint64      // outbox number of the job's latest record, or 0
	epoch       paged.Epoch // epoch that created the row
}

// ownerRow is an interned job.Owner, shared by all jobs with an equal owner.
type ownerRow struct {
	job.Owner
	hash Hash
	size int // wire.Size of the owner
}

// requestRow is an interned job.Request, shared by all jobs with an equal request.
type requestRow struct {
	job.Request
	hash Hash
	size int // wire.Size of the request
}

// outboxRow is one outbox record: an ended attempt, an accounting event, an audit record, a
// history correction, a health transition or an incident. Exactly one of the pointers is set.
type outboxRow struct {
	job        *jobRow
	event      *accounting.Event
	audit      *accounting.Audit
	correction *accounting.Correction
	transition *health.Transition
	incident   *job.Incident
	hash       Hash
}

type nodeRow struct {
	partition.Node
	hash Hash
}

type partitionRow struct {
	partition.Partition
	members *bitset.Set
	hash    Hash
}

type reservationRow struct {
	partition.Reservation
	members *bitset.Set
	hash    Hash
}

// counters holds the sequence counters and other scalar values of the state.
type counters struct {
	Job         job.ID          `wire:"1"` // next job ID
	Node        job.NodeID      `wire:"2"` // next node ID
	SLUID       uint64          `wire:"3"` // next SLUID
	Outbox      uint64          `wire:"4"` // next outbox number, starting at 1
	Result      uint64          `wire:"5"` // next key in the results table
	Priority    uint32          `wire:"6"` // next default job priority; counts down
	Version     version.Cluster `wire:"7"` // cluster version
	Mail        uint64          `wire:"8"` // number of the most recently queued mail
	MailDropped uint64          `wire:"9"` // mails dropped because the queue was full

	Wakeup uint64 `wire:"22"` // number of the most recently deferred wakeup

	UsageAt       job.Time `wire:"10"` // time up to which running jobs have been charged
	UsageReset    job.Time `wire:"11"` // most recent scheduled usage reset
	JobCompCursor uint64   `wire:"12"` // see SetJobCompCursor

	Retention accounting.Retention `wire:"13"` // retention cutoffs of the ledgers

	OutageStart job.Time `wire:"20"` // see Snapshot.LastOutage
	OutageEnd   job.Time `wire:"21"`
	Restore     uint64   `wire:"23"` // see Snapshot.History

	Cursor        uint64 `wire:"76"` // see Snapshot.LastCursor
	WebhookCursor uint64 `wire:"77"` // see alertCursor
	ProgramCursor uint64 `wire:"78"`

	Backups Backups `wire:"330,since=2"`

	DaemonAlerts []event.DaemonAlert `wire:"79"` // replaced, never modified

	ExportedAt job.Time      `wire:"255"` // see Snapshot.ExportedAt
	Service    job.ServiceID `wire:"275"` // ID of the most recently created service

	Witnesses *partition.Witnesses `wire:"310,since=2"` // replaced, never modified; nil before the first

	Calendar      *accounting.Calendar `wire:"311,since=2"` // replaced, never modified; nil until spending is counted
	SpendingSince job.Time             `wire:"312,since=2"` // see Snapshot.SpendingSince
}

// firstPriority is the value from which default job priorities count down, as in Slurm.
const firstPriority = 4294901759

func nodeSet(nodes []job.NodeID) *bitset.Set {
	s := &bitset.Set{}
	for _, n := range nodes {
		s.Add(int(n))
	}
	return s
}
