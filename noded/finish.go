package noded

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"muster/api/pb"
	"muster/gres/topo"
	"muster/internal/faults"
	"muster/internal/wire"
	"muster/job"
	"muster/noded/cgroup"
	"muster/noded/shepherd"
	"muster/noded/steps"
)

// outcome is how an attempt ended on this node.
type outcome struct {
	code, signal uint32
	failed       bool // it could not be launched
	quiet        bool // no script ran here: there is nothing to say but that it is released
	detail       string
	drain        string // why the node must get no more jobs
	at           int64  // milliseconds since the epoch; 0: now
	usage        pb.Usage
	steps        pb.Usage // what tasks of steps used, which have records of their own
}

// exited takes an exit record.
func (n *Node) exited(ctx context.Context, e shepherd.Exit) {
	a := n.attempts[e.Key]
	if a == nil {
		if n.done.has(e.Key) {
			n.client.Taken(e.Key)
		}
		return
	}
	if a.state == finishing {
		return
	}
	n.scriptEnded(ctx, a, &outcome{code: e.Status, signal: e.Signal, at: e.At,
		usage: pb.Usage{UserUs: e.UserUS, SystemUs: e.SystemUS, MaxRssKb: e.MaxRSSKB, ReadKb: e.ReadKB, WrittenKb: e.WrittenKB}})
}

// scriptEnded goes on with an attempt whose script has ended, after the site's
// epilog for tasks if there is one.
func (n *Node) scriptEnded(ctx context.Context, a *attempt, o *outcome) {
	switch path := a.launch.GetPrograms().GetTaskEpilog(); {
	case path == "" || a.box == nil:
		n.finish(ctx, a, o)
		return
	case a.epilogRuns:
		return
	case a.epilog == nil: // the daemon before prepared it: the user's own variables are not at hand
		req := new(job.Request)
		if err := wire.Decode(a.launch.GetInfo().GetRequest(), req); err != nil {
			n.log.Error("request of a job", "job", a.key.Job, "err", err)
		}
		a.epilog = steps.EpilogOf(n.spec(a.launch, req, path, nil, a.box), 1, path)
	}
	a.epilogRuns = true
	go func() {
		status := n.steps.RunEpilog(ctx, a.epilog, time.Duration(a.launch.GetPrograms().GetTimeS())*time.Second)
		if status != 0 {
			n.log.Warn("TaskEpilog failed", "job", a.key.Job, "attempt", a.key.Attempt, "status", status)
		}
		n.do(ctx, func() {
			if n.attempts[a.key] == a && a.state != finishing {
				n.finish(ctx, a, o)
			}
		})
	}()
}

// finish removes what is left of an attempt, and reports its end. A job that
// leaves nothing behind, as nearly all do, is reported ended and released at
// once.
func (n *Node) finish(ctx context.Context, a *attempt, o *outcome) {
	a.stopTimers()
	if a.state == holding {
		a.graceEnds.Store(nil) // only what a script has left is waited for
	}
	a.state = finishing
	if o.failed {
		a.failure = o.detail
	}
	n.steps.Arrived(a.key) // steps that wait for it wait in vain
	o.steps.UserUs = a.stepsUsed.UserUs
	o.steps.SystemUs = a.stepsUsed.SystemUs
	if o.at == 0 {
		o.at = n.leaderNow().UnixMilli()
	}
	itself := a.ending == nil
	n.afterGrace(ctx, a, func() {
		r := &pb.Report{Attempt: attemptOf(a.key), AtMs: o.at, TimedOut: a.timedOut}
		if !o.quiet {
			r.Ended = !o.failed
			r.Failed = o.failed
			r.ExitCode = o.code
			r.ExitSignal = o.signal
			r.Detail = o.detail
		}
		r.Drain = o.drain
		if a.box == nil {
			n.release(ctx, a, o, r)
			return
		}
		used := a.box.Final()
		r.Oom = used.OOMKills > 0
		if r.Oom && a.launch.Batch {
			n.sayOutOfMemory(ctx, a, used.OOMKills)
		}
		err := a.box.Remove()
		busy := errors.Is(err, cgroup.ErrBusy)
		if busy {
			running := n.steps.Use(a.key)
			o.steps.UserUs = o.steps.UserUs + running.UserUS
			o.steps.SystemUs = o.steps.SystemUs + running.SystemUS
		}
		if r.Ended {
			r.Usage = usageOf(a, o, used)
		}
		switch {
		case !busy:
			n.emptied(ctx, a, o, r, err)
		case itself:
			n.tell(ctx, a, r)
			n.endSteps(ctx, a, o, func() { n.clearUp(ctx, a, o) })
		default:
			n.tell(ctx, a, r)
			n.clearUp(ctx, a, o)
		}
	})
}

// clearUp ends an attempt of which something lives on. That the job has ended is said; its share
// of the node is given back when all is gone.
func (n *Node) clearUp(ctx context.Context, a *attempt, o *outcome) {
	r := &pb.Report{Attempt: attemptOf(a.key)}
	err := n.clear(ctx, a)
	r.AtMs = n.leaderNow().UnixMilli()
	n.emptied(ctx, a, o, r, err)
}

// emptied goes on when no process of an attempt is left. err says what was wrong with its box.
func (n *Node) emptied(ctx context.Context, a *attempt, o *outcome, r *pb.Report, err error) {
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		n.log.Error("control group stays", "job", a.key.Job, "err", err)
	}
	n.release(ctx, a, o, r)
}

// lastStepTime is how long a job that was ended waits for those who run its steps to say how they ended.
const lastStepTime = time.Second

// afterGrace runs f beside the loop. Where an attempt was told to end, what its script has left
// has as long for that as the script had: srun, say, tells how the tasks end.
func (n *Node) afterGrace(ctx context.Context, a *attempt, f func()) {
	said := time.Now().Add(lastStepTime)
	waits := func() bool {
		if a.graceLeft() > 0 {
			left, err := a.box.PIDs()
			return err == nil && len(left) > 0
		} else if time.Now().After(said) {
			return false
		}
		return n.steps.HasSteps(a.key)
	}
	if a.box == nil || a.ending == nil || !waits() {
		n.work(ctx, f)
		return
	}
	n.busy.Go(func() { // not as a worker: it may take all of KillWait
		for pause := 5 * time.Millisecond; ctx.Err() == nil && waits(); pause = min(2*pause, 100*time.Millisecond) {
			time.Sleep(pause)
		}
		n.work(ctx, f)
	})
}

// clear kills what a job left behind, for as long as it takes: its share is not
// given to another job while anything of it lives.
func (n *Node) clear(ctx context.Context, a *attempt) error {
	if left, err := a.box.PIDs(); err == nil && len(left) > 0 {
		n.log.Info("processes that outlive their job are killed", "job", a.key.Job, "attempt", a.key.Attempt, "count", len(left))
	}
	for try := 1; ; try++ {
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		err := a.box.Kill(limited)
		cancel()
		if err == nil {
			if err = a.box.Remove(); !errors.Is(err, cgroup.ErrBusy) {
				return err
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		n.log.Error("processes of a job do not die", "job", a.key.Job, "try", try, "err", err)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second):
		}
	}
}

// usageOf is what an attempt used but for its steps: the box knows all processes,
// those of steps too, the exit record only those that were waited for.
func usageOf(a *attempt, o *outcome, used cgroup.Stats) *pb.Usage {
	u := &pb.Usage{UserUs: o.usage.UserUs, SystemUs: o.usage.SystemUs, MaxRssKb: max(o.usage.MaxRssKb, a.script.MaxRSSKB), MaxVmKb: a.script.MaxVMKB, MaxPages: a.script.MaxPages,
		ReadKb: o.usage.ReadKb, WrittenKb: o.usage.WrittenKb}
	if used.UserUS+used.SystemUS > 0 {
		u.UserUs = max(u.UserUs, used.UserUS-min(used.UserUS, o.steps.UserUs))
		u.SystemUs = max(u.SystemUs, used.SystemUS-min(used.SystemUS, o.steps.SystemUs))
	}
	return u
}

// release has results copied away, then cleans up. That the job has ended is said before.
func (n *Node) release(ctx context.Context, a *attempt, o *outcome, r *pb.Report) {
	if !n.hasResults(a.launch) {
		n.cleanUp(ctx, a, o, r, true)
		return
	}
	if r.Ended {
		n.tell(ctx, a, r)
		r = &pb.Report{Attempt: attemptOf(a.key), Drain: r.Drain}
	}
	n.busy.Go(func() { // not as a worker: it may take hours
		copied := n.stageOut(ctx, a.launch)
		if ctx.Err() == nil {
			r.AtMs = n.leaderNow().UnixMilli()
			n.cleanUp(ctx, a, o, r, copied)
		}
	})
}

// cleanUp runs the epilog, removes what the job had for itself, and sends the last report
// of an attempt. That the job has ended is said before the epilog.
func (n *Node) cleanUp(ctx context.Context, a *attempt, o *outcome, r *pb.Report, copied bool) {
	if a.launch.GetPrograms().GetEpilog() != "" && a.begun.Load() {
		if r.Ended {
			n.tell(ctx, a, r)
			r = &pb.Report{Attempt: attemptOf(a.key)}
		}
		if drain := n.epilog(ctx, a, o); drain != "" && r.Drain == "" {
			r.Drain = drain
		}
		if ctx.Err() != nil {
			return
		}
		r.AtMs = n.leaderNow().UnixMilli()
	}
	if copied {
		n.removeScratch(a.launch)
	}
	r.Released = true
	r.Joules = n.meter.Joules() - a.joules
	n.tell(ctx, a, r)
}

// maxDetail bounds each text of a report. Users have a hand in them, and controllers end the
// stream of a node at a report that is too long.
const maxDetail = 1 << 10

// shorten leaves out the middle of a long text: what failed is at its start, and why at its end.
func shorten(text string) string {
	const gap = " ... "
	if half := (maxDetail - len(gap)) / 2; len(text) > maxDetail {
		text = text[:half] + gap + text[len(text)-half:]
	}
	return strings.ToValidUTF8(text, "?")
}

// tell puts a report into the journal and, when it is there, sends it. What was
// made for the attempt goes only when its last report is on disk.
func (n *Node) tell(ctx context.Context, a *attempt, r *pb.Report) {
	r.Detail = shorten(r.Detail)
	r.Drain = shorten(r.Drain)
	n.log.Debug("report of a job", "job", a.key.Job, "attempt", a.key.Attempt, "ended", r.Ended, "code", r.ExitCode, "signal", r.ExitSignal,
		"failed", r.Failed, "released", r.Released, "detail", r.Detail)
	n.do(ctx, func() {
		n.journal.Number(r)
		n.journal.Put(r, func() {
			if r.Released {
				n.removeFiles(a.key, a.launch.Batch)
			}
			n.do(ctx, func() { n.told(ctx, a, r) })
		})
		a.reported = r.Released
		if n.allReported() {
			n.journal.Hurry()
		}
	})
}

// allReported tells whether the node is idle but for reports that are being written.
func (n *Node) allReported() bool {
	for _, a := range n.attempts {
		if !a.reported {
			return false
		}
	}
	return true
}

// journalTrouble takes no more work while reports can't be written: with err the
// node is shown as unfit, with nil as well again. It is called again and again.
func (n *Node) journalTrouble(ctx context.Context, err error) {
	n.do(ctx, func() {
		switch {
		case err == nil && n.unfit("journal", ""):
			n.log.Info("reports are kept again, jobs are taken")
		case err != nil && n.unfit("journal", "the node can not keep the reports of its jobs: "+err.Error()):
			n.log.Error("reports can't be kept, no more jobs are taken; is the disk full?", "err", err)
		}
	})
}

// unfit notes what is wrong with one part of the node, "" if nothing is any more. If
// that is news, it tells the controllers and returns true.
func (n *Node) unfit(part, problem string) bool {
	if (n.problems[part] == "") == (problem == "") {
		return false
	}
	if problem == "" {
		delete(n.problems, part)
	} else {
		n.problems[part] = problem
	}
	n.link.again()
	return true
}

// problem is why the node must not get work; "" if all is well.
func (n *Node) problem() string {
	var list []string
	for _, part := range slices.Sorted(maps.Keys(n.problems)) {
		list = append(list, n.problems[part])
	}
	return strings.Join(list, "; ")
}

// told goes on when a report is on disk.
func (n *Node) told(ctx context.Context, a *attempt, r *pb.Report) {
	if faults.On(faults.DropReport) && r.Number%10 == 0 {
		n.journal.Forget(r.Number) // the fault: nobody hears of it
	} else {
		n.reports[r.Number] = r
		n.link.send(&pb.FromNode{Report: r})
	}
	if !r.Released {
		return
	}
	if a.launch.Batch {
		n.client.Taken(a.key)
	}
	if a.leased() || a.launch.GetScratch() != nil {
		n.client.Gone(a.key)
	}
	n.steps.Forget(a.key)
	n.changed = true
	delete(n.attempts, a.key)
	if faults.On(faults.StartTwice) && a.launch.Batch {
		n.start(ctx, a.launch, a.index) // the fault: it is not known yet that it was here
	}
	n.done.add(a.key, a.failure)
}

// acked forgets a report that the leader has.
func (n *Node) acked(number uint64) {
	if n.reports[number] == nil {
		return
	}
	delete(n.reports, number)
	n.journal.Forget(number)
}

// gpuFailed takes no more work when a GPU is at fault. That stands until this daemon
// is started again: by then somebody has reset the GPU or replaced it.
func (n *Node) gpuFailed(ctx context.Context, e *topo.NVIDIAError) {
	if !e.Serious() {
		n.log.Info("a program caused an error of a GPU", "gpu", e.UUID, "xid", e.XID)
		return
	}
	n.do(ctx, func() {
		if n.unfit("GPU "+e.UUID, fmt.Sprintf("GPU %s failed with Xid %d; reset it, then start the node's daemon again", e.UUID, e.XID)) {
			n.log.Error("a GPU failed, no more jobs are taken", "gpu", e.UUID, "xid", e.XID)
		}
	})
}
