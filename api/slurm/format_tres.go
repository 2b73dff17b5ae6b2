package slurm

import (
	"math"
	"strconv"

	"muster/api"
)

// MemoryNotRequested is the MemoryMB of a step that requested no memory. It is printed as mem=0.
const MemoryNotRequested = math.MaxUint64

// AppendTRES appends r in the order of Slurm's live records, omitting zero counts:
// cpu=2,mem=200M,node=1,billing=2,gres/gpu=1.
func AppendTRES(dst []byte, r *api.Resources, unit Unit) []byte {
	start := len(dst)
	dst = appendCount(dst, start, "cpu", uint64(r.CPUs))
	dst = appendMemory(dst, start, r, unit)
	dst = appendCount(dst, start, "node", uint64(r.Nodes))
	dst = appendCount(dst, start, "billing", r.Billing)
	return appendGRES(dst, start, r)
}

// AppendSortedTRES appends r sorted by name, as in Slurm's accounting:
// billing=2,cpu=2,gres/gpu=1,mem=200M,node=1.
func AppendSortedTRES(dst []byte, r *api.Resources, unit Unit) []byte {
	start := len(dst)
	dst = appendCount(dst, start, "billing", r.Billing)
	dst = appendCount(dst, start, "cpu", uint64(r.CPUs))
	dst = appendCount(dst, start, "energy", r.Joules)
	dst = appendGRES(dst, start, r)
	dst = appendMemory(dst, start, r, unit)
	return appendCount(dst, start, "node", uint64(r.Nodes))
}

func appendGRES(dst []byte, start int, r *api.Resources) []byte {
	for _, g := range r.GRES {
		name := "gres/" + g.Name
		if g.Type != "" {
			name += ":" + g.Type
		}
		dst = appendCount(dst, start, name, g.Count)
	}
	return dst
}

func appendMemory(dst []byte, start int, r *api.Resources, unit Unit) []byte {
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
