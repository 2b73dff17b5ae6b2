package noded

import (
	"context"
	"io/fs"
	"strconv"
	"strings"

	"muster/noded/cgroup"
	"muster/noded/journal"
	"muster/noded/shepherd"
)

// box holds the processes of one attempt, so that none outlives it: a control
// group, or without root what can be found in /proc.
type box interface {
	// PIDs lists the processes.
	PIDs() ([]int, error)
	// Kill ends all of them and waits until they are gone.
	Kill(ctx context.Context) error
	// Freeze stops all, or lets them go on.
	Freeze(on bool) error
	// Stats is what they use; Final is the part that still counts when all
	// have ended.
	Stats() cgroup.Stats
	Final() cgroup.Stats
	// MemoryKills is Final().OOMKills.
	MemoryKills() uint64
	// Remove takes the box away; cgroup.ErrBusy while processes are left.
	Remove() error
	// OwnPIDs lists the processes that no step began.
	OwnPIDs() []int
	// Share notes that more than the script of the attempt is started in the box, until end is called.
	Share() (end func())
	// Join1 and Join2 are what the shepherd puts the process into.
	Join1() []string
	Join2() string
	// Freezer is the file that freezes all; "" if there is none.
	Freezer() string
}

// newBox makes the box of an attempt.
func (p *preparer) newBox(k shepherd.Key, l cgroup.Limits) (box, error) {
	if p.pool == nil {
		return p.procs.Box(k, l.MemoryMB), nil
	}
	return p.pool.Take(l)
}

// boxMark is what the record of an attempt keeps of its box.
func boxMark(b box) string {
	if s, ok := b.(*cgroup.Slot); ok {
		return s.Mark()
	}
	return ""
}

// findBox is the box that an earlier daemon made for an attempt; nil if it is
// gone.
func (p *preparer) findBox(r journal.Record) box {
	if p.pool == nil {
		return p.procs.Box(keyOf(r.Launch.Attempt), r.Launch.GetPart().GetMemoryMb())
	}
	if s := p.pool.Find(r.Box); s != nil {
		return s
	}
	return nil
}

// defaultMaxPIDs is how many processes and threads a job may have: 32,768, and no more than half
// of what the kernel's settings allow the whole machine, so that a fork bomb leaves some to others.
func defaultMaxPIDs(kernel fs.FS) uint64 {
	most := uint64(32_768)
	for _, name := range []string{"pid_max", "threads-max"} {
		text, _ := fs.ReadFile(kernel, name) // what can't be read bounds nothing
		if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			most = min(most, n/2)
		}
	}
	return most
}
