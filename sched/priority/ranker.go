package priority

import (
	"math/bits"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// Ranker computes multifactor priorities for a cluster's jobs.
type Ranker struct {
	Weights  *partition.Priority
	Registry *accounting.Registry
	Fair     accounting.FairShareSource
	Nodes    int // nodes in the cluster; if 0, job size depends on CPUs only

	policy    *partition.Policy         // see MeasurePartitions
	sizes     map[string]*partitionSize // see MeasurePartitions
	parts     map[string]*partition.Partition
	factor    map[string]uint64 // PriorityJobFactor by partition
	maxPart   uint64
	maxQOS    uint64
	maxAssoc  uint64
	totalCPUs uint64
}

// Rank is a job's priority together with its components.
type Rank struct {
	Factors  Factors
	TRES     []TRESTerm
	Priority uint32
	Offsets  []uint32 // see job.Job.PriorityOffsets
}

// Differs reports whether the job's stored priorities differ from the rank.
func (k *Rank) Differs(j *job.Job) bool {
	return k.Priority != j.Priority || !slices.Equal(k.Offsets, j.PriorityOffsets)
}

// New returns a Ranker for a cluster with the given weights, partitions, total CPUs and accounts.
func New(weights *partition.Priority, parts []*partition.Partition, cpus uint64, registry *accounting.Registry, fair accounting.FairShareSource) *Ranker {
	r := &Ranker{Weights: weights, Registry: registry, Fair: fair, factor: map[string]uint64{}, parts: map[string]*partition.Partition{}, totalCPUs: cpus}
	for _, p := range parts {
		r.factor[p.Name] = uint64(p.JobFactor)
		r.parts[p.Name] = p
		r.maxPart = max(r.maxPart, uint64(p.JobFactor))
	}
	for _, q := range registry.QOS {
		r.maxQOS = max(r.maxQOS, uint64(q.Priority))
	}
	for _, a := range registry.Assocs {
		if n, ok := a.Priority.Get(); ok {
			r.maxAssoc = max(r.maxAssoc, n)
		}
	}
	return r
}

// Rank computes a job's priority. For a job in several partitions it returns the highest, with the
// differences in Offsets.
func (r *Ranker) Rank(j *job.Job, now job.Time) Rank {
	m := r.inputs(j, now)
	best := r.rankIn(j, firstPartition(j), m)
	if len(j.Request.Partitions) < 2 {
		return best
	}
	each := []uint32{best.Priority}
	for _, part := range j.Request.Partitions[1:] {
		rank := r.rankIn(j, part, m)
		each = append(each, rank.Priority)
		if rank.Priority > best.Priority {
			best = rank
		}
	}
	if slices.Min(each) < best.Priority {
		for _, p := range each {
			best.Offsets = append(best.Offsets, best.Priority-p)
		}
	}
	return best
}

// rankIn computes a job's rank in one partition, which determines the partition and TRES factors.
func (r *Ranker) rankIn(j *job.Job, part string, m Inputs) Rank {
	m.PartFactor = r.factor[part]
	m.MaxPart = r.maxPart
	f := ComputeFactors(&m, r.Weights)
	tres := r.tresTerms(j, part)
	return Rank{Factors: f, TRES: tres, Priority: Multifactor(&f, r.Weights, tres, j.Request.SitePriority, j.Request.Nice)}
}

// SubjectPoints returns the priority points that a job gets for the priorities of its QOS and association.
func (r *Ranker) SubjectPoints(j *job.Job) int64 {
	f := ComputeFactors(new(r.inputs(j, 0)), r.Weights)
	return wholePoints(weigh(f.QOS, r.Weights.QOS) + weigh(f.Assoc, r.Weights.Assoc))
}

// PartitionPoints returns the priority points that jobs get for a partition.
func (r *Ranker) PartitionPoints(part string) int64 {
	return wholePoints(weigh(ratio(r.factor[part], r.maxPart), r.Weights.Partition))
}

func firstPartition(j *job.Job) string {
	if len(j.Request.Partitions) == 0 {
		return ""
	}
	return j.Request.Partitions[0]
}

// Association returns the association of the first of the job's partitions that has one, or nil.
// As in Slurm, it applies to all of the job's partitions.
func Association(registry *accounting.Registry, j *job.Job) *accounting.Association {
	for _, part := range j.Request.Partitions {
		if a := registry.AssocForJob(j.Account, j.User(), part); a != nil {
			return a
		}
	}
	return registry.AssocForJob(j.Account, j.User(), "")
}

// inputs returns the partition-independent inputs of a job. A job without an association has a
// fair-share factor of 0.
func (r *Ranker) inputs(j *job.Job, now job.Time) Inputs {
	size := &j.Request.WithSpares().Size
	m := Inputs{Accrue: j.Times.Accrue, Now: now, CPUs: uint64(size.MinCPUs), TotalCPUs: r.totalCPUs, MaxQOS: r.maxQOS, MaxAssoc: r.maxAssoc}
	if r.Weights.JobSize > 0 && r.policy != nil {
		m.CPUs = r.requested(j).CPUs // includes the CPUs for its GPUs
	}
	m.Nodes = uint64(size.LeastNodes())
	m.TotalNodes = uint64(r.Nodes)
	if q := r.Registry.LookupQOS(j.QOS); q != nil {
		m.QOSPriority = uint64(q.Priority)
	}
	if own := Association(r.Registry, j); own != nil {
		if r.Weights.FairShare > 0 {
			m.FairShare = toFactor(r.Fair.FairShare(own))
		}
		for a := own; a != nil; a = r.Registry.ParentAssoc(a) {
			if n, ok := a.Priority.Get(); ok {
				m.AssocPriority = n
				break
			}
		}
	}
	return m
}

// toFactor converts a fair-share factor to this package's fixed-point unit.
func toFactor(f accounting.Fraction) uint64 {
	hi, lo := bits.Mul64(uint64(f), One)
	factor, _ := bits.Div64(hi, lo, uint64(accounting.One))
	return factor
}

// Breakdown returns a job's stored priority in one partition, with the factors as of time at, for
// sprio. A manually set priority has no factors.
func (r *Ranker) Breakdown(j *job.Job, part string, at job.Time) Rank {
	if j.FixedPriority {
		return Rank{Priority: j.Priority}
	}
	rank := r.rankIn(j, part, r.inputs(j, at))
	rank.Priority = InPartition(j, part)
	return rank
}
