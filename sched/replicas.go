package sched

import (
	"maps"
	"slices"

	"muster/internal/bitset"
	"muster/job"
	"muster/sched/fit"
)

// replicaCounts holds the number of each service's replicas on each node, by node index.
type replicaCounts map[job.ServiceID]map[int]int

func (counts replicaCounts) add(j *job.Job, node int) {
	if j == nil || !j.Request.IsReplica() || j.RetiredAt != 0 {
		return
	}
	service := j.Request.Endpoint.Service
	if counts[service] == nil {
		counts[service] = map[int]int{}
	}
	counts[service][node]++
}

// countReplicas returns the replicas that run, or start in this cycle. It counts them when it is first called.
func (st *starter) countReplicas() replicaCounts {
	if st.replicas == nil {
		st.replicas = replicaCounts{}
		for node := range st.cycle.View.Nodes {
			for _, a := range st.cycle.View.Nodes[node].Allocs {
				st.replicas.add(a.Record, node)
			}
		}
	}
	return st.replicas
}

// spreadReplica moves the slot of a replica that starts now to nodes with fewer replicas of its service, so that one
// failure takes few of them. It never delays or shortens the job, or gives it fewer nodes or a short share.
func (st *starter) spreadReplica(j *job.Job, q *fit.Query, best fit.Slot) fit.Slot {
	counts := st.countReplicas()[j.Request.Endpoint.Service]
	most := 0
	for _, a := range best.Nodes {
		most = max(most, counts[a.Candidate])
	}
	for _, limit := range slices.Compact(slices.Sorted(maps.Values(counts))) {
		if limit > most {
			break
		}
		var crowded bitset.Set
		for node, count := range counts { // order does not matter: it fills a set
			if count >= limit {
				crowded.Add(node)
			}
		}
		s, ok := st.cycle.Finder.Now(q.Excluding(&crowded))
		ok = ok && (!st.cycle.Finder.HasShortShare(q, &s) || st.cycle.Finder.HasShortShare(q, &best))
		if ok && s.Ready <= best.Ready && s.Limit >= best.Limit && len(s.Nodes) >= len(best.Nodes) {
			return s
		}
	}
	return best
}
