package schedules

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"muster/api"
	"muster/job"
)

const (
	// bound is how long a call may take, or a wait outlast its event, while its hosts are served and no fault begins or ends.
	// It exceeds the 20 s in which a connection is found dead.
	bound = 30 * time.Second
	// noticeTime is how long after a node has fallen silent a job may still be started there.
	noticeTime = 6 * time.Second
)

// judge checks the records of a workload that has stopped against the timeline of its faults.
type judge struct {
	*workload
	timeline timeline
	bound    time.Duration
	findings []string
	// slowestCall and latestWait are the longest times that count toward the bound.
	slowestCall, latestWait time.Duration
}

func (j *judge) findf(format string, args ...any) {
	j.findings = append(j.findings, fmt.Sprintf(format, args...))
}

// at returns a time as in the log.
func (j *judge) at(t time.Time) string {
	return fmt.Sprintf("%.1f", t.Sub(j.timeline[0].from).Seconds()+warmUp.Seconds())
}

func (j *judge) checkAll() {
	acknowledged := map[job.ID]bool{}
	unknown := 0
	for _, s := range j.submissions {
		j.checkCall("sbatch", &s.submit)
		switch {
		case s.id == 0 && mayHaveHappened(s.submit.err):
			unknown++
		case s.id == 0:
		case acknowledged[s.id]:
			j.findf("job ID %d was issued twice", s.id)
		default:
			acknowledged[s.id] = true
			j.checkJob(s)
		}
	}
	var strays []job.ID
	for id, runs := range j.runs {
		if !acknowledged[id] {
			strays = append(strays, id)
		}
		for i, r := range runs {
			if slices.ContainsFunc(runs[:i], func(earlier *run) bool { return earlier.Attempt >= r.Attempt }) {
				j.findf("attempt %d of job %d was launched again, or after a later one", r.Attempt, id)
			}
		}
	}
	if len(strays) > unknown {
		j.findf("the unacknowledged jobs %v have run, but only %d submissions said that their job may exist", strays, unknown)
	}
	if len(acknowledged) == 0 {
		j.findf("no job was acknowledged, so nothing was checked")
	}
}

// mayHaveHappened reports whether the error of a submission tells the user that the job may exist.
func mayHaveHappened(err error) bool {
	return err != nil && strings.Contains(err.Error(), "the job may have been submitted")
}

// checkCall checks that a call that does not wait for an event returns in time, and fails only because of a fault.
func (j *judge) checkCall(name string, c *call) {
	if c.to.IsZero() {
		j.findf("%s on %s at %s never returned", name, c.host, j.at(c.from))
		return
	}
	took := j.timeline.longestServed(c.from, c.to, c.host)
	j.slowestCall = max(j.slowestCall, took)
	apiErr, isResponse := errors.AsType[*api.Error](c.err)
	switch {
	case took > j.bound:
		j.findf("%s on %s from %s to %s took %v with a quorum in reach (error: %v)", name, c.host, j.at(c.from), j.at(c.to), took, c.err)
	case isResponse && !apiErr.IsRetryable(),
		c.err != nil && j.timeline.longestServed(c.to.Add(-j.bound), c.to, c.host) == j.bound:
		j.findf("%s on %s from %s to %s failed: %v", name, c.host, j.at(c.from), j.at(c.to), c.err)
	}
}

func (j *judge) checkJob(s *submission) {
	j.checkCall("squeue", &s.query)
	if s.query.err == nil && !s.query.to.IsZero() && !s.isListed {
		j.findf("squeue on %s at %s lacks job %d, which had been acknowledged", s.query.host, j.at(s.query.from), s.id)
	}
	runs := j.runs[s.id]
	switch {
	case s.wait.to.IsZero():
		j.findf("the wait for job %d on %s never returned", s.id, s.wait.host)
	case s.wait.err != nil:
		j.findf("the wait for job %d on %s failed at %s: %v", s.id, s.wait.host, j.at(s.wait.to), s.wait.err)
	case !s.outcome.Known || s.outcome.State != job.Completed:
		j.findf("the wait for job %d returned %+v at %s; a job that can be requeued must complete", s.id, s.outcome, j.at(s.wait.to))
	case len(runs) == 0 || !slices.ContainsFunc(runs, func(r *run) bool { return !r.to.IsZero() && !r.to.After(s.wait.to) }):
		j.findf("job %d was COMPLETED at %s, before its script had ended", s.id, j.at(s.wait.to))
	default:
		j.checkHarm(s, runs)
		j.checkWait(s, runs[len(runs)-1])
	}
}

func (j *judge) checkWait(s *submission, last *run) {
	if last.to.IsZero() {
		return // the late report of an earlier attempt has settled the job
	}
	late := j.timeline.longestServed(later(last.to, s.wait.from), s.wait.to, s.wait.host, last.Node)
	j.latestWait = max(j.latestWait, late)
	if late > j.bound {
		j.findf("job %d ended on %s at %s, but the wait on %s returned at %s", s.id, last.Node, j.at(last.to), s.wait.host, j.at(s.wait.to))
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// checkHarm checks that each attempt but the last was lost with a node.
func (j *judge) checkHarm(s *submission, runs []*run) {
	eligible, attempt := s.submit.from, uint32(0)
	for i, r := range runs {
		if r.Attempt > attempt && !j.mayHaveMissedLoss(eligible, r.from) {
			j.findf("attempt %d of job %d was given to a node that had been lost well before", attempt, s.id)
		}
		isLost := func(l loss) bool { return l.to.After(r.from) && l.began.Before(runs[i+1].from) }
		if i+1 < len(runs) && !slices.ContainsFunc(j.timeline.losses(r.Node), isLost) {
			j.findf("job %d was started again at %s, although its node %s was not lost", s.id, j.at(runs[i+1].from), r.Node)
		}
		eligible, attempt = r.from, r.Attempt+1
	}
}

// mayHaveMissedLoss reports whether a job that was pending between two times can have been started on a node before the
// controllers could notice its loss.
func (j *judge) mayHaveMissedLoss(from, to time.Time) bool {
	for _, node := range nodes {
		for _, l := range j.timeline.losses(node) {
			if l.heard.Add(noticeTime).After(from) && l.began.Before(to) {
				return true
			}
		}
	}
	return false
}
