package settings

import "muster/partition"

// Power holds the cluster-wide power saving settings (Slurm's Power Saving Guide).
type Power struct {
	// SuspendProgram and ResumeProgram are either both set or both empty.
	SuspendProgram    string `wire:"1" toml:"power.suspend_program" type:"command" doc:"Program that powers nodes down, as an absolute path with optional arguments. The leader runs it as its own user, with a host list as the last argument. After a failover it may run twice (SuspendProgram)."`
	ResumeProgram     string `wire:"2" toml:"power.resume_program" type:"command" doc:"Program that powers nodes up, run like suspend_program. It gets SLURM_RESUME_FILE and, for cloud nodes, MUSTER_JOIN_TOKENS_FILE and MUSTER_CONTROLLERS (ResumeProgram)."`
	ResumeFailProgram string `wire:"3" toml:"power.resume_fail_program" type:"command" doc:"Program that is run like suspend_program for nodes that miss resume_timeout (ResumeFailProgram)."`

	Timers            partition.PowerTimers       `wire:"4"`
	SuspendRate       uint32                      `wire:"5" toml:"power.suspend_rate" default:"60" doc:"Maximum number of nodes powered down per minute; 0 means no limit (SuspendRate)."`
	ResumeRate        uint32                      `wire:"6" toml:"power.resume_rate" default:"300" doc:"Maximum number of nodes powered up per minute; 0 means no limit (ResumeRate)."`
	Exclusions        partition.SuspendExclusions `wire:"7"`
	IdleOnNodeSuspend bool                        `wire:"8" toml:"power.idle_on_node_suspend" default:"false" doc:"Return down and drained nodes to service when they are powered down (SlurmctldParameters=idle_on_node_suspend)."`
}

// IsEnabled reports whether the cluster can power nodes up and down.
func (p *Power) IsEnabled() bool { return p.ResumeProgram != "" }
