package migrate

import (
	"fmt"
	"slices"
	"strings"

	"muster/internal/hostlist"
)

// partitions writes a table for each line of PartitionName.
func (m *migration) partitions(lines [][]pair) error {
	same := map[string]string{"shared": "oversubscribe"}
	defaults := values{}
	named := false
	for _, line := range lines {
		v := defaults.with(line, same)
		if strings.EqualFold(line[0].value, "DEFAULT") {
			defaults = v
			continue
		}
		named = named || isYes(v["default"].value)
		if err := m.partition(v); err != nil {
			return err
		}
	}
	if !named && len(lines) > 0 {
		m.lose(&lines[0][0], "no partition is the default one: here the first is then; a [[rule]] can refuse what names none")
	}
	return nil
}

// partitionKeys are the keys for parameters whose values stay as they are.
func partitionKeys() map[string]string {
	return map[string]string{
		"state": "state", "maxtime": "max_time", "defaulttime": "default_time", "maxnodes": "max_nodes", "minnodes": "min_nodes",
		"prioritytier": "priority_tier", "priorityjobfactor": "priority_job_factor", "defmempercpu": "def_mem_per_cpu", "defmempernode": "def_mem_per_node",
		"maxmempercpu": "max_mem_per_cpu", "maxmempernode": "max_mem_per_node", "maxcpuspernode": "max_cpus_per_node", "qos": "qos", "alternate": "alternate",
		"default": "default", "hidden": "hidden", "rootonly": "root_only", "disablerootjobs": "disable_root_jobs", "lln": "lln",
		"allowaccounts": "allow_accounts", "denyaccounts": "deny_accounts", "allowgroups": "allow_groups", "allowqos": "allow_qos", "denyqos": "deny_qos",
	}
}

func (m *migration) partition(v values) error {
	t := m.add("partition")
	t.text("name", v["partitionname"].value)
	nodes, err := m.partitionNodes(v["nodes"])
	if err != nil {
		return err
	}
	t.text("nodes", nodes)
	for _, p := range sorted(v) {
		name := strings.ToLower(p.name)
		key := partitionKeys()[name]
		switch {
		case name == "partitionname" || name == "nodes":
		case slices.Contains([]string{"INFINITE", "UNLIMITED", "NONE", "ALL"}, strings.ToUpper(p.value)): // as if it were not there
		case key == "":
			m.partitionWord(t, name, &p)
		case slices.Contains([]string{"default", "hidden", "rootonly", "disablerootjobs", "lln"}, name):
			t.set(key, fmt.Sprint(isYes(p.value)))
		case strings.HasPrefix(name, "allow") || strings.HasPrefix(name, "deny"):
			t.list(key, splitWords(p.value))
		case name == "state":
			t.text(key, strings.ToUpper(p.value))
		case name == "maxtime" || name == "defaulttime" || name == "qos" || name == "alternate":
			t.text(key, p.value)
		default:
			t.set(key, p.value)
		}
	}
	m.partitionOwn(t, v)
	return nil
}

// partitionOwn writes what the whole cluster's settings say of each partition.
func (m *migration) partitionOwn(t *table, v values) {
	if _, said := v["disablerootjobs"]; m.noRoot && !said {
		t.set("disable_root_jobs", "true")
	}
	if _, said := v["lln"]; m.lln && !said {
		t.set("lln", "true")
	}
	if word := m.sharing(v); word != "" {
		t.text("oversubscribe", word)
	}
	if _, said := v["topology"]; m.topo != "" && !said {
		t.text("topology", m.topo)
	}
}

// sharing is the one word that stands here for OverSubscribe, Exclusive and ExclusiveUser; "" for none.
func (m *migration) sharing(v values) string {
	shared, said := v["oversubscribe"]
	word := strings.Replace(strings.ToUpper(shared.value), "EXCLUSIVE:", "EXCLUSIVE", 1)
	exclusive := strings.ToUpper(v["exclusive"].value)
	switch {
	case exclusive == "NODE" || word == "EXCLUSIVE" || m.linear && !said:
		return "EXCLUSIVE"
	case exclusive == "USER" || isYes(v["exclusiveuser"].value):
		if !isNone(word) {
			m.lose(&shared, "jobs do not share cores where nodes are for one user")
		}
		return "USER"
	case word == "NONE":
		return ""
	}
	return word
}

// partitionWord takes what changes its form.
func (m *migration) partitionWord(t *table, name string, p *pair) {
	word := strings.ToUpper(p.value)
	switch name {
	case "priority": // an old name of both
		t.set("priority_tier", p.value)
		t.set("priority_job_factor", p.value)
	case "oversubscribe", "shared", "exclusiveuser": // see sharing
	case "gracetime":
		t.text("grace_time", p.value+"s")
	case "preemptmode":
		mode, which := m.preemptWord(p)
		if mode != "" && m.preempts {
			t.text("preempt_mode", mode)
		}
		for _, w := range which {
			m.lose(&pair{p.place, p.name, w}, "preempt_mode of [policy] says so for all partitions")
		}
	case "topology":
		if near, known := m.networks[p.value]; near {
			t.text("topology", p.value)
		} else if !known {
			m.lose(p, "topology.yaml has none of that name")
		}
	case "tresbillingweights":
		t.list("tres_billing_weights", weights(p.value))
	case "allocnodes":
		m.lose(p, "jobs may be submitted from every host of the cluster")
	case "exclusive":
		if word != "NODE" && word != "USER" && !isNone(p.value) {
			m.lose(p, "jobs have to ask for it (--exclusive=topo)")
		}
	case "exclusivetopo", "defcpupergpu", "defmempergpu":
		if !isNone(p.value) {
			m.lose(p, "jobs have to ask for it (--exclusive=topo, --cpus-per-gpu, --mem-per-gpu)")
		}
	default:
		if !isNone(p.value) {
			m.lose(p, "has no counterpart")
		}
	}
}

// partitionNodes is the list of nodes: ALL, or names of nodes and of node sets.
func (m *migration) partitionNodes(p pair) (string, error) {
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

// nodeSet are the nodes of a set: those with a feature, and those that it names.
func (m *migration) nodeSet(name string) []string {
	var out []string
	for _, line := range m.hosts.sets {
		v := values{}.with(line, nil)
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
