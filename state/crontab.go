package state

import (
	"cmp"
	"slices"
	"strings"

	"muster/internal/wire"
	"muster/job"
)

// Crontab is a user's list of recurring jobs (scrontab(1)). Each entry is represented by a job
// whose request holds the schedule; the text is kept only so that the user can edit it.
type Crontab struct {
	UID  uint32
	Text string
}

// Code implements wire.Message.
func (t *Crontab) Code(c *wire.Coder) {
	wire.Uint(c, 1, &t.UID)
	c.String(2, &t.Text)
}

type crontabRow struct {
	Crontab
	hash Hash
}

// SetCrontab replaces a user's crontab and its jobs; an empty text removes it. Pending jobs of the
// old crontab are cancelled. Running ones continue but do not recur.
type SetCrontab struct {
	Table Crontab
	Jobs  []NewJob // one job per crontab entry
}

// Kind implements Command.
func (*SetCrontab) Kind() Kind { return KindSetCrontab }

// Code implements wire.Message.
func (s *SetCrontab) Code(c *wire.Coder) {
	wire.Struct(c, 1, &s.Table)
	wire.Slice(c, 2, &s.Jobs)
}

// Crontab returns a user's crontab, or nil if there is none.
func (s *Snapshot) Crontab(uid uint32) *Crontab {
	if at, found := s.findCrontab(uid); found {
		return &s.crontabs[at].Crontab
	}
	return nil
}

func (s *Snapshot) findCrontab(uid uint32) (at int, found bool) {
	return slices.BinarySearchFunc(s.crontabs, uid, func(t *crontabRow, uid uint32) int { return cmp.Compare(t.UID, uid) })
}

func (c *SetCrontab) apply(m *Machine) Result {
	for i := range c.Jobs {
		if n := &c.Jobs[i]; n.Owner.UID != c.Table.UID || n.Request.Cron.Spec == "" || n.Tasks != nil {
			return Result{Code: Invalid, Text: "an entry of a crontab is one job of its user, with its times, and no array"}
		}
	}
	var old []job.ID
	for j := range m.work.JobsOfUser(c.Table.UID) {
		if j.Request.Cron.Spec != "" {
			old = append(old, j.ID)
		}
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
		submit := Submit{Jobs: c.Jobs[i : i+1]}
		submitted := submit.apply(m)
		if submitted.Code != OK { // jobs already submitted stay, since their entries are valid
			submitted.Jobs = res.Jobs
			return submitted
		}
		res.Jobs = append(res.Jobs, submitted.Jobs...)
	}
	return res
}

// stopRecurring removes the cron schedule from r, which must not have been stored yet, and returns
// r.
func (m *Machine) stopRecurring(r *jobRow) *jobRow {
	req := *r.Request
	req.Cron = job.Cron{}
	r.Request = &req
	return r
}

// putCrontab replaces the user's crontab, or removes it if its text is empty.
func (m *Machine) putCrontab(t Crontab) {
	list := slices.Clone(m.work.crontabs)
	at, found := m.work.findCrontab(t.UID)
	if found {
		m.work.hash.sub(list[at].hash)
		list = slices.Delete(list, at, at+1)
	}
	if t.Text != "" {
		row := &crontabRow{Crontab: t}
		row.hash = m.hasher.hashRecord(tableCrontabs, uint64(t.UID), &row.Crontab)
		m.work.hash.add(row.hash)
		list = slices.Insert(list, at, row)
	}
	m.work.crontabs = list
}

// cronDisabledPrefix marks the crontab lines of a cancelled job, as scrontab shows them.
const cronDisabledPrefix = "#DISABLED: "

// disableCronEntry stops a cancelled job from recurring and comments out its lines in the owner's
// crontab.
func (m *Machine) disableCronEntry(r *jobRow) {
	cron := r.Request.Cron
	m.stopRecurring(r)
	t := m.work.Crontab(r.Owner.UID)
	if t == nil {
		return
	}
	lines := strings.Split(t.Text, "\n")
	for n := cron.First; n <= cron.Last && int(n) < len(lines); n++ {
		lines[n] = cronDisabledPrefix + lines[n]
	}
	m.putCrontab(Crontab{UID: t.UID, Text: strings.Join(lines, "\n")})
}
