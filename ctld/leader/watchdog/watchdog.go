// Package watchdog raises and resolves the alerts about the cluster's own daemons: a controller that is not healthy, and
// services without a gateway. It runs only on the leader. The open alerts are replicated, so a later leader resolves them.
package watchdog

import (
	"cmp"
	"context"
	"slices"
	"time"

	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/event"
	"muster/internal/clock"
	"muster/job"
	"muster/state"
)

const (
	checkInterval = time.Second
	// controllerGrace is how long a controller may be unhealthy without an alert. It outlasts a restart.
	controllerGrace = time.Minute
)

// Watchdog watches the daemons during one term of leadership.
type Watchdog struct {
	Env         *task.Env
	Controllers func() []service.Controller
	// LacksGateway reports whether the services have no gateway. isKnown is false until gateways have had time to report.
	LacksGateway func(*state.Snapshot) (lacks, isKnown bool)
}

// Run keeps the alerts up to date until ctx is canceled.
func (w *Watchdog) Run(ctx context.Context) {
	var unhealthySince map[string]job.Time
	for w.Env.Sleep(ctx, clock.UntilTick(w.Env.Clock.Now(), checkInterval)) {
		w.Env.Measure(ctx, func() {
			snap := w.Env.Core.Snapshot()
			var alerts []event.DaemonAlert
			alerts, unhealthySince = judgeControllers(w.Controllers(), snap.DaemonAlerts(), unhealthySince, w.Env.Core.Now())
			if lacks, isKnown := w.LacksGateway(snap); lacks || !isKnown && snap.LacksGateway() {
				alerts = append(alerts, event.DaemonAlert{Name: event.AlertNoGateway})
			}
			if !slices.EqualFunc(alerts, snap.DaemonAlerts(), event.DaemonAlert.IsSame) {
				w.Env.Propose(ctx, "update the alerts about daemons", &state.SetDaemonAlerts{Alerts: alerts})
			}
		})
	}
}

// judgeControllers returns the alerts that should be open, and since when each unhealthy controller has been so. before
// is the second result of the previous call.
func judgeControllers(controllers []service.Controller, open []event.DaemonAlert, before map[string]job.Time, now job.Time) ([]event.DaemonAlert, map[string]job.Time) {
	var alerts []event.DaemonAlert
	since := map[string]job.Time{}
	for _, c := range controllers {
		if c.State.IsHealthy() {
			continue
		}
		since[c.Name] = cmp.Or(before[c.Name], now)
		alert := event.DaemonAlert{Name: event.AlertController, Controller: c.Name, State: string(c.State)}
		if now.Sub(since[c.Name]) >= controllerGrace || slices.ContainsFunc(open, alert.IsSame) {
			alerts = append(alerts, alert)
		}
	}
	return alerts, since
}
