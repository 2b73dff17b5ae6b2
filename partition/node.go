package partition

import "cmp"

// unavailable are the flags that keep new work off a node.
const unavailable = NodeDrain | NodeFail | NodeNotResponding | NodeMaint | NodeRebootIssued | NodeInvalidReg | NodeConfigStale

// Available tells whether a node may get new work.
func (n *Node) Available() bool { return n.State == NodeUp && n.Admin&unavailable == 0 }

// Size is the node's size for placement: what the cluster file declares, and
// where it is silent what the node reported.
func (n *Node) Size() Shape {
	s, f := n.Declared, n.Found
	if s.CPUs == 0 && s.Sockets == 0 && s.CoresPerSocket == 0 {
		s.Boards = f.Boards
		s.Sockets = f.Sockets
		s.CoresPerSocket = f.CoresPerSocket
		s.ThreadsPerCore = f.ThreadsPerCore
		s.CPUs = f.CPUs
	}
	s.MemoryMB = cmp.Or(s.MemoryMB, f.MemoryMB)
	s.TmpDiskMB = cmp.Or(s.TmpDiskMB, f.TmpDiskMB)
	s.Boards = max(s.Boards, 1)
	s.ThreadsPerCore = max(s.ThreadsPerCore, 1)
	s.Sockets = max(s.Sockets, 1)
	if s.CPUs == 0 {
		s.CPUs = uint32(s.Cores()) * uint32(s.ThreadsPerCore)
	}
	if s.CoresPerSocket == 0 { // only CPUs were declared: each is a core
		s.CoresPerSocket = uint16(max(1, s.CPUs/uint32(s.Sockets)/uint32(s.ThreadsPerCore)))
	}
	if s.CPUs <= uint32(s.Cores()) {
		s.ThreadsPerCore = 1 // a CPU of this node is a core
	}
	return s
}
