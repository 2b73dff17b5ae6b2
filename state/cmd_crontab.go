package state

import (
	"cmp"
	"strings"

	"muster/job"
)

// SetCrontab replaces a user's crontab and its jobs; an empty text removes it. Pending jobs of the
// old crontab are cancelled. Running ones continue but do not recur.
type SetCrontab struct {
	Table Crontab  `wire:"1"`
	Jobs  []NewJob `wire:"2"` // one job per crontab entry
}

// Kind implements Command.
func (*SetCrontab) Kind() Kind { return KindSetCrontab }

func (c *SetCrontab) apply(m *Machine) Result {
	for i := range c.Jobs {
		if n := &c.Jobs[i]; n.Owner.UID != c.Table.UID || n.Request.Cron.Spec == "" || n.Tasks != nil {
			return Result{Code: Invalid, Text: "a crontab job must belong to the crontab's user, have a schedule, and not be an array"}
		}
	}
	if err := m.checkNewJobs(c.Jobs); err != nil {
		return Result{Code: Invalid, Text: err.Error()}
	}
	var old []job.ID
	for j := range m.work.JobsByUser(c.Table.UID) {
		if j.Request.Cron.Spec != "" {
			old = append(old, j.ID)
		}
	}
	if res := m.work.CheckSubmitCost(c.Jobs); res.Code != OK {
		return res
	}
	if reason := m.checkCrontabLimits(old, c.Jobs); reason != "" {
		return Result{Code: OverLimit, Text: reason}
	}
	for _, id := range old {
		if r := m.stopRecurring(m.edit(id)); r.State == job.Pending {
			m.endPending(r, job.Cancelled, job.ReasonNone, true)
		} else {
			m.put(r)
		}
	}
	m.putCrontab(c.Table)
	res := Result{}
	for i := range c.Jobs {
		res.Jobs = append(res.Jobs, m.createJobs(c.Jobs[i:i+1])...)
	}
	return res
}

// checkCrontabLimits returns why the accounting rules reject replacing the old cron jobs with the
// new ones, or "" if they accept it. It adjusts the in-use counts for the check and restores them.
func (m *Machine) checkCrontabLimits(old []job.ID, jobs []NewJob) string {
	for _, id := range old {
		if r := m.work.jobs.Get(uint64(id)); r.State == job.Pending {
			m.updateInUse(r, nil)
			defer m.updateInUse(nil, r)
		}
	}
	for i := range jobs {
		if reason := m.checkSubmitLimits(jobs[i : i+1]); reason != "" {
			return reason
		}
		draft := &jobRow{Job: *m.work.DraftJob(&jobs[i], m.work.now)}
		m.updateInUse(nil, draft)
		defer m.updateInUse(draft, nil)
	}
	return ""
}

// stopRecurring removes the cron schedule from r, which must not have been stored yet, and returns
// r.
func (m *Machine) stopRecurring(r *jobRow) *jobRow {
	req := *r.Request
	req.Cron = job.Cron{}
	r.Request = &req
	return r
}

// cronDisabledPrefix marks the crontab lines of a job that no longer recurs, as scrontab shows them.
const cronDisabledPrefix = "#DISABLED: "

// disableCronEntry stops a job from recurring and comments out its lines in the owner's
// crontab.
func (m *Machine) disableCronEntry(r *jobRow) {
	cron := r.Request.Cron
	m.stopRecurring(r)
	t := m.work.Crontab(r.Owner.UID)
	if t == nil {
		return
	}
	m.charge(len(t.Text) / bytesPerWork)
	lines := strings.Split(t.Text, "\n")
	for n := cron.FirstLine; n <= cron.LastLine && int(n) < len(lines); n++ {
		lines[n] = cronDisabledPrefix + lines[n]
	}
	next := Crontab{UID: t.UID, Text: strings.Join(lines, "\n")}
	if m.work.Version() >= 2 { // this may be the last job that names the owner
		next.User = cmp.Or(t.User, r.Owner.User)
	}
	m.putCrontab(next)
}
