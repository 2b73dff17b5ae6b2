package dispatch

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"muster/api/pb"
	"muster/ctld/nodes/nodeconn"
	"muster/internal/english"
	"muster/partition"
	"muster/state"
)

// A node is one machine, which its boot ID and its journal ID identify. A hello from another machine means either that the
// node has rebooted, or that its disk was copied. Only the first machine can tell which, by answering a ping. Until it has
// answered, or has been silent for takeoverSilence, the new session is a claim: nothing that it sends counts.

// takeoverSilence is how long a node's machine must be silent before another takes its place. It exceeds a daemon's pause
// between two streams, and is over before a real machine has rebooted.
const takeoverSilence = 3 * time.Second

// cloneRecordInterval is the minimum time between two records of the same clone.
const cloneRecordInterval = 15 * time.Second

// claim is a session that waits for a verdict.
type claim struct {
	session *Session
	ping    *pendingCommand // for the node's present machine
}

// verdict is the decision about a new session.
type verdict uint8

const (
	verdictPending    verdict = iota
	verdictSuperseded         // its daemon has a newer stream
	verdictClone              // the node is another machine
	verdictRegister           // it is the node's session, and must register
	verdictSync               // it is the node's session, and the state matches its hello
)

// judge decides about a new session and, if it is admitted, makes it its node's session. hasRival reports that the node's
// present machine has answered since the session began. The caller must hold d.mu.
func (d *Dispatcher) judge(s *Session, hasRival bool) verdict {
	snap := d.cfg.Core.Snapshot()
	n := snap.NodeByName(s.name)
	current := d.sessions[s.name]
	switch {
	case current.isNewerThan(s.hello):
		return verdictSuperseded
	case current != nil && nodeconn.MachineOf(current.hello) == nodeconn.MachineOf(s.hello):
	case current == nil && (n == nil || n.BootID == "" || s.isMachineOf(n)):
	case hasRival:
		return verdictClone
	case s.findClone(n) != nil && snap.NodeUse(n.ID) != nil:
		return verdictClone // the jobs get the full timeout to outlast a silence
	case current == nil && (n.IsOff() || n.IsStopped() || n.Flags&partition.NodeRebootIssued != 0):
	case d.cfg.Clock.Now().Sub(d.silentSince(s, n)) < takeoverSilence, d.mayOverlapLease(s, snap, n):
		return verdictPending
	}
	return d.install(s, snap)
}

// isMachineOf reports whether the session comes from the machine that n has registered.
func (s *Session) isMachineOf(n *partition.Node) bool {
	return n.BootID == sanitize(s.hello.BootId) && n.Journal == sanitize(s.hello.JournalId)
}

// findClone returns n's record of the session's machine, or nil. n may be nil.
func (s *Session) findClone(n *partition.Node) *partition.Clone {
	return n.FindClone(sanitize(s.hello.BootId), sanitize(s.hello.JournalId))
}

// silentSince returns since when the machine that s wants to replace has failed to answer. A pause between two heartbeats
// does not count. n may be nil. The caller must hold d.mu.
func (d *Dispatcher) silentSince(s *Session, n *partition.Node) time.Time {
	heard := d.lastHeard(s.name)
	if n != nil && !n.IsResponsive() {
		return heard
	}
	asked := s.attached
	if closed := d.status[s.name].closedAt; d.sessions[s.name] == nil && closed.Before(asked) {
		asked = closed
	}
	return slices.MaxFunc([]time.Time{heard, asked}, time.Time.Compare)
}

// mayOverlapLease reports whether s comes from another address than the machine that it wants to replace, and that machine
// may not have frozen its leased attempts yet. n may be nil. The caller must hold d.mu.
func (d *Dispatcher) mayOverlapLease(s *Session, snap *state.Snapshot, n *partition.Node) bool {
	if n == nil || d.status[s.name].source == s.hello.Source {
		return false
	}
	for j := range snap.JobsOnNode(n.ID) {
		if lease := n.EffectiveLease(j.Alloc.LeaseOn(n.ID)); lease != 0 && d.silentFor(s.name) <= partition.LeaseTimeout(lease) {
			return true
		}
	}
	return false
}

// addClaim makes s wait for a verdict, and pings its node's present machine as soon as that is connected. The caller must
// hold d.mu.
func (d *Dispatcher) addClaim(s *Session) {
	ping := newPendingCommand(s.name, &pb.NodeCommand{Command: &pb.NodeCommand_Ping{Ping: &pb.Empty{}}})
	d.queueCommand(ping)
	d.claims = append(d.claims, claim{s, ping})
	d.wake()
}

// removeClaim ends the wait of s, if it waits. The caller must hold d.mu.
func (d *Dispatcher) removeClaim(s *Session) {
	if i := slices.IndexFunc(d.claims, func(c claim) bool { return c.session == s }); i >= 0 {
		delete(d.commands, d.claims[i].ping.message.Id)
		d.claims = slices.Delete(d.claims, i, i+1)
	}
}

// reviewClaims carries out the verdicts that have become possible.
func (d *Dispatcher) reviewClaims() {
	for s, v := d.nextVerdict(); s != nil; s, v = d.nextVerdict() {
		s.carryOut(v)
	}
}

func (d *Dispatcher) nextVerdict() (*Session, verdict) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.claims {
		if v := d.judge(c.session, len(c.ping.done) > 0); v != verdictPending {
			d.removeClaim(c.session)
			return c.session, v
		}
	}
	return nil, verdictPending
}

// refuseClone turns away a second machine. It may be one that was displaced while it was silent. Its attempts were given up
// then, so it is first told to stop them.
func (s *Session) refuseClone() {
	d := s.d
	snap := d.cfg.Core.Snapshot()
	known := s.findClone(snap.NodeByName(s.name))
	clone := partition.Clone{BootID: sanitize(s.hello.BootId), Journal: sanitize(s.hello.JournalId), Address: describeMachine(s.hello), OriginalAddress: "an unknown address"}
	d.mu.Lock()
	if current := d.sessions[s.name]; current != nil {
		clone.OriginalAddress = describeMachine(current.hello)
	} else if known != nil {
		clone.OriginalAddress = known.OriginalAddress
	}
	d.mu.Unlock()

	stopAll := d.newMessage(snap)
	stopAll.Desired = &pb.DesiredState{Full: true}
	s.out.Send(stopAll)
	s.refuse(fmt.Sprintf("node %s runs on another machine (%s), and this one has a copy of its certificate; "+
		"to add it under a name of its own, run `muster join --renew` with a new token", s.name, clone.OriginalAddress))

	// A replayed hello may be from the dead stream of an earlier boot.
	if s.hello.Replayed || known != nil && snap.Now().Sub(known.RefusedAt) < cloneRecordInterval {
		return
	}
	d.cfg.Log.Warn("refused a second machine with the certificate of a node", "node", s.name, "original", clone.OriginalAddress, "refused", clone.Address)
	logFailure := func(_ state.Result, _ uint64, err error) { // the clone's next try repeats it
		if err != nil {
			d.cfg.Log.Warn("failed to record a refused machine", "node", s.name, "err", err)
		}
	}
	if err := s.submit(&state.RecordClone{Node: s.name, Clone: clone}, logFailure); err != nil {
		logFailure(state.Result{}, 0, err)
	}
}

// describeMachine returns a machine's host name, the address from which it has connected, and those that it announces.
func describeMachine(h *pb.Hello) string {
	addresses := []string{h.Source}
	for _, a := range h.Addresses[:min(len(h.Addresses), maxAddresses)] {
		if net.ParseIP(a) != nil && !slices.Contains(addresses, a) && len(addresses) < 3 {
			addresses = append(addresses, a)
		}
	}
	return english.Printable(english.Clip(h.HostName, 64) + " at " + strings.Join(addresses, ", "))
}
