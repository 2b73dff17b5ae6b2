package nodes

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/conf/dormant"
	"muster/ctld/service"
	"muster/internal/hostlist"
	"muster/internal/naming"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/state"
)

// updatePartition handles partition.update: scontrol create, update and delete PartitionName=. It
// requires administrator rights. Changes other than the state last until cluster.toml is applied with --force.
func updatePartition(ctx context.Context, core service.Core, r *service.Request, req *api.UpdateRequest) (*api.ChangeReply, error) {
	names, fields := service.SplitTargetPair(req.Pairs, "PartitionName")
	snap := core.Snapshot()
	prefix := service.UpdateErrorPrefix
	switch req.Action {
	case "create":
		prefix = "Error creating the partition: "
	case "delete":
		prefix = "" // scontrol adds its own prefix
	}
	if !r.IsAdministrator(snap) {
		return nil, api.Reject(api.ErrDenied, api.CodeInvalidUser).WithPrefix(prefix)
	}
	if result, ok := r.PriorResult(core, r.CommandID(0)); ok && result.Code == state.OK {
		return &api.ChangeReply{}, nil
	}
	if len(names) != 1 || len(fields) == 0 && req.Action == "update" {
		return nil, api.Invalid("No changes specified")
	}
	cmd := &state.SetPartition{Create: req.Action == "create", Delete: req.Action == "delete"}
	p := snap.Partition(names[0])
	switch {
	case cmd.Create && p != nil:
		return nil, api.Reject(api.ErrInvalid, api.CodePartition).WithPrefix(prefix)
	case cmd.Create:
		p = &partition.Partition{Name: names[0], State: partition.PartitionUp, PriorityTier: 1, JobFactor: 1, MinNodes: 1}
		p.Billing = snap.Cluster().Policy.DefBilling
		for other := range snap.Partitions() {
			if other.Default { // as in Slurm, a new partition knows the cluster's network
				p.Topology = other.Topology
			}
		}
		if err := naming.Check(naming.Partition, p.Name); err != nil {
			return nil, api.Reject(api.ErrInvalid, api.CodePartition).WithPrefix(prefix).WithHint(err.Error())
		}
		if n := len(slices.Collect(snap.Partitions())); n >= partition.MaxPartitions {
			return nil, api.Errorf(api.ErrInvalid, "%sthe cluster already has %d partitions and the maximum is %d", prefix, n, partition.MaxPartitions)
		}
	}
	if p == nil {
		return nil, api.Reject(api.ErrNotFound, api.CodePartition).WithPrefix(prefix)
	}
	value := *p
	for _, f := range fields {
		if f.Op != "" && f.Name != "Nodes" {
			return nil, api.Invalid("Option " + f.Name + " does not accept [+|-]= syntax")
		}
		if err := setPartitionField(snap, &value, f); err != nil {
			if e, ok := errors.AsType[*api.Error](err); ok && e.Errno != 0 {
				return nil, e.WithPrefix(prefix)
			}
			return nil, err
		}
	}
	if !cmd.Delete && value.SpareNodes > 0 && int(value.SpareNodes) >= len(value.Nodes) {
		return nil, api.Errorf(api.ErrInvalid, "%spartition %s must have more nodes than its spare pool of %d; lower spare_nodes in cluster.toml first", prefix, value.Name, value.SpareNodes)
	}
	warnings, err := checkDormant(snap, p, &value)
	if err != nil {
		return nil, api.Invalid(prefix + err.Error())
	}
	cmd.Value = value
	result, err := r.Propose(ctx, core, r.NewAuditedEnvelope(core, cmd, service.DescribeUpdate(req)))
	if err != nil {
		return nil, err
	}
	if result.Code != state.OK {
		return nil, service.Rejection(result.Code, result.Text).WithPrefix(prefix)
	}
	return &api.ChangeReply{Messages: warnings}, nil
}

// checkDormant handles the settings without effect that a partition gains. A cluster with enforce_defined refuses them,
// and others warn.
func checkDormant(snap *state.Snapshot, before, after *partition.Partition) (warnings []string, err error) {
	cluster := service.Prerequisites(snap, snap.Registry())
	for _, s := range dormant.Added(cluster.InPartition(before), cluster.InPartition(after)) {
		if snap.Cluster().Policy.EnforceDefined && s.Cause != dormant.NeedsNodes {
			return nil, errors.New(s.String() + "; " + dormant.Remedy)
		}
		warnings = append(warnings, "warning: "+s.String())
	}
	return warnings, nil
}

// setPartitionField applies one Name=Value assignment to v. An error without a code is one that
// Slurm's scontrol finds itself, and prints without a prefix.
func setPartitionField(snap *state.Snapshot, v *partition.Partition, f api.Pair) error {
	list := func(kind naming.Kind, field *[]string) error {
		items := naming.Split(f.Value)
		for _, name := range items {
			if err := service.CheckName(snap.Registry(), kind, name); err != nil && !slices.Contains(*field, name) {
				return api.Invalid(f.Name + ": " + err.Error())
			}
		}
		if *field = items; partition.ListsName(items, "ALL") {
			*field = nil
		}
		return nil
	}
	switch f.Name {
	case "State":
		return setPartitionState(v, f)
	case "MaxTime":
		return setPartitionTime(&v.MaxTime, &v.ZeroMaxTime, f)
	case "DefaultTime":
		return setPartitionTime(&v.DefaultTime, &v.RequiresTime, f)
	case "MaxNodes":
		return setPartitionLimit(&v.MaxNodes, f)
	case "MinNodes":
		return setPartitionCount(&v.MinNodes, f)
	case "MaxCPUsPerNode":
		return setPartitionLimit(&v.MaxCPUsPerNode, f)
	case "MaxCPUsPerSocket":
		return setPartitionLimit(&v.MaxCPUsPerSocket, f)
	case "PreemptMode":
		m, ok := partition.ParsePreemptMode(f.Value)
		if !ok {
			return service.InvalidValueError(f)
		}
		v.PreemptMode = m.String()
		return nil
	case "GraceTime":
		return setPartitionCount(&v.GraceTime, f)
	case "PriorityTier":
		return setPartitionPriority(&v.PriorityTier, f)
	case "Priority": // legacy name that sets both the tier and the job factor
		if err := setPartitionPriority(&v.PriorityTier, f); err != nil {
			return err
		}
		v.JobFactor = v.PriorityTier
		return nil
	case "PriorityJobFactor":
		return setPartitionPriority(&v.JobFactor, f)
	case "Hidden":
		return setYesNo(&v.Hidden, f)
	case "RootOnly":
		return setYesNo(&v.RootOnly, f)
	case "ReqResv":
		return setYesNo(&v.ReqResv, f)
	case "DisableRootJobs":
		return setYesNo(&v.DisableRoot, f)
	case "PowerDownOnIdle":
		return setYesNo(&v.Power.DownOnIdle, f)
	case "LLN":
		return setYesNo(&v.LLN, f)
	case "AllowAccounts":
		return list(naming.Account, &v.AllowAccounts)
	case "DenyAccounts":
		return list(naming.Account, &v.DenyAccounts)
	case "AllowGroups":
		return list(naming.Group, &v.AllowGroups)
	case "AllowQos", "DenyQos":
		field := &v.AllowQOS
		if f.Name == "DenyQos" {
			field = &v.DenyQOS
		}
		if err := list(naming.QOS, field); err != nil {
			return err
		}
		if slices.ContainsFunc(*field, func(q string) bool { return !snap.Registry().HasQOSNamed(q) }) {
			return api.Reject(api.ErrInvalid, api.CodeQOS)
		}
		return nil
	case "Nodes":
		return setPartitionNodes(snap, v, f)
	case "Default":
		return setYesNo(&v.Default, f)
	case "OverSubscribe":
		return setPartitionSharing(v, f)
	case "Exclusive", "ExclusiveUser":
		return setPartitionExclusive(v, f)
	case "TRESBillingWeights":
		return setPartitionBilling(v, f)
	case "QOS":
		return setPartitionQOS(snap, v, f)
	case "Alternate":
		return setPartitionAlternate(snap, v, f)
	case "JobDefaults":
		return setPartitionJobDefaults(v, f)
	case "CpuBind":
		var err error
		v.CPUBind, err = parseCPUBind(f)
		return err
	case "DefMemPerCPU":
		return setPartitionMemory(&v.DefMemory, job.MemoryPerCPU, f)
	case "DefMemPerNode":
		return setPartitionMemory(&v.DefMemory, job.MemoryPerNode, f)
	case "MaxMemPerCPU":
		err := setPartitionMemory(&v.MaxMemory, job.MemoryPerCPU, f)
		v.MaxMemory.Per = job.MemoryPerCPU // as in Slurm, only this 0 cancels the cluster's limit
		return err
	case "MaxMemPerNode":
		return setPartitionMemory(&v.MaxMemory, job.MemoryPerNode, f)
	}
	return api.Invalid("Update of this parameter is not supported: " + f.Name + "=" + f.Value + "\nRequest aborted")
}

func setPartitionState(v *partition.Partition, f api.Pair) error {
	switch strings.ToUpper(f.Value) {
	case "UP":
		v.State = partition.PartitionUp
	case "DOWN":
		v.State = partition.PartitionDown
	case "DRAIN":
		v.State = partition.PartitionDrain
	case "INACTIVE":
		v.State = partition.PartitionInactive
	default:
		return api.Invalid("scontrol: error: Invalid input: State=" + f.Value + "\nscontrol: error: Acceptable State values are UP, DOWN, DRAIN and INACTIVE")
	}
	return nil
}

// setPartitionTime parses a time limit. Unlike for a job, 0 does not mean UNLIMITED.
func setPartitionTime(field *job.Minutes, isZero *bool, f api.Pair) error {
	m, err := slurm.ParseTimeLimit(f.Value)
	if err != nil {
		return service.InvalidValueError(f)
	}
	seconds, _ := slurm.ParseSeconds(f.Value) // ParseTimeLimit has checked it
	*isZero = seconds == 0
	if *isZero {
		m = 0
	}
	*field = m
	return nil
}

// setPartitionLimit parses a count or UNLIMITED, which is stored as nil.
func setPartitionLimit(field **uint32, f api.Pair) error {
	if strings.EqualFold(f.Value, "UNLIMITED") || strings.EqualFold(f.Value, "INFINITE") {
		*field = nil
		return nil
	}
	*field = new(uint32)
	return setPartitionCount(*field, f)
}

func setPartitionCount(field *uint32, f api.Pair) error {
	n, err := strconv.ParseUint(f.Value, 10, 31)
	if err != nil {
		return service.InvalidValueError(f)
	}
	*field = uint32(n)
	return nil
}

func setPartitionPriority(field *uint16, f api.Pair) error {
	n, err := strconv.ParseUint(f.Value, 10, 16)
	if err != nil {
		return service.InvalidValueError(f)
	}
	*field = uint16(n)
	return nil
}

func setYesNo(field *bool, f api.Pair) error {
	switch strings.ToUpper(f.Value) {
	case "YES":
		*field = true
	case "NO":
		*field = false
	default:
		return api.Invalid("Invalid input: " + f.Name + "=" + f.Value + "\nAcceptable " + f.Name + " values are YES and NO")
	}
	return nil
}

func setPartitionNodes(snap *state.Snapshot, v *partition.Partition, f api.Pair) error {
	if f.Op == "" && f.Value != "" && strings.ContainsAny(f.Value[:1], "+-") { // Nodes=+n[2-3],-n1
		for _, part := range splitSigned(f.Value) {
			if err := setPartitionNodes(snap, v, api.Pair{Name: f.Name, Op: part[:1], Value: part[1:]}); err != nil {
				return err
			}
		}
		return nil
	}
	all := f.Op == "" && strings.EqualFold(f.Value, "ALL")
	names, err := service.ResolveNodes(snap, f.Value)
	if err != nil {
		return err
	}
	if f.Op != "" {
		var held []string
		for _, id := range v.Nodes {
			held = append(held, snap.Node(id).Name)
		}
		if err := service.UpdateList(&held, api.Pair{Op: f.Op, Value: strings.Join(names, ",")}); err != nil {
			return err
		}
		names = held
		f.Value = hostlist.Compress(names)
	}
	v.Nodes = nil
	v.NodeList = f.Value
	if all {
		v.NodeList = "ALL"
	}
	for _, n := range names {
		v.Nodes = append(v.Nodes, snap.NodeByName(n).ID)
	}
	return nil
}

// splitSigned splits a node list at each comma that precedes a + or - sign.
func splitSigned(list string) []string {
	var parts []string
	for i := 1; i < len(list); i++ {
		if list[i-1] == ',' && (list[i] == '+' || list[i] == '-') {
			parts = append(parts, list[:i-1])
			list = list[i:]
			i = 0
		}
	}
	return append(parts, list)
}

// setPartitionSharing parses OverSubscribe=, which controls whether jobs may share cores. scontrol
// itself rejects unknown values with Slurm's text.
func setPartitionSharing(v *partition.Partition, f api.Pair) error {
	word, ok := partition.ParseOverSubscribe(f.Value)
	if !ok {
		return api.Reject(api.ErrInvalid, api.CodeNotSupported).
			WithHint("OverSubscribe must be NO, YES[:count], FORCE[:count] or EXCLUSIVE")
	}
	v.OverSubscribe = word
	return nil
}

// setPartitionBilling parses comma-separated TRES billing weights. Without any, jobs are billed by
// CPU.
func setPartitionBilling(v *partition.Partition, f api.Pair) error {
	v.Billing = nil
	for _, text := range strings.FieldsFunc(f.Value, func(r rune) bool { return r == ',' }) {
		w, ok := partition.ParseBillingWeight(text)
		if !ok {
			return api.Reject(api.ErrInvalid, api.CodeTRES).
				WithHint("use NAME=WEIGHT with at most three decimals, as in CPU=1.0,Mem=0.25G")
		}
		v.Billing = append(v.Billing, w)
	}
	return nil
}

// setPartitionExclusive parses Exclusive= and ExclusiveUser=. Exclusive=NODE is the newer name of
// OverSubscribe=EXCLUSIVE, and Exclusive=USER that of ExclusiveUser=YES.
func setPartitionExclusive(v *partition.Partition, f api.Pair) error {
	word := strings.ToUpper(f.Value)
	switch {
	case f.Name == "ExclusiveUser" && word == "NO":
		v.ExclusiveUser = false
	case f.Name == "Exclusive" && word == "NODE":
		v.ExclusiveUser = false
		v.OverSubscribe = partition.OverSubscribeExclusive
	case slices.Contains([]string{"YES", "USER", "NO", "NONE"}, word):
		v.ExclusiveUser = word == "YES" || word == "USER"
		if v.OverSubscribe == partition.OverSubscribeExclusive {
			v.OverSubscribe = partition.OverSubscribeNo
		}
	default:
		return api.Reject(api.ErrInvalid, api.CodeNotSupported).WithHint("Exclusive must be NO, NODE or USER")
	}
	return nil
}

func setPartitionQOS(snap *state.Snapshot, v *partition.Partition, f api.Pair) error {
	if f.Value != "" && snap.Registry().LookupQOS(f.Value) == nil {
		return api.Reject(api.ErrInvalid, api.CodeQOS)
	}
	v.QOS = f.Value
	return nil
}

func setPartitionAlternate(snap *state.Snapshot, v *partition.Partition, f api.Pair) error {
	if f.Value != "" && snap.Partition(f.Value) == nil {
		return api.Reject(api.ErrInvalid, api.CodePartition)
	}
	v.Alternate = f.Value
	return nil
}

// setPartitionMemory parses a size in MB. 0 and UNLIMITED clear the setting.
func setPartitionMemory(field *job.Memory, per job.MemoryUnit, f api.Pair) error {
	var mb uint64
	if !strings.EqualFold(f.Value, "UNLIMITED") {
		var err error
		if mb, err = strconv.ParseUint(f.Value, 10, 40); err != nil {
			return service.InvalidValueError(f)
		}
	}
	*field = job.Memory{Per: per, MB: mb}
	if mb == 0 {
		*field = job.Memory{}
	}
	return nil
}

// setPartitionJobDefaults parses a list such as DefCpuPerGPU=8,DefMemPerGPU=4000, which replaces
// all of the partition's per-GPU defaults.
func setPartitionJobDefaults(v *partition.Partition, f api.Pair) error {
	v.GPUDefaults = job.GPUDefaults{}
	for item := range strings.FieldsFuncSeq(f.Value, func(r rune) bool { return r == ',' }) {
		name, value, _ := strings.Cut(item, "=")
		n, err := strconv.ParseUint(value, 10, 40)
		switch {
		case err == nil && strings.EqualFold(name, "DefCpuPerGPU") && n <= math.MaxUint16:
			v.GPUDefaults.CPUs = uint16(n)
		case err == nil && strings.EqualFold(name, "DefMemPerGPU"):
			v.GPUDefaults.MemoryMB = n
		default:
			return api.Reject(api.ErrInvalid, api.CodeJobDefaults)
		}
	}
	return nil
}
