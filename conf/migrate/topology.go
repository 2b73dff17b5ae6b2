package migrate

import (
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
)

// topology writes the switches or blocks of topology.yaml or, if there is none, of topology.conf.
func (m *migration) topology() error {
	if there, err := m.topologyYAML(); there || err != nil {
		return err
	}
	lines, err := m.beside("topology.conf")
	if err != nil || len(lines) == 0 {
		m.topo = ""
		return err
	}
	var sizes []string // of blocks
	for _, line := range lines {
		if line[0].is("BlockSizes") && m.topo != "" {
			sizes = strings.Split(line[0].value, ",")
			if slices.ContainsFunc(sizes, notANumber) {
				m.lose(&line[0], "is no list of numbers")
				sizes = nil
			}
			continue
		}
		kind := map[string]string{"switchname": "switch", "blockname": "block"}[strings.ToLower(line[0].name)]
		if kind == "" {
			m.lose(&line[0], "has no counterpart")
			continue
		}
		if m.topo == "" {
			m.skip(&line[0], "TopologyPlugin does not say that the network is used")
			continue
		}
		t := m.add(kind)
		t.text("name", line[0].value)
		for i := range line[1:] {
			switch p := &line[i+1]; {
			case p.is("Nodes"), p.is("Switches"):
				t.text(strings.ToLower(p.name), p.value)
				if kind == "block" && sizes == nil {
					sizes = usualSizes(p.value)
				}
			default:
				m.lose(p, "all links count the same")
			}
		}
	}
	m.enforcedSizes(m.topo, sizes)
	return nil
}

// enforcedSizes writes the block sizes of a topology, if it has any.
func (m *migration) enforcedSizes(topology string, sizes []string) {
	if len(sizes) == 0 {
		return
	}
	t := m.add("topology")
	t.text("name", topology)
	t.set("block_sizes", "["+strings.Join(sizes, ", ")+"]")
}

func notANumber(text string) bool {
	_, err := strconv.ParseUint(text, 10, 31)
	return err != nil
}

// usualSizes are the block sizes that Slurm enforces where BlockSizes is not given: those of
// one to sixteen blocks with as many nodes as the first has.
func usualSizes(first string) []string {
	names, err := hostlist.Expand(first)
	if err != nil {
		return nil // the cluster file will say so
	}
	var out []string
	for blocks := 1; blocks <= 16; blocks *= 2 {
		out = append(out, strconv.Itoa(blocks*len(names)))
	}
	return out
}
