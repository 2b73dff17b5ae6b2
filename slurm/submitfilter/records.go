package submitfilter

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/slurm"
)

// keyField is a field that every record has.
const keyField = ""

// column returns one field of all partitions, reservations or jobs, by the key of each.
func (c *call) column(kind, name string) table {
	t := table{}
	switch kind {
	case "partitions":
		for p := range c.snap.Partitions() {
			t[p.Name] = c.partitionField(p, name)
		}
	case "reservations":
		for r := range c.snap.Reservations() {
			t[r.Name] = reservationField(r, name)
		}
	case "jobs":
		for j := range c.snap.Jobs() {
			t[j.ID.String()] = jobField(j, name)
		}
	}
	return t
}

// usablePartitions returns the keys of part_list: the partitions that the job's owner may use, if the user
// uid submits it. While the owner's groups are unknown it hides none, because access is checked again.
func (c *call) usablePartitions(uid uint32) table {
	t := table{}
	requester := &partition.Requester{UID: c.owner.UID, Groups: c.owner.GroupNames}
	for p := range c.snap.Partitions() {
		switch {
		case c.owner.UID == 0 && p.DisableRoot, p.RootOnly && uid != 0 && c.owner.UID != 0:
		case c.owner.GroupNames == nil || p.AllowsGroups(requester):
			t[p.Name] = true
		}
	}
	return t
}

func commaList(names []string) any { return orNil(strings.Join(names, ",")) }

// limit returns a limit for which 0 means none.
func limit[T ~uint32](n T) float64 { return cmp.Or(float64(n), infinite) }

// memoryIn returns a partition's memory setting if it has the given unit. Slurm stores an unset one as 0 per node.
func memoryIn(m job.Memory, per job.MemoryUnit) any {
	if cmp.Or(m.Per, job.MemoryPerNode) != per {
		return nil
	}
	return float64(m.MB)
}

// optionalLimit returns a limit for which nil means none.
func optionalLimit(n *uint32) float64 {
	if n == nil {
		return infinite
	}
	return float64(*n)
}

// bitsOf returns a number with bit i set if flags[i] is.
func bitsOf(flags ...bool) (n float64) {
	for i, isSet := range flags {
		n += number(isSet) * float64(int(1)<<i)
	}
	return n
}

func (c *call) partitionField(p *partition.Partition, name string) any {
	switch name {
	case "name":
		return p.Name
	case "allow_accounts":
		return commaList(p.AllowAccounts)
	case "allow_alloc_nodes":
		return orNil(p.AllocNodes)
	case "allow_groups":
		return commaList(p.AllowGroups)
	case "allow_qos":
		return commaList(p.AllowQOS)
	case "deny_accounts":
		return commaList(p.DenyAccounts)
	case "deny_qos":
		return commaList(p.DenyQOS)
	case "alternate":
		return orNil(p.Alternate)
	case "billing_weights_str":
		return orNil(slurm.FormatTRESWeights(p.Billing))
	case "default_time":
		if p.RequiresTime {
			return 0.0
		}
		return cmp.Or(float64(p.DefaultTime), noVal)
	case "def_mem_per_cpu":
		return memoryIn(p.DefMemory, job.MemoryPerCPU)
	case "def_mem_per_node":
		return memoryIn(p.DefMemory, job.MemoryPerNode)
	case "max_mem_per_cpu":
		return memoryIn(p.MaxMemory, job.MemoryPerCPU)
	case "max_mem_per_node":
		return memoryIn(p.MaxMemory, job.MemoryPerNode)
	case "flag_default":
		return number(p.Default)
	case "flags":
		return bitsOf(p.Default, p.Hidden, p.DisableRoot, p.RootOnly, p.ReqResv, p.LLN, p.ExclusiveUser)
	case "max_cpus_per_node":
		return optionalLimit(p.MaxCPUsPerNode)
	case "max_cpus_per_socket":
		return optionalLimit(p.MaxCPUsPerSocket)
	case "max_nodes", "max_nodes_orig":
		return optionalLimit(p.MaxNodes)
	case "min_nodes", "min_nodes_orig":
		return float64(p.MinNodes)
	case "max_share", "max_oversubscribe":
		jobs, isForced := p.JobsPerCore()
		return (float64(jobs) + number(isForced)*sharedForce) * number(!p.AllocatesWholeNodes(&job.Request{}))
	case "max_time":
		if p.ZeroMaxTime {
			return 0.0
		}
		return limit(p.MaxTime)
	case "priority_job_factor":
		return float64(p.JobFactor)
	case "priority_tier":
		return float64(p.PriorityTier)
	case "qos":
		return orNil(p.QOS)
	case "state_up":
		return bitsOf(p.AcceptsJobs(), p.State == partition.PartitionUp || p.State == partition.PartitionDrain)
	case "total_nodes":
		return float64(len(p.Nodes))
	case "nodes", "total_cpus":
		var names []string
		cpus := 0.0
		for _, id := range p.Nodes {
			if n := c.snap.Node(id); n != nil {
				names = append(names, n.Name)
				cpus += float64(n.Declared.CPUs)
			}
		}
		if name == "nodes" {
			return orNil(hostlist.Compress(names))
		}
		return cpus
	}
	return nil
}

// reservationFlags is indexed by the bit of each of Slurm's RESERVE_FLAG constants.
var reservationFlags = []string{
	0: "MAINT", 2: "DAILY", 4: "WEEKLY", 6: "IGNORE_JOBS", 8: "ANY_NODES", 10: "STATIC", 12: "PART_NODES", 14: "OVERLAP", 15: "SPEC_NODES",
	16: "HOURLY", 17: "TIME_FLOAT", 18: "REPLACE", 19: "ALL_NODES", 20: "PURGE_COMP", 21: "WEEKDAY", 23: "WEEKEND", 25: "FLEX",
	29: "NO_HOLD_JOBS_AFTER_END", 30: "REPLACE_DOWN", 32: "MAGNETIC",
}

func reservationField(r *partition.Reservation, name string) any {
	switch name {
	case keyField:
		return true
	case "accounts":
		return commaList(r.Accounts)
	case "users":
		return commaList(r.Users)
	case "start_time":
		return seconds(r.Start)
	case "end_time":
		return seconds(r.End)
	case "duration":
		return float64((r.End - r.Start) / 60_000)
	case "features":
		return orNil(r.Features)
	case "flags":
		var flags []bool
		for _, flag := range reservationFlags {
			flags = append(flags, slices.Contains(r.Flags, flag))
		}
		return bitsOf(flags...)
	case "full_nodes":
		return len(r.Cores) == 0
	case "licenses":
		var items []string
		for _, l := range r.Licenses {
			items = append(items, fmt.Sprintf("%s:%d", l.Name, l.Count))
		}
		return commaList(items)
	case "node_cnt":
		return float64(len(r.Nodes))
	case "node_list":
		return orNil(r.NodeList)
	case "partition":
		return orNil(r.Partition)
	}
	return nil
}

// jobField returns a field of job_rec, or of an entry of slurm.jobs.
func jobField(j *job.Job, name string) any {
	if j == nil {
		return nil
	}
	q := j.Request
	switch name {
	case keyField:
		return true
	case "job_id":
		return float64(j.ID)
	case "job_state":
		return float64(j.State - job.Pending) // the states are in Slurm's order
	case "account":
		return orNil(j.Account)
	case "qos":
		return orNil(j.QOS)
	case "user_id":
		return float64(j.Owner.UID)
	case "group_id":
		return float64(j.Owner.GID)
	case "user_name":
		return orNil(j.Owner.User)
	case "admin_comment":
		return orNil(q.AdminComment)
	case "argv":
		return listFrom(1, arguments(q))
	case "array_job_id":
		return float64(j.Array.JobID)
	case "array_task_id":
		if j.Array.JobID == 0 {
			return noVal
		}
		return float64(j.Array.Task)
	case "array_task_cnt":
		if !j.IsArrayMeta() {
			return nil
		}
		return float64(j.Array.Pending.Len())
	case "het_job_id", "pack_job_id":
		return float64(j.Het.Leader)
	case "het_job_offset", "pack_job_offset":
		return float64(j.Het.Offset)
	case "curr_dependency", "orig_dependency":
		return orNil(slurm.FormatDependency(j.Deps, j.AnyDep, func(job.ID) bool { return false }))
	case "priority":
		return float64(j.Priority)
	case "direct_set_prio":
		return number(j.FixedPriority || j.Hold.IsHeld())
	case "nice":
		return niceOffset + float64(q.Nice)
	case "site_factor":
		return float64(q.SitePriority)
	case "restart_cnt":
		return float64(j.Attempt.Number)
	case "resv_name":
		return orNil(q.Reservation)
	case "submit_time":
		return seconds(j.Times.Submit)
	case "start_time":
		return seconds(j.Times.Start)
	case "end_time":
		return seconds(j.Times.End)
	case "min_cpus":
		return float64(q.Size.MinCPUs)
	case "min_nodes":
		return float64(max(1, q.Size.MinNodes))
	case "max_nodes":
		return float64(q.Size.MaxNodes)
	case "pn_min_cpus":
		return float64(max(1, q.Size.MinCPUsPerNode, q.Size.CPUsPerTask))
	case "pn_min_memory":
		return float64(q.Memory.MB) + number(q.Memory.Per == job.MemoryPerCPU)*memPerCPU
	case "time_min":
		return float64(q.Timing.MinLimit)
	case "req_switch":
		return float64(q.Placement.Switches)
	case "reboot":
		return number(q.Reboot)
	case "partition", "nodes", "batch_host", "total_cpus", "total_nodes":
		return allocationField(j, name)
	}
	if f := lookupField(ownName(name)); f != nil && (f.isOwn || slices.Contains(recordedFields, f.name)) {
		return f.get(&Submission{SubmitJob: api.SubmitJob{Request: *q}})
	}
	return nil
}

// recordedFields lists Slurm's fields of job_rec that read like those of job_desc.
var recordedFields = strings.Fields(`alloc_node comment container cpus_per_tres extra features licenses max_cpus mem_per_tres
	min_mem_per_cpu min_mem_per_node name segment_size spank_job_env_size std_err std_in std_out time_limit tres_bind tres_freq
	tres_per_job tres_per_node tres_per_socket tres_per_task wckey work_dir`)

func allocationField(j *job.Job, name string) any {
	alloc, nodes := &job.Allocation{Partition: strings.Join(j.Request.Partitions, ",")}, ""
	if j.Alloc != nil && j.State != job.Pending {
		alloc, nodes = j.Listed(), j.NodeList()
	}
	switch name {
	case "batch_host":
		return orNil(alloc.NodeName(alloc.BatchNode))
	case "partition":
		return alloc.Partition
	case "nodes":
		return orNil(nodes)
	case "total_cpus":
		return float64(alloc.CPUs)
	case "total_nodes":
		return float64(len(alloc.Nodes))
	}
	return nil
}
