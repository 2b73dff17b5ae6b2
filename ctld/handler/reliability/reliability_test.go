package reliability

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"muster/accounting"
	"muster/accounting/rollup"
	"muster/api"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/health"
	"muster/job"
	"muster/partition"
	"muster/state"
	"muster/test/framework/handlertest"
)

// The period of the tests. Times are minutes from its start.
const (
	start  = job.Time(1_796_000_000_000)
	minute = job.Time(60_000)
	length = 100
)

func at(minutes job.Time) job.Time { return start + minutes*minute }

// fakeLedger returns all its records for any period.
type fakeLedger struct {
	service.Ledger
	events    []accounting.Event
	cleared   []health.Transition
	jobs      []job.Job
	incidents []job.Incident
}

func (l *fakeLedger) UsageRollup(context.Context, job.Time, job.Time, rollup.Live) (*rollup.Report, error) {
	return &rollup.Report{Events: l.events}, nil
}

func (l *fakeLedger) HealthHistory(_ context.Context, _, _ job.Time, f func(uint64, *health.Transition) bool) error {
	for i := range l.cleared {
		f(0, &l.cleared[i])
	}
	return nil
}

func (l *fakeLedger) Scan(_ context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	for i := range l.jobs {
		f(&l.jobs[i])
	}
	return nil
}

func (l *fakeLedger) Incidents(_ context.Context, _ job.Time, f func(*job.Incident) bool) error {
	for i := range l.incidents {
		f(&l.incidents[i])
	}
	return nil
}

func (l *fakeLedger) Jobs(ctx context.Context, _ accounting.Lookup, f func(*job.Job) bool) error {
	return l.Scan(ctx, nil, accounting.Scan{}, f)
}

type coreWithLedger struct {
	*handlertest.Core
	ledger *fakeLedger
}

func (c coreWithLedger) Ledger() service.Ledger { return c.ledger }

func (c coreWithLedger) addEvent(kind accounting.EventKind, name string, from, to job.Time) {
	c.ledger.events = append(c.ledger.events, accounting.Event{Kind: kind, Name: name, From: at(from), To: at(to)})
}

func (c coreWithLedger) addCleared(check health.Check, device string, severity health.Severity, from, to job.Time) {
	condition := &health.Condition{Finding: health.Finding{Check: check, Device: device, Severity: severity}, First: at(from)}
	c.ledger.cleared = append(c.ledger.cleared, health.Transition{Kind: health.Cleared, Node: "n1", At: at(to), Condition: condition})
}

func (c coreWithLedger) addJob(state job.State, end job.Time) {
	c.ledger.jobs = append(c.ledger.jobs, job.Job{State: state, Times: job.Times{End: at(end)}, Attempt: job.Attempt{Result: job.Result{FailedNode: "n1"}}})
}

// inMinutes returns a row with its durations in minutes.
func inMinutes(r api.Reliability) api.Reliability {
	r.Recovery /= minute
	r.Faulty /= minute
	r.Observed /= minute
	r.Down /= minute
	return r
}

func TestReport(t *testing.T) {
	type row = api.Reliability
	const broken = health.SeverityBroken
	for _, c := range []struct {
		name        string
		now         job.Time
		setup       func(c coreWithLedger)
		all         row
		controllers row
		checks      []row
	}{
		{name: "healthy", now: 200, setup: func(c coreWithLedger) {
			c.addCleared(health.CheckXid, "gpu0", health.SeverityApplication, 10, 70)
			c.addJob(job.Failed, 10)
		}, all: row{Observed: 200}, controllers: row{Observed: 100}},
		{name: "future", now: -5, setup: func(coreWithLedger) {}},
		{name: "two checks report one failure", now: 200, setup: func(c coreWithLedger) {
			c.addCleared(health.CheckXid, "gpu0", broken, 10, 30)
			c.addCleared(health.CheckGPULost, "gpu0", broken, 15, 40)
			c.addCleared(health.CheckXid, "gpu1", broken, 20, 25)
			c.addJob(job.NodeFail, 11)
		},
			all: row{Faults: 2, Recovered: 2, Recovery: 35, Faulty: 30, Interrupted: 1, Observed: 200}, controllers: row{Observed: 100},
			checks: []row{
				{Name: "xid", Faults: 2, Recovered: 2, Recovery: 25, Faulty: 20, Interrupted: 1, Observed: 200},
				{Name: "gpu-lost", Faults: 1, Recovered: 1, Recovery: 25, Faulty: 25, Observed: 200},
			}},
		{name: "the period cuts faults", now: 200, setup: func(c coreWithLedger) {
			c.addCleared(health.CheckECC, "gpu0", broken, -30, 10)
			c.addCleared(health.CheckECC, "gpu0", broken, 95, 120)
			c.addCleared(health.CheckXid, "gpu0", broken, 130, 140)
			c.addJob(job.NodeFail, 130)
		},
			all: row{Faults: 1, Open: 1, Recovered: 1, Recovery: 40, Faulty: 15, Observed: 200}, controllers: row{Observed: 100},
			checks: []row{{Name: "ecc", Faults: 1, Open: 1, Recovered: 1, Recovery: 40, Faulty: 15, Observed: 200}}},
		{name: "open condition", now: 50, setup: func(c coreWithLedger) {
			c.Time = at(20)
			finding := health.Finding{Check: health.CheckThermal, Device: "gpu0", Severity: health.SeverityDegraded}
			c.MustApply(t, &state.HealthReport{Node: "n1", Report: health.Report{Stream: "s", Seq: 1, Active: []health.Finding{finding}}})
		},
			all: row{Faults: 1, Open: 1, Faulty: 30, Observed: 100}, controllers: row{Observed: 50},
			checks: []row{{Name: "thermal", Faults: 1, Open: 1, Faulty: 30, Observed: 100}}},
		{name: "silent nodes", now: 50, setup: func(c coreWithLedger) {
			c.addEvent(accounting.NodeUnresponsive, "n1", 10, 20)
			c.addEvent(accounting.NodeDown, "n1", 15, 20)
			c.addEvent(accounting.NodeDrained, "n2", 0, 5)
			c.addEvent(accounting.NodeUnresponsive, "n2", 47, 50)
			c.addJob(job.NodeFail, 15)
		},
			all: row{Faults: 2, Open: 1, Recovered: 1, Recovery: 10, Faulty: 13, Interrupted: 1, Observed: 100, Down: 18}, controllers: row{Observed: 50},
			checks: []row{{Name: "not-responding", Faults: 2, Open: 1, Recovered: 1, Recovery: 10, Faulty: 13, Interrupted: 1, Observed: 100, Down: 18}}},
		{name: "one of four GPUs is blocked", now: 200, setup: func(c coreWithLedger) {
			e := &c.ledger.events[0]
			e.TRES = e.TRES.PlusGRES("gpu", "a100", 1).PlusGRES("gpu", "h100", 3)
			e.Blocked = e.Blocked.PlusGRES("gpu", "a100", 1)
			c.addEvent(accounting.NodeDown, "n1", 0, 20)
		}, all: row{Observed: 200, Down: 20 + 80/4}, controllers: row{Observed: 100}},
		{name: "outages of the controllers", now: 200, setup: func(c coreWithLedger) {
			c.addEvent(accounting.ControllersDown, "c1", -2, 1)
			c.addEvent(accounting.ControllersDown, "c2", 40, 45)
		}, all: row{Observed: 200}, controllers: row{Faults: 1, Recovered: 2, Recovery: 8, Faulty: 6, Observed: 100, Down: 6}},
	} {
		t.Run(c.name, func(t *testing.T) {
			core := coreWithLedger{handlertest.NewUnconfigured(Methods()), &fakeLedger{}}
			core.Time = at(-500)
			core.Configure(t, settings.Cluster{Nodes: []partition.Node{{Name: "n1"}, {Name: "n2"}}})
			core.addEvent(accounting.NodeInService, "n1", -500, c.now)
			core.addEvent(accounting.NodeInService, "n2", -500, c.now)
			c.setup(core)
			core.Time = at(c.now)
			var got api.ReliabilityReply
			if err := core.CallOn(t, core, 1000, api.MethodReliability, &api.ReliabilityQuery{From: start, To: at(length)}, &got); err != nil {
				t.Fatal(err)
			}
			if all := inMinutes(got.AllNodes); all != c.all {
				t.Errorf("all nodes:\n%+v, want\n%+v", all, c.all)
			}
			if controllers := inMinutes(got.Controllers); controllers != c.controllers {
				t.Errorf("controllers:\n%+v, want\n%+v", controllers, c.controllers)
			}
			var checks []row
			for _, check := range got.Checks {
				checks = append(checks, inMinutes(check))
			}
			if !reflect.DeepEqual(checks, c.checks) {
				t.Errorf("checks:\n%+v, want\n%+v", checks, c.checks)
			}
			var sum row
			for _, n := range got.Nodes {
				sum.Faults += n.Faults
				sum.Down += n.Down
			}
			if sum.Faults != got.AllNodes.Faults || sum.Down != got.AllNodes.Down {
				t.Errorf("the nodes %+v do not add up to %+v", got.Nodes, got.AllNodes)
			}
		})
	}
}

func TestReport_PrivateData(t *testing.T) {
	core := handlertest.NewFromConfig(t, "[[node]]\nnames = 'n1'\ncpus = 1\nmemory = 100\n[policy]\nprivate_data = ['events']\n", Methods())
	err := core.Call(t, 1000, api.MethodReliability, &api.ReliabilityQuery{To: at(length)}, &api.ReliabilityReply{})
	if apiErr, ok := errors.AsType[*api.Error](err); !ok || apiErr.Kind != api.ErrDenied {
		t.Errorf("got %v, want a denial", err)
	}
}
