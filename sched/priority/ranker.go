package priority

import (
	"math/bits"
	"slices"

	"muster/accounting"
	"muster/job"
	"muster/partition"
)

// Ranker works out the multifactor priorities of a cluster's jobs.
type Ranker struct {
	Weights *partition.Priority
	Book    *accounting.Registry
	Fair    accounting.Fair
	Nodes   int // of the cluster; 0: the size of a job goes by its CPUs alone
	// What is weighed by resources needs both: what partitions have, by name (SizesOf),
	// and the memory of jobs that ask for none.
	Sizes     map[string]accounting.Amounts
	DefMemory job.Memory

	parts     map[string]*partition.Partition
	factor    map[string]uint64 // PriorityJobFactor by partition
	maxPart   uint64
	maxQOS    uint64
	maxAssoc  uint64
	totalCPUs uint64
}

// Rank is the priority of a job with what it is made of.
type Rank struct {
	Factors  Factors
	TRES     []TRESPart
	Priority uint32
	Offsets  []uint32 // see job.Job.PriorityOffsets
}

// Differs tells whether the record of a job has other priorities.
func (k *Rank) Differs(j *job.Job) bool {
	return k.Priority != j.Priority || !slices.Equal(k.Offsets, j.PriorityOffsets)
}

// New makes a ranker from the weights, partitions, number of CPUs and book
// of a cluster.
func New(weights *partition.Priority, parts []*partition.Partition, cpus uint64, registry *accounting.Registry, fair accounting.Fair) *Ranker {
	r := &Ranker{Weights: weights, Book: registry, Fair: fair, factor: map[string]uint64{}, parts: map[string]*partition.Partition{}, totalCPUs: cpus}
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

// Rank works out the priority of a job: of several partitions, in the one where it is highest.
func (r *Ranker) Rank(j *job.Job, now job.Time) Rank {
	m := r.measure(j, now)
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

// rankIn adds to a job's measure what depends on the partition: its factor, and the job's share of its resources.
func (r *Ranker) rankIn(j *job.Job, part string, m Measure) Rank {
	m.PartFactor = r.factor[part]
	m.MaxPart = r.maxPart
	f := FactorsOf(&m, r.Weights)
	tres := r.tres(j, part)
	return Rank{Factors: f, TRES: tres, Priority: Multifactor(&f, r.Weights, tres, j.Request.SitePriority, j.Request.Nice)}
}

func firstPartition(j *job.Job) string {
	if len(j.Request.Partitions) == 0 {
		return ""
	}
	return j.Request.Partitions[0]
}

// association is that of the first of a job's partitions that has one; nil if none has. As in Slurm
// it counts in all of them.
func (r *Ranker) association(j *job.Job) *accounting.Association {
	for _, part := range j.Request.Partitions {
		if a := r.Book.Of(j.Account, j.User(), part); a != nil {
			return a
		}
	}
	return r.Book.Of(j.Account, j.User(), "")
}

// measure is what a job has in every partition. One without an association has no fair share.
func (r *Ranker) measure(j *job.Job, now job.Time) Measure {
	m := Measure{Accrue: j.Times.Accrue, Now: now, CPUs: uint64(j.Request.Size.MinCPUs), TotalCPUs: r.totalCPUs, MaxQOS: r.maxQOS, MaxAssoc: r.maxAssoc}
	m.Nodes = uint64(max(1, j.Request.Size.MinNodes))
	m.TotalNodes = uint64(r.Nodes)
	if q := r.Book.QOSNamed(j.QOS); q != nil {
		m.QOSPriority = uint64(q.Priority)
	}
	if own := r.association(j); own != nil {
		if r.Weights.FairShare > 0 {
			hi, lo := bits.Mul64(uint64(r.Fair.FairShare(own)), One)
			m.FairShare, _ = bits.Div64(hi, lo, uint64(accounting.One))
		}
		for a := own; a != nil; a = r.Book.Above(a) {
			if n, ok := a.Priority.Get(); ok {
				m.AssocPriority = n
				break
			}
		}
	}
	return m
}

// Standing is the priority by which a job stands in the queue of one of its partitions, with the
// factors at the time when that was worked out. A priority that somebody has set has none.
func (r *Ranker) Standing(j *job.Job, part string, at job.Time) Rank {
	if j.FixedPriority {
		return Rank{Priority: j.Priority}
	}
	rank := r.rankIn(j, part, r.measure(j, at))
	rank.Priority = InPartition(j, part)
	return rank
}
