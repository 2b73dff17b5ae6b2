package job

import (
	"errors"
	"path"
	"slices"
)

// Limits of Allocation.Broadcasts.
const (
	MaxBroadcasts     = 64 // the bits of Share.MissedBroadcasts
	MaxBroadcastBytes = 16 << 10
)

// Broadcast describes a run of sbcast, so that srun can repeat it for a node that joins the job later.
type Broadcast struct {
	Attempt  uint32   `wire:"1"`
	Source   string   `wire:"2"` // absolute path
	Dest     string   `wire:"3"` // absolute path of a file or directory
	Size     int64    `wire:"4"` // of Source, in bytes
	ModTime  int64    `wire:"5"` // of Source, in Unix nanoseconds
	Nodes    []string `wire:"6"` // empty for all nodes
	Preserve bool     `wire:"7"`
	SendLibs bool     `wire:"8"`
	Exclude  string   `wire:"9"`
	Host     string   `wire:"10"` // on which sbcast ran; set by the controller
}

// Validate checks a broadcast that a user has reported.
func (b *Broadcast) Validate() error {
	if !path.IsAbs(b.Source) || !path.IsAbs(b.Dest) {
		return errors.New("the source and destination of a broadcast must be absolute paths")
	}
	if BroadcastBytes(*b) > MaxBroadcastBytes {
		return errors.New("the paths and node list of the broadcast are too long to record")
	}
	return nil
}

// BroadcastBytes returns the size of the texts in a list of broadcasts.
func BroadcastBytes(list ...Broadcast) int {
	size := 0
	for _, b := range list {
		size += len(b.Source) + len(b.Dest) + len(b.Exclude)
		for _, name := range b.Nodes {
			size += len(name) + 1
		}
	}
	return size
}

// Repeats reports whether b sends the same source to the same place as other.
func (b *Broadcast) Repeats(other Broadcast) bool {
	return b.Source == other.Source && b.Dest == other.Dest && slices.Equal(b.Nodes, other.Nodes)
}

// BroadcastsTo returns the current attempt's broadcasts that were addressed to all nodes, or to one of the named
// nodes. The result is a mask like Share.MissedBroadcasts.
func (j *Job) BroadcastsTo(names ...string) uint64 {
	var mask uint64
	for i, b := range j.Alloc.Broadcasts {
		isNamed := slices.ContainsFunc(names, func(name string) bool { return slices.Contains(b.Nodes, name) })
		if b.Attempt == j.Attempt.Number && (isNamed || len(b.Nodes) == 0) {
			mask |= 1 << i
		}
	}
	return mask
}
