package conf

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// rlimitNames returns the resource limits that can be propagated from the submitting shell to a
// job (slurm.conf(5), PropagateResourceLimits).
func rlimitNames() []string {
	return []string{"ALL", "NONE", "AS", "CORE", "CPU", "DATA", "FSIZE", "MEMLOCK", "NOFILE", "NPROC", "RSS", "STACK"}
}

func (b *builder) buildPolicy() {
	p := b.schema.Policy
	requeueExit, _ := p.RequeueExit.expand() // validated when decoded
	requeueExitHold, _ := p.RequeueExitHold.expand()
	b.file.Cluster.Policy = partition.Policy{
		EnforcePartLimits:   b.oneOf("policy", "enforce_part_limits", p.PartLimits, "NO", "ANY", "ALL"),
		Requeue:             p.Requeue,
		ExpeditedRequeue:    p.ExpeditedRequeue,
		KillOnBadExit:       p.KillOnBadExit,
		OOMKillStep:         p.OOMKillStep,
		RequeueExit:         requeueExit,
		RequeueDelay:        uint32(p.RequeueDelay),
		RequeueExitHold:     requeueExitHold,
		AllocCores:          p.AllocCores,
		TrackMemory:         p.TrackMemory,
		UnconstrainedMemory: !p.ConstrainMemory,
		UnconstrainedCores:  !p.ConstrainCores,
		NoHoldOnPrologFail:  !p.HoldOnPrologFail,
		KillInvalidDepend:   p.KillInvalidDepend,
		Enforce:             b.eachOneOf("policy", "enforce", p.Enforce, "associations", "limits", "qos", "safe", "wckeys"),
		PropagateExcept:     b.eachOneOf("policy", "propagate_except", p.PropagateExcept, rlimitNames()...),
		Administrators:      p.Admins,
		PrivateData: b.eachOneOf("policy", "private_data", p.PrivateData,
			"accounts", "events", "jobs", "nodes", "partitions", "reservations", "usage", "users"),
		Priority:          b.priority(),
		Order:             b.oneOf("policy", "order", p.Order, partition.OrderSlurm, partition.OrderBalanced),
		ReservationDepth:  p.ReservationDepth,
		ResizeInterval:    uint32(p.ResizeInterval),
		Preempt:           b.preemption(),
		SignalChildren:    b.schema.Policy.SignalChildren,
		DefMemory:         b.memoryLimit("policy", "def_mem", p.DefMemPerCPU, p.DefMemPerNode),
		MaxMemory:         b.memoryLimit("policy", "max_mem", p.MaxMemPerCPU, p.MaxMemPerNode),
		GPUDefaults:       job.GPUDefaults{CPUs: p.DefCPUPerGPU, MemoryMB: uint64(p.DefMemPerGPU)},
		GRES:              b.gresPolicy(),
		CompletionFile:    b.absolutePath("policy", "completion_file", p.CompletionFile),
		CompletionProgram: b.absolutePath("policy", "completion_program", p.CompletionProgram),
		Prices:            b.prices(p.Prices),
		Currency:          p.Currency,
		MailProg:          b.absolutePath("policy", "mail_prog", p.MailProg),
		MailDomain:        b.mailDomain(p.MailDomain),
		ConfigOverrides:   p.ConfigOverrides,
	}
}

// prices parses the hourly TRES prices, such as "cpu=0.0125".
func (b *builder) prices(list []string) []partition.Price {
	var out []partition.Price
	for _, text := range list {
		name, amount, _ := strings.Cut(text, "=")
		name = strings.ToLower(name)
		whole, part, _ := strings.Cut(amount, ".")
		n, err := strconv.ParseUint(whole+(part + "000000")[:6], 10, 40)
		duplicate := slices.ContainsFunc(out, func(p partition.Price) bool { return p.TRES == name })
		validAmount := err == nil && whole != "" && len(part) <= 6
		if !validAmount || name == "" || duplicate {
			b.fail("policy.prices", "prices: %s: want each TRES once, with a price of at most six decimals, such as cpu=0.0125", describe(text))
			continue
		}
		out = append(out, partition.Price{TRES: name, Millionths: n})
	}
	return out
}

// preemption converts the preempt and reclaim keys of [policy].
func (b *builder) preemption() partition.Preemption {
	p := b.schema.Policy
	kind := b.oneOf("policy", "preempt", p.Preempt, "none", partition.PreemptByQOS, partition.PreemptByTier)
	modeName, within, byPriority := partition.SplitPreemptMode(p.PreemptMode)
	mode, _ := partition.ParsePreemptMode(b.oneOf("policy", "preempt_mode", modeName, "OFF", "CANCEL", "REQUEUE", "SUSPEND"))
	out := partition.Preemption{
		Type:                kind,
		Mode:                mode,
		ExemptTime:          uint32(p.PreemptExempt),
		Within:              within,
		ByPriority:          byPriority,
		SendUserSignal:      p.SendUserSignal,
		RebalanceMinRunTime: uint32(p.RebalanceMinTime),
		ReclaimMinRunTime:   uint32(p.ReclaimMinRunTime),
		ReclaimGraceTime:    uint32(p.ReclaimGraceTime),
	}
	if within && kind == partition.PreemptByTier {
		b.fail("policy.preempt_mode", "preempt_mode: WITHIN applies only to QOS preemption; remove it when preempt = %q", kind)
	}
	if kind == "none" {
		out.Type = ""
	}
	return out
}

// absolutePath verifies that name is empty or an absolute path, and returns it.
func (b *builder) absolutePath(path, key, name string) string {
	if name != "" && !filepath.IsAbs(name) {
		b.fail(path+"."+key, "%s: %s: want an absolute path or an empty string", key, describe(name))
	}
	return name
}

// programList validates a list of programs in [programs], and drops empty entries.
func (b *builder) programList(key string, names []string) []string {
	var programs []string
	for _, name := range names {
		if name != "" {
			programs = append(programs, b.absolutePath("programs", key, name))
		}
	}
	return programs
}

// programPatterns is like programList for a list that may contain glob patterns.
func (b *builder) programPatterns(key string, patterns []string) []string {
	for _, pattern := range patterns {
		if _, err := path.Match(pattern, ""); err != nil {
			b.fail("programs."+key, "%s: %s: invalid glob pattern", key, describe(pattern))
		}
	}
	return b.programList(key, patterns)
}

// overSubscribe validates a partition's oversubscribe value and returns its canonical form.
func (b *builder) overSubscribe(path, value string) string {
	if strings.EqualFold(value, exclusiveUser) {
		return partition.OverSubscribeNo
	}
	canonical, ok := partition.ParseOverSubscribe(value)
	if !ok {
		b.fail(path+".oversubscribe", "oversubscribe: unknown value %s; want NO, YES:4, FORCE:4, EXCLUSIVE or USER", describe(value))
	}
	return canonical
}

// preemptMode validates a partition's preempt_mode. It returns "" if the key is unset.
func (b *builder) preemptMode(path, value string) string {
	if value == "" {
		return ""
	}
	return b.oneOf(path, "preempt_mode", value, "OFF", "CANCEL", "REQUEUE", "SUSPEND")
}

func (b *builder) mailDomain(name string) string {
	if strings.ContainsAny(name, " \t\n@") {
		b.fail("policy.mail_domain", "mail_domain: %s: want a name such as example.org", describe(name))
	}
	return name
}

// eachOneOf applies oneOf to every value.
func (b *builder) eachOneOf(path, key string, values []string, known ...string) []string {
	var out []string
	for _, w := range values {
		out = append(out, b.oneOf(path, key, w, known...))
	}
	return out
}

func (b *builder) priority() partition.Priority {
	p := b.schema.Priority
	out := partition.Priority{
		Multifactor: p.Multifactor, Age: p.Age, FairShare: p.FairShare, JobSize: p.JobSize,
		Partition: p.Partition, QOS: p.QOS, Assoc: p.Assoc, MaxAge: uint32(p.MaxAge),
		FavorSmall: p.FavorSmall, QOSTier: p.QOSTier, UserTop: p.UserTop, HalfLife: uint32(p.HalfLife), CalcPeriod: uint32(p.CalcPeriod),
	}
	out.Classic = b.oneOf("priority", "fair_share_rule", p.Rule, "fair_tree", "classic") == "classic"
	out.DampeningFactor = max(1, p.Damping)
	out.Shortness = p.Shortness
	if p.Shortness > 0 && !strings.EqualFold(b.schema.Policy.Order, partition.OrderBalanced) {
		b.fail("priority.shortness", `shortness requires order = "balanced" in [policy]`)
	}
	out.Reset = partition.UsageReset(b.enumIndex("priority", "usage_reset", p.UsageReset, "NONE", "DAILY", "WEEKLY", "MONTHLY", "QUARTERLY", "YEARLY"))
	out.Billing = job.BillingRule(b.enumIndex("priority", "billing", p.Billing, "SUM", "MAX_TRES", "MAX_TRES_GRES"))
	for _, text := range p.TRES {
		name, weight, _ := strings.Cut(text, "=")
		n, ok := partition.ParseThousandths(weight)
		name = strings.ToLower(name)
		family, kind, named := strings.Cut(name, "/")
		isNamedTRES := named && kind != "" && (family == "gres" || family == "license")
		known := isNamedTRES || slices.Contains([]string{"cpu", "mem", "node"}, name)
		if ok && name != "" && !known {
			b.fail("priority.tres", "tres: %s: want cpu, mem, node, gres/NAME or license/NAME", describe(text))
			continue
		}
		if !ok || name == "" {
			b.fail("priority.tres", "tres: %s: want a name and a weight of at most three decimals, such as gres/gpu=2.5", describe(text))
			continue
		}
		out.TRES = append(out.TRES, job.TRESWeight{TRES: name, Weight: n})
	}
	slices.SortFunc(out.TRES, func(a, b job.TRESWeight) int {
		return cmp.Or(tresRank(a.TRES)-tresRank(b.TRES), strings.Compare(a.TRES, b.TRES))
	})
	if p.CalcPeriod == 0 || p.MaxAge == 0 {
		b.fail("priority", "calc_period and max_age must be at least 1s")
	}
	return out
}

// tresRank returns the sort position of a TRES in Slurm's listings.
func tresRank(name string) int {
	if at := slices.Index([]string{"cpu", "mem", "node"}, name); at >= 0 {
		return at
	}
	return 3
}

// enumIndex returns the index of value in known. For an unknown value it records a problem and
// returns 0.
func (b *builder) enumIndex(path, key, value string, known ...string) int {
	return max(0, slices.Index(known, b.oneOf(path, key, value, known...)))
}

// billingWeights parses a partition's TRESBillingWeights.
func (b *builder) billingWeights(path string, list []string) []job.TRESWeight {
	var out []job.TRESWeight
	for _, text := range list {
		w, ok := partition.ParseBillingWeight(text)
		if !ok {
			b.fail(path+".tres_billing_weights", "tres_billing_weights: %s: want a name and a weight of at most three decimals, such as mem=0.25G", describe(text))
			continue
		}
		out = append(out, w)
	}
	return out
}

// buildPartitions adds the partitions. A file without any gets one named "main".
func (b *builder) buildPartitions() {
	tables := b.schema.Partitions
	if len(tables) == 0 {
		var p partitionTable
		b.decodeTable("partition", nil, &p)
		p.Name = "main"
		tables = []partitionTable{p}
	}
	if len(tables) > partition.MaxPartitions {
		b.fail(tablePath("partition", partition.MaxPartitions), "%d partitions, want %d at most", len(tables), partition.MaxPartitions)
	}
	hasDefault := false
	implicitDefault := -1
	for i := range tables {
		p := &tables[i]
		path := tablePath("partition", i)
		if !b.checkPartitionName(path, p.Name) || !b.define(path, "partition", p.Name) {
			continue
		}
		built := b.buildPartition(path, p)
		if built.Default && hasDefault {
			b.fail(path+".default", "partition %s: another partition is already the default", p.Name)
		}
		hasDefault = hasDefault || built.Default
		if p.Default == nil && implicitDefault < 0 {
			implicitDefault = len(b.file.Cluster.Partitions)
		}
		b.file.Cluster.Partitions = append(b.file.Cluster.Partitions, built)
	}
	if !hasDefault && implicitDefault >= 0 {
		b.file.Cluster.Partitions[implicitDefault].Default = true
	}
	for i, p := range tables {
		if _, ok := b.definedAt["partition "+p.Alternate]; p.Alternate != "" && !ok {
			b.fail(tablePath("partition", i)+".alternate", "partition %s: alternate partition %s does not exist", p.Name, p.Alternate)
		}
	}
}

// checkPartitionName is like checkName, but also accepts the punctuation that Slurm sites use in
// partition names, as in gpu+ or phys:short.
func (b *builder) checkPartitionName(path, name string) bool {
	if name == "" {
		return b.checkName(path, "partition", name)
	}
	if !partition.IsValidName(name) {
		b.fail(path, "partition name %s: want up to 64 letters, digits and characters of %s", describe(name), partition.NamePunctuation)
		return false
	}
	return true
}

func (b *builder) buildPartition(path string, p *partitionTable) partition.Partition {
	states := map[string]partition.PartitionState{
		"UP": partition.PartitionUp, "DOWN": partition.PartitionDown,
		"DRAIN": partition.PartitionDrain, "INACTIVE": partition.PartitionInactive,
	}
	if p.MaxNodes != nil && *p.MaxNodes > 0 && *p.MaxNodes < p.MinNodes {
		b.fail(path+".max_nodes", "partition %s: max_nodes %d is less than min_nodes %d", p.Name, *p.MaxNodes, p.MinNodes)
	}
	limit := job.Minutes(0)
	if p.DefaultTime != nil {
		limit = job.Minutes(*p.DefaultTime)
		if *p.DefaultTime > p.MaxTime && p.MaxTime > 0 {
			b.fail(path+".default_time", "partition %s: default_time is more than max_time", p.Name)
		}
	}
	fences := map[string]partition.Fence{"node_timeout": partition.FenceTimeout, "lease": partition.FenceLease, "proof": partition.FenceProof}
	return partition.Partition{
		Name:             p.Name,
		Fence:            fences[b.oneOf(path, "fence", p.Fence, "node_timeout", "lease", "proof")],
		NodeList:         b.partitionNodes(path, p),
		Default:          p.Default != nil && *p.Default,
		State:            states[b.oneOf(path, "state", p.State, "UP", "DOWN", "DRAIN", "INACTIVE")],
		MaxTime:          job.Minutes(p.MaxTime),
		ZeroMaxTime:      p.MaxTime == 0,
		DefaultTime:      limit,
		RequiresTime:     p.DefaultTime != nil && limit == 0,
		MaxNodes:         p.MaxNodes,
		MinNodes:         p.MinNodes,
		PriorityTier:     p.PriorityTier,
		JobFactor:        p.JobFactor,
		DefMemory:        b.memoryLimit(path, "def_mem", p.DefMemPerCPU, p.DefMemPerNode),
		MaxMemory:        b.maxMemory(path, p.MaxMemPerCPU, p.MaxMemPerNode),
		GPUDefaults:      job.GPUDefaults{CPUs: p.DefCPUPerGPU, MemoryMB: uint64(p.DefMemPerGPU)},
		MaxCPUsPerNode:   p.MaxCPUsNode,
		MaxCPUsPerSocket: p.MaxCPUsSocket,
		ExclusiveUser:    strings.EqualFold(p.OverSubscribe, exclusiveUser),
		SpareNodes:       b.sparePoolSize(path, p),
		OverSubscribe:    b.overSubscribe(path, p.OverSubscribe),
		AllowAccounts:    p.AllowAccounts,
		DenyAccounts:     p.DenyAccounts,
		AllowGroups:      p.AllowGroups,
		AllowQOS:         p.AllowQOS,
		DenyQOS:          p.DenyQOS,
		AllocNodes:       hostlist.Compress(b.expand(path, "alloc_nodes", p.AllocNodes)),
		ReqResv:          p.ReqResv,
		Hidden:           p.Hidden,
		RootOnly:         p.RootOnly,
		DisableRoot:      p.DisableRoot,
		LLN:              p.LLN,
		Topology:         b.partitionTopology(path, p.Topology),
		PreemptMode:      b.preemptMode(path, p.PreemptMode),
		GraceTime:        uint32(p.GraceTime),
		Alternate:        p.Alternate,
		Power:            b.partitionPower(path, p),
		QOS:              p.QOS,
		Billing:          b.billingWeights(path, p.Billing),
	}
}

// exclusiveUser is the value of oversubscribe that stands for Slurm's Exclusive=USER.
const exclusiveUser = "USER"
