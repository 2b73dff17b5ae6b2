package periodic

import (
	"log/slog"

	"muster/ctld/service"
	"muster/job"
	"muster/state"
)

// cronRequeuer requeues each scrontab(1) job after a run, to begin at its next scheduled time.
type cronRequeuer struct {
	snap *state.Snapshot // snapshot of the last check that found nothing
	log  *slog.Logger
}

// commands returns the requeue commands for the cron jobs that have ended.
func (c *cronRequeuer) commands(snap *state.Snapshot, now job.Time) []state.Command {
	var list []state.Command
	for id := range snap.DiffJobs(c.snap) {
		j := snap.Job(id)
		if j == nil || j.Request.Cron.Spec == "" || !j.IsTerminal() {
			continue
		}
		next, err := service.NextCronRun(snap, j.Request.Cron.Spec, now)
		if err != nil {
			c.log.Error("failed to compute the next run of a cron job", "job", id, "user", j.Owner.User, "err", err)
			continue
		}
		list = append(list, &state.Requeue{Targets: []state.Target{{Job: id}}, Begin: next, OnlyCron: true})
	}
	if len(list) == 0 { // otherwise the next call looks again, because a lost requeue would end the entry
		c.snap = snap
	}
	return list
}
