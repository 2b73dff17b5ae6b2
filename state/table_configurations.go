package state

import (
	"slices"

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
		Forced: c.Force, RollbackTo: c.RollbackTo, Source: c.Cluster.Source,
		Tariffs: withTariff(m.work.Configuration().Tariffs, &c.Cluster.Pricing, m.work.now),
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

// withTariff appends the prices to list if they have changed.
func withTariff(list []partition.Tariff, pricing *settings.Pricing, now job.Time) []partition.Tariff {
	var last partition.Tariff
	if len(list) > 0 {
		last = list[len(list)-1]
	}
	next := partition.Tariff{Since: now, Prices: pricing.Prices, Currency: pricing.Currency}
	if len(next.Prices) == 0 { // jobs are free in any currency
		next.Currency = last.Currency
	}
	if slices.Equal(last.Prices, next.Prices) && last.Currency == next.Currency {
		return list
	}
	return append(slices.Clip(list), next)
}
