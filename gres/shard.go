package gres

import (
	"slices"

	"muster/internal/bitset"
)

// Shard is the name of parts of GPUs (gres/shard in gres.conf(5)). Jobs with shards may have
// a GPU together; a GPU that somebody has whole has no shards left, and one of which some
// shards are taken is nobody's. What a job has of a node is of one GPU. Nothing keeps a
// program from using more of it than its part.
const Shard = "shard"

// Shards says which shards of a node are of which GPU. They are numbered through: the first
// GPU has the first ones.
type Shards struct {
	Per  int   // of each GPU; 0: there are none
	GPUs []int // numbers, ascending
}

// Shards are those that a node declares, the same number of each of its GPUs.
func (v *Inventory) Shards() Shards {
	total := 0
	s := Shards{}
	for _, c := range v.Counts {
		if c.Name == Shard {
			total += int(min(c.Count, maxIndex))
		}
	}
	if total == 0 {
		return s
	}
	for i := range v.Devices {
		if d := &v.Devices[i]; d.Name == linked {
			s.GPUs = append(s.GPUs, d.Index)
		}
	}
	slices.Sort(s.GPUs)
	if len(s.GPUs) > 0 {
		s.Per = total / len(s.GPUs)
	}
	return s
}

// All are the numbers of all shards.
func (s *Shards) All() *bitset.Set { return bitset.Range(0, s.Per*len(s.GPUs)) }

// Bars are the devices that nobody else can have beside some shards or GPUs: the GPUs of the
// shards, or the shards of the GPUs.
func (s *Shards) Bars(name string, index *bitset.Set) (other string, bars *bitset.Set) {
	bars = &bitset.Set{}
	if s.Per == 0 {
		return "", bars
	}
	for k, gpu := range s.GPUs {
		switch {
		case name == linked && index.Has(gpu):
			bars.AddRange(k*s.Per, (k+1)*s.Per)
		case name == Shard && s.On(k, index) > 0:
			bars.Add(gpu)
		}
	}
	if name == Shard {
		return linked, bars
	}
	return Shard, bars
}

// Of is how many of some shards are of a GPU.
func (s *Shards) Of(gpu int, index *bitset.Set) int {
	if k := slices.Index(s.GPUs, gpu); k >= 0 {
		return s.On(k, index)
	}
	return 0
}

// On is how many of some shards are of the k-th GPU.
func (s *Shards) On(k int, index *bitset.Set) int { return index.LenRange(k*s.Per, (k+1)*s.Per) }

// Within are those of some shards that are of the k-th GPU.
func (s *Shards) Within(k int, index *bitset.Set) *bitset.Set {
	here := bitset.Range(k*s.Per, (k+1)*s.Per)
	here.Intersect(index)
	return here
}

// Choose takes shards of the GPU that has the fewest free ones which suffice, the first of
// equals; nil if none has enough.
func (s *Shards) Choose(free *bitset.Set, count int) *bitset.Set {
	best := -1
	fewest := s.Per + 1
	for k := range s.GPUs {
		if n := s.On(k, free); count <= n && n < fewest {
			best = k
			fewest = n
		}
	}
	if best < 0 {
		return nil
	}
	return s.Within(best, free).Lowest(count)
}
