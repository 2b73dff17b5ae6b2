package dataparser

import (
	"cmp"
	"strconv"
	"strings"

	"muster/api"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/slurm/format"
)

func decimal[N ~uint8 | ~uint16 | ~uint32 | ~uint64](n N) string {
	return strconv.FormatUint(uint64(n), 10)
}

// WriteNodes writes nodes in the format of scontrol show node --json.
func WriteNodes(w *Writer, list *api.NodeList) {
	w.List("nodes", func() {
		for i := range list.Nodes {
			w.Map("", func() { writeNode(w, &list.Nodes[i]) })
		}
	})
	w.SetNumber("last_update", list.Now.Unix())
}

func writeNode(w *Writer, n *api.NodeRecord) {
	s := &n.Shape
	w.String("architecture", n.Arch)
	w.String("burstbuffer_network_address", "")
	w.Int("boards", int64(max(s.Boards, 1)))
	w.SetNumber("boot_time", n.BootTime.Unix())
	if w.Version >= V43 {
		w.SetNumber("tls_cert_last_renewal", 0)
		w.List("cert_flags", func() {})
	}
	w.String("cluster_name", "")
	w.Int("cores", int64(s.CoresPerSocket))
	w.Int("specialized_cores", int64(s.CoreSpec))
	w.Int("cpu_binding", 0)
	w.Int("cpu_load", int64(n.Load))
	w.Number("free_mem", n.HasLive, false, int64(n.FreeMemory))
	w.Int("cpus", int64(s.CPUs))
	w.Int("effective_cpus", int64(s.EffectiveCPUs()))
	w.String("specialized_cpus", "")
	w.Map("energy", func() {
		w.Int("average_watts", 0)
		w.Int("base_consumed_energy", 0)
		w.Int("consumed_energy", 0)
		w.SetNumber("current_watts", 0)
		w.Int("previous_consumed_energy", 0)
		w.Int("last_collected", 0)
	})
	if w.Version <= V44 {
		w.Map("external_sensors", func() {})
	}
	w.String("extra", n.Extra)
	if w.Version <= V44 {
		w.Map("power", func() {})
	}
	w.Strings("features", n.Features)
	w.Strings("active_features", format.ActiveFeatures(n))
	w.String("gpu_spec", n.Restricted)
	w.String("gres", format.NodeGRES(n))
	w.String("gres_drained", format.NodeGRESDrain(n))
	w.String("gres_used", format.NodeGRESUsed(n))
	w.String("instance_id", n.InstanceID)
	w.String("instance_type", n.InstanceType)
	w.SetNumber("last_busy", n.LastBusy.Unix())
	w.String("mcs_label", "")
	w.Int("specialized_memory", int64(s.MemSpecMB))
	w.String("name", n.Name)
	w.Strings("next_state_after_reboot", []string{"INVALID"})
	w.String("address", n.Address)
	w.String("hostname", cmp.Or(n.HostName, n.Name))
	w.Strings("state", w.knownFlags(format.NodeStateJSON(n.Base, n.Flags)))
	w.String("operating_system", n.OS)
	w.String("owner", n.Owner)
	w.Strings("partitions", n.Partitions)
	w.Int("port", int64(n.Port))
	w.Int("real_memory", int64(s.MemoryMB))
	w.Int("res_cores_per_gpu", int64(s.RestrictedCoresPerGPU))
	w.String("comment", n.Comment)
	w.String("reason", n.Reason)
	w.SetNumber("reason_changed_at", n.ReasonAt.Unix())
	w.String("reason_set_by_user", n.ReasonBy)
	w.SetNumber("resume_after", 0)
	w.String("reservation", n.Reservation)
	if w.Version >= V45 {
		writePowerTime(w, "suspend_time", &n.SuspendTime)
	}
	w.Int("alloc_memory", int64(n.Used.MemoryMB))
	w.Int("alloc_cpus", int64(n.Used.CPUs))
	w.Int("alloc_idle_cpus", int64(s.CPUs)-int64(n.Used.CPUs))
	used := n.Used
	used.Billing = 0
	w.String("tres_used", string(slurm.AppendTRES(nil, &used, slurm.AutoExact)))
	if w.Version <= V44 {
		w.Float("tres_weighted", 0)
	}
	w.SetNumber("slurmd_start_time", n.Started.Unix())
	w.Int("sockets", int64(s.Sockets))
	w.Int("threads", int64(s.ThreadsPerCore))
	w.Int("temporary_disk", int64(s.TmpDiskMB))
	w.Int("weight", int64(n.Weight))
	if w.Version >= V43 {
		w.String("topology", "")
	}
	all := job.Resources{CPUs: s.EffectiveCPUs(), MemoryMB: s.MemoryMB, Billing: uint64(s.CPUs), GRES: n.GRES}
	w.String("tres", string(slurm.AppendTRES(nil, &all, slurm.AutoExact)))
	w.String("version", n.Version)
}

// WritePartitions writes partitions in the format of scontrol show partition --json.
func WritePartitions(w *Writer, now job.Time, list *api.PartitionList) {
	w.List("partitions", func() {
		for i := range list.Partitions {
			w.Map("", func() { writePartition(w, &list.Partitions[i]) })
		}
	})
	w.SetNumber("last_update", now.Unix())
}

func writePartition(w *Writer, p *api.PartitionRecord) {
	join := func(list []string) string { return strings.Join(list, ",") }
	w.Map("nodes", func() {
		w.String("allowed_allocation", p.AllocNodes)
		w.String("configured", p.Nodes)
		w.Int("total", int64(p.Total.Nodes))
	})
	w.Map("accounts", func() {
		w.String("allowed", join(p.AllowAccounts))
		w.String("deny", join(p.DenyAccounts))
	})
	w.Map("groups", func() { w.String("allowed", join(p.AllowGroups)) })
	w.Map("qos", func() {
		w.String("allowed", join(p.AllowQOS))
		w.String("deny", join(p.DenyQOS))
		w.String("assigned", p.QOS)
	})
	w.String("alternate", p.Alternate)
	w.Map("tres", func() {
		w.String("billing_weights", p.Billing)
		w.String("configured", string(slurm.AppendTRES(nil, &p.Total, slurm.AutoExact)))
	})
	w.String("cluster", "")
	if w.Version <= V44 {
		w.List("select_type", func() {})
	} else {
		w.Strings("select_type", []string{"NONE"})
	}
	w.Map("cpus", func() {
		if w.Version <= V44 {
			w.Int("task_binding", 0)
		} else {
			w.List("task_binding", func() {})
		}
		w.Int("total", int64(p.Total.CPUs))
	})
	w.Map("defaults", func() {
		writeMemoryLimit(w, p.DefMemory)
		if p.RequiresTime {
			w.SetNumber("time", 0)
		} else {
			writeTimeLimit(w, "time", p.DefaultTime)
		}
		w.String("job", p.GPUDefaults.String())
	})
	if w.Version >= V45 {
		w.Strings("flags", partitionFlags(p))
	}
	w.Map("partition", func() {
		if w.Version >= V45 {
			exclusive, _ := partition.Exclusivity(p.OverSubscribe, p.ExclusiveUser)
			w.String("exclusive", exclusive)
			w.String("oversubscribe", cmp.Or(p.OverSubscribe, "NO"))
		}
		w.Strings("state", []string{p.State})
	})
	w.Int("grace_time", int64(p.GraceTime))
	writePartitionLimits(w, p)
	w.String("name", p.Name)
	w.String("node_sets", p.NodeSets)
	if w.Version >= V45 {
		w.Strings("preempt_mode", []string{"CLUSTER_GLOBAL"})
	}
	w.Map("priority", func() {
		w.Int("job_factor", int64(p.JobFactor))
		w.Int("tier", int64(p.PriorityTier))
	})
	w.Map("timeouts", func() {
		writePowerTime(w, "resume", p.Power.ResumeTimeout)
		writePowerTime(w, "suspend", p.Power.SuspendTimeout)
	})
	if w.Version >= V43 {
		w.String("topology", "")
	}
	writePowerTime(w, "suspend_time", p.Power.SuspendTime)
}

// writePowerTime writes a power saving time or timeout. seconds is nil if the cluster's value
// applies.
func writePowerTime(w *Writer, key string, seconds *uint32) {
	switch {
	case seconds == nil:
		w.Number(key, false, false, 0)
	case *seconds == api.NeverSuspend:
		w.Number(key, false, true, 0)
	default:
		w.SetNumber(key, int64(*seconds))
	}
}

func writePartitionLimits(w *Writer, p *api.PartitionRecord) {
	writeMax := func(k string, n *uint32) {
		if n == nil {
			w.Number(k, false, true, 0)
		} else {
			w.SetNumber(k, int64(*n))
		}
	}
	w.Map("maximums", func() {
		writeMax("cpus_per_node", p.MaxCPUsNode)
		writeMax("cpus_per_socket", p.MaxCPUsSocket)
		writeMemoryLimit(w, p.MaxMemory)
		writeMax("nodes", p.MaxNodes)
		writeSharing(w, p)
		if p.ZeroMaxTime {
			w.SetNumber("time", 0)
		} else {
			writeTimeLimit(w, "time", cmp.Or(p.MaxTime, job.Unlimited))
		}
		w.Number("over_time_limit", false, false, 0)
	})
	w.Map("minimums", func() { w.Int("nodes", int64(p.MinNodes)) })
}

// writeSharing writes the jobs per core of a partition, which is 0 if they get whole nodes.
func writeSharing(w *Writer, p *api.PartitionRecord) {
	const sharedForce = 0x8000 // Slurm's SHARED_FORCE
	jobs, isForced := (&partition.Partition{OverSubscribe: p.OverSubscribe}).JobsPerCore()
	if p.OverSubscribe == partition.OverSubscribeExclusive {
		jobs = 0
	}
	shares := jobs
	var flags []string
	if isForced {
		shares |= sharedForce
		flags = []string{"force"}
	}
	w.Int("shares", int64(shares))
	w.Map("oversubscribe", func() {
		w.Int("jobs", int64(jobs))
		w.Strings("flags", flags)
	})
}

// writeMemoryLimit writes a partition's default or maximum memory.
func writeMemoryLimit(w *Writer, m job.Memory) {
	perCPU := m.Per == job.MemoryPerCPU
	w.Int("memory_per_cpu", valueIf(perCPU, m.MB))
	w.Number("partition_memory_per_cpu", perCPU, false, valueIf(perCPU, m.MB))
	w.Number("partition_memory_per_node", !perCPU, false, valueIf(!perCPU, m.MB))
}

func partitionFlags(p *api.PartitionRecord) []string {
	var flags []string
	for _, f := range []struct {
		set  bool
		word string
	}{{p.Default, "DEFAULT"}, {p.Hidden, "HIDDEN"}, {p.DisableRoot, "NO_ROOT"}, {p.RootOnly, "ROOT_ONLY"}, {p.ReqResv, "REQ_RESV"}, {p.LLN, "LLN"}, {p.Power.DownOnIdle, "PDOI"}} {
		if f.set {
			flags = append(flags, f.word)
		}
	}
	return flags
}

// WriteReservations writes reservations in the format of scontrol show reservation --json.
func WriteReservations(w *Writer, list *api.ReservationList) {
	w.List("reservations", func() {
		for i := range list.Reservations {
			r := &list.Reservations[i]
			w.Map("", func() {
				w.String("accounts", strings.Join(r.Accounts, ","))
				w.String("burst_buffer", "")
				w.Int("core_count", int64(r.Cores))
				w.List("core_specializations", func() {})
				w.SetNumber("end_time", r.End.Unix())
				w.String("features", r.Features)
				w.Strings("flags", w.knownFlags(r.Flags))
				w.String("groups", strings.Join(r.Groups, ","))
				w.String("licenses", format.Licenses(r.Licenses))
				w.Int("max_start_delay", int64(r.MaxStartDelay))
				w.String("name", r.Name)
				w.Int("node_count", int64(r.NodeCount))
				w.String("node_list", r.Nodes)
				w.String("partition", r.Partition)
				w.Map("purge_completed", func() { w.Number("time", r.PurgeSeconds != 0, false, r.PurgeSeconds) })
				w.SetNumber("start_time", r.Start.Unix())
				if w.Version <= V44 {
					w.Number("watts", false, false, 0)
				}
				w.String("tres", string(slurm.AppendTRES(nil, &job.Resources{CPUs: r.CPUs, GRES: r.GRES}, slurm.NoUnit)))
				w.String("users", strings.Join(r.Users, ","))
			})
		}
	})
	w.SetNumber("last_update", list.Now.Unix())
}

// WriteLicenses writes licenses in the format of scontrol show licenses --json.
func WriteLicenses(w *Writer, list *api.LicenseList) {
	w.List("licenses", func() {
		for _, l := range list.Licenses {
			w.Map("", func() {
				w.String("LicenseName", l.Name)
				w.Int("Total", int64(l.Total))
				w.Int("Used", int64(l.Used))
				w.Int("Free", int64(l.Total)-int64(min(l.Used, l.Total)))
				w.Bool("Remote", l.Remote != nil)
				w.Int("Reserved", int64(l.Reserved))
				var consumed, deficit, updated int64
				if r := l.Remote; r != nil {
					consumed, deficit, updated = int64(r.LastConsumed), int64(r.Deficit), r.UpdatedAt
				}
				w.Int("LastConsumed", consumed)
				w.Int("LastDeficit", deficit)
				w.Int("LastUpdate", updated)
				if w.Version >= V44 {
					w.String("Nodes", "")
				}
			})
		}
	})
}

// WritePing writes the controllers' status in the format of scontrol ping --json. micros is the
// round-trip time in microseconds.
func WritePing(w *Writer, p *api.PingReply, micros int64) {
	w.List("pings", func() {
		backups := 0
		for _, c := range p.Controllers {
			mode := "primary"
			if !c.Leader {
				backups++
				mode = "backup" + strconv.Itoa(backups)
			}
			w.Map("", func() { writePing(w, &c, micros, mode) })
		}
	})
}

// WriteAccountingPing is like WritePing in the format of slurmdbd, whose work the controllers do.
func WriteAccountingPing(w *Writer, p *api.PingReply, micros int64) {
	w.List("pings", func() {
		for _, c := range p.Controllers {
			w.Map("", func() { writePing(w, &c, micros, "") })
		}
	})
}

// writePing writes the status of a controller. mode is empty in the format of slurmdbd.
func writePing(w *Writer, c *api.ControllerRecord, micros int64, mode string) {
	hasDeprecatedKeys := w.Version <= V44 && mode != ""
	pinged := "UP"
	status := "No error"
	if !c.IsWorking() {
		pinged = "DOWN"
		status = "Unable to contact slurm controller (connect failure)"
	}
	w.String("hostname", cmp.Or(c.Name, c.Address))
	if hasDeprecatedKeys {
		w.String("pinged", pinged)
	}
	w.Bool("responding", c.IsWorking())
	w.Int("latency", micros)
	if hasDeprecatedKeys {
		w.String("mode", mode)
	}
	w.Bool("primary", c.Leader)
	if w.Version >= V45 {
		w.String("status", status)
	}
}
