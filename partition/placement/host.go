package placement

import (
	"encoding/binary"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// Host is a node as placement sees it: worked out once when its record changes.
type Host struct {
	Node    *partition.Node
	Size    partition.Shape
	Cores   int // cores for jobs: those numbered 0 up to this
	Threads int // CPUs of a core
	Kinds   []gres.Kind
	GPUs    []int // places of the kinds of GPUs in Kinds
	Packed  []int // the same of what is packed: GPUs, or the accelerators in their place (gres.Device.Linked)
	Shards  gres.Shards
	shards  int      // their place in Kinds, -1 if there are none
	Sockets []Socket // nil: jobs are not tied to them, see findSockets
	idle    *SocketRoom
	all     Resources
	like    string
}

// NewHost works out what placement needs of a node.
func NewHost(n *partition.Node) *Host {
	h := &Host{Node: n, Size: n.Size(), Kinds: n.Gres.Kinds(), Shards: n.Gres.Shards(), shards: -1}
	if h.Shards.Per > 0 {
		h.shards = slices.IndexFunc(h.Kinds, func(k gres.Kind) bool { return k.Name == gres.Shard })
	}
	h.Cores = max(0, h.Size.Cores()-int(h.Size.CoreSpec))
	h.Threads = int(h.Size.ThreadsPerCore)
	h.all = Resources{Cores: h.Cores, MemoryMB: int64(h.Size.MemoryMB) - int64(h.Size.MemSpecMB)}
	for i, k := range h.Kinds {
		h.all.Devices = append(h.all.Devices, int64(k.Total))
		if k.Name == "gpu" {
			h.GPUs = append(h.GPUs, i)
		} else if slices.ContainsFunc(n.Gres.Devices, func(d gres.Device) bool { return d.Linked && d.Name == k.Name }) {
			h.Packed = append(h.Packed, i)
		}
	}
	if len(h.GPUs) > 0 {
		h.Packed = h.GPUs
	}
	h.Sockets = h.findSockets()
	if h.Sockets != nil {
		h.idle = h.SocketRoom(nil, h.NoDevices())
	}
	h.like = h.likeness()
	return h
}

// Likeness is equal for hosts that a request cannot tell apart but by their
// names: it writes down size, devices, features and whether they take work.
func (h *Host) Likeness() string { return h.like }

// Model is the same but for whether it takes work.
func (h *Host) Model() string { return h.like[1:] }

func (h *Host) likeness() string {
	s := &h.Size
	b := append(make([]byte, 0, 96), '-')
	if h.Node.Available() {
		b[0] = '+'
	}
	for _, n := range [...]uint64{
		uint64(s.Sockets), uint64(s.CoresPerSocket), uint64(s.ThreadsPerCore), uint64(s.CPUs), uint64(s.CoreSpec),
		s.MemoryMB, s.MemSpecMB, s.TmpDiskMB,
	} {
		b = binary.AppendUvarint(b, n)
	}
	if h.Node.Scratch != "" {
		b = append(b, '/')
	}
	for _, k := range h.Kinds {
		b = binary.AppendUvarint(append(append(append(append(b, k.Name...), ':'), k.Type...), ':'), k.Total)
	}
	for _, s := range h.Sockets {
		for _, k := range h.GPUs {
			b = binary.AppendUvarint(append(b, '@'), uint64(s.GPUs[k].Len()))
		}
	}
	for _, f := range h.Node.FeaturesOf() {
		b = append(append(b, '&'), f...)
	}
	return string(b)
}

// All is the room of the node without jobs. The caller must not change it.
func (h *Host) All() Resources { return h.all }

// GPUsIn counts the GPUs, of all types, in a room of the node.
func (h *Host) GPUsIn(r *Resources) int64 { return r.sumOf(h.GPUs) }

// PackedIn is GPUsIn for Packed.
func (h *Host) PackedIn(r *Resources) int64 { return r.sumOf(h.Packed) }

func (r *Resources) sumOf(kinds []int) int64 {
	sum := int64(0)
	for _, k := range kinds {
		sum += r.Devices[k]
	}
	return sum
}

// Reserved is the room that so many cores and devices take.
func (h *Host) Reserved(cores int, devices gres.Spec) Resources {
	r := Resources{Cores: cores}
	if len(devices) == 0 {
		return r
	}
	r.Devices = make([]int64, len(h.Kinds))
	for i := range h.Kinds {
		for _, it := range devices {
			if it.Name == h.Kinds[i].Name && it.Type == h.Kinds[i].Type {
				r.Devices[i] += int64(it.Count)
			}
		}
	}
	h.coverShards(r.Devices)
	return r
}

// Resources is an amount of resources of one node. Devices are counted by position in
// the node's Kinds.
type Resources struct {
	Cores    int
	MemoryMB int64
	Devices  []int64
	// Sockets says where on the node it is free, for a need that is SocketBound; nil: anywhere.
	Sockets *SocketRoom
}

// CoresOf are the cores that a share of an allocation keeps from others. The caller may
// change the set.
func (h *Host) CoresOf(s *job.Share) *bitset.Set {
	if s.Whole {
		return bitset.Range(0, h.Cores)
	}
	return s.Cores.Clone()
}

// CountCores is how many these are.
func (h *Host) CountCores(s *job.Share) int {
	if s.Whole {
		return h.Cores
	}
	return s.Cores.Len()
}

// Of counts what a share of an allocation holds on the node.
func (h *Host) Of(s *job.Share) Resources {
	r := Resources{Cores: h.CountCores(s), MemoryMB: int64(s.MemoryMB)}
	if len(h.Kinds) == 0 {
		return r
	}
	r.Devices = make([]int64, len(h.Kinds))
	defer h.coverShards(r.Devices)
	for _, d := range s.Devices {
		for i := range h.Kinds {
			if h.Kinds[i].Name == d.Name && h.Kinds[i].Type == d.Type {
				r.Devices[i] += int64(d.Count)
			}
		}
	}
	return r
}
