package accounting

import (
	"muster/internal/wire"
	"muster/job"
)

// Correction says what the records of some attempts that have ended are to say from now on
// (sacctmgr modify job). The records themselves stay as they are: a reader lays the
// correction over them.
type Correction struct {
	At job.Time // state time
	Of []Attempt
	Corrected
}

// Attempt names the record of one.
type Attempt struct {
	ID     job.ID // of the job
	SLUID  uint64
	Number uint32 // job.Job.Attempt
}

// AttemptOf names the attempt that a job's record is about.
func AttemptOf(j *job.Job) Attempt { return Attempt{ID: j.ID, SLUID: j.SLUID, Number: j.Attempt} }

// Corrected are the values in place of those of a record; nil leaves one as it is.
type Corrected struct {
	Comment, AdminComment, SystemComment, Extra, WCKey *string
	Exit                                               *uint32 // the derived exit code
	TRES                                               Amounts // cpu, mem, billing and energy; those that are left out stay
}

// MaxCorrected is how many attempts one correction may name.
const MaxCorrected = 4096

// Over lays these values over earlier ones.
func (c Corrected) Over(earlier Corrected) Corrected {
	mine := c.texts()
	theirs := earlier.texts()
	for i := range mine {
		if *mine[i] != nil {
			*theirs[i] = *mine[i]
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

func (c *Corrected) texts() []**string {
	return []**string{&c.Comment, &c.AdminComment, &c.SystemComment, &c.Extra, &c.WCKey}
}

// Job is a job's record with the values in it. The one that is given stays as it is.
func (c *Corrected) Job(j *job.Job) *job.Job {
	out := *j
	q := job.Request{}
	if j.Request != nil {
		q = *j.Request
	}
	for _, t := range []struct {
		from *string
		to   *string
	}{{c.Comment, &q.Comment}, {c.AdminComment, &q.AdminComment}, {c.Extra, &q.Extra}, {c.WCKey, &q.WCKey}, {c.SystemComment, &out.End.SystemComment}} {
		if t.from != nil {
			*t.to = *t.from
		}
	}
	if c.Exit != nil {
		out.End.Derived = *c.Exit
		out.End.DerivedSig = 0
	}
	out.Request = &q
	if j.Alloc != nil && len(c.TRES) > 0 {
		out.Alloc = c.allocation(j.Alloc)
	}
	return &out
}

func (c *Corrected) allocation(a *job.Allocation) *job.Allocation {
	out := *a
	for _, t := range c.TRES {
		switch t.Name {
		case "cpu":
			out.CPUs = uint32(t.Count)
		case "mem":
			out.MemoryMB = t.Count
		case "billing":
			out.Billing = t.Count
			out.BillingRest = 0
		case Energy:
			out.Joules = t.Count
		}
	}
	return &out
}

// Corrections are what holds of attempts.
type Corrections map[Attempt]Corrected

// Add takes in a later correction.
func (c Corrections) Add(later *Correction) {
	for _, a := range later.Of {
		c[a] = later.Over(c[a])
	}
}

// Job is a job's record with what holds of it.
func (c Corrections) Job(j *job.Job) *job.Job {
	if len(c) == 0 {
		return j
	}
	if now, ok := c[AttemptOf(j)]; ok {
		return now.Job(j)
	}
	return j
}

// Code implements wire.Message.
func (c *Correction) Code(w *wire.Coder) {
	wire.Int(w, 1, &c.At)
	wire.Slice(w, 2, &c.Of)
	wire.Struct(w, 3, &c.Corrected)
}

// Code implements wire.Message.
func (a *Attempt) Code(w *wire.Coder) {
	wire.Uint(w, 1, &a.ID)
	w.Uint64(2, &a.SLUID)
	wire.Uint(w, 3, &a.Number)
}

// Code implements wire.Message.
func (c *Corrected) Code(w *wire.Coder) {
	for i, t := range c.texts() {
		wire.OptString(w, 1+i, t)
	}
	wire.OptUint(w, 6, &c.Exit)
	c.TRES.code(w, 7)
}
