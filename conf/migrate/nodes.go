package migrate

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
)

// hosts is what is said of nodes.
type hosts struct {
	port    string // of all daemons
	lines   [][]pair
	sets    [][]pair // of NodeSet
	devices []deviceLine
	groups  []nodeGroup
	future  []string // names that are not nodes yet
}

// nodeGroup is a line of NodeName.
type nodeGroup struct {
	names    []string
	features []string
}

// deviceLine is a line of gres.conf.
type deviceLine struct {
	nodes             map[string]bool // nil: all
	kind, model, file string
}

// values are the parameters of a line by their names in small letters, with those that an
// earlier line named DEFAULT has set.
type values map[string]pair

// with adds a line; of a parameter with several names the first of same stands for it.
func (v values) with(line []pair, same map[string]string) values {
	out := values{}
	for name, p := range v {
		out[name] = p
	}
	for _, p := range line {
		name := strings.ToLower(p.name)
		if first, ok := same[name]; ok {
			name = first
		}
		out[name] = p
	}
	return out
}

// nodes writes a table for each line of NodeName.
func (m *migration) nodes() error {
	if err := m.deviceLines(); err != nil {
		return err
	}
	same := map[string]string{"procs": "cpus", "features": "feature", "socketsperboard": "sockets"}
	defaults := values{}
	for _, line := range m.hosts.lines {
		v := defaults.with(line, same)
		if strings.EqualFold(line[0].value, "DEFAULT") {
			defaults = v
			continue
		}
		names, err := hostlist.Expand(line[0].value)
		if err != nil {
			return fmt.Errorf("%s:%d: %w", line[0].file, line[0].line, err)
		}
		if state := v["state"]; strings.EqualFold(state.value, "FUTURE") {
			m.lose(&line[0], "nodes that may come are added then: scontrol create NodeName=…")
			m.hosts.future = append(m.hosts.future, names...)
			continue
		}
		m.hosts.groups = append(m.hosts.groups, nodeGroup{names, splitWords(v["feature"].value)})
		m.node(v, names)
	}
	return nil
}

// node writes nodes of one shape.
func (m *migration) node(v values, names []string) {
	t := m.add("node")
	first := v["nodename"]
	t.text("names", first.value)
	m.size(t, v, &first)
	for _, p := range sorted(v) {
		switch name := strings.ToLower(p.name); name {
		case "nodename", "cpus", "procs", "boards", "sockets", "socketsperboard", "corespersocket", "threadspercore", "realmemory":
		case "feature", "features":
			t.list("features", splitWords(p.value))
		case "weight", "tmpdisk", "memspeclimit", "corespeccount":
			t.set(map[string]string{"weight": "weight", "tmpdisk": "tmp_disk", "memspeclimit": "mem_spec", "corespeccount": "core_spec"}[name], p.value)
		case "nodeaddr":
			t.list("addresses", []string{p.value})
		case "gres":
			m.gres(t, &p, names)
		case "state":
			m.nodeState(&p)
		case "reason", "port":
		case "nodehostname":
			m.skip(&p, "a node's name here is that of its certificate, and its host may have another")
		default:
			m.lose(&p, "has no counterpart")
		}
	}
	port := m.hosts.port
	if p, own := v["port"]; own {
		port = p.value
	}
	if strings.ContainsAny(port, "[-") {
		t.text("port", port)
	} else if port != "" {
		t.set("port", port)
	}
}

// sorted gives the parameters by name.
func sorted(v values) []pair {
	var out []pair
	for _, p := range v {
		out = append(out, p)
	}
	slices.SortFunc(out, func(a, b pair) int { return strings.Compare(strings.ToLower(a.name), strings.ToLower(b.name)) })
	return out
}

// size writes CPUs and memory.
func (m *migration) size(t *table, v values, first *pair) {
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
			m.skip(first, "CPUs alone are taken as the cores of one socket")
		}
	case v["corespersocket"].value == "":
		t.set("cores", "1")
	}
	memory := v["realmemory"].value
	if memory == "" {
		memory = "1"
		m.lose(first, "its memory is not known: correct memory = 1 (free -m says how much there is)")
	}
	t.set("memory", memory)
}

func (m *migration) nodeState(p *pair) {
	switch strings.ToUpper(p.value) {
	case "UNKNOWN", "UP", "IDLE":
	case "CLOUD":
		m.lose(p, "these nodes count as down until their daemons register; what starts them is yours")
	default:
		m.lose(p, "the state of nodes is not in the file: scontrol update NodeName=… State="+strings.ToUpper(p.value)+" Reason=…")
	}
}

// gres writes the devices of nodes, with their files where gres.conf names one for each.
func (m *migration) gres(t *table, p *pair, names []string) {
	var items []string
	files := map[string][]string{}
	total := map[string]int{}
	for _, word := range splitWords(p.value) {
		item, _, _ := strings.Cut(word, "(")
		fields := strings.Split(strings.TrimSuffix(item, ":no_consume"), ":")
		kind := fields[0]
		count := 1
		if n, ok := amount(fields[len(fields)-1]); ok && len(fields) > 1 {
			count = n
			fields = fields[:len(fields)-1]
		}
		model := ""
		if len(fields) > 1 {
			model = ":" + fields[1]
		}
		switch {
		case strings.HasSuffix(item, ":no_consume"):
			m.lose(&pair{p.place, p.name, word}, "is given to one job at a time")
		case kind == "shard":
			model = "" // they are of the node's GPUs
		case kind == "mps":
			m.lose(&pair{p.place, p.name, word}, "is counted, but belongs to no GPU: shard does")
		}
		items = append(items, fmt.Sprintf("%s%s:%d", kind, model, count))
		own := m.deviceFiles(names[0], kind, strings.TrimPrefix(model, ":"))
		if i := slices.IndexFunc(names, func(n string) bool {
			return !slices.Equal(own, m.deviceFiles(n, kind, strings.TrimPrefix(model, ":")))
		}); i > 0 {
			m.lose(&pair{p.place, p.name, word}, "gres.conf has other files for "+names[i]+" than for "+names[0]+": write devices in a [[node]] for each")
			own = nil
		}
		files[kind] = append(files[kind], own...)
		total[kind] += count
	}
	t.list("gres", items)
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

// amount reads 8, 400G or 2k, in units of 1024.
func amount(s string) (int, bool) {
	digits := strings.TrimRight(s, "kKmMgGtT")
	n, err := strconv.Atoi(digits)
	shift, ok := map[string]int{"": 0, "k": 10, "m": 20, "g": 30, "t": 40}[strings.ToLower(s[len(digits):])]
	return n << shift, err == nil && ok && digits != ""
}

// deviceLines reads gres.conf.
func (m *migration) deviceLines() error {
	lines, err := m.beside("gres.conf")
	for _, line := range lines {
		for i := range line {
			switch p := &line[i]; strings.ToLower(p.name) {
			case "nodename", "name", "type", "file", "count":
			case "cores", "cpus", "links", "autodetect", "multiplefiles":
				m.skip(p, "nodes find out which cores, links and slices their devices have")
			case "flags":
				if !strings.EqualFold(p.value, "CountOnly") { // as all devices without files are
					m.lose(p, "has no counterpart")
				}
			default:
				m.lose(p, "has no counterpart")
			}
		}
		v := values{}.with(line, nil)
		one := deviceLine{kind: v["name"].value, model: v["type"].value, file: v["file"].value}
		if p, named := v["nodename"]; named {
			names, err := hostlist.Expand(p.value)
			if err != nil {
				return fmt.Errorf("%s:%d: %w", p.file, p.line, err)
			}
			one.nodes = map[string]bool{}
			for _, n := range names {
				one.nodes[n] = true
			}
		}
		m.hosts.devices = append(m.hosts.devices, one)
	}
	return err
}

// deviceFiles are the files that gres.conf has for devices of a node.
func (m *migration) deviceFiles(node, kind, model string) []string {
	var out []string
	for _, d := range m.hosts.devices {
		if d.kind != kind || d.file == "" || model != "" && d.model != "" && d.model != model || d.nodes != nil && !d.nodes[node] {
			continue
		}
		if list, err := hostlist.Expand(d.file); err == nil {
			out = append(out, list...)
		}
	}
	return out
}
