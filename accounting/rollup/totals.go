package rollup

import (
	"cmp"
	"slices"
	"strings"

	"muster/accounting"
	"muster/job"
)

// Key is the set of job attributes by which usage is grouped. Names are those in effect when the
// job ran, so deleted users and accounts keep their usage.
type Key struct {
	Account     string `wire:"1"`
	User        string `wire:"2"`
	Partition   string `wire:"3"`
	QOS         string `wire:"4"`
	WCKey       string `wire:"5"`
	Reservation string `wire:"6"`
	// GID and CPUs are the group ID and CPU count of each job.
	GID  uint32 `wire:"7"`
	CPUs uint32 `wire:"8"`
	// Parents and Tariff are those of job.Terms.
	Parents string `wire:"9"`
	Tariff  uint32 `wire:"10"`
}

// Compare orders keys by account, then user, then the remaining fields.
func (k Key) Compare(o Key) int {
	x := [...]string{k.Account, k.User, k.Partition, k.QOS, k.WCKey, k.Reservation, k.Parents}
	y := [...]string{o.Account, o.User, o.Partition, o.QOS, o.WCKey, o.Reservation, o.Parents}
	return cmp.Or(slices.Compare(x[:], y[:]), cmp.Compare(k.Tariff, o.Tariff), cmp.Compare(k.GID, o.GID), cmp.Compare(k.CPUs, o.CPUs))
}

// Totals is the usage of the jobs of one Key in a period.
type Totals struct {
	Allocated accounting.TRESList `wire:"1"` // resource-seconds per TRES; memory in MB-seconds
	Finished  JobStats            `wire:"2"` // attempts that ended in the period
	// Started and AlreadyRunning count the attempts that ran for at least a second in the period:
	// those that started in it and those that started earlier. A resize starts a new attempt.
	Started        uint64  `wire:"3"`
	AlreadyRunning uint64  `wire:"4"`
	GPUs           GPUTime `wire:"175"`
}

// GPUTime holds the GPU-seconds of a period that were sampled, used and idle (see job.GPUUsage).
type GPUTime struct {
	Measured uint64 `wire:"1"`
	Used     uint64 `wire:"2"`
	Idle     uint64 `wire:"3"`
}

func (t *GPUTime) add(o GPUTime) {
	t.Measured += o.Measured
	t.Used += o.Used
	t.Idle += o.Idle
}

// JobStats sums up the job.Periods that have ended, over their whole length.
type JobStats struct {
	// Jobs counts the jobs that have ended for good, and Failed those that did not end as COMPLETED.
	Jobs   uint64 `wire:"1"`
	Failed uint64 `wire:"2"`
	Waited uint64 `wire:"3"` // seconds spent eligible but pending
	Wall   uint64 `wire:"4"` // seconds of run time
	// CPUHeld and CPUUsed are the allocated and the consumed CPU-seconds.
	CPUHeld uint64 `wire:"5"`
	CPUUsed uint64 `wire:"6"`
	// MemHeld and MemUsed are in MB-seconds. MemUsed assumes peak usage throughout.
	MemHeld uint64 `wire:"7"`
	MemUsed uint64 `wire:"8"`

	// Breakdown of Waited by cause (job.WaitTimes). The cause of the remainder is unknown.
	ForPriority    uint64 `wire:"9"`
	ForResources   uint64 `wire:"10"`
	ForUnavailable uint64 `wire:"11"`
	ForLimits      uint64 `wire:"12"`
	// CPUMeasured and MemMeasured are the capacity that CPUUsed and MemUsed cover; see job.Consumption.
	CPUMeasured uint64 `wire:"13"`
	MemMeasured uint64 `wire:"14"`
}

func (d *JobStats) fields() []*uint64 {
	return []*uint64{&d.Jobs, &d.Failed, &d.Waited, &d.Wall, &d.CPUHeld, &d.CPUUsed, &d.MemHeld, &d.MemUsed,
		&d.ForPriority, &d.ForResources, &d.ForUnavailable, &d.ForLimits, &d.CPUMeasured, &d.MemMeasured}
}

// Add adds o to s.
func (s *Totals) Add(o *Totals) {
	addAll(&s.Allocated, o.Allocated, 1)
	dst := s.Finished.fields()
	src := o.Finished.fields()
	for i := range dst {
		*dst[i] += *src[i]
	}
	s.GPUs.add(o.GPUs)
	s.Started += o.Started
	s.AlreadyRunning += o.AlreadyRunning
}

// countAttempt counts an attempt that ran in the period.
func (s *Totals) countAttempt(started bool) {
	if started {
		s.Started++
	} else {
		s.AlreadyRunning++
	}
}

// negated returns totals that cancel s when added.
func (s *Totals) negated() *Totals {
	out := &Totals{Allocated: negateTRES(s.Allocated), Finished: s.Finished, Started: -s.Started, AlreadyRunning: -s.AlreadyRunning}
	out.GPUs = GPUTime{Measured: -s.GPUs.Measured, Used: -s.GPUs.Used, Idle: -s.GPUs.Idle}
	for _, v := range out.Finished.fields() {
		*v = -*v
	}
	return out
}

func negateTRES(l accounting.TRESList) accounting.TRESList {
	out := slices.Clone(l)
	for i := range out {
		out[i].Count = -out[i].Count
	}
	return out
}

// IsZero reports whether all counters are zero.
func (s *Totals) IsZero() bool {
	if s.Finished != (JobStats{}) || s.GPUs != (GPUTime{}) || s.Started != 0 || s.AlreadyRunning != 0 {
		return false
	}
	return !slices.ContainsFunc(s.Allocated, func(a accounting.TRESCount) bool { return a.Count != 0 })
}

// addTRES adds n to one count of l, in place.
func addTRES(l *accounting.TRESList, name string, n uint64) {
	i, ok := slices.BinarySearchFunc(*l, name, func(a accounting.TRESCount, s string) int { return strings.Compare(a.Name, s) })
	if !ok {
		*l = slices.Insert(*l, i, accounting.TRESCount{Name: name})
	}
	(*l)[i].Count += n
}

func addAll(l *accounting.TRESList, with accounting.TRESList, seconds uint64) {
	for _, a := range with {
		addTRES(l, a.Name, a.Count*seconds)
	}
}

// KeyFor returns the key of an attempt, which must have an allocation. It strips the "*" that
// marks a default workload key in the record.
func KeyFor(j *job.Job, p *job.Period) Key {
	return Key{
		Account:     j.Account,
		User:        j.Owner.User,
		Partition:   j.Alloc.Partition,
		QOS:         j.QOS,
		WCKey:       strings.TrimPrefix(j.Request.WCKey, "*"),
		Reservation: j.Alloc.Reservation,
		GID:         j.Owner.GID,
		CPUs:        p.Allocated.CPUs,
		Parents:     p.Terms.Parents,
		Tariff:      p.Terms.Tariff,
	}
}

// statsFor returns the statistics of a period that has ended.
func statsFor(j *job.Job, p *job.Period) JobStats {
	wall := uint64(p.Elapsed)
	d := JobStats{Waited: uint64(p.Waited), Wall: wall, CPUHeld: wall * uint64(p.Allocated.CPUs), MemHeld: wall * p.Allocated.MemoryMB}
	if !p.Continues {
		d.Jobs = 1
		if !p.Status.Is(job.Completed) {
			d.Failed = 1
		}
	}
	if w := j.Attempt.WaitTimes; w != nil && p.Waited > 0 {
		d.ForPriority = uint64(w.Priority)
		d.ForResources = uint64(w.Resources)
		d.ForUnavailable = uint64(w.Unavailable)
		d.ForLimits = uint64(w.Limits)
	}
	if used := &p.Used; used.CPUTime() > 0 {
		d.CPUUsed = used.CPUSeconds()
		d.CPUMeasured = used.Of.CPUSeconds
	}
	if used := &p.Used; used.PeakMemoryKB > 0 {
		d.MemUsed = used.Of.Seconds * used.PeakMemoryKB / 1024
		d.MemMeasured = used.Of.Seconds * used.Of.MemoryMB
	}
	return d
}
