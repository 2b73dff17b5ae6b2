package swarm

import (
	"bytes"
	"fmt"
	"sync"
	"syscall"

	"muster/api"
	"muster/api/pb"
	"muster/internal/queue"
	"muster/internal/wire"
)

// Whatever the step's program, a simulated task prints StartedLine. On SIGUSR1 it puts FenceBytes and enters the first PMI
// barrier, after which it prints FencedLine. It ends on SIGTERM or SIGKILL.
const (
	StartedLine = "started\n"
	FencedLine  = "fenced\n"
	FenceBytes  = 32
)

// firstFence is the name that the PMI server gives to the first barrier.
const firstFence = "barrier 0"

// stepServer serves the steps of all nodes. It verifies no grants, and cannot resume a step.
type stepServer struct {
	pb.UnimplementedNodeServer
	swarm  *Swarm
	starts lastDecoded[api.StepStart]
	grants lastDecoded[api.Grant]
	inputs lastDecoded[api.StepInput]
}

// lastDecoded decodes a message that all nodes receive only once, because they share the CPUs of one host.
type lastDecoded[T any] struct {
	mu      sync.Mutex
	encoded []byte
	value   *T
}

func decode[T any, P interface {
	*T
	wire.Message
}](last *lastDecoded[T], encoded []byte) (*T, error) {
	last.mu.Lock()
	defer last.mu.Unlock()
	if last.value != nil && bytes.Equal(encoded, last.encoded) {
		return last.value, nil
	}
	value := new(T)
	err := wire.Decode(encoded, P(value))
	if err == nil && len(encoded) > 1<<10 { // acknowledgments do not displace a fence
		last.encoded, last.value = encoded, value
	}
	return value, err
}

// step is one node's part of a step. It is owned by the node's loop.
type step struct {
	grant   *api.Grant
	tasks   []uint32
	events  *queue.Queue[*api.StepEvent]
	seq     uint64
	printed uint64 // bytes of each task
	isDone  bool
}

// Step implements pb.NodeServer.
func (s *stepServer) Step(stream pb.Node_StepServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	start, err := decode(&s.starts, first.Start)
	if err != nil {
		return err
	}
	grant, err := decode(&s.grants, start.Grant)
	if err != nil {
		return err
	}
	own := &grant.Nodes[first.Node]
	n, st := s.swarm.nodes[own.Name], &step{grant: grant, tasks: own.Tasks, events: queue.New[*api.StepEvent]()}
	n.loop.Post(n.loop.Context(), func() {
		n.steps[st] = true
		for _, task := range st.tasks {
			st.send(&api.StepEvent{Started: &api.TaskStarted{Task: task, PID: 1}})
		}
		st.print(StartedLine)
	})
	defer n.loop.Post(n.loop.Context(), func() { delete(n.steps, st) })
	ended := make(chan error, 1)
	go func() { ended <- s.receive(stream, n, st) }() // ends with the stream
	for {
		select {
		case err := <-ended:
			return err
		case <-st.events.Ready():
		}
		for _, e := range st.events.Drain() {
			if err := stream.Send(&pb.StepStreamReply{Event: wire.Encode(nil, e)}); err != nil {
				return err
			}
		}
	}
}

// receive handles srun's messages until it dismisses the node.
func (s *stepServer) receive(stream pb.Node_StepServer, n *node, st *step) error {
	for {
		m, err := stream.Recv()
		if err != nil {
			return err
		}
		in, err := decode(&s.inputs, m.Input)
		if err != nil || in.Ack == api.AckAll {
			return err
		}
		n.loop.Post(stream.Context(), func() { st.handle(in, m.FenceSeq) })
	}
}

func (st *step) handle(in *api.StepInput, fenceSeq uint64) {
	switch {
	case in.ClientGone:
		st.signal(syscall.SIGKILL)
	case in.Signal != 0:
		st.signal(syscall.Signal(in.Signal))
	case in.Fence != nil && !in.Fence.More:
		st.send(&api.StepEvent{Fence: &api.Fence{Ack: fenceSeq}})
		st.print(FencedLine)
	}
}

func (n *node) signalSteps(a *pb.Attempt, signal syscall.Signal) {
	for st := range n.steps {
		if uint32(st.grant.Job) == a.Job && st.grant.Attempt == a.Attempt {
			st.signal(signal)
		}
	}
}

func (st *step) signal(signal syscall.Signal) {
	switch signal {
	case syscall.SIGUSR1:
		fence := &api.Fence{Name: firstFence}
		for _, task := range st.tasks {
			fence.Pairs = append(fence.Pairs, fmt.Sprint("k", task), fmt.Sprintf("%0*d", FenceBytes, task))
		}
		st.send(&api.StepEvent{Fence: fence})
	case syscall.SIGTERM, syscall.SIGKILL:
		st.send(&api.StepEvent{Terminating: true, Quiet: true})
		for _, task := range st.tasks {
			st.send(&api.StepEvent{Exit: &api.TaskExit{Task: task, Signal: uint8(signal)}})
		}
		st.send(&api.StepEvent{Done: true})
		st.isDone = true
	}
}

func (st *step) print(line string) {
	st.printed += uint64(len(line))
	for _, task := range st.tasks {
		st.send(&api.StepEvent{Output: &api.Output{Task: task, Data: []byte(line), End: st.printed}})
	}
}

func (st *step) send(e *api.StepEvent) {
	if !st.isDone {
		st.seq++
		e.Seq = st.seq
		st.events.Put(e)
	}
}
