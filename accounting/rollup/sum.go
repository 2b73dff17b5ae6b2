package rollup

import (
	"cmp"
	"slices"
	"strings"

	"muster/accounting"
	"muster/internal/wire"
	"muster/job"
)

// Key is whose use a sum is about. Names are those that jobs had when they ran: a
// user or account that was deleted since keeps its sums.
type Key struct {
	Account, User, Partition string
	QOS, WCKey, Reservation  string
	GID, CPUs                uint32 // of each job
}

// Code implements wire.Message.
func (k *Key) Code(c *wire.Coder) {
	c.String(1, &k.Account)
	c.String(2, &k.User)
	c.String(3, &k.Partition)
	c.String(4, &k.QOS)
	c.String(5, &k.WCKey)
	c.String(6, &k.Reservation)
	wire.Uint(c, 7, &k.GID)
	wire.Uint(c, 8, &k.CPUs)
}

// Compare orders by account, user, then the rest.
func (k Key) Compare(o Key) int {
	x := [...]string{k.Account, k.User, k.Partition, k.QOS, k.WCKey, k.Reservation}
	y := [...]string{o.Account, o.User, o.Partition, o.QOS, o.WCKey, o.Reservation}
	return cmp.Or(slices.Compare(x[:], y[:]), cmp.Compare(k.GID, o.GID), cmp.Compare(k.CPUs, o.CPUs))
}

// Sum is what the jobs of a key did in a stretch of time.
type Sum struct {
	Held accounting.Amounts // resource-seconds by resource, memory in MB-seconds
	Done Done               // of the attempts that ended in the stretch
	// Begun and Before count the attempts that ran in the stretch, if only for a second: those that began
	// in it, and those that ran already. Where the job's size changed, another one begins.
	Begun, Before uint64
}

// Done says what attempts came to, from their starts to their ends.
type Done struct {
	Jobs, Failed     uint64 // attempts; those of them that ended otherwise than as COMPLETED
	Waited           uint64 // seconds that they were eligible and did not run
	Wall             uint64 // seconds from start to end
	CPUHeld, CPUUsed uint64 // CPU-seconds
	MemHeld, MemUsed uint64 // MB-seconds; used: as if the highest use had lasted

	// Of Waited, by what held them (job.Waits); the rest is not known.
	ForPriority, ForResources, ForUnavailable, ForLimits uint64
}

// Code implements wire.Message.
func (s *Sum) Code(c *wire.Coder) {
	wire.Slice(c, 1, (*[]accounting.Amount)(&s.Held))
	wire.Struct(c, 2, &s.Done)
	c.Uint64(3, &s.Begun)
	c.Uint64(4, &s.Before)
}

// Code implements wire.Message.
func (d *Done) Code(c *wire.Coder) {
	for i, v := range d.fields() {
		c.Uint64(i+1, v)
	}
}

func (d *Done) fields() []*uint64 {
	return []*uint64{&d.Jobs, &d.Failed, &d.Waited, &d.Wall, &d.CPUHeld, &d.CPUUsed, &d.MemHeld, &d.MemUsed,
		&d.ForPriority, &d.ForResources, &d.ForUnavailable, &d.ForLimits}
}

// Add takes another sum in.
func (s *Sum) Add(o *Sum) {
	addAll(&s.Held, o.Held, 1)
	mine := s.Done.fields()
	theirs := o.Done.fields()
	for i := range mine {
		*mine[i] += *theirs[i]
	}
	s.Begun += o.Begun
	s.Before += o.Before
}

// count counts an attempt that runs in the stretch.
func (s *Sum) count(begun bool) {
	if begun {
		s.Begun++
	} else {
		s.Before++
	}
}

// negative is what takes a sum out again when it is added.
func (s *Sum) negative() *Sum {
	out := &Sum{Held: negative(s.Held), Done: s.Done, Begun: -s.Begun, Before: -s.Before}
	for _, v := range out.Done.fields() {
		*v = -*v
	}
	return out
}

func negative(l accounting.Amounts) accounting.Amounts {
	out := slices.Clone(l)
	for i := range out {
		out[i].Count = -out[i].Count
	}
	return out
}

// Empty tells whether there is nothing in a sum.
func (s *Sum) Empty() bool {
	return s.Done == Done{} && s.Begun == 0 && s.Before == 0 && !slices.ContainsFunc(s.Held, func(a accounting.Amount) bool { return a.Count != 0 })
}

// add adds to one amount of a list in place.
func add(l *accounting.Amounts, name string, n uint64) {
	i, ok := slices.BinarySearchFunc(*l, name, func(a accounting.Amount, s string) int { return strings.Compare(a.Name, s) })
	if !ok {
		*l = slices.Insert(*l, i, accounting.Amount{Name: name})
	}
	(*l)[i].Count += n
}

func addAll(l *accounting.Amounts, with accounting.Amounts, seconds uint64) {
	for _, a := range with {
		add(l, a.Name, a.Count*seconds)
	}
}

// KeyOf is the key of an attempt that has an allocation. A workload key that was the
// default has a star before it in the record.
func KeyOf(j *job.Job) Key {
	return Key{Account: j.Account, User: j.Owner.User, Partition: j.Alloc.Partition, QOS: j.QOS, WCKey: strings.TrimPrefix(j.Request.WCKey, "*"), Reservation: j.Alloc.Reservation,
		GID: j.Owner.GID, CPUs: j.Alloc.CPUs}
}

// HeldBy is what an attempt holds, by resource.
func HeldBy(a *job.Allocation) accounting.Amounts {
	use := accounting.UseOf(a)
	held := slices.Clone(use.Others)
	add(&held, "cpu", use.CPUs)
	add(&held, "mem", use.MemoryMB)
	add(&held, "node", use.Nodes)
	add(&held, "billing", use.Billing)
	return held
}

// DoneOf is what an attempt that has ended came to. What its script and steps were
// measured to use counts; an attempt without measurements counts as one that used
// nothing.
func DoneOf(j *job.Job) Done {
	d := Done{Jobs: 1}
	switch {
	case j.Flags&job.Resizing != 0:
		d.Jobs = 0 // it went on, smaller
	case j.State != job.Completed:
		d.Failed = 1
	}
	start, end := Runs(j, 0)
	if start == 0 || j.Alloc == nil {
		return d
	}
	if eligible := j.Times.Eligible.Unix(); eligible != 0 && j.Times.Resized == 0 {
		d.Waited = uint64(max(0, start-eligible))
	}
	if w := j.Waits; w != nil && j.Times.Resized == 0 {
		d.ForPriority = uint64(w.Priority)
		d.ForResources = uint64(w.Resources)
		d.ForUnavailable = uint64(w.Unavailable)
		d.ForLimits = uint64(w.Limits)
	}
	d.Wall = uint64(max(0, end-start))
	d.CPUHeld = d.Wall * uint64(j.Alloc.CPUs)
	d.MemHeld = d.Wall * j.Alloc.MemoryMB
	cpu, mem := Measured(j)
	d.CPUUsed = cpu / 1_000_000
	d.MemUsed = d.Wall * mem
	return d
}

// Measured is the CPU time in microseconds of an attempt's script and steps, and the
// highest memory in MB that one of them used: script and steps are counted in one
// where the script waits for its steps, as nearly all do.
func Measured(j *job.Job) (cpuUS, memoryMB uint64) {
	u := &j.End.Usage
	cpuUS, rss := u.UserUS+u.SystemUS, u.MaxRSSKB
	for i := range j.Steps {
		s := &j.Steps[i]
		if s.ID == job.BatchStep || s.ID == job.ExternStep {
			continue // in End.Usage
		}
		cpuUS += s.Usage.UserUS + s.Usage.SystemUS
		rss = max(rss, s.Usage.MaxRSSKB)
	}
	return cpuUS, (rss + 1023) / 1024
}
