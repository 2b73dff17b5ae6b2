package mail

import (
	"context"
	"slices"
	"time"

	"muster/api"
	"muster/api/why"
	"muster/internal/english"
	"muster/job"
	"muster/state"
)

const (
	// deadTaskTime is how long a job must have outlived a failed task. Most end by themselves before that.
	deadTaskTime = time.Minute
	// Only the nodes know of a failed task, and they are asked about each job at most once in inspectInterval. One job is
	// inspected in each pass, so that many jobs lengthen the interval instead of raising the load.
	inspectInterval = 30 * time.Second
	inspectTimeout  = 10 * time.Second
)

// mayHaveDeadTask reports whether a step of j could be running without one of its tasks, unknown to a user who would want to know.
func mayHaveDeadTask(snap *state.Snapshot, j *job.Job, now job.Time) bool {
	if j.State != job.Running || j.Request.IsReplica() {
		return false
	}
	d := snap.Destination(j.Owner.UID, j.Owner.User)
	if d == nil || slices.Contains(d.Warned, state.SubmissionOf(j)) {
		return false
	}
	return slices.ContainsFunc(j.Attempt.Steps, func(s job.Step) bool {
		return s.State == job.Running && s.Tasks > 1 && s.ID != job.ExternStep && now.Sub(s.Start) >= deadTaskTime
	})
}

// deadTaskNews returns the news in the explanation of a running job, if there is any.
func deadTaskNews(j *job.Job, reply *api.WhyReply, now job.Time) (news, bool) {
	t := reply.Trouble
	if t == nil || t.Cause == "" || t.FirstFailure == nil || now.Sub(t.FirstFailure.At) < deadTaskTime {
		return news{}, false
	}
	e := &job.MailEvent{
		Job: state.SubmissionOf(j), Summary: j.Array.JobID != 0, Name: english.Truncate(j.Request.Name, 100),
		UID: j.Owner.UID, Owner: j.Owner.User, QueuedAt: now,
	}
	return news{ending: ending{MailEvent: e}, explanation: firstLines(why.Format(reply))}, true
}

// findDeadTasks reports the jobs that run on after a task has failed, until ctx is canceled.
func (s *Sender) findDeadTasks(ctx context.Context, found chan<- news) {
	var round []job.ID
	var began job.Time
	s.Env.Every(ctx, passInterval, func(snap, _ *state.Snapshot) {
		now := s.Env.Core.Now()
		if len(round) == 0 && now.Sub(began) >= inspectInterval && hasDestinations(snap) {
			began = now
			for j := range snap.AllocatedJobs() {
				if mayHaveDeadTask(snap, j, now) {
					round = append(round, j.ID)
				}
			}
		}
		for len(round) > 0 {
			j := snap.Job(round[0])
			round = round[1:]
			if j != nil && mayHaveDeadTask(snap, j, now) {
				s.inspect(ctx, j, found)
				return
			}
		}
	})
}

func hasDestinations(snap *state.Snapshot) bool {
	for range snap.Destinations() {
		return true
	}
	return false
}

func (s *Sender) inspect(ctx context.Context, j *job.Job, found chan<- news) {
	ctx, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	reply, err := s.Inspect(ctx, j)
	if err != nil {
		s.Env.Log.Debug("failed to inspect a job for failed tasks", "job", j.ID, "err", err)
		return
	}
	if n, ok := deadTaskNews(j, reply, s.Env.Core.Now()); ok {
		select {
		case found <- n:
		case <-ctx.Done():
		}
	}
}
