package dispatch

import (
	"muster/api/pb"
	"muster/partition"
	"muster/state"
)

// sendNodeChanges tells each node if its reboot was issued since d.snap, or if it was drained or resumed.
func (d *Dispatcher) sendNodeChanges(snap *state.Snapshot) {
	for id := range snap.DiffNodes(d.snap) {
		n, old := snap.Node(id), d.snap.Node(id)
		if n == nil {
			continue
		}
		s := d.sessions[n.Name]
		if s == nil || !s.synced {
			continue
		}
		if n.Reboot.Issued != 0 && (old == nil || old.Reboot.Issued != n.Reboot.Issued) {
			s.pendingUpdate().Reboot = s.rebootMessage(snap, n)
		}
		if old == nil || old.IsDisabled() != n.IsDisabled() {
			s.pendingUpdate().Service = &pb.ServiceState{Drained: n.IsDisabled()}
		}
	}
}

// rebootMessage returns the reboot request for a node whose reboot is issued but has not happened
// yet, and nil for any other node.
func (s *Session) rebootMessage(snap *state.Snapshot, n *partition.Node) *pb.Reboot {
	program := snap.Cluster().Programs.Reboot
	if n.Flags&partition.NodeRebootIssued == 0 || n.BootID != s.hello.BootId || program == "" {
		return nil
	}
	s.d.cfg.Log.Info("asking node to reboot", "node", n.Name)
	return &pb.Reboot{Program: program, RequestedMs: int64(n.Reboot.Issued)}
}
