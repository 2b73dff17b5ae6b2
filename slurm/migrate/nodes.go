package migrate

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
	"muster/slurm/slurmconf"
)

// sampleNode is a valid [[node]] table, to which validateFragment's callers add a key.
const sampleNode = "[[node]]\nnames = \"n\"\ncpus = 1\nmemory = 1\n"

// maxMegabytes is the largest size that cluster.toml accepts.
const maxMegabytes = 1<<43 - 1

// nodeBatch is a set of nodes from one NodeName line that fit into one [[node]] table.
type nodeBatch struct {
	nodes []slurmconf.Node
	key   nodeBatchKey
}

// nodeBatchKey holds the settings that Slurm keeps per node and Muster per table.
type nodeBatchKey struct {
	state, reason string
	devices       string // value of the devices key
}

// importNodes writes the [[node]] tables.
func (m *migration) importNodes(devices *gresConf) {
	for i := range m.slurm.NodeGroups {
		group := &m.slurm.NodeGroups[i]
		resources := m.nodeGRES(group.Params.Get("Gres"))
		var batches []nodeBatch
		for _, n := range group.Nodes {
			key := nodeBatchKey{state: n.State, reason: n.Reason, devices: m.deviceFiles(devices, n.Name, resources)}
			at := slices.IndexFunc(batches, func(b nodeBatch) bool { return b.key == key })
			if at < 0 {
				at = len(batches)
				batches = append(batches, nodeBatch{key: key})
			}
			batches[at].nodes = append(batches[at].nodes, n)
		}
		for _, batch := range batches {
			t := m.addTable("node")
			m.writeNodeAddresses(t, group.Params, batch.nodes)
			m.writeNodeShape(t, group)
			t.setList("gres", formatGRES(resources)) // even if empty: Slurm offers no GPUs that it only detects
			if batch.key.devices != "" {
				t.set("devices", batch.key.devices)
			}
			m.writeNodeState(t, group.Params, batch.key)
			for _, p := range group.Params[1:] {
				m.convertNodeParam(t, p)
			}
		}
	}
}

// writeNodeAddresses writes the names, addresses and ports of nodes.
func (m *migration) writeNodeAddresses(t *table, params slurmconf.Line, nodes []slurmconf.Node) {
	var names, addresses, ports []string
	for _, n := range nodes {
		names = append(names, n.Name)
		addresses = append(addresses, n.Address)
		ports = append(ports, strconv.Itoa(int(n.Port)))
	}
	if at := slices.IndexFunc(names, func(name string) bool { return safeName(name) != name }); at >= 0 {
		m.noteRenamed(params[0], names[at])
	}
	t.setString("names", formatNames(names))
	if !slices.Equal(addresses, names) {
		header := fmt.Sprintf("[[node]]\nnames = \"n[1-%d]\"\ncpus = 1\nmemory = 1\n", len(names))
		source := params.Get("NodeAddr")
		if !source.IsSet() {
			source = params.Get("NodeHostname")
		}
		if list := m.acceptedItems(source, header, "addresses", []string{hostlist.Compress(addresses)}); len(list) > 0 {
			t.setList("addresses", list)
		}
	}
	switch {
	case len(slices.Compact(slices.Clone(ports))) > 1:
		t.setString("port", hostlist.Compress(ports))
	case ports[0] != "6818":
		t.set("port", ports[0])
	}
	hasOtherHostname := func(n slurmconf.Node) bool {
		short, _, _ := strings.Cut(n.Hostname, ".")
		return n.Hostname != n.Name && short != n.Name
	}
	if slices.ContainsFunc(nodes, hasOtherHostname) {
		m.noteCarried(params.Get("NodeHostname"), "a node is identified by its certificate, not its host name; join these hosts with muster join --name NODENAME")
	}
}

// writeNodeShape writes the CPU layout, memory and disk of nodes.
func (m *migration) writeNodeShape(t *table, group *slurmconf.NodeGroup) {
	s := group.Shape
	line := group.Params[0]
	if s.CPUs < s.Sockets*s.CoresPerSocket {
		m.noteLost(line, fmt.Sprintf("CPUs counts whole sockets, which is not supported; imported as %d sockets of one core, so a job gets one core per CPU", s.Sockets))
		s.CoresPerSocket = 1
		s.ThreadsPerCore = 1
	}
	if s.Sockets*s.CoresPerSocket*s.ThreadsPerCore > math.MaxUint16 {
		m.noteLost(line, "a node has at most 65535 CPUs; imported with one CPU")
		s = slurmconf.Shape{CPUs: 1, Boards: 1, Sockets: 1, CoresPerSocket: 1, ThreadsPerCore: 1, MemoryMB: s.MemoryMB}
	}
	if s.CoreSpecCount >= s.Sockets*s.CoresPerSocket {
		m.noteLost(line, "the specialized cores would leave no core for jobs, so one core is not reserved")
		s.CoreSpecCount = s.Sockets*s.CoresPerSocket - 1
	}
	if !group.Params.Get("RealMemory").IsSet() {
		m.noteCarried(line, "RealMemory is not set, which means 1 MB; replace memory = 1 with the real size (see free -m) if jobs request memory")
	}
	for _, field := range []struct {
		key       string
		value     uint64
		isDefault bool
	}{
		{"cpus", s.CPUs, false},
		{"boards", s.Boards, s.Boards == 1},
		{"sockets", s.Sockets, false},
		{"cores", s.CoresPerSocket, false},
		{"threads", s.ThreadsPerCore, false},
		{"memory", max(1, s.MemoryMB), false},
		{"tmp_disk", min(s.TmpDiskMB, math.MaxUint32), false},
		{"core_spec", s.CoreSpecCount, s.CoreSpecCount == 0},
		{"mem_spec", s.MemSpecMB, s.MemSpecMB == 0},
	} {
		if !field.isDefault {
			t.setInt(field.key, int64(min(field.value, maxMegabytes)))
		}
	}
}

// writeNodeState writes the initial state of nodes and its reason.
func (m *migration) writeNodeState(t *table, params slurmconf.Line, key nodeBatchKey) {
	state := key.state
	switch {
	case state == "EXTERNAL":
		m.noteLost(params[0], "external nodes are not supported; imported as FUTURE, so they get no jobs")
		state = "FUTURE"
	case state == "CLOUD" && !m.savesPower():
		m.noteCarried(params.Get("State"), "without [power] programs, cloud nodes get jobs only after they are started by other means")
	}
	if state != "UNKNOWN" {
		t.setString("state", state)
	}
	switch {
	case key.reason == "":
	case state == "UNKNOWN" || state == "CLOUD":
		m.noteUnneeded(params[0], "its Reason is omitted, because the nodes are in service")
	default:
		t.setString("reason", key.reason)
	}
}

// convertNodeParam converts a parameter that describes neither hardware, addresses nor state.
func (m *migration) convertNodeParam(t *table, p slurmconf.Param) {
	switch strings.ToLower(p.Name) {
	case "boards", "corespeccount", "corespersocket", "cpus", "gres", "memspeclimit", "nodeaddr", "nodehostname", "port",
		"procs", "realmemory", "reason", "sockets", "socketsperboard", "state", "threadspercore", "tmpdisk", "topology":
	case "feature":
		if features := m.acceptedItems(p, sampleNode, "features", p.List()); len(features) > 0 {
			t.setList("features", features)
		}
	case "weight":
		weight, _ := p.Uint()
		t.setInt("weight", int64(min(weight, math.MaxUint32-1)))
	case "suspendtime":
		m.writeSuspendTime(t, p)
	case "cpuspeclist":
		m.noteLost(p, "imported as core_spec, which reserves the same number of cores but not necessarily the same cores")
	case "cpubind":
		m.noteLost(p, "tasks are bound according to srun --cpu-bind; there is no default per node")
	case "bcastaddr":
		m.noteLost(p, "sbcast uses the node's ordinary address")
	case "restrictedcorespergpu":
		if cores, _ := p.Uint(); cores > 0 {
			t.setInt("restricted_cores_per_gpu", int64(min(cores, math.MaxUint16)))
		}
	default:
		m.noteUnknown(p)
	}
}

// writeSuspendTime converts the SuspendTime of a node or partition.
func (m *migration) writeSuspendTime(t *table, p slurmconf.Param) {
	seconds, isNumber := p.Uint()
	switch {
	case !m.savesPower():
		m.noteUnneeded(p, "has no effect without power saving programs")
	case !isNumber || seconds >= math.MaxUint32: // NONE, INFINITE or -1
		t.setString("suspend_time", "INFINITE")
	default:
		t.setString("suspend_time", fmt.Sprintf("%ds", seconds))
	}
}
