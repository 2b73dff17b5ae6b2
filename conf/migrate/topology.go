package migrate

import (
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
)

// importTopology writes the switches and blocks from topology.yaml or, if that does not exist,
// from topology.conf.
func (m *migration) importTopology() error {
	if found, err := m.importTopologyYAML(); found || err != nil {
		return err
	}
	lines, err := m.readOptional("topology.conf")
	if err != nil || len(lines) == 0 {
		m.defaultTopology = ""
		return err
	}
	var sizes []string // block sizes
	for _, line := range lines {
		if line[0].is("BlockSizes") && m.defaultTopology != "" {
			sizes = strings.Split(line[0].value, ",")
			if slices.ContainsFunc(sizes, notANumber) {
				m.noteLost(&line[0], "not a list of numbers")
				sizes = nil
			}
			continue
		}
		kind := map[string]string{"switchname": "switch", "blockname": "block"}[strings.ToLower(line[0].name)]
		if kind == "" {
			m.noteLost(&line[0], "not supported")
			continue
		}
		if m.defaultTopology == "" {
			m.noteUnneeded(&line[0], "unused, because TopologyPlugin does not enable a topology")
			continue
		}
		t := m.addTable(kind)
		t.setString("name", line[0].value)
		for i := range line[1:] {
			switch p := &line[i+1]; {
			case p.is("Nodes"), p.is("Switches"):
				t.setString(strings.ToLower(p.name), p.value)
				if kind == "block" && sizes == nil {
					sizes = defaultBlockSizes(p.value)
				}
			default:
				m.noteLost(p, "not supported; all links are treated as equal")
			}
		}
	}
	m.writeBlockSizes(m.defaultTopology, sizes)
	return nil
}

// writeBlockSizes writes a [[topology]] with the given block sizes, if there are any.
func (m *migration) writeBlockSizes(topology string, sizes []string) {
	if len(sizes) == 0 {
		return
	}
	t := m.addTable("topology")
	t.setString("name", topology)
	t.set("block_sizes", "["+strings.Join(sizes, ", ")+"]")
}

func notANumber(text string) bool {
	_, err := strconv.ParseUint(text, 10, 31)
	return err != nil
}

// defaultBlockSizes returns the sizes that Slurm enforces without BlockSizes: 1, 2, 4, 8 and 16
// times the size of the first block.
func defaultBlockSizes(first string) []string {
	names, err := hostlist.Expand(first)
	if err != nil {
		return nil // reported when the generated file is validated
	}
	var out []string
	for blocks := 1; blocks <= 16; blocks *= 2 {
		out = append(out, strconv.Itoa(blocks*len(names)))
	}
	return out
}
