package migrate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/internal/hostlist"
)

// nodeParams collects the parameters that describe nodes.
type nodeParams struct {
	port    string    // SlurmdPort
	lines   [][]param // NodeName lines
	sets    [][]param // NodeSet lines
	devices []gresLine
	groups  []nodeGroup
	future  []string // nodes with State=FUTURE
}

// nodeGroup holds the nodes and features of one NodeName line.
type nodeGroup struct {
	names    []string
	features []string
}

// gresLine is one line of gres.conf.
type gresLine struct {
	nodes             map[string]bool // nil means all nodes
	kind, model, file string
}

// paramSet holds the parameters of one line by lowercase name, including those inherited from an
// earlier DEFAULT line.
type paramSet map[string]param

// with returns a copy of v extended by line. aliases maps alternative parameter names to their
// canonical name.
func (v paramSet) with(line []param, aliases map[string]string) paramSet {
	out := paramSet{}
	for name, p := range v {
		out[name] = p
	}
	for _, p := range line {
		name := strings.ToLower(p.name)
		if canonical, ok := aliases[name]; ok {
			name = canonical
		}
		out[name] = p
	}
	return out
}

// importNodes writes a [[node]] for each NodeName line.
func (m *migration) importNodes() error {
	if err := m.readGRESConf(); err != nil {
		return err
	}
	aliases := map[string]string{"procs": "cpus", "features": "feature", "socketsperboard": "sockets"}
	defaults := paramSet{}
	for _, line := range m.hosts.lines {
		v := defaults.with(line, aliases)
		if strings.EqualFold(line[0].value, "DEFAULT") {
			defaults = v
			continue
		}
		names, err := hostlist.Expand(line[0].value)
		if err != nil {
			return fmt.Errorf("%s:%d: %w", line[0].file, line[0].line, err)
		}
		if state := v["state"]; strings.EqualFold(state.value, "FUTURE") {
			m.noteLost(&line[0], "FUTURE nodes are omitted; add them when they arrive with scontrol create NodeName=…")
			m.hosts.future = append(m.hosts.future, names...)
			continue
		}
		m.hosts.groups = append(m.hosts.groups, nodeGroup{names, splitList(v["feature"].value)})
		m.writeNode(v, names)
	}
	return nil
}

// writeNode writes the [[node]] table for one NodeName line.
func (m *migration) writeNode(v paramSet, names []string) {
	t := m.addTable("node")
	first := v["nodename"]
	t.setString("names", first.value)
	m.writeNodeSize(t, v, &first)
	for _, p := range sortedParams(v) {
		switch name := strings.ToLower(p.name); name {
		case "nodename", "cpus", "procs", "boards", "sockets", "socketsperboard", "corespersocket", "threadspercore", "realmemory":
		case "feature", "features":
			t.setList("features", splitList(p.value))
		case "weight", "tmpdisk", "memspeclimit", "corespeccount":
			t.set(map[string]string{"weight": "weight", "tmpdisk": "tmp_disk", "memspeclimit": "mem_spec", "corespeccount": "core_spec"}[name], p.value)
		case "nodeaddr":
			t.setList("addresses", []string{p.value})
		case "gres":
			m.writeGRES(t, &p, names)
		case "state":
			m.noteNodeState(&p)
		case "reason", "port":
		case "nodehostname":
			m.noteUnneeded(&p, "not needed: nodes are identified by their certificate, whatever their host name")
		default:
			m.noteLost(&p, "not supported")
		}
	}
	port := m.hosts.port
	if p, ok := v["port"]; ok {
		port = p.value
	}
	if strings.ContainsAny(port, "[-") {
		t.setString("port", port)
	} else if port != "" {
		t.set("port", port)
	}
}

// sortedParams returns the parameters ordered by name.
func sortedParams(v paramSet) []param {
	var out []param
	for _, p := range v {
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b param) int { return strings.Compare(strings.ToLower(a.name), strings.ToLower(b.name)) })
	return out
}

// writeNodeSize writes a node's CPU layout and memory.
func (m *migration) writeNodeSize(t *table, v paramSet, first *param) {
	parts := 0
	for _, k := range [][2]string{{"sockets", "sockets"}, {"corespersocket", "cores"}, {"threadspercore", "threads"}, {"boards", "boards"}} {
		if p, ok := v[k[0]]; ok {
			t.set(k[1], p.value)
			if k[1] != "boards" {
				parts++
			}
		}
	}
	cpus, counted := v["cpus"]
	switch {
	case counted:
		t.set("cpus", cpus.value)
		if parts == 0 {
			m.noteUnneeded(first, "no CPU layout given; the CPUs are imported as cores of one socket")
		}
	case v["corespersocket"].value == "":
		t.set("cores", "1")
	}
	memory := v["realmemory"].value
	if memory == "" {
		memory = "1"
		m.noteLost(first, "RealMemory is not set; replace memory = 1 with the real size (see free -m)")
	}
	t.set("memory", memory)
}

func (m *migration) noteNodeState(p *param) {
	switch strings.ToUpper(p.value) {
	case "UNKNOWN", "UP", "IDLE":
	case "CLOUD":
		m.noteLost(p, "cloud nodes count as down until their noded registers; Muster does not start them")
	default:
		m.noteLost(p, "node states are not part of cluster.toml; use scontrol update NodeName=… State="+strings.ToUpper(p.value)+" Reason=…")
	}
}

// writeGRES writes a node's GRES, with their device files if gres.conf lists one per device.
func (m *migration) writeGRES(t *table, p *param, names []string) {
	var items []string
	files := map[string][]string{}
	total := map[string]int{}
	for _, entry := range splitList(p.value) {
		item, _, _ := strings.Cut(entry, "(")
		item, noConsume := gres.CutNoConsume(item)
		fields := strings.Split(item, ":")
		kind := fields[0]
		count := 1
		if n, ok := parseAmount(fields[len(fields)-1]); ok && len(fields) > 1 {
			count = n
			fields = fields[:len(fields)-1]
		}
		model := ""
		if len(fields) > 1 {
			model = ":" + fields[1]
		}
		switch {
		case kind == "shard":
			model = "" // shards take their type from the node's GPUs
		case kind == "mps":
			m.noteLost(p.withValue(entry), "imported as a plain count that is not tied to any GPU; use shard instead")
		}
		devFiles := m.deviceFiles(names[0], kind, strings.TrimPrefix(model, ":"))
		differs := func(node string) bool {
			return !slices.Equal(devFiles, m.deviceFiles(node, kind, strings.TrimPrefix(model, ":")))
		}
		if i := slices.IndexFunc(names, differs); i > 0 {
			m.noteLost(p.withValue(entry), "gres.conf lists different files for "+names[i]+" and "+names[0]+"; set devices in a separate [[node]] for each")
			devFiles = nil
		}
		isDevice := len(devFiles) > 0 || slices.Contains([]string{"gpu", "npu", "mlu", "dcu", gres.Shard, gres.HugePages}, kind)
		if noConsume && isDevice {
			m.noteLost(p.withValue(entry), "no_consume does not apply to devices; each is allocated to one job at a time")
		} else if noConsume {
			model += ":no_consume"
		}
		items = append(items, fmt.Sprintf("%s%s:%d", kind, model, count))
		files[kind] = append(files[kind], devFiles...)
		total[kind] += count
	}
	t.setList("gres", items)
	var named []string
	for _, kind := range sortedKinds(files) {
		if len(files[kind]) == total[kind] {
			named = append(named, kind+" = "+strconv.Quote(hostlist.Compress(files[kind])))
		}
	}
	if len(named) > 0 {
		t.set("devices", "{ "+strings.Join(named, ", ")+" }")
	}
}

func sortedKinds(files map[string][]string) []string {
	var out []string
	for kind := range files {
		out = append(out, kind)
	}
	slices.Sort(out)
	return out
}

// parseAmount parses a count such as 8, 2k or 400G, where suffixes are powers of 1024.
func parseAmount(s string) (int, bool) {
	digits := strings.TrimRight(s, "kKmMgGtT")
	n, err := strconv.Atoi(digits)
	shift, ok := map[string]int{"": 0, "k": 10, "m": 20, "g": 30, "t": 40}[strings.ToLower(s[len(digits):])]
	return n << shift, err == nil && ok && digits != ""
}

// readGRESConf reads gres.conf.
func (m *migration) readGRESConf() error {
	lines, err := m.readOptional("gres.conf")
	for _, line := range lines {
		for i := range line {
			switch p := &line[i]; strings.ToLower(p.name) {
			case "nodename", "name", "type", "file", "count":
			case "cores", "cpus", "links", "autodetect", "multiplefiles":
				m.noteUnneeded(p, "not needed: nodes detect the cores, links and slices of their devices")
			case "flags":
				if !strings.EqualFold(p.value, "CountOnly") { // CountOnly is implied for all GRES without files
					m.noteLost(p, "not supported")
				}
			default:
				m.noteLost(p, "not supported")
			}
		}
		v := paramSet{}.with(line, nil)
		entry := gresLine{kind: v["name"].value, model: v["type"].value, file: v["file"].value}
		if p, named := v["nodename"]; named {
			names, err := hostlist.Expand(p.value)
			if err != nil {
				return fmt.Errorf("%s:%d: %w", p.file, p.line, err)
			}
			entry.nodes = map[string]bool{}
			for _, n := range names {
				entry.nodes[n] = true
			}
		}
		m.hosts.devices = append(m.hosts.devices, entry)
	}
	return err
}

// deviceFiles returns the files that gres.conf lists for a node's GRES of the given name and type.
func (m *migration) deviceFiles(node, kind, model string) []string {
	var out []string
	for _, d := range m.hosts.devices {
		otherModel := model != "" && d.model != "" && d.model != model
		otherNode := d.nodes != nil && !d.nodes[node]
		if d.kind != kind || d.file == "" || otherModel || otherNode {
			continue
		}
		if list, err := hostlist.Expand(d.file); err == nil {
			out = append(out, list...)
		}
	}
	return out
}
