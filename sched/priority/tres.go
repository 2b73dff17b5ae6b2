package priority

import (
	"maps"
	"math/bits"
	"slices"
	"strings"

	"muster/accounting"
	"muster/gres"
	"muster/job"
	"muster/partition"
)

// TRESTerm is the contribution of one TRES to a priority (slurm.conf(5), PriorityWeightTRES): its
// weight times the fraction of the partition's total that the job requests.
type TRESTerm struct {
	Name             string
	Requested, Total uint64
	Weight           uint64 // thousandths
}

// Thousandths returns the term in thousandths of a point, rounded down and capped at 2^62.
func (p *TRESTerm) Thousandths() uint64 { return mulDiv(p.Requested, p.Weight, p.Total) }

// Hundredths returns the requested fraction in hundredths, rounded to the nearest.
func (p *TRESTerm) Hundredths() uint64 { return (mulDiv(p.Requested, 200, p.Total) + 1) / 2 }

// mulDiv returns a*b/c capped at 2^62, or 0 if c is 0.
func mulDiv(a, b, c uint64) uint64 {
	const limit = 1 << 62
	hi, lo := bits.Mul64(a, b)
	switch {
	case c == 0:
		return 0
	case hi >= c:
		return limit
	}
	n, _ := bits.Div64(hi, lo, c)
	return min(n, limit)
}

// PartitionTRES returns the total CPUs, memory, nodes, GRES and licenses of each partition, by
// name.
func PartitionTRES(parts []*partition.Partition, node func(job.NodeID) *partition.Node, licenses []partition.License) map[string]accounting.TRESList {
	out := make(map[string]accounting.TRESList, len(parts))
	for _, p := range parts {
		sum := map[string]uint64{}
		for _, id := range p.Nodes {
			n := node(id)
			if n == nil {
				continue
			}
			size := n.Size()
			sum["node"]++
			sum["cpu"] += uint64(size.CPUs)
			sum["mem"] += size.MemoryMB
			for _, d := range n.GRES.Devices {
				addDevices(sum, d.Name, d.Type, 1)
			}
			for _, c := range n.GRES.Counts {
				sum["gres/"+c.Name] += c.Count
			}
		}
		for _, l := range licenses {
			sum["license/"+l.Name] += uint64(l.Total)
		}
		out[p.Name] = toAmounts(sum)
	}
	return out
}

func addDevices(sum map[string]uint64, name, typ string, n uint64) {
	sum["gres/"+name] += n
	if typ != "" {
		sum["gres/"+name+":"+strings.ToLower(typ)] += n
	}
}

func toAmounts(sum map[string]uint64) accounting.TRESList {
	var out accounting.TRESList
	for _, name := range slices.Sorted(maps.Keys(sum)) {
		out = append(out, accounting.TRESCount{Name: name, Count: sum[name]})
	}
	return out
}

// requestedTRES returns the minimum TRES that a request needs in a partition.
func requestedTRES(q *job.Request, p *partition.Partition, def job.Memory) accounting.TRESList {
	q = q.WithSpares()
	nodes := uint64(max(1, q.Size.MinNodes))
	cpus := uint64(max(1, q.Size.MinCPUs))
	tasks := max(uint64(q.Size.Tasks), nodes)
	sum := map[string]uint64{"node": nodes, "cpu": cpus}
	for _, part := range []struct {
		spec  gres.Spec
		times uint64
	}{{q.GRES.PerJob, 1}, {q.GRES.PerNode, nodes}, {q.GRES.PerTask, tasks}, {q.GRES.PerSocket, nodes * uint64(max(1, q.Size.SocketsPerNode))}} {
		for _, d := range part.spec {
			addDevices(sum, d.Name, d.Type, d.Count*part.times)
		}
	}
	m := q.Memory
	if m.Per == job.MemoryUnset && p != nil {
		m = p.DefMemory
	}
	if m.Per == job.MemoryUnset {
		m = def
	}
	switch m.Per {
	case job.MemoryPerNode:
		sum["mem"] = m.MB * nodes
	case job.MemoryPerCPU:
		sum["mem"] = m.MB * cpus
	case job.MemoryPerGPU:
		sum["mem"] = m.MB * sum["gres/gpu"]
	}
	if list, err := partition.ParseLicenses(q.Licenses); err == nil {
		for _, l := range list.List {
			sum["license/"+l.Name] += uint64(l.Count)
		}
	}
	return toAmounts(sum)
}

// tresTerms returns a job's TRES terms in a partition, in the order of the weights. TRES that the
// job does not request are omitted.
func (r *Ranker) tresTerms(j *job.Job, part string) []TRESTerm {
	if len(r.Weights.TRES) == 0 {
		return nil
	}
	var out []TRESTerm
	// Like Slurm, resolve the request once, against the job's first partition.
	want := requestedTRES(j.Request, r.parts[firstPartition(j)], r.DefMemory)
	have := r.Sizes[part]
	for _, w := range r.Weights.TRES {
		n, _ := want.Get(w.TRES)
		total, _ := have.Get(w.TRES)
		if n > 0 && total > 0 && w.Weight > 0 {
			out = append(out, TRESTerm{w.TRES, n, total, w.Weight})
		}
	}
	return out
}
