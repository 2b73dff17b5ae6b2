package query

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/read/readmodel"
	"muster/ctld/service"
	"muster/internal/nss"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/state"
)

// showConfig serves scontrol show config, which presents the configuration under Slurm's parameter
// names. It omits parameters that would be meaningless, such as file locations of daemons that
// Muster does not have.
func showConfig(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.ConfigReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	c := snap.Cluster()
	reply := api.ConfigReply{Now: core.Now(), Cluster: c.Name, HasRecommendedDefaults: c.Defaults == settings.RecommendedDefaults}
	reply.Pairs = configPairs(core, c)
	for _, o := range c.Options {
		reply.Options = append(reply.Options, api.SiteOption(o))
		reply.Pairs = append(reply.Pairs, api.ConfigPair{Key: "--" + o.Name, Value: o.Help})
	}
	if r.IsAdministrator(snap) {
		reply.Source = c.Source
	}
	return &reply, nil
}

// configPairs returns the configuration as Slurm parameters, sorted by name.
func configPairs(core service.Core, c *settings.Cluster) []api.ConfigPair {
	t := &c.Timers
	l := &c.Limits
	p := &c.Policy
	exemptTime := api.ConfigPair{Key: "PreemptExemptTime", Value: formatSpan(p.Preempt.ExemptTime)}
	exemptTime.Number = int64(p.Preempt.ExemptTime)
	exemptTime.HasNumber = p.Preempt.ExemptTime != 0
	pairs := []api.ConfigPair{
		shownEmptyAs("none", textSetting("AccountingStorageEnforce", p.Enforce...)),
		textSetting("AccountingStorageTRES", trackedTRES(core.Snapshot())...),
		textSetting("AccountingStorageType", "accounting_storage/slurmdbd"), // scripts detect accounting by this value
		secondsSetting("AcctGatherNodeFreq", 0),
		secondsSetting("BatchStartTimeout", 10), // Slurm's default; a slow launch does not fail a job
		numberSetting("BOOT_TIME", core.Counters().Started.Unix(), ""),
		textSetting("ClusterName", c.Name),
		memorySetting("DefMem", p.DefMemory),
		textSetting("JobDefaults", p.GPUDefaults.Items()...),
		textSetting("EnforcePartLimits", cmp.Or(p.EnforcePartLimits, "NO")),
		numberSetting("FairShareDampeningFactor", max(1, p.Priority.DampeningFactor), ""),
		numberSetting("FirstJobId", max(1, l.FirstJobID), ""),
		textSetting("DependencyParameters", textIf(p.KillInvalidDepend, "kill_invalid_depend")),
		textSetting("GresTypes", gresTypes(core.Snapshot())...),
		secondsSetting("InactiveLimit", 0),
		yesNoSetting("DisableRootJobs", false),
		textSetting("JobAcctGatherType", "jobacct_gather/cgroup"),
		textSetting("ProctrackType", "proctrack/cgroup"),
		textSetting("TaskPlugin", "task/cgroup", "task/affinity"),
		textSetting("TmpFS", "/tmp"),
		yesNoSetting("TrackWCKey", slices.Contains(p.Enforce, "wckeys")),
		secondsSetting("HealthCheckInterval", c.Programs.HealthCheck.Interval),
		textSetting("HealthCheckNodeState", c.Programs.HealthCheck.States.Names()...),
		textSetting("HealthCheckProgram", c.Programs.HealthCheck.Program),
		secondsSetting("HealthCheckTimeout", c.Programs.HealthCheck.Timeout),
		textSetting("JobAcctGatherFrequency", strconv.Itoa(int(t.SampleInterval))),
		textSetting("JobCompLoc", cmp.Or(c.Completion.Program, c.Completion.File)),
		textSetting("JobCompType", jobCompType(&c.Completion)),
		numberSetting("JobFileAppend", oneIf(p.OpenMode == partition.OpenAppend), ""),
		numberSetting("JobRequeue", oneIf(p.Requeueing.Requeue), ""),
		numberSetting("KillOnBadExit", oneIf(p.Tasks.KillOnBadExit), ""),
		secondsSetting("KillWait", t.KillWait),
		textSetting("Licenses", licenseList(c.Licenses)...),
		numberSetting("MaxArraySize", l.MaxArraySize, ""),
		numberSetting("MaxJobCount", l.MaxJobs, ""),
		memorySetting("MaxMem", p.MaxMemory),
		numberSetting("MaxNodeCount", c.NodeLimit(), ""),
		secondsSetting("MinJobAge", t.MinJobAge),
		textSetting("MusterDefaults", c.Defaults.String()),
		textSetting("MusterParameters", musterParameters(p)...),
		textSetting("MpiDefault", c.Programs.MPI),
		textSetting("MpiParams", mpiParams(&c.Programs)),
		numberSetting("OverTimeLimit", t.OverTimeLimit, "min"),
		exemptTime,
		textSetting("PreemptMode", readmodel.PreemptMode(p)...),
		textSetting("PreemptParameters", textIf(p.Preempt.SendUserSignal, "send_user_signal")),
		yesNoSetting("SignalChildrenProcesses", p.Tasks.SignalChildren),
		textSetting("PreemptType", preemptType(p)),
		textSetting("PriorityCalcPeriod", formatSpan(p.Priority.CalcPeriod)),
		textSetting("PriorityDecayHalfLife", formatSpan(p.Priority.HalfLife)),
		yesNoSetting("PriorityFavorSmall", p.Priority.FavorSmall),
		shownEmptyAs("", textSetting("PriorityFlags", priorityFlags(&p.Priority)...)),
		textSetting("PriorityMaxAge", formatSpan(p.Priority.MaxAge)),
		textSetting("PriorityType", priorityType(p)),
		textSetting("PriorityUsageResetPeriod", [...]string{"NONE", "DAILY", "WEEKLY", "MONTHLY", "QUARTERLY", "YEARLY"}[min(p.Priority.Reset, partition.ResetYearly)]),
		numberSetting("PriorityWeightAge", p.Priority.Age, ""),
		numberSetting("PriorityWeightAssoc", p.Priority.Assoc, ""),
		numberSetting("PriorityWeightFairShare", p.Priority.FairShare, ""),
		numberSetting("PriorityWeightJobSize", p.Priority.JobSize, ""),
		numberSetting("PriorityWeightPartition", p.Priority.Partition, ""),
		numberSetting("PriorityWeightQOS", p.Priority.QOS, ""),
		textSetting("PriorityWeightTRES", slurm.FormatTRESWeights(p.Priority.TRES)),
		shownEmptyAs("none", textSetting("PrivateData", p.Permissions.PrivateData...)),
		numberSetting("PrologEpilogTimeout", c.Programs.Timeout, ""),
		textSetting("PropagateResourceLimits", textIf(len(p.Tasks.PropagateExcept) == 0, "ALL")),
		textSetting("PropagateResourceLimitsExcept", p.Tasks.PropagateExcept...),
		textSetting("RebootProgram", c.Programs.Reboot),
		textSetting("RequeueExit", exitCodeRanges(p.Requeueing.RequeueExit)...),
		textSetting("RequeueExitHold", exitCodeRanges(p.Requeueing.RequeueExitHold)...),
		numberSetting("ResvOverRun", 0, "min"),
		textSetting("ReturnToService", "1"),
		textSetting("SchedulerParameters", textIf(p.Priority.UserTop, "enable_user_top"), textIf(!p.Requeueing.HoldOnPrologFail, "nohold_on_prolog_fail"),
			textIf(p.Requeueing.RequeueDelay != partition.DefaultRequeueDelay, fmt.Sprintf("requeue_delay=%d", p.Requeueing.RequeueDelay))),
		secondsSetting("SchedulerTimeSlice", 30),
		textSetting("SchedulerType", "sched/backfill"),
		textSetting("SelectType", "select/cons_tres"),
		textSetting("SelectTypeParameters", selectParameters(p)),
		textSetting("SLURM_VERSION", api.SlurmVersion),
		textSetting("SlurmctldParameters", textIf(p.Requeueing.ExpeditedRequeue, "enable_expedited_requeue")),
		textSetting("SrunEpilog", c.Programs.SrunEpilog),
		textSetting("SrunProlog", c.Programs.SrunProlog),
		textSetting("TaskEpilog", c.Programs.TaskEpilog),
		textSetting("TaskProlog", c.Programs.TaskProlog),
		textSetting("TopologyPlugin", topologyPlugin(core.Snapshot().MainTopology())),
		yesNoSetting("UsePam", false),
		secondsSetting("WaitTime", t.WaitTime),
		textSetting("TaskPluginParam", textIf(p.Tasks.OOMKillStep, "OOMKillStep")),
		textSetting("UnkillableStepProgram", c.Programs.UnkillableStep),
		secondsSetting("UnkillableStepTimeout", t.UnkillableStepTimeout),
		textSetting("SlurmctldDebug", slurm.LogLevelName(int32(core.LogLevel()))),
		userSetting("SlurmUser", processUser(), os.Getuid()),
		userSetting("SlurmdUser", "root", 0),
		secondsSetting("SlurmdTimeout", t.NodeTimeout),
	}
	pairs = append(pairs, fixedParameters(core, c)...)
	pairs = append(pairs, powerParameters(c)...)
	pairs = append(pairs, programSettings(&c.Programs)...)
	for i, ctl := range core.Controllers() {
		host, _ := splitAddress(ctl.Address)
		pairs = append(pairs, api.ConfigPair{
			Key: fmt.Sprintf("SlurmctldHost[%d]", i), Value: ctl.Name + "(" + host + ")", Parameter: "SlurmctldHost", Items: []string{ctl.Name, host},
		})
	}
	slices.SortStableFunc(pairs, func(a, b api.ConfigPair) int {
		return strings.Compare(strings.ToLower(a.Key), strings.ToLower(b.Key))
	})
	return pairs
}

// textSetting returns a parameter that is a text or a list. Empty items are left out.
func textSetting(key string, items ...string) api.ConfigPair {
	items = slices.DeleteFunc(slices.Clone(items), func(item string) bool { return item == "" })
	return api.ConfigPair{Key: key, Value: cmp.Or(strings.Join(items, ","), "(null)"), Items: items}
}

// shownEmptyAs makes a textSetting without items appear as text instead of (null).
func shownEmptyAs(text string, p api.ConfigPair) api.ConfigPair {
	if len(p.Items) == 0 {
		p.Value = text
	}
	return p
}

// numberSetting returns a parameter that is a number, followed by unit unless that is empty.
func numberSetting[N ~int | ~int64 | ~uint16 | ~uint32 | ~uint64](key string, n N, unit string) api.ConfigPair {
	return api.ConfigPair{Key: key, Value: strings.TrimSpace(fmt.Sprintf("%d %s", n, unit)), Number: int64(n), HasNumber: true}
}

func secondsSetting(key string, n uint32) api.ConfigPair { return numberSetting(key, n, "sec") }

func yesNoSetting(key string, on bool) api.ConfigPair {
	return api.ConfigPair{Key: key, Value: cmp.Or(textIf(on, "yes"), "no"), Number: oneIf(on), HasNumber: true}
}

func userSetting(key, name string, uid int) api.ConfigPair {
	return api.ConfigPair{Key: key, Value: fmt.Sprintf("%s(%d)", name, uid), Items: []string{name}}
}

func textIf(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func oneIf(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

// formatSpan formats seconds as a Slurm time span.
func formatSpan(s uint32) string { return string(slurm.AppendDuration(nil, int64(s))) }

// jobCompType returns the JobCompType that corresponds to the job completion settings.
func jobCompType(c *settings.Completion) string {
	switch {
	case c.Program != "":
		return "jobcomp/script"
	case c.File != "":
		return "jobcomp/filetxt"
	}
	return ""
}

// topologyPlugin returns the TopologyPlugin that corresponds to the default topology.
func topologyPlugin(t *partition.Topology) string {
	switch {
	case t == nil:
		return "topology/flat"
	case t.Block:
		return "topology/block"
	}
	return "topology/tree"
}

// processUser returns the user that the controller runs as.
func processUser() string {
	if u, err := (nss.System{}).CurrentUser(context.Background()); err == nil {
		return u.Name
	}
	return strconv.Itoa(os.Getuid())
}

// gresTypes returns the sorted names of all GRES that nodes have.
func gresTypes(snap *state.Snapshot) []string {
	var names []string
	add := func(name string) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	for n := range snap.Nodes() {
		inventory := n.FullGRES()
		for k := range inventory.Devices {
			add(inventory.Devices[k].Name)
		}
		for _, g := range inventory.Counts {
			add(g.Name)
		}
	}
	slices.Sort(names)
	return names
}

// memorySetting returns a memory default or limit, with PerCPU or PerNode appended to name
// according to its unit.
func memorySetting(name string, m job.Memory) api.ConfigPair {
	key := name + "PerNode"
	if m.Per == job.MemoryPerCPU {
		key = name + "PerCPU"
	}
	if m.MB == 0 {
		return api.ConfigPair{Key: key, Value: "UNLIMITED", Unlimited: true}
	}
	return numberSetting(key, m.MB, "")
}

func licenseList(list []partition.License) []string {
	texts := make([]string, len(list))
	for i, l := range list {
		texts[i] = l.Name + ":" + strconv.Itoa(int(l.Total))
	}
	return texts
}

// priorityFlags returns the PriorityFlags that correspond to the priority settings.
func priorityFlags(p *partition.Priority) []string {
	var out []string
	if p.Classic {
		out = append(out, "NO_FAIR_TREE")
	}
	switch p.Billing {
	case job.BillMax:
		out = append(out, "MAX_TRES")
	case job.BillMaxAndGRES:
		out = append(out, "MAX_TRES_GRES")
	}
	return out
}

func priorityType(p *partition.Policy) string {
	if p.Priority.Multifactor {
		return "priority/multifactor"
	}
	return "priority/basic"
}

func selectParameters(p *partition.Policy) string {
	s := "CR_CPU"
	if p.AllocCores {
		s = "CR_CORE"
	}
	if p.TrackMemory {
		s += "_MEMORY"
	}
	if p.OneTaskPerCore {
		s += ",CR_ONE_TASK_PER_CORE"
	}
	return s
}

// preemptType returns the PreemptType that corresponds to the preemption policy.
func preemptType(p *partition.Policy) string {
	if p.Preempt.Type == "" {
		return ""
	}
	return "preempt/" + p.Preempt.Type
}

// mpiParams returns MpiParams, the port range that steps may reserve.
func mpiParams(p *settings.Programs) string {
	if p.Ports.Count == 0 {
		return ""
	}
	return "ports=" + p.Ports.String()
}

// musterParameters lists the settings that depend on the choice of defaults, and that Slurm has no parameter for.
func musterParameters(p *partition.Policy) []string {
	return []string{
		"order=" + cmp.Or(p.Order, partition.OrderSlurm), textIf(p.Priority.TakeTurns, "take_turns"), textIf(p.EnforceDefined, "enforce_defined"),
		textIf(p.SharePerGPU, "def_share_per_gpu"), textIf(p.GPUNodeReserves, "gpu_node_reserves"), textIf(p.GRES.OneNode, "one_node"),
		textIf(p.MemSpecPercent > 0, fmt.Sprintf("mem_spec_percent=%d", p.MemSpecPercent)),
	}
}
