package query

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/conf/settings"
	"muster/ctld/readmodel"
	"muster/ctld/service"
	"muster/job"
	"muster/partition"
	"muster/state"
)

// showConfig serves scontrol show config, which presents the configuration under Slurm's parameter
// names. It omits parameters that would be meaningless, such as file locations of daemons that
// Muster does not have.
func showConfig(_ context.Context, core service.Core, r *service.Request, _ *api.Empty) (*api.ConfigReply, error) {
	snap := core.Snapshot()
	r.Index = snap.Index()
	c := snap.Cluster()
	reply := api.ConfigReply{Now: core.Now(), Cluster: c.Name}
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
	pairs := []api.ConfigPair{
		{Key: "AccountingStorageEnforce", Value: orNone(p.Enforce)},
		{Key: "AccountingStorageTRES", Value: strings.Join(trackedTRES(core.Snapshot()), ",")},
		{Key: "AccountingStorageType", Value: "accounting_storage/slurmdbd"}, // scripts detect accounting by this value
		{Key: "AcctGatherNodeFreq", Value: "0 sec"},
		{Key: "BatchStartTimeout", Value: formatSeconds(t.BatchStartTimeout)},
		{Key: "BOOT_TIME", Value: strconv.FormatInt(core.Counters().Started.Unix(), 10)},
		{Key: "ClusterName", Value: c.Name},
		memorySetting("DefMem", p.DefMemory),
		{Key: "JobDefaults", Value: orDefault(p.GPUDefaults.String(), "(null)")},
		{Key: "EnforcePartLimits", Value: orDefault(p.EnforcePartLimits, "NO")},
		{Key: "FairShareDampeningFactor", Value: strconv.Itoa(int(max(1, p.Priority.DampeningFactor)))},
		{Key: "FirstJobId", Value: max(1, l.FirstJobID).String()},
		{Key: "DependencyParameters", Value: dependencyParameters(p)},
		{Key: "GresTypes", Value: orDefault(strings.Join(gresTypes(core.Snapshot()), ","), "(null)")},
		{Key: "InactiveLimit", Value: "0 sec"},
		{Key: "DisableRootJobs", Value: "no"},
		{Key: "JobAcctGatherType", Value: "jobacct_gather/cgroup"},
		{Key: "ProctrackType", Value: "proctrack/cgroup"},
		{Key: "TaskPlugin", Value: "task/cgroup,task/affinity"},
		{Key: "TmpFS", Value: "/tmp"},
		{Key: "TrackWCKey", Value: yesIf(slices.Contains(p.Enforce, "wckeys"))},
		{Key: "HealthCheckInterval", Value: formatSeconds(c.Programs.HealthCheck.Interval)},
		{Key: "HealthCheckNodeState", Value: c.Programs.HealthCheck.States.String()},
		{Key: "HealthCheckProgram", Value: orDefault(c.Programs.HealthCheck.Program, "(null)")},
		{Key: "HealthCheckTimeout", Value: formatSeconds(c.Programs.HealthCheck.Timeout)},
		{Key: "JobAcctGatherFrequency", Value: strconv.Itoa(int(t.SampleInterval))},
		{Key: "JobCompLoc", Value: cmp.Or(p.CompletionProgram, p.CompletionFile, "(null)")},
		{Key: "JobCompType", Value: jobCompType(p)},
		{Key: "JobFileAppend", Value: "0"},
		{Key: "JobRequeue", Value: oneIf(p.Requeue)},
		{Key: "KillOnBadExit", Value: oneIf(p.KillOnBadExit)},
		{Key: "KillWait", Value: formatSeconds(t.KillWait)},
		{Key: "Licenses", Value: licenseList(c.Licenses)},
		{Key: "MaxArraySize", Value: strconv.Itoa(int(l.MaxArraySize))},
		{Key: "MaxJobCount", Value: strconv.Itoa(int(l.MaxJobs))},
		memorySetting("MaxMem", p.MaxMemory),
		{Key: "MaxNodeCount", Value: strconv.Itoa(c.NodeLimit())},
		{Key: "MinJobAge", Value: formatSeconds(t.MinJobAge)},
		{Key: "MpiDefault", Value: orDefault(c.Programs.MPI, "(null)")},
		{Key: "MpiParams", Value: mpiParams(&c.Programs)},
		{Key: "OverTimeLimit", Value: fmt.Sprintf("%d min", t.OverTimeLimit)},
		{Key: "PreemptExemptTime", Value: string(slurm.AppendDuration(nil, int64(p.Preempt.ExemptTime)))},
		{Key: "PreemptMode", Value: readmodel.PreemptMode(p)},
		{Key: "PreemptParameters", Value: preemptParameters(p)},
		{Key: "SignalChildrenProcesses", Value: yesIf(p.SignalChildren)},
		{Key: "PreemptType", Value: preemptType(p)},
		{Key: "PriorityCalcPeriod", Value: formatSpan(p.Priority.CalcPeriod)},
		{Key: "PriorityDecayHalfLife", Value: formatSpan(p.Priority.HalfLife)},
		{Key: "PriorityFavorSmall", Value: yesIf(p.Priority.FavorSmall)},
		{Key: "PriorityFlags", Value: priorityFlags(&p.Priority)},
		{Key: "PriorityMaxAge", Value: formatSpan(p.Priority.MaxAge)},
		{Key: "PriorityType", Value: priorityType(p)},
		{Key: "PriorityUsageResetPeriod", Value: [...]string{"NONE", "DAILY", "WEEKLY", "MONTHLY", "QUARTERLY", "YEARLY"}[min(p.Priority.Reset, partition.ResetYearly)]},
		{Key: "PriorityWeightAge", Value: strconv.Itoa(int(p.Priority.Age))},
		{Key: "PriorityWeightAssoc", Value: strconv.Itoa(int(p.Priority.Assoc))},
		{Key: "PriorityWeightFairShare", Value: strconv.Itoa(int(p.Priority.FairShare))},
		{Key: "PriorityWeightJobSize", Value: strconv.Itoa(int(p.Priority.JobSize))},
		{Key: "PriorityWeightPartition", Value: strconv.Itoa(int(p.Priority.Partition))},
		{Key: "PriorityWeightQOS", Value: strconv.Itoa(int(p.Priority.QOS))},
		{Key: "PriorityWeightTRES", Value: cmp.Or(slurm.FormatTRESWeights(p.Priority.TRES), "(null)")},
		{Key: "PrivateData", Value: orNone(p.PrivateData)},
		{Key: "PrologEpilogTimeout", Value: strconv.Itoa(int(c.Programs.Timeout))},
		{Key: "PropagateResourceLimits", Value: map[bool]string{true: "ALL", false: "(null)"}[len(p.PropagateExcept) == 0]},
		{Key: "PropagateResourceLimitsExcept", Value: orDefault(strings.Join(p.PropagateExcept, ","), "(null)")},
		{Key: "RebootProgram", Value: orDefault(c.Programs.Reboot, "(null)")},
		{Key: "RequeueExit", Value: formatExitCodes(p.RequeueExit)},
		{Key: "RequeueExitHold", Value: formatExitCodes(p.RequeueExitHold)},
		{Key: "ResvOverRun", Value: "0 min"},
		{Key: "ReturnToService", Value: "1"},
		{Key: "SchedulerParameters", Value: schedulerParameters(p)},
		{Key: "SchedulerTimeSlice", Value: "30 sec"},
		{Key: "SchedulerType", Value: "sched/backfill"},
		{Key: "SelectType", Value: "select/cons_tres"},
		{Key: "SelectTypeParameters", Value: selectParameters(p)},
		{Key: "SLURM_VERSION", Value: api.SlurmVersion},
		{Key: "SlurmctldParameters", Value: slurmctldParameters(p)},
		{Key: "SrunEpilog", Value: orDefault(c.Programs.SrunEpilog, "(null)")},
		{Key: "SrunProlog", Value: orDefault(c.Programs.SrunProlog, "(null)")},
		{Key: "TaskEpilog", Value: orDefault(c.Programs.TaskEpilog, "(null)")},
		{Key: "TaskProlog", Value: orDefault(c.Programs.TaskProlog, "(null)")},
		{Key: "TopologyPlugin", Value: topologyPlugin(c)},
		{Key: "UsePam", Value: "no"},
		{Key: "WaitTime", Value: formatSeconds(t.WaitTime)},
		{Key: "TaskPluginParam", Value: map[bool]string{true: "OOMKillStep", false: "(null)"}[p.OOMKillStep]},
		{Key: "UnkillableStepProgram", Value: orDefault(c.Programs.UnkillableStep, "(null)")},
		{Key: "UnkillableStepTimeout", Value: formatSeconds(t.UnkillableStepTimeout)},
		{Key: "SlurmctldDebug", Value: slurm.LogLevelName(int32(core.LogLevel()))},
		{Key: "SlurmUser", Value: processUser()},
		{Key: "SlurmdUser", Value: "root(0)"},
		{Key: "SlurmdTimeout", Value: formatSeconds(t.NodeTimeout)},
	}
	pairs = append(pairs, fixedParameters(core, c)...)
	pairs = append(pairs, powerParameters(c)...)
	pairs = append(pairs, programSettings(&c.Programs)...)
	for i, ctl := range core.Controllers() {
		host, _, err := net.SplitHostPort(ctl.Address)
		if err != nil {
			host = ctl.Address
		}
		pairs = append(pairs, api.ConfigPair{Key: fmt.Sprintf("SlurmctldHost[%d]", i), Value: ctl.Name + "(" + host + ")"})
	}
	slices.SortStableFunc(pairs, func(a, b api.ConfigPair) int {
		return strings.Compare(strings.ToLower(a.Key), strings.ToLower(b.Key))
	})
	return pairs
}

func formatSeconds(n uint32) string { return strconv.Itoa(int(n)) + " sec" }

func orDefault(s, fallback string) string {
	if s == "" {
		return fallback
	}
	return s
}

func orNone(list []string) string { return orDefault(strings.Join(list, ","), "none") }

func oneIf(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

func yesIf(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// formatSpan formats seconds as a Slurm time span.
func formatSpan(s uint32) string { return string(slurm.AppendDuration(nil, int64(s))) }

// jobCompType returns the JobCompType that corresponds to the job completion settings.
func jobCompType(p *partition.Policy) string {
	switch {
	case p.CompletionProgram != "":
		return "jobcomp/script"
	case p.CompletionFile != "":
		return "jobcomp/filetxt"
	}
	return "(null)"
}

// topologyPlugin returns the TopologyPlugin that corresponds to the default topology.
func topologyPlugin(c *settings.Cluster) string {
	switch t := c.MainTopology(); {
	case t == nil:
		return "topology/flat"
	case t.Block:
		return "topology/block"
	}
	return "topology/tree"
}

// processUser returns the user that the controller runs as, formatted like root(0).
func processUser() string {
	uid := strconv.Itoa(os.Getuid())
	if u, err := user.LookupId(uid); err == nil {
		return u.Username + "(" + uid + ")"
	}
	return uid + "(" + uid + ")"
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
	pair := api.ConfigPair{Key: name + "PerNode", Value: "UNLIMITED"}
	if m.Per == job.MemoryPerCPU {
		pair.Key = name + "PerCPU"
	}
	if m.MB != 0 {
		pair.Value = strconv.FormatUint(m.MB, 10)
	}
	return pair
}

func licenseList(list []partition.License) string {
	texts := make([]string, len(list))
	for i, l := range list {
		texts[i] = l.Name + ":" + strconv.Itoa(int(l.Total))
	}
	return orDefault(strings.Join(texts, ","), "(null)")
}

// priorityFlags returns the PriorityFlags that correspond to the priority settings.
func priorityFlags(p *partition.Priority) string {
	var out []string
	if p.Classic {
		out = append(out, "NO_FAIR_TREE")
	}
	switch p.Billing {
	case partition.BillMax:
		out = append(out, "MAX_TRES")
	case partition.BillMaxAndGRES:
		out = append(out, "MAX_TRES_GRES")
	}
	return strings.Join(out, ",")
}

func slurmctldParameters(p *partition.Policy) string {
	if p.ExpeditedRequeue {
		return "enable_expedited_requeue"
	}
	return "(null)"
}

func schedulerParameters(p *partition.Policy) string {
	var words []string
	if p.Priority.UserTop {
		words = append(words, "enable_user_top")
	}
	if p.NoHoldOnPrologFail {
		words = append(words, "nohold_on_prolog_fail")
	}
	return orDefault(strings.Join(words, ","), "(null)")
}

func dependencyParameters(p *partition.Policy) string {
	if p.KillInvalidDepend {
		return "kill_invalid_depend"
	}
	return "(null)"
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
	return s
}

// preemptType returns the PreemptType that corresponds to the preemption policy.
func preemptType(p *partition.Policy) string {
	if p.Preempt.Type == "" {
		return "(null)"
	}
	return "preempt/" + p.Preempt.Type
}

// mpiParams returns MpiParams, the port range that steps may reserve.
func mpiParams(p *settings.Programs) string {
	if p.Ports.Count == 0 {
		return "(null)"
	}
	return "ports=" + p.Ports.String()
}

// preemptParameters returns the value of PreemptParameters.
func preemptParameters(p *partition.Policy) string {
	if p.Preempt.SendUserSignal {
		return "send_user_signal"
	}
	return "(null)"
}
