package state

import (
	"strings"
	"testing"

	"muster/health"
	"muster/job"
)

func TestReportStragglers(t *testing.T) {
	// "slow" reports a node that has no replacement, and "swap" reports a node that has one.
	const swapBack = "swap:n2 stops:n1,n2,n3 minute replace:n2>n4 swap:n4 stops:n1,n4,n3 minute replace:n4>n5 "
	tests := []struct {
		name     string
		action   job.StragglerAction
		events   string
		want     string
		episodes int
		notice   string
	}{
		{"report", job.StragglerDefault, "swap:n2 swap:n2", "RUNNING 0 [n1 n2 n3] []", 1, "node n2: straggler: low clock"},
		{"second episode", job.StragglerReport, "slow:n2 normal:n2 slow:n2", "RUNNING 0 [n1 n2 n3] []", 2, "low clock"},
		{"foreign node", job.StragglerReplace, "swap:n4", "RUNNING 0 [n1 n2 n3] []", 0, ""},
		{"ignore", job.StragglerIgnore, "stale:n2", "RUNNING 0 [n1 n2 n3] []", 0, ""},
		{"no replacement", job.StragglerReplace, "slow:n2", "RUNNING 0 [n1 n2 n3] []", 1, "until another node is free"},
		{"later replacement", job.StragglerReplace, "slow:n2 swap:n2 stale:n3 stops:n1,n2,n3 replace:n2>n4",
			"RUNNING 1 [n1 n4 n3] [CANCELLED]", 1, "replacing it"},
		{"two nodes", job.StragglerReplace, "swap:n2,n3", "RUNNING 0 [n1 !n2 !n3] []", 2, "node n3: straggler: low clock; replacing it"},
		{"limit of restarts", job.StragglerReplace, swapBack + "swap:n5 stops:n1,n5,n3 minute replace:n5>n6 swap:n6",
			"RUNNING 3 [n1 n6 n3] [CANCELLED CANCELLED CANCELLED]", 4, "no restart is left"},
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
				case "slow", "swap":
					for name := range strings.SplitSeq(names, ",") {
						report.Slow = append(report.Slow, Straggler{Node: h.node(name).ID, Evidence: "low clock", HasReplacement: kind == "swap"})
					}
					h.must(report)
				case "normal":
					report.CaughtUp = []job.NodeID{h.node(names).ID}
					h.must(report)
				case "stale":
					report.Slow = []Straggler{{Node: h.node(names).ID, HasReplacement: true}}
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
