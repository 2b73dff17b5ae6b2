package slurmconf

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
)

// NodeGroup holds the nodes of one NodeName line.
type NodeGroup struct {
	// Params starts with NodeName and includes the parameters inherited from NodeName=DEFAULT.
	// Features is stored as Feature.
	Params Line
	Nodes  []Node
	Shape  Shape
}

// Node holds the settings that can differ between the nodes of a NodeName line.
type Node struct {
	Name     string
	Hostname string
	Address  string
	Port     uint16
	// State is UNKNOWN, DOWN, DRAIN, FAIL, FUTURE, CLOUD or EXTERNAL. States that end when slurmd
	// registers, such as IDLE, count as UNKNOWN.
	State  string
	Reason string
}

// Shape is the hardware of a node after Slurm has inferred the missing counts and corrected
// inconsistent ones. CPUs equals the number of sockets, of cores or of threads.
type Shape struct {
	CPUs           uint64
	Boards         uint64
	Sockets        uint64 // on all boards
	CoresPerSocket uint64
	ThreadsPerCore uint64
	CoreSpecCount  uint64 // also counts the cores of CPUSpecList
	MemoryMB       uint64
	MemSpecMB      uint64
	TmpDiskMB      uint64
}

// nodeNumbers lists the numeric node parameters with their maximum values.
var nodeNumbers = map[string]uint64{
	"boards": math.MaxUint16, "corespeccount": math.MaxUint16, "corespersocket": math.MaxUint16,
	"cpus": math.MaxUint16, "procs": math.MaxUint16, "sockets": math.MaxUint16, "socketsperboard": math.MaxUint16,
	"threadspercore": math.MaxUint16, "tmpdisk": math.MaxUint32, "weight": math.MaxUint32,
	"memspeclimit": math.MaxUint64, "realmemory": math.MaxUint64,
}

// addNodes processes the NodeName lines.
func (c *Config) addNodes(lines []Line) error {
	var defaults Line
	defined := map[string]Param{}
	for _, line := range lines {
		line = c.dropOverridden(line)
		if err := checkNumbers(line, nodeNumbers); err != nil {
			return err
		}
		if strings.EqualFold(line[0].Value, "DEFAULT") {
			defaults = line.inherit(defaults)
			continue
		}
		params := c.resolveFeatures(line).inherit(c.resolveFeatures(defaults))
		params = c.applyPrecedence(params, []precedence{{"CPUs", "Procs"}, {"SocketsPerBoard", "Sockets"}})
		nodes, err := c.expandNodes(params)
		if err != nil {
			return err
		}
		for _, n := range nodes {
			if first, isDuplicate := defined[n.Name]; isDuplicate {
				return line[0].errorf("node %s is already defined at %s:%d", n.Name, first.File, first.Line)
			}
			defined[n.Name] = line[0]
		}
		if len(defined) > maxNodes {
			return line[0].errorf("the configuration exceeds the limit of %d nodes", maxNodes)
		}
		c.NodeGroups = append(c.NodeGroups, NodeGroup{Params: params, Nodes: nodes, Shape: c.nodeShape(params)})
	}
	return nil
}

// inherit returns the line followed by the defaults that it does not override.
func (l Line) inherit(defaults Line) Line {
	merged := slices.Clone(l)
	for _, p := range defaults {
		if !l.Get(p.Name).IsSet() {
			merged = append(merged, p)
		}
	}
	return merged
}

// checkNumbers returns an error if a numeric parameter is malformed or exceeds its maximum.
func checkNumbers(line Line, maxima map[string]uint64) error {
	for _, p := range line {
		maximum, isNumeric := maxima[strings.ToLower(p.Name)]
		n, ok := p.Uint()
		if isNumeric && (!ok || n > maximum && n != Infinite) {
			return p.errorf("want a number from 0 to %d", maximum)
		}
	}
	return nil
}

// resolveFeatures returns a copy of the line in which Features is renamed to Feature.
func (c *Config) resolveFeatures(line Line) Line {
	line = slices.Clone(c.applyPrecedence(line, []precedence{{"Feature", "Features"}}))
	for i := range line {
		if line[i].Is("Features") {
			line[i].Name = "Feature"
		}
	}
	return line
}

// expandNodes returns the nodes of a NodeName line.
func (c *Config) expandNodes(params Line) ([]Node, error) {
	names, err := hostlist.Expand(params[0].Value)
	if err != nil {
		return nil, params[0].errorf("%w", err)
	}
	hostnames, err := expandPerNode(cmp.Or(params.Get("NodeHostname"), params[0]), len(names))
	if err != nil {
		return nil, err
	}
	addresses, err := expandPerNode(cmp.Or(params.Get("NodeAddr"), params.Get("NodeHostname"), params[0]), len(names))
	if err != nil {
		return nil, err
	}
	ports, err := c.nodePorts(params.Get("Port"), len(names))
	if err != nil {
		return nil, err
	}
	state, err := nodeState(params.Get("State"))
	if err != nil {
		return nil, err
	}
	nodes := make([]Node, len(names))
	for i, name := range names {
		nodes[i] = Node{Name: name, Hostname: hostnames[i], Address: addresses[i], Port: ports[i], State: state, Reason: params.Get("Reason").Value}
	}
	return nodes, nil
}

// expandPerNode expands a host list that has either one item for each node or one for all.
func expandPerNode(p Param, nodes int) ([]string, error) {
	items, err := hostlist.Expand(p.Value)
	switch {
	case err != nil:
		return nil, p.errorf("%w", err)
	case len(items) == 1:
		return slices.Repeat(items, nodes), nil
	case len(items) != nodes:
		return nil, p.errorf("%d values for %d nodes; give a single value or one per node", len(items), nodes)
	}
	return items, nil
}

// nodePorts returns the port of each node, given the Port parameter of their line.
func (c *Config) nodePorts(p Param, nodes int) ([]uint16, error) {
	if p.Value == "" {
		p = c.Get("SlurmdPort")
	}
	if !strings.HasPrefix(p.Value, "[") && strings.ContainsAny(p.Value, "-,") {
		p.Value = "[" + p.Value + "]"
	}
	items, err := expandPerNode(p, nodes)
	if err != nil {
		return nil, err
	}
	ports := make([]uint16, nodes)
	for i, item := range items {
		port, err := strconv.ParseUint(item, 10, 16)
		if err != nil || port == 0 {
			return nil, p.errorf("want ports from 1 to 65535")
		}
		ports[i] = uint16(port)
	}
	return ports, nil
}

// nodeState returns the Node.State for a State parameter.
func nodeState(p Param) (string, error) {
	value := strings.ToUpper(p.Value)
	for _, state := range []string{"DOWN", "DRAIN", "FAIL", "FUTURE", "CLOUD", "EXTERNAL"} {
		if strings.HasPrefix(value, state) {
			return state, nil
		}
	}
	if !slices.Contains([]string{"", "UNKNOWN", "IDLE", "ALLOCATED", "MIXED", "ERROR", "UP"}, value) {
		return "", p.errorf("want UNKNOWN, CLOUD, FUTURE, DOWN, DRAIN or FAIL")
	}
	return "UNKNOWN", nil
}

// nodeShape computes the hardware of the nodes on a line.
func (c *Config) nodeShape(params Line) Shape {
	count := func(p Param) uint64 {
		n, _ := p.Uint()
		if p.IsSet() && n == 0 {
			c.warn(p, "Slurm uses 1 instead")
		}
		return min(max(n, 1), math.MaxUint16)
	}
	cpus := cmp.Or(params.Get("CPUs"), params.Get("Procs"))
	s := Shape{
		CPUs:           count(cpus),
		Boards:         count(params.Get("Boards")),
		CoresPerSocket: count(params.Get("CoresPerSocket")),
		ThreadsPerCore: count(params.Get("ThreadsPerCore")),
		MemoryMB:       1,
	}
	threadsPerSocket := s.CoresPerSocket * s.ThreadsPerCore
	switch {
	case params.Get("SocketsPerBoard").IsSet():
		s.Sockets = s.Boards * count(params.Get("SocketsPerBoard"))
	case params.Get("Sockets").IsSet():
		s.Sockets = count(params.Get("Sockets"))
	case cpus.IsSet() && s.CPUs%threadsPerSocket == 0:
		s.Sockets = s.CPUs / threadsPerSocket
	default:
		s.Sockets = s.Boards
	}
	if s.Sockets < s.Boards {
		c.warn(params.Get("Boards"), "there are fewer sockets than boards, so Slurm uses 1 board")
		s.Boards = 1
	}
	threads := s.Sockets * threadsPerSocket
	if !cpus.IsSet() {
		s.CPUs = threads
	}
	if s.CPUs != s.Sockets && s.CPUs != s.Sockets*s.CoresPerSocket && s.CPUs != threads {
		c.warn(cpus, fmt.Sprintf("matches neither the sockets, the cores nor the threads, so Slurm uses %d", threads))
		s.CPUs = threads
	}
	s.CoreSpecCount = c.specializedCores(params, &s)
	if p := params.Get("RealMemory"); p.IsSet() {
		s.MemoryMB, _ = p.Uint()
	}
	s.TmpDiskMB, _ = params.Get("TmpDisk").Uint()
	s.MemSpecMB, _ = params.Get("MemSpecLimit").Uint()
	if s.MemSpecMB > 0 && s.MemSpecMB >= s.MemoryMB {
		c.warn(params.Get("MemSpecLimit"), "Slurm ignores it because it is not less than RealMemory")
		s.MemSpecMB = 0
	}
	return s
}

// specializedCores returns the number of cores that CPUSpecList or CoreSpecCount reserves.
func (c *Config) specializedCores(params Line, s *Shape) uint64 {
	countParam := params.Get("CoreSpecCount")
	count, _ := countParam.Uint()
	if list := params.Get("CPUSpecList"); list.IsSet() {
		cores := coresOfCPUs(list.Value, s)
		if cores > 0 {
			if count > 0 {
				c.warn(countParam, "Slurm ignores it because CPUSpecList is set")
			}
			return cores
		}
		c.warn(list, "Slurm ignores it because it is not a list of the node's CPUs")
	}
	if count >= s.Sockets*s.CoresPerSocket {
		c.warn(countParam, "leaves no cores for jobs, so Slurm uses 1")
		return 1
	}
	return count
}

// coresOfCPUs returns the number of cores that contain the CPUs of a list such as 0-3,8. It returns
// 0 if the list is invalid.
func coresOfCPUs(list string, s *Shape) uint64 {
	ids, err := hostlist.Expand("[" + list + "]")
	if err != nil {
		return 0
	}
	cpusPerCore := max(1, s.CPUs/(s.Sockets*s.CoresPerSocket))
	cores := map[uint64]bool{}
	for _, text := range ids {
		id, err := strconv.ParseUint(text, 10, 16)
		if err != nil || id >= s.CPUs {
			return 0
		}
		cores[id/cpusPerCore] = true
	}
	return uint64(len(cores))
}

// applyDownNodes sets the state and reason of the nodes on the DownNodes lines.
func (c *Config) applyDownNodes(lines []Line) {
	byName := map[string]*Node{}
	for _, group := range c.NodeGroups {
		for i := range group.Nodes {
			byName[group.Nodes[i].Name] = &group.Nodes[i]
		}
	}
	for _, line := range lines {
		state, stateErr := nodeState(cmp.Or(line.Get("State"), Param{Value: "DOWN"}))
		names, listErr := hostlist.Expand(line[0].Value)
		if stateErr != nil || listErr != nil {
			c.warn(line[0], "Slurm ignores the line because its state or node list is invalid")
			continue
		}
		for _, name := range names {
			n := byName[name]
			if n == nil {
				c.warn(line[0], "Slurm ignores the nodes that are not defined")
				continue
			}
			if state != "UNKNOWN" {
				n.State = state
			}
			n.Reason = cmp.Or(line.Get("Reason").Value, "Set in slurm.conf")
		}
	}
}
