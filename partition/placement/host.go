package placement

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// Host is a node with the derived values that placement needs. It is rebuilt whenever the node's
// record changes.
type Host struct {
	Node    *partition.Node
	Rank    Rank
	Size    partition.Hardware
	Cores   int // cores available to jobs, numbered from 0
	Threads int // CPUs per core
	Kinds   []gres.Kind
	GPUs    []int // indices in Kinds of the GPU types
	// Like GPUs or, without GPUs, the linked accelerators (gres.Device.Linked).
	Accelerators []int
	Shards       gres.Shards
	shardKind    int      // index in Kinds of the shards, or -1
	Sockets      []Socket // nil if jobs cannot be bound to sockets; see findSockets
	idleSockets  *SocketResources
	Restricted   *bitset.Set   // cores that only jobs with GPUs may use; nil if there are none
	blocked      []*bitset.Set // devices out of service, indexed like Kinds; nil if there are none
	gpuReserve   Reserve       // see findGPUReserve
	total        Resources
	key          string
}

// NewHost returns the Host for a node.
func NewHost(n *partition.Node) *Host {
	h := &Host{Node: n, Kinds: n.GRES.Kinds(), Shards: n.GRES.Shards()}
	h.complete()
	return h
}

// complete derives the remaining fields from Node, Kinds and Shards.
func (h *Host) complete() {
	n := h.Node
	h.Rank = RankOf(n)
	h.Size = n.Size()
	h.shardKind = -1
	if h.Shards.PerGPU > 0 {
		h.shardKind = slices.IndexFunc(h.Kinds, func(k gres.Kind) bool { return gres.IsShard(k.Name) })
	}
	h.Cores = h.Size.EffectiveCores()
	h.Threads = int(h.Size.ThreadsPerCore)
	h.total = Resources{Cores: h.Cores, MemoryMB: int64(h.Size.EffectiveMemoryMB())}
	for i, k := range h.Kinds {
		allocatable := int64(k.Total)
		if k.NoConsume {
			allocatable = 0
		}
		h.total.Devices = append(h.total.Devices, allocatable)
		if k.Name == gres.GPU {
			h.GPUs = append(h.GPUs, i)
		} else if slices.ContainsFunc(n.GRES.Devices, func(d gres.Device) bool { return d.Linked && d.Name == k.Name }) {
			h.Accelerators = append(h.Accelerators, i)
		}
	}
	if len(h.GPUs) > 0 {
		h.Accelerators = h.GPUs
	}
	h.Restricted = h.findRestrictedCores()
	h.total.RestrictedCores = h.Restricted.Len()
	h.gpuReserve = h.findGPUReserve(0)
	h.Sockets = h.findSockets()
	if h.Sockets != nil {
		h.idleSockets = h.FreeBySocket(nil, h.NewDeviceSets())
	}
	h.key = h.buildKey()
}

// EquivalenceKey returns a string that is equal for hosts that no request can distinguish except
// by name. It covers hardware, GRES and their links, features, availability and spare pools.
func (h *Host) EquivalenceKey() string { return h.key }

// HasSameResources reports whether two nodes offer the same cores and devices, and the same memory to
// within a percent, by which the reports of identical machines differ.
func (h *Host) HasSameResources(o *Host) bool {
	gap := max(h.total.MemoryMB-o.total.MemoryMB, o.total.MemoryMB-h.total.MemoryMB)
	sameKind := func(a, b gres.Kind) bool { return a.Name == b.Name && a.Type == b.Type && a.Total == b.Total }
	return h.Cores == o.Cores && 100*gap <= h.total.MemoryMB && slices.EqualFunc(h.Kinds, o.Kinds, sameKind)
}

// HardwareKey is like EquivalenceKey but ignores whether the node is available or in a spare pool.
func (h *Host) HardwareKey() string { return h.key[2:] }

func (h *Host) buildKey() string {
	s := &h.Size
	b := append(make([]byte, 0, 96), '-', '-')
	switch {
	case h.Node.Available() && h.Node.SparePool != "":
		b[0] = 's'
	case h.Node.Available():
		b[0] = '+'
	case h.Node.AvailableForTest(job.TriggerRepair):
		b[0] = 't'
	case h.Node.AvailableForTest(job.TriggerRequest):
		b[0] = 'r'
	}
	if h.Node.Health.ContainerFault() != nil {
		b[0] |= 0x80
	}
	if h.Node.SnapshotProblem != "" {
		b[1] = 'p'
	}
	for _, n := range [...]uint64{
		uint64(s.Sockets), uint64(s.CoresPerSocket), uint64(s.ThreadsPerCore), uint64(s.CPUs), uint64(s.CoreSpec),
		s.MemoryMB, s.MemSpecMB, s.TmpDiskMB, uint64(s.RestrictedCoresPerGPU), uint64(h.Node.NewestVersion),
	} {
		b = binary.AppendUvarint(b, n)
	}
	if h.Node.NoStaging {
		b = append(b, '/')
	}
	for _, k := range h.Kinds {
		b = binary.AppendUvarint(append(append(append(append(b, k.Name...), ':'), k.Type...), ':'), k.Total)
		if k.NoConsume {
			b = append(b, '=')
		}
	}
	for _, blocked := range h.blocked {
		b = append(b, '!')
		for device := range blocked.All {
			b = binary.AppendUvarint(b, uint64(device))
		}
	}
	for _, s := range h.Sockets {
		for _, k := range h.GPUs {
			b = binary.AppendUvarint(append(b, '@'), uint64(s.GPUs[k].Len()))
		}
	}
	if links := h.Node.GRES.Links; len(links) > 0 {
		matrix := make([]byte, 0, 2*len(links))
		for _, link := range links {
			matrix = binary.LittleEndian.AppendUint16(matrix, uint16(link))
		}
		b = binary.LittleEndian.AppendUint32(append(b, '~'), crc32.ChecksumIEEE(matrix))
	}
	for _, f := range h.Node.ActiveFeatures() {
		b = append(append(b, '&'), f...)
	}
	return string(b)
}

// Total returns the resources of the idle node. The caller must not modify them.
func (h *Host) Total() Resources { return h.total }

// CountGPUs returns the number of GPUs of all types in r.
func (h *Host) CountGPUs(r *Resources) int64 { return r.sumKinds(h.GPUs) }

// CountAccelerators returns the number of devices in r whose kind is in h.Accelerators.
func (h *Host) CountAccelerators(r *Resources) int64 { return r.sumKinds(h.Accelerators) }

func (r *Resources) sumKinds(kinds []int) int64 {
	sum := int64(0)
	for _, k := range kinds {
		sum += r.Devices[k]
	}
	return sum
}

// ResourcesFor converts a number of cores and a GRES list into Resources of this host.
func (h *Host) ResourcesFor(cores int, devices gres.Spec) Resources {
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
	h.addShardsOfGPUs(r.Devices)
	return r
}

// Resources is an amount of one node's resources. Devices holds a count for each entry of
// Host.Kinds.
type Resources struct {
	Cores    int
	MemoryMB int64
	Devices  []int64
	// Sockets breaks free resources down by socket for socket-bound jobs. Nil means that the
	// node's sockets are treated as idle.
	Sockets *SocketResources
	// RestrictedCores counts those of a node's free Cores that are in Host.Restricted.
	RestrictedCores int
	// Reserved is what a node's idle GPUs keep of its free Cores and MemoryMB. It may exceed those. It is zero for an idle
	// node, on which it restricts no job.
	Reserved Reserve
}

// BlockedCores returns the cores that a job's share makes unavailable to other jobs. The caller
// may modify the set.
func (h *Host) BlockedCores(s *job.Share) *bitset.Set {
	if s.WholeNode {
		return bitset.Range(0, h.Cores)
	}
	return s.Cores.Clone()
}

// CountCores returns the number of cores that BlockedCores would return.
func (h *Host) CountCores(s *job.Share) int {
	if s.WholeNode {
		return h.Cores
	}
	return s.Cores.Len()
}

// ResourcesOf returns the resources that a job's share holds on the node.
func (h *Host) ResourcesOf(s *job.Share) Resources {
	r := Resources{Cores: h.CountCores(s), MemoryMB: int64(s.MemoryMB)}
	if len(h.Kinds) == 0 {
		return r
	}
	r.Devices = make([]int64, len(h.Kinds))
	defer h.addShardsOfGPUs(r.Devices)
	for _, d := range s.GRES {
		for i := range h.Kinds {
			if h.Kinds[i].Name == d.Name && h.Kinds[i].Type == d.Type {
				r.Devices[i] += h.usableCount(i, &d)
			}
		}
	}
	return r
}
