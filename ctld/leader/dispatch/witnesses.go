package dispatch

import (
	"slices"

	"muster/api/pb"
	"muster/ctld/service"
	"muster/state"
)

// updateWitnesses sends the witnesses to all nodes if they, or their addresses, have changed in snap. On each stream that
// precedes the launches of snap.
func (d *Dispatcher) updateWitnesses(snap *state.Snapshot) {
	hasMoved := func(name string) bool {
		old, n := d.snap.NodeByName(name), snap.NodeByName(name)
		return old != n && !slices.Equal(service.NodeAddresses(old), service.NodeAddresses(n))
	}
	w := snap.Witnesses()
	if w.Serial == d.snap.Witnesses().Serial && !slices.ContainsFunc(w.Current, hasMoved) && !slices.ContainsFunc(w.Next, hasMoved) {
		return
	}
	witnesses := newWitnesses(snap)
	for _, s := range d.sessions {
		if s.synced {
			s.sendWitnesses(snap, witnesses)
		}
	}
}

func newWitnesses(snap *state.Snapshot) *pb.Witnesses {
	locate := func(names []string) (list []*pb.WitnessAddress) {
		for _, name := range names { // a deleted node has no address, and still counts
			list = append(list, &pb.WitnessAddress{Name: name, Addresses: service.NodeAddresses(snap.NodeByName(name))})
		}
		return list
	}
	w := snap.Witnesses()
	return &pb.Witnesses{Serial: w.Serial, Current: locate(w.Current), Next: locate(w.Next)}
}

func (s *Session) sendWitnesses(snap *state.Snapshot, w *pb.Witnesses) {
	if w.Serial != 0 {
		m := s.d.newMessage(snap)
		m.Witnesses = w
		s.out.Send(m)
	}
}

// WitnessSerial returns the serial of the witnesses that a node has confirmed in this term, or 0.
func (d *Dispatcher) WitnessSerial(node string) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.status[node].witnessSerial
}
