package health

// Config is the [health] table of cluster.toml. The zero value applies the default actions without
// a circuit breaker.
type Config struct {
	DryRun       bool   `wire:"3" toml:"health.dry_run" default:"false" doc:"Record conditions and show the actions that the policy calls for, but do not carry them out."`
	GraceSeconds uint32 `wire:"6" toml:"health.grace_period" type:"seconds" default:"3m" doc:"How long a fault that may pass, such as a port that is down, must last before jobs are asked to leave or a repair begins. New jobs stay away from the start. It also bounds the 30s that a fault has to clear after a repair step."`
	// MoveScore is in thousandths.
	MoveScore          uint32 `wire:"295" toml:"health.move_score" type:"fault score" default:"0" doc:"Fault score, from 0.01 to 1000, at which a node gets the condition risk: it takes no new jobs, and those with --checkpoint-signal leave it. 0 means never."`
	ProbationSeconds   uint32 `wire:"53" toml:"health.probation" type:"seconds" default:"24h" doc:"How long wide jobs avoid a node after the repair of a hardware fault. 0 disables this, but not the tests after a repair."`
	MaxConcurrentTests uint32 `wire:"52" toml:"health.max_concurrent_tests" type:"count" default:"32" doc:"Maximum number of test jobs on repaired nodes at a time. Tests on idle nodes start only while all such jobs together are fewer. It does not apply to muster health test."`

	Node         NodeConfig    `wire:"1"`
	Breaker      BreakerConfig `wire:"4"`
	Repair       RepairConfig  `wire:"43"`
	Rules        []Rule        `wire:"2" toml:"health.rule"` // the first match decides
	Requirements []Requirement `wire:"240"`                  // all that apply to a node must hold
	Tests        []Test        `wire:"51"`
	// EscalateUsers is the number of users whose jobs must encounter application errors on one device
	// before the node is tested. 0 means never.
	EscalateUsers uint32 `wire:"5"`
}

// NodeConfig is the part of the configuration that the leader sends to nodes.
type NodeConfig struct {
	Mounts []string `wire:"1" toml:"health.mounts" type:"mount point" doc:"Mount points that every node must have. They are checked for hangs, and local ones for free space. Network file systems are checked without being listed, unless they are automounted."`

	Checks    CheckConfig     `wire:"35"`
	Preflight PreflightConfig `wire:"43"`
}
