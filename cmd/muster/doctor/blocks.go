package doctor

import (
	"fmt"
	"maps"
	"slices"

	"muster/api"
	"muster/internal/english"
	"muster/internal/hostlist"
	"muster/partition"
)

// checkBlocks compares the blocks of cluster.toml with the NVLink domains that the nodes report.
func (d *Doctor) checkBlocks(r *Report) {
	var list api.PartitionList
	err := api.MethodPartitions.Invoke(d.Client, &api.PartitionQuery{Topology: true}, &list)
	if err == nil {
		err = judgeBlocks(r, list.Topology)
	}
	if err != nil {
		r.fail(checkTopology, r.Host, "the blocks", err)
	}
}

// judgeBlocks reports the blocks whose nodes are in several NVLink domains, and the domains that are split over
// several blocks of a topology. Nodes without a domain are ignored.
func judgeBlocks(r *Report, units []api.TopologyUnit) error {
	const remedy = "Compare them with scontrol show topology " + partition.DomainTopology +
		". Correct the [[block]] tables, or remove them to use the domains."
	nodes := make([][]string, len(units)) // of the base blocks
	domainOf := map[string]string{}
	for i, u := range units {
		if !u.Block || u.Level > 0 {
			continue
		}
		var err error
		if nodes[i], err = hostlist.Expand(u.Nodes); err != nil {
			return fmt.Errorf("block %s: %w", u.Name, err)
		}
		if u.Topology == partition.DomainTopology {
			for _, node := range nodes[i] {
				domainOf[node] = u.Name
			}
		}
	}
	firstBlock := map[[2]string]string{} // by topology and domain
	for i, u := range units {
		inDomain := map[string][]string{}
		for _, node := range nodes[i] {
			if domain := domainOf[node]; domain != "" {
				inDomain[domain] = append(inDomain[domain], node)
			}
		}
		var parts []string
		for _, domain := range slices.Sorted(maps.Keys(inDomain)) {
			parts = append(parts, hostlist.Compress(inDomain[domain])+" in "+domain)
			key := [2]string{u.Topology, domain}
			switch other := firstBlock[key]; {
			case len(inDomain) > 1:
			case other == "":
				firstBlock[key] = u.Name
			default:
				r.add(Warning, checkTopology, r.Host, fmt.Sprintf("blocks %s and %s are parts of one NVLink domain, %s", other, u.Name, domain), remedy)
			}
		}
		if len(parts) > 1 {
			r.add(Error, checkTopology, r.Host, fmt.Sprintf("block %s spans NVLink domains: %s", u.Name, english.List(parts)), remedy)
		}
	}
	return nil
}
