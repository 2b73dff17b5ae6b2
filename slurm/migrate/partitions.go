package migrate

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"muster/internal/hostlist"
	"muster/internal/naming"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/slurm/slurmconf"
)

// partitionConverter translates one parameter of a partition into keys of its table.
type partitionConverter func(m *migration, t *table, p slurmconf.Param)

// partitionConverters returns the converters by lowercase parameter name. A nil converter marks a
// parameter that writePartition handles together with others.
func partitionConverters() map[string]partitionConverter {
	return map[string]partitionConverter{
		"allocnodes":           convertAllocNodes,
		"allowaccounts":        asAllowList("allow_accounts"),
		"allowgroups":          asAllowList("allow_groups"),
		"allowqos":             asAllowList("allow_qos"),
		"alternate":            convertAlternate,
		"cpubind":              asUnsupported("tasks are bound according to srun --cpu-bind; there is no default per partition"),
		"default":              nil,
		"defaulttime":          convertDefaultTime,
		"defcpupergpu":         asOverride("def_cpu_per_gpu", math.MaxUint16, "DefCpuPerGPU"),
		"defmempercpu":         asOverride("def_mem_per_cpu", maxMegabytes, "DefMemPerCPU", "DefMemPerNode"),
		"defmempergpu":         asOverride("def_mem_per_gpu", maxMegabytes, "DefMemPerGPU"),
		"defmempernode":        asOverride("def_mem_per_node", maxMegabytes, "DefMemPerCPU", "DefMemPerNode"),
		"denyaccounts":         asDenyList("deny_accounts"),
		"denyqos":              asDenyList("deny_qos"),
		"disablerootjobs":      asFlag("disable_root_jobs"),
		"exclusive":            nil,
		"gracetime":            convertGraceTime,
		"hidden":               asFlag("hidden"),
		"lln":                  nil,
		"maxcpuspernode":       asLimit("max_cpus_per_node"),
		"maxcpuspersocket":     asLimit("max_cpus_per_socket"),
		"maxmempercpu":         asOverride("max_mem_per_cpu", maxMegabytes, "MaxMemPerCPU", "MaxMemPerNode"),
		"maxmempernode":        asOverride("max_mem_per_node", maxMegabytes, "MaxMemPerCPU", "MaxMemPerNode"),
		"maxnodes":             asLimit("max_nodes"),
		"maxtime":              convertMaxTime,
		"minnodes":             nil,
		"nodes":                nil,
		"oversubscribe":        nil,
		"overtimelimit":        convertPartitionOverTime,
		"partitionname":        nil,
		"powerdownonidle":      convertPowerDownOnIdle,
		"preemptmode":          convertPartitionPreemptMode,
		"priorityjobfactor":    asPriority("priority_job_factor"),
		"prioritytier":         asPriority("priority_tier"),
		"qos":                  convertPartitionQOS,
		"reqresv":              asFlag("req_resv"),
		"resumetimeout":        asPowerTimeout("resume_timeout", 1),
		"rootonly":             asFlag("root_only"),
		"selecttypeparameters": asUnsupported("the unit of allocation applies to the whole cluster; see allocate_cores and track_memory in [policy]"),
		"state":                nil,
		"suspendtime":          (*migration).writeSuspendTime,
		"suspendtimeout":       asPowerTimeout("suspend_timeout", 0),
		"topology":             nil,
		"tresbillingweights":   convertBillingWeights,
	}
}

// importPartitions writes the [[partition]] tables.
func (m *migration) importPartitions(index *nodeIndex, topologies *topologyNames) {
	partitions := m.slurm.Partitions
	if len(partitions) == 0 { // an empty list would mean one open partition with all nodes
		t := m.addTable("partition")
		t.setString("name", "main")
		t.setString("state", "INACTIVE")
		m.noteLost(m.slurm.Get("PartitionName"), `Slurm has no partition and Muster needs one, so the partition main is imported closed; to open it, set state = "UP"`)
		return
	}
	hasDefault := slices.ContainsFunc(partitions, func(p slurmconf.Partition) bool { return p.Params.Get("Default").IsSet() })
	for _, p := range partitions {
		t := m.addTable("partition")
		name := partitionName(p.Name())
		if name != p.Name() {
			m.noteLost(p.Params[0], "renamed to "+name+", because a name has at most 64 letters, digits and characters of "+naming.PartitionPunctuation)
		}
		t.setString("name", name)
		t.setString("nodes", m.nodeList(p.Params.Get("Nodes"), index))
		if isDefault := p.Params.Get("Default").IsSet(); isDefault || !hasDefault {
			t.setBool("default", isDefault)
		}
		m.writePartition(t, p.Params)
		m.writePartitionTopology(t, p.Params.Get("Topology"), topologies)
	}
}

// partitionName returns the name of a Slurm partition in Muster.
func partitionName(name string) string {
	if naming.FitsPartition(name) {
		return name
	}
	return safeName(name)
}

// writePartition writes the state, limits and access rules of a partition.
func (m *migration) writePartition(t *table, params slurmconf.Line) {
	m.writePartitionState(t, params)
	converters := partitionConverters()
	for _, p := range params {
		if convert := converters[strings.ToLower(p.Name)]; convert != nil {
			convert(m, t, p)
		}
	}
	if minNodes, _ := params.Get("MinNodes").Uint(); minNodes > 0 && !hasEmptyNodeRange(params) {
		t.setInt("min_nodes", int64(min(minNodes, math.MaxUint32)))
	}
	selectParameters := strings.ToUpper(m.slurm.Get("SelectTypeParameters").Value)
	if params.Get("LLN").Bool() || strings.Contains(selectParameters, "CR_LLN") {
		t.setBool("lln", true)
	}
	if value := m.overSubscribe(params); value != "NO" {
		t.setString("oversubscribe", value)
	}
}

// hasEmptyNodeRange reports whether MinNodes exceeds MaxNodes.
func hasEmptyNodeRange(params slurmconf.Line) bool {
	minNodes, _ := params.Get("MinNodes").Uint()
	maxNodes, isLimited := params.Get("MaxNodes").Uint()
	return isLimited && minNodes > maxNodes
}

// writePartitionState writes the state of a partition. It closes a partition with a parameter that
// Muster cannot enforce, so that the import never admits jobs that Slurm would refuse.
func (m *migration) writePartitionState(t *table, params slurmconf.Line) {
	state := params.Get("State").Value
	isClosed := false
	converters := partitionConverters()
	for _, p := range params {
		reason := unenforceable(p, params)
		if _, isKnown := converters[strings.ToLower(p.Name)]; !isKnown {
			reason = "unknown parameter, which may be a misspelled restriction"
			p.Value = "" // it may be a secret
		}
		if reason != "" {
			m.noteLost(p, reason+"; partition "+params[0].Value+` is imported closed: to open it, set state = "UP"`)
			isClosed = true
		}
	}
	if isClosed {
		state = "INACTIVE"
	}
	if state != "" && state != "UP" {
		t.setString("state", state)
	}
}

// unenforceable returns why Muster cannot enforce the restriction p of a partition, or "".
func unenforceable(p slurmconf.Param, params slurmconf.Line) string {
	switch {
	case p.Is("MinNodes") && hasEmptyNodeRange(params):
		return "it exceeds MaxNodes, so no job can run"
	case p.Is("AllocNodes"):
		if hosts, _ := hostlist.Expand(p.Value); len(hosts) == 0 {
			return "it names no valid host"
		}
	}
	return ""
}

// overSubscribe returns the value of the oversubscribe key, which combines OverSubscribe and
// Exclusive.
func (m *migration) overSubscribe(params slurmconf.Line) string {
	sharing := params.Get("OverSubscribe")
	sharesCores := sharing.IsSet() && sharing.Value != "NO"
	exclusive := params.Get("Exclusive")
	isLinear := strings.HasSuffix(m.slurm.Get("SelectType").Value, "linear")
	switch {
	case exclusive.Value == "TOPO":
		m.noteLost(exclusive, "jobs get whole nodes, but have a switch or block to themselves only if they request it with --exclusive=topo")
		return "EXCLUSIVE"
	case exclusive.Value == "NODE", isLinear && !sharesCores:
		return "EXCLUSIVE"
	case exclusive.Value == "USER":
		if sharesCores {
			m.noteLost(sharing, "cores cannot be oversubscribed on nodes that are exclusive to one user")
		}
		return "USER"
	case !sharesCores:
		return "NO"
	case isLinear:
		m.noteLost(sharing, "select/linear shares whole nodes; here jobs get only the cores that they request, and share those")
	}
	value, isValid := partition.ParseOverSubscribe(sharing.Value)
	if !isValid {
		m.noteLost(sharing, "the count is too large; imported as NO")
		return "NO"
	}
	return value
}

func asFlag(key string) partitionConverter {
	return func(_ *migration, t *table, p slurmconf.Param) {
		if p.Bool() {
			t.setBool(key, true)
		}
	}
}

// asUnsupported reports a parameter as lost unless it has one of the harmless values.
func asUnsupported(reason string, harmless ...string) partitionConverter {
	return func(m *migration, _ *table, p slurmconf.Param) {
		if !slices.Contains(harmless, strings.ToUpper(p.Value)) {
			m.noteLost(p, reason)
		}
	}
}

// asLimit converts a numeric limit. It omits the key for UNLIMITED, which is the default.
func asLimit(key string) partitionConverter {
	return func(_ *migration, t *table, p slurmconf.Param) {
		if n, isNumber := p.Uint(); isNumber && n < math.MaxUint32 {
			t.setInt(key, int64(n))
		}
	}
}

func asPriority(key string) partitionConverter {
	return func(_ *migration, t *table, p slurmconf.Param) {
		n, _ := p.Uint()
		t.setInt(key, int64(min(n, math.MaxUint16)))
	}
}

// asOverride converts a default or limit that overrides a cluster-wide setting. It reports a 0 or
// UNLIMITED that cancels one of the cluster-wide parameters listed in canceled only in Slurm.
func asOverride(key string, maximum uint64, canceled ...string) partitionConverter {
	return func(m *migration, t *table, p slurmconf.Param) {
		n, _ := p.Uint()
		if (n > 0 || key == "max_mem_per_cpu") && n != slurmconf.Infinite {
			t.setInt(key, int64(min(n, maximum)))
			return
		}
		if n == 0 && !strings.HasSuffix(key, "_per_gpu") { // equivalent to not set
			return
		}
		for _, name := range canceled {
			if clusterValue, _ := m.slurm.Get(name).Uint(); clusterValue > 0 && clusterValue != slurmconf.Infinite {
				m.noteLost(p, "a partition cannot cancel the cluster's value; set the value only on the partitions that need it")
			}
		}
	}
}

// asAllowList converts a list of the only names that may use a partition. Slurm treats ALL as a
// name within a longer list, whereas Muster would allow all names.
func asAllowList(key string) partitionConverter {
	return func(m *migration, t *table, p slurmconf.Param) {
		names := slices.DeleteFunc(p.List(), func(name string) bool { return strings.EqualFold(name, "ALL") })
		if len(names) < len(p.List()) {
			m.noteCarried(p, "ALL is omitted, because Slurm treats it as an ordinary name within a list")
		}
		if len(names) == 0 {
			m.noteLost(p, "the list is empty, so only root may use the partition; to open it, remove "+key)
			names = []string{"none"}
		}
		t.setList(key, names)
		m.noteAccountEnforcement(p)
	}
}

func asDenyList(key string) partitionConverter {
	return func(m *migration, t *table, p slurmconf.Param) {
		if names := p.List(); len(names) > 0 {
			t.setList(key, names)
			m.noteAccountEnforcement(p)
		}
	}
}

// noteAccountEnforcement reports a list of accounts that Slurm does not enforce.
func (m *migration) noteAccountEnforcement(p slurmconf.Param) {
	enforce := strings.ToLower(m.slurm.Get("AccountingStorageEnforce").Value)
	isAccountList := p.Is("AllowAccounts") || p.Is("DenyAccounts")
	if isAccountList && slices.Contains([]string{"", "0", "none"}, enforce) {
		m.noteLost(p, "enforced, although Slurm ignores it without AccountingStorageEnforce")
	}
}

func convertAllocNodes(m *migration, t *table, p slurmconf.Param) {
	if hosts, _ := hostlist.Expand(p.Value); len(hosts) > 0 {
		t.setString("alloc_nodes", p.Value)
		m.noteCarried(p, "compared with the name under which the submitting host joined the cluster")
	}
}

func convertAlternate(m *migration, t *table, p slurmconf.Param) {
	if slices.ContainsFunc(m.slurm.Partitions, func(other slurmconf.Partition) bool { return other.Name() == p.Value }) {
		t.setString("alternate", partitionName(p.Value))
		return
	}
	m.noteUnneeded(p, "omitted, because there is no such partition")
}

func convertPartitionQOS(m *migration, t *table, p slurmconf.Param) {
	if p.Value != "" {
		t.setString("qos", strings.ToLower(p.Value))
		m.noteCarried(p, "imposes no limits until the QOS exists; create it with sacctmgr before users submit jobs")
	}
}

// formatTimeLimit formats minutes as in cluster.toml.
func formatTimeLimit(minutes uint64) string {
	if minutes >= 1<<30 {
		return "UNLIMITED"
	}
	return string(slurm.AppendLimit(nil, job.Minutes(minutes)))
}

func convertMaxTime(_ *migration, t *table, p slurmconf.Param) {
	if minutes, isNumber := p.Uint(); isNumber && minutes != slurmconf.Infinite {
		t.setString("max_time", formatTimeLimit(minutes))
	}
}

func convertDefaultTime(_ *migration, t *table, p slurmconf.Param) {
	minutes, _ := p.Uint()
	t.setString("default_time", formatTimeLimit(minutes))
}

func convertGraceTime(_ *migration, t *table, p slurmconf.Param) {
	if seconds, _ := p.Uint(); seconds > 0 {
		t.setString("grace_time", fmt.Sprintf("%ds", min(seconds, math.MaxUint32-1)))
	}
}

func convertPartitionOverTime(m *migration, _ *table, p slurmconf.Param) {
	own, _ := p.Uint()
	if cluster, _ := m.slurm.Get("OverTimeLimit").Uint(); own != cluster {
		m.noteLost(p, "[timers] over_time_limit applies to all partitions")
	}
}

func convertPartitionPreemptMode(m *migration, t *table, p slurmconf.Param) {
	if kind := m.slurm.Get("PreemptType").Value; kind == "" || strings.HasSuffix(kind, "none") {
		m.noteUnneeded(p, "has no effect without a PreemptType")
		return
	}
	mode := "OFF"
	for _, word := range p.List() {
		switch word = strings.ToUpper(word); word {
		case "CANCEL", "REQUEUE", "SUSPEND":
			mode = word
		case "ON":
			mode = "SUSPEND"
		case "OFF", "CLUSTER", "GANG": // Slurm ignores GANG on a partition
		default:
			m.noteLost(p.WithValue(word), "can be set only for all partitions, in [policy] preempt_mode")
		}
	}
	t.setString("preempt_mode", mode)
}

func convertPowerDownOnIdle(m *migration, t *table, p slurmconf.Param) {
	switch {
	case !p.Bool():
	case m.savesPower():
		t.setBool("power_down_on_idle", true)
	default:
		m.noteUnneeded(p, "has no effect without power saving programs")
	}
}

func asPowerTimeout(key string, minimum uint64) partitionConverter {
	return func(m *migration, t *table, p slurmconf.Param) {
		if !m.savesPower() {
			m.noteUnneeded(p, "has no effect without power saving programs")
			return
		}
		seconds, _ := p.Uint()
		t.setString(key, fmt.Sprintf("%ds", min(max(seconds, minimum), math.MaxUint16)))
	}
}

func convertBillingWeights(m *migration, t *table, p slurmconf.Param) {
	var weights []string
	for _, item := range p.List() {
		weight, isExact := billingWeight(item)
		if !isExact {
			m.noteLost(p.WithValue(item), "rounded to "+weight+", because weights have three decimals")
		}
		weights = append(weights, weight)
	}
	if weights = m.acceptedItems(p, "[[partition]]\nname = \"p\"\n", "tres_billing_weights", weights); len(weights) > 0 {
		t.setList("tres_billing_weights", weights)
	}
}

// billingWeight converts an item of TRESBillingWeights, and reports whether it kept its value.
// Memory weights move to a larger unit if that avoids rounding. A malformed item is returned as is.
func billingWeight(item string) (converted string, isExact bool) {
	const units = "KMGTP"
	name, text, _ := strings.Cut(strings.ToLower(strings.TrimSpace(item)), "=")
	number := strings.TrimRightFunc(text, unicode.IsLetter)
	suffix := strings.ToUpper(text[len(number):])
	weight, err := strconv.ParseFloat(number, 64)
	unit := strings.Index(units, suffix[:min(1, len(suffix))])
	if err != nil || unit < 0 {
		return item, true
	}
	round := func(x float64) float64 { return math.Round(x*1000) / 1000 }
	fits := func(x float64) bool { return math.Abs(round(x)-x) <= x*1e-9 }
	switch {
	case name == "mem":
		if suffix == "" {
			unit = strings.IndexByte(units, 'M')
		}
		for !fits(weight) && unit < strings.IndexByte(units, 'T') {
			weight *= 1024
			unit++
		}
		suffix = units[unit : unit+1]
	case suffix != "":
		weight /= math.Pow(1024, float64(unit+1))
		suffix = ""
	}
	return name + "=" + strconv.FormatFloat(round(weight), 'f', -1, 64) + suffix, fits(weight)
}
