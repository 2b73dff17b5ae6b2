package state

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
)

// Period is job.Job.Period for a job of this snapshot or of the ledger.
func (s *Snapshot) Period(j *job.Job, now job.Time) *job.Period {
	if j.Attempt.Record != nil {
		return j.Attempt.Record
	}
	p := s.WithSteps(j).Period(now)
	p.Terms = s.Terms(j)
	return p
}

// UnrecordedJobs yields the jobs whose current period has started, and is in neither the outbox nor the ledger.
func (s *Snapshot) UnrecordedJobs() iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		for j := range s.AllocatedJobs() {
			if j.Attempt.Record == nil && !yield(j.AsRun()) {
				return
			}
		}
	}
}

// Terms returns the terms of a job. Until they are fixed, they follow the configuration.
func (s *Snapshot) Terms(j *job.Job) job.Terms { return s.terms(j, true) }

// BasicTerms is like Terms, but may leave out all except Memory, Sharing and Limit, which makes it much cheaper.
func (s *Snapshot) BasicTerms(j *job.Job) job.Terms { return s.terms(j, false) }

func (s *Snapshot) terms(j *job.Job, isComplete bool) job.Terms {
	switch {
	case j.Attempt.Record != nil:
		return j.Attempt.Record.Terms
	case j.Attempt.Terms != nil:
		return *j.Attempt.Terms
	}
	q := j.Request
	terms := job.Terms{Memory: q.Memory, Sharing: q.Placement.Sharing, Limit: cmp.Or(q.Timing.Limit, s.defaultLimit(j.Partitions()))}
	var p *partition.Partition
	if names := j.Partitions(); len(names) > 0 {
		p = s.Partition(names[0])
	}
	if p != nil {
		terms.Sharing = p.SharingFor(q)
	}
	if mb := s.cluster.Policy.GPUDefaultsOf(j, p).MemoryMB; mb > 0 {
		terms.Memory = job.Memory{Per: job.MemoryPerGPU, MB: mb}
	} else if q.Memory.Per == job.MemoryUnset {
		terms.Memory = s.cluster.Policy.MemoryFor(q, p)
	}
	if isComplete {
		terms.Requested = s.requestedResources(q.WithSpares(), terms.Memory, p)
		s.setBillingTerms(&terms, j)
	}
	return terms
}

// setBillingTerms sets the accounts that pay for a job, and its prices.
func (s *Snapshot) setBillingTerms(terms *job.Terms, j *job.Job) {
	var parents []string
	registry := s.registry.ForJobs()
	for a := registry.Assoc(j.Account, "", ""); a != nil && a.Parent != "" && a.Parent != accounting.RootAccount; a = registry.ParentAssoc(a) {
		parents = append(parents, a.Parent)
	}
	slices.Reverse(parents)
	terms.Parents = strings.Join(parents, ",")
	terms.Tariff = 0
	for i, tariff := range s.Configuration().Tariffs {
		if tariff.Since <= j.Times.Start {
			terms.Tariff = uint32(i)
		}
	}
}

// defaultLimit returns the longest default time limit of the partitions. Among several, only those that are up count.
func (s *Snapshot) defaultLimit(partitions []string) (limit job.Minutes) {
	for _, name := range partitions {
		if p := s.Partition(name); p != nil && (len(partitions) == 1 || p.State == partition.PartitionUp) {
			limit = max(limit, cmp.Or(p.DefaultTime, p.MaxTime, job.Unlimited))
		}
	}
	return cmp.Or(limit, job.Unlimited)
}

// requestedResources returns the least that a request needs in partition p, which may be nil.
func (s *Snapshot) requestedResources(q *job.Request, memory job.Memory, p *partition.Partition) job.Resources {
	nodes := q.Size.LeastNodes()
	r := job.Resources{CPUs: q.LeastCPUs(nodes), Nodes: nodes, GRES: q.GRESOn(nodes)}
	switch {
	case memory.Per == job.MemoryPerCPU:
		r.MemoryMB = memory.MB * uint64(r.CPUs)
	case memory.Per == job.MemoryPerGPU:
		r.MemoryMB = memory.MB * q.CountGRESOn(gres.GPU, nodes)
	case memory.MB == 0 && p != nil && len(p.Nodes) > 0 && s.Node(p.Nodes[0]) != nil: // all memory, which Slurm takes from the first node
		r.MemoryMB = s.Node(p.Nodes[0]).Declared.EffectiveMemoryMB() * uint64(nodes)
	default:
		r.MemoryMB = memory.MB * uint64(nodes)
	}
	if licenses, err := partition.ParseLicenses(q.Licenses); err == nil && !licenses.Any {
		r.Licenses = licenses.List
	}
	r.Billing = uint64(r.CPUs)
	if p != nil && len(p.Billing) > 0 {
		r.Billing = accounting.Billing(&r, p.Billing, s.cluster.Policy.Priority.Billing).Seconds()
	}
	return r
}

// fixTerms keeps later changes of the configuration and the accounts from affecting a job's record.
func (m *Machine) fixTerms(r *jobRow) {
	if r.Attempt.Terms == nil {
		r.Attempt.Terms = new(m.work.Terms(&r.Job))
	}
}
