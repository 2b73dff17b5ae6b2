package admit

import (
	"fmt"

	"muster/api"
	"muster/api/slurm"
)

// checkComponents validates the components of a heterogeneous job against each other: no two may
// require the same node, and only the first may request licenses (as in Slurm 26.05).
func checkComponents(jobs []api.SubmitJob) error {
	named := map[string]int{}
	for i := range jobs {
		req := &jobs[i].Request
		if i > 0 && req.Licenses != "" {
			return api.Invalid(fmt.Sprintf("%d: license request allowed only on leader job\n%s", i, slurm.TextLicense))
		}
		for _, node := range req.Placement.Nodes {
			if k, ok := named[node]; ok && k != i {
				return &api.Error{Kind: api.ErrInvalid, Text: slurm.TextNodeName,
					Hint: fmt.Sprintf("components %d and %d both require node %s, but components cannot share a node", k, i, node)}
			}
			named[node] = i
		}
	}
	return nil
}
