package main

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
)

// node is one that is played.
type node struct {
	swarm   *swarm
	name    string
	id      *identity.Identity
	started int64

	running map[uint32]uint32     // attempts, by job
	reports map[uint64]*pb.Report // not yet acknowledged
	number  uint64                // of the last report
	ends    chan *pb.Attempt      // jobs whose time is over
	config  uint64                // that the node goes by
	changed bool                  // running is not what the last heartbeat said
	life    context.Context
}

// run holds a stream until ctx ends, to one controller after the other.
func (n *node) run(ctx context.Context, first int) {
	n.life = ctx
	n.running = map[uint32]uint32{}
	n.reports = map[uint64]*pb.Report{}
	n.ends = make(chan *pb.Attempt)
	for next := first; ctx.Err() == nil; next++ {
		if err := n.stream(ctx, n.swarm.controllers[next%len(n.swarm.controllers)]); err != nil && ctx.Err() == nil {
			n.swarm.broken.Add(1)
			n.swarm.why.Store(fmt.Sprintf("%s: %v", n.name, err))
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second + rand.N(time.Second)):
		}
	}
}

func (n *node) hello() *pb.Hello {
	h := &pb.Hello{Name: n.name, BootId: n.name, JournalId: n.name, BootTimeMs: n.started, StartedMs: n.started,
		Addresses: []string{"127.0.0.1"}, HostName: n.name, Os: "Linux", Arch: "x86_64", Version: "swarm", ConfigSerial: n.config,
		Port:      1, // steps are granted, but nothing serves them
		Inventory: &pb.Inventory{Boards: 1, Sockets: 1, CoresPerSocket: uint32(n.swarm.cpus), ThreadsPerCore: 1, Cpus: uint32(n.swarm.cpus), MemoryMb: memoryMB}}
	h.Running = n.attempts()
	return h
}

func (n *node) attempts() (list []*pb.Attempt) {
	for id, attempt := range n.running {
		list = append(list, &pb.Attempt{Job: id, Attempt: attempt})
	}
	return list
}

// connect shakes hands with a controller. Not all nodes do at a time: they would have
// processors of their own, but this process has not.
func (n *node) connect(ctx context.Context, controller string) (io.Closer, pb.Controller_SyncClient, error) {
	select {
	case n.swarm.shaking <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	defer func() { <-n.swarm.shaking }()
	conn, err := rpc.Dial(n.id, controller)
	if err != nil {
		return nil, nil, err
	}
	s, err := pb.NewControllerClient(conn).Sync(ctx)
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return conn, s, nil
}

// answerTime is how long a controller may take for its first word, as for a real node.
const answerTime = 5 * time.Second

// stream speaks to one controller until the stream breaks.
func (n *node) stream(ctx context.Context, controller string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, s, err := n.connect(ctx, controller)
	if err != nil {
		return err
	}
	defer conn.Close()
	first := time.AfterFunc(answerTime, cancel)
	defer first.Stop()
	if err := s.Send(&pb.FromNode{Hello: n.hello()}); err != nil {
		return err
	}
	for _, r := range n.reports {
		if err := s.Send(&pb.FromNode{Report: r}); err != nil {
			return err
		}
	}
	welcome := false
	defer func() {
		if welcome {
			n.swarm.connected.Add(-1)
		}
	}()
	heard := make(chan *pb.ToNode)
	broken := make(chan error, 1)
	go func() { // ends with the stream
		for {
			m, err := s.Recv()
			if err != nil {
				broken <- err
				return
			}
			select {
			case heard <- m:
			case <-ctx.Done():
				broken <- ctx.Err()
				return
			}
		}
	}()
	beat := time.NewTicker(time.Hour) // until the controller says how often
	defer beat.Stop()
	for {
		select {
		case err := <-broken:
			return err
		case m := <-heard:
			if w := m.Config; w != nil {
				if !welcome {
					welcome = true
					first.Stop()
					n.swarm.connected.Add(1)
				}
				n.config = w.Serial
				beat.Reset(time.Duration(w.HeartbeatMs) * time.Millisecond)
			}
			err = n.obey(m, s.Send)
		case <-beat.C:
			h := &pb.Heartbeat{ConfigSerial: n.config, FreeMemoryMb: memoryMB, HasRunning: n.changed}
			if n.changed {
				h.Running = n.attempts()
				n.changed = false
			}
			n.swarm.beats.Add(1)
			err = s.Send(&pb.FromNode{Heartbeat: h})
		case a := <-n.ends:
			if attempt, ok := n.running[a.Job]; ok && attempt == a.Attempt {
				n.swarm.ended.Add(1)
				err = n.end(a, true, s.Send)
			}
		}
		if err != nil {
			return err
		}
	}
}

// obey does what the leader wants to run or to end.
func (n *node) obey(m *pb.ToNode, send func(*pb.FromNode) error) error {
	for _, number := range m.ReportAcks {
		delete(n.reports, number)
	}
	if m.Signal != nil {
		if err := send(&pb.FromNode{SignalResult: &pb.SignalResult{Id: m.Signal.Id}}); err != nil {
			return err
		}
	}
	if m.Desired == nil {
		return nil
	}
	for _, l := range m.Desired.Launch {
		a := l.Attempt
		if n.knows(a) {
			continue
		}
		n.running[a.Job] = a.Attempt
		n.changed = true
		if !l.Batch {
			continue // it holds its share until it is told to end
		}
		time.AfterFunc(n.swarm.runs, func() {
			select {
			case n.ends <- a:
			case <-n.life.Done():
			}
		})
	}
	for _, e := range m.Desired.Terminate {
		if err := n.end(e.Attempt, false, send); err != nil {
			return err
		}
	}
	return nil
}

// knows tells whether an attempt runs or has ended here: a launch may come twice.
func (n *node) knows(a *pb.Attempt) bool {
	if attempt, ok := n.running[a.Job]; ok && attempt == a.Attempt {
		return true
	}
	for _, r := range n.reports {
		if r.Attempt.Job == a.Job && r.Attempt.Attempt == a.Attempt {
			return true
		}
	}
	return false
}

// end reports that nothing is left of an attempt.
func (n *node) end(a *pb.Attempt, byItself bool, send func(*pb.FromNode) error) error {
	delete(n.running, a.Job)
	n.number++
	n.changed = true
	r := &pb.Report{Number: n.number, Attempt: a, Ended: byItself, Released: true, AtMs: time.Now().UnixMilli()}
	n.reports[r.Number] = r
	return send(&pb.FromNode{Report: r})
}
