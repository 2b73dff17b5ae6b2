package health

// Config is the [health] table of cluster.toml. The zero value applies the default actions without
// a circuit breaker.
type Config struct {
	Node  NodeConfig `wire:"1"`
	Rules []Rule     `wire:"2"` // the first match decides
	// DryRun withholds every action other than ActionRecord.
	DryRun  bool          `wire:"3"`
	Breaker BreakerConfig `wire:"4"`
	// EscalateUsers is the number of users whose jobs must encounter application errors on one device
	// before the node is tested. 0 means never.
	EscalateUsers uint32 `wire:"5"`
	// GraceSeconds is how long a fault that is not certain must last before jobs leave or a repair begins.
	GraceSeconds uint32       `wire:"6"`
	Repair       RepairConfig `wire:"43"`
	// MoveScore is the fault score, in thousandths, at which a node gets a CheckRisk condition. 0 means never.
	MoveScore uint32 `wire:"295"`

	Requirements []Requirement `wire:"240"` // all that apply to a node must hold

	Tests []Test `wire:"51"`
	// MaxConcurrentTests bounds the test jobs that the leader starts on its own.
	MaxConcurrentTests uint32 `wire:"52"`
	ProbationSeconds   uint32 `wire:"53"` // how long a repaired node stays on probation
}

// NodeConfig is the part of the configuration that the leader sends to nodes.
type NodeConfig struct {
	// Mounts lists mount points to check in addition to the network file systems.
	Mounts    []string        `wire:"1"`
	Checks    CheckConfig     `wire:"35"`
	Preflight PreflightConfig `wire:"43"`
}
