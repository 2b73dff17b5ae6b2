// Package priority computes job priorities, either by submission order ([Basic]) or by Slurm's
// priority/multifactor formula ([Ranker]). It uses fixed-point arithmetic so that all replicas
// agree, and matches Slurm's results to the digit.
package priority

import (
	"math/bits"
	"slices"

	"muster/job"
	"muster/partition"
)

const (
	// Top is the highest priority. Slurm's priority/basic assigns it to the first job.
	Top uint32 = 4294901759
	// Min is the lowest priority of a job that is not held.
	Min uint32 = 1
	// One is the fixed-point value of a factor of 1. Weights go up to 2^32, so a coarser unit
	// would be visible in priorities.
	One uint64 = 1e18
	// point is the fixed-point value of one priority point, used while summing terms.
	point uint64 = 1e8
	// roundingSlack exceeds the total error from rounding each term down. Without it, a third of
	// 3000 would be 999.
	roundingSlack = 32
)

// Factors are the normalized inputs of the multifactor formula, each from 0 to One.
type Factors struct {
	Age, FairShare, JobSize, Partition, QOS, Assoc uint64
}

// Inputs are the raw values from which a job's Factors are computed.
type Inputs struct {
	Accrue, Now             job.Time // Accrue is when the job began to accrue age; 0 if it has not
	CPUs, TotalCPUs         uint64   // of the request and of the cluster
	Nodes, TotalNodes       uint64   // of the request and of the cluster
	PartFactor, MaxPart     uint64   // PriorityJobFactor of the job's partition, and the highest of all
	QOSPriority, MaxQOS     uint64
	AssocPriority, MaxAssoc uint64
	FairShare               uint64 // from 0 to One
}

// ComputeFactors normalizes a job's inputs.
func ComputeFactors(m *Inputs, p *partition.Priority) Factors {
	f := Factors{
		FairShare: min(m.FairShare, One), Partition: ratio(m.PartFactor, m.MaxPart),
		QOS: ratio(m.QOSPriority, m.MaxQOS), Assoc: ratio(m.AssocPriority, m.MaxAssoc), JobSize: ratio(m.CPUs, m.TotalCPUs),
	}
	if m.TotalNodes > 0 { // nodes and CPUs each make up half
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

// Multifactor returns a job's priority: the weighted sum of its factors, plus the TRES terms and
// the site factor, minus nice. The result is never 0, which would mean a hold. As in Slurm, the
// sum is rounded down, not each term.
func Multifactor(f *Factors, p *partition.Priority, tres []TRESTerm, site, nice int32) uint32 {
	sum := weigh(f.Age, p.Age) + weigh(f.FairShare, p.FairShare) + weigh(f.JobSize, p.JobSize) +
		weigh(f.Partition, p.Partition) + weigh(f.QOS, p.QOS) + weigh(f.Assoc, p.Assoc)
	for _, t := range tres {
		sum = min(sum+mulDiv(t.Requested, mulDiv(t.Weight, point, 1000), t.Total), 1<<62)
	}
	return clamp(wholePoints(sum) + int64(site) - int64(nice))
}

// Points returns a factor's contribution to the priority as sprio shows it, rounded half to even.
func Points(factor uint64, weight uint32) uint64 {
	n := weigh(factor, weight)
	return (n + point/2 - 1 + n/point%2) / point
}

// InPartition returns the stored priority of a job in one of its partitions.
func InPartition(j *job.Job, part string) uint32 {
	at := slices.Index(j.Request.Partitions, part)
	hasOffset := at >= 0 && len(j.PriorityOffsets) == len(j.Request.Partitions)
	if !hasOffset || j.FixedPriority || j.Priority == 0 {
		return j.Priority
	}
	return clamp(int64(j.Priority) - int64(j.PriorityOffsets[at]))
}

func clamp(points int64) uint32 { return uint32(max(int64(Min), min(points, int64(Top)))) }

func wholePoints(sum uint64) int64 { return int64((sum + roundingSlack) / point) }

// weigh returns factor times weight in units of 1/point, rounded down.
func weigh(factor uint64, weight uint32) uint64 {
	if weight == 0 {
		return 0
	}
	return mulDiv(factor, uint64(weight), One/point)
}

// ratio returns a/b as a factor capped at One, or 0 if b is 0.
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
