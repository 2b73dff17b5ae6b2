package steps

import (
	"slices"

	"muster/gres"
	"muster/job"
)

// dropNonConsumable removes the job's non-consumable GRES from a step's request, because there is
// nothing to divide among steps. An allocation lists such a GRES with a count of 0.
func dropNonConsumable(j *job.Job, g *job.GRESRequest) {
	for i := range j.Alloc.Nodes {
		for _, held := range j.Alloc.Nodes[i].GRES {
			if held.Count > 0 {
				continue
			}
			matches := func(it gres.Item) bool { return it.Name == held.Name && (it.Type == "" || it.Type == held.Type) }
			for _, list := range []*gres.Spec{&g.PerJob, &g.PerNode, &g.PerSocket, &g.PerTask} {
				*list = slices.DeleteFunc(*list, matches)
			}
		}
	}
}
