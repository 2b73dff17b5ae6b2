package migrate

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/hostlist"
)

// importPartitions writes a [[partition]] for each PartitionName line.
func (m *migration) importPartitions(lines [][]param) error {
	aliases := map[string]string{"shared": "oversubscribe"}
	defaults := paramSet{}
	hasDefault := false
	for _, line := range lines {
		v := defaults.with(line, aliases)
		if strings.EqualFold(line[0].value, "DEFAULT") {
			defaults = v
			continue
		}
		hasDefault = hasDefault || isYes(v["default"].value)
		if err := m.writePartition(v); err != nil {
			return err
		}
	}
	if !hasDefault && len(lines) > 0 {
		m.noteLost(&lines[0][0], "no default partition is set, so the first one becomes the default; a [[rule]] can reject jobs that name none")
	}
	return nil
}

// partitionKeys maps the partition parameters whose values carry over unchanged to their
// cluster.toml keys.
func partitionKeys() map[string]string {
	return map[string]string{
		"state": "state", "maxtime": "max_time", "defaulttime": "default_time", "maxnodes": "max_nodes", "minnodes": "min_nodes",
		"prioritytier": "priority_tier", "priorityjobfactor": "priority_job_factor", "defmempercpu": "def_mem_per_cpu", "defmempernode": "def_mem_per_node",
		"maxmempercpu": "max_mem_per_cpu", "maxmempernode": "max_mem_per_node", "maxcpuspernode": "max_cpus_per_node", "qos": "qos", "alternate": "alternate",
		"default": "default", "hidden": "hidden", "rootonly": "root_only", "disablerootjobs": "disable_root_jobs", "lln": "lln",
		"allowaccounts": "allow_accounts", "denyaccounts": "deny_accounts", "allowgroups": "allow_groups", "allowqos": "allow_qos", "denyqos": "deny_qos",
		"defcpupergpu": "def_cpu_per_gpu", "defmempergpu": "def_mem_per_gpu",
	}
}

func (m *migration) writePartition(v paramSet) error {
	t := m.addTable("partition")
	t.setString("name", v["partitionname"].value)
	nodes, err := m.partitionNodes(v["nodes"])
	if err != nil {
		return err
	}
	t.setString("nodes", nodes)
	for _, p := range sortedParams(v) {
		name := strings.ToLower(p.name)
		key := partitionKeys()[name]
		switch {
		case name == "partitionname" || name == "nodes":
		case slices.Contains([]string{"INFINITE", "UNLIMITED", "NONE", "ALL"}, strings.ToUpper(p.value)): // same as unset
		case strings.HasSuffix(name, "pergpu") && p.value == "0":
			m.noteLost(&p, "a partition cannot disable the cluster's default; set the default only on the partitions that need it")
		case key == "":
			m.convertPartitionParam(t, name, &p)
		case slices.Contains([]string{"default", "hidden", "rootonly", "disablerootjobs", "lln"}, name):
			t.set(key, fmt.Sprint(isYes(p.value)))
		case strings.HasPrefix(name, "allow") || strings.HasPrefix(name, "deny"):
			t.setList(key, splitList(p.value))
		case name == "state":
			t.setString(key, strings.ToUpper(p.value))
		case slices.Contains([]string{"maxtime", "defaulttime", "qos", "alternate"}, name):
			t.setString(key, p.value)
		default:
			t.set(key, p.value)
		}
	}
	m.applyClusterDefaults(t, v)
	return nil
}

// applyClusterDefaults writes the partition keys that depend on cluster-wide Slurm settings.
func (m *migration) applyClusterDefaults(t *table, v paramSet) {
	if _, isSet := v["disablerootjobs"]; m.disableRootJobs && !isSet {
		t.set("disable_root_jobs", "true")
	}
	if _, isSet := v["lln"]; m.lln && !isSet {
		t.set("lln", "true")
	}
	if value := m.overSubscribe(v); value != "" {
		t.setString("oversubscribe", value)
	}
	if _, isSet := v["topology"]; m.defaultTopology != "" && !isSet {
		t.setString("topology", m.defaultTopology)
	}
}

// overSubscribe merges OverSubscribe, Exclusive and ExclusiveUser into the value of the
// oversubscribe key. It returns "" if the key is not needed.
func (m *migration) overSubscribe(v paramSet) string {
	shared, isSet := v["oversubscribe"]
	value := strings.Replace(strings.ToUpper(shared.value), "EXCLUSIVE:", "EXCLUSIVE", 1)
	exclusive := strings.ToUpper(v["exclusive"].value)
	linearDefault := m.linear && !isSet
	switch {
	case exclusive == "NODE" || value == "EXCLUSIVE" || linearDefault:
		return "EXCLUSIVE"
	case exclusive == "USER" || isYes(v["exclusiveuser"].value):
		if !isNone(value) {
			m.noteLost(&shared, "cores cannot be oversubscribed on nodes that are exclusive to one user")
		}
		return "USER"
	case value == "NONE":
		return ""
	}
	return value
}

// convertPartitionParam converts a partition parameter that is not in partitionKeys.
func (m *migration) convertPartitionParam(t *table, name string, p *param) {
	value := strings.ToUpper(p.value)
	switch name {
	case "priority": // obsolete name that sets both
		t.set("priority_tier", p.value)
		t.set("priority_job_factor", p.value)
	case "oversubscribe", "shared", "exclusiveuser": // handled by overSubscribe
	case "gracetime":
		t.setString("grace_time", p.value+"s")
	case "preemptmode":
		mode, modifiers := m.parsePreemptMode(p)
		if mode != "" && m.preempts {
			t.setString("preempt_mode", mode)
		}
		for _, w := range modifiers {
			m.noteLost(p.withValue(w), "can only be set for all partitions, in [policy] preempt_mode")
		}
	case "topology":
		if hasStructure, known := m.yamlTopologies[p.value]; hasStructure {
			t.setString("topology", p.value)
		} else if !known {
			m.noteLost(p, "no such topology in topology.yaml")
		}
	case "tresbillingweights":
		t.setList("tres_billing_weights", tresWeights(p.value))
	case "allocnodes":
		m.noteLost(p, "jobs can be submitted from any host of the cluster")
	case "exclusive":
		if value != "NODE" && value != "USER" && !isNone(p.value) {
			m.noteLost(p, "jobs must request it themselves (--exclusive=topo)")
		}
	case "exclusivetopo":
		if !isNone(p.value) {
			m.noteLost(p, "jobs must request it themselves (--exclusive=topo)")
		}
	default:
		if !isNone(p.value) {
			m.noteLost(p, "not supported")
		}
	}
}

// partitionNodes converts a partition's Nodes value to "ALL" or a hostlist, expanding node sets
// and dropping FUTURE nodes.
func (m *migration) partitionNodes(p param) (string, error) {
	if strings.EqualFold(p.value, "ALL") {
		return "ALL", nil
	}
	list, err := hostlist.Expand(p.value)
	if err != nil {
		return "", fmt.Errorf("%s:%d: %w", p.file, p.line, err)
	}
	var out []string
	for _, name := range list {
		if set := m.nodeSet(name); set != nil {
			out = append(out, set...)
		} else if !slices.Contains(m.hosts.future, name) {
			out = append(out, name)
		}
	}
	hostlist.Sort(out)
	return hostlist.Compress(slices.Compact(out)), nil
}

// nodeSet returns the members of the named NodeSet: the nodes it lists and those with its feature.
func (m *migration) nodeSet(name string) []string {
	var out []string
	for _, line := range m.hosts.sets {
		v := paramSet{}.with(line, nil)
		if v["nodeset"].value != name {
			continue
		}
		if named, err := hostlist.Expand(v["nodes"].value); err == nil && v["nodes"].value != "" {
			out = append(out, named...)
		}
		for _, g := range m.hosts.groups {
			if slices.Contains(g.features, v["feature"].value) {
				out = append(out, g.names...)
			}
		}
	}
	return out
}
