// Package nodetest decides which jobs `muster health test` runs, and judges each node by their
// results. It does no I/O.
//
// A pair is as slow as its slower node, so the best result of a node's pairs is the one that counts.
// Neighbors are paired first. Each node without a good result then runs again with a node that has
// one, and only that run can fail a node.
package nodetest

import (
	"slices"

	"muster/api"
	"muster/health"
)

// maxSearchRounds bounds the rounds in which nodes are paired without a known-good partner. Three
// rounds try every pair of three or four nodes.
const maxSearchRounds = 3

// Run is one test job.
type Run struct {
	Nodes []string
	// Suspect is the node that fails if the job does. It is empty if either node of a pair may be at
	// fault.
	Suspect string
}

// Campaign runs one test on a set of nodes, in rounds. Call Next, run the jobs and Record their
// results, until Next returns no jobs.
type Campaign struct {
	plan      *api.TestPlan
	tolerance float64
	round     int
	results   []health.TestResult
	history   map[string][]health.TestResult // by node
	decisive  map[string]health.TestResult   // by node: the result of its run as the suspect
}

// NewCampaign returns a campaign for a plan. tolerance is the fraction of the median by which a
// node must be slower to be an outlier.
func NewCampaign(plan *api.TestPlan, tolerance float64) *Campaign {
	return &Campaign{
		plan:      plan,
		tolerance: tolerance,
		history:   map[string][]health.TestResult{},
		decisive:  map[string]health.TestResult{},
	}
}

// Record adds the result of a run that Next returned.
func (c *Campaign) Record(run Run, result health.TestResult) {
	c.results = append(c.results, result)
	if run.Suspect != "" {
		c.decisive[run.Suspect] = result
	}
	for _, node := range run.Nodes {
		isPartner := run.Suspect != "" && run.Suspect != node
		if !isPartner || result.Verdict == health.VerdictPassed {
			c.history[node] = append(c.history[node], result)
		}
	}
}

// Next returns the jobs of the next round, or nil if the campaign is over. Several jobs may share a
// node; the scheduler runs them one after another.
func (c *Campaign) Next() []Run {
	c.round++
	baseline := c.baseline()
	var runs []Run
	for _, group := range c.plan.Groups {
		switch {
		case c.round == 1 && c.plan.Pair:
			runs = append(runs, pairNeighbors(group)...)
		case c.round == 1:
			for _, node := range group.Nodes {
				runs = append(runs, Run{Nodes: []string{node}, Suspect: node})
			}
		case c.plan.Pair:
			runs = append(runs, c.pairForRetest(group, baseline)...)
		}
	}
	return runs
}

// pairNeighbors pairs consecutive nodes, which are likely to share a switch.
func pairNeighbors(group api.TestGroup) []Run {
	nodes := group.Nodes
	last := len(nodes) - 1
	var runs []Run
	for i := 0; i < last; i += 2 {
		runs = append(runs, Run{Nodes: []string{nodes[i], nodes[i+1]}})
	}
	switch {
	case len(nodes) == 1 && len(group.Spares) > 0:
		runs = append(runs, Run{Nodes: []string{nodes[0], group.Spares[0]}})
	case len(nodes) == 3: // with fewer than all three pairs, one slow node could be in every job
		runs = append(runs, Run{Nodes: []string{nodes[1], nodes[2]}}, Run{Nodes: []string{nodes[0], nodes[2]}})
	case len(nodes) > 3 && len(nodes)%2 == 1:
		runs = append(runs, Run{Nodes: []string{nodes[last-1], nodes[last]}})
	}
	return runs
}

// pairForRetest pairs each unverified node with a known-good node or, while there is none, with a
// node that it has not been paired with.
func (c *Campaign) pairForRetest(group api.TestGroup, baseline *Baseline) []Run {
	var good, unverified []string
	for _, node := range slices.Concat(group.Nodes, group.Spares) {
		if c.isGood(node, baseline) {
			good = append(good, node)
		}
	}
	for _, node := range group.Nodes {
		_, isDecided := c.decisive[node]
		if !isDecided && !c.isGood(node, baseline) && !c.wasCancelled(node) {
			unverified = append(unverified, node)
		}
	}
	if len(good) == 0 {
		return c.pairWithNewPartners(unverified, group.Spares)
	}
	var runs []Run
	for i, node := range unverified {
		runs = append(runs, Run{Nodes: []string{node, good[i%len(good)]}, Suspect: node})
	}
	return runs
}

// pairWithNewPartners pairs nodes and spares with each other, without repeating a pair.
func (c *Campaign) pairWithNewPartners(nodes, spares []string) []Run {
	if len(nodes) == 0 || c.round > maxSearchRounds {
		return nil
	}
	partners := slices.Concat(spares, nodes)
	paired := map[string]bool{}
	var runs []Run
	for _, node := range slices.Concat(nodes, spares) {
		if paired[node] {
			continue
		}
		at := slices.IndexFunc(partners, func(other string) bool { return other != node && !paired[other] && !c.werePaired(node, other) })
		if at >= 0 {
			paired[node] = true
			paired[partners[at]] = true
			runs = append(runs, Run{Nodes: []string{node, partners[at]}})
		}
	}
	return runs
}

func (c *Campaign) werePaired(a, b string) bool {
	return slices.ContainsFunc(c.history[a], func(r health.TestResult) bool { return slices.Contains(r.Nodes, b) })
}

// wasCancelled reports whether the node's latest job was aborted. A cancelled job is not
// resubmitted.
func (c *Campaign) wasCancelled(node string) bool {
	history := c.history[node]
	return len(history) > 0 && history[len(history)-1].Verdict == health.VerdictAborted
}

// isGood reports whether a node has passed with a result that needs no retest. It compares with
// the upper quartile, because each slow node lowers two values and so can reach the median.
func (c *Campaign) isGood(node string, baseline *Baseline) bool {
	best := c.bestPass(node)
	if best == nil {
		return false
	}
	if !baseline.isComparable(best.Measurement) {
		return true
	}
	return toFloat(best.Measurement) >= (1-c.tolerance)*baseline.upperQuartile
}

// bestPass returns the node's passed result with the highest measurement, or nil.
func (c *Campaign) bestPass(node string) *health.TestResult {
	var best *health.TestResult
	for i := range c.history[node] {
		r := &c.history[node][i]
		if r.Verdict == health.VerdictPassed && (best == nil || toFloat(r.Measurement) > toFloat(best.Measurement)) {
			best = r
		}
	}
	return best
}

// baseline returns the baseline of the nodes' best measurements, or nil if fewer than two nodes
// have passed with one. Measurements in another unit than the first are left out.
func (c *Campaign) baseline() *Baseline {
	var values []float64
	unit := ""
	for _, group := range c.plan.Groups {
		for _, node := range slices.Concat(group.Nodes, group.Spares) {
			best := c.bestPass(node)
			if best == nil || best.Measurement == nil || len(values) > 0 && best.Measurement.Unit != unit {
				continue
			}
			unit = best.Measurement.Unit
			values = append(values, toFloat(best.Measurement))
		}
	}
	if len(values) < 2 || health.IsBuiltinName(c.plan.Name) { // the latter runs on nodes of any kind
		return nil
	}
	b := newBaseline(values, c.tolerance)
	b.Unit = unit
	return b
}

// isComparable reports whether m can be compared with the baseline. Either may be nil.
func (b *Baseline) isComparable(m *health.Measurement) bool {
	return b != nil && m != nil && m.Unit == b.Unit
}

func toFloat(m *health.Measurement) float64 {
	if m == nil {
		return 0
	}
	return float64(m.Milli) / 1000
}
