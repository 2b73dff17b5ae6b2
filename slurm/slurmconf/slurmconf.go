// Package slurmconf computes the configuration that slurmctld 26.05 would run with.
//
// Load reads slurm.conf(5) and applies Slurm's rules of syntax, precedence, defaults and
// inference. Every value keeps the file and line that it came from. Load is more tolerant than
// slurmctld, so that it can read files written for older versions: it keeps unknown parameters
// and leaves the validation of most values to the caller.
package slurmconf

import (
	"fmt"
	"slices"
	"strings"
)

// Config is the effective configuration of a Slurm cluster.
type Config struct {
	Path  string   // of slurm.conf
	Files []string // all files read, in order

	// Settings holds the cluster-wide parameters that are set and take effect, in file order.
	// Only Prolog, Epilog, PrologSlurmctld, EpilogSlurmctld and SlurmctldHost can occur more than
	// once. Use Get to include Slurm's defaults.
	Settings Line

	// PowerActions holds the lines that start with PowerAction.
	PowerActions []Line

	NodeGroups []NodeGroup // with DownNodes applied
	NodeSets   []Line      // lines that start with NodeSet
	Partitions []Partition

	Warnings []Warning

	clusterName string // latest ClusterName read, for %c in Include

	filesRead, bytesRead int
}

// Load reads the slurm.conf at path and the files that it includes. It fails if a file or a line is
// unreadable, or if the definition of a node or partition is invalid.
func Load(path string) (*Config, error) {
	c := &Config{Path: path}
	lines, err := c.readFile(path, 0)
	if err != nil {
		return nil, err
	}
	if len(lines) == 0 {
		return nil, fmt.Errorf("%s has no settings; check that it is the right file", path)
	}
	var settings Line
	var nodes, downNodes, partitions []Line
	for _, line := range lines {
		switch strings.ToLower(line[0].Name) {
		case "nodename":
			nodes = append(nodes, line)
		case "downnodes":
			downNodes = append(downNodes, line)
		case "nodeset":
			c.NodeSets = append(c.NodeSets, c.dropOverridden(line))
		case "partitionname":
			partitions = append(partitions, line)
		case "poweraction":
			c.PowerActions = append(c.PowerActions, line)
		default:
			settings = append(settings, line...)
		}
	}
	if len(settings) > maxParams {
		return nil, fmt.Errorf("%s: the configuration exceeds the limit of %d cluster-wide parameters", path, maxParams)
	}
	c.resolveSettings(settings)
	if err := c.addNodes(nodes); err != nil {
		return nil, err
	}
	c.applyDownNodes(downNodes)
	if err := c.addPartitions(partitions); err != nil {
		return nil, err
	}
	return c, nil
}

// Get returns the effective value of a cluster-wide parameter. If the parameter is not set, the
// result has line 0 and Slurm's default, or an empty value if there is no default.
func (c *Config) Get(name string) Param {
	if p := c.Settings.Get(name); p.IsSet() {
		return p
	}
	return Param{File: c.Path, Name: name, Value: c.defaultValue(name)}
}

// All returns every value of a parameter that can be repeated, such as Prolog, in file order.
func (c *Config) All(name string) []Param {
	return slices.DeleteFunc(slices.Clone(c.Settings), func(p Param) bool { return !p.Is(name) })
}

// warn records that slurmctld ignores or corrects a parameter.
func (c *Config) warn(p Param, reason string) {
	w := Warning{Param: p, Reason: reason}
	if !slices.Contains(c.Warnings, w) { // a DEFAULT line applies to many records
		c.Warnings = append(c.Warnings, w)
	}
}
