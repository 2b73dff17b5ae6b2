package watchdog

import (
	"testing"

	"muster/api"
	"muster/ctld/service"
	"muster/event"
	"muster/job"
)

func TestJudgeControllers(t *testing.T) {
	var since map[string]job.Time
	now := job.Time(1000)
	check := func(step string, state api.ControllerState, open []event.DaemonAlert, want int) []event.DaemonAlert {
		t.Helper()
		var alerts []event.DaemonAlert
		alerts, since = judgeControllers([]service.Controller{{Name: "c1", State: api.ControllerLeading}, {Name: "c2", State: state}}, open, since, now)
		if len(alerts) != want || want > 0 && alerts[0].Controller != "c2" {
			t.Errorf("%s: got %v, want %d alerts about c2", step, alerts, want)
		}
		now = now.Add(controllerGrace / 2)
		return alerts
	}
	check("a restart begins", api.ControllerUnreachable, nil, 0)
	check("it ends", api.ControllerFollowing, nil, 0)
	check("a fault begins", api.ControllerBehind, nil, 0)
	check("its state changes", api.ControllerDiskStalled, nil, 0)
	open := check("it has lasted", api.ControllerDiskStalled, nil, 1)
	since = nil
	check("the leader changes", api.ControllerDiskStalled, open, 1)
	check("the fault ends", api.ControllerFollowing, open, 0)
}
