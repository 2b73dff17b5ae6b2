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
