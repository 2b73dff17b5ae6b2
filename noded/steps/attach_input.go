package steps

import (
	"context"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
)

// viewerInput delivers the standard input of one sattach to the tasks of a step. It has the same
// flow control as srun's input, but is written straight to the tasks' pipes, because the staging
// pipes and offsets belong to srun's stream.
type viewerInput struct {
	step    *step
	rank    int32 // see api.StepStart.StdinRank
	queue   *inputQueue
	from    uint64              // offset at which the input starts or resumes
	replies chan *api.StepEvent // for this viewer only
}

// newViewerInput returns the input of the viewer that sent start.
func newViewerInput(st *step, start *api.StepStart) *viewerInput {
	v := &viewerInput{step: st, rank: start.StdinRank, replies: make(chan *api.StepEvent)}
	if start.Resume != nil {
		v.from = start.Resume.InputConsumed
	}
	v.queue = newInputQueue(len(st.nodeGrant.Tasks), v.from, &st.runner.inputBudget)
	return v
}

// receiveLoop queues input until the viewer is gone. It ignores all other requests, such as
// signals. The caller must then cancel ctx and close the queue.
func (v *viewerInput) receiveLoop(ctx context.Context, stream pb.Node_StepServer) {
	startFeeding := sync.OnceFunc(func() { go v.step.guard(ctx, func() { v.feed(ctx) }) })
	widened := false
	for {
		m, err := stream.Recv()
		if err != nil || len(m.Input) > api.InputWindow {
			return
		}
		var in api.StepInput
		if err := wire.DecodeUntrusted(m.Input, &in); err != nil || in.ClientGone {
			return
		}
		if in.Widen && !widened && v.queue.widen() {
			widened = true
			v.reply(ctx, &api.StepEvent{Widened: true})
		}
		// A viewer without any input must not cut short the input from srun.
		if len(in.Data) > 0 || in.EOF && in.Offset > 0 {
			startFeeding()
			v.queue.put(&in)
		}
	}
}

func (v *viewerInput) reply(ctx context.Context, e *api.StepEvent) {
	select {
	case v.replies <- e:
	case <-ctx.Done():
	}
}

// feed starts delivering the input and acknowledges the tasks' progress.
func (v *viewerInput) feed(ctx context.Context) {
	select {
	case <-v.step.tasksReady:
	case <-ctx.Done():
		return
	}
	for _, t := range v.step.tasks {
		go v.step.guard(ctx, func() { v.feedTask(ctx, t) })
	}
	for consumed, ok := v.queue.waitConsumed(v.from); ok; consumed, ok = v.queue.waitConsumed(consumed) {
		v.reply(ctx, &api.StepEvent{InputConsumed: consumed})
	}
}

// feedTask copies the input to a task, if the viewer addresses it, until the input ends or the task
// stops reading.
func (v *viewerInput) feedTask(ctx context.Context, t *task) {
	defer v.queue.advance(t.local, detached)
	if v.rank != int32(t.rank) && (v.rank != api.StdinAll || !t.receivesStdin()) {
		return
	}
	select {
	case <-t.ready:
	case <-ctx.Done():
		return
	}
	for {
		data, from, ok := v.queue.next(t.local)
		if ok && data == nil && !t.terminal { // a terminal stays open for srun, as in Slurm
			t.writeInput(ctx, nil, from)
		}
		if data == nil {
			return
		}
		if err := t.injectInput(ctx, data); err != nil {
			v.reply(ctx, &api.StepEvent{Notice: fmt.Sprintf("input for task %d was discarded: its standard input is closed or is a file", t.rank)})
			return
		}
		v.queue.advance(t.local, from+uint64(len(data)))
	}
}

// injectInput writes data to the task's standard input. It uses a descriptor of its own, so that
// canceling ctx interrupts only this write.
func (t *task) injectInput(ctx context.Context, data []byte) error {
	if !t.isInputOpen() {
		return os.ErrClosed
	}
	pipe, err := os.OpenFile(t.pipePath("in"), os.O_WRONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer pipe.Close()
	defer context.AfterFunc(ctx, func() { pipe.Close() })()
	_, err = pipe.Write(data)
	return err
}
