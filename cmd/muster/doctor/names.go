package doctor

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"muster/agent/hostcheck"
	"muster/api"
	"muster/internal/loopback"
)

// Limits for the lookups of node names. They are few at a time, to spare the name server.
const (
	nameBudget        = 3 * time.Second
	concurrentLookups = 16
)

// onNetwork returns the nodes that other hosts can reach, which those of a development cluster are not.
func onNetwork(nodes []*api.NodeRecord) []*api.NodeRecord {
	return slices.DeleteFunc(slices.Clone(nodes), func(n *api.NodeRecord) bool { return slices.ContainsFunc(n.Addresses, loopback.IsHost) })
}

// checkNodeNames reports the nodes whose names do not resolve here. Muster uses their addresses, but jobs use the names.
func checkNodeNames(ctx context.Context, r *Report, nodes []*api.NodeRecord) {
	ctx, cancel := context.WithTimeout(ctx, nameBudget)
	defer cancel()
	problems := make([][]api.HostProblem, len(nodes))
	var group errgroup.Group
	group.SetLimit(concurrentLookups)
	for i, n := range nodes {
		if ctx.Err() != nil {
			r.skip("the names of %d nodes, because time ran out", len(nodes)-i)
			break
		}
		group.Go(func() error {
			problems[i] = hostcheck.CheckNodeName(ctx, n.Name, r.Host)
			return nil
		})
	}
	group.Wait()
	for i, n := range nodes {
		r.addProblems(n.Name, problems[i])
	}
}
