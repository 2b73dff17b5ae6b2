package noded

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"muster/api/pb"
	"muster/job"
	"muster/noded/cgroup"
	"muster/noded/energy"
	"muster/noded/inventory"
	"muster/noded/procs"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// memoryEvery is how often the memory of jobs is looked at where no control
// group bounds it.
const memoryEvery = 100 * time.Millisecond

// beat is the time between two heartbeats.
func (n *Node) beat() time.Duration { return time.Duration(n.heartbeatNS.Load()) }

func (n *Node) setBeat(d time.Duration) { n.heartbeatNS.Store(int64(d)) }

// heartbeatMessage is a sign of life.
func (n *Node) heartbeatMessage(number uint64) *pb.Heartbeat {
	h := &pb.Heartbeat{Seq: number, LoadHundredths: load(), FreeMemoryMb: inventory.FreeMemoryMB(), Usage: n.samples, Config: n.goes.config, SentNs: n.sentNow()}
	n.samples = nil
	if number%10 == 0 || n.changed {
		h.HasRunning = true
		h.Running = n.present()
		n.changed = false
	}
	return h
}

// watched is a running attempt to be looked at.
type watched struct {
	a   *attempt
	box box
	pid int
}

// watchUse samples what running jobs use, and holds those to their memory that
// no control group holds.
func (n *Node) watchUse(ctx context.Context) {
	var last, metered time.Time
	for {
		pause := time.Second
		if n.tree == nil {
			pause = memoryEvery
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		if time.Since(metered) >= energy.ReadWithin {
			metered = time.Now()
			n.meter.Joules()
		}
		var list []watched
		var sample bool
		asked := make(chan struct{})
		n.do(ctx, func() {
			sample = n.goes.sampling > 0 && time.Since(last) >= n.goes.sampling
			if sample || n.tree == nil {
				for _, a := range n.attempts {
					if a.state == running {
						list = append(list, watched{a, a.box, a.pid})
					}
				}
			}
			close(asked)
		})
		select {
		case <-asked:
		case <-ctx.Done():
			return
		}
		if sample {
			last = time.Now()
		}
		for _, w := range list {
			n.look(ctx, w, sample)
		}
	}
}

// look looks at one running attempt.
func (n *Node) look(ctx context.Context, w watched, sample bool) {
	b, found := w.box.(*procs.Box)
	over := found && b.OverLimit()
	if sample || over { // nobody waits for what is killed, so its peak is in no exit record
		s := w.box.Stats()
		script := steps.ScriptUse(w.box, w.pid).Usage
		n.steps.Sample(w.a.key)
		n.do(ctx, func() { n.sampled(w.a, s, script) })
	}
	if over {
		err := b.KillForMemory(ctx)
		n.log.Info("job killed: it had more memory than it may", "job", w.a.key.Job, "limit_mb", b.Limit, "err", err)
	}
}

// sampled notes a sample; it goes out with the next heartbeat.
func (n *Node) sampled(a *attempt, s cgroup.Stats, script job.Usage) {
	if n.attempts[a.key] != a || a.state != running {
		return
	}
	u := &a.usage
	u.UserUs = s.UserUS
	u.SystemUs = s.SystemUS
	u.MaxRssKb = max(u.MaxRssKb, s.RSSKB)
	a.script.RaisePeaks(&script)
	n.samples = append(n.samples, &pb.StepUsage{Attempt: attemptOf(a.key),
		Usage: &pb.Usage{UserUs: u.UserUs, SystemUs: u.SystemUs, MaxRssKb: u.MaxRssKb}})
}

// load is the load of the last minute, in hundredths.
func load() uint32 {
	b, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return 0
	}
	first, _, _ := strings.Cut(string(b), " ")
	whole, part, _ := strings.Cut(first, ".")
	n, _ := strconv.ParseUint(whole+part, 10, 32) // two digits after the point
	return uint32(n)
}

// sayOutOfMemory writes into the output of a script that has ended why its processes were killed,
// and waits for that unless the file hangs. It runs beside the loop.
func (n *Node) sayOutOfMemory(ctx context.Context, a *attempt, kills uint64) {
	events := "events"
	if kills == 1 {
		events = "event"
	}
	text := fmt.Sprintf("slurmstepd: error: Detected %d oom_kill %s in StepId=%d.batch. Some of the step tasks have been OOM Killed.\n", kills, events, a.key.Job)
	wait, written := context.WithTimeout(ctx, noteTime)
	defer written()
	n.do(ctx, func() {
		a.next = written
		n.client.Note(&shepherd.Note{Key: a.key, Text: text})
	})
	<-wait.Done()
}
