package state

import (
	"strings"
	"testing"

	"muster/health"
	"muster/job"
)

func TestReportStragglers(t *testing.T) {
	tests := []struct {
		name     string
		action   job.StragglerAction
		events   string
		want     string
		episodes int
		notice   string
	}{
		{"report", job.StragglerDefault, "slow:n2 slow:n2", "RUNNING 0 [n1 n2 n3] []", 1, "node n2: straggler: low clock"},
		{"second episode", job.StragglerReport, "slow:n2 normal:n2 slow:n2", "RUNNING 0 [n1 n2 n3] []", 2, "low clock"},
		{"foreign node", job.StragglerReport, "slow:n4", "RUNNING 0 [n1 n2 n3] []", 0, ""},
		{"ignore", job.StragglerIgnore, "stale:n2", "RUNNING 0 [n1 n2 n3] []", 0, ""},
		{"two nodes", job.StragglerReport, "slow:n2,n3", "RUNNING 0 [n1 n2 n3] []", 2, "node n3: straggler: low clock"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			h := newRecoveryHarness(t)
			id := h.submit(func(j *NewJob) {
				j.Request.Recovery.OnNodeFail = job.NodeFailRestartJob
				j.Request.Recovery.OnStraggler = tt.action
			})
			h.start(id, "n1", "n2", "n3")
			for event := range strings.FieldsSeq(tt.events) {
				kind, names, _ := strings.Cut(event, ":")
				report := &ReportStragglers{Run: RunOf(h.job(id))}
				switch kind {
				case "slow":
					for name := range strings.SplitSeq(names, ",") {
						report.Slow = append(report.Slow, Straggler{Node: h.node(name).ID, Evidence: "low clock"})
					}
					h.must(report)
				case "normal":
					report.CaughtUp = []job.NodeID{h.node(names).ID}
					h.must(report)
				case "stale":
					report.Slow = []Straggler{{Node: h.node(names).ID}}
					h.mustFail(Stale, report)
				default:
					h.applyRecoveryEvent(id, event)
				}
				checkInvariants(t, h.m.Snapshot())
			}
			if got := h.describeRecovery(id); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			got, _, _ := strings.Cut(h.job(id).FaultSummary(), "; earlier attempt")
			if !strings.Contains(got, tt.notice) || tt.notice == "" && got != "" {
				t.Errorf("got the notices %q, want %q", got, tt.notice)
			}
			episodes := 0
			for _, record := range h.m.Snapshot().Outbox(0) {
				if record.Health != nil && record.Health.Kind == health.Straggler {
					episodes++
				}
			}
			if episodes != tt.episodes {
				t.Errorf("the health history has %d entries, want %d", episodes, tt.episodes)
			}
			if n := h.node("n2"); !n.Available() || n.Health.Risk(h.now) != 0 {
				t.Errorf("the slow node is penalized: %+v", n.Health)
			}
		})
	}
}
