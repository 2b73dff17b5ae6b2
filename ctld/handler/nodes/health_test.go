package nodes

import (
	"errors"
	"strings"
	"testing"

	"muster/api"
	"muster/health"
	"muster/partition"
	"muster/state"
)

var brokenPort = health.Finding{Check: health.CheckIBDown, Device: "mlx5_0/1", Severity: health.SeverityBroken, Summary: "port is down"}

func TestResume_RefusedWithRemedy(t *testing.T) {
	for _, test := range []struct {
		name  string
		fault state.Command
		want  string
	}{
		{"polled", &state.HealthReport{Node: "n1", Report: health.Report{Active: []health.Finding{brokenPort}}}, "(mlx5_0/1: port is down); it returns by itself"},
		{"latched", &state.HealthReport{Node: "n1", Report: health.Report{Events: []health.Event{{Seq: 1, Finding: brokenPort}}}}, "muster health clear n1"},
		{"invalid", &state.NodeRegister{Name: "n1", BootID: "b", Problem: "no cgroups"}, "(no cgroups); it returns by itself"},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCore(t)
			c.MustApply(t, test.fault)
			c.MustApply(t, &state.UpdateNodes{Names: []string{"n2"}, State: "DRAIN"})
			req := &api.UpdateRequest{Pairs: []api.Pair{{Name: "NodeName", Value: "n[1-2]"}, {Name: "State", Value: "resume"}}}
			e, ok := errors.AsType[*api.Error](c.Call(t, 0, api.MethodUpdateNode, req, &api.ChangeReply{}))
			if !ok || !strings.Contains(e.Hint, test.want) {
				t.Errorf("got %+v, want a hint with %q", e, test.want)
			}
			if c.Snapshot().NodeByName("n2").Flags&partition.NodeDrain != 0 {
				t.Error("the healthy node was not resumed")
			}
		})
	}
}

func TestClearHealth(t *testing.T) {
	c := newCore(t)
	c.MustApply(t, &state.HealthReport{Node: "n1", Report: health.Report{Events: []health.Event{{Seq: 1, Finding: brokenPort}}}})
	c.MustApply(t, &state.HealthReport{Node: "n2", Report: health.Report{Active: []health.Finding{brokenPort}}})
	req := &api.ClearHealthRequest{Nodes: "n[1-2]"}
	var reply api.ClearHealthReply
	for _, err := range []error{
		c.Call(t, 1000, api.MethodClearHealth, req, &reply),
		c.Call(t, 1000, api.MethodOverrideHealth, &api.OverrideHealthRequest{Nodes: "n2"}, &api.OverrideHealthReply{}),
		c.Call(t, 1000, api.MethodResetBreaker, &api.BreakerRequest{Close: true}, &api.BreakerReply{}),
	} {
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Kind != api.ErrDenied {
			t.Errorf("an ordinary user got %v", err)
		}
	}
	if err := c.Call(t, 0, api.MethodClearHealth, req, &reply); err != nil || reply != (api.ClearHealthReply{Cleared: "n1", Polled: "n2"}) {
		t.Errorf("got %+v, %v", reply, err)
	}
	if c.Snapshot().NodeByName("n1").BlockedByHealth() || !c.Snapshot().NodeByName("n2").BlockedByHealth() {
		t.Error("want only n2 to stay blocked")
	}
	if log := c.AuditLog(); !strings.Contains(log, "muster health clear n[1-2]") {
		t.Errorf("audit log: %s", log)
	}
}

func TestOverrideHealth(t *testing.T) {
	c := newCore(t)
	c.MustApply(t, &state.HealthReport{Node: "n2", Report: health.Report{Active: []health.Finding{brokenPort}}})
	for _, cancel := range []bool{false, true} {
		var reply api.OverrideHealthReply
		if err := c.Call(t, 0, api.MethodOverrideHealth, &api.OverrideHealthRequest{Nodes: "ALL", Cancel: cancel}, &reply); err != nil || reply.Changed != "n2" {
			t.Errorf("got %+v, %v", reply, err)
		}
		if got := c.Snapshot().NodeByName("n2").BlockedByHealth(); got != cancel {
			t.Errorf("with Cancel = %t, n2 is blocked = %t", cancel, got)
		}
	}
	if log := c.AuditLog(); !strings.Contains(log, "muster health override ALL --cancel") || !strings.Contains(log, "ib-down mlx5_0/1 (override)") {
		t.Errorf("audit log: %s", log)
	}
}
