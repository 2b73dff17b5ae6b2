package migrate

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"go.yaml.in/yaml/v3"
)

// network is one topology of topology.yaml(5). Of its kinds one is given.
type network struct {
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
	Flat  yaml.Node `yaml:"flat"` // true, or options
	Ring  yaml.Node `yaml:"ring"`
	Torus yaml.Node `yaml:"torus3d"`
}

// topologyYAML writes the topologies of topology.yaml; false if there is no such file. Where there
// is one, Slurm goes by it alone, whatever TopologyPlugin and topology.conf say.
func (m *migration) topologyYAML() (bool, error) {
	path := filepath.Join(m.dir, "topology.yaml")
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return true, err
	}
	m.files = append(m.files, path)
	var all []network
	if err := yaml.Unmarshal(text, &all); err != nil {
		return true, fmt.Errorf("%s: %w", path, err)
	}
	m.networks = map[string]bool{}
	m.topo = ""
	chosen := false
	for i := range all {
		n := &all[i]
		m.networks[n.Name] = m.network(path, n)
		if i == 0 || n.Default && !chosen {
			chosen = n.Default
			m.topo = n.Name
		}
	}
	if !m.networks[m.topo] {
		m.topo = ""
	}
	return true, nil
}

// network writes one topology; false if it says nothing of where nodes are.
func (m *migration) network(path string, n *network) bool {
	for _, at := range []*yaml.Node{&n.Ring, &n.Torus} {
		if !at.IsZero() {
			m.lose(&pair{place: place{path, at.Line}, name: "topology", value: n.Name}, "there are switches and blocks, no rings and toruses: its nodes are chosen as in a flat network")
		}
	}
	if n.Flat.Kind == yaml.MappingNode {
		m.lose(&pair{place: place{path, n.Flat.Line}, name: "topology", value: n.Name}, "flat networks have no options")
	}
	for _, s := range n.Tree.Switches {
		t := m.placed("switch", s.Name, n.Name)
		if s.Children != "" {
			t.text("switches", s.Children)
		}
		if s.Nodes != "" {
			t.text("nodes", s.Nodes)
		}
	}
	for _, b := range n.Block.Blocks {
		m.placed("block", b.Name, n.Name).text("nodes", b.Nodes)
	}
	if len(n.Block.Blocks) > 0 {
		sizes := n.Block.Sizes
		if len(sizes) == 0 {
			sizes = usualSizes(n.Block.Blocks[0].Nodes)
		}
		m.enforcedSizes(n.Name, sizes)
	}
	return len(n.Tree.Switches)+len(n.Block.Blocks) > 0
}

// placed begins a switch or block of a topology.
func (m *migration) placed(kind, name, topology string) *table {
	t := m.add(kind)
	t.text("name", name)
	t.text("topology", topology)
	return t
}
