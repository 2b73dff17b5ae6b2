package dispatch

import (
	"muster/api/pb"
	"muster/partition"
	"muster/state"
)

// sendReboots queues a reboot for each node whose reboot was issued since d.snap.
func (d *Dispatcher) sendReboots(snap *state.Snapshot) {
	for id := range snap.DiffNodes(d.snap) {
		n := snap.Node(id)
		if n == nil || n.Reboot.Issued == 0 {
			continue
		}
		if old := d.snap.Node(id); old != nil && old.Reboot.Issued == n.Reboot.Issued {
			continue
		}
		if s := d.sessions[n.Name]; s != nil && s.synced {
			s.pendingUpdate().Reboot = s.rebootMessage(snap, n)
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
