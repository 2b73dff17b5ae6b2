// Package forecast runs the scheduler on demand to answer users' questions: when a
// job would start if it were submitted, and why a pending job is waiting. It limits
// the CPU time that these queries can take from the controller.
package forecast

import (
	"context"
	"time"

	"muster/ctld/service"
	"muster/internal/clock"
	"muster/job"
	"muster/sched"
	"muster/sched/feed"
	"muster/sched/probe"
	"muster/state"
)

// Each forecast costs a scheduling cycle, and any user can request them in a loop.
const (
	maxForecastSteps = 2_000_000
	dutyCycleDivisor = 5                      // forecasts and explanations may each use 1/5 of wall time
	maxBurst         = 2 * time.Second        // work allowed ahead of that rate
	queueTimeout     = 250 * time.Millisecond // maximum wait for a running forecast
)

// State provides the controller's latest snapshot, state time and job history.
type State struct {
	Snapshot func() *state.Snapshot
	Now      func() job.Time
	// RecentJobs calls f for a user's finished jobs, the last to end first, until f returns false.
	RecentJobs func(ctx context.Context, uid uint32, f func(*job.Job) bool) error
}

// Forecaster computes forecasts and explanations, at most one of each at a time. It
// is safe for concurrent use.
type Forecaster struct {
	state State
	clock clock.Clock

	slot chan struct{} // semaphore held during a forecast; guards duty
	duty dutyCycle

	workspace  workspace // of Explain
	guarantees reportCache
}

// New returns a forecaster that reads s and measures its own work with c.
func New(s State, c clock.Clock) *Forecaster {
	f := &Forecaster{state: s, clock: c, slot: make(chan struct{}, 1)}
	f.guarantees.workspace.exclude = func(*job.Job) bool { return true }
	return f
}

// Forecast predicts when and where j would start if it were submitted to snap. It
// returns nil if no start is foreseeable, and service.ErrBusy if too many forecasts
// are being requested.
func (f *Forecaster) Forecast(ctx context.Context, snap *state.Snapshot, j *state.NewJob) (*probe.Forecast, error) {
	var result *probe.Forecast
	err := f.runThrottled(ctx, func() {
		result = feed.Forecast(snap, f.state.Now(), sched.Budget{Steps: maxForecastSteps}, j)
	})
	return result, err
}

// runThrottled calls work if the duty cycle allows it. Otherwise it returns
// service.ErrBusy or ctx's error.
func (f *Forecaster) runThrottled(ctx context.Context, work func()) error {
	select {
	case f.slot <- struct{}{}:
		defer func() { <-f.slot }()
	case <-f.clock.After(queueTimeout):
		return service.ErrBusy
	case <-ctx.Done():
		return ctx.Err()
	}
	start := f.clock.Now()
	if f.duty.rest(start) > 0 {
		return service.ErrBusy
	}
	work()
	f.duty.charge(start, f.clock.Now())
	return nil
}

// dutyCycle limits work to a share of wall time. The zero value is rested.
type dutyCycle struct {
	paidUntil time.Time // when the work done so far is back within the share
}

// rest returns how long further work must wait.
func (d *dutyCycle) rest(now time.Time) time.Duration {
	return max(0, d.paidUntil.Sub(now.Add(dutyCycleDivisor*maxBurst)))
}

func (d *dutyCycle) charge(start, end time.Time) {
	d.paidUntil = start.Add(max(0, d.paidUntil.Sub(start)) + dutyCycleDivisor*end.Sub(start))
}
