// Package periodic lets happen, on the controller that leads, what comes with time: begins and
// deadlines, limits that have passed, new priorities, the next run of what recurs.
package periodic

import (
	"context"
	"log/slog"
	"time"

	"muster/ctld/service"
	"muster/internal/clock"
	"muster/job"
	"muster/state"
)

const (
	// lookEvery is the grain of what is due by the clock: begin times,
	// deadlines, time limits that a node did not enforce, old records.
	lookEvery = time.Second
	// overdue is how long after the limit and KillWait a node that should have
	// ended a job is given before the controller asks for the end itself.
	overdue = 10 * time.Second
	// purgeMost bounds the records taken out by one command.
	purgeMost = 5000
)

// Core is what a keeper needs of the controller.
type Core interface {
	Snapshot() *state.Snapshot
	Changed(*state.Snapshot) <-chan struct{}
	Now() job.Time // state time
	Signal(context.Context, service.Signal) error
}

// Runner keeps time while its controller leads.
type Runner struct {
	Core    Core
	Clock   clock.Clock
	Log     *slog.Logger
	Propose func(ctx context.Context, what string, list ...state.Command) bool
}

// Run lets happen what is due by the clock, until ctx ends.
func (k *Runner) Run(ctx context.Context) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	var next due
	again := recurring{log: k.Log}
	reserved := reserving{log: k.Log}
	var steps stepLimits
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		snap := k.Core.Snapshot()
		now := k.Core.Now()
		c := snap.Cluster()
		if c == nil {
			continue
		}
		var list []state.Command
		list = append(list, overdueEnds(snap, now, c.Timers.OverTime, c.Timers.KillWait)...)
		list = append(list, purges(snap, now.Add(-time.Duration(c.Timers.MinJobAge)*time.Second))...)
		list = append(list, next.look(snap, now)...)
		list = append(list, again.due(snap, now)...)
		list = append(list, reserved.due(snap, now)...)
		list = append(list, reboots(snap, now)...)
		if len(list) > 0 {
			k.Propose(ctx, "what is due by the clock", list...)
		}
		k.endSteps(ctx, steps.look(snap, now, time.Duration(c.Timers.KillWait)*time.Second))
	}
}

// overdueEnds asks for the end of jobs whose node should have ended them.
func overdueEnds(snap *state.Snapshot, now job.Time, overTime, killWait uint32) []state.Command {
	grace := time.Duration(overTime)*time.Minute + time.Duration(killWait)*time.Second + overdue
	var list []state.Command
	for j := range snap.EndingBefore(now.Add(-grace)) {
		if j.Cancel != nil || j.State != job.Running || j.Alloc.Booting {
			continue
		}
		attempt := j.Attempt
		list = append(list, &state.End{Targets: []state.Target{{Job: j.ID}}, To: job.Timeout, Reason: job.ReasonTimeLimit, Attempt: &attempt})
	}
	return list
}

// purges takes records out of memory that ended before t. Their accounting
// records are in the outbox since their end.
func purges(snap *state.Snapshot, t job.Time) []state.Command {
	p := &state.Purge{}
	for j := range snap.FinishedBefore(t) {
		p.Jobs = append(p.Jobs, j.ID)
		if len(p.Jobs) == purgeMost {
			break
		}
	}
	if len(p.Jobs) == 0 {
		return nil
	}
	return []state.Command{p}
}

// due remembers when the next waiting job has something due, so that the queue
// is not gone through for nothing.
type due struct {
	snap *state.Snapshot
	at   job.Time // 0: nothing
}

// look makes the commands for begin times and deadlines that have passed.
func (d *due) look(snap *state.Snapshot, now job.Time) []state.Command {
	if d.snap == snap && (d.at == 0 || now < d.at) {
		return nil
	}
	d.snap = snap
	d.at = 0
	var list []state.Command
	tick := false
	for j := range snap.Waiting() {
		t := &j.Request.Timing
		if t.Deadline != 0 && t.Deadline <= now && !j.Held.Is() {
			list = append(list, &state.End{Targets: []state.Target{{Job: j.ID}}, To: job.Deadline})
			continue
		}
		tick = tick || t.Begin != 0 && t.Begin <= now && t.Begin > snap.Now()
		d.next(t.Deadline, now)
		d.next(t.Begin, now)
	}
	if tick {
		list = append(list, &state.Tick{})
	}
	return list
}

func (d *due) next(t, now job.Time) {
	if t > now && (d.at == 0 || t < d.at) {
		d.at = t
	}
}
