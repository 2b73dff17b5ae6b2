package steps

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/noded/shepherd"
)

// receiveLoop handles messages from srun until the stream ends.
func (st *step) receiveLoop(daemonCtx context.Context, stream pb.Node_StepServer) {
	widened := false
	for {
		m, err := stream.Recv()
		if err != nil {
			return
		}
		var in api.StepInput
		if err := wire.DecodeUntrusted(m.Input, &in); err != nil {
			return
		}
		isStdin := len(in.Data) > 0 || in.EOF
		if isStdin && len(m.Input) > api.InputWindow { // the step could hold it for as long as it runs
			return
		}
		if in.ClientGone {
			st.abandon(daemonCtx)
		}
		if in.Ack > 0 {
			st.events.ack(in.Ack)
		}
		if in.Ack == api.AckAll {
			st.events.close()
		}
		if in.Signal > 0 && in.Signal <= 64 {
			st.announceKill(in.EndReason)
			st.signal(daemonCtx, unix.Signal(in.Signal))
		}
		if in.Fence != nil && st.mpi != nil {
			in.Fence.Seq = m.FenceSeq
			st.mpi.completeFence(in.Fence)
		}
		if len(in.X11) > 0 {
			st.x11.forward(in.X11)
		}
		if in.Wait != nil && len(in.Wait.Nodes) <= api.MaxWaitBytes {
			in.Wait.Step = st.grant.Step
			st.wait.Store(in.Wait)
		}
		if in.Rows > 0 {
			st.resize(daemonCtx, in.Rows, in.Columns)
		}
		if in.Widen && !widened && st.input.widen() {
			widened = true
			go st.send(&api.StepEvent{Widened: true}) // srun may be slow to accept it
		}
		if isStdin {
			st.input.put(&in)
		}
	}
}

// FindWait returns what the latest of an attempt's waiting steps waits for, according to its srun, or nil if none waits.
func (r *Runner) FindWait(attempt shepherd.Key) (latest *api.StepWait) {
	for _, st := range r.steps.byAttempt(attempt) {
		if w := st.wait.Load(); w != nil && w.Nodes != "" && (latest == nil || w.Step > latest.Step) {
			latest = w
		}
	}
	return latest
}

// ackInput tells srun how many input bytes all tasks have consumed. After a reconnect this also
// tells srun that the node is back and where to resume sending.
func (st *step) ackInput() { st.send(&api.StepEvent{InputConsumed: st.inputConsumed.Load()}) }

// feedInput starts delivering input to the tasks and acknowledges their progress to srun.
func (st *step) feedInput(ctx context.Context) {
	if st.resumed {
		st.ackInput()
	}
	for _, t := range st.tasks {
		go st.guard(ctx, func() { t.feedInput(ctx) })
	}
	for {
		consumed, ok := st.input.waitConsumed(st.inputConsumed.Load())
		if !ok || ctx.Err() != nil {
			return // a restarted noded resumes from what the tasks have received
		}
		st.inputConsumed.Store(consumed)
		st.ackInput()
		if st.input.isWide() {
			time.Sleep(wideAckInterval)
		}
	}
}

// wideAckInterval is the least time between acknowledgments within a wide window. Each wakes the agent and srun, and even
// sbcast's window of 8 MiB lasts longer than this at 2 GB/s.
const wideAckInterval = 3 * time.Millisecond

// feedInput copies the step's input to the task until the input ends or the task stops reading.
func (t *task) feedInput(ctx context.Context) {
	q := t.step.input
	defer q.advance(t.local, detached)
	<-t.ready // the task could not open the FIFO if we had already closed it
	for t.isInputOpen() && ctx.Err() == nil {
		data, from, ok := q.next(t.local)
		if !ok {
			return
		}
		t.writeInput(ctx, data, from)
		if data == nil {
			return
		}
		q.advance(t.local, from+uint64(len(data)))
	}
}

// resize sets the terminal size of task 0, if it has a terminal.
func (st *step) resize(ctx context.Context, rows, columns uint16) {
	if !st.prepared.Load() {
		return
	}
	for _, t := range st.tasks {
		if t.terminal {
			st.runner.host.Post(ctx, func() { st.runner.host.Shepherd().Resize(&shepherd.Resize{Key: t.key, Rows: rows, Columns: columns}) })
		}
	}
}
