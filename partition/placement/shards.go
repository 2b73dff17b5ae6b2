package placement

import (
	"slices"

	"muster/gres"
	"muster/internal/bitset"
	"muster/job"
	"muster/partition"
)

// coverShards counts the shards of the GPUs that somebody has whole.
func (h *Host) coverShards(devices []int64) {
	if h.shards < 0 {
		return
	}
	for i := range h.Kinds {
		if h.Kinds[i].Name == "gpu" {
			devices[h.shards] += devices[i] * int64(h.Shards.Per)
		}
	}
}

// ShardsOf is how many of a placement's shards are not those of its whole GPUs.
func (h *Host) ShardsOf(devices []int64) int64 {
	n := devices[h.shards]
	for i := range h.Kinds {
		if h.Kinds[i].Name == "gpu" {
			n -= devices[i] * int64(h.Shards.Per)
		}
	}
	return n
}

// ShardKind is the place of shards in Kinds, -1 if the node has none.
func (h *Host) ShardKind() int { return h.shards }

// KindOfShared is the place in Kinds of the GPU with a place in Shards.GPUs.
func (h *Host) KindOfShared(gpu int) int {
	return h.GPUs[slices.IndexFunc(h.GPUs, func(k int) bool { return h.Kinds[k].Index.Has(h.Shards.GPUs[gpu]) })]
}

// Keep notes devices as held, by kind, with those that they keep from others: shards those
// of their GPU, and the other way round.
func (h *Host) Keep(held []*bitset.Set, d *job.DeviceShare) {
	other, bars := h.Shards.Bars(d.Name, d.Index)
	for k := range h.Kinds {
		switch kind := &h.Kinds[k]; {
		case kind.Name == d.Name && kind.Type == d.Type:
			held[k].Union(d.Index)
		case kind.Name == other && kind.Index != nil:
			of := bars.Clone()
			of.Intersect(kind.Index)
			held[k].Union(of)
		}
	}
}

// AddGPUs counts GPUs, given by number, by kind.
func (h *Host) AddGPUs(gpus *bitset.Set, devices []int64) {
	for k := range h.Kinds {
		if h.Kinds[k].Name == "gpu" {
			of := gpus.Clone()
			of.Intersect(h.Kinds[k].Index)
			devices[k] += int64(of.Len())
		}
	}
}

// WithGPUs adds the GPUs that a job has shards of, with the count 0, so that its node opens
// them for it.
func WithGPUs(n *partition.Node, list []job.DeviceShare) []job.DeviceShare {
	at := slices.IndexFunc(list, func(d job.DeviceShare) bool { return d.Name == gres.Shard && d.Index != nil })
	if n == nil || at < 0 {
		return list
	}
	shards := n.Gres.Shards()
	name, gpus := shards.Bars(gres.Shard, list[at].Index)
	return append(slices.Clip(list), job.DeviceShare{Name: name, Index: gpus})
}

// ShardsHeld is how many shards a job keeps from others of a GPU, which is named by its place in Shards.GPUs.
func (h *Host) ShardsHeld(gpu int, s *job.Share) int {
	count := 0
	for i := range s.Devices {
		switch d := &s.Devices[i]; {
		case d.Name == gres.Shard:
			count += h.Shards.On(gpu, d.Index)
		case d.Name == "gpu" && d.Index.Has(h.Shards.GPUs[gpu]):
			return h.Shards.Per
		}
	}
	return count
}
