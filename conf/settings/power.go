package settings

import "muster/partition"

// Power holds the cluster-wide power saving settings (Slurm's Power Saving Guide).
type Power struct {
	// A program is an absolute path with optional arguments, separated by spaces. The leader appends a
	// host list. SuspendProgram and ResumeProgram are either both set or both empty.
	SuspendProgram    string `wire:"1"`
	ResumeProgram     string `wire:"2"`
	ResumeFailProgram string `wire:"3"`

	Timers      partition.PowerTimers       `wire:"4"`
	SuspendRate uint32                      `wire:"5"` // nodes per minute; 0 means no limit
	ResumeRate  uint32                      `wire:"6"` // nodes per minute; 0 means no limit
	Exclusions  partition.SuspendExclusions `wire:"7"`
	// IdleOnNodeSuspend returns down and drained nodes to service when they are suspended.
	IdleOnNodeSuspend bool `wire:"8"`
	// ExclusionsChanged is set if scontrol update has replaced the Exclusions of cluster.toml.
	ExclusionsChanged bool `wire:"9"`
}

// IsEnabled reports whether the cluster can power nodes up and down.
func (p *Power) IsEnabled() bool { return p.ResumeProgram != "" }
