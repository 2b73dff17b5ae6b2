// Package periodic runs the leader's timer-driven tasks.
//
// Runner.Run handles everything that is due by the clock: begin times, deadlines, job and step
// time limits, purging of finished jobs, cron jobs, reservations, node reboots, drain warnings and
// the expiry of health conditions.
// Runner.RunPriorities decays fair-share usage, enforces usage limits and recomputes the
// priorities of pending jobs.
package periodic

import (
	"context"
	"time"

	"muster/ctld/leader/task"
	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

const (
	// tickInterval is how often Run checks for work that is due.
	tickInterval = time.Second
	// enforcementSlack is how long after a job's time limit and KillWait the leader waits for the
	// node to terminate the job before doing so itself.
	enforcementSlack = 10 * time.Second
	// maxPurgeBatch bounds the jobs purged by one command.
	maxPurgeBatch = 5000
)

// Runner runs the periodic tasks during one term of leadership.
type Runner struct {
	Env *task.Env
	// Signal is service.Core's.
	Signal func(context.Context, ...service.Signal) []error
}

// Run performs the tasks that are due, once a second, until ctx is canceled.
func (r *Runner) Run(ctx context.Context) {
	var deadlines deadlineTimers
	var reboots rebootTimers
	var conditions healthTimers
	var drains drainWarner
	var spares spareReleaser
	cron := cronRequeuer{log: r.Env.Log}
	reservations := reservationUpdater{log: r.Env.Log}
	var steps stepLimits
	r.Env.Every(ctx, tickInterval, func(snap, _ *state.Snapshot) {
		now := r.Env.Core.Now()
		c := snap.Cluster()
		if now.Sub(snap.Now()) >= state.TickInterval {
			// After a step of state time, nothing may be judged by a snapshot from before it.
			if r.Env.Propose(ctx, "tick", &state.Tick{}) == task.Uncommitted {
				return
			}
			snap = r.Env.Core.Snapshot()
			now = snap.Now()
		}
		var list []state.Command
		// A task that panics must not keep the others from running.
		collect := func(name string, commands func(*state.Snapshot, job.Time) []state.Command) {
			r.Env.Guard.Do(name, func() { list = append(list, commands(snap, now)...) })
		}
		collect("time limit check", func(snap *state.Snapshot, now job.Time) []state.Command {
			return overdueJobs(snap, now, c.Timers.OverTimeLimit, c.Timers.KillWait)
		})
		// This precedes the purge, which would take a cron job whose end was reported late, and so end its entry.
		collect("cron job requeue", cron.commands)
		collect("job purge", func(snap *state.Snapshot, now job.Time) []state.Command {
			return purgeCommands(snap, now.Add(-time.Duration(c.Timers.MinJobAge)*time.Second))
		})
		collect("pending job timers", deadlines.commands)
		if snap.NeedsTick(now) {
			list = append(list, &state.Tick{})
		}
		collect("reservation update", reservations.commands)
		collect("reboot check", reboots.commands)
		collect("health timers", conditions.commands)
		collect("drain warnings", drains.commands)
		collect("spare release", spares.commands)
		r.Env.Propose(ctx, "periodic tasks", list...)
		r.terminateSteps(ctx, steps.expired(snap, now, time.Duration(c.Timers.KillWait)*time.Second))
	})
}

// overdueJobs returns termination commands for jobs whose nodes failed to enforce their time
// limit. Unconfirmed jobs are left alone, because they may have ended in time.
func overdueJobs(snap *state.Snapshot, now job.Time, overTime, killWait uint32) []state.Command {
	grace := time.Duration(overTime)*time.Minute + time.Duration(killWait)*time.Second + enforcementSlack
	var list []state.Command
	for j := range snap.EndingBefore(now.Add(-grace)) {
		if j.Attempt.Cancel != nil || j.IsBooting() || j.IsUnconfirmed() || snap.MayRegainTime(j, now) {
			continue
		}
		list = append(list, timeoutCommand(j))
	}
	return list
}

// timeoutCommand returns the command that ends j's current attempt with state TIMEOUT.
func timeoutCommand(j *job.Job) *state.Terminate {
	attempt := j.Attempt.Number
	return &state.Terminate{Targets: []state.Target{service.TargetOfRecord(j)}, FinalState: job.Timeout, Reason: job.ReasonTimeLimit, Attempt: &attempt}
}

// purgeCommands removes jobs that finished before t from memory. Their accounting
// records were put in the outbox when they ended. An outage does not count, so that
// clients can still see the jobs that ended during it.
func purgeCommands(snap *state.Snapshot, t job.Time) []state.Command {
	if start, end := snap.LastOutage(); t < end {
		t -= end - start
	}
	p := &state.Purge{}
	for j := range snap.FinishedBefore(t) {
		p.Jobs = append(p.Jobs, j.ID)
		if len(p.Jobs) == maxPurgeBatch {
			break
		}
	}
	if len(p.Jobs) == 0 {
		return nil
	}
	return []state.Command{p}
}

// deadlineTimers ends the pending jobs whose deadline has passed.
type deadlineTimers struct{ jobs task.JobWatchlist }

func awaitsDeadline(j *job.Job) bool {
	return j.State == job.Pending && j.Request.Timing.Deadline != 0 && !j.Hold.IsHeld()
}

// The state machine does not interrupt the leader's commands, so one run ends only as many jobs as
// have maxDeadlineBytes of records. A job counts recordBytes, plus its task set and large options.
const (
	maxDeadlineBytes = 2 << 20
	recordBytes      = 1 << 10
)

// commands returns the commands for deadlines that have passed.
func (d *deadlineTimers) commands(snap *state.Snapshot, now job.Time) []state.Command {
	var list []state.Command
	bytes := 0
	for _, j := range d.jobs.Select(snap, awaitsDeadline) {
		if bytes >= maxDeadlineBytes {
			break // continue with the next run
		}
		if j.Request.Timing.Deadline <= now {
			list = append(list, &state.Terminate{Targets: []state.Target{service.TargetOfRecord(j)}, FinalState: job.Deadline})
			bytes += recordBytes + j.Array.Pending.Bytes() + state.ExcessBytes(j.Request, j.Deps)
		}
	}
	return list
}
