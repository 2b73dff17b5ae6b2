package conf

import (
	"muster/conf/settings"
)

type recoveryTable struct {
	SpareWait        seconds `toml:"spare_wait" default:"1m" doc:"How long a job keeps its healthy nodes while no node can replace a failed one. It then shrinks if its node range allows that, or is requeued at the head of the queue. sbatch --spare-wait overrides it."`
	MaxRestarts      count   `toml:"max_restarts" default:"20" doc:"How many times a job restarts after its own crashes, hangs and time limits, and how many times in a row after faults. sbatch --max-restarts overrides it."`
	MaxRestartsLimit count   `toml:"max_restarts_limit" default:"200" doc:"Highest --max-restarts that a job may request, unless max_restarts is higher. It bounds how many nodes a job that causes faults can get as replacements, and how many times a job can resume after its time limit."`
	MaxBackoff       seconds `toml:"max_backoff" default:"1m" doc:"Longest delay before a restart. A job that has run for ten minutes since its last recovery restarts at once. Otherwise the delay starts at 1s and doubles each time."`

	StackDumpProgram    string  `toml:"stack_dump_program" doc:"Program that prints the stacks of a hung job (sbatch --hang-timeout). It runs once on each node of the job, with the IDs of the job's processes as arguments. Its output is added to the job's hang report."`
	StackDumpTimeout    seconds `toml:"stack_dump_timeout" default:"30s" doc:"Time after which stack_dump_program is killed."`
	StackDumpPrivileged bool    `toml:"stack_dump_privileged" doc:"Run stack_dump_program as noded's user instead of the job's, for example because kernel.yama.ptrace_scope is not 0."`

	StragglerWindow  seconds `toml:"straggler_window" default:"1m" doc:"Time over which the GPU clocks and step times of a job's nodes are averaged before they are compared. 0 disables straggler detection."`
	StragglerWindows uint32  `toml:"straggler_windows" default:"3" doc:"Number of consecutive windows in which a node must be slow to count as a straggler."`
	StragglerPercent uint32  `toml:"straggler_percent" default:"15" doc:"Percentage by which a node must be slower than the median of the job's nodes to count as slow in a window."`

	ResumeAfterTimeLimit bool `toml:"resume_after_time_limit" default:"true" doc:"Requeue a job with --checkpoint-signal that has saved a checkpoint at its time limit. If false, the job is still warned, and ends as TIMEOUT."`
}

// buildRecovery validates and converts the [recovery] table.
func (b *builder) buildRecovery() {
	t := b.schema.Recovery
	b.file.Cluster.Recovery = settings.Recovery{
		SpareWait:            uint32(t.SpareWait),
		MaxRestarts:          uint32(t.MaxRestarts),
		MaxRestartsLimit:     uint32(max(t.MaxRestartsLimit, t.MaxRestarts)),
		ResumeAfterTimeLimit: t.ResumeAfterTimeLimit,
		MaxBackoff:           uint32(t.MaxBackoff),

		StackDumpProgram:    b.absolutePath("recovery", "stack_dump_program", t.StackDumpProgram),
		StackDumpTimeout:    uint32(t.StackDumpTimeout),
		StackDumpPrivileged: t.StackDumpPrivileged,

		StragglerWindow:  uint32(t.StragglerWindow),
		StragglerWindows: t.StragglerWindows,
		StragglerPercent: t.StragglerPercent,
	}
	if t.StragglerWindows == 0 {
		b.fail("recovery.straggler_windows", "straggler_windows: want at least 1")
	}
	if t.StragglerPercent == 0 {
		b.fail("recovery.straggler_percent", "straggler_percent: want at least 1")
	}
	if t.StackDumpTimeout == 0 {
		b.fail("recovery.stack_dump_timeout", "stack_dump_timeout: want at least 1s")
	}
}

// sparePoolSize validates and returns a partition's spare_nodes.
func (b *builder) sparePoolSize(path string, p *partitionTable) uint32 {
	cluster := &b.file.Cluster
	selector, _ := cluster.NodeSelector(p.Nodes) // partitionNodes reports the error
	nodes := len(selector.Select(cluster.DeclaredNodes()))
	if selector.IsOpen() {
		nodes += cluster.NodeLimit() - len(cluster.Nodes)
	}
	if p.SpareNodes > 0 && int(p.SpareNodes) >= nodes {
		b.fail(path+".spare_nodes", "partition %s: spare_nodes %d leaves none of its %d nodes for jobs; make the pool smaller", p.Name, p.SpareNodes, nodes)
	}
	return p.SpareNodes
}
