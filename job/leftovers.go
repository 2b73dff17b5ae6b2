package job

import "time"

// LeftoverRetention is how long a node keeps Leftovers while it has room.
const LeftoverRetention = 24 * time.Hour

// DefaultPrivateDirs returns the directories that each job has to itself unless the site lists others.
func DefaultPrivateDirs() []string { return []string{"/tmp", "/var/tmp", "/dev/shm", "/run/lock"} }

// Leftovers describes the files that an attempt has left in its private directories, such as /tmp, on the first node that
// has reported any.
type Leftovers struct {
	Node string `wire:"1,since=2"`
	Dir  string `wire:"2,since=2"` // on Node, with a subdirectory for each private directory
	// KeptUntil is when Node removes Dir at the latest. It is 0 if Node had no room to keep the files.
	KeptUntil  Time   `wire:"3,since=2"`
	OtherNodes uint32 `wire:"4,since=2"` // the number of further nodes with such files
}

// Plus returns l with the report of one more node. Either may be nil. A node that keeps its files is described in
// preference to one that does not.
func (l *Leftovers) Plus(next *Leftovers) *Leftovers {
	if next == nil {
		return l
	}
	if l == nil {
		return next
	}
	sum := *l
	if l.KeptUntil == 0 {
		sum = *next
	}
	sum.OtherNodes = l.OtherNodes + 1
	return &sum
}
