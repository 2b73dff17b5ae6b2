package conf

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"muster/gres"
	"muster/partition"
)

// maxDevices is the maximum number of devices per GRES name on one node.
const maxDevices = 1024

func tablePath(name string, i int) string { return fmt.Sprintf("%s#%d", name, i) }

// addNodes adds the nodes of one [[node]] table.
func (b *builder) addNodes(path string, n *nodeTable) {
	names := b.expand(path, "names", n.Names)
	if n.Names == "" {
		b.fail(path, `[[node]] without names; add, for example, names = "n[1-4]"`)
	}
	shape := b.nodeShape(path, n)
	inventory := b.inventory(path, n)
	addresses := b.nodeAddresses(path, n, names)
	b.checkBind(path, n.Bind)
	if len(n.Port) > 1 && len(n.Port) != len(names) {
		b.fail(path+".port", "port: %d ports for %d nodes; give a single port or one per node", len(n.Port), len(names))
	}
	scratch := n.Scratch
	switch scratch {
	case "":
		scratch = b.schema.Cluster.Scratch.Base
	case "none":
		scratch = ""
	default:
		b.checkScratchBase(path, "scratch", scratch)
	}
	for _, f := range n.Features {
		b.checkFeature(path+".features", f)
	}
	monitor := b.gpuMonitor(path, n.GPUMonitor)
	initial := b.initialNode(path, n)
	omitted := n.omittedKeys()
	if initial.Flags&partition.NodeCloud != 0 {
		omitted &^= partition.LayoutKeys // jobs get their cores before the machine exists
		if n.CPUs == 0 && n.Cores == 0 || n.Memory == nil {
			b.fail(path, "[[node]] %s needs cpus and memory, because jobs are planned for a CLOUD node before it boots", n.Names)
		}
	}
	b.tableNodes = append(b.tableNodes, partition.Node{Declared: shape, GRES: inventory, Omitted: omitted})
	for i, name := range names {
		if !b.checkName(path+".names", "node", name) || !b.define(path+".names", "node", name) {
			continue
		}
		b.nodes = append(b.nodes, name)
		b.file.Cluster.Nodes = append(b.file.Cluster.Nodes, partition.Node{
			Name: name, Declared: shape, GRES: inventory, Features: n.Features, Active: n.Features,
			Omitted: omitted, Weight: valueOr(n.Weight, 1), Address: addresses[i], Port: portAt(n.Port, i), HostName: name,
			Scratch: scratch, NoStaging: n.Scratch == "none" || scratch == "" && b.hasScratchNodes, GPUMonitor: monitor,
			State: initial.State, Flags: initial.Flags, Reason: initial.Reason, SuspendTime: initial.SuspendTime,
		})
		b.file.Nodes = append(b.file.Nodes, Daemon{
			Name: name, Addresses: addresses[i], Bind: n.Bind, Port: portAt(n.Port, i), DataDir: n.DataDir, RealCPUs: n.Real,
		})
	}
}

// gpuMonitor validates the value of gpu_monitor and splits it into words.
func (b *builder) gpuMonitor(path, value string) []string {
	words := strings.Fields(value)
	if len(words) == 0 {
		return nil
	}
	if value != "none" && !strings.HasPrefix(words[0], "/") {
		b.fail(path+".gpu_monitor", "gpu_monitor: %s is not an absolute path; give the full path of the program, or none", describe(words[0]))
	}
	return words
}

// nodeAddresses returns the address list of each node. It defaults to the node's name.
func (b *builder) nodeAddresses(path string, n *nodeTable, names []string) [][]string {
	all := make([][]string, len(names))
	for _, expr := range n.Addresses {
		list := b.expand(path, "addresses", expr)
		b.checkHosts(path, "addresses", list...)
		if len(list) != len(names) {
			b.fail(path+".addresses", "addresses: %s gives %d addresses for %d nodes", describe(expr), len(list), len(names))
			continue
		}
		for i := range names {
			all[i] = append(all[i], list[i])
		}
	}
	for i, name := range names {
		if all[i] == nil {
			all[i] = []string{name}
		}
	}
	return all
}

// valueOr returns the value of an optional key, or fallback.
func valueOr[T any](value *T, fallback T) T {
	if value == nil {
		return fallback
	}
	return *value
}

func (n *nodeTable) omittedKeys() partition.NodeKeys {
	var keys partition.NodeKeys
	for key, isOmitted := range map[partition.NodeKeys]bool{
		partition.KeyCPUs: n.CPUs == 0, partition.KeySockets: n.Sockets == 0, partition.KeyCores: n.Cores == 0, partition.KeyThreads: n.Threads == 0,
		partition.KeyMemory: n.Memory == nil, partition.KeyTmpDisk: n.TmpDisk == nil,
		partition.KeyCoreSpec: n.CoreSpec == nil, partition.KeyMemSpec: n.MemSpec == nil, partition.KeyRestrictedCores: n.GPUCores == nil,
		partition.KeyFeatures: n.Features == nil, partition.KeyWeight: n.Weight == nil,
	} {
		if isOmitted {
			keys |= key
		}
	}
	return keys
}

// nodeShape validates a node's CPU, memory and disk settings, and returns them as partition.NodeSpec holds them.
func (b *builder) nodeShape(path string, n *nodeTable) partition.Hardware {
	cpus, cores := uint64(n.CPUs), uint64(n.Cores)
	sockets, threads := uint64(max(n.Sockets, 1)), uint64(max(n.Threads, 1))
	perCore := sockets * threads
	switch {
	case cores == 0 && cpus%perCore != 0:
		b.fail(path+".cpus", "cpus: %d CPUs cannot be divided among %d sockets with %d threads per core", cpus, sockets, threads)
		return partition.Hardware{}
	case cores == 0:
		cores = cpus / perCore
	case cpus == 0:
		cpus = cores * perCore
	case cpus != cores*perCore && cpus != cores*sockets:
		b.fail(path+".cpus", "cpus: %d, but %d sockets of %d cores of %d threads make %d", cpus, sockets, cores, threads, cores*perCore)
	}
	if max(cpus, cores, sockets, threads, uint64(n.Boards)) > partition.MaxNodeCPUs {
		b.fail(path, "[[node]] %s: a node has at most %d CPUs", n.Names, partition.MaxNodeCPUs)
	}
	if n.Memory != nil && *n.Memory == 0 {
		b.fail(path+".memory", "memory: want at least 1 MB; omit the key to use the detected memory")
	}
	shape := partition.Hardware{
		Boards: uint16(n.Boards), Sockets: uint16(sockets), CoresPerSocket: uint16(cores), ThreadsPerCore: uint16(threads),
		CPUs: uint32(cpus), MemoryMB: valueOr(n.Memory, 0), TmpDiskMB: valueOr(n.TmpDisk, 0),
		CoreSpec: valueOr(n.CoreSpec, 0), MemSpecMB: valueOr(n.MemSpec, 0), RestrictedCoresPerGPU: valueOr(n.GPUCores, 0),
	}
	if key, err := shape.CheckReserved(); err != nil {
		b.fail(path+"."+key, "%v", err)
	}
	return shape
}

// inventory builds a node's GRES inventory. Accelerators and GRES with device files become indexed
// devices; other GRES are only counted.
func (b *builder) inventory(path string, n *nodeTable) gres.Inventory {
	inv := gres.Inventory{Roles: b.nicRoles(path+".nics", n.NICs), None: n.GRES != nil && len(n.GRES) == 0}
	files := map[string][]string{}
	for kind, expr := range n.Devices {
		files[kind] = b.expand(path+".devices", kind, expr)
	}
	used := map[string]int{}
	for _, text := range n.GRES {
		plain, noConsume := gres.CutNoConsume(text)
		item, err := parseGRESItem(plain)
		if err != nil {
			b.fail(path+".gres", "gres: %v", err)
			continue
		}
		countedOnly := !b.hasVisibilityVariable(item) && files[item.Name] == nil
		switch {
		case !noConsume || slices.Contains(inv.NoConsume, item.Name):
		case !countedOnly || gres.IsShard(item.Name) || item.Name == gres.HugePages:
			b.fail(path+".gres", "gres: %s: no_consume does not apply to devices, shards or huge pages; to share GPUs, declare shards", describe(text))
		default:
			inv.NoConsume = append(inv.NoConsume, item.Name)
		}
		if countedOnly || gres.IsShard(item.Name) {
			inv.Counts = append(inv.Counts, item)
			continue
		}
		if uint64(used[item.Name])+item.Count > maxDevices {
			b.fail(path+".gres", "gres: %s: a node has at most %d devices with files per GRES name", describe(text), maxDevices)
			continue
		}
		for range item.Count {
			d := gres.Device{Name: item.Name, Type: item.Type, Index: used[item.Name], VisibleEnv: b.schema.VisibleDevices[item.Name]}
			if f := files[item.Name]; d.Index < len(f) {
				d.File = f[d.Index]
			}
			used[item.Name]++
			inv.Devices = append(inv.Devices, d)
		}
	}
	for kind, list := range files {
		if len(list) != used[kind] {
			b.fail(path+".devices", "devices: %d files for %s, but gres declares %d", len(list), kind, used[kind])
		}
	}
	slices.SortFunc(inv.Devices, func(x, y gres.Device) int {
		return cmp.Or(cmp.Compare(x.Name, y.Name), cmp.Compare(x.Index, y.Index))
	})
	b.markLinked(inv.Devices)
	b.checkShards(path, &inv)
	return inv
}

// markLinked marks the accelerators that the node's interconnect topology describes. It does so
// only if all accelerators have the same GRES name and that name is not gpu.
func (b *builder) markLinked(devices []gres.Device) {
	name := ""
	for i := range devices {
		if d := &devices[i]; b.hasVisibilityVariable(gres.Item{Name: d.Name}) {
			if d.Name == gres.GPU || name != "" && name != d.Name {
				return
			}
			name = d.Name
		}
	}
	for i := range devices {
		devices[i].Linked = devices[i].Name == name
	}
}

// hasVisibilityVariable reports whether an environment variable lists this GRES's devices to jobs,
// in which case they need indexes.
func (b *builder) hasVisibilityVariable(item gres.Item) bool {
	known := gres.IsAccelerator(item.Name) || b.schema.VisibleDevices[item.Name] != ""
	return item.Name == gres.GPU || known && item.Count <= maxDevices
}

// checkShards verifies that a node's shards are untyped and divide evenly among its GPUs.
func (b *builder) checkShards(path string, inv *gres.Inventory) {
	s := inv.Shards()
	if gres.Spec(inv.Counts).Count(gres.Shard) > 0 && gres.Spec(inv.Counts).Count(gres.MPS) > 0 {
		b.fail(path+".gres", "gres: a node can share its GPUs through shard or mps, but not both")
		return
	}
	for _, c := range inv.Counts {
		isEven := s.PerGPU != 0 && int(c.Count) == s.PerGPU*len(s.GPUs)
		if gres.IsShard(c.Name) && (c.Type != "" || !isEven) {
			b.fail(path+".gres", "gres: %s: shards must have no type and be a multiple of the node's %d GPUs", describe(c.String()), len(s.GPUs))
		}
	}
}

// maxGRESCount keeps the sum of a GRES over a million nodes within 64 bits.
const maxGRESCount = 1<<44 - 1

// badCountRE matches what is a mistaken count, such as -1 or 1.5G, rather than a type.
var badCountRE = regexp.MustCompile(`^([-+.0-9]+[KMGTP]?)?$`)

// parseGRESItem parses name, name:count, name:type or name:type:count.
func parseGRESItem(text string) (gres.Item, error) {
	fields := strings.Split(text, ":")
	item := gres.Item{Name: fields[0], Count: 1}
	last := fields[len(fields)-1]
	if n, ok := gres.ParseCountOf(item.Name, last); len(fields) > 1 && (ok || badCountRE.MatchString(last)) {
		item.Count = n
		fields = fields[:len(fields)-1]
	}
	if len(fields) == 2 {
		item.Type = fields[1]
	}
	malformed := len(fields) > 2 || item.Name == "" || strings.ContainsAny(text, " ,()=")
	if malformed || item.Count == 0 || item.Count > maxGRESCount {
		return item, fmt.Errorf("%s: want name:count or name:type:count, such as gpu:a100:8", describe(text))
	}
	if _, ok := gres.ParsePageSize(item.Type); item.Name == gres.HugePages && item.Type != "" && !ok {
		return item, fmt.Errorf("%s: the type of huge pages is their size, as in hugepages:2MB:512", describe(text))
	}
	if item.Name == gres.GPU && item.Count > maxDevices {
		return item, fmt.Errorf("%s: a node has at most %d GPUs", describe(text), maxDevices)
	}
	return item, nil
}

// checkFeature checks that a feature can be named in --constraint. Sites use punctuation in
// features, as in GPU_MEM:80GB.
func (b *builder) checkFeature(path, name string) {
	const punctuation = "-_.:=+/@%#~^"
	if name == "" || len(name) > 64 || !hasOnly(name, alphanumerics+punctuation) {
		b.fail(path, "feature name %s: want 1 to 64 letters, digits and characters of %s", describe(name), punctuation)
	}
}
