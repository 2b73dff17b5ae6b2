package migrate

import (
	"errors"
	"slices"
	"strings"

	"muster/conf"
	"muster/conf/settings"
	"muster/internal/hostlist"
	"muster/slurm/slurmconf"
)

// importCluster writes the nodes, node sets, topologies and partitions.
func (m *migration) importCluster() error {
	if p := m.slurm.Get("MaxNodeCount"); p.IsSet() {
		n, _ := p.Uint()
		m.section("limits").setInt("max_node_count", int64(min(n, hostlist.Max)))
	}
	devices, err := m.readGRESConf()
	if err != nil {
		return err
	}
	m.importNodes(devices)
	m.noteUnusedGRESLines(devices)
	m.importVisibleDevices(devices)
	topologies, err := m.importTopologies()
	if err != nil {
		return err
	}
	index := newNodeIndex(m.slurm)
	m.importNodeSets(index)
	m.importPartitions(index, topologies)
	return nil
}

// validateFragment returns the first problem that conf finds in a small cluster file, or "".
func validateFragment(text string) string {
	_, err := conf.ParseUnder("fragment", []byte(text), settings.SlurmDefaults)
	if invalid, ok := errors.AsType[*conf.Error](err); ok {
		return invalid.Problems[0].Text
	}
	return ""
}

// acceptedItems returns the items of p that are valid in the list key of the given table, and
// reports the others as lost. header is the text of an otherwise valid table.
func (m *migration) acceptedItems(p slurmconf.Param, header, key string, items []string) []string {
	validate := func(list []string) string {
		return validateFragment(header + key + " = " + listLiteral(list))
	}
	if len(items) == 0 || validate(items) == "" {
		return items
	}
	var accepted []string
	for _, item := range items {
		if problem := validate(append(slices.Clone(accepted), item)); problem != "" {
			m.noteInvalid(p.WithValue(item), problem)
			continue
		}
		accepted = append(accepted, item)
	}
	return accepted
}

// safeName turns the name of a node, node set or part of a topology into one that cluster.toml
// accepts. Slurm allows any character, but Muster uses these names in certificates and paths.
func safeName(name string) string {
	const maxLen = 64
	safe := strings.Map(func(r rune) rune {
		isAlphanumeric := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
		if isAlphanumeric || strings.ContainsRune("-_.", r) {
			return r
		}
		return '_'
	}, name)
	safe = safe[max(0, len(safe)-maxLen):] // similar names differ at the end
	if safe == "" || safe[0] == '-' || safe[0] == '.' {
		return "_" + safe[min(1, len(safe)):]
	}
	return safe
}

// formatNames returns a host list of the safe forms of names.
func formatNames(names []string) string {
	safe := make([]string, len(names))
	for i, name := range names {
		safe[i] = safeName(name)
	}
	return hostlist.Compress(safe)
}

// noteRenamed reports that safeName changes a name, if it does.
func (m *migration) noteRenamed(p slurmconf.Param, name string) {
	if safe := safeName(name); safe != name {
		m.noteLost(p, "names may contain only up to 64 letters, digits, - _ and ., so "+name+" becomes "+safe)
	}
}

// noteUnknown reports a parameter without its value, which may be a secret.
func (m *migration) noteUnknown(p slurmconf.Param) { m.noteLost(p.WithValue(""), "not supported") }
