// Package priority works out how urgent each waiting job is: by order of submission, or
// by Slurm's multifactor formula (priority/multifactor) to the digit.
package priority

import (
	"math/bits"
	"slices"

	"muster/job"
	"muster/partition"
)

const (
	// Top is what the first job gets without multifactor priority; each
	// later one gets one less, as with Slurm's priority/basic.
	Top uint32 = 4294901759
	// Min is the lowest priority of a job that is not held.
	Min uint32 = 1
	// One is a factor of 1. Weights go up to 2^32, so a coarser unit would show in priorities.
	One uint64 = 1e18
	// point is one point of priority, in the unit in which its parts are summed up.
	point uint64 = 1e8
	// lostByRounding is more than all parts together lose when each is rounded down to that unit.
	// Without it a third of 3000 would be 999.
	lostByRounding = 32
)

// Basic is the priority by order of submission: seq counts the jobs from 0.
func Basic(seq uint64) uint32 {
	if seq >= uint64(Top)-uint64(Min) {
		return Min
	}
	return Top - uint32(seq)
}

// Factors are the parts of a multifactor priority, each from 0 to One
// (priority/multifactor).
type Factors struct {
	Age, FairShare, JobSize, Partition, QOS, Assoc uint64
}

// Measure is what the factors of a job come from.
type Measure struct {
	Accrue, Now             job.Time // since when the job gathers age; 0: it does not
	CPUs, TotalCPUs         uint64   // asked for, and of the cluster
	Nodes, TotalNodes       uint64   // the same
	PartFactor, MaxPart     uint64   // PriorityJobFactor: of the job's partition, and the highest of all
	QOSPriority, MaxQOS     uint64
	AssocPriority, MaxAssoc uint64
	FairShare               uint64 // from 0 to One
}

// FactorsOf works out the factors of a job.
func FactorsOf(m *Measure, p *partition.Priority) Factors {
	f := Factors{
		FairShare: min(m.FairShare, One), Partition: ratio(m.PartFactor, m.MaxPart),
		QOS: ratio(m.QOSPriority, m.MaxQOS), Assoc: ratio(m.AssocPriority, m.MaxAssoc), JobSize: ratio(m.CPUs, m.TotalCPUs),
	}
	if m.TotalNodes > 0 { // nodes and CPUs count half each
		f.JobSize = (f.JobSize + ratio(m.Nodes, m.TotalNodes)) / 2
	}
	if p.FavorSmall {
		f.JobSize = One - f.JobSize
	}
	if m.Accrue > 0 && m.Now > m.Accrue && p.MaxAge > 0 {
		f.Age = ratio(uint64(m.Now-m.Accrue)/1000, uint64(p.MaxAge))
	}
	return f
}

// Multifactor is the priority of a job by the weights of the cluster: the sum of
// factor times weight, plus what resources add and the site's part, less nice. It is never 0, which is
// a hold. As in Slurm the sum is rounded down, not each part.
func Multifactor(f *Factors, p *partition.Priority, tres []TRESPart, site uint32, nice int32) uint32 {
	sum := weigh(f.Age, p.Age) + weigh(f.FairShare, p.FairShare) + weigh(f.JobSize, p.JobSize) +
		weigh(f.Partition, p.Partition) + weigh(f.QOS, p.QOS) + weigh(f.Assoc, p.Assoc)
	for _, t := range tres {
		sum = min(sum+mulDiv(t.Asked, mulDiv(t.Weight, point, 1000), t.Total), 1<<62)
	}
	return bounded(wholePoints(sum) + int64(site) - int64(nice))
}

// Points is what a factor adds to a priority, rounded as sprio shows it: to the nearest, and a half to even.
func Points(factor uint64, weight uint32) uint64 {
	n := weigh(factor, weight)
	return (n + point/2 - 1 + n/point%2) / point
}

// InPartition is the priority of a job in one of its partitions, by its record.
func InPartition(j *job.Job, part string) uint32 {
	at := slices.Index(j.Request.Partitions, part)
	if at < 0 || len(j.PriorityOffsets) != len(j.Request.Partitions) || j.FixedPriority || j.Priority == 0 {
		return j.Priority
	}
	return bounded(int64(j.Priority) - int64(j.PriorityOffsets[at]))
}

func bounded(points int64) uint32 { return uint32(max(int64(Min), min(points, int64(Top)))) }

func wholePoints(sum uint64) int64 { return int64((sum + lostByRounding) / point) }

// weigh is factor times weight in parts of a point, rounded down.
func weigh(factor uint64, weight uint32) uint64 {
	if weight == 0 {
		return 0
	}
	return mulDiv(factor, uint64(weight), One/point)
}

// ratio is a/b as a factor, at most One; 0 if b is 0.
func ratio(a, b uint64) uint64 {
	if b == 0 {
		return 0
	}
	if a >= b {
		return One
	}
	hi, lo := bits.Mul64(a, One)
	q, _ := bits.Div64(hi, lo, b)
	return q
}
