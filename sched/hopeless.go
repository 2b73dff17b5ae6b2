package sched

import (
	"fmt"
	"strings"

	"muster/job"
	"muster/partition/placement"
)

// never tells why a job could not start even if all usable nodes were empty, nil
// if it could.
func (f *finder) never(t *trial) []PendingReason {
	if t.judged {
		return t.hopeless
	}
	t.judged = true
	switch {
	case len(t.absent) > 0:
		t.hopeless = []PendingReason{{job.ReasonReqNodeNotAvail, "UnavailableNodes:" + strings.Join(t.absent, ",")}}
	case !f.fitsPool(t):
		t.hopeless = []PendingReason{{job.ReasonReservation, fmt.Sprintf("it needs more than reservation %s holds; request less, or have the reservation enlarged", t.resv.Name)}}
	case f.fitsEmpty(t, t.nodes):
	case t.patient && f.fitsOnAnySwitches(t):
		t.hopeless = []PendingReason{{job.ReasonResources, "it does not fit within the --switches limit, and can start once that maximum wait has passed"}}
	case len(t.missing) > 0 && f.fitsEmpty(t, append(append([]int{}, t.nodes...), t.missing...)):
		t.hopeless = []PendingReason{{job.ReasonReqNodeNotAvail, "UnavailableNodes:" + f.names(t.missing)}}
	default:
		t.hopeless = []PendingReason{{job.ReasonPartitionConfig, fmt.Sprintf("no nodes of partition %s can ever satisfy the request", t.part.Name)}}
	}
	return t.hopeless
}

// fitsOnAnySwitches is fitsEmpty for the time when a job has stopped waiting for its switches.
func (f *finder) fitsOnAnySwitches(t *trial) bool {
	try := *t
	try.patient = false
	return f.fitsEmpty(&try, t.nodes)
}

// fitsEmpty tries the request on nodes without jobs.
func (f *finder) fitsEmpty(t *trial, nodes []int) bool {
	if t.anywhere && t.need.Tasks == 0 && !t.named { // kinds of nodes suffice
		fit := 0
		for k := range t.kinds {
			fit += t.kinds[k].count // all of them can take a part: see able
		}
		if fit >= t.least {
			return true
		}
	}
	keep := f.cands
	defer func() { f.cands = keep }()
	if most := t.mostNodes(); most > 0 && f.fitsKinds(t, most) {
		return true
	}
	if t.inBlocks() && !t.named && len(nodes) > 0 && t.network.leaf[nodes[0]] >= 0 { // most often the first nodes show it
		for n := max(t.least, int(t.network.Sizes[0])); n < len(nodes); n *= 3 {
			f.cands = f.emptyNodes(t, nodes[:n])
			if _, ok := f.choose(t); ok {
				return true
			}
		}
	}
	f.cands = f.emptyNodes(t, nodes)
	_, ok := f.choose(t)
	return ok
}

// emptyNodes makes candidates without jobs of nodes that begin with those of a trial.
func (f *finder) emptyNodes(t *trial, nodes []int) []placement.Candidate {
	cands := make([]placement.Candidate, 0, len(nodes))
	for k, i := range nodes {
		h := f.view.Nodes[i].Host
		required := k < len(t.required) && t.required[k]
		cands = append(cands, placement.Candidate{Host: h, Free: h.Total(), Index: i, Position: f.view.Nodes[i].Place, Required: required})
	}
	return cands
}

// fitsKinds tries the request on so many empty nodes of each kind.
func (f *finder) fitsKinds(t *trial, most int) bool {
	f.cands = f.empties[:0]
	for k := range t.kinds {
		x := placement.Candidate{Host: t.kinds[k].host, Free: t.kinds[k].host.Total(), Index: t.kinds[k].first}
		for range min(most, t.kinds[k].count) {
			f.cands = append(f.cands, x)
		}
	}
	f.empties = f.cands
	try := *t
	try.network = nil // it does not say where they are
	_, ok := f.choose(&try)
	return ok
}

// mostNodes is the most nodes that a placement of the trial can have, 0 if it
// matters which nodes of a kind they are. So many of each kind tell as much as all.
func (t *trial) mostNodes() int {
	n := t.need
	if t.named || n.Contiguous || t.class.Request.Placement.Segment > 0 || t.patient || t.inBlocks() || t.class.Features == nil {
		return 0
	}
	most := n.MaxUsableNodes()
	for i := range t.class.Features.Counts {
		most += t.class.Features.Counts[i].Count
	}
	return most
}

// names lists at most eight nodes.
func (f *finder) names(nodes []int) string {
	var out []string
	for k, i := range nodes {
		if k == 8 {
			out = append(out, fmt.Sprintf("and %d more", len(nodes)-k))
			break
		}
		out = append(out, f.view.Nodes[i].Host.Node.Name)
	}
	return strings.Join(out, ",")
}
