package swarm

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"muster/api"
	"muster/api/identity"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/conf/settings"
	"muster/health"
	"muster/internal/wire"
)

// node is a simulated compute node.
type node struct {
	swarm    *Swarm
	name     string
	hardware *pb.Inventory
	id       *identity.Identity
	started  int64 // Unix milliseconds

	running    map[uint32]runningAttempt // by job ID
	reports    map[uint64]*pb.Report     // unacknowledged reports by number
	lastReport uint64                    // number of the most recent report
	finished   chan *pb.Attempt          // receives the attempts passed to Swarm.Finish
	faults     chan health.Finding       // receives the findings passed to Swarm.Fail
	health     health.Report
	healthAck  uint64 // Seq of the last health report that the leader acknowledged
	config     uint64 // configuration version in use
	changed    bool   // whether running changed since the last heartbeat
}

// run keeps a stream to a controller open until ctx is canceled. It starts with the controller at
// index first and moves to the next one after each failure.
func (n *node) run(ctx context.Context, first int) {
	n.running = map[uint32]runningAttempt{}
	n.reports = map[uint64]*pb.Report{}
	for next := first; ctx.Err() == nil; next++ {
		if err := n.stream(ctx, n.swarm.controllers[next%len(n.swarm.controllers)]); err != nil && ctx.Err() == nil {
			n.swarm.brokenStreams.Add(1)
			n.swarm.lastError.Store(fmt.Sprintf("%s: %v", n.name, err))
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Second + rand.N(time.Second)):
		}
	}
}

func (n *node) hello() *pb.Hello {
	h := &pb.Hello{Name: n.name, BootId: n.name, JournalId: n.name, BootTimeMs: n.started, StartedMs: n.started,
		Addresses: []string{"127.0.0.1"}, HostName: n.name, Os: "Linux", Arch: "x86_64", Build: pb.ThisBuild(), ConfigSerial: n.config,
		Port:      1, // steps are granted, but nothing listens on this port
		Inventory: n.hardware}
	h.Running = n.attempts()
	h.Health = wire.Encode(nil, &n.health)
	return h
}

func (n *node) attempts() (list []*pb.Attempt) {
	for id, attempt := range n.running {
		list = append(list, &pb.Attempt{Job: id, Attempt: attempt.number})
	}
	return list
}

// connect opens a stream to a controller. Concurrent handshakes are limited because, unlike real
// nodes, the simulated ones share the CPUs of one process.
func (n *node) connect(ctx context.Context, controller string) (io.Closer, pb.Controller_SyncClient, error) {
	select {
	case n.swarm.handshakes <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	defer func() { <-n.swarm.handshakes }()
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

// welcomeTimeout is how long to wait for the controller's welcome. A real node waits equally long.
const welcomeTimeout = 5 * time.Second

// stream connects to a controller and exchanges messages until the stream fails.
func (n *node) stream(ctx context.Context, controller string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, s, err := n.connect(ctx, controller)
	if err != nil {
		return err
	}
	defer conn.Close()
	welcomeTimer := time.AfterFunc(welcomeTimeout, cancel)
	defer welcomeTimer.Stop()
	if err := s.Send(&pb.FromNode{Hello: n.hello()}); err != nil {
		return err
	}
	for _, r := range n.reports {
		if err := s.Send(&pb.FromNode{Report: r}); err != nil {
			return err
		}
	}
	welcomed := false
	defer func() {
		if welcomed {
			n.swarm.connected.Add(-1)
		}
	}()
	received := make(chan *pb.ToNode)
	recvErr := make(chan error, 1)
	go func() { // exits when the stream ends
		for {
			m, err := s.Recv()
			if err != nil {
				recvErr <- err
				return
			}
			select {
			case received <- m:
			case <-ctx.Done():
				recvErr <- ctx.Err()
				return
			}
		}
	}()
	heartbeat := time.NewTicker(time.Hour) // the welcome sets the real interval
	defer heartbeat.Stop()
	for {
		select {
		case err := <-recvErr:
			return err
		case m := <-received:
			if w := m.Config; w != nil {
				if !welcomed {
					welcomed = true
					welcomeTimer.Stop()
					n.swarm.connected.Add(1)
				}
				n.config = w.Serial
				var current settings.Node
				if err := wire.Decode(w.Settings, &current); err != nil {
					return err
				}
				heartbeat.Reset(time.Duration(current.Timers.HeartbeatInterval) * time.Millisecond)
			}
			err = n.handleMessage(m, s.Send)
		case <-heartbeat.C:
			h := &pb.Heartbeat{ConfigSerial: n.config, FreeMemoryMb: n.hardware.MemoryMb, HasRunning: n.changed}
			if n.changed {
				h.Running = n.attempts()
				n.changed = false
			}
			if n.swarm.ReportLoad {
				h.Load = wire.Encode(nil, n.load())
			}
			n.swarm.heartbeats.Add(1)
			err = s.Send(&pb.FromNode{Heartbeat: h})
		case f := <-n.faults:
			n.health.Seq++
			n.health.Active = append(n.health.Active, f)
			err = s.Send(&pb.FromNode{Health: wire.Encode(nil, &n.health)})
		case a := <-n.finished:
			if attempt, ok := n.running[a.Job]; ok && attempt.number == a.Attempt {
				n.swarm.ended.Add(1)
				err = n.endAttempt(a, true, s.Send)
			}
		}
		if err != nil {
			return err
		}
	}
}

// handleMessage applies a message from the leader: it drops acknowledged reports, confirms
// signals, and launches and ends attempts.
func (n *node) handleMessage(m *pb.ToNode, send func(*pb.FromNode) error) error {
	for _, number := range m.ReportAcks {
		delete(n.reports, number)
	}
	if m.HealthAck > n.healthAck {
		n.healthAck = m.HealthAck
		if m.HealthAck == n.health.Seq && len(n.health.Active) > 0 {
			n.swarm.faultsRecorded.Add(1)
		}
	}
	if m.Signal != nil {
		if err := send(&pb.FromNode{SignalResult: &pb.SignalResult{Id: m.Signal.Id}}); err != nil {
			return err
		}
	}
	if a := m.Command.GetUsageHistory(); a != nil {
		result := &pb.NodeCommandResult{Id: m.Command.Id, Result: &pb.NodeCommandResult_UsageHistory{UsageHistory: n.usageHistory(a.Job)}}
		if err := send(&pb.FromNode{CommandResult: result}); err != nil {
			return err
		}
	}
	if m.Command.GetActivity() != nil {
		activity := &pb.NodeCommandResult_Activity{Activity: wire.Encode(nil, &api.NodeActivity{Activity: api.ActivityRunning})}
		if err := send(&pb.FromNode{CommandResult: &pb.NodeCommandResult{Id: m.Command.Id, Result: activity}}); err != nil {
			return err
		}
	}
	if m.Desired == nil {
		return nil
	}
	for _, l := range m.Desired.Launch {
		a := l.Attempt
		if n.hasAttempt(a) {
			continue
		}
		n.running[a.Job] = runningAttempt{number: a.Attempt, gpus: countGPUs(l)}
		n.changed = true
		n.swarm.onLaunch(Launch{Node: n.name, Job: a.Job, Attempt: a.Attempt, Batch: l.Batch})
	}
	for _, e := range m.Desired.Attempts {
		if e.Termination == nil {
			continue
		}
		if err := n.endAttempt(e.Attempt, false, send); err != nil {
			return err
		}
	}
	return nil
}

// hasAttempt reports whether the attempt is running or has an unacknowledged end report. It
// detects duplicate launch messages.
func (n *node) hasAttempt(a *pb.Attempt) bool {
	if attempt, ok := n.running[a.Job]; ok && attempt.number == a.Attempt {
		return true
	}
	for _, r := range n.reports {
		if r.Attempt.Job == a.Job && r.Attempt.Attempt == a.Attempt {
			return true
		}
	}
	return false
}

// endAttempt removes an attempt and reports its resources as released. completed is true if the
// job's script ended, and false if the leader ended it.
func (n *node) endAttempt(a *pb.Attempt, completed bool, send func(*pb.FromNode) error) error {
	delete(n.running, a.Job)
	n.lastReport++
	n.changed = true
	r := &pb.Report{Number: n.lastReport, Attempt: a, Ended: completed, Released: true, AtMs: time.Now().UnixMilli()}
	n.reports[r.Number] = r
	return send(&pb.FromNode{Report: r})
}
