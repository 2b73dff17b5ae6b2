package state

import (
	"slices"
	"strings"

	"muster/job"
)

// idleNotices remembers who has been mailed about idle GPUs. It is immutable once it is stored.
type idleNotices struct {
	Users []idleNotice `wire:"1,since=2"` // sorted by name
}

// idleNotice is what one user has been told.
type idleNotice struct {
	User string   `wire:"1,since=2"`
	At   job.Time `wire:"2,since=2"` // of the latest mail
	// Submissions holds the sorted IDs of the jobs and arrays that this or an earlier mail has covered.
	Submissions []job.ID `wire:"3,since=2"`
}

// find returns the position of a user's entry, or else the position at which it belongs.
func (n *idleNotices) find(user string) (at int, found bool) {
	return slices.BinarySearchFunc(n.Users, user, func(e idleNotice, user string) int { return strings.Compare(e.User, user) })
}

// putIdleNotices replaces the record and updates the state hash.
func (t *tables) putIdleNotices(n *idleNotices) {
	if old := t.work.idleNotices; old != nil {
		t.work.hash.sub(t.hasher.hashRecord(tableIdleNotices, 0, old))
	}
	t.work.idleNotices = n
	t.work.hash.add(t.hasher.hashRecord(tableIdleNotices, 0, n))
}
