package importdiff

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// siteCount is the number of generated configurations. Their seeds count from 0.
const siteCount = 150

// site is a generated Slurm configuration.
type site struct {
	files map[string]string // contents by relative path
	hosts []string          // host names that must resolve
}

// generator builds one site. It must write only files with which slurmctld starts.
type generator struct {
	rand      *rand.Rand
	lines     []string
	hosts     []string
	nodeLists []string // value of each NodeName
	nodeSets  []string
	isLinear  bool
	preempts  bool
	hasPower  bool
}

func generateSite(seed int) site {
	g := &generator{rand: rand.New(rand.NewPCG(uint64(seed), 0))}
	g.line("ClusterName=" + g.pick("site", "Site", "HPC2"))
	g.settings()
	settingsEnd := len(g.lines)
	g.nodes()
	g.partitions()

	files := map[string]string{}
	main := g.lines
	if g.chance(40) {
		cut := settingsEnd + g.rand.IntN(len(main)-settingsEnd)
		name := g.pick("nodes.conf", "conf.d/rest.conf", "%c.conf")
		cluster := strings.ToLower(strings.Trim(strings.Fields(strings.SplitN(main[0], "=", 2)[1])[0], `"`))
		files[strings.Replace(name, "%c", cluster, 1)] = strings.Join(main[cut:], "\n") + "\n"
		main = append(main[:cut], g.pick("Include ", "include\t", "INCLUDE  ")+name)
	}
	files["slurm.conf"] = "SlurmctldHost=ctl(127.0.0.1)\nAuthType=auth/none\nCredType=cred/none\n" + strings.Join(main, "\n") + "\n"
	return site{files: files, hosts: g.hosts}
}

func (g *generator) chance(percent int) bool { return g.rand.IntN(100) < percent }

func (g *generator) pick(choices ...string) string { return choices[g.rand.IntN(len(choices))] }

// choose returns an assignment for some of the specifications, in random order. A specification
// has the form "Key=value|value|...".
func (g *generator) choose(percent int, specs ...string) []string {
	var params []string
	for _, spec := range specs {
		key, values, _ := strings.Cut(spec, "=")
		for again := g.chance(percent); again; again = g.chance(5) {
			params = append(params, key+"="+g.pick(strings.Split(values, "|")...))
		}
	}
	g.rand.Shuffle(len(params), func(i, j int) { params[i], params[j] = params[j], params[i] })
	return params
}

// line adds a logical line, varying its case, quoting, spacing, comments and continuations.
func (g *generator) line(params ...string) {
	var text strings.Builder
	for i, param := range params {
		key, value, _ := strings.Cut(param, "=")
		key = g.pick(key, key, key, strings.ToLower(key), strings.ToUpper(key))
		if value == "" || strings.Contains(value, " ") || g.chance(10) {
			value = `"` + value + `"`
		}
		value = strings.ReplaceAll(value, "#", `\#`)
		if g.chance(10) {
			value = strings.Replace(value, ",", ",\\\n", 1)
		}
		if i > 0 {
			text.WriteString(g.pick(" ", " ", " ", " ", "\t", "  ", " \\\n    ", " \\ # continued\n"))
		}
		text.WriteString(key + g.pick("=", "=", "=", "=", "=", "=", " = ") + value)
	}
	g.lines = append(g.lines, text.String()+g.pick("", "", "", "", " ", "\r", " # Weight=9", "\n\n# NodeName=no"))
}

func (g *generator) settings() {
	params := g.choose(20,
		"BatchStartTimeout=10|45", "DefCpuPerGPU=4", "DefMemPerCPU=0|500|2k", "DefMemPerGPU=1000", "DefMemPerNode=1000",
		"DisableRootJobs=YES|no", "EnforcePartLimits=ALL|any|NO|yes", "Epilog=/etc/slurm/epilog|/etc/slurm/epilog.d/*",
		"EpilogSlurmctld=/bin/true", "FairShareDampeningFactor=1|5", "FirstJobId=1|5000", "HealthCheckInterval=300",
		"HealthCheckNodeState=ANY|IDLE|idle,CYCLE", "HealthCheckProgram=/usr/sbin/nhc", "HealthCheckTimeout=45",
		"JobAcctGatherFrequency=15|60", "JobRequeue=0|1|2", "KillOnBadExit=0|1", "KillWait=0|010|0x20|120",
		"Licenses=matlab:10|ansys,fluent:4", "MailDomain=example.org", "MailProg=/bin/true", "MaxArraySize=101|4k", "MaxJobCount=5000|100k",
		"MaxMemPerCPU=4096", "MaxMemPerNode=64000", "MinJobAge=1|30|3600", "MpiDefault=none|pmi2", "MpiParams=ports=12000-12999",
		"OverTimeLimit=0|10", "PriorityCalcPeriod=1|00:10:00", "PriorityDecayHalfLife=14-0|90", "PriorityFavorSmall=YES|NO",
		"PriorityFlags=NO_FAIR_TREE|MAX_TRES|MAX_TRES_GRES", "PriorityMaxAge=1-0|600", "PriorityType=priority/basic|priority/multifactor",
		"PriorityUsageResetPeriod=NONE|monthly", "PriorityWeightAge=1000", "PriorityWeightAssoc=5", "PriorityWeightFairshare=100000",
		"PriorityWeightJobSize=10", "PriorityWeightPartition=2k", "PriorityWeightQOS=300", "PrivateData=jobs|jobs,usage|user|cloud",
		"Prolog=/etc/slurm/prolog|/etc/slurm/second", "PrologEpilogTimeout=120", "PrologSlurmctld=/bin/true",
		"PropagateResourceLimitsExcept=MEMLOCK|CORE,NOFILE", "RebootProgram=/sbin/reboot", "RequeueExit=1-3,9", "RequeueExitHold=42",
		"SlurmdPort=6818|7003", "SlurmdTimeout=60|600", "SrunEpilog=/bin/se", "SrunProlog=/bin/sp", "TaskEpilog=/bin/te", "TaskProlog=/bin/tp",
		"UnkillableStepProgram=/bin/report", "UnkillableStepTimeout=180", "WaitTime=0|30",
	)
	g.isLinear = g.chance(8)
	g.hasPower = g.chance(35)
	if g.isLinear || g.hasPower { // shards need select/cons_tres, and a gres.conf on cloud nodes
		params = append(params, "GresTypes=gpu,bandwidth")
	} else {
		params = append(params, g.choose(90, "GresTypes=gpu,shard,bandwidth|gpu,bandwidth,shard,nic|gpu")...)
	}
	if g.isLinear {
		params = append(params, "SelectType=select/linear")
	} else {
		params = append(params, g.choose(40, "SelectType=select/cons_tres", "MaxNodeCount=100|1k",
			"SelectTypeParameters=CR_Core|CR_CPU|CR_Core_Memory|cr_cpu_memory|CR_Core_Memory,CR_LLN")...)
	}
	g.preempts = g.chance(25)
	if g.preempts {
		params = append(params, "PreemptType=preempt/partition_prio", "PreemptMode="+g.pick("CANCEL", "requeue", "SUSPEND,GANG"))
		params = append(params, g.choose(30, "PreemptExemptTime=5|1:00:00")...)
	}
	if g.hasPower {
		params = append(params, "SuspendProgram=/bin/true", "ResumeProgram=/bin/true", "SuspendTime="+g.pick("300", "1800"))
		params = append(params, g.choose(40, "ResumeFailProgram=/bin/false", "ResumeRate=0|50", "ResumeTimeout=600",
			"SuspendRate=0|10", "SuspendTimeout=120", "SuspendExcStates=DOWN|DRAIN")...)
	}
	for _, param := range params {
		g.line(param)
	}
}

// nodeParams returns the parameters that are valid on both NodeName and NodeName=DEFAULT lines.
func (g *generator) nodeParams(percent int) []string {
	params := g.choose(percent,
		"CPUs=1|2|8|12|16|32|020", "CoresPerSocket=1|2|4|8", "ThreadsPerCore=0|1|2|2", "Sockets=1|2|4", "RealMemory=1000|64000|16k",
		"Gres=gpu:2|gpu:a100:4,gpu:v100:2|gpu|gpu:4,shard:8|gpu:tesla|bandwidth:lustre:no_consume:4G|gpu:1,nic:2|bandwidth:2k|gpu:0",
		"Feature=ib|ib,avx2|GPU_MEM:80GB,rack#1",
	)
	params = append(params, g.choose(percent/3,
		"Procs=4|8", "Boards=1|2|4", "SocketsPerBoard=1|2", "Features=ssd|ssd,ib", "TmpDisk=100|20k", "Weight=0|10|INFINITE",
		"CoreSpecCount=1|2", "MemSpecLimit=500|2000", "State=UNKNOWN|idle|DOWN|drain|FAIL|FUTURE", "Reason=bad DIMM|new",
	)...)
	if g.hasPower {
		params = append(params, g.choose(percent, "State=CLOUD")...)
		params = append(params, g.choose(percent/3, "SuspendTime=90|INFINITE")...)
	}
	return params
}

func (g *generator) nodes() {
	for i := range g.rand.IntN(5) {
		if g.chance(30) {
			g.line(append([]string{"NodeName=" + g.pick("DEFAULT", "default")}, g.nodeParams(35)...)...)
		}
		prefix := g.pick("n", "Gpu-", "r1_c", "a.b") + string(rune('a'+i))
		list := prefix + g.pick("[1-2]", "[08,10]", "1,"+prefix+"2")
		params := append([]string{"NodeName=" + list}, g.nodeParams(50)...)
		params = append(params, g.choose(15, fmt.Sprintf("NodeAddr=127.0.%d.[1-2]|127.0.%d.9|%s[1-2].ib", i, i, prefix),
			fmt.Sprintf("NodeHostname=host%d[1-2]", i), fmt.Sprintf("Port=700%d|[7001-7002]|7001-7002", i))...)
		g.line(params...)
		g.nodeLists = append(g.nodeLists, list)
		g.hosts = append(g.hosts, fmt.Sprintf("host%d1", i), fmt.Sprintf("host%d2", i))
		for _, suffix := range []string{"1", "2", "08", "10", "1.ib", "2.ib"} {
			g.hosts = append(g.hosts, prefix+suffix)
		}
	}
	for i := range g.rand.IntN(3) {
		name := fmt.Sprintf("set%d", i)
		params := append([]string{"NodeSet=" + name}, g.choose(60, "Feature=ib|ssd|dynamic")...)
		if len(g.nodeLists) > 0 {
			params = append(params, g.choose(40, "Nodes=ALL|"+strings.Join(g.nodeLists, "|"))...)
		}
		g.line(params...)
		g.nodeSets = append(g.nodeSets, name)
	}
	if len(g.nodeLists) > 0 && g.chance(20) {
		first := strings.NewReplacer("[1-2]", "2", "[08,10]", "08").Replace(g.pick(g.nodeLists...))
		g.line(append([]string{"DownNodes=" + first}, g.choose(60, "State=DRAIN|DOWN|FAIL|FUTURE|UNKNOWN", "Reason=power supply")...)...)
	}
}

// partitionParams returns the parameters that are valid on both PartitionName and
// PartitionName=DEFAULT lines.
func (g *generator) partitionParams() []string {
	params := g.choose(30,
		"Default=YES|yes|NO", "MaxTime=INFINITE|30|1-0|2-12:00:00|0:90|UNLIMITED", "DefaultTime=10|4:00:00|3-0|INFINITE",
		"State=UP|up|DOWN|DRAIN|INACTIVE", "OverSubscribe=NO|YES|YES:2|YES:1|FORCE|force:3|FORCE:1|EXCLUSIVE",
	)
	params = append(params, g.choose(12,
		"AllocNodes=login[1-2]|ALL", "AllowAccounts=ALL|none|Phys,bio", "AllowGroups=all|none|root,Staff", "Alternate=batch|nowhere",
		"DefCpuPerGPU=2", "DefMemPerCPU=0|100|1k", "DefMemPerGPU=500", "DefMemPerNode=0|900", "DenyAccounts=Guests|all",
		"DisableRootJobs=YES|NO", "Exclusive=NO|NODE|user|TOPO", "ExclusiveUser=YES|NO", "GraceTime=0|120", "Hidden=YES|NO", "LLN=YES|NO",
		"MaxCPUsPerNode=4|UNLIMITED", "MaxMemPerCPU=2000", "MaxMemPerNode=8000", "MaxNodes=2|8|UNLIMITED", "MinNodes=0|1|2",
		"Priority=7", "PriorityJobFactor=0|20", "PriorityTier=0|100", "ReqResv=YES|NO", "RootOnly=YES|NO", "Shared=NO|YES|EXCLUSIVE",
		"TRESBillingWeights=CPU=1.0,Mem=0.25G|cpu=2",
	)...)
	params = append(params, g.choose(3, "ExclusiveTopo=YES|NO", "MaxCPUsPerSocket=2", "MaxNodes=0", "OverTimeLimit=5", "CpuBind=core")...)
	if g.preempts {
		params = append(params, g.choose(40, "PreemptMode=OFF|cancel|REQUEUE")...)
	}
	if g.hasPower {
		params = append(params, g.choose(25, "SuspendTime=60|INFINITE|-1", "SuspendTimeout=45", "ResumeTimeout=900", "PowerDownOnIdle=YES|NO")...)
	}
	members := append(append([]string{"ALL", ""}, g.nodeLists...), g.nodeSets...)
	if len(members) > 3 {
		members = append(members, members[2]+","+members[len(members)-1], members[3]+" "+members[2])
	}
	return append(params, g.choose(85, "Nodes="+strings.Join(members, "|"))...)
}

func (g *generator) partitions() {
	names := []string{"batch", "GPU", "phys:short", "long+"}
	for _, name := range names[:1+g.rand.IntN(len(names))] {
		if g.chance(25) {
			g.line(append([]string{"PartitionName=DEFAULT"}, g.partitionParams()...)...)
		}
		g.line(append([]string{"PartitionName=" + name}, g.partitionParams()...)...)
	}
}
