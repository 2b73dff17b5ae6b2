package gres

import (
	"strconv"
	"strings"

	"muster/internal/bitset"
)

// UsedDetail says which devices of a kind are in use, as Slurm does in brackets behind a count of GresUsed:
// "IDX:0,2" or "IDX:N/A"; of shards how many of each GPU, "3/4,-/4", with a dash for a GPU that somebody has whole.
// It is "" for a kind without device files, and for one that has neither a type, nor cores near it, nor shards.
// held are the numbers in use, by name.
func (v *Inventory) UsedDetail(kind Item, held map[string]*bitset.Set) string {
	if kind.Name == Shard {
		return v.usedShards(held)
	}
	var used bitset.Set
	files := false
	described := kind.Type != "" || kind.Name == linked && v.Shards().Per > 0
	for i := range v.Devices {
		if d := &v.Devices[i]; d.Name == kind.Name && d.Type == kind.Type {
			files = files || d.File != ""
			described = described || d.Cores != nil
			if held[d.Name].Has(d.Index) {
				used.Add(d.Index)
			}
		}
	}
	if !files || !described {
		return ""
	}
	return "IDX:" + FormatIndex(&used)
}

func (v *Inventory) usedShards(held map[string]*bitset.Set) string {
	s := v.Shards()
	var each []string
	for k, gpu := range s.GPUs {
		used := strconv.Itoa(s.On(k, held[Shard]))
		if used == "0" && held[linked].Has(gpu) {
			used = "-"
		}
		each = append(each, used+"/"+strconv.Itoa(s.Per))
	}
	return strings.Join(each, ",")
}
