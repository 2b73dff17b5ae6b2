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

// procTracker tracks the processes of one attempt so that none outlives it. It is backed by a
// cgroup or, without root, by scanning /proc.
type procTracker interface {
	// PIDs returns the IDs of all tracked processes.
	PIDs() ([]int, error)
	// Kill kills all processes and waits until they have exited.
	Kill(ctx context.Context) error
	// Freeze stops all processes, or resumes them if on is false.
	Freeze(on bool) error
	// Stats returns the current resource usage.
	Stats() cgroup.Stats
	// FinalStats returns the counters that remain meaningful after all processes have exited. With
	// cgroups they exclude the steps.
	FinalStats() cgroup.Stats
	// OOMKills returns how many processes were killed for exceeding the memory limit.
	OOMKills() uint64
	// Remove releases the tracker. It returns cgroup.ErrBusy while processes remain.
	Remove() error
	// NonStepPIDs returns the processes that do not belong to a step.
	NonStepPIDs() []int
	// LiveSteps returns the names of the steps that have processes, such as "batch" and "0".
	LiveSteps() []string
	// V1Dirs and V2Dir return the v1 and v2 cgroups that the shepherd puts the batch script into.
	V1Dirs() []string
	V2Dir() string
	// FreezerFile returns the control file that freezes all processes, or "" if there is none.
	FreezerFile() string
}

// newTracker creates the process tracker of an attempt.
func (p *preparer) newTracker(k shepherd.Key, l cgroup.Limits, batch bool) (procTracker, error) {
	if p.tree == nil {
		return p.procs.NewTracker(k, l.MemoryMB), nil
	}
	group, err := p.tree.CreateJob(cgroup.JobName(k.Job), l, batch)
	if err != nil {
		return nil, err
	}
	return group, nil
}

// trackerID returns the string that identifies a tracker in the launch record, or "" if it is not
// a cgroup.
func trackerID(tracker procTracker) string {
	if group, ok := tracker.(*cgroup.Job); ok {
		return group.Name()
	}
	return ""
}

// findTracker returns the tracker that an earlier noded process created for an attempt, or nil if
// it no longer exists.
func (p *preparer) findTracker(r journal.Record) procTracker {
	if p.tree == nil {
		return p.procs.NewTracker(toKey(r.Launch.Attempt), memoryLimitMB(r.Launch))
	}
	if group := p.tree.FindJob(r.TrackerID); group != nil {
		return group
	}
	return nil
}

// defaultMaxPIDs returns the default limit on a job's processes and threads: 32,768, but at most
// half of the machine-wide kernel limits, so that a fork bomb cannot exhaust them. kernel is
// /proc/sys/kernel.
func defaultMaxPIDs(kernel fs.FS) uint64 {
	limit := uint64(32_768)
	for _, name := range []string{"pid_max", "threads-max"} {
		text, _ := fs.ReadFile(kernel, name) // an unreadable file imposes no limit
		if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			limit = min(limit, n/2)
		}
	}
	return limit
}
