package scenarios

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"

	"muster/accounting"
	"muster/api"
	"muster/conf"
	"muster/conf/settings"
	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/jobs"
	"muster/ctld/handler/nodes"
	"muster/ctld/handler/query"
	"muster/ctld/handler/reliability"
	"muster/ctld/handler/reservations"
	"muster/ctld/handler/views"
	"muster/ctld/leader/periodic"
	"muster/ctld/leader/power"
	"muster/ctld/leader/reservation"
	"muster/ctld/leader/task"
	"muster/ctld/read/forecast"
	"muster/ctld/service"
	"muster/internal/clock"
	"muster/internal/version"
	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/sched/feed"
	"muster/sched/quota"
	"muster/sched/reshape"
	"muster/sched/sim"
	"muster/sched/wake"
	"muster/state"
	"muster/test/framework/handlertest"
	"muster/test/framework/survey"
)

// epoch is the time at which every scenario begins: 2027-01-04T00:00:00Z, a Monday.
const epoch = job.Time(1_799_020_800_000)

// maxCyclesPerInstant bounds the scheduling cycles between two steps of the clock.
const maxCyclesPerInstant = 100

// variant selects one of the scheduler's code paths. All must reach the same decisions.
type variant struct {
	usesShortlist bool
	name          string
	gridNodes     int  // see sched.Budget
	quickFirst    bool // run a quick cycle before every full one
}

func variants() []variant {
	return []variant{{name: "exact"}, {name: "grid", gridNodes: 1}, {name: "quick", quickFirst: true}, {name: "shortlist", quickFirst: true, usesShortlist: true}}
}

// controller is a single controller whose clock moves only when the scenario says so. It
// implements service.Core.
type controller struct {
	*handlertest.Core
	variant    variant
	feed       *feed.Feed
	cache      sched.Cache
	plan       *sched.Plan // result of the last full cycle
	priorities *periodic.PriorityUpdater
	forecaster *forecast.Forecaster
	power      *power.Planner
	ledger     service.Ledger // nil unless the history is on disk
	rejected   error          // first command of the controller or a node that the state machine rejected
}

// newController returns a controller for a cluster.toml, with all but the cloud nodes registered. A scenario names the
// rules that it is about, so the others are off unless it has defaults = "recommended".
func newController(t *testing.T, config string, v variant) (*controller, error) {
	file, err := conf.ParseUnder("cluster.toml", []byte(config), settings.SlurmDefaults)
	if err != nil {
		return nil, err
	}
	core := handlertest.NewUnconfigured(accounts.Methods(), admit.Methods(), jobs.Methods(), nodes.Methods(), query.Methods(), reservations.Methods(),
		reliability.Methods(), views.Methods())
	core.Time = epoch - 3600_000 // each of these commands takes a millisecond
	core.MustApply(t, &state.RaiseVersion{To: version.Newest})
	core.MustApply(t, &state.Configure{Cluster: file.Cluster})
	for _, n := range slices.Collect(core.Snapshot().Nodes()) {
		if !n.IsOff() {
			core.MustApply(t, registration(n))
		}
	}
	core.Time = epoch

	c := &controller{Core: core, variant: v, feed: feed.New(), plan: &sched.Plan{}}
	runner := &periodic.Runner{Env: &task.Env{
		Core: c,
		Log:  slog.New(slog.DiscardHandler),
		Commit: func(_ context.Context, commands ...state.Command) ([]state.Result, error) {
			c.commit(commands...)
			return nil, c.rejected
		},
	}}
	c.power = power.NewPlanner(epoch, wake.Needed)
	c.priorities = runner.NewPriorityUpdater()
	c.forecaster = forecast.New(forecast.State{Snapshot: c.Snapshot, Now: c.Now, RecentJobs: c.recentJobs}, clock.NewFake(epoch.Std()))
	return c, nil
}

// Propose implements service.Core. Unlike the method of handlertest.Core, it takes no time.
func (c *controller) Propose(ctx context.Context, e state.Envelope, blobs ...state.Blob) (state.Result, uint64, error) {
	c.Time--
	return c.Core.Propose(ctx, e, blobs...)
}

// Diagnosis implements service.Core.
func (c *controller) Diagnosis(id job.ID) (sched.Diagnosis, bool) {
	for _, d := range c.plan.Diagnoses {
		if d.Job == id {
			return d, true
		}
	}
	return sched.Diagnosis{}, false
}

// Explain implements service.Core.
func (c *controller) Explain(ctx context.Context, _ uint32, id job.ID) (*explain.Explanation, bool, error) {
	return c.forecaster.Explain(ctx, id)
}

// Guarantees implements service.Core.
func (c *controller) Guarantees() *quota.Report { return c.forecaster.Guarantees() }

// Usage implements service.Core. Simulated jobs report no usage.
func (c *controller) Usage(job.ID) (job.Usage, bool) { return job.Usage{}, false }

// Live implements service.Core. Simulated nodes send no heartbeats.
func (c *controller) Live(string) (api.NodeLive, bool) { return api.NodeLive{}, false }

// recentJobs implements forecast.State.RecentJobs from the outbox.
func (c *controller) recentJobs(_ context.Context, uid uint32, f func(*job.Job) bool) error {
	var jobs []*job.Job
	for _, j := range c.Snapshot().OutboxJobs(0) {
		jobs = append(jobs, j)
	}
	for _, j := range slices.Backward(jobs) {
		if j.Owner.UID == uid && !f(j) {
			break
		}
	}
	return nil
}

// Ledger implements service.Core.
func (c *controller) Ledger() service.Ledger {
	if c.ledger != nil {
		return c.ledger
	}
	return outboxLedger{Ledger: c.Core.Ledger(), snap: c.Snapshot()}
}

// commit applies commands and records the first rejection.
func (c *controller) commit(commands ...state.Command) {
	for _, command := range commands {
		result, _, err := c.Propose(context.Background(), state.NewEnvelope(command, state.Actor{}, state.RequestID{}))
		if err == nil && result.Code != state.OK {
			err = fmt.Errorf("the state machine rejected %T: %s", command, result.Text)
		}
		if c.rejected == nil {
			c.rejected = err
		}
	}
}

// lead does the work of the leader's loops once, and reports whether any job started, stopped or
// resumed, or any node changed its power state.
func (c *controller) lead() bool {
	c.commit(&state.Tick{})
	for r := range c.Snapshot().Reservations() {
		next, changed := reservation.ReplaceNodes(c.Snapshot(), c.Time, r)
		if changed && r.End > c.Time {
			c.commit(&state.SetReservation{Value: *next})
		}
	}
	for j := range c.Snapshot().AllocatedJobs() {
		if c.Snapshot().NewDrains(j, c.Time, false) != nil {
			c.commit(&state.WarnOfDrains{Jobs: []job.ID{j.ID}})
		}
	}
	c.priorities.Update(context.Background())
	if c.changePower() || c.recoverJobs() {
		return true
	}
	if c.variant.quickFirst && c.runCycle(true) {
		return true
	}
	return c.runCycle(false)
}

// recoverJobs stops the attempts that recoveries interrupt, completes the recoveries that are due, and reports
// whether there was anything to do.
func (c *controller) recoverJobs() bool {
	snap := c.Snapshot()
	plan := new(sched.Cache).Recover(c.feed.Update(snap), c.Time)
	commands := feed.Commands(plan, snap)
	for j := range snap.RecoveringJobs() {
		for _, share := range j.Alloc.Nodes {
			if share.Stopping || share.Leaving {
				commands = append(commands, &state.AttemptReport{Job: j.ID, Attempt: j.Attempt.Number, Node: share.Name, Released: true})
			}
		}
	}
	c.commit(commands...)
	return len(commands) > 0
}

// runCycle runs a scheduling cycle, commits its plan and reports whether that changed any job.
func (c *controller) runCycle(quick bool) bool {
	budget := sim.Budget()
	budget.GridNodes = c.variant.gridNodes
	budget.Quick = quick
	snap := c.Snapshot()
	schedule := (*sched.Cache).Schedule
	if c.variant.usesShortlist {
		schedule = survey.Schedule
	}
	plan := schedule(&c.cache, c.feed.Update(snap), c.Time, budget)
	if !quick {
		c.plan = plan
	}
	commands := feed.Commands(plan, snap)
	c.commit(commands...)
	if promises := feed.Promises(plan, snap); promises != nil {
		c.commit(promises)
	}
	return len(commands) > 0
}

// timers returns the times at which the leader may act although no job ends.
func (c *controller) timers() []job.Time {
	snap := c.Snapshot()
	calcPeriod := job.Time(max(1, snap.Cluster().Policy.Priority.CalcPeriod)) * 1000
	times := []job.Time{c.plan.Wake, snap.UsageAt() + calcPeriod}
	if snap.Cluster().Power.IsEnabled() {
		times = append(times, c.Time+powerTick-c.Time%powerTick)
	}
	for j := range snap.RecoveringJobs() {
		times = append(times, reshape.NextWakeup(j, c.Time))
	}
	for _, p := range snap.Promises() {
		times = append(times, p.Start)
	}
	for j := range snap.PendingJobs() {
		times = append(times, j.Begin())
		for _, dep := range j.Deps {
			times = append(times, dep.Due)
		}
	}
	return times
}

// outboxLedger serves the job history from the state's outbox, which no scenario drains.
type outboxLedger struct {
	service.Ledger
	snap *state.Snapshot
}

// Jobs implements service.Ledger.
func (l outboxLedger) Jobs(ctx context.Context, lookup accounting.Lookup, f func(*job.Job) bool) error {
	return l.Scan(ctx, nil, accounting.Scan{}, func(j *job.Job) bool {
		isWanted := slices.Contains(lookup.IDs, j.ID) || slices.Contains(lookup.IDs, j.Array.JobID)
		return !isWanted || f(j)
	})
}

// Scan implements service.Ledger.
func (l outboxLedger) Scan(_ context.Context, _ *state.Snapshot, scan accounting.Scan, f func(*job.Job) bool) error {
	return handlertest.ScanOutbox(l.snap, scan, f)
}

// ProposeAll implements service.Core.
func (c *controller) ProposeAll(ctx context.Context, list []state.Envelope) ([]state.Result, uint64, error) {
	return handlertest.ProposeEach(ctx, c, list)
}
