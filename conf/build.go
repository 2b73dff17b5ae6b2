package conf

import (
	"cmp"
	"slices"
	"strings"

	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// builder converts a decoded schema into a File and performs the validation that involves more
// than one value. It records problems in the embedded decoder.
type builder struct {
	*decoder
	schema *schema
	file   File
	nodes  []string // node names, in file order
	// tableNodes has the hardware of each [[node]] table.
	tableNodes []partition.Node
	// hasScratchNodes is set if any [[node]] table has a scratch directory of its own.
	hasScratchNodes bool
	// definedAt maps "kind name" to the path that first defined the name.
	definedAt map[string]string
}

// build converts the schema. It always returns a File, which is valid only if no problems were
// recorded.
func (b *builder) build() *File {
	s := b.schema
	b.definedAt = map[string]string{}
	b.yieldToStatedKeys()
	b.file.Cluster = s.Cluster
	b.file.User = s.Cluster.User
	recovery := &b.file.Cluster.Recovery
	recovery.MaxRestartsLimit = max(recovery.MaxRestartsLimit, recovery.MaxRestarts)
	b.checkName("name", "cluster", s.Cluster.Name)
	b.checkPrograms()
	b.checkScratch()
	b.checkContainers()
	b.checkNotify()
	b.checkLimits()
	b.checkGRES()
	b.buildPolicy()
	b.buildControllers()
	b.buildWeb()
	b.buildGateway()
	b.hasScratchNodes = slices.ContainsFunc(s.Nodes, hasOwnScratch)
	// A node is large, and a file may have a table for each.
	b.tableNodes = slices.Grow(b.tableNodes, len(s.Nodes))
	b.file.Cluster.Nodes = slices.Grow(b.file.Cluster.Nodes, len(s.Nodes))
	for i := range s.Nodes {
		b.addNodes(tablePath("node", i), &s.Nodes[i])
	}
	b.buildHeartbeats()
	b.checkTimers()
	b.checkNodeSets()
	b.buildTopologies()
	b.buildPartitions()
	b.fitMemoryDefaults()
	b.checkPower()
	b.checkLicenses()
	b.checkOptions()
	b.checkTemplates()
	b.checkFailureSignatures()
	b.checkRules()
	b.buildSubmitScript()
	b.buildHealth()
	b.buildHealthTests()
	b.findDormant()
	return &b.file
}

// define records that path defines a name of the given kind. If the name is already defined, it
// records a problem and returns false.
func (b *builder) define(path, kind, name string) bool {
	if before, taken := b.definedAt[kind+" "+name]; taken {
		b.fail(path, "duplicate %s %s; first defined on line %d", kind, name, b.lines.lookup(before))
		return false
	}
	b.definedAt[kind+" "+name] = path
	return true
}

// checkName reports whether name is safe to use in lists, file names and host names, and records a
// problem if it is not.
func (b *builder) checkName(path, kind, name string) bool {
	if name == "" {
		b.fail(path, "the %s has no name", kind)
		return false
	}
	if len(name) > 64 || name[0] == '-' || name[0] == '.' || !hasOnly(name, alphanumerics+"-_.") {
		b.fail(path, "%s name %s: want up to 64 letters, digits, - _ and ., starting with a letter or digit", kind, describe(name))
		return false
	}
	return true
}

const alphanumerics = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

// hasOnly reports whether s consists only of characters in set.
func hasOnly(s, set string) bool {
	return strings.Trim(s, set) == ""
}

func (b *builder) checkTimers() {
	t := b.file.Cluster.Timers
	if uint64(t.NotRespondingTimeout)*1000 < 2*uint64(t.HeartbeatInterval) {
		b.fail("timers.unresponsive_timeout", "unresponsive_timeout: %d s is less than two heartbeats of %d ms, so every node would appear unresponsive", t.NotRespondingTimeout, t.HeartbeatInterval)
	}
	if t.Lease < 2 || uint64(t.Lease)*1000 < 3*uint64(t.HeartbeatInterval) {
		b.fail("timers.lease", "lease: %d s; want at least 2 s and three heartbeats of %d ms, or jobs would be frozen needlessly", t.Lease, t.HeartbeatInterval)
	}
	if t.NodeTimeout < t.NotRespondingTimeout {
		b.fail("timers.node_timeout", "node_timeout: %d s is less than unresponsive_timeout (%d s)", t.NodeTimeout, t.NotRespondingTimeout)
	}
}

// MaxBlobsMB is the highest sum of limits.max_script and limits.max_environment, in units of 2^20
// bytes. A submission must fit in one request, together with the job's options.
const MaxBlobsMB = 14

func (b *builder) checkLimits() {
	if l := &b.file.Cluster.Limits; uint64(l.MaxScript)+uint64(l.MaxEnv) > MaxBlobsMB<<20 {
		b.fail("limits.max_script", "max_script and max_environment: want at most %dM together", MaxBlobsMB)
	}
}

// buildControllers adds the controllers. A file without any gets one on localhost.
func (b *builder) buildControllers() {
	tables := b.schema.Controllers
	if len(tables) == 0 {
		var c controllerTable
		b.decodeTable("controller", nil, &c)
		c.Name = "localhost"
		c.Addresses = []string{"127.0.0.1"}
		tables = []controllerTable{c}
	}
	voters := 0
	for _, c := range tables {
		if c.Votes {
			voters++
		}
	}
	if voters == 0 {
		b.fail(tablePath("controller", 0), "no voting controller, so no leader can be elected; set votes = true on at least one")
	} else if voters%2 == 0 {
		b.fail(tablePath("controller", len(tables)-1), "%d voting controllers tolerate no more failures than %d; use an odd number", voters, voters-1)
	}
	for i, c := range tables {
		path := tablePath("controller", i)
		if !b.checkName(path, "controller", c.Name) || !b.define(path, "controller", c.Name) {
			continue
		}
		b.checkHosts(path, "addresses", c.Addresses...)
		b.checkBind(path, c.Bind)
		if len(c.Addresses) == 0 {
			c.Addresses = []string{c.Name}
		}
		if len(c.Port) > 1 {
			b.fail(path+".port", "port: a controller takes a single port")
			continue
		}
		b.addHTTPEndpoint(path, &c)
		b.file.Controllers = append(b.file.Controllers, Daemon{
			Name: c.Name, Addresses: c.Addresses, Bind: c.Bind, Port: portAt(c.Port, 0), DataDir: c.DataDir, Voter: c.Votes,
			HTTPPort: c.HTTPPort, HTTPBind: c.HTTPBind,
		})
	}
}

// portAt returns the port of the i-th daemon in a group. A single port applies to all of them.
func portAt(p []uint16, i int) uint16 {
	if i < len(p) {
		return p[i]
	}
	if len(p) == 1 {
		return p[0]
	}
	return 0
}

func (b *builder) checkLicenses() {
	for i, l := range b.schema.Cluster.Licenses {
		path := tablePath("license", i)
		if !b.checkName(path, "license", l.Name) || !b.define(path, "license", l.Name) {
			continue
		}
		if l.Total == 0 {
			b.fail(path, "license %s has no total", l.Name)
		}
	}
}

func (b *builder) checkOptions() {
	for i, o := range b.schema.Cluster.Options {
		path := tablePath("option", i)
		if !b.checkName(path, "option", o.Name) || !b.define(path, "option", o.Name) {
			continue
		}
		if !hasOnly(o.Name, "abcdefghijklmnopqrstuvwxyz0123456789-") {
			b.fail(path, "option %s: the name may contain only lowercase letters, digits and -", o.Name)
		}
		if strings.HasPrefix(strings.TrimPrefix(o.Name, "no-")+"-", "container-") {
			b.fail(path, "option %s: the name is reserved for the built-in container options; remove the table or choose another name", o.Name)
		}
		if o.Help == "" || strings.ContainsAny(o.Help, "\n\x00") {
			b.fail(path, "option %s: help must be a one-line description", o.Name)
		}
	}
}

// memoryLimit combines the mutually exclusive keys prefix_per_cpu and prefix_per_node into one
// value.
func (b *builder) memoryLimit(path, prefix string, perCPU, perNode uint64) job.Memory {
	switch {
	case perCPU > 0 && perNode > 0:
		b.fail(path+"."+prefix+"_per_node", "%s_per_cpu and %s_per_node are both set; keep one", prefix, prefix)
	case perCPU > 0:
		return job.Memory{Per: job.MemoryPerCPU, MB: perCPU}
	case perNode > 0:
		return job.Memory{Per: job.MemoryPerNode, MB: perNode}
	}
	return job.Memory{}
}

// maxMemory returns a partition's memory limit. As in Slurm, 0 per CPU cancels the cluster's.
func (b *builder) maxMemory(path string, perCPU *uint64, perNode uint64) job.Memory {
	if perCPU == nil {
		return b.memoryLimit(path, "max_mem", 0, perNode)
	}
	return cmp.Or(b.memoryLimit(path, "max_mem", *perCPU, perNode), job.Memory{Per: job.MemoryPerCPU})
}

// oneOf returns the entry of known that matches value, ignoring case. If there is none, it records
// a problem and returns "".
func (b *builder) oneOf(path, key, value string, known ...string) string {
	word, err := enum(known...)(value)
	if err != nil {
		b.fail(path+"."+key, "%s: %v", key, err)
	}
	return word
}

// expand expands a hostlist expression, recording a problem if it is invalid.
func (b *builder) expand(path, key, expr string) []string {
	names, err := hostlist.Expand(expr)
	if err != nil {
		b.fail(path+"."+key, "%s: %v", key, err)
	}
	return names
}
