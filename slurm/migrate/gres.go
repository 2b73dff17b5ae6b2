package migrate

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"muster/gres"
	"muster/internal/hostlist"
	"muster/slurm/slurmconf"
)

var socketBindingRE = regexp.MustCompile(`\([^)]*\)`)

// gresItem is one entry of a node's Gres.
type gresItem struct {
	name, model string
	count       uint64
	noConsume   bool
}

func (g gresItem) String() string {
	text := g.name
	if g.model != "" {
		text += ":" + g.model
	}
	if g.noConsume {
		text += ":no_consume"
	}
	return text + ":" + strconv.FormatUint(g.count, 10)
}

func formatGRES(items []gresItem) []string {
	texts := make([]string, len(items))
	for i, item := range items {
		texts[i] = item.String()
	}
	return texts
}

// parseGRESItem parses name[:type][:no_consume][:count].
func parseGRESItem(text string) gresItem {
	fields := strings.Split(text, ":")
	item := gresItem{name: fields[0], count: 1}
	for i, field := range fields[1:] {
		count, isCount := gres.ParseCount(field)
		switch {
		case isCount && i == len(fields)-2:
			item.count = count
		case strings.EqualFold(field, "no_consume"):
			item.noConsume = true
		default:
			item.model = field
		}
	}
	return item
}

// nodeGRES returns the resources of a Gres parameter that can be scheduled.
func (m *migration) nodeGRES(p slurmconf.Param) []gresItem {
	types := m.slurm.Get("GresTypes")
	if p.Value != "" && !types.IsSet() {
		m.noteLost(types, "Slurm ignores the Gres of all nodes without this parameter; they are imported and scheduled, so jobs must request them")
	}
	var items []gresItem
	var gpus, shards uint64
	shardName := ""
	for _, text := range p.WithValue(socketBindingRE.ReplaceAllString(p.Value, "")).List() {
		entry := p.WithValue(text)
		item := parseGRESItem(text)
		switch {
		case item.count == 0:
			continue
		case types.IsSet() && !slices.Contains(types.List(), item.name):
			m.noteLost(entry, "omitted, because Slurm ignores resources that GresTypes does not list; to schedule it, add it to gres in [[node]]")
			continue
		case gres.IsShard(item.name) && shardName != "" && shardName != item.name:
			m.noteLost(entry, "omitted, because a node can share its GPUs through shard or mps, but not both")
			continue
		case gres.IsShard(item.name): // shards take their type from the node's GPUs
			shardName = item.name
			shards += item.count
			continue
		case item.name == gres.GPU:
			gpus += item.count
		}
		if item.noConsume && slices.Contains([]string{"gpu", "npu", "mlu", "dcu", gres.HugePages}, item.name) {
			m.noteLost(entry, "no_consume does not apply to devices; each is allocated to one job at a time")
			item.noConsume = false
		}
		items = append(items, item)
	}
	if shards > 0 {
		even := shards / max(1, gpus) * gpus
		if even != shards {
			m.noteLost(p, fmt.Sprintf("all GPUs of a node have the same number of shards, so %d of the %d shards are imported", even, shards))
		}
		if even > 0 {
			items = append(items, gresItem{name: shardName, count: even})
		}
	}
	accepted := m.acceptedItems(p, sampleNode, "gres", formatGRES(items))
	return slices.DeleteFunc(items, func(item gresItem) bool { return !slices.Contains(accepted, item.String()) })
}

// gresConf is the content of gres.conf(5).
type gresConf struct {
	lines []gresLine
}

// gresLine is one line of gres.conf.
type gresLine struct {
	params slurmconf.Line
	nodes  map[string]bool // nil means all nodes
	files  []string        // one per device
	isUsed bool            // a node that it applies to has its resource
}

func (l *gresLine) appliesTo(node string) bool { return l.nodes == nil || l.nodes[node] }

func (l *gresLine) hasFlag(flag string) bool {
	return strings.Contains(strings.ToLower(l.params.Get("Flags").Value), flag)
}

// readGRESConf reads gres.conf and reports the parameters that have no equivalent.
func (m *migration) readGRESConf() (*gresConf, error) {
	lines, err := m.slurm.ReadCompanion("gres.conf")
	if err != nil {
		return nil, err
	}
	c := &gresConf{}
	for _, params := range lines {
		for _, p := range params {
			m.noteGRESParam(p)
		}
		line := gresLine{params: params}
		if p := params.Get("NodeName"); p.IsSet() {
			line.nodes = map[string]bool{}
			for _, name := range m.expandList(p) {
				line.nodes[name] = true
			}
		}
		line.files = m.expandList(cmp.Or(params.Get("File"), params.Get("Files")))
		c.lines = append(c.lines, line)
	}
	return c, nil
}

// expandList expands a host list. An invalid list is reported and counts as empty.
func (m *migration) expandList(p slurmconf.Param) []string {
	names, err := hostlist.Expand(p.Value)
	if err != nil {
		m.noteLost(p, "ignored: "+err.Error())
	}
	return names
}

func (m *migration) noteGRESParam(p slurmconf.Param) {
	switch strings.ToLower(p.Name) {
	case "nodename", "name", "type", "file", "files", "count":
	case "cores", "cpus", "link", "links", "autodetect", "multiplefiles":
		m.noteUnneeded(p, "not needed: nodes detect the files, cores, links and slices of their devices")
	case "flags":
		for _, flag := range p.List() {
			switch strings.ToLower(flag) {
			case "countonly", "all_sharing", "nvidia_gpu_env", "amd_gpu_env", "intel_gpu_env", "opencl_env":
			case "no_gpu_env":
				m.noteLost(p.WithValue(flag), "GPU jobs always get a variable that lists their GPUs; [gres] visible sets its name")
			case "explicit":
				m.noteLost(p.WithValue(flag), "a job with --exclusive gets this resource even if it does not request it")
			default:
				m.noteLost(p.WithValue(flag), "not supported")
			}
		}
	default:
		m.noteUnknown(p)
	}
}

// deviceFiles returns the value of the devices key for a node with the given resources, or "" if
// gres.conf names no files.
func (m *migration) deviceFiles(c *gresConf, node string, items []gresItem) string {
	var entries, done []string
	for _, item := range items {
		for i := range c.lines {
			line := &c.lines[i]
			line.isUsed = line.isUsed || line.appliesTo(node) && line.params.Get("Name").Value == item.name
		}
		if gres.IsShard(item.name) { // they have the files of the GPUs
			m.noteUnevenShards(c, node, item, items)
			continue
		}
		if slices.Contains(done, item.name) {
			continue
		}
		done = append(done, item.name)
		if files := m.filesOfResource(c, node, item.name, items); len(files) > 0 {
			entries = append(entries, fmt.Sprintf("%q = %q", item.name, hostlist.Compress(files)))
		}
	}
	if len(entries) == 0 {
		return ""
	}
	return "{ " + strings.Join(entries, ", ") + " }"
}

// noteUnusedGRESLines reports the lines of gres.conf that describe no resource of any node. It needs the nodes.
func (m *migration) noteUnusedGRESLines(c *gresConf) {
	for _, line := range c.lines {
		if p := cmp.Or(line.params.Get("Name"), line.params.Get("File"), line.params.Get("Type")); p.IsSet() && !line.isUsed {
			m.noteLost(p, "the line is omitted, because none of its nodes has a resource with its Name; compare it with Gres in slurm.conf")
		}
	}
}

// noteUnevenShards reports the lines of gres.conf that give a GPU more or fewer shards than the average.
func (m *migration) noteUnevenShards(c *gresConf, node string, shards gresItem, items []gresItem) {
	var gpus uint64
	for _, item := range items {
		if item.name == gres.GPU {
			gpus += item.count
		}
	}
	for _, line := range c.lines {
		count := line.params.Get("Count")
		if !line.appliesTo(node) || line.params.Get("Name").Value != shards.name || len(line.files) == 0 || !count.IsSet() {
			continue
		}
		if parseGRESItem(shards.name+":"+count.Value).count*gpus != shards.count*uint64(len(line.files)) {
			m.noteLost(count, "a node's "+shards.name+" count is divided equally among all its GPUs")
		}
	}
}

// filesOfResource returns one file for each of a node's devices with the given GRES name, in the
// order of items. It returns nil unless every device has a file.
func (m *migration) filesOfResource(c *gresConf, node, name string, items []gresItem) []string {
	const maxDevices = 1024
	type device struct{ model, file string }
	var unused []device
	var source slurmconf.Param
	for i := range c.lines {
		line := &c.lines[i]
		if line.params.Get("Name").Value != name || !line.appliesTo(node) {
			continue
		}
		for _, file := range line.files {
			unused = append(unused, device{line.params.Get("Type").Value, file})
			source = cmp.Or(source, line.params.Get("File"), line.params.Get("Files"))
		}
	}
	if len(unused) == 0 {
		return nil
	}
	var files []string
	for _, item := range items {
		if item.name != name {
			continue
		}
		if item.noConsume {
			m.noteLost(source, "access to the files of a no_consume resource is not restricted")
			return nil
		}
		for range item.count {
			at := slices.IndexFunc(unused, func(d device) bool {
				return item.model == "" || d.model == "" || strings.EqualFold(d.model, item.model)
			})
			if at < 0 || len(files) == maxDevices {
				m.noteLost(source, "omitted for nodes with more "+name+" devices than files; they use the devices that they detect")
				return nil
			}
			files = append(files, unused[at].file)
			unused = slices.Delete(unused, at, at+1)
		}
	}
	return files
}

// gpuVariables relates the variables that list a job's GPUs to the flag and the AutoDetect values
// that select them (gres.conf(5), Flags).
var gpuVariables = []struct {
	name, flag string
	detectors  []string
}{
	{"CUDA_VISIBLE_DEVICES", "nvidia_gpu_env", []string{"nvml", "nvidia"}},
	{"ROCR_VISIBLE_DEVICES", "amd_gpu_env", []string{"rsmi"}},
	{"ZE_AFFINITY_MASK", "intel_gpu_env", []string{"oneapi"}},
	{"GPU_DEVICE_ORDINAL", "opencl_env", nil},
}

// visibleVariables returns the variables that Slurm sets for the GPUs of a node, and the parameter
// that selects them. If nothing selects them, it returns all of them and the zero Param.
func (c *gresConf) visibleVariables(node string) (names []string, source slurmconf.Param) {
	var all, byFlag, byDetector []string
	var flags, globalDetector, localDetector slurmconf.Param
	for i := range c.lines {
		line := &c.lines[i]
		switch {
		case !line.appliesTo(node):
			continue
		case line.nodes == nil:
			globalDetector = cmp.Or(line.params.Get("AutoDetect"), globalDetector)
		default:
			localDetector = cmp.Or(line.params.Get("AutoDetect"), localDetector)
		}
		for _, v := range gpuVariables {
			if line.params.Get("Name").Value == "gpu" && line.hasFlag(v.flag) && !slices.Contains(byFlag, v.name) {
				byFlag = append(byFlag, v.name)
				flags = line.params.Get("Flags")
			}
		}
	}
	detector := cmp.Or(localDetector, globalDetector)
	for _, v := range gpuVariables {
		all = append(all, v.name)
		if slices.Contains(v.detectors, strings.ToLower(detector.Value)) {
			byDetector = append(byDetector, v.name)
		}
	}
	switch {
	case len(byFlag) > 0:
		return byFlag, flags
	case len(byDetector) > 0:
		return byDetector, detector
	}
	return all, slurmconf.Param{}
}

// importVisibleDevices writes [gres] visible if gres.conf limits the variables that list a job's
// GPUs. The key applies to all nodes, so it gets the variables of every GPU node.
func (m *migration) importVisibleDevices(c *gresConf) {
	var union []string
	counts := map[slurmconf.Param]int{} // number of variables that each parameter selects
	var sources []slurmconf.Param
	for _, group := range m.slurm.NodeGroups {
		isGPU := func(text string) bool { return parseGRESItem(text).name == gres.GPU }
		if !slices.ContainsFunc(group.Params.Get("Gres").List(), isGPU) {
			continue
		}
		for _, n := range group.Nodes {
			names, source := c.visibleVariables(n.Name)
			union = append(union, names...)
			slices.Sort(union)
			union = slices.Compact(union)
			if source.IsSet() && counts[source] == 0 {
				counts[source] = len(names)
				sources = append(sources, source)
			}
		}
	}
	if len(union) > 0 && len(union) < len(gpuVariables) {
		m.section("gres").set("visible", fmt.Sprintf("{ gpu = %q }", strings.Join(union, ",")))
	}
	for _, source := range sources {
		if counts[source] < len(union) {
			m.noteLost(source, "[gres] visible applies to all nodes, so their GPU jobs get "+strings.Join(union, ", "))
		}
	}
}
