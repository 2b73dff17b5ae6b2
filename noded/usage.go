package noded

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/noded/cgroup"
	"muster/noded/energy"
	"muster/noded/inventory"
	"muster/noded/procs"
	"muster/noded/steps"
)

// memoryPollInterval is how often job memory is checked when no cgroup limits it.
const memoryPollInterval = 100 * time.Millisecond

// heartbeatInterval returns the time between heartbeats.
func (n *Node) heartbeatInterval() time.Duration { return time.Duration(n.heartbeatNS.Load()) }

func (n *Node) setHeartbeatInterval(d time.Duration) { n.heartbeatNS.Store(int64(d)) }

// heartbeatMessage builds a heartbeat and consumes the pending usage samples. It includes the list
// of attempts in every tenth heartbeat and whenever the list has changed.
func (n *Node) heartbeatMessage(seq uint64) *pb.Heartbeat {
	h := &pb.Heartbeat{
		Seq:            seq,
		LoadHundredths: loadAverage(),
		FreeMemoryMb:   inventory.FreeMemoryMB(),
		Usage:          n.samples,
		Load:           n.encodeLoad(),
		ConfigSerial:   n.configSerial,
		SentNs:         n.leaseTimestamp(),
	}
	n.samples = nil
	if seq%10 == 0 || n.attemptsChanged {
		h.HasRunning = true
		h.Running = n.presentAttempts()
		n.attemptsChanged = false
	}
	return h
}

// monitoredAttempt holds the fields of an active attempt that are needed outside the event loop.
type monitoredAttempt struct {
	a       *attempt
	tracker procTracker
	pid     int // of the batch script; 0 if it runs elsewhere

	exitedReadKB, exitedWrittenKB uint64 // I/O of the tasks that have exited
}

// monitorUsage samples the resource usage of running jobs, and looks for processes that survive
// SIGKILL, until ctx is canceled. Without cgroups it also enforces the jobs' memory limits.
func (n *Node) monitorUsage(ctx context.Context) {
	var lastSample, lastMetered, lastLoad time.Time
	for {
		interval := time.Second
		if n.tree == nil {
			interval = memoryPollInterval
		}
		select {
		case <-time.After(interval):
		case <-ctx.Done():
			return
		}
		if time.Since(lastMetered) >= energy.MaxReadInterval {
			lastMetered = time.Now()
			n.meter.Joules()
		}
		var list []monitoredAttempt
		var sample bool
		collected := make(chan struct{})
		n.post(ctx, func() {
			defer close(collected)
			n.checkKilledSteps(ctx)
			sample = n.settings.Timers.SampleInterval > 0 && time.Since(lastSample) >= seconds(n.settings.Timers.SampleInterval)
			for _, a := range n.attempts {
				if a.isActive() && a.tracker != nil {
					list = append(list, monitoredAttempt{a, a.tracker, a.pid, a.stepUsage.ReadKb, a.stepUsage.WrittenKb})
				}
			}
		})
		select {
		case <-collected:
		case <-ctx.Done():
			return
		}
		if sample {
			lastSample = time.Now()
		}
		checksLoad := time.Since(lastLoad) >= time.Second
		if checksLoad {
			lastLoad = time.Now()
		}
		for _, w := range list {
			n.guard("usage sample", func() {
				if checksLoad {
					n.sampleLoad(ctx, w)
				}
				n.checkUsage(ctx, w, sample)
			}, "job", w.a.key.Job)
		}
	}
}

// sampleLoad records an attempt's CPU time and memory for muster top and the metrics, if it is due.
func (n *Node) sampleLoad(ctx context.Context, w monitoredAttempt) {
	now := time.Now()
	if !n.usage.IsDue(w.a.key, now) {
		return
	}
	s := w.tracker.Stats()
	n.post(ctx, func() {
		if n.attempts[w.a.key] == w.a && w.a.isActive() {
			n.usage.RecordProcesses(w.a.key, now, time.Duration(s.UserUS+s.SystemUS)*time.Microsecond, s.RSSKB)
		}
	})
}

// checkUsage enforces the memory limit of an attempt whose script runs here and, if sample is set,
// records the attempt's usage.
func (n *Node) checkUsage(ctx context.Context, w monitoredAttempt, sample bool) {
	tracker, isPolled := w.tracker.(*procs.Tracker)
	overLimit := isPolled && w.pid != 0 && tracker.IsOverLimit()
	if sample || overLimit { // killed processes are not waited for, so no exit record has their peak
		s := w.tracker.Stats()
		script := steps.ScriptUsage(w.tracker, w.pid).Usage
		tasks := n.steps.Sample(w.a.key)
		n.post(ctx, func() {
			n.usage.RecordIO(w.a.key, script.ReadKB+tasks.ReadKB+w.exitedReadKB, script.WrittenKB+tasks.WrittenKB+w.exitedWrittenKB)
			n.recordSample(w.a, s, script)
		})
	}
	if overLimit {
		err := tracker.KillForMemory(ctx)
		n.log.Info("killed job for exceeding its memory limit", "job", w.a.key.Job, "limit_mb", tracker.LimitMB, "err", err)
	}
}

// recordSample records a usage sample and queues it for the next heartbeat.
func (n *Node) recordSample(a *attempt, s cgroup.Stats, script job.Usage) {
	if n.attempts[a.key] != a || a.state != running {
		return
	}
	u := &a.usage
	u.UserUs = s.UserUS
	u.SystemUs = s.SystemUS
	u.MaxRssKb = max(u.MaxRssKb, s.RSSKB)
	a.scriptPeak.UpdatePeaks(&script)
	// No heartbeat takes the samples while the controllers are unreachable.
	n.samples = slices.DeleteFunc(n.samples, func(old *pb.AttemptUsage) bool { return toKey(old.Attempt) == a.key })
	n.samples = append(n.samples, &pb.AttemptUsage{Attempt: toPBAttempt(a.key),
		Usage: &pb.Usage{UserUs: u.UserUs, SystemUs: u.SystemUs, MaxRssKb: u.MaxRssKb, Gpu: n.encodeScriptGPUUsage(a)}})
}

// loadAverage returns the one-minute load average in hundredths, or 0 if it is unavailable.
func loadAverage() uint32 {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0
	}
	first, _, _ := strings.Cut(string(b), " ")
	whole, part, _ := strings.Cut(first, ".")
	n, _ := strconv.ParseUint(whole+part, 10, 32) // the kernel prints two decimal places
	return uint32(n)
}

// writeOOMMessage writes Slurm's out-of-memory message to the output of an ended script and waits
// up to messageTimeout for the write. It must not run on the event loop.
func (n *Node) writeOOMMessage(ctx context.Context, a *attempt, kills uint64) {
	events := "events"
	if kills == 1 {
		events = "event"
	}
	text := fmt.Sprintf("slurmstepd: error: Detected %d oom_kill %s in StepId=%d.batch. Some of the step tasks have been OOM Killed.\n", kills, events, a.key.Job)
	n.writeJobOutput(ctx, a, text)
}
