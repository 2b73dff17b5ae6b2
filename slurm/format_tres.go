package slurm

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/job"
)

// MemoryNotRequested is the MemoryMB of a step that requested no memory. It is printed as mem=0.
const MemoryNotRequested = math.MaxUint64

// AppendTRES appends r in the order of Slurm's live records, omitting zero counts:
// cpu=2,mem=200M,node=1,billing=2,gres/gpu=1,gres/gpu:h100=1.
func AppendTRES(dst []byte, r *job.Resources, unit Unit) []byte {
	start := len(dst)
	dst = appendCount(dst, start, "cpu", uint64(r.CPUs))
	dst = appendMemory(dst, start, r, unit)
	dst = appendCount(dst, start, "node", uint64(r.Nodes))
	dst = appendCount(dst, start, "billing", r.Billing)
	return appendGRES(dst, start, GRESCounts(r.GRES))
}

// AppendSortedTRES appends r sorted by name, as in Slurm's accounting:
// billing=2,cpu=2,gres/gpu=1,mem=200M,node=1.
func AppendSortedTRES(dst []byte, r *job.Resources, unit Unit) []byte {
	start := len(dst)
	dst = appendCount(dst, start, "billing", r.Billing)
	dst = appendCount(dst, start, "cpu", uint64(r.CPUs))
	dst = appendCount(dst, start, "energy", r.Joules)
	counts := GRESCounts(r.GRES)
	// Slurm sorts the finished items, which puts gres/gpu:h100=1 before gres/gpu=1.
	slices.SortFunc(counts, func(a, b GRESCount) int { return strings.Compare(a.Name+"=", b.Name+"=") })
	dst = appendGRES(dst, start, counts)
	for _, l := range slices.SortedFunc(slices.Values(r.Licenses), func(a, b job.License) int { return strings.Compare(a.Name, b.Name) }) {
		dst = appendCount(dst, start, "license/"+l.Name, uint64(l.Count))
	}
	dst = appendMemory(dst, start, r, unit)
	return appendCount(dst, start, "node", uint64(r.Nodes))
}

// GRESCount is the count of a GRES as a TRES. Name has the form gpu or gpu:h100.
type GRESCount struct {
	Name  string
	Count uint64
}

// GRESCounts returns the total of each GRES in items, followed by the counts of its types. The
// names are sorted and in lower case.
func GRESCounts(items []gres.Item) []GRESCount {
	var out []GRESCount
	add := func(name string, n uint64) {
		name = strings.ToLower(name)
		at, found := slices.BinarySearchFunc(out, name, func(c GRESCount, name string) int { return strings.Compare(c.Name, name) })
		if !found {
			out = slices.Insert(out, at, GRESCount{Name: name})
		}
		out[at].Count += n
	}
	for _, it := range items {
		add(it.Name, it.Count)
		if it.Type != "" {
			add(it.Name+":"+it.Type, it.Count)
		}
	}
	return out
}

func appendGRES(dst []byte, start int, counts []GRESCount) []byte {
	for _, c := range counts {
		dst = strconv.AppendUint(appendName(dst, start, "gres/"+c.Name), c.Count, 10) // 0 for a non-consumable GRES
	}
	return dst
}

func appendMemory(dst []byte, start int, r *job.Resources, unit Unit) []byte {
	switch r.MemoryMB {
	case 0:
		return dst
	case MemoryNotRequested:
		return append(appendName(dst, start, "mem"), '0')
	}
	return AppendSize(appendName(dst, start, "mem"), r.MemoryMB, Mega, unit)
}

func appendCount(dst []byte, start int, name string, n uint64) []byte {
	if n == 0 {
		return dst
	}
	return strconv.AppendUint(appendName(dst, start, name), n, 10)
}

// appendName appends "name=", preceded by a comma unless it is the first item. start is the offset
// of the list in dst.
func appendName(dst []byte, start int, name string) []byte {
	if len(dst) > start {
		dst = append(dst, ',')
	}
	return append(append(dst, name...), '=')
}
