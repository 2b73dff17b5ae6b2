package migrate

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"muster/slurm/slurmconf"
)

// yamlTopology is one entry of topology.yaml(5). Exactly one of Tree, Block, Flat, Ring and Torus
// is set.
type yamlTopology struct {
	Name    yaml.Node `yaml:"topology"`
	Default bool      `yaml:"cluster_default"`
	Tree    struct {
		Switches []struct {
			Name     yaml.Node   `yaml:"switch"`
			Children string      `yaml:"children"`
			Nodes    string      `yaml:"nodes"`
			Unknown  unknownKeys `yaml:",inline"`
		} `yaml:"switches"`
		Unknown unknownKeys `yaml:",inline"`
	} `yaml:"tree"`
	Block struct {
		Sizes  []string `yaml:"block_sizes"`
		Blocks []struct {
			Name    yaml.Node   `yaml:"block"`
			Nodes   string      `yaml:"nodes"`
			Unknown unknownKeys `yaml:",inline"`
		} `yaml:"blocks"`
		Unknown unknownKeys `yaml:",inline"`
	} `yaml:"block"`
	Flat    yaml.Node   `yaml:"flat"` // true, or a mapping of options
	Ring    yaml.Node   `yaml:"ring"`
	Torus   yaml.Node   `yaml:"torus3d"`
	Unknown unknownKeys `yaml:",inline"`
}

// readTopologyYAML returns the topologies in topology.yaml, starting with the default, or nil if
// there are none. If there are, Slurm ignores TopologyPlugin and topology.conf.
func (m *migration) readTopologyYAML() ([]*topology, error) {
	const name = "topology.yaml"
	path := m.slurm.Resolve(name)
	var entries []yamlTopology
	if err := m.readYAML(name, &entries); err != nil {
		return nil, err
	}
	byDefault := slices.IndexFunc(entries, func(entry yamlTopology) bool { return entry.Default })
	var topologies []*topology
	for i := range entries {
		t := m.convertYAMLTopology(path, &entries[i])
		if i == byDefault {
			topologies = slices.Insert(topologies, 0, t)
		} else {
			topologies = append(topologies, t)
		}
	}
	return topologies, nil
}

func (m *migration) convertYAMLTopology(path string, entry *yamlTopology) *topology {
	param := func(name string, node yaml.Node) slurmconf.Param {
		return slurmconf.Param{File: path, Line: node.Line, Name: name, Value: node.Value}
	}
	source := param("topology", entry.Name)
	m.noteUnknownKeys(path, entry.Unknown)
	m.noteUnknownKeys(path, entry.Tree.Unknown)
	m.noteUnknownKeys(path, entry.Block.Unknown)
	if !entry.Ring.IsZero() || !entry.Torus.IsZero() {
		m.noteLost(source, "ring and torus topologies are not supported; the network is treated as flat")
	}
	if entry.Flat.Kind == yaml.MappingNode {
		m.noteLost(source, "options of flat topologies are not supported")
	}
	t := &topology{
		name:       source.Value,
		isBlock:    len(entry.Block.Blocks)+len(entry.Block.Sizes) > 0,
		blockSizes: param("block_sizes", entry.Name).WithValue(strings.Join(entry.Block.Sizes, ",")),
	}
	for _, s := range entry.Tree.Switches {
		m.noteUnknownKeys(path, s.Unknown)
		name := param("switch", s.Name)
		t.units = append(t.units, &topologyUnit{source: name, nodes: m.expandList(name.WithValue(s.Nodes)), switches: m.expandList(name.WithValue(s.Children))})
	}
	for _, b := range entry.Block.Blocks {
		m.noteUnknownKeys(path, b.Unknown)
		name := param("block", b.Name)
		t.units = append(t.units, &topologyUnit{source: name, nodes: m.expandList(name.WithValue(b.Nodes))})
	}
	return t
}
