package admit

import (
	"fmt"

	"muster/api"
	"muster/api/slurm"
)

// checkComponents looks at the components of a heterogeneous job beside each other: no two
// of them share a node, and only the first has licences (Slurm 26.05).
func checkComponents(jobs []api.SubmitJob) error {
	named := map[string]int{}
	for i := range jobs {
		q := &jobs[i].Request
		if i > 0 && q.Licenses != "" {
			return api.Invalid(fmt.Sprintf("%d: license request allowed only on leader job\n%s", i, slurm.TextLicense))
		}
		for _, node := range q.Place.Nodes {
			if k, ok := named[node]; ok && k != i {
				return &api.Error{Kind: api.ErrInvalid, Text: slurm.TextNodeName,
					Hint: fmt.Sprintf("components %d and %d both name node %s: no two components are on one node", k, i, node)}
			}
			named[node] = i
		}
	}
	return nil
}
