package conf

import (
	"strings"

	"muster/partition"
)

// parseSuspendTime parses seconds, or returns partition.NeverSuspend for "INFINITE" and -1.
func parseSuspendTime(v any) (uint32, error) {
	text, _ := v.(string)
	if strings.EqualFold(text, "INFINITE") || strings.EqualFold(text, "UNLIMITED") || v == int64(-1) {
		return partition.NeverSuspend, nil
	}
	return parseSeconds(v)
}

// checkPower validates the [power] table. It needs the nodes and partitions.
func (b *builder) checkPower() {
	power := &b.file.Cluster.Power
	switch {
	case power.SuspendProgram != "" && power.ResumeProgram == "":
		b.fail("power.suspend_program", "suspend_program needs resume_program, or suspended nodes could not return")
	case power.SuspendProgram == "" && power.ResumeProgram != "":
		b.fail("power.resume_program", "resume_program needs suspend_program; use /bin/true if nothing has to be done")
	}
	b.checkSuspendTime("power", &power.Timers.SuspendTime)
	// The names are not checked, because dynamic nodes are not in the file.
	if _, err := partition.ParseNodeExclusions(power.Exclusions.Nodes); err != nil {
		b.fail("power.suspend_exc_nodes", "suspend_exc_nodes: %v", err)
	}
	for _, name := range power.Exclusions.Partitions {
		if _, ok := b.definedAt["partition "+name]; !ok {
			b.fail("power.suspend_exc_parts", "suspend_exc_parts: partition %s does not exist", name)
		}
	}
}

// checkSuspendTime rejects a suspend_time that could have no effect. value may be nil.
func (b *builder) checkSuspendTime(path string, value *uint32) {
	if value != nil && *value != partition.NeverSuspend && b.schema.Cluster.Power.SuspendProgram == "" {
		b.fail(path+".suspend_time", "suspend_time needs suspend_program and resume_program in [power]")
	}
}

// partitionPower validates and returns the power settings of a partition.
func (b *builder) partitionPower(path string, p *partitionTable) partition.PartitionPower {
	b.checkSuspendTime(path, p.SuspendTime)
	if p.PowerDownOnIdle && b.schema.Cluster.Power.SuspendProgram == "" {
		b.fail(path+".power_down_on_idle", "power_down_on_idle needs suspend_program and resume_program in [power]")
	}
	return partition.PartitionPower{
		SuspendTime:    p.SuspendTime,
		SuspendTimeout: p.SuspendTimeout,
		ResumeTimeout:  p.ResumeTimeout,
		DownOnIdle:     p.PowerDownOnIdle,
	}
}

// initialNode returns a node with only the initial state and the power settings of a [[node]] table.
func (b *builder) initialNode(path string, t *nodeTable) partition.Node {
	b.checkSuspendTime(path, t.SuspendTime)
	n := partition.Node{SuspendTime: t.SuspendTime, Reason: t.Reason}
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
		if b.schema.Cluster.Power.ResumeProgram != "" {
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
