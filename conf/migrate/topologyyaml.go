package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"
)

// yamlTopology is one entry of topology.yaml(5). Exactly one of Tree, Block, Flat, Ring and Torus
// is set.
type yamlTopology struct {
	Name    string `yaml:"topology"`
	Default bool   `yaml:"cluster_default"`
	Tree    struct {
		Switches []struct {
			Name     string `yaml:"switch"`
			Children string `yaml:"children"`
			Nodes    string `yaml:"nodes"`
		} `yaml:"switches"`
	} `yaml:"tree"`
	Block struct {
		Sizes  []string `yaml:"block_sizes"`
		Blocks []struct {
			Name  string `yaml:"block"`
			Nodes string `yaml:"nodes"`
		} `yaml:"blocks"`
	} `yaml:"block"`
	Flat  yaml.Node `yaml:"flat"` // true, or a mapping of options
	Ring  yaml.Node `yaml:"ring"`
	Torus yaml.Node `yaml:"torus3d"`
}

// importTopologyYAML writes the topologies in topology.yaml and reports whether the file exists.
// If it does, Slurm ignores TopologyPlugin and topology.conf.
func (m *migration) importTopologyYAML() (bool, error) {
	path := filepath.Join(m.dir, "topology.yaml")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return true, err
	}
	m.files = append(m.files, path)
	var all []yamlTopology
	if err := yaml.Unmarshal(text, &all); err != nil {
		return true, fmt.Errorf("%s: %w", path, err)
	}
	m.yamlTopologies = map[string]bool{}
	m.defaultTopology = ""
	chosen := false
	for i := range all {
		n := &all[i]
		m.yamlTopologies[n.Name] = m.writeYAMLTopology(path, n)
		if i == 0 || n.Default && !chosen {
			chosen = n.Default
			m.defaultTopology = n.Name
		}
	}
	if !m.yamlTopologies[m.defaultTopology] {
		m.defaultTopology = ""
	}
	return true, nil
}

// writeYAMLTopology writes one topology and reports whether it has any switches or blocks.
func (m *migration) writeYAMLTopology(path string, n *yamlTopology) bool {
	for _, at := range []*yaml.Node{&n.Ring, &n.Torus} {
		if !at.IsZero() {
			m.noteLost(&param{position: position{path, at.Line}, name: "topology", value: n.Name}, "ring and torus topologies are not supported; the network is treated as flat")
		}
	}
	if n.Flat.Kind == yaml.MappingNode {
		m.noteLost(&param{position: position{path, n.Flat.Line}, name: "topology", value: n.Name}, "options of flat topologies are not supported")
	}
	for _, s := range n.Tree.Switches {
		t := m.addTopologyTable("switch", s.Name, n.Name)
		if s.Children != "" {
			t.setString("switches", s.Children)
		}
		if s.Nodes != "" {
			t.setString("nodes", s.Nodes)
		}
	}
	for _, b := range n.Block.Blocks {
		m.addTopologyTable("block", b.Name, n.Name).setString("nodes", b.Nodes)
	}
	if len(n.Block.Blocks) > 0 {
		sizes := n.Block.Sizes
		if len(sizes) == 0 {
			sizes = defaultBlockSizes(n.Block.Blocks[0].Nodes)
		}
		m.writeBlockSizes(n.Name, sizes)
	}
	return len(n.Tree.Switches)+len(n.Block.Blocks) > 0
}

// addTopologyTable starts a [[switch]] or [[block]] in the named topology.
func (m *migration) addTopologyTable(kind, name, topology string) *table {
	t := m.addTable(kind)
	t.setString("name", name)
	t.setString("topology", topology)
	return t
}
