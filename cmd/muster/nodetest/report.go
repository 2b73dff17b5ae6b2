package nodetest

import (
	"fmt"

	"muster/health"
	"muster/job"
)

// Status is the verdict on one node.
type Status string

// Verdicts on nodes.
const (
	Passed       Status = "passed"
	Slow         Status = "slow" // it passed, but its measurement is an outlier
	Failed       Status = "failed"
	Inconclusive Status = "inconclusive" // its pairs failed, and no known-good partner was found
	Skipped      Status = "skipped"      // the test declared that it does not apply
	Untested     Status = "untested"     // no job could run, or the job was cancelled
)

// Report is the outcome of a campaign.
type Report struct {
	Test     string       `json:"test"`
	Baseline *Baseline    `json:"baseline,omitempty"`
	Nodes    []NodeReport `json:"nodes"`
	Jobs     []JobReport  `json:"jobs"`
}

// NodeReport is the verdict on one node, with the job that decided it.
type NodeReport struct {
	Node    string   `json:"node"`
	Status  Status   `json:"status"`
	Value   *float64 `json:"value,omitempty"`
	Unit    string   `json:"unit,omitempty"`
	Job     job.ID   `json:"job,omitempty"`
	Partner string   `json:"partner,omitempty"`
	Detail  string   `json:"detail,omitempty"`
}

// JobReport is the result of one job.
type JobReport struct {
	Job     job.ID   `json:"job"`
	Nodes   []string `json:"nodes"`
	Verdict string   `json:"verdict"`
	Value   *float64 `json:"value,omitempty"`
	Unit    string   `json:"unit,omitempty"`
	Detail  string   `json:"detail,omitempty"`
}

// Report judges every requested node by the results recorded so far.
func (c *Campaign) Report() Report {
	report := Report{Test: c.plan.Name, Baseline: c.baseline(), Jobs: []JobReport{}}
	for _, group := range c.plan.Groups {
		for _, node := range group.Nodes {
			report.Nodes = append(report.Nodes, c.judge(node, report.Baseline))
		}
	}
	for _, n := range c.plan.Unable {
		report.Nodes = append(report.Nodes, NodeReport{Node: n.Name, Status: c.statusOf(n.Verdict), Detail: n.Reason})
	}
	for _, r := range c.results {
		if r.Job == 0 { // it could not be submitted
			continue
		}
		entry := JobReport{Job: r.Job, Nodes: r.Nodes, Verdict: r.Verdict.String(), Detail: r.Detail}
		entry.Value, entry.Unit = splitMeasurement(r.Measurement)
		report.Jobs = append(report.Jobs, entry)
	}
	return report
}

func (c *Campaign) judge(node string, baseline *Baseline) NodeReport {
	history := c.history[node]
	if len(history) == 0 {
		report := NodeReport{Node: node, Status: Untested, Detail: "no other node is available for the pair"}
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

	report := NodeReport{Node: node, Status: c.statusOf(result.Verdict), Job: result.Job, Detail: result.Detail}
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

func (c *Campaign) statusOf(v health.Verdict) Status {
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
