package steps

import (
	"fmt"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/noded/shepherd"
	"muster/slurm"
)

// announceTimeout is how long a signal is delayed so that its reason reaches srun first.
const announceTimeout = 200 * time.Millisecond

// announce calls send in the background, because srun may be slow to accept events, and closes the returned channel
// afterwards. Announcements are sent in order, and before the exit of a task that ends later.
func (st *step) announce(send func()) <-chan struct{} {
	sent := make(chan struct{})
	previous := st.lastAnnouncement.Swap(&sent)
	go func() { // exits when the connection does, at the latest
		defer close(sent)
		if previous != nil {
			<-*previous
		}
		send()
	}()
	return sent
}

// awaitAnnouncements waits until all that was passed to announce has been sent.
func (st *step) awaitAnnouncements() {
	if sent := st.lastAnnouncement.Load(); sent != nil {
		<-*sent
	}
}

// announceKill calls writeKillReason but waits at most announceTimeout: an srun whose output is
// blocked accepts no events, and the tasks must still get the signal.
func (st *step) announceKill(cause uint8) {
	if cause == 0 {
		return
	}
	select {
	case <-st.announce(func() { st.writeKillReason(cause) }):
	case <-time.After(announceTimeout):
	}
}

// writeKillReason writes to the step's output why srun is terminating it.
func (st *step) writeKillReason(cause uint8) {
	switch cause {
	case api.EndKilled:
		st.writeCancelLine(ReasonKilled)
	case api.EndTaskFailed:
		st.writeCancelLine(" DUE TO TASK FAILURE")
	}
}

// announceTermination tells srun that its step is being terminated externally, and why.
func (st *step) announceTermination(reason string) {
	if st.nodeIndex == 0 {
		st.send(&api.StepEvent{Terminating: true})
	}
	st.writeCancelLine(reason)
}

// writeCancelLine writes the step's cancellation message, once and only on its first node.
func (st *step) writeCancelLine(reason string) {
	if st.nodeIndex == 0 && !st.cancelLineWritten.Swap(true) {
		st.writeStderr(CancelledLine(st.job.Launch, fmt.Sprintf("STEP %d.%s ON %s", st.grant.Job, slurm.StepName(st.grant.Step), st.runner.cfg.Node), reason, st.runner.cfg.LeaderNow()))
	}
}

// writeStderr sends a message from the node to the step's stderr.
func (st *step) writeStderr(text string) {
	if len(st.nodeGrant.Tasks) > 0 {
		st.send(&api.StepEvent{Output: &api.Output{Task: st.nodeGrant.Tasks[0], Stderr: true, Data: []byte(text)}})
	}
}

// WriteError writes an error to the output of each step that the attempt has on this node.
func (r *Runner) WriteError(attempt shepherd.Key, err error) {
	written := map[*step]bool{}
	for k, t := range r.tasks {
		if k.AttemptKey() == attempt && !written[t.step] {
			written[t.step] = true
			t.step.announce(func() { t.step.writeStderr(ErrorLine(err)) })
		}
	}
}

// WriteOnce writes text to the output of one step of the attempt that has this node as its first, if there is one.
func (r *Runner) WriteOnce(attempt shepherd.Key, text string) {
	for k, t := range r.tasks {
		if k.AttemptKey() == attempt && t.step.nodeIndex == 0 {
			t.step.announce(func() { t.step.writeStderr(text) })
			return
		}
	}
}

// AnnounceStepEnd tells the srun of one step that the step is being terminated. reason is one of
// the Reason constants.
func (r *Runner) AnnounceStepEnd(attempt shepherd.Key, id uint32, reason string) {
	for k, t := range r.tasks {
		if k.AttemptKey() == attempt && k.Step == uint64(id)+1 {
			t.step.announce(func() { t.step.announceTermination(reason) })
			return
		}
	}
}

// AnnounceSIGTERM writes the message for a SIGTERM to the output of one step or, if only is nil, of
// all steps of the attempt. reason is one of the Reason constants.
func (r *Runner) AnnounceSIGTERM(attempt shepherd.Key, only *uint32, reason string) {
	for k, t := range r.tasks {
		if matchesStep(k, attempt, only) && t.step.nodeIndex == 0 {
			t.step.announce(func() { t.step.writeCancelLine(reason) })
		}
	}
}

// matchesStep reports whether the task k belongs to attempt and, unless only is nil, to that step.
func matchesStep(k, attempt shepherd.Key, only *uint32) bool {
	return k.AttemptKey() == attempt && (only == nil || k.Step == uint64(*only)+1)
}

// AnnounceJobEnd tells the srun of each of the attempt's steps why the job is being terminated.
func (r *Runner) AnnounceJobEnd(attempt shepherd.Key, e *pb.Termination) {
	if e.State == 0 && e.Immediate { // the job no longer belongs on this node
		return
	}
	announced := map[*step]bool{}
	for k, t := range r.tasks {
		st := t.step
		if k.AttemptKey() != attempt || announced[st] || st.nodeIndex != 0 {
			continue
		}
		announced[st] = true
		st.announce(func() { st.announceJobEnd(e) })
	}
	for k, o := range r.orphans {
		if k.AttemptKey() == attempt && o.last.Started != nil {
			o.ending = e
		}
	}
}

// announceJobEnd tells srun why the step's job is being terminated. Only the step's first node does that.
func (st *step) announceJobEnd(e *pb.Termination) {
	cfg := &st.runner.cfg
	text := TerminationLine(st.job.Launch, fmt.Sprintf("STEP %d.%s", st.grant.Job, slurm.StepName(st.grant.Step)), cfg.Node, e, cfg.LeaderNow())
	st.send(&api.StepEvent{Terminating: true, Quiet: e.Quiet})
	if !st.cancelLineWritten.Swap(true) && !e.Quiet {
		st.writeStderr(text)
	}
}
