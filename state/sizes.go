package state

import (
	"fmt"

	"muster/accounting"
	"muster/internal/wire"
	"muster/job"
)

// Limits on the size of records, as measured by wire.Size. They apply to whole records, so they
// also cover a field that has no limit of its own. docs/reference/limits.md lists them.
const (
	// MaxRequestBytes limits the options of one job.
	MaxRequestBytes = 1 << 20
	// MaxStepBytes limits all steps of one attempt together.
	MaxStepBytes = 64 << 20
	// maxRunningStepBytes limits the running steps of a job, which some changes hash again.
	maxRunningStepBytes = 16 << 20
	// maxOwnerBytes limits a job's user and group names and IDs.
	maxOwnerBytes = 1 << 20
	// maxObjectBytes limits the encoding of a reservation, a partition or a node's registration.
	maxObjectBytes = 4 << 20
	// maxRegistryRecordBytes limits one account, user, association or QOS.
	maxRegistryRecordBytes = 256 << 10
)

// MaxJobBytes is an upper bound on the encoding of a job with all its steps. The other half allows
// for the allocation, the dependencies, the array's task set and the results of running steps.
const MaxJobBytes = 2 * MaxStepBytes

// stepOverhead is added to the size of each step for the memory of its fixed-size fields.
const stepOverhead = 256

// checkCommandSize rejects an oversized command of a kind that stores its contents as one record.
func checkCommandSize(e *Envelope) error {
	var object string
	switch e.Kind {
	case KindSetReservation:
		object = "reservation"
	case KindSetPartition:
		object = "partition"
	case KindNodeRegister:
		object = "node registration"
	default:
		return nil
	}
	return checkSize(object, len(e.Body), maxObjectBytes)
}

func checkSize(object string, size, limit int) error {
	if size > limit {
		return fmt.Errorf("the size of the %s is %d bytes, which exceeds the limit of %d", object, size, limit)
	}
	return nil
}

// CheckJobSizes returns an error that names the limit if one of the jobs is too large, or if
// together they would take their owner over a quota. All jobs must have the same owner. Apply
// repeats the check; handlers call it so that a rejected script never reaches the Raft log.
func (s *Snapshot) CheckJobSizes(jobs []NewJob) error { return s.checkJobSizes(&hasher{}, jobs) }

func (s *Snapshot) checkJobSizes(h *hasher, jobs []NewJob) error {
	var items []quotaItem
	for i := range jobs {
		o, q := h.measureJob(&jobs[i].Owner, &jobs[i].Request)
		if err := checkSize("job's user and groups", o.size, maxOwnerBytes); err != nil {
			return err
		}
		if err := checkSize("job's options", q.size, MaxRequestBytes); err != nil {
			return err
		}
		items = appendItems(items, &o, &q)
	}
	if len(items) == 0 {
		return nil
	}
	return s.checkQuota(items[0].uid, s.quotas.growth(items, nil))
}

// checkNewJobs is CheckJobSizes for a command that is being applied. Simulations do not maintain
// the quota table and store nothing.
func (m *Machine) checkNewJobs(jobs []NewJob) error {
	if m.changes != nil {
		return nil
	}
	return m.work.checkJobSizes(&m.hasher, jobs)
}

// checkUpdatedRequest returns an error if c would make the request of r too large, or take its
// owner over a quota. Updating one task of an array gives it a request of its own.
func (m *Machine) checkUpdatedRequest(r *jobRow, c *Update) error {
	setsLimit := c.Limit != nil && (r.State == job.Pending || r.IsRequeuing())
	changesRequest := c.Request != nil || setsLimit
	if !changesRequest || m.changes != nil {
		return nil
	}
	q := requestRow{Request: *r.Request}
	if c.Request != nil {
		q.Request = *c.Request
	}
	if setsLimit {
		q.Timing.Limit = *c.Limit
	}
	m.measureRequest(&q)
	if q.size > r.request.size {
		if err := checkSize("job's options", q.size, MaxRequestBytes); err != nil {
			return err
		}
	}
	growth := m.work.quotas.growth(appendItems(nil, r.owner, &q), appendItems(nil, r.owner, r.request))
	return m.work.checkQuota(r.Owner.UID, growth)
}

// stepSize returns the number of bytes that a step counts toward the limits.
func stepSize(sizer *wire.Sizer, s *job.Step) int { return sizer.Size(s) + stepOverhead }

// CheckStepSize returns an error that names the limit if the running job j has no room for step,
// or if step would take the job's owner over a quota. Apply repeats the check.
func (s *Snapshot) CheckStepSize(j *job.Job, step *job.Step) error {
	var sizer wire.Sizer
	size := stepSize(&sizer, step)
	total := int(j.Attempt.StepBytes) + size
	if total > MaxStepBytes {
		return fmt.Errorf("the steps of job %d would exceed the limit of %d MiB; "+
			"use shorter command lines and file names, or spread the steps over several jobs", j.ID, MaxStepBytes>>20)
	}
	if total > maxRunningStepBytes {
		running := size
		for i := range j.Attempt.Steps {
			running += stepSize(&sizer, &j.Attempt.Steps[i])
		}
		if running > maxRunningStepBytes {
			return fmt.Errorf("the running steps of job %d would exceed the limit of %d MiB; run fewer at a time", j.ID, maxRunningStepBytes>>20)
		}
	}
	return s.checkQuota(j.Owner.UID, quotaUsage{records: int64(size)})
}

// checkRegistrySizes returns an error that names the limit if changes would store an oversized
// account, user, association or QOS.
func checkRegistrySizes(changes []accounting.Change) error {
	var sizer wire.Sizer
	for i := range changes {
		if changes[i].Delete {
			continue
		}
		if err := checkSize("account, user, association or QOS", sizer.Size(&changes[i]), maxRegistryRecordBytes); err != nil {
			return err
		}
	}
	return nil
}
