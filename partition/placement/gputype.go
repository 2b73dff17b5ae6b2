package placement

import (
	"cmp"
	"iter"
	"slices"

	"muster/gres"
)

// This file restricts a job that names no GPU type to GPUs of a single type.

// gpuTypes returns the candidates' GPU types in descending order of free GPUs, or nil if the job
// is not restricted to a single type.
func gpuTypes(req *Requirements, cands []Candidate) []string {
	if req.MixTypes || !wantsUntypedGPUs(req.GRES.Node, req.GRES.Task, req.GRES.Job) {
		return nil
	}
	type sum struct {
		name string
		free int64
	}
	var sums []sum
	for i := range cands {
		for k, kind := range cands[i].Host.Kinds {
			if kind.Name != "gpu" {
				continue
			}
			at := slices.IndexFunc(sums, func(s sum) bool { return s.name == kind.Type })
			if at < 0 {
				at = len(sums)
				sums = append(sums, sum{name: kind.Type})
			}
			if k < len(cands[i].Free.Devices) {
				sums[at].free += cands[i].Free.Devices[k]
			}
		}
	}
	slices.SortFunc(sums, func(a, b sum) int { return cmp.Or(cmp.Compare(b.free, a.free), cmp.Compare(a.name, b.name)) })
	out := make([]string, len(sums))
	for i, s := range sums {
		out[i] = s.name
	}
	return out
}

// MustChooseGPUType reports whether a multi-node job has to choose between several GPU types among
// the hosts. If so, hosts that each have enough GPUs may still be incompatible.
func (req *Requirements) MustChooseGPUType(hosts iter.Seq[*Host]) bool {
	if req.MaxNodes == 1 || req.MixTypes || !wantsUntypedGPUs(req.GRES.Node, req.GRES.Task, req.GRES.Job) {
		return false
	}
	first, found := "", false
	for h := range hosts {
		for _, kind := range h.Kinds {
			if kind.Name != "gpu" {
				continue
			}
			if found && kind.Type != first {
				return true
			}
			first = kind.Type
			found = true
		}
	}
	return false
}

// wantsUntypedGPUs reports whether the lists request GPUs and none of them names a type.
func wantsUntypedGPUs(lists ...gres.Spec) bool {
	requested := false
	for _, list := range lists {
		for _, it := range list {
			if it.Name != "gpu" || it.Count == 0 {
				continue
			}
			if it.Type != "" {
				return false
			}
			requested = true
		}
	}
	return requested
}

// withGPUType returns a copy of n that requests GPUs of the given type. GPUs without a type count
// as a type of their own.
func withGPUType(req *Requirements, typ string) *Requirements {
	out := *req
	for _, list := range []*gres.Spec{&out.GRES.Node, &out.GRES.Task, &out.GRES.Job} {
		*list = slices.Clone(*list)
		for i := range *list {
			if it := &(*list)[i]; it.Name == "gpu" {
				it.Type = cmp.Or(typ, gres.NoType)
			}
		}
	}
	return &out
}
