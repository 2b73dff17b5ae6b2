package v1

import (
	"encoding/json"
	"time"

	"muster/api"
	"muster/health"
	"muster/internal/timezone"
	"muster/job"
	"muster/slurm/format"
)

type (
	// HealthReport is the health of nodes and its history, as muster health --json prints it. Its times are
	// in RFC 3339, in the cluster's time zone. See docs/admin/health.md.
	HealthReport struct {
		DryRun         bool               `json:"dry_run"`
		Breaker        HealthBreaker      `json:"breaker"`
		Nodes          []HealthNode       `json:"nodes"`
		Drift          []HealthDrift      `json:"drift" doc:"The facts in which nodes differ from most of the nodes like them."`
		History        []HealthTransition `json:"history"`
		OmittedHistory uint32             `json:"history_omitted"`
	}
	// HealthBreaker is the state of the health policy's circuit breakers.
	HealthBreaker struct {
		State         string               `json:"state" doc:"open if the breaker of any check is, and otherwise closed or disabled."`
		WindowSeconds uint32               `json:"window_seconds"`
		Limit         uint32               `json:"limit"`
		Checks        []HealthCheckBreaker `json:"checks"`
		Withheld      string               `json:"withheld_nodes,omitempty"`
	}
	// HealthCheckBreaker is the circuit breaker of a check that has had faults lately.
	HealthCheckBreaker struct {
		Check    health.Check `json:"check"`
		Counted  uint32       `json:"counted"`
		OpenedAt time.Time    `json:"opened_at,omitzero"`
	}
	// HealthDrift is a fact in which some nodes differ from most of the nodes like them.
	HealthDrift struct {
		Fact       health.FactName `json:"fact"`
		Nodes      string          `json:"nodes" doc:"The hostlist of the nodes that have the value."`
		Value      string          `json:"value"`
		Usual      string          `json:"usual" doc:"The most common value among the peers."`
		UsualCount uint32          `json:"usual_count" doc:"The number of nodes that have the usual value."`
		Peers      string          `json:"peers" doc:"The hostlist of all like nodes."`
	}
	// HealthNode is the health of one node.
	HealthNode struct {
		Name       string              `json:"name"`
		State      string              `json:"state"`
		Health     string              `json:"health" enum:"healthy,unmonitored,withheld,partial,blocked"`
		Problem    string              `json:"problem,omitempty" doc:"What the node waits for or lacks. It gets no jobs until then."`
		Score      float64             `json:"fault_score"`
		Conditions []HealthCondition   `json:"conditions"`
		Facts      map[string][]string `json:"facts" doc:"Versions and hardware, such as kernel and gpu_driver. A fact has several values if the devices differ, and none if it cannot be read."`

		OnProbation    bool               `json:"on_probation"`
		ProbationUntil time.Time          `json:"probation_until,omitzero"`
		PendingTests   []string           `json:"pending_tests,omitempty"`
		TestResults    []HealthTestResult `json:"test_results,omitempty"`
		Repairs        []HealthRepair     `json:"repairs,omitempty"`
	}
	// HealthRepair is the progress of the repair of a device or, without Device, of the node.
	HealthRepair struct {
		Device   string    `json:"device,omitempty"`
		Phase    string    `json:"phase"`
		Since    time.Time `json:"since"`
		Step     string    `json:"last_step,omitempty"`
		Attempts uint32    `json:"attempts"`
		Next     string    `json:"next_step,omitempty"`
		Error    string    `json:"error,omitempty"`
	}
	// HealthCondition is a fault that a health check has found.
	HealthCondition struct {
		Check       health.Check `json:"check"`
		Code        uint32       `json:"code,omitempty"`
		Device      string       `json:"device,omitempty"`
		GRES        string       `json:"gres,omitempty"`
		Indexes     []uint32     `json:"indexes,omitempty"`
		Severity    string       `json:"severity"`
		Summary     string       `json:"summary"`
		Evidence    string       `json:"evidence"`
		NeedsReboot bool         `json:"needs_reboot,omitempty"`
		Owner       string       `json:"owner"`
		First       time.Time    `json:"first"`
		Last        time.Time    `json:"last"`
		Count       uint32       `json:"count"`
		Action      string       `json:"action"`
		Withheld    string       `json:"withheld,omitempty"`
	}
	// HealthTransition is one entry of the health history.
	HealthTransition struct {
		Time      time.Time        `json:"time"`
		Node      string           `json:"node,omitempty"`
		Change    string           `json:"change"`
		Condition *HealthCondition `json:"condition,omitempty"`
		Detail    string           `json:"detail,omitempty"`
		User      string           `json:"user,omitempty"`
		Jobs      []job.ID         `json:"jobs,omitempty"`
	}
)

// NewHealthReport converts the merged response to a health query.
func NewHealthReport(list *api.HealthList) *HealthReport {
	zone := HealthZone(&list.Summary)
	doc := HealthReport{
		DryRun:         list.Summary.DryRun,
		Breaker:        newHealthBreaker(&list.Summary.Breaker, zone),
		Nodes:          []HealthNode{},
		Drift:          NewHealthDrift(list.Summary.Drift),
		History:        []HealthTransition{},
		OmittedHistory: list.Summary.OmittedHistory,
	}
	for i := range list.Nodes {
		doc.Nodes = append(doc.Nodes, NewHealthNode(&list.Nodes[i], list.Summary.Now, zone))
	}
	for _, t := range list.History {
		entry := HealthTransition{Time: t.At.Std().In(zone), Node: t.Node, Change: t.Kind.String(), Detail: t.Detail, User: t.User, Jobs: t.Jobs}
		if t.Condition != nil {
			entry.Condition = NewHealthCondition(t.Condition, zone)
		}
		doc.History = append(doc.History, entry)
	}
	return &doc
}

// NewHealthDrift converts a list of differences between like nodes.
func NewHealthDrift(drifts []api.Drift) []HealthDrift {
	out := []HealthDrift{}
	for _, d := range drifts {
		out = append(out, HealthDrift(d))
	}
	return out
}

func newHealthBreaker(b *api.BreakerStatus, zone *time.Location) HealthBreaker {
	out := HealthBreaker{State: "closed", WindowSeconds: b.WindowSeconds, Limit: b.Limit, Checks: []HealthCheckBreaker{}, Withheld: b.Withheld}
	if b.WindowSeconds == 0 {
		out.State = "disabled"
	}
	for _, c := range b.Checks {
		check := HealthCheckBreaker{Check: c.Check, Counted: c.Counted}
		if c.OpenedAt != 0 {
			out.State = "open"
			check.OpenedAt = c.OpenedAt.Std().In(zone)
		}
		out.Checks = append(out.Checks, check)
	}
	return out
}

// NewHealthNode converts the health of a node, with times in zone.
func NewHealthNode(n *api.NodeHealth, now job.Time, zone *time.Location) HealthNode {
	out := HealthNode{Name: n.Name, State: format.NodeState(n.Base, n.Flags, false), Health: HealthOf(n), Problem: n.Problem, Score: FaultScore(n, now), Conditions: []HealthCondition{}}
	for i := range n.Status.Conditions {
		out.Conditions = append(out.Conditions, *NewHealthCondition(&n.Status.Conditions[i], zone))
	}
	out.Facts = map[string][]string{}
	for _, f := range n.Facts {
		out.Facts[string(f.Name)] = append([]string{}, f.Values...)
	}
	out.OnProbation = n.Status.OnProbation(now)
	if now < n.Status.ProbationUntil {
		out.ProbationUntil = n.Status.ProbationUntil.Std().In(zone)
	}
	out.PendingTests = n.Status.PendingTests
	for i := range n.Status.TestResults {
		out.TestResults = append(out.TestResults, newHealthTestResult(&n.Status.TestResults[i], zone))
	}
	for _, r := range n.Status.Repairs {
		out.Repairs = append(out.Repairs, HealthRepair{Device: r.Device, Phase: r.Phase.String(), Since: r.Since.Std().In(zone),
			Step: r.Step.String(), Attempts: r.Attempts, Next: r.Next.String(), Error: r.Error})
	}
	return out
}

// NewHealthCondition converts a condition, with times in zone.
func NewHealthCondition(c *health.Condition, zone *time.Location) *HealthCondition {
	f := &c.Finding
	return &HealthCondition{
		Check:       f.Check,
		Code:        f.ErrorCode,
		Device:      f.Device,
		GRES:        f.GRES,
		Indexes:     f.Indexes,
		Severity:    f.Severity.String(),
		Summary:     f.Summary,
		Evidence:    f.Evidence,
		NeedsReboot: f.NeedsReboot,
		Owner:       c.Owner.String(),
		First:       c.First.Std().In(zone),
		Last:        c.Last.Std().In(zone),
		Count:       c.Count,
		Action:      c.Action.String(),
		Withheld:    c.Withheld.String(),
	}
}

// HealthTestResult is a node's latest result of one test.
type HealthTestResult struct {
	Test    string      `json:"test"`
	Verdict string      `json:"verdict"`
	Time    time.Time   `json:"time"`
	Job     job.ID      `json:"job"`
	Nodes   []string    `json:"nodes"`
	Value   json.Number `json:"value,omitempty"`
	Unit    string      `json:"unit,omitempty"`
	Detail  string      `json:"detail,omitempty"`
}

func newHealthTestResult(r *health.TestResult, zone *time.Location) HealthTestResult {
	out := HealthTestResult{Test: r.Test, Verdict: r.Verdict.String(), Time: r.At.Std().In(zone), Job: r.Job, Nodes: append([]string{}, r.Nodes...), Detail: r.Detail}
	if m := r.Measurement; m != nil {
		out.Value = json.Number(m.Number())
		out.Unit = m.Unit
	}
	return out
}

// Values of a node's health, from best to worst.
const (
	HealthOK          = "healthy"
	HealthUnmonitored = "unmonitored" // no fault is known, but some accelerators have no readings
	HealthWithheld    = "withheld"    // a fault calls for an action that is not carried out
	HealthPartial     = "partial"     // some devices take no jobs, or containers cannot start
	HealthBlocked     = "blocked"     // the node takes no jobs
)

// HealthOf returns the worst of the values above that applies to a node.
func HealthOf(n *api.NodeHealth) string {
	switch {
	case n.Blocked:
		return HealthBlocked
	case n.Status.Any((*health.Condition).Blocks), n.Status.ContainerFault() != nil:
		return HealthPartial
	case n.Status.Any(func(c *health.Condition) bool { return c.Withheld != 0 }):
		return HealthWithheld
	case n.Status.Any(func(c *health.Condition) bool { return c.Finding.Check == health.CheckUnmonitored }):
		return HealthUnmonitored
	}
	return HealthOK
}

// HealthZone returns the cluster's time zone, or UTC if it is unknown.
func HealthZone(summary *api.HealthSummary) *time.Location {
	return timezone.LoadOrUTC(summary.Zone)
}

// FaultScore returns the number of a node's faults, each of which loses half its weight in 14 days.
func FaultScore(n *api.NodeHealth, now job.Time) float64 {
	return float64(n.Status.Score.At(now)) / 1000
}
