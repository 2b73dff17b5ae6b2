package dispatch

import (
	"muster/api/pb"
	"muster/partition"
	"muster/state"
)

// reboots tells nodes that are new to it in this root to boot anew.
func (d *Dispatcher) reboots(snap *state.Snapshot) {
	for id := range snap.DiffNodes(d.snap) {
		n := snap.Node(id)
		if n == nil || n.Reboot.Issued == 0 {
			continue
		}
		if old := d.snap.Node(id); old != nil && old.Reboot.Issued == n.Reboot.Issued {
			continue
		}
		if s := d.sessions[n.Name]; s != nil && s.synced {
			s.change().Reboot = s.reboot(snap, n)
		}
	}
}

// reboot is what a node is told that is to boot anew and has not done so; nil for all others.
func (s *Session) reboot(snap *state.Snapshot, n *partition.Node) *pb.Reboot {
	program := snap.Cluster().Programs.Reboot
	if n.Admin&partition.NodeRebootIssued == 0 || n.BootID != s.hello.BootId || program == "" {
		return nil
	}
	s.d.cfg.Log.Info("node is told to boot anew", "node", n.Name)
	return &pb.Reboot{Program: program, AskedMs: int64(n.Reboot.Issued)}
}
