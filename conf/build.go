package conf

import (
	"cmp"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // hosts may lack a time zone database

	"muster/conf/settings"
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
	// definedAt maps "kind name" to the path that first defined the name.
	definedAt map[string]string
}

// build converts the schema. It always returns a File, which is valid only if no problems were
// recorded.
func (b *builder) build() *File {
	s := b.schema
	b.definedAt = map[string]string{}
	b.file.User = s.User
	b.file.Cluster = settings.Cluster{
		Name:     s.Name,
		TimeZone: s.TimeZone,
		User:     s.User,
		Timers: settings.Timers{
			KillWait:              uint32(s.Timers.KillWait),
			WaitTime:              uint32(s.Timers.WaitTime),
			UnkillableStepTimeout: uint32(s.Timers.UnkillableStepTimeout),
			MinJobAge:             uint32(s.Timers.MinJobAge),
			NodeTimeout:           uint32(s.Timers.NodeTimeout),
			OverTimeLimit:         s.Timers.OverTimeLimit,
			SampleInterval:        uint32(s.Timers.SampleInterval),
			Lease:                 uint32(s.Timers.Lease),
			RebootTimeout:         uint32(s.Timers.RebootTimeout),
		},
		Programs: settings.Programs{
			JobPrograms: settings.JobPrograms{
				Prolog:     b.programPatterns("prolog", s.Programs.Prolog),
				Epilog:     b.programPatterns("epilog", s.Programs.Epilog),
				Timeout:    uint32(s.Programs.Timeout),
				TaskProlog: b.absolutePath("programs", "task_prolog", s.Programs.TaskProlog),
				TaskEpilog: b.absolutePath("programs", "task_epilog", s.Programs.TaskEpilog),
			},
			PrologSlurmctld: b.programList("prolog_slurmctld", s.Programs.PrologSlurmctld),
			EpilogSlurmctld: b.programList("epilog_slurmctld", s.Programs.EpilogSlurmctld),
			SrunProlog:      b.absolutePath("programs", "srun_prolog", s.Programs.SrunProlog),
			SrunEpilog:      b.absolutePath("programs", "srun_epilog", s.Programs.SrunEpilog),
			Reboot:          b.absolutePath("programs", "reboot", s.Programs.Reboot),

			UseInteractiveStep:     s.Programs.UseInteractiveStep,
			InteractiveStepOptions: s.Programs.InteractiveStepOptions,

			UnkillableStep: b.absolutePath("programs", "unkillable_step_program", s.Programs.UnkillableStep),
		},
	}
	if mpi := b.oneOf("programs", "mpi", s.Programs.MPI, "none", "pmi2", "pmix"); mpi != "none" {
		b.file.Cluster.Programs.MPI = mpi
	}
	if s.Programs.UseInteractiveStep && s.Programs.InteractiveStepOptions == "" {
		b.fail("programs.interactive_step_options", "interactive_step_options must not be empty if use_interactive_step is set")
	}
	b.file.Cluster.Programs.Ports = b.stepPorts(s.Programs.Ports)
	b.checkName("name", "cluster", s.Name)
	// "Local" is rejected because it could differ between controllers.
	if _, err := time.LoadLocation(s.TimeZone); err != nil || s.TimeZone == "Local" || s.TimeZone == "" {
		b.fail("time_zone", "time_zone: %s is not a time zone; use an IANA name such as Europe/Berlin", describe(s.TimeZone))
	}
	b.checkPrograms()
	b.buildHealthCheck()
	b.buildScratch()
	b.buildContainers()
	b.buildCache()
	b.buildAccess()
	b.buildRecovery()
	b.buildNotify()
	b.buildLimits()
	b.buildPolicy()
	b.buildControllers()
	b.buildHTTPAccess()
	b.buildWeb()
	b.buildGateway()
	for i := range s.Nodes {
		b.addNodes(tablePath("node", i), &s.Nodes[i])
	}
	b.buildHeartbeats()
	b.checkTimers()
	b.buildNodeSets()
	b.buildTopologies()
	b.buildPartitions()
	b.buildPower()
	b.buildLicenses()
	b.buildOptions()
	b.buildFailureSignatures()
	b.buildRules()
	b.buildSubmitScript()
	b.buildHealth()
	b.buildHealthTests()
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
	if t.UnkillableStepTimeout == 0 {
		b.fail("timers.unkillable_step_timeout", "unkillable_step_timeout: want at least 1s; with 0, killing a job could drain its nodes")
	}
	if t.NodeTimeout < t.NotRespondingTimeout {
		b.fail("timers.node_timeout", "node_timeout: %d s is less than unresponsive_timeout (%d s)", t.NodeTimeout, t.NotRespondingTimeout)
	}
}

// checkPrograms rejects zero timeouts for configured programs. A prolog or epilog without any time
// to run would fail for every job and drain all nodes.
func (b *builder) checkPrograms() {
	p := &b.file.Cluster.Programs
	programs := len(p.Prolog) + len(p.Epilog) + len(p.PrologSlurmctld) + len(p.EpilogSlurmctld)
	if p.Timeout == 0 && (programs > 0 || p.TaskEpilog != "") {
		b.fail("programs.prolog_epilog_timeout", "prolog_epilog_timeout: want at least 1s when a prolog or epilog is set")
	}
	if b.file.Cluster.Programs.Reboot != "" && b.file.Cluster.Timers.RebootTimeout == 0 {
		b.fail("timers.reboot_timeout", "reboot_timeout: want the time that a node needs to boot; with 0, every rebooted node is set DOWN at once")
	}
}

// MaxBlobsMB is the highest sum of limits.max_script and limits.max_environment, in units of 2^20
// bytes. A submission must fit in one request, together with the job's options.
const MaxBlobsMB = 14

func (b *builder) buildLimits() {
	l := b.schema.Limits
	for key, v := range map[string]megabytes{"max_script": l.MaxScript, "max_environment": l.MaxEnv} {
		if v < 1 {
			b.fail("limits."+key, "%s: want at least 1M", key)
		}
	}
	if l.MaxScript+l.MaxEnv > MaxBlobsMB {
		b.fail("limits.max_script", "max_script and max_environment: want at most %dM together", MaxBlobsMB)
	}
	// Slurm's upper bound for MaxArraySize (slurm.conf(5)).
	if l.MaxArraySize > 4000001 {
		b.fail("limits.max_array_size", "max_array_size: want at most 4000001")
	}
	if l.MaxNodeCount > settings.MaxNodeCount {
		b.fail("limits.max_node_count", "max_node_count: want at most %d", settings.MaxNodeCount)
	}
	// Slurm's upper bound for MaxJobId (slurm.conf(5)).
	if l.FirstJobID > 67108863 {
		b.fail("limits.first_job_id", "first_job_id: want at most 67108863")
	}
	b.file.Cluster.Limits = settings.Limits{
		FirstJobID:   job.ID(l.FirstJobID),
		MaxNodeCount: l.MaxNodeCount,
		MaxArraySize: uint32(l.MaxArraySize), MaxJobs: uint32(l.MaxJobs),
		MaxScript: uint32(l.MaxScript << 20), MaxEnv: uint32(l.MaxEnv << 20),
		MaxUserRecordsMB: uint64(l.MaxUserRecords), MaxUserScriptsMB: uint64(l.MaxUserScripts),
		Retention: settings.Retention{Jobs: l.KeepJobs, Steps: l.KeepSteps, Events: l.KeepEvents, Usage: l.KeepUsage},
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
func portAt(p ports, i int) uint16 {
	if i < len(p) {
		return p[i]
	}
	if len(p) == 1 {
		return p[0]
	}
	return 0
}

func (b *builder) buildLicenses() {
	for i, l := range b.schema.Licenses {
		path := tablePath("license", i)
		if !b.checkName(path, "license", l.Name) || !b.define(path, "license", l.Name) {
			continue
		}
		if l.Total == 0 {
			b.fail(path, "license %s has no total", l.Name)
		}
		b.file.Cluster.Licenses = append(b.file.Cluster.Licenses, partition.License{Name: l.Name, Total: uint32(l.Total)})
	}
}

func (b *builder) buildOptions() {
	for i, o := range b.schema.Options {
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
		b.file.Cluster.Options = append(b.file.Cluster.Options, settings.SiteOption{Name: o.Name, Help: o.Help, TakesValue: o.Value})
	}
}

// memoryLimit combines the mutually exclusive keys prefix_per_cpu and prefix_per_node into one
// value.
func (b *builder) memoryLimit(path, prefix string, perCPU, perNode megabytes) job.Memory {
	switch {
	case perCPU > 0 && perNode > 0:
		b.fail(path+"."+prefix+"_per_node", "%s_per_cpu and %s_per_node are both set; keep one", prefix, prefix)
	case perCPU > 0:
		return job.Memory{Per: job.MemoryPerCPU, MB: uint64(perCPU)}
	case perNode > 0:
		return job.Memory{Per: job.MemoryPerNode, MB: uint64(perNode)}
	}
	return job.Memory{}
}

// maxMemory returns a partition's memory limit. As in Slurm, 0 per CPU cancels the cluster's.
func (b *builder) maxMemory(path string, perCPU *megabytes, perNode megabytes) job.Memory {
	if perCPU == nil {
		return b.memoryLimit(path, "max_mem", 0, perNode)
	}
	return cmp.Or(b.memoryLimit(path, "max_mem", *perCPU, perNode), job.Memory{Per: job.MemoryPerCPU})
}

// oneOf returns the entry of known that matches value, ignoring case. If there is none, it records
// a problem and returns "".
func (b *builder) oneOf(path, key, value string, known ...string) string {
	i := slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, value) })
	if i >= 0 {
		return known[i]
	}
	b.fail(path+"."+key, "%s: unknown value %s%s", key, describe(value), suggest(value, known))
	return ""
}

// expand expands a hostlist expression, recording a problem if it is invalid.
func (b *builder) expand(path, key, expr string) []string {
	names, err := hostlist.Expand(expr)
	if err != nil {
		b.fail(path+"."+key, "%s: %v", key, err)
	}
	return names
}
