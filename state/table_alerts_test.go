package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/event"
	"muster/health"
)

func (h *harness) configureNotify(config event.NotifyConfig) {
	h.t.Helper()
	cluster := testCluster("n1", "n2", "n3", "n4")
	cluster.Notify = config
	cluster.Health.Breaker = health.BreakerConfig{Window: 300, Percent: 100, MaxNodes: 1}
	h.must(&Configure{Cluster: cluster})
}

// reportLink reports a port of node as down with the given severity, or as up if that is 0.
func (h *harness) reportLink(node string, severity health.Severity) {
	h.t.Helper()
	r := health.Report{Stream: "s", Seq: h.index}
	if severity != 0 {
		r.Active = []health.Finding{{Check: health.CheckIBDown, Device: "mlx5_0/1", Severity: severity}}
	}
	h.must(&HealthReport{Node: node, Report: r})
}

func pendingAlerts(s *Snapshot, r event.Receiver) []string {
	var out []string
	alerts, _ := s.PendingAlerts(r)
	for _, a := range alerts {
		status := "firing"
		if a.End != 0 {
			status = fmt.Sprintf("resolved after %s", a.End.Sub(a.Start))
		}
		out = append(out, strings.Join(strings.Fields(fmt.Sprintln(a.Name, a.Node, a.Severity, status)), " "))
	}
	return out
}

func TestAlerts(t *testing.T) {
	escalate := func(h *harness) {
		h.reportLink("n1", health.SeverityDegraded)
		h.reportLink("n1", health.SeverityBroken)
		h.reportLink("n1", 0)
	}
	for _, c := range []struct {
		name        string
		minSeverity health.Severity
		run         func(h *harness)
		want        []string
	}{
		{"escalation", health.SeverityDegraded, escalate, []string{
			"MusterNodeCondition n1 degraded firing", "MusterNodeCondition n1 broken firing",
			"MusterNodeCondition n1 degraded resolved after 1s", "MusterNodeCondition n1 broken resolved after 2s",
		}},
		{"escalation past the minimum", health.SeverityBroken, escalate, []string{
			"MusterNodeCondition n1 broken firing", "MusterNodeCondition n1 broken resolved after 2s",
		}},
		{"breaker", health.SeverityBroken, func(h *harness) {
			h.reportLink("n1", health.SeverityDegraded)
			h.reportLink("n2", health.SeverityDegraded)
			h.advanceHealth(0)
			h.must(&ResetBreaker{Close: true})
		}, []string{"MusterBreakerOpen broken firing", "MusterBreakerOpen broken resolved after 1s"}},
		{"exhausted repair", health.SeverityBroken, func(h *harness) {
			gaveUp := h.now + 1000
			for _, phase := range []health.RepairPhase{health.PhaseWaiting, health.PhaseExhausted, health.PhaseExhausted, health.PhaseDone} {
				n := *h.m.Snapshot().NodeByName("n1")
				n.Health = &health.Status{Repairs: []health.Repair{{Device: "gpu0", Phase: health.PhaseExhausted}, {Phase: phase, Since: gaveUp}}}
				h.m.putNode(n)
				h.must(&Tick{})
			}
		}, []string{"MusterRepairExhausted n1 broken firing", "MusterRepairExhausted n1 broken resolved after 2s"}},
		{"only an unresponsive node's down state", health.SeverityBroken, func(h *harness) {
			h.setNodeState("n2", "DOWN")
			h.must(&NodeUnresponsive{Nodes: h.nodeIDs("n1")})
			h.lose(h.nodeIDs("n1")...)
			h.register("n1", "boot2")
		}, []string{"MusterNodeDown n1 broken firing", "MusterNodeDown n1 broken resolved after 1s"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := newHarness(t)
			h.configureNotify(event.NotifyConfig{Program: "/bin/true", MinSeverity: c.minSeverity})
			c.run(h)
			if got := pendingAlerts(h.m.Snapshot(), event.Program); !slices.Equal(got, c.want) {
				t.Errorf("alerts:\n%q\nwant:\n%q", got, c.want)
			}
		})
	}
}

func TestAlerts_EachReceiverHasItsPosition(t *testing.T) {
	h := newHarness(t)
	h.configureNotify(event.NotifyConfig{Program: "/bin/true"})
	h.reportLink("n1", health.SeverityBroken)
	h.configureNotify(event.NotifyConfig{Program: "/bin/true", Webhook: "http://h"})
	h.reportLink("n1", 0)
	check := func(webhook, program int) {
		t.Helper()
		s := restoredCopy(t, h.m.Snapshot()).Snapshot()
		if w, p := pendingAlerts(s, event.Webhook), pendingAlerts(s, event.Program); len(w) != webhook || len(p) != program {
			t.Errorf("the webhook has %q and the program %q, want %d and %d alerts", w, p, webhook, program)
		}
	}
	check(1, 2)
	h.must(&AckAlerts{Receiver: event.Program, Through: 2})
	h.must(&AckAlerts{Receiver: event.Program, Through: 1}) // from a former leader
	check(1, 0)
}

func TestAlerts_CountsOverflow(t *testing.T) {
	h := newHarness(t)
	h.configureNotify(event.NotifyConfig{Program: "/bin/true"})
	const queued = 20
	large := &health.Transition{Detail: strings.Repeat("x", maxAlertBytes/10)}
	for range queued {
		h.m.queueAlert(&event.Alert{Transition: large})
	}
	h.must(&AckAlerts{Receiver: event.Program, Through: 1})
	_, dropped := h.m.Snapshot().PendingAlerts(event.Program)
	if pending := len(pendingAlerts(h.m.Snapshot(), event.Program)); pending != 9 || dropped != queued-1-9 {
		t.Errorf("%d alerts are pending and %d dropped, want 9 and 10", pending, dropped)
	}
}

func TestDaemonAlerts_FireOnceAndResolve(t *testing.T) {
	h := newHarness(t)
	h.configureNotify(event.NotifyConfig{Program: "/bin/true"})
	gateway := event.DaemonAlert{Name: event.AlertNoGateway}
	controller := event.DaemonAlert{Name: event.AlertController, Controller: "c2", State: "behind"}
	h.must(&SetDaemonAlerts{Alerts: []event.DaemonAlert{gateway}})
	h.must(&SetDaemonAlerts{Alerts: []event.DaemonAlert{controller, gateway}})
	if s := restoredCopy(t, h.m.Snapshot()).Snapshot(); !s.LacksGateway() || len(pendingAlerts(s, event.Program)) != 2 {
		t.Errorf("open alerts %v, queued %q; want two of each", s.DaemonAlerts(), pendingAlerts(s, event.Program))
	}
	h.must(&SetDaemonAlerts{Alerts: []event.DaemonAlert{controller}})
	s := h.m.Snapshot()
	if got := pendingAlerts(s, event.Program); s.LacksGateway() || len(got) != 3 || !strings.HasPrefix(got[2], "MusterNoGateway broken resolved") {
		t.Errorf("open alerts %v, queued %q; want the gateway's resolved", s.DaemonAlerts(), got)
	}
}
