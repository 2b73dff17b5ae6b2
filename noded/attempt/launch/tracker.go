package launch

import (
	"context"
	"errors"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"muster/api/pb"
	"muster/noded/attempt/journal"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/shepherd"
)

// Tracker tracks the processes of one attempt so that none outlives it. It is backed by a
// cgroup or, without root, by scanning /proc.
type Tracker interface {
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
	// KillForMemory is like Kill, and counts as such a kill.
	KillForMemory(ctx context.Context) error
	// Remove releases the tracker. It returns cgroup.ErrBusy while processes remain.
	Remove() error
	// NonStepPIDs returns the processes that do not belong to a step.
	NonStepPIDs() []int
	// NonStepMemory reads the memory of those processes.
	NonStepMemory() cgroup.Memory
	// LiveSteps returns the names of the steps that have processes, such as "batch" and "0".
	LiveSteps() []string
	// V1Dirs and V2Dir return the v1 and v2 cgroups that the shepherd puts the batch script into.
	V1Dirs() []string
	V2Dir() string
	// FreezerFile returns the control file that freezes all processes, or "" if there is none.
	FreezerFile() string
}

// newTracker creates the process tracker of an attempt.
func (p *Preparer) newTracker(a *hook.Attempt) (Tracker, error) {
	l := a.Launch
	if p.cfg.Tree == nil {
		return p.procs.NewTracker(a.Key(), MemoryLimitMB(l)), nil
	}
	if _, err := p.cfg.Inventory().CPUList(l.GetResources()); err != nil {
		return nil, err
	}
	group, err := p.cfg.Tree.CreateJob(cgroup.JobName(l.Attempt.Job), p.cgroupLimits(l), l.Batch)
	if err != nil {
		return nil, err
	}
	return group, nil
}

// trackerID returns the string that identifies a tracker in the launch record, or "" if it is not
// a cgroup.
func trackerID(tracker Tracker) string {
	if group, ok := tracker.(*cgroup.Job); ok {
		return group.Name()
	}
	return ""
}

// FindTracker returns the tracker that an earlier noded process created for an attempt, or nil if
// it no longer exists.
func (p *Preparer) FindTracker(r journal.Record) Tracker {
	if p.cfg.Tree == nil {
		return p.procs.NewTracker(hook.KeyOf(r.Launch.Attempt), MemoryLimitMB(r.Launch))
	}
	if group := p.cfg.Tree.FindJob(r.TrackerID); group != nil {
		return group
	}
	return nil
}

// ScanningTracker returns a tracker that finds an attempt's processes without its cgroup.
func (p *Preparer) ScanningTracker(k shepherd.Key) Tracker { return p.procs.NewTracker(k, 0) }

// SweepCgroups removes the cgroups that the previous noded process left, except for the tracker IDs in used.
func (p *Preparer) SweepCgroups(used []string) {
	if p.cfg.Tree == nil {
		return
	}
	for _, name := range p.cfg.Tree.Sweep(used) {
		if group := p.cfg.Tree.FindJob(name); group != nil && cgroup.IsStagingName(name) { // its copy has died with noded
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			err := errors.Join(group.Kill(ctx), group.Remove())
			cancel()
			if err == nil {
				continue
			}
		}
		p.cfg.Log.Error("cgroup contains processes of an unknown job", "group", name)
	}
}

// RestrictsDevices reports whether cgroups deny jobs access to devices they were not allocated.
func (p *Preparer) RestrictsDevices() bool {
	return p.cfg.Tree != nil && p.cfg.Tree.DeviceRulesError() == nil
}

// PollsMemory reports whether no cgroup measures and limits the memory of jobs.
func (p *Preparer) PollsMemory() bool { return p.cfg.Tree == nil || !p.cfg.Tree.HasMemory() }

// MemoryLimitMB returns the memory limit of an attempt on this node, or 0 if it has none.
func MemoryLimitMB(l *pb.Launch) uint64 {
	if l.GetResources().GetUnconstrainedMemory() {
		return 0
	}
	return l.GetResources().GetMemoryMb()
}

// cgroupLimits returns the limits for an attempt's cgroup.
func (p *Preparer) cgroupLimits(l *pb.Launch) cgroup.Limits {
	lim := cgroup.Limits{MemoryMB: MemoryLimitMB(l), PIDs: p.cfg.MaxPIDs}
	lim.CPUs, _ = p.cfg.Inventory().CPUList(l.GetResources()) // on an error, newTracker refuses the attempt
	held := l.GetResources().GetDevices()
	lim.DeniedDevices = p.cfg.Inventory().DeniedToJob(l.GetResources())
	lim.HasDevices = len(p.cfg.Inventory().DeniedToStep(held, nil)) > 0
	if p.cfg.IMEX != nil {
		imex := p.cfg.IMEX()
		lim.Channels = cgroup.Channels{Major: imex.Major, Minors: imex.Minors, Allowed: l.GetResources().GetImexChannel()}
	}
	lim.HugePages = p.cfg.Inventory().HugePages(held)
	return lim
}

// CopyLimits returns the limits for the programs that stage an attempt's data. They get none of its
// GRES devices.
func (p *Preparer) CopyLimits(l *pb.Launch) cgroup.Limits {
	lim := p.cgroupLimits(l)
	lim.Channels.Allowed = 0
	lim.DeniedDevices = append(lim.DeniedDevices, p.cfg.Inventory().DeniedToStep(l.GetResources().GetDevices(), nil)...)
	return lim
}

// DefaultMaxPIDs returns the default limit on a job's processes and threads: 32,768, but at most
// half of the machine-wide kernel limits, so that a fork bomb cannot exhaust them. kernel is
// /proc/sys/kernel.
func DefaultMaxPIDs(kernel fs.FS) uint64 {
	limit := uint64(32_768)
	for _, name := range []string{"pid_max", "threads-max"} {
		text, _ := fs.ReadFile(kernel, name) // an unreadable file imposes no limit
		if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			limit = min(limit, n/2)
		}
	}
	return limit
}
