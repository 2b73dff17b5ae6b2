package state

import (
	"fmt"
	"slices"

	"muster/internal/wire"
	"muster/job"
	"muster/partition"
)

// MaxConfigurations is the number of configurations kept in the history, including the current
// one.
const MaxConfigurations = 32

// staleConfigReason is the reason given to a node with a stale configuration if it has no other.
const staleConfigReason = "Configuration not taken"

// Configuration is one version of cluster.toml in the configuration history.
type Configuration struct {
	Serial uint64   // version number, starting at 1
	At     job.Time // when it took effect
	By     Actor
	Forced bool   // applied with Force, which may have ended jobs
	Undo   uint64 // serial of the earlier version that it restores, or 0
	Source string // text of cluster.toml
}

// Code implements wire.Message.
func (v *Configuration) Code(c *wire.Coder) {
	c.Uint64(1, &v.Serial)
	wire.Int(c, 2, &v.At)
	wire.Struct(c, 3, &v.By)
	c.Bool(4, &v.Forced)
	c.Uint64(5, &v.Undo)
	c.String(6, &v.Source)
}

// SetNodeConfigStatus records which nodes have failed to apply the current configuration and which
// have caught up. A node with a stale configuration gets no new jobs.
type SetNodeConfigStatus struct {
	Serial uint64       // the command fails with Stale if this is not the current serial
	Behind []job.NodeID // nodes that have not applied the configuration
	Follow []job.NodeID // nodes that have applied it
}

// Kind implements Command.
func (*SetNodeConfigStatus) Kind() Kind { return KindSetNodeConfigStatus }

// Code implements wire.Message.
func (f *SetNodeConfigStatus) Code(c *wire.Coder) {
	c.Uint64(1, &f.Serial)
	wire.Ints(c, 2, &f.Behind)
	wire.Ints(c, 3, &f.Follow)
}

// configurationRow is an immutable Configuration with its hash.
type configurationRow struct {
	Configuration
	hash Hash
}

// Configurations returns the configuration history, oldest first; the last element is the current
// configuration. It is empty before the first Configure. The caller must not modify the elements.
func (s *Snapshot) Configurations() []*Configuration {
	out := make([]*Configuration, len(s.configs))
	for i, row := range s.configs {
		out[i] = &row.Configuration
	}
	return out
}

// Configuration returns the current configuration, or the zero value before the first Configure.
func (s *Snapshot) Configuration() Configuration {
	if n := len(s.configs); n > 0 {
		return s.configs[n-1].Configuration
	}
	return Configuration{}
}

// recordConfiguration appends the new configuration to the history and drops the oldest beyond
// MaxConfigurations.
func (m *Machine) recordConfiguration(c *Configure) {
	row := &configurationRow{Configuration: Configuration{
		Serial: m.work.Configuration().Serial + 1, At: m.work.now, By: m.actor,
		Forced: c.Force, Undo: c.Undo, Source: c.Cluster.Source,
	}}
	row.hash = m.hasher.hashRecord(tableConfigurations, row.Serial, &row.Configuration)
	m.work.hash.add(row.hash)
	list := append(slices.Clone(m.work.configs), row)
	for len(list) > MaxConfigurations {
		m.work.hash.sub(list[0].hash)
		list = list[1:]
	}
	m.work.configs = list
}

// apply sets or clears the NodeConfigStale flag on the listed nodes.
func (c *SetNodeConfigStatus) apply(m *Machine) Result {
	if current := m.work.Configuration().Serial; c.Serial != current {
		return Result{Code: Stale, Text: fmt.Sprintf("the configuration is number %d, not %d", current, c.Serial)}
	}
	mark := func(list []job.NodeID, stale bool) {
		for _, id := range list {
			old := m.work.Node(id)
			if old == nil || stale == (old.Admin&partition.NodeConfigStale != 0) {
				continue
			}
			n := *old
			n.Admin ^= partition.NodeConfigStale
			switch {
			case stale && n.Reason == "":
				m.setNodeReason(&n, staleConfigReason, "slurm")
			case !stale && n.Reason == staleConfigReason:
				m.setNodeReason(&n, "", "")
			}
			m.putNode(n)
		}
	}
	mark(c.Behind, true)
	mark(c.Follow, false)
	return Result{}
}
