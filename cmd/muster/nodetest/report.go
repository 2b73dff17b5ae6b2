package nodetest

import (
	"fmt"

	v1 "muster/api/v1"
	"muster/health"
	"muster/internal/hostlist"
)

// Values of v1.TestedNode.Status.
const (
	Passed       = "passed"
	Slow         = "slow" // it passed, but its measurement is an outlier
	Failed       = "failed"
	Inconclusive = "inconclusive" // its pairs failed, and no known-good partner was found
	Skipped      = "skipped"      // the test declared that it does not apply
	Untested     = "untested"     // no job could run, or the job was cancelled
)

// Report judges every requested node by the results recorded so far.
func (c *Campaign) Report() v1.NodeTest {
	report := v1.NodeTest{Test: c.plan.Name, Nodes: []v1.TestedNode{}, Jobs: []v1.NodeTestJob{}}
	baseline := c.baseline()
	if baseline != nil {
		report.Baseline = &baseline.NodeTestBaseline
	}
	for _, group := range c.plan.Groups {
		for _, node := range group.Nodes {
			report.Nodes = append(report.Nodes, c.judge(node, baseline))
		}
	}
	for _, n := range c.plan.Unable {
		report.Nodes = append(report.Nodes, v1.TestedNode{Node: n.Name, Status: c.statusOf(n.Verdict), Detail: n.Reason})
	}
	for _, r := range c.results {
		if r.Job == 0 { // it could not be submitted
			continue
		}
		entry := v1.NodeTestJob{JobID: uint32(r.Job), Nodes: hostlist.Compress(r.Nodes), Verdict: r.Verdict.String(), Detail: r.Detail}
		entry.Value, entry.Unit = splitMeasurement(r.Measurement)
		report.Jobs = append(report.Jobs, entry)
	}
	return report
}

func (c *Campaign) judge(node string, baseline *Baseline) v1.TestedNode {
	history := c.history[node]
	if len(history) == 0 {
		report := v1.TestedNode{Node: node, Status: Untested, Detail: "no other node is available for the pair"}
		if health.IsBuiltinName(c.plan.Name) {
			report.Status = Skipped // a single server is a complete cluster
		}
		return report
	}
	decisive, isDecided := c.decisive[node]
	result := c.bestPass(node)
	switch {
	case isDecided:
		result = &decisive
	case result == nil:
		result = &history[len(history)-1]
	}

	report := v1.TestedNode{Node: node, Status: c.statusOf(result.Verdict), JobID: uint32(result.Job), Detail: result.Detail}
	report.Value, report.Unit = splitMeasurement(result.Measurement)
	for _, other := range result.Nodes {
		if other != node {
			report.Partner = other
		}
	}
	if report.Status == Passed && baseline.isComparable(result.Measurement) && *report.Value < baseline.Threshold {
		report.Status = Slow
		report.Detail = fmt.Sprintf("%.0f%% below the median", 100*(1-*report.Value/baseline.Median))
	}
	return report
}

func (c *Campaign) statusOf(v health.Verdict) string {
	switch v {
	case health.VerdictPassed:
		return Passed
	case health.VerdictFailed:
		return Failed
	case health.VerdictInconclusive:
		if health.IsBuiltinName(c.plan.Name) { // the program is not in doubt, and names the direction
			return Failed
		}
		return Inconclusive
	case health.VerdictSkipped:
		return Skipped
	}
	return Untested
}

func splitMeasurement(m *health.Measurement) (value *float64, unit string) {
	if m == nil {
		return nil, ""
	}
	return new(toFloat(m)), m.Unit
}
