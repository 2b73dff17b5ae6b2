package state

import (
	"muster/conf/settings"
	"muster/job"
	"muster/partition"
)

// MaxConfigurations is the number of configurations kept in the history, including the current
// one.
const MaxConfigurations = 32

// Configuration is one version of cluster.toml in the configuration history.
type Configuration struct {
	Serial     uint64   `wire:"1"` // version number, starting at 1
	At         job.Time `wire:"2"` // when it took effect
	By         Actor    `wire:"3"`
	Forced     bool     `wire:"4"` // applied with Force, which may have ended jobs
	RollbackTo uint64   `wire:"5"` // serial of the earlier version that it restores, or 0
	Source     string   `wire:"6"` // text of cluster.toml
	// Tariffs lists all prices that the cluster has had, oldest first.
	Tariffs []partition.Tariff `wire:"7"`
	// Defaults is the choice under which Source must be read.
	Defaults settings.Defaults `wire:"8,since=2"`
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

// appendConfiguration appends c to the history and drops the oldest beyond MaxConfigurations.
func (t *tables) appendConfiguration(c Configuration) {
	row := &configurationRow{Configuration: c}
	row.hash = t.hasher.hashRecord(tableConfigurations, row.Serial, &row.Configuration)
	end := len(t.work.configs)
	list := replaceRows(t, t.work.configs, end, end, row)
	t.work.configs = replaceRows(t, list, 0, max(len(list)-MaxConfigurations, 0))
}

// setCluster replaces the configuration record and updates the state hash.
func (t *tables) setCluster(c *settings.Cluster) {
	t.work.hash.sub(t.work.clusterHash)
	t.work.cluster = c
	t.mayResizeDefaults = true
	t.work.clusterHash = t.hasher.hashRecord(tableCluster, 0, c)
	t.work.hash.add(t.work.clusterHash)
}
