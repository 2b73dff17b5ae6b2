package job

import "muster/gres"

// Resources is a set of trackable resources (TRES). Memory is in units of 2^20 bytes.
type Resources struct {
	CPUs     uint32    `wire:"1"`
	Nodes    uint32    `wire:"2"`
	MemoryMB uint64    `wire:"3"`
	Billing  uint64    `wire:"4"`
	GRES     gres.Spec `wire:"5"` // by type; an item without a type does not include those with one
	Licenses []License `wire:"6"`
	Joules   uint64    `wire:"7"` // energy consumed by the job's nodes
}

// Resources returns what an allocation is charged for: all shares but those that the job has given up.
func (a *Allocation) Resources() Resources {
	r := Resources{CPUs: a.CPUs, MemoryMB: a.MemoryMB, Billing: a.Billing, Licenses: a.Licenses, Joules: a.Joules}
	for i := range a.Nodes {
		if !a.Nodes[i].IsCharged() {
			continue
		}
		r.Nodes++
		for _, d := range a.Nodes[i].GRES {
			r.GRES = r.GRES.With(d.Name, d.Type, d.Count)
		}
	}
	return r
}

// Consumption is what the script and the steps of an attempt have used, and what they had. The efficiency is CPUTime over
// Of.CPUSeconds, and PeakMemoryKB over Of.MemoryMB. A use of 0 was not measured, and has no efficiency.
type Consumption struct {
	UserUS   uint64 `wire:"1"`
	SystemUS uint64 `wire:"2"`
	// PeakMemoryKB is the sum of the tasks' peaks in the step for which that is highest, as in Slurm's seff.
	PeakMemoryKB uint64   `wire:"3"`
	Of           Capacity `wire:"4"`
}

// CPUTime returns the user and system time in microseconds.
func (c *Consumption) CPUTime() uint64 { return c.UserUS + c.SystemUS }

// CPUSeconds returns CPUTime rounded to seconds.
func (c *Consumption) CPUSeconds() uint64 { return (c.CPUTime() + 500_000) / 1_000_000 }

// Capacity is what an attempt could have used in some of its periods.
type Capacity struct {
	Seconds    uint64 `wire:"1"`
	CPUSeconds uint64 `wire:"2"`
	MemoryMB   uint64 `wire:"3"` // of the largest allocation
}

// Plus returns c, which may be nil, with the capacity of another period.
func (c *Capacity) Plus(p *Period) (sum Capacity) {
	if c != nil {
		sum = *c
	}
	sum.Seconds += uint64(p.Elapsed)
	sum.CPUSeconds += uint64(p.Elapsed) * uint64(p.Allocated.CPUs)
	sum.MemoryMB = max(sum.MemoryMB, p.Allocated.MemoryMB)
	return sum
}

func (a *Attempt) consumption(last *Period) Consumption {
	script := &a.Result.Usage
	c := Consumption{UserUS: script.UserUS, SystemUS: script.SystemUS, PeakMemoryKB: script.MaxRSSKB}
	for i := range a.Steps {
		if s := &a.Steps[i]; s.ID != BatchStep {
			c.UserUS += s.Usage.UserUS
			c.SystemUS += s.Usage.SystemUS
			c.PeakMemoryKB = max(c.PeakMemoryKB, s.UsageRanges()[MetricRSS].Total)
		}
	}
	if c != (Consumption{}) {
		c.Of = a.Earlier.Plus(last)
	}
	return c
}

// TRESWeight is the weight of one trackable resource. Priority weights are in thousandths. Billing
// weights are in units of 1/partition.BillingUnit per item, or per MB for memory.
type TRESWeight struct {
	TRES   string `wire:"1"`
	Weight uint64 `wire:"2"`
}

// BillingRule defines how a partition's weighted TRES are combined into a job's billing value
// (slurm.conf(5), PriorityFlags).
type BillingRule uint8

// Billing rules.
const (
	BillSum BillingRule = iota // sum of all weighted TRES
	// MAX_TRES: the largest of CPUs, memory, nodes and GRES, plus the other TRES.
	BillMax
	BillMaxAndGRES // MAX_TRES_GRES: like BillMax, but GRES are added instead of compared
)
