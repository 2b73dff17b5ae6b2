package state

import (
	"cmp"
	"slices"
)

// Crontab is a user's list of recurring jobs (scrontab(1)). Each entry is represented by a job
// whose request holds the schedule; the text is kept only so that the user can edit it.
type Crontab struct {
	UID  uint32 `wire:"1"`
	Text string `wire:"2"`
	User string `wire:"3,since=2"` // see Snapshot.CrontabOwner
}

// CrontabOwner returns the name of the user who wrote t. Cluster version 1 has recorded it only in the jobs of the
// entries, so it is "" for such a table without any.
func (s *Snapshot) CrontabOwner(t *Crontab) string {
	if t.User != "" {
		return t.User
	}
	for j := range s.JobsByUser(t.UID) {
		if j.Request.Cron.Spec != "" {
			return j.Owner.User
		}
	}
	return ""
}

type crontabRow struct {
	Crontab
	hash Hash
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

// putCrontab replaces the user's crontab, or deletes it if its text is empty.
func (t *tables) putCrontab(c Crontab) {
	var rows []*crontabRow
	if c.Text != "" {
		rows = append(rows, &crontabRow{Crontab: c, hash: t.hasher.hashRecord(tableCrontabs, uint64(c.UID), &c)})
	}
	from, to := rowRange(t.work.findCrontab(c.UID))
	t.work.crontabs = replaceRows(t, t.work.crontabs, from, to, rows...)
}
