package conf

import (
	"strings"

	"muster/conf/settings"
	"muster/partition"
)

type powerTable struct {
	SuspendProgram    string      `toml:"suspend_program" doc:"Program that powers nodes down, as an absolute path with optional arguments. The leader runs it as its own user, with a host list as the last argument. After a failover it may run twice (SuspendProgram)."`
	ResumeProgram     string      `toml:"resume_program" doc:"Program that powers nodes up, run like suspend_program. It gets SLURM_RESUME_FILE and, for cloud nodes, MUSTER_JOIN_TOKENS_FILE and MUSTER_CONTROLLERS (ResumeProgram)."`
	ResumeFailProgram string      `toml:"resume_fail_program" doc:"Program that is run like suspend_program for nodes that miss resume_timeout (ResumeFailProgram)."`
	SuspendTime       suspendTime `toml:"suspend_time" default:"INFINITE" doc:"Time after which an idle or down node is powered down. INFINITE disables this (SuspendTime)."`
	SuspendTimeout    seconds     `toml:"suspend_timeout" default:"30s" doc:"Time that a node needs to power down. It is not powered up again earlier (SuspendTimeout)."`
	ResumeTimeout     seconds     `toml:"resume_timeout" default:"60s" doc:"Time allowed for a node to power up and register. A node that takes longer is set DOWN, and its jobs start on other nodes (ResumeTimeout)."`
	SuspendRate       uint32      `toml:"suspend_rate" default:"60" doc:"Maximum number of nodes powered down per minute; 0 means no limit (SuspendRate)."`
	ResumeRate        uint32      `toml:"resume_rate" default:"300" doc:"Maximum number of nodes powered up per minute; 0 means no limit (ResumeRate)."`
	SuspendExcNodes   string      `toml:"suspend_exc_nodes" doc:"Nodes or node sets that suspend_time does not apply to. With a count, only that many usable nodes stay on: \"n[1-8]:2,gpu1\" (SuspendExcNodes)."`
	SuspendExcParts   []string    `toml:"suspend_exc_parts" doc:"Partitions whose nodes suspend_time does not apply to (SuspendExcParts)."`
	SuspendExcStates  []string    `toml:"suspend_exc_states" doc:"Node states in which suspend_time does not apply: CLOUD, DOWN, DRAIN, DYNAMIC_FUTURE, DYNAMIC_NORM, FAIL, INVALID_REG, MAINTENANCE, NOT_RESPONDING, PLANNED or RESERVED (SuspendExcStates)."`
	IdleOnNodeSuspend bool        `toml:"idle_on_node_suspend" default:"false" doc:"Return down and drained nodes to service when they are powered down (SlurmctldParameters=idle_on_node_suspend)."`
}

// suspendTime is a duration like seconds, or partition.NeverSuspend for "INFINITE" and -1.
type suspendTime uint32

func (t *suspendTime) set(v any) error {
	text, _ := v.(string)
	if strings.EqualFold(text, "INFINITE") || strings.EqualFold(text, "UNLIMITED") || v == int64(-1) {
		*t = partition.NeverSuspend
		return nil
	}
	return (*seconds)(t).set(v)
}

// buildPower validates and converts the [power] table. It needs the nodes and partitions.
func (b *builder) buildPower() {
	t := &b.schema.Power
	power := settings.Power{
		SuspendProgram:    b.powerProgram("suspend_program", t.SuspendProgram),
		ResumeProgram:     b.powerProgram("resume_program", t.ResumeProgram),
		ResumeFailProgram: b.powerProgram("resume_fail_program", t.ResumeFailProgram),
		Timers: partition.PowerTimers{
			SuspendTime:    uint32(t.SuspendTime),
			SuspendTimeout: uint32(t.SuspendTimeout),
			ResumeTimeout:  uint32(t.ResumeTimeout),
		},
		SuspendRate:       t.SuspendRate,
		ResumeRate:        t.ResumeRate,
		Exclusions:        b.suspendExclusions(t),
		IdleOnNodeSuspend: t.IdleOnNodeSuspend,
	}
	switch {
	case power.SuspendProgram != "" && power.ResumeProgram == "":
		b.fail("power.suspend_program", "suspend_program needs resume_program, or suspended nodes could not return")
	case power.SuspendProgram == "" && power.ResumeProgram != "":
		b.fail("power.resume_program", "resume_program needs suspend_program; use /bin/true if nothing has to be done")
	}
	b.checkSuspendTime("power", &t.SuspendTime)
	b.checkResumeTimeout("power", &t.ResumeTimeout)
	b.file.Cluster.Power = power
}

// powerProgram validates a command line of [power].
func (b *builder) powerProgram(key, value string) string {
	value = strings.TrimSpace(value)
	return b.absolutePath("power", key, value)
}

func (b *builder) suspendExclusions(t *powerTable) partition.SuspendExclusions {
	exclusions := partition.SuspendExclusions{Nodes: t.SuspendExcNodes, Partitions: t.SuspendExcParts}
	// The names are not checked, because dynamic nodes are not in the file.
	if _, err := partition.ParseNodeExclusions(t.SuspendExcNodes); err != nil {
		b.fail("power.suspend_exc_nodes", "suspend_exc_nodes: %v", err)
	}
	for _, name := range t.SuspendExcParts {
		if _, ok := b.definedAt["partition "+name]; !ok {
			b.fail("power.suspend_exc_parts", "suspend_exc_parts: partition %s does not exist", name)
		}
	}
	for _, text := range t.SuspendExcStates {
		state, err := partition.ParseSuspendExcState(text)
		if err != nil {
			b.fail("power.suspend_exc_states", "suspend_exc_states: %v", err)
		}
		exclusions.States = append(exclusions.States, state)
	}
	return exclusions
}

// checkSuspendTime rejects a suspend_time that could have no effect. value may be nil.
func (b *builder) checkSuspendTime(path string, value *suspendTime) {
	if value != nil && *value != partition.NeverSuspend && b.schema.Power.SuspendProgram == "" {
		b.fail(path+".suspend_time", "suspend_time needs suspend_program and resume_program in [power]")
	}
}

// checkResumeTimeout rejects a resume_timeout that no node could meet. value may be nil.
func (b *builder) checkResumeTimeout(path string, value *seconds) {
	if value != nil && *value == 0 {
		b.fail(path+".resume_timeout", "resume_timeout: want the time that a node needs to boot, at least 1s")
	}
}

// partitionPower validates and returns the power settings of a partition.
func (b *builder) partitionPower(path string, p *partitionTable) partition.PartitionPower {
	b.checkSuspendTime(path, p.SuspendTime)
	b.checkResumeTimeout(path, p.ResumeTimeout)
	if p.PowerDownOnIdle && b.schema.Power.SuspendProgram == "" {
		b.fail(path+".power_down_on_idle", "power_down_on_idle needs suspend_program and resume_program in [power]")
	}
	return partition.PartitionPower{
		SuspendTime:    (*uint32)(p.SuspendTime),
		SuspendTimeout: (*uint32)(p.SuspendTimeout),
		ResumeTimeout:  (*uint32)(p.ResumeTimeout),
		DownOnIdle:     p.PowerDownOnIdle,
	}
}

// initialNode returns a node with only the initial state and the power settings of a [[node]] table.
func (b *builder) initialNode(path string, t *nodeTable) partition.Node {
	b.checkSuspendTime(path, t.SuspendTime)
	n := partition.Node{SuspendTime: (*uint32)(t.SuspendTime), Reason: t.Reason}
	takesReason := true
	switch b.oneOf(path, "state", t.State, "UNKNOWN", "CLOUD", "FUTURE", "DOWN", "DRAIN", "FAIL") {
	case "DOWN":
		n.State = partition.NodeDown
	case "DRAIN":
		n.Flags = partition.NodeDrain
	case "FAIL":
		n.Flags = partition.NodeFail
	case "FUTURE":
		n.State = partition.NodeFuture
	case "CLOUD":
		takesReason = false
		n.Flags = partition.NodeCloud | partition.NodePoweredDown
		// Without a resume program, the node gets no jobs until it is started by other means.
		if b.schema.Power.ResumeProgram != "" {
			n.State = partition.NodeUp
		}
	default:
		takesReason = false
	}
	if t.Reason != "" && !takesReason {
		b.fail(path+".reason", "reason needs state DOWN, DRAIN, FAIL or FUTURE")
	}
	return n
}
