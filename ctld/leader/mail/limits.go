package mail

import (
	"muster/job"
	"muster/state"
)

// limitWatcher tracks the running jobs that requested time limit mails, so that each check need
// not scan all running jobs.
type limitWatcher struct {
	snap    *state.Snapshot
	watched map[job.ID]bool
}

// dueEvents returns the time limit events that have become due and are not yet recorded
// (TIME_LIMIT, TIME_LIMIT_90, _80 and _50 in sbatch(1)).
func (l *limitWatcher) dueEvents(snap *state.Snapshot, now job.Time) []state.LimitMail {
	if l.watched == nil {
		l.watched = map[job.ID]bool{}
	}
	for id := range snap.DiffJobs(l.snap) {
		j := snap.Job(id)
		if j != nil && wantsLimitMail(j) {
			l.watched[id] = true
		} else {
			delete(l.watched, id)
		}
	}
	l.snap = snap
	var list []state.LimitMail
	for id := range l.watched {
		j := snap.Job(id)
		if events := reachedEvents(j, now); events != 0 {
			list = append(list, state.LimitMail{Job: id, Attempt: j.Attempt.Number, Events: events})
		}
	}
	return list
}

// wantsLimitMail reports whether j is running under a time limit and has time limit
// mails outstanding.
func wantsLimitMail(j *job.Job) bool {
	return j.State == job.Running && j.Times.LimitEnd != 0 && j.UnsentLimitMail() != 0
}

// reachedEvents returns the requested time limit events whose threshold a running
// job has passed. Time spent suspended does not count.
func reachedEvents(j *job.Job, now job.Time) uint32 {
	left := j.Times.LimitEnd - now
	limit := job.Time(j.Times.Limit) * 60_000
	events := uint32(0)
	for _, s := range []struct {
		event   uint32
		percent job.Time // share of the limit remaining
	}{{job.MailTimeLimit, 0}, {job.MailTimeLimit90, 10}, {job.MailTimeLimit80, 20}, {job.MailTimeLimit50, 50}} {
		if left <= limit*s.percent/100 {
			events |= s.event
		}
	}
	return events & j.UnsentLimitMail()
}
