package attempt

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"muster/api/pb"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/attempt/launch"
	"muster/noded/attempt/lifecycle"
	"muster/noded/hook"
	"muster/noded/host/cgroup"
	"muster/noded/host/procs"
	"muster/noded/steps"
	"muster/noded/telemetry/energy"
	"muster/noded/telemetry/jobusage"
)

// memoryPollInterval is how often job memory is checked when no cgroup limits it.
const memoryPollInterval = 100 * time.Millisecond

// usageState holds the resource usage of an attempt.
type usageState struct {
	startJoules  uint64            // energy meter reading at launch or adoption
	maxRSSKB     uint64            // peak memory sample, including steps
	scriptPeak   job.Usage         // peak samples of the batch script
	scriptMemory cgroup.MemoryPeak // also used outside the event loop
	exitedTasks  pb.Usage          // CPU time and I/O of step tasks that have exited on this node
}

// monitoredAttempt holds the fields of an active attempt that are needed outside the event loop.
type monitoredAttempt struct {
	a       *runner
	tracker launch.Tracker
	pid     int    // of the batch script; 0 if it runs elsewhere
	limitMB uint64 // of its memory; 0 means none

	exitedReadKB, exitedWrittenKB uint64 // I/O of the tasks that have exited
	isProfiled                    bool   // its I/O is read with every sample
}

// MonitorUsage samples the resource usage of running jobs, and looks for processes that survive SIGKILL,
// until ctx is canceled. Where no cgroup does so, it also enforces the jobs' memory limits. It runs
// outside the event loop.
func (s *Set) MonitorUsage(ctx context.Context) {
	pollsMemory := s.cfg.Preparer.PollsMemory()
	interval := time.Second
	if pollsMemory {
		interval = memoryPollInterval
	}
	var lastSample, lastMetered, lastLoad time.Time
	for {
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return
		}
		if time.Since(lastMetered) >= energy.MaxReadInterval {
			lastMetered = time.Now()
			s.cfg.Meter.Joules()
		}
		var list []monitoredAttempt
		var sample bool
		collected := s.cfg.Loop.Call(ctx, func() {
			every := seconds(s.Settings.Timers.SampleInterval)
			if pollsMemory { // nothing else records peaks
				every = min(every, time.Second)
			}
			sample = every > 0 && time.Since(lastSample) >= every
			s.checkKilledSteps()
			for _, a := range s.runners {
				if a.phase.IsActive() && a.tracker != nil {
					list = append(list, monitoredAttempt{a, a.tracker, a.pid, launch.MemoryLimitMB(a.launch),
						a.usage.exitedTasks.ReadKb, a.usage.exitedTasks.WrittenKb, a.launch.Profile != nil})
				}
			}
		})
		if !collected {
			continue
		}
		if sample {
			lastSample = time.Now()
		}
		checksLoad := time.Since(lastLoad) >= time.Second
		if checksLoad {
			lastLoad = time.Now()
		}
		for _, m := range list {
			s.cfg.Loop.Guard("usage sample", func() {
				hasSampled := checksLoad && m.sampleLoad(ctx)
				m.checkUsage(ctx, sample || hasSampled && m.isProfiled)
			}, "job", m.a.key.Job)
		}
	}
}

// sampleLoad records the attempt's CPU time and memory for muster top and the metrics, and reports whether that was due.
func (m monitoredAttempt) sampleLoad(ctx context.Context) bool {
	cfg := &m.a.set.cfg
	now := time.Now()
	if !cfg.Usage.IsDue(m.a.key, now) {
		return false
	}
	stats := m.tracker.Stats()
	var ioStall, memoryStall uint64
	if group, ok := m.tracker.(*cgroup.Job); ok {
		ioStall, memoryStall = group.Stalls()
	}
	cfg.Loop.Post(ctx, func() {
		if m.a.phase.IsActive() {
			cfg.Usage.RecordProcesses(m.a.key, now, jobusage.Counters{
				CPU: time.Duration(stats.UserUS+stats.SystemUS) * time.Microsecond, RSSKB: stats.RSSKB,
				IOStall: time.Duration(ioStall) * time.Microsecond, MemoryStall: time.Duration(memoryStall) * time.Microsecond,
			})
		}
	})
	return true
}

// isOverLimit reports whether the attempt exceeds a memory limit that the kernel does not enforce.
// Without cgroups, only an attempt whose script runs here is checked.
func (m monitoredAttempt) isOverLimit() bool {
	switch tracker := m.tracker.(type) {
	case *procs.Tracker:
		return m.pid != 0 && tracker.IsOverLimit()
	case *cgroup.Job:
		return tracker.IsOverLimit(m.limitMB)
	}
	return false
}

// checkUsage enforces a polled memory limit and, if sample is set, records the attempt's usage.
func (m monitoredAttempt) checkUsage(ctx context.Context, sample bool) {
	cfg := &m.a.set.cfg
	overLimit := m.isOverLimit()
	if sample || overLimit { // killed processes are not waited for, so no exit record has their peak
		stats := m.tracker.Stats()
		script := steps.ScriptUsage(m.tracker, m.pid, &m.a.usage.scriptMemory).Usage
		tasks := m.a.set.Steps.Sample(m.a.key)
		cfg.Loop.Post(ctx, func() {
			cfg.Usage.RecordIO(m.a.key, script.ReadKB+tasks.ReadKB+m.exitedReadKB, script.WrittenKB+tasks.WrittenKB+m.exitedWrittenKB)
			m.a.recordSample(stats, script)
		})
	}
	if overLimit {
		err := m.tracker.KillForMemory(ctx)
		cfg.Log.Info("killed job for exceeding its memory limit", "job", m.a.key.Job, "limit_mb", m.limitMB, "err", err)
	}
}

// recordSample records a usage sample and queues it for the next heartbeat.
func (a *runner) recordSample(stats cgroup.Stats, script job.Usage) {
	if a.phase != lifecycle.Running {
		return
	}
	a.usage.maxRSSKB = max(a.usage.maxRSSKB, stats.RSSKB)
	a.usage.scriptPeak.UpdatePeaks(&script)
	// No heartbeat takes the samples while the controllers are unreachable.
	others := slices.DeleteFunc(a.set.samples, func(old *pb.AttemptUsage) bool { return hook.KeyOf(old.Attempt) == a.key })
	a.set.samples = append(others, &pb.AttemptUsage{Attempt: a.launch.Attempt,
		Usage: &pb.Usage{UserUs: stats.UserUS, SystemUs: stats.SystemUS, MaxRssKb: a.usage.maxRSSKB, Gpu: a.encodeScriptGPUUsage()}})
}

// encodeScriptGPUUsage returns the GPU peaks of the attempt's batch script.
func (a *runner) encodeScriptGPUUsage() []byte {
	peak, _ := a.set.cfg.Steps.GPUUsage(a.key, a.launch.GetResources().GetDevices())
	return wire.Encode(nil, &peak)
}

// batchUsage returns an attempt's resource usage excluding its steps. It combines the tracker's
// counters with the exit record, which covers only processes that were waited for.
func (a *runner) batchUsage(o *outcome, used cgroup.Stats) *pb.Usage {
	u := &pb.Usage{
		UserUs:    o.usage.UserUs,
		SystemUs:  o.usage.SystemUs,
		MaxVmKb:   a.usage.scriptPeak.MaxVMKB,
		MaxPages:  a.usage.scriptPeak.MaxPages,
		ReadKb:    o.usage.ReadKb,
		WrittenKb: o.usage.WrittenKb,
	}
	if _, includesSteps := a.tracker.(*procs.Tracker); includesSteps {
		used.UserUS -= min(used.UserUS, o.steps.UserUs)
		used.SystemUS -= min(used.SystemUS, o.steps.SystemUs)
	}
	u.UserUs = max(u.UserUs, used.UserUS)
	u.SystemUs = max(u.SystemUs, used.SystemUS)
	return u
}

// JobsWithDevices describes the attempts that hold devices.
func (s *Set) JobsWithDevices() []jobusage.Job {
	var jobs []jobusage.Job
	for _, a := range s.runners {
		if !a.holdsDevices() {
			continue
		}
		jobs = append(jobs, jobusage.Job{
			Key:             a.key,
			Devices:         a.launch.GetResources().GetDevices(),
			Running:         a.phase.IsActive() && !a.deadlines.Suspended,
			Since:           a.activeSince,
			Script:          a.pid,
			Tasks:           s.Steps.TasksWithDevices(a.key),
			HasUnknownTasks: s.Steps.HasOrphans(a.key),
		})
	}
	return jobs
}

// PIDs returns the processes of all jobs. It must not be called on the event loop.
func (s *Set) PIDs(ctx context.Context) (map[int]bool, error) {
	var attempts []Info
	if !s.cfg.Loop.Call(ctx, func() { attempts = s.List() }) {
		return nil, cmp.Or(ctx.Err(), errors.New("failed to list the jobs"))
	}
	inJob := map[int]bool{}
	for _, a := range attempts {
		if a.Tracker == nil {
			continue
		}
		pids, err := a.Tracker.PIDs()
		if err != nil {
			return nil, err
		}
		for _, pid := range pids {
			inJob[pid] = true
		}
	}
	return inJob, nil
}
