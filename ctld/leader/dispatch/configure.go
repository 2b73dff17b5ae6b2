package dispatch

import (
	"errors"
	"fmt"

	"muster/partition"
	"muster/state"
)

// errRevalidate closes a node's stream so that the node registers again.
var errRevalidate = errors.New("the new configuration changes whether the node's hardware is valid; register again")

// reconfigure sends the configuration to all nodes if it changed in snap. On each stream it
// precedes any launch scheduled under it.
func (d *Dispatcher) reconfigure(snap *state.Snapshot) {
	if snap.Configuration().Serial == d.snap.Configuration().Serial {
		return
	}
	for _, s := range d.sessions {
		if !s.synced {
			continue
		}
		n := snap.NodeByName(s.name)
		if n == nil || n.ID != s.node {
			s.evict(snap)
			continue
		}
		isInvalid := s.problem(snap) != ""
		wasInvalid := n.Flags&partition.NodeInvalidReg != 0
		if isInvalid != wasInvalid && !n.IsOff() {
			s.out.Close(errRevalidate)
			continue
		}
		m := d.newMessage(snap)
		m.Config = s.nodeConfig(snap)
		s.out.Send(m)
	}
}

// evict terminates every attempt on a node that was removed from the configuration, and closes its
// session. If a node of that name is added again, it registers from scratch.
func (s *Session) evict(snap *state.Snapshot) {
	for id, t := range s.attempts {
		s.forget(id, t)
	}
	s.flush(snap)
	s.synced = false
	delete(s.d.sessions, s.name)
	delete(s.d.configSerials, s.name)
	delete(s.d.health, s.name)
	s.out.Close(fmt.Errorf("node %s was removed from the cluster configuration", s.name))
}

// ConfigSerial returns the serial number of the configuration that a node last reported using, or
// false if the node has not connected during this term.
func (d *Dispatcher) ConfigSerial(node string) (serial uint64, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	serial, ok = d.configSerials[node]
	return serial, ok
}
