package state

import (
	"fmt"

	"muster/accounting"
	"muster/job"
)

// maxImportedID is the highest job ID that can be imported. It is the upper bound of Slurm's
// MaxJobId.
const maxImportedID = 1<<26 - 1

// ImportJobs imports jobs that ended under another workload manager. They are written only to the
// ledger, as if they had ended here. The sender must ensure that none was imported before. New
// jobs get higher IDs than the imported ones.
type ImportJobs struct {
	Jobs []job.Job `wire:"1"`
	// Charge adds the jobs' usage, decayed by its age, to fair share and to the limits on used
	// minutes.
	Charge bool `wire:"2"`
	// Events are node events of the source cluster.
	Events []accounting.Event `wire:"3"`
	// Usage replaces the imported part of the usage of these associations and QOS by the source
	// cluster's figures as of UsageAt.
	Usage   []accounting.Usage `wire:"255"`
	UsageAt job.Time           `wire:"256"`
	// ExportedAt, unless 0, is the time of the archive whose import begins.
	ExportedAt job.Time `wire:"257"`
}

// ExportedAt returns the time of the archive that was last imported, or 0 if there is none.
func (s *Snapshot) ExportedAt() job.Time { return s.counters.ExportedAt }

// Kind implements Command.
func (*ImportJobs) Kind() Kind { return KindImportJobs }

// apply imports all jobs and events, or none if one is invalid.
func (c *ImportJobs) apply(m *Machine) Result {
	for i := range c.Jobs {
		if reason := m.validateImport(&c.Jobs[i]); reason != "" {
			return Result{Code: Invalid, Text: fmt.Sprintf("job %d: %s", c.Jobs[i].ID, reason)}
		}
	}
	for i := range c.Events {
		e := &c.Events[i]
		isNodeEvent := e.Kind != 0 && e.Kind < accounting.Reserved
		isPastInterval := 0 < e.From && e.From < e.To && e.To <= m.work.now
		if !isNodeEvent || !isPastInterval {
			return Result{Code: Invalid, Text: fmt.Sprintf("event for %q is not a node event or has not ended", e.Name)}
		}
	}
	for i := range c.Usage {
		u := &c.Usage[i]
		isAssoc := u.QOS == "" && m.work.registry.Assoc(u.Account, u.User, u.Partition) != nil
		isQOS := u.Account+u.User+u.Partition == "" && m.work.registry.LookupQOS(u.QOS) != nil
		if !isAssoc && !isQOS {
			return Result{Code: Invalid, Text: fmt.Sprintf("usage of unknown association or QOS %q", u.Account+" "+u.User+u.QOS)}
		}
	}
	if c.ExportedAt != 0 {
		m.work.counters.ExportedAt = c.ExportedAt
	}
	for i := range c.Events {
		m.recordEvent(&c.Events[i])
	}
	if len(c.Usage) > 0 && c.UsageAt > m.work.counters.UsageReset {
		c.replaceUsage(m)
	}
	batch := m.newUsageBatch()
	batch.imported = true
	for i := range c.Jobs {
		r := &jobRow{Job: c.Jobs[i]}
		r.SLUID = m.nextSLUID()
		r.ResizedSLUID = 0
		r.Imported = true
		r.Attempt.StepBytes = 0
		r.owner, r.request = m.ownerRowFor(r.Owner), m.requestRowFor(r.Request)
		r.Owner = &r.owner.Owner
		r.Request = &r.request.Request
		r.Attempt.Record = nil
		r.Attempt.Terms = new(m.work.Terms(&r.Job))
		m.work.setBillingTerms(r.Attempt.Terms, &r.Job)
		r.Seal()
		m.recordAttempt(r)
		m.work.counters.Job = max(m.work.counters.Job, r.ID+1)
		hasRun := r.Alloc != nil && r.Times.Start != 0
		if c.Charge && hasRun && r.Times.End > m.work.counters.UsageReset {
			batch.ageSeconds = uint64(m.work.now.Unix() - r.Times.End.Unix())
			batch.charge(&r.Job, r.Alloc, r.Times.Start, r.Times.End)
		}
	}
	m.flushUsage(batch)
	m.invalidateFairShares()
	return Result{}
}

// replaceUsage exchanges the imported part of the usage, and keeps what jobs of this cluster added.
func (c *ImportJobs) replaceUsage(m *Machine) {
	m.updateUsage(m.work.now) // so that old and new figures have decayed up to the same time
	m.bequeathImportedUsage()
	age := uint64(max(0, m.work.now.Unix()-c.UsageAt.Unix()))
	decay := accounting.DecayFactor(m.work.cluster.Policy.Priority.HalfLife, age)
	batch := m.newUsageBatch()
	for i := range c.Usage {
		next := c.Usage[i].Clone()
		if q := m.work.registry.LookupQOS(next.QOS); q == nil || !q.Flags.Has(accounting.NoDecay) {
			next.Transform(func(s accounting.TRESSeconds) accounting.TRESSeconds { return s.Scale(decay) })
		}
		k := usageKeyOf(next)
		k.imported = false
		total := batch.get(k)
		k.imported = true
		imported := batch.get(k)
		total.Sub(imported)
		total.Add(next)
		*imported = k.usage()
		imported.Add(next)
	}
	m.flushUsage(batch)
}

// validateImport returns why a job record cannot be imported, or "" if it can.
func (m *Machine) validateImport(j *job.Job) string {
	switch {
	case j.ID == 0 || j.ID > maxImportedID || j.Array.JobID > maxImportedID:
		return fmt.Sprintf("job id is not between 1 and %d", maxImportedID)
	case j.Owner == nil || j.Request == nil:
		return "record has no owner or request"
	case !j.State.HasEnded() || j.Flags&^(job.Requeued|job.Resizing) != 0:
		return "job has not ended"
	case j.Times.End == 0 || j.Times.End > m.work.now || j.Times.Start > j.Times.End:
		return "end time is not between the start time and now"
	case j.Request.Batch.Script != job.Hash{} || j.Request.Batch.Environment != job.Hash{}:
		return "scripts and environments cannot be imported"
	}
	return ""
}
