package convert

import (
	"muster/api"
	v1 "muster/api/v1"
	"muster/health"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm/format"
)

// HealthReport converts the merged response to a health query.
func HealthReport(list *api.HealthList) *v1.HealthReport {
	doc := v1.HealthReport{
		DryRun:         list.Summary.DryRun,
		Breaker:        newHealthBreaker(&list.Summary.Breaker),
		Nodes:          []v1.HealthNode{},
		Drift:          HealthDrift(list.Summary.Drift),
		History:        []v1.HealthTransition{},
		OmittedHistory: list.Summary.OmittedHistory,
	}
	for i := range list.Nodes {
		doc.Nodes = append(doc.Nodes, HealthNode(&list.Nodes[i], list.Summary.Now))
	}
	for _, t := range list.History {
		entry := v1.HealthTransition{Time: Time(t.At), Node: t.Node, Change: t.Kind.String(), Detail: t.Detail, User: t.User, JobIDs: jobIDs(t.Jobs)}
		if t.Condition != nil {
			entry.Condition = HealthCondition(t.Condition)
		}
		doc.History = append(doc.History, entry)
	}
	return &doc
}

// HealthDrift converts a list of differences between like nodes.
func HealthDrift(drifts []api.Drift) []v1.HealthDrift {
	out := []v1.HealthDrift{}
	for _, d := range drifts {
		out = append(out, v1.HealthDrift{Fact: string(d.Fact), Nodes: d.Nodes, Value: d.Value, Usual: d.Usual, UsualCount: d.UsualCount, Peers: d.Peers})
	}
	return out
}

func newHealthBreaker(b *api.BreakerStatus) v1.HealthBreaker {
	out := v1.HealthBreaker{State: "closed", Window: v1.Seconds(b.WindowSeconds), Limit: b.Limit, Checks: []v1.HealthCheckBreaker{}, WithheldNodes: b.Withheld}
	if b.WindowSeconds == 0 {
		out.State = "disabled"
	}
	for _, c := range b.Checks {
		check := v1.HealthCheckBreaker{Check: string(c.Check), Counted: c.Counted}
		if c.OpenedAt != 0 {
			out.State = "open"
			check.OpenTime = Time(c.OpenedAt)
		}
		out.Checks = append(out.Checks, check)
	}
	return out
}

// HealthNode converts the health of a node.
func HealthNode(n *api.NodeHealth, now job.Time) v1.HealthNode {
	out := v1.HealthNode{Name: n.Name, State: format.NodeState(n.Base, n.Flags, false), Health: HealthOf(n), Problem: n.Problem, Score: FaultScore(n, now), Conditions: []v1.HealthCondition{}}
	for i := range n.Status.Conditions {
		out.Conditions = append(out.Conditions, *HealthCondition(&n.Status.Conditions[i]))
	}
	out.Facts = map[string][]string{}
	for _, f := range n.Facts {
		out.Facts[string(f.Name)] = append([]string{}, f.Values...)
	}
	out.OnProbation = n.Status.OnProbation(now)
	if now < n.Status.ProbationUntil {
		out.ProbationEndTime = Time(n.Status.ProbationUntil)
	}
	out.PendingTests = n.Status.PendingTests
	for i := range n.Status.TestResults {
		out.TestResults = append(out.TestResults, newHealthTestResult(&n.Status.TestResults[i]))
	}
	for _, r := range n.Status.Repairs {
		out.Repairs = append(out.Repairs, v1.HealthRepair{Device: r.Device, Phase: r.Phase.String(), PhaseTime: Time(r.Since),
			Step: r.Step.String(), Attempts: r.Attempts, Next: r.Next.String(), Error: r.Error})
	}
	return out
}

// HealthCondition converts a condition.
func HealthCondition(c *health.Condition) *v1.HealthCondition {
	f := &c.Finding
	return &v1.HealthCondition{
		Check:       string(f.Check),
		Code:        f.ErrorCode,
		Device:      f.Device,
		GRES:        f.GRES,
		Indexes:     f.Indexes,
		Severity:    f.Severity.String(),
		Summary:     f.Summary,
		Evidence:    f.Evidence,
		NeedsReboot: f.NeedsReboot,
		Owner:       c.Owner.String(),
		FirstTime:   Time(c.First),
		LastTime:    Time(c.Last),
		Count:       c.Count,
		Action:      c.Action.String(),
		Withheld:    c.Withheld.String(),
	}
}

func newHealthTestResult(r *health.TestResult) v1.HealthTestResult {
	out := v1.HealthTestResult{Test: r.Test, Verdict: r.Verdict.String(), Time: Time(r.At), JobID: uint32(r.Job), Nodes: hostlist.Compress(r.Nodes), Detail: r.Detail}
	if m := r.Measurement; m != nil {
		out.Value = new(float64(m.Milli) / 1000)
		out.Unit = m.Unit
	}
	return out
}

// IsSilent reports whether a node should be running but does not respond, so that its checks report nothing.
func IsSilent(n *api.NodeHealth) bool {
	const off = api.NodePoweredDown | api.NodePoweringDown | api.NodePoweringUp
	return n.Flags&off == 0 && n.Base != api.NodeFuture && (n.Flags&api.NodeNoResponse != 0 || n.Base == api.NodeUnknown)
}

// HealthOf returns the worst value of v1.HealthNode.Health that applies to a node.
func HealthOf(n *api.NodeHealth) string {
	switch {
	case n.Blocked, IsSilent(n):
		return v1.HealthBlocked
	case n.Status.Any((*health.Condition).Blocks), n.Status.ContainerFault() != nil:
		return v1.HealthPartial
	case n.Status.Any(func(c *health.Condition) bool { return c.Withheld != 0 }):
		return v1.HealthWithheld
	case n.Status.Any(func(c *health.Condition) bool { return c.Finding.Check == health.CheckUnmonitored }):
		return v1.HealthUnmonitored
	}
	return v1.HealthOK
}

// FaultScore returns the number of a node's faults, each of which loses half its weight in 14 days.
func FaultScore(n *api.NodeHealth, now job.Time) float64 {
	return float64(n.Status.Score.At(now)) / 1000
}
