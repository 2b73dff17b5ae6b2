package partition

// NodeStatus is the one fact that best explains whether a node can run jobs.
type NodeStatus uint8

// Statuses of a node. A node has the first that applies.
const (
	StatusFuture  NodeStatus = iota
	StatusUnknown            // has never registered
	StatusRebooting
	StatusDown
	StatusNotResponding
	StatusInvalid // reports a problem, or runs an outdated configuration
	StatusDrained // by an administrator, after a failed prolog or in order to stop; it may still have jobs
	StatusUnhealthy
	StatusMaintenance // includes the wait for the first run of the HealthCheckProgram

	// A node with one of the remaining statuses is Available.

	StatusPoweringDown
	StatusPoweringUp
	StatusPoweredDown
	StatusInService
)

// Status classifies the node's state, flags and health.
func (n *Node) Status() NodeStatus {
	switch {
	case n.State == NodeFuture:
		return StatusFuture
	case n.State == NodeUnknown:
		return StatusUnknown
	case n.Flags&NodeRebootIssued != 0:
		return StatusRebooting
	case n.State == NodeDown:
		return StatusDown
	case n.Flags&NodeNotResponding != 0, n.IsAbsent():
		return StatusNotResponding
	case n.Flags&(NodeInvalidReg|NodeConfigStale) != 0:
		return StatusInvalid
	case n.IsDrained(), n.IsStopping():
		return StatusDrained
	case n.BlockedByHealth():
		return StatusUnhealthy
	case !n.Available():
		return StatusMaintenance
	case n.Flags&NodePoweringDown != 0:
		return StatusPoweringDown
	case n.Flags&NodePoweringUp != 0:
		return StatusPoweringUp
	case n.IsOff():
		return StatusPoweredDown
	}
	return StatusInService
}

// IsDrained reports whether the node has the flag DRAIN or FAIL. Health conditions set neither; see
// WithHealth.
func (n *Node) IsDrained() bool { return n.Flags&(NodeDrain|NodeFail) != 0 }

// IsDisabled reports whether the node is down or drained, which State=RESUME undoes.
func (n *Node) IsDisabled() bool { return n.State == NodeDown || n.IsDrained() }

// IsResponsive reports whether commands may reach the node. n may be nil.
func (n *Node) IsResponsive() bool { return n != nil && !n.IsOff() && n.Flags&NodeNotResponding == 0 }

// Occupancy says how much of a node jobs hold.
type Occupancy uint8

// Occupancies, under Slurm's names.
const (
	Idle Occupancy = iota
	Mixed
	Allocated
)

// Occupancy classifies a node of which jobs hold the given number of CPUs.
func (s Hardware) Occupancy(usedCPUs uint32) Occupancy {
	switch {
	case usedCPUs == 0:
		return Idle
	case usedCPUs < s.EffectiveCPUs():
		return Mixed
	}
	return Allocated
}
