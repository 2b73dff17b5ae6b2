package swarm

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"muster/api"
	"muster/api/pb"
	"muster/api/rpc"
	"muster/conf/settings"
	"muster/health"
	"muster/internal/wire"
	"muster/noded/link"
	"muster/noded/loop"
)

// node is a simulated compute node. It reaches the controllers through the real daemon's link.
type node struct {
	witnesses       uint64    // the serial of the latest list
	asked           time.Time // when it has last asked for a renewal
	renewalInterval time.Duration

	swarm     *Swarm
	name      string
	hardware  *pb.Inventory
	transport rpc.Transport
	started   time.Time
	port      uint32 // for steps
	loop      *loop.Loop
	link      *link.Link
	turn      atomic.Pointer[func()] // from Swarm.AwaitTurn, until it is called

	// The remaining fields are owned by the loop.
	running    map[uint32]*runningAttempt // by job ID
	steps      map[*step]bool
	reports    map[uint64]*pb.Report // unacknowledged reports by number
	lastReport uint64                // number of the most recent report
	health     health.Report
	healthAck  uint64    // Seq of the last health report that the leader acknowledged
	config     uint64    // configuration version in use
	changed    bool      // whether running changed since the last heartbeat
	welcomed   bool      // a leader has answered on the current stream
	renewed    time.Time // when the last answered renewal was requested
}

// runningAttempt is an attempt on a simulated node.
type runningAttempt struct {
	number   uint32
	gpus     uint32
	launched time.Time
	lease    time.Duration // 0 if it has none
}

// connect creates the node's link.
func (n *node) connect() {
	n.link = link.New(link.Config{
		Controllers: n.swarm.controllers, Loop: n.loop, Log: n.swarm.log, Hello: n.hello, Heartbeat: n.heartbeat, Receive: n.handleMessage,
		Dial: n.dial,
	})
}

func (n *node) dial(addr string) (pb.ControllerClient, io.Closer, error) {
	if n.swarm.AwaitTurn != nil {
		n.turn.Store(new(n.swarm.AwaitTurn(n.name)))
	}
	conn, err := n.transport.Dial(addr)
	if err != nil {
		n.endTurn()
		return nil, nil, err
	}
	return pb.NewControllerClient(conn), turnCloser{n, conn}, nil
}

func (n *node) endTurn() {
	if done := n.turn.Swap(nil); done != nil {
		(*done)()
	}
}

// turnCloser closes a node's connection and ends its turn.
type turnCloser struct {
	node *node
	conn io.Closer
}

func (c turnCloser) Close() error {
	c.node.endTurn()
	return c.conn.Close()
}

func (n *node) hello() (*pb.Hello, []*pb.Report) {
	if n.welcomed {
		n.welcomed = false
		n.swarm.connected.Add(-1)
		n.swarm.brokenStreams.Add(1)
	}
	return &pb.Hello{
		Name: n.name, BootId: n.name + n.swarm.boot, JournalId: n.name, BootTimeMs: n.started.UnixMilli(), StartedMs: n.started.UnixMilli(),
		Addresses: []string{"127.0.0.1"}, Port: n.port, HostName: n.name, Os: "Linux", Arch: "x86_64", Build: pb.ThisBuild(),
		ConfigSerial: n.config, Inventory: n.hardware, Running: n.attempts(), Health: wire.Encode(nil, &n.health), RunsPreflight: n.swarm.runsSteps,
	}, slices.Collect(maps.Values(n.reports))
}

func (n *node) attempts() (list []*pb.Attempt) {
	for id, attempt := range n.running {
		list = append(list, &pb.Attempt{Job: id, Attempt: attempt.number})
	}
	return list
}

func (n *node) hasLease() bool {
	for _, a := range n.running {
		if a.lease != 0 {
			return true
		}
	}
	return false
}

func (n *node) heartbeat(seq uint64) *pb.Heartbeat {
	h := &pb.Heartbeat{Seq: seq, ConfigSerial: n.config, FreeMemoryMb: n.hardware.MemoryMb, HasRunning: n.changed}
	if n.changed {
		h.Running = n.attempts()
		n.changed = false
	}
	h.WitnessSerial = n.witnesses
	if n.hasLease() || n.witnesses != 0 && time.Since(n.asked) >= n.renewalInterval {
		h.SentNs = int64(time.Since(n.started))
		h.Ping = !n.hasLease()
		n.asked = time.Now()
	}
	if n.swarm.ReportLoad {
		h.Load = wire.Encode(nil, n.load())
	}
	n.swarm.heartbeats.Add(1)
	return h
}

// renew extends the leases. Like a real node, it reports the attempts that it would have frozen meanwhile.
func (n *node) renew(from time.Time) {
	for id, a := range n.running {
		if expiry := n.renewed.Add(a.lease); a.lease != 0 && n.renewed.After(a.launched) && time.Now().After(expiry) {
			n.report(&pb.Report{Attempt: &pb.Attempt{Job: id, Attempt: a.number}, FrozenSinceMs: expiry.UnixMilli()})
		}
	}
	n.renewed = from
}

// handleMessage applies a message from the leader.
func (n *node) handleMessage(m *pb.ToNode) {
	n.endTurn()
	if m.Config != nil {
		n.configure(m.Config)
	}
	for _, number := range m.ReportAcks {
		delete(n.reports, number)
	}
	if m.HealthAck > n.healthAck {
		n.healthAck = m.HealthAck
		if m.HealthAck == n.health.Seq && len(n.health.Active) > 0 {
			n.swarm.faultsRecorded.Add(1)
		}
	}
	if m.LeaseNs != 0 {
		n.renew(n.started.Add(time.Duration(m.LeaseNs)))
	}
	if m.Witnesses != nil {
		n.witnesses = m.Witnesses.Serial
		n.link.SendHeartbeat()
	}
	if m.Signal != nil {
		n.signalSteps(m.Signal.Attempt, syscall.Signal(m.Signal.Number))
		n.link.Send(&pb.FromNode{SignalResult: &pb.SignalResult{Id: m.Signal.Id}})
	}
	if m.Command.GetId() != 0 {
		n.link.Send(&pb.FromNode{CommandResult: n.execute(m.Command)})
	}
	if m.Desired != nil {
		n.reconcile(m.Desired)
	}
}

func (n *node) configure(w *pb.NodeConfig) {
	var current settings.Node
	if err := wire.Decode(w.Settings, &current); err != nil {
		panic(fmt.Sprintf("the controllers are of another build: %v", err))
	}
	n.config = w.Serial
	n.renewalInterval = time.Duration(current.Timers.FreezeAfter()) * time.Second / settings.RenewalsPerFreeze
	n.link.Configure(&current.Timers, func(lease time.Duration) time.Duration { return lease })
	n.link.SendHeartbeat()
	if !n.welcomed {
		n.welcomed = true
		n.swarm.connected.Add(1)
	}
}

// execute answers a command. The tasks of a simulated node never show progress.
func (n *node) execute(cmd *pb.NodeCommand) *pb.NodeCommandResult {
	r := &pb.NodeCommandResult{Id: cmd.Id}
	switch c := cmd.Command.(type) {
	case *pb.NodeCommand_Ping, *pb.NodeCommand_Preflight, *pb.NodeCommand_FailureCheck:
	case *pb.NodeCommand_LastVouch: // simulated nodes never ask each other
		r.Result = &pb.NodeCommandResult_SinceVouchMs{SinceVouchMs: time.Since(n.started).Milliseconds()}
	case *pb.NodeCommand_UsageHistory:
		r.Result = &pb.NodeCommandResult_UsageHistory{UsageHistory: n.usageHistory(c.UsageHistory.Job)}
	case *pb.NodeCommand_Activity:
		r.Result = &pb.NodeCommandResult_Activity{Activity: wire.Encode(nil, &api.NodeActivity{Activity: api.ActivityRunning})}
	case *pb.NodeCommand_Progress:
		if a := n.running[c.Progress.Attempt.Job]; a != nil {
			age := time.Since(a.launched).Milliseconds()
			r.Result = &pb.NodeCommandResult_Progress{Progress: &pb.ProgressStatus{IdleMs: age, RunningMs: age}}
		}
	case *pb.NodeCommand_Inspect:
		stack := &pb.Stack{Key: 1, Count: 1, Text: []byte(strings.Repeat("    all_reduce (train.py:12)\n", 100))}
		r.Result = &pb.NodeCommandResult_Inspection{Inspection: &pb.Inspection{Stacks: []*pb.Stack{stack}}}
	default:
		r.Error = "a simulated node does not know this command"
	}
	return r
}

// reconcile launches and ends attempts.
func (n *node) reconcile(d *pb.DesiredState) {
	for _, l := range d.Launch {
		a := l.Attempt
		if n.hasAttempt(a) {
			continue
		}
		n.running[a.Job] = &runningAttempt{number: a.Attempt, gpus: countGPUs(l), launched: time.Now(), lease: time.Duration(l.LeaseS) * time.Second}
		n.changed = true
		n.swarm.onLaunch(Launch{Node: n.name, Job: a.Job, Attempt: a.Attempt, Batch: l.Batch})
		if l.LeaseS != 0 {
			n.link.SendHeartbeat()
		}
	}
	for _, want := range d.Attempts {
		if want.Termination != nil {
			n.endAttempt(want.Attempt, false)
		}
	}
}

func (n *node) isRunning(a *pb.Attempt) bool {
	return n.running[a.Job] != nil && n.running[a.Job].number == a.Attempt
}

// hasAttempt reports whether the attempt is running or has an unacknowledged report. It
// detects duplicate launch messages.
func (n *node) hasAttempt(a *pb.Attempt) bool {
	for _, r := range n.reports {
		if r.Attempt.Job == a.Job && r.Attempt.Attempt == a.Attempt {
			return true
		}
	}
	return n.isRunning(a)
}

// endAttempt removes an attempt and reports its resources as released. completed is true if the
// job's script ended, and false if the leader ended it.
func (n *node) endAttempt(a *pb.Attempt, completed bool) {
	if n.isRunning(a) {
		delete(n.running, a.Job)
	}
	n.changed = true
	n.signalSteps(a, syscall.SIGKILL)
	n.report(&pb.Report{Attempt: a, Ended: completed, Released: true})
}

func (n *node) report(r *pb.Report) {
	n.lastReport++
	r.Number = n.lastReport
	r.AtMs = time.Now().UnixMilli()
	n.reports[r.Number] = r
	n.link.Send(&pb.FromNode{Report: r})
}
