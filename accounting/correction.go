package accounting

import "muster/job"

// Correction amends the history records of finished attempts (sacctmgr modify job). The stored
// records are not rewritten; readers apply the correction on top of them.
type Correction struct {
	At              job.Time  `wire:"1"` // state time
	Attempts        []Attempt `wire:"2"`
	CorrectedFields `wire:"3"`
}

// Attempt identifies the history record of one run of a job.
type Attempt struct {
	ID     job.ID `wire:"1"`
	SLUID  uint64 `wire:"2"`
	Number uint32 `wire:"3"` // job.Job.Attempt
}

// AttemptOf returns the attempt that a job record describes.
func AttemptOf(j *job.Job) Attempt {
	return Attempt{ID: j.ID, SLUID: j.RecordSLUID(), Number: j.Attempt.Number}
}

// CorrectedFields holds replacement values for a job record. A nil field leaves the value
// unchanged.
type CorrectedFields struct {
	Comment       *string  `wire:"1"`
	AdminComment  *string  `wire:"2"`
	SystemComment *string  `wire:"3"`
	Extra         *string  `wire:"4"`
	WCKey         *string  `wire:"5"`
	Exit          *uint32  `wire:"6"` // the derived exit code
	TRES          TRESList `wire:"7"` // cpu, mem, billing and energy; omitted TRES are unchanged
}

// MaxCorrectedAttempts is the maximum number of attempts in one correction.
const MaxCorrectedAttempts = 4096

// Overlay returns earlier with the fields that are set in c replaced.
func (c CorrectedFields) Overlay(earlier CorrectedFields) CorrectedFields {
	src := c.stringFields()
	dst := earlier.stringFields()
	for i := range src {
		if *src[i] != nil {
			*dst[i] = *src[i]
		}
	}
	if c.Exit != nil {
		earlier.Exit = c.Exit
	}
	for _, a := range c.TRES {
		earlier.TRES = earlier.TRES.With(a.Name, a.Count)
	}
	return earlier
}

func (c *CorrectedFields) stringFields() []**string {
	return []**string{&c.Comment, &c.AdminComment, &c.SystemComment, &c.Extra, &c.WCKey}
}

// Apply returns a copy of j with the corrected values. It does not modify j.
func (c *CorrectedFields) Apply(j *job.Job) *job.Job {
	out := *j
	q := job.Request{}
	if j.Request != nil {
		q = *j.Request
	}
	for _, t := range []struct {
		from *string
		to   *string
	}{{c.Comment, &q.Comment}, {c.AdminComment, &q.AdminComment}, {c.Extra, &q.Extra}, {c.WCKey, &q.WCKey}, {c.SystemComment, &out.Attempt.Result.SystemComment}} {
		if t.from != nil {
			*t.to = *t.from
		}
	}
	if c.Exit != nil {
		out.Attempt.Result.DerivedExitCode = *c.Exit
		out.Attempt.Result.DerivedSignal = 0
	}
	out.Request = &q
	if j.Alloc != nil && len(c.TRES) > 0 {
		out.Attempt.Record = new(*j.Period(0))
		c.applyTRES(out.Attempt.Record)
	}
	return &out
}

func (c *CorrectedFields) applyTRES(p *job.Period) {
	out, capacity := &p.Allocated, p.Used.Of
	for _, t := range c.TRES {
		switch t.Name {
		case "cpu":
			capacity.CPUSeconds += uint64(p.Elapsed)*t.Count - uint64(p.Elapsed)*uint64(out.CPUs)
			out.CPUs = uint32(t.Count)
		case "mem":
			capacity.MemoryMB = t.Count
			out.MemoryMB = t.Count
		case "billing":
			out.Billing = t.Count
		case Energy:
			out.Joules = t.Count
		}
	}
	if p.Used != (job.Consumption{}) {
		p.Used.Of = capacity
	}
}

// Corrections holds the accumulated corrections of each attempt.
type Corrections map[Attempt]CorrectedFields

// Add merges in a correction that is newer than all those added before.
func (c Corrections) Add(later *Correction) {
	for _, a := range later.Attempts {
		c[a] = later.Overlay(c[a])
	}
}

// Apply returns a corrected copy of j, or j itself if it has no correction.
func (c Corrections) Apply(j *job.Job) *job.Job {
	if len(c) == 0 {
		return j
	}
	if fields, ok := c[AttemptOf(j)]; ok {
		return fields.Apply(j)
	}
	return j
}
