package admit

import (
	"cmp"
	"fmt"
	"slices"

	"muster/gres"
	"muster/internal/english"
	"muster/partition/placement"
)

// gresHint returns a hint if the hosts have too few of a GRES that the job needs, or none of the
// requested type. Otherwise it returns "".
func gresHint(need *placement.Requirements, hosts []placement.Candidate) string {
	if len(hosts) == 0 {
		return "" // other constraints have ruled out all nodes
	}
	for _, it := range slices.Concat(need.GRES.Node, need.GRES.Task, need.GRES.Job) {
		if it.Count > 0 && countOnLargest(it, hosts, 1) == 0 {
			return missingGRESHint(it, hosts)
		}
	}
	for _, it := range need.GRES.Node {
		if most := countOnLargest(it, hosts, 1); it.Count > most {
			return fmt.Sprintf("the job requests %s per node, but the nodes that it may use have at most %d", gres.Spec{it}, most)
		}
	}
	for _, it := range need.GRES.Task {
		if most := countOnLargest(it, hosts, 1); it.Count > most {
			return fmt.Sprintf("the job requests %s per task, but the nodes that it may use have at most %d", gres.Spec{it}, most)
		}
	}
	for _, it := range need.GRES.Job {
		nodes := min(need.MaxUsableNodes(), len(hosts))
		if most := countOnLargest(it, hosts, nodes); it.Count > most {
			return fmt.Sprintf("the job requests %s in total, but can get at most %d on %s", gres.Spec{it}, most, english.Count(nodes, "node"))
		}
	}
	return ""
}

// countOnLargest returns how many devices that match it the n best equipped hosts have together.
func countOnLargest(it gres.Item, hosts []placement.Candidate, n int) uint64 {
	counts := make([]uint64, len(hosts))
	for i := range hosts {
		for _, kind := range hosts[i].Host.Kinds {
			if it.Accepts(&kind) {
				counts[i] += kind.Total
			}
		}
	}
	slices.SortFunc(counts, func(a, b uint64) int { return cmp.Compare(b, a) })
	var sum uint64
	for _, count := range counts[:min(n, len(counts))] {
		sum += count
	}
	return sum
}

// missingGRESHint lists the types that the hosts have of a GRES whose requested type they lack.
func missingGRESHint(it gres.Item, hosts []placement.Candidate) string {
	var types []string
	for i := range hosts {
		for _, kind := range hosts[i].Host.Kinds {
			if kind.Name == it.Name && kind.Type != "" && !slices.Contains(types, kind.Type) {
				types = append(types, kind.Type)
			}
		}
	}
	hint := "no node that the job may use has a " + it.Name
	if it.Type != "" {
		hint += fmt.Sprintf(" of type %q", it.Type)
	}
	if len(types) == 0 {
		return hint + "; sinfo -o '%P %G' lists the GRES of each partition"
	}
	slices.Sort(types)
	return hint + "; they have " + english.List(types)
}
