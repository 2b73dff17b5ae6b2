package steps

import (
	"context"

	"golang.org/x/sys/unix"

	"muster/api"
	"muster/api/pb"
	"muster/internal/wire"
	"muster/noded/shepherd"
)

// hear takes what srun sends until the connection ends.
func (st *step) hear(daemon context.Context, stream pb.Node_StepServer) {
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
		if in.Leave {
			st.abandon(daemon)
		}
		if in.Got > 0 && in.Node == st.number {
			st.line.confirm(in.Got)
		}
		if in.Got == api.GotAll && in.Node == st.number {
			st.line.close()
		}
		if in.Signal > 0 && in.Signal <= 64 {
			st.sayEndsSoon(in.Ends)
			st.signal(daemon, unix.Signal(in.Signal))
		}
		if in.Meeting != nil && st.mpi != nil {
			st.mpi.met(in.Meeting)
		}
		if in.Rows > 0 {
			st.resize(daemon, in.Rows, in.Columns)
		}
		if in.Widen && !widened && st.input.widen() {
			widened = true
			go st.send(&api.StepEvent{Widened: true}) // srun may be slow to take it
		}
		if len(in.Data) > 0 || in.EOF {
			st.input.put(&in)
		}
	}
}

// sayTaken tells srun how much input the tasks have. Who comes back hears by it that the
// node is there, and sends what is missing.
func (st *step) sayTaken() { st.send(&api.StepEvent{Taken: st.taken.Load()}) }

// feed gives input to the tasks that want it.
func (st *step) feed(ctx context.Context) {
	if st.again {
		st.sayTaken()
	}
	for _, t := range st.tasks {
		go t.feed(ctx)
	}
	for {
		taken, ok := st.input.awaitTaken(st.taken.Load())
		if !ok || ctx.Err() != nil {
			return // the next daemon goes on by what the tasks have
		}
		st.taken.Store(taken)
		st.sayTaken()
	}
}

// feed copies the step's input to the task until either ends.
func (t *task) feed(ctx context.Context) {
	q := t.step.input
	defer q.advance(t.local, detached)
	<-t.ready // a pipe without a writer would not open for it
	for t.wantsInput() && ctx.Err() == nil {
		data, from, ok := q.next(t.local)
		if !ok {
			return
		}
		t.write(ctx, data, from)
		if data == nil {
			return
		}
		q.advance(t.local, from+uint64(len(data)))
	}
}

// resize tells the terminal of task 0 its size.
func (st *step) resize(ctx context.Context, rows, columns uint16) {
	for _, t := range st.tasks {
		if t.terminal {
			st.runner.node.Do(ctx, func() { st.runner.node.Shepherd().Resize(&shepherd.Resize{Key: t.key, Rows: rows, Columns: columns}) })
		}
	}
}

// signal sends a signal to all tasks and what they started. While their job is being ended they
// have KillWait, and srun's SIGKILL does not shorten it: that may be in the job's script and have
// got the same SIGTERM as they.
func (st *step) signal(ctx context.Context, sig unix.Signal) {
	r := st.runner
	r.node.Do(ctx, func() {
		if sig == unix.SIGKILL && !st.job.InGrace && r.node.HasGrace(st.keyOf(0).Attempted()) {
			return
		}
		st.killed = st.killed || sig == unix.SIGKILL
		for _, t := range st.tasks {
			if r.tasks[t.key] == t {
				r.node.Shepherd().Signal(&shepherd.Signal{Key: t.key, Number: uint32(sig), Group: true})
			}
		}
	})
}
