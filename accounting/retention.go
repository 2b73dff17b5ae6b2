package accounting

import (
	"slices"
	"time"

	"muster/job"
)

// Retention holds the purge cutoffs of the job history: records that ended before a cutoff are
// purged. Each cutoff is the start of a month in UTC, or 0 to keep everything. Cutoffs only
// advance, because purged data cannot come back.
type Retention struct {
	Jobs   job.Time `wire:"1"` // job records and incidents
	Steps  job.Time `wire:"2"` // steps of retained jobs
	Events job.Time `wire:"3"` // node events, reservation events, audit records and health transitions
	Usage  job.Time `wire:"4"` // usage data for reports
}

func (r *Retention) cutoffs() []*job.Time { return []*job.Time{&r.Jobs, &r.Steps, &r.Events, &r.Usage} }

// Advance moves each cutoff forward to the one in o, if that is later, and reports whether any
// moved.
func (r *Retention) Advance(o Retention) bool {
	dst := r.cutoffs()
	src := o.cutoffs()
	advanced := false
	for i := range dst {
		if *src[i] > *dst[i] {
			*dst[i] = *src[i]
			advanced = true
		}
	}
	return advanced
}

// PurgesMore reports whether r purges more than before did of the records that ended in [first,
// last).
func (r Retention) PurgesMore(before Retention, first, last job.Time) bool {
	old := before.cutoffs()
	now := r.cutoffs()
	for i := range now {
		if *now[i] > max(first, *old[i]) && *old[i] < last {
			return true
		}
	}
	return false
}

// usageSlack, in milliseconds, keeps usage data for an extra day. Rollups are built from records
// and are retained from the start of a month in the cluster's time zone, not in UTC.
const usageSlack = 24 * 3600 * 1000

// UsageStart returns the start of the retained rollups in the given time zone, in Unix seconds, or
// 0 if all are retained.
func (r Retention) UsageStart(zone *time.Location) int64 {
	if r.Usage == 0 {
		return 0
	}
	y, m, _ := r.Usage.Std().UTC().Date()
	return time.Date(y, m, 1, 0, 0, 0, 0, zone).Unix()
}

// Reduce returns the part of rec that is retained. While usage is retained, the reduced record still
// yields the same rollups. After that only the end time remains, which assigns the record to a
// month of the ledger.
func (r Retention) Reduce(rec *Record) Record {
	end := rec.End()
	keepUsage := end >= r.Usage-usageSlack
	switch {
	case (rec.Audit != nil || rec.Health != nil) && end < r.Events:
		return Record{PurgedEnd: end}
	case rec.Incident != nil && end < r.Jobs, rec.Correction != nil && end < r.Jobs && !keepUsage:
		return Record{PurgedEnd: end}
	case rec.Event != nil && end < r.Events:
		if !keepUsage {
			return Record{PurgedEnd: end}
		}
		e := *rec.Event
		e.Reason = ""
		e.User = ""
		e.Nodes = nil
		e.GPUs = LargestGPUTimes(slices.Clone(e.GPUs), 0)
		return Record{Event: &e}
	case rec.UsageOnly != nil && !keepUsage, rec.Job != nil && end < r.Jobs && !keepUsage:
		return Record{PurgedEnd: end}
	case rec.Job != nil && end < r.Jobs:
		return Record{UsageOnly: usageOnly(rec.Job)}
	case rec.Job != nil && end < r.Steps && len(rec.Job.Attempt.Steps) > 0:
		return Record{Job: withoutSteps(rec.Job)}
	}
	return *rec
}

func withoutSteps(j *job.Job) *job.Job {
	out := *j
	out.Attempt.Steps = nil
	return &out
}

// usageOnly returns the fields of a job record that package rollup needs.
func usageOnly(j *job.Job) *job.Job {
	period := *j.Period(0)
	period.Nodes = ""
	period.Spares = ""
	out := &job.Job{
		Account: j.Account,
		QOS:     j.QOS,
		Owner:   &job.Owner{UID: j.Owner.UID, GID: j.Owner.GID, User: j.Owner.User},
		Request: &job.Request{WCKey: j.Request.WCKey},
		Times:   job.Times{Start: j.Times.Start, End: j.Times.End},
		Attempt: job.Attempt{Record: &period, WaitTimes: j.Attempt.WaitTimes},
	}
	if a := j.Alloc; a != nil {
		out.Alloc = &job.Allocation{Partition: a.Partition, Reservation: a.Reservation, GPUUsage: a.GPUUsage}
	}
	return out
}
