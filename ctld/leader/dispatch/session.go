package dispatch

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/health"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// Session is one node's connection to the leader, either direct or relayed by a follower. Its
// mutable fields are guarded by the dispatcher's mutex.
type Session struct {
	d         *Dispatcher
	name      string
	out       nodeconn.Outbox
	hello     *pb.Hello
	attached  time.Time
	node      job.NodeID
	syncIndex uint64 // the initial sync waits for a snapshot at this index
	synced    bool   // the node has been sent its full desired state
	replaced  bool   // another session has taken its place, and its stream has not been closed for that

	isAdmitted  bool // its reports count; see judge
	isDisplaced bool // another machine has taken its place
	mayBeDead   bool // its hello was overdue, and no heartbeat has followed

	attempts   map[job.ID]*sentAttempt
	blobs      sentBlobs
	pending    *pb.DesiredState      // changes collected for the current snapshot
	reports    map[uint64]*pb.Report // uncommitted reports, by number
	held       []*pb.Report          // reports waiting behind one for which awaitsStepEnds holds
	needsRetry bool                  // some reports must be proposed again
	// deferredHealth is the node's latest health report if it has yet to be proposed, or nil.
	deferredHealth *health.Report

	reconciled jobVersion // the job last reconciled through its new allocation
}

// jobVersion identifies a job's record in the snapshot at a Raft index.
type jobVersion struct {
	job   job.ID
	index uint64
}

// sentAttempt records what the node was last sent about an attempt.
type sentAttempt struct {
	attempt    *pb.Attempt
	desired    desired
	hasDesired bool
	ended      bool // the node reported that the script has exited
	released   bool // the node reported that cleanup is complete

	notice, fault, recoveryNotice uint32 // numbers of the last messages of each kind
}

// is reports whether t, which may be nil, is the record of a.
func (t *sentAttempt) is(a *pb.Attempt) bool {
	return t != nil && t.attempt.Attempt == a.Attempt && !t.attempt.HasOtherStart(a)
}

// errSuperseded closes a stream that its node has abandoned.
var errSuperseded = errors.New("the node has a newer stream to another controller")

// isNewerThan reports whether the same daemon opened this session's stream after the stream of h.
// s may be nil.
//
// After a network partition, a controller may not notice that a stream is dead. It then introduces
// the node to the next leader, possibly after the node's new controller has done so.
func (s *Session) isNewerThan(h *pb.Hello) bool {
	return s != nil && s.hasSameDaemon(h) && s.hello.StreamSeq > h.StreamSeq
}

func (s *Session) hasSameDaemon(h *pb.Hello) bool {
	return s.hello.BootId == h.BootId && s.hello.StartedMs == h.StartedMs
}

// errStaleHello makes a node reconnect after a delayed hello from a dead connection has taken over its session.
var errStaleHello = errors.New("a delayed hello has replaced the node's session; reconnect to get a new one")

// closeIfWronglyReplaced handles a message on a session that is not its node's current one. A delayed hello, from a
// relay that its follower has given up or from the node's previous daemon, replaces the session of a live stream. The
// node cannot notice that, so it is made to reconnect. It is not if a second daemon of that name is connected, because the
// two would keep replacing each other. The caller must hold the dispatcher's mutex.
func (s *Session) closeIfWronglyReplaced() {
	if current := s.d.sessions[s.name]; s.replaced && (current == nil || current.hasSameDaemon(s.hello)) {
		s.replaced = false
		s.out.Close(errStaleHello)
	}
}

// errSilentReplay closes a stream that a follower has kept open for a node that does not respond.
var errSilentReplay = errors.New("the node is marked as not responding, and must register again")

// Attach creates a session for a node and registers the node if necessary. The session replaces any earlier one of the
// same machine, unless that belongs to a newer stream, in which case out is closed. For other machines, see judge.
func (d *Dispatcher) Attach(hello *pb.Hello, out nodeconn.Outbox) *Session {
	s := &Session{d: d, name: hello.Name, out: out, hello: hello, attached: d.cfg.Clock.Now(),
		attempts: map[job.ID]*sentAttempt{}, reports: map[uint64]*pb.Report{}}
	snap := d.cfg.Core.Snapshot()
	s.mayBeDead = isOverdue(hello, snap)
	switch n := snap.NodeByName(s.name); {
	case hello.AnnouncesAbsence:
		s.grantAbsence()
	case s.mayBeDead && n != nil && n.Flags&partition.NodeNotResponding != 0 && int64(n.Started) == hello.StartedMs:
		out.Close(errSilentReplay)
	default:
		s.carryOut(d.judgeNew(s))
	}
	return s
}

// overdueDivisor gives the part of [timers] unresponsive_timeout that is about the time between two heartbeats.
const overdueDivisor = 4

// isOverdue reports whether a hello was replayed from a stream that is due for a heartbeat, as if its node had died together
// with the last leader.
func isOverdue(h *pb.Hello, snap *state.Snapshot) bool {
	c := snap.Cluster()
	return h.Replayed && c != nil && h.SilentMs > 1000*int64(c.Timers.NotRespondingTimeout)/overdueDivisor
}

// judgeNew returns the first verdict on a session, which becomes a claim if that is pending.
func (d *Dispatcher) judgeNew(s *Session) verdict {
	d.mu.Lock()
	defer d.mu.Unlock()
	v := d.judge(s, false)
	if v == verdictPending {
		d.addClaim(s)
	}
	return v
}

// carryOut acts on the verdict on a session.
func (s *Session) carryOut(v verdict) {
	switch v {
	case verdictSuperseded:
		s.out.Close(errSuperseded)
	case verdictClone:
		s.refuseClone()
	case verdictRegister:
		s.register()
		s.admit()
	case verdictSync:
		s.handleHealth(s.hello.Health)
		s.admit()
		s.d.wake()
	}
}

// admit lets the session's reports through. They must not overtake its registration.
func (s *Session) admit() {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	s.isAdmitted = !s.isDisplaced
	if len(s.held) > 0 {
		s.retryLater()
	}
}

// errDisplaced closes the stream of a machine that was silent while another one claimed its node.
var errDisplaced = errors.New("another machine has registered as this node")

// install makes s its node's session. If the node is already registered, it schedules the initial sync. The caller must
// hold d.mu.
func (d *Dispatcher) install(s *Session, snap *state.Snapshot) verdict {
	switch old := d.sessions[s.name]; {
	case old == nil:
	case nodeconn.MachineOf(old.hello) == nodeconn.MachineOf(s.hello):
		old.replaced = true
	default:
		old.isDisplaced = true
		old.isAdmitted = false
		old.out.Close(errDisplaced)
	}
	d.sessions[s.name] = s
	status := d.status[s.name]
	status.source = s.hello.Source
	d.status[s.name] = status
	d.markAlive(s.name, nil)
	d.configSerials[s.name] = s.hello.ConfigSerial
	if !s.isRegistered(snap) {
		return verdictRegister
	}
	s.scheduleSync(1)
	return verdictSync
}

// isRegistered reports whether the state already matches the node's hello, which means that the
// node has merely reconnected.
func (s *Session) isRegistered(snap *state.Snapshot) bool {
	n := snap.NodeByName(s.name)
	if n == nil || n.State != partition.NodeUp || n.Absence != nil || s.isAhead(snap) || n.Stop == nil && s.hello.StopAtMs != 0 {
		return false
	}
	h := s.hello
	sameDaemon := n.BootID == h.BootId && n.Journal == h.JournalId && int64(n.Started) == h.StartedMs
	isFlagged := n.Flags&(partition.NodeNotResponding|partition.NodeInvalidReg|partition.NodePoweringUp) != 0
	sameShepherd := uint32(n.NewestVersion) == h.Build.GetNewest() // an idle node replaces one of another release
	return sameDaemon && sameShepherd && !isFlagged && s.problem(snap) == "" && s.hasCurrentHardware(snap, n)
}

// hasCurrentHardware reports whether registering would leave the node's hardware, fabric and GRES unchanged. It may
// not after a disk, a driver or a GPU monitor has appeared late.
func (s *Session) hasCurrentHardware(snap *state.Snapshot, n *partition.Node) bool {
	r := newRegistration(s.hello, "")
	if r.Found != n.Reported || r.IMEXChannels != n.IMEXChannels || r.Domain != "" && r.Domain != n.Domain {
		return false
	}
	next, err := s.define(snap, n)
	if err != nil || n.Report == nil {
		return false
	}
	next.Report.Address = n.Report.Address // they vary with the controller that the node has reached
	return bytes.Equal(wire.Encode(nil, next.Report), wire.Encode(nil, n.Report))
}

// register proposes the node's registration and schedules the initial sync for when it is
// committed. On failure it closes the stream.
func (s *Session) register() {
	d := s.d
	snap := d.cfg.Core.Snapshot()
	if snap.Configuration().Serial != 0 && snap.NodeByName(s.name) == nil {
		reason := unknownNodeText(s.name)
		d.cfg.Log.Warn("refused to register node", "node", s.name, "reason", reason)
		s.refuse(reason)
		return
	}
	command := s.registration(snap)
	command.Health = s.registrationHealth()
	command.SkipsJobIDs = command.ProvesRollback && !d.hasSkippedIDs.Swap(true)
	fail := func(err error) {
		if command.SkipsJobIDs {
			d.hasSkippedIDs.Store(false)
		}
		s.out.Close(err)
	}
	err := s.submit(command, func(r state.Result, index uint64, err error) {
		s.healthDone(command.Health, r, err)
		if err == nil && r.Code != state.OK {
			err = fmt.Errorf("node %s cannot register: %s", s.name, r.Text)
		}
		if err != nil {
			d.cfg.Log.Warn("failed to register node", "node", s.name, "err", err)
			fail(err)
			return
		}
		if command.IsAhead {
			s.rewind(command.ProvesRollback)
			return
		}
		d.mu.Lock()
		s.scheduleSync(max(index, 1))
		d.mu.Unlock()
		d.wake()
	})
	if err != nil {
		s.healthDone(command.Health, state.Result{}, err)
		fail(fmt.Errorf("node %s cannot register: %w", s.name, err))
	}
}

// registration returns the command that registers the node, without its health report.
func (s *Session) registration(snap *state.Snapshot) *state.NodeRegister {
	command := newRegistration(s.hello, s.problem(snap))
	command.Running = s.runningAttempts(snap)
	command.IsAhead = s.isAhead(snap)
	command.ProvesRollback = s.provesRollback(snap)
	if n := snap.NodeByName(s.name); n != nil {
		command.Claim, _ = s.nodeClaim(snap, n, &command.GRES.GRES) // the error is the node's problem
	}
	return command
}

// scheduleSync arranges for the initial sync once the Run loop has reached index. The caller must
// hold the dispatcher's mutex.
func (s *Session) scheduleSync(index uint64) {
	s.syncIndex = index
	s.d.awaitingSync = append(s.d.awaitingSync, s)
}

// Close removes the session, unless a newer one has replaced it.
func (s *Session) Close() {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	s.d.removeClaim(s)
	if s.d.sessions[s.name] == s {
		delete(s.d.sessions, s.name)
		if status, ok := s.d.status[s.name]; ok {
			status.closedAt = s.d.cfg.Clock.Now()
			s.d.status[s.name] = status
		}
	}
}

// Receive handles any message from the node other than its initial hello.
func (s *Session) Receive(m *pb.FromNode) {
	d := s.d
	if len(m.Health) > 0 && s.hasAdmission() { // otherwise the node sends it again
		s.handleHealth(m.Health)
	}
	if r := m.Report; r != nil {
		s.handleReport(r)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.sessions[s.name] != s {
		s.closeIfWronglyReplaced()
		return
	}
	d.markAlive(s.name, m.Heartbeat)
	if m.SignalResult != nil {
		d.handleSignalResult(s.name, m.SignalResult)
	}
	if m.CommandResult != nil {
		d.handleCommandResult(s.name, m.CommandResult)
	}
	if h := m.Heartbeat; h != nil {
		s.mayBeDead = false
		d.configSerials[s.name] = h.ConfigSerial
		d.recordUsage(s.name, h.Usage)
		if h.SentNs != 0 {
			d.queueRenewal(s, h.SentNs)
		}
		if h.HasRunning && s.synced {
			s.killStrays(h.Running)
		}
		if s.synced && isTimedOut(d.snap.Node(s.node)) {
			s.out.Close(errTimedOut)
		}
		if s.synced && s.hasReturned() {
			s.out.Close(errReturned)
		}
	}
}

func (s *Session) hasAdmission() bool {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	return s.isAdmitted
}

// errTimedOut closes the stream of a node that was set down while the stream stayed open. Only a new
// registration returns the node to service.
var errTimedOut = errors.New("the node was set down for missed heartbeats and must register again")

// isTimedOut reports whether n is down for missed heartbeats. n may be nil.
func isTimedOut(n *partition.Node) bool {
	return n != nil && !n.IsOff() && n.State == partition.NodeDown && n.Flags&partition.NodeLost != 0 && n.PendingRestore == 0
}

// markAlive records that the node sent a message. h is its heartbeat, or nil.
func (d *Dispatcher) markAlive(node string, h *pb.Heartbeat) {
	status := d.status[node]
	status.lastHeard = d.cfg.Clock.Now()
	if h != nil {
		status.witnessSerial = h.WitnessSerial
		status.live.Load = h.LoadHundredths
		status.live.FreeMemory = h.FreeMemoryMb
		status.live.Usage = decodeLoad(h.Load)
		status.live.UsageAt = d.cfg.Core.Now()
	}
	d.status[node] = status
}

// recordUsage stores a node's usage samples, ignoring attempts that do not run on that node.
func (d *Dispatcher) recordUsage(node string, list []*pb.AttemptUsage) {
	snap := d.cfg.Core.Snapshot()
	n := snap.NodeByName(node)
	for _, u := range list {
		if u.Attempt == nil || u.Usage == nil || n == nil {
			continue
		}
		j := snap.Job(job.ID(u.Attempt.Job))
		isCurrent := isAttemptOf(u.Attempt, j) && j.State.IsActive()
		if !isCurrent || heldShareOn(j, n.ID) < 0 {
			continue
		}
		byNode := d.usage[j.ID]
		if byNode == nil {
			byNode = map[string]job.Usage{}
			d.usage[j.ID] = byNode
		}
		byNode[node] = toUsage(u.Usage)
	}
}

// syncFull sends the node its configuration and its full desired state.
func (s *Session) syncFull(snap *state.Snapshot) {
	n := snap.NodeByName(s.name)
	if n == nil {
		s.refuse(unknownNodeText(s.name))
		return
	}
	s.node = n.ID
	s.synced = true
	clear(s.attempts)
	running := map[state.AttemptID]bool{}
	for _, a := range s.runningAttempts(snap) {
		running[a] = true
	}
	full := &pb.DesiredState{Full: true, Reboot: s.rebootMessage(snap, n), Service: &pb.ServiceState{Drained: n.IsDisabled()}}
	for j := range snap.JobsOnNode(n.ID) {
		i := heldShareOn(j, n.ID)
		if i < 0 || j.IsBooting() && shouldRun(j) {
			continue
		}
		key := state.AttemptID{Job: j.ID, Attempt: j.Attempt.Number}
		t := newSentAttempt(j)
		s.attempts[j.ID] = t
		full.Notices = append(full.Notices, recentFaultNotices(j, s.d.cfg.Core.Now())...)
		if shouldRunOn(j, i) && !running[key] {
			s.addLaunch(full, snap, n, j, i)
		}
		full.Attempts = append(full.Attempts, s.nextDesired(snap, j, i, t))
	}
	full.RestoreId = n.PendingRestore
	s.sendWitnesses(snap, newWitnesses(snap))
	m := s.d.newMessage(snap)
	m.Config = s.nodeConfig(snap)
	m.Desired = full
	nodeconn.SendDesired(s.out, m)
}

// nodeConfig builds the node's configuration message. It returns nil if the node has been removed.
func (s *Session) nodeConfig(snap *state.Snapshot) *pb.NodeConfig {
	c := snap.Cluster()
	n := snap.Node(s.node)
	if c == nil || n == nil {
		return nil
	}
	return &pb.NodeConfig{
		Serial:              snap.Configuration().Serial,
		Settings:            wire.EncodeInstruction(nil, c.ForNode(n, n.Spec().GRES.Devices, snap.TopologyOfNode(n))),
		ControllerAddresses: s.d.cfg.Controllers,
		ClusterVersion:      uint32(snap.Version()),
	}
}

// killStrays terminates the attempts that the node reports as running but that should not be
// there.
func (s *Session) killStrays(running []*pb.Attempt) {
	for _, a := range running {
		id := job.ID(a.Job)
		if s.attempts[id].is(a) {
			continue
		}
		j := s.d.snap.Job(id)
		if isAttemptOf(a, j) && heldShareOn(j, s.node) >= 0 {
			continue // not sent yet; the Run loop will get to it
		}
		m := s.d.newMessage(s.d.snap)
		m.Desired = &pb.DesiredState{Attempts: []*pb.DesiredAttempt{newKill(a, s.d.cfg.Core.Now())}}
		s.out.Send(m)
	}
}
