package accounting

import (
	"time"

	"muster/internal/wire"
	"muster/job"
)

// Kept says from which ends on records are kept; all are the start of a month in UTC, and
// 0 keeps all. It only ever rises: what was deleted does not come back.
type Kept struct {
	Jobs   job.Time // of jobs
	Steps  job.Time // of steps of jobs that are kept
	Events job.Time // of nodes, reservations and changes that people asked for
	Usage  job.Time // what was used, as reports sum it up
}

// Code implements wire.Message.
func (k *Kept) Code(c *wire.Coder) {
	for i, t := range k.all() {
		wire.Int(c, i+1, t)
	}
}

func (k *Kept) all() []*job.Time { return []*job.Time{&k.Jobs, &k.Steps, &k.Events, &k.Usage} }

// Raise takes over what is later in another one, and tells whether anything is.
func (k *Kept) Raise(o Kept) bool {
	mine := k.all()
	theirs := o.all()
	raised := false
	for i := range mine {
		if *theirs[i] > *mine[i] {
			*mine[i], raised = *theirs[i], true
		}
	}
	return raised
}

// Reduces tells whether it leaves less of records that ended in [first, last) than an
// earlier one did.
func (k Kept) Reduces(before Kept, first, last job.Time) bool {
	old := before.all()
	now := k.all()
	for i := range now {
		if *now[i] > max(first, *old[i]) && *old[i] < last {
			return true
		}
	}
	return false
}

// usageSlack covers the time zones: sums are kept from the start of a month in the
// cluster's zone on, and are made from records.
const usageSlack = 24 * 3600 * 1000

// UsageFrom is when the sums that are kept begin in a time zone, in seconds since the epoch.
func (k Kept) UsageFrom(zone *time.Location) int64 {
	if k.Usage == 0 {
		return 0
	}
	y, m, _ := k.Usage.Std().UTC().Date()
	return time.Date(y, m, 1, 0, 0, 0, 0, zone).Unix()
}

// Reduce is what stays of a record. What was used can still be summed up from it, to the
// same numbers, as long as that is kept; then only the end is left, which says where among
// the months of the ledger the record belongs.
func (k Kept) Reduce(r *Record) Record {
	end := r.End()
	counts := end >= k.Usage-usageSlack
	switch {
	case r.Audit != nil && end < k.Events:
		return Record{Gone: end}
	case r.Correction != nil && end < k.Jobs && !counts:
		return Record{Gone: end}
	case r.Event != nil && end < k.Events:
		if !counts {
			return Record{Gone: end}
		}
		e := *r.Event
		e.Reason = ""
		e.By = ""
		e.Nodes = nil
		return Record{Event: &e}
	case r.Used != nil && !counts, r.Job != nil && end < k.Jobs && !counts:
		return Record{Gone: end}
	case r.Job != nil && end < k.Jobs:
		return Record{Used: usedBy(r.Job)}
	case r.Job != nil && end < k.Steps && len(r.Job.Steps) > 0:
		return Record{Job: withoutSteps(r.Job)}
	}
	return *r
}

// withoutSteps is a job with the use of its steps counted as that of its script.
func withoutSteps(j *job.Job) *job.Job {
	out := *j
	out.Steps = nil
	for i := range j.Steps {
		s := &j.Steps[i]
		if s.ID == job.BatchStep || s.ID == job.ExternStep {
			continue // in End.Usage
		}
		out.End.Usage.UserUS += s.Usage.UserUS
		out.End.Usage.SystemUS += s.Usage.SystemUS
		out.End.Usage.MaxRSSKB = max(out.End.Usage.MaxRSSKB, s.Usage.MaxRSSKB)
	}
	return &out
}

// usedBy is the part of a job's record that sums are made from (accounting/rollup).
func usedBy(j *job.Job) *job.Job {
	j = withoutSteps(j)
	out := &job.Job{State: j.State, Flags: j.Flags, Account: j.Account, QOS: j.QOS, Owner: &job.Owner{UID: j.Owner.UID, GID: j.Owner.GID, User: j.Owner.User}, Array: job.Array{Waiting: j.Array.Waiting},
		Request: &job.Request{WCKey: j.Request.WCKey, Size: job.Size{MinCPUs: j.Request.Size.MinCPUs}},
		Times:   job.Times{Eligible: j.Times.Eligible, Start: j.Times.Start, End: j.Times.End, Resized: j.Times.Resized},
		End:     job.Result{Usage: job.Usage{UserUS: j.End.Usage.UserUS, SystemUS: j.End.Usage.SystemUS, MaxRSSKB: j.End.Usage.MaxRSSKB}}}
	out.Waits = j.Waits
	if a := j.Alloc; a != nil {
		held := *a
		held.Nodes = make([]job.Share, len(a.Nodes))
		for i := range a.Nodes {
			held.Nodes[i] = job.Share{Devices: a.Nodes[i].Devices}
		}
		out.Alloc = &held
	}
	return out
}
