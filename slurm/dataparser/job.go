package dataparser

import (
	"cmp"
	"strings"

	"muster/api"
	"muster/internal/bitset"
	"muster/internal/wire"
	"muster/job"
	"muster/partition"
	"muster/slurm"
	"muster/slurm/format"
)

// WriteJobs writes jobs in the format of squeue --json and scontrol show job --json. The response
// consists of parts chunks, each decoded by calling part with its index. Several chunks are
// processed concurrently and none is retained. It returns the first error from part.
func WriteJobs(w *Writer, parts int, part func(int) (*api.JobList, error)) error {
	var now job.Time
	var err error
	w.List("jobs", func() {
		err = w.writeParallel(parts, func(w *Writer, i int) error {
			list, err := part(i)
			if err != nil {
				return err
			}
			if i == 0 {
				now = list.Now
			}
			WriteJobElements(w, list)
			return nil
		})
	})
	WriteJobsTrailer(w, now)
	return err
}

// WriteJobChunks is like WriteJobs for the chunks of a response without steps. It sets each chunk to nil once it is decoded.
func WriteJobChunks(w *Writer, chunks [][]byte) error {
	return WriteJobs(w, len(chunks), func(i int) (*api.JobList, error) {
		list := new(api.JobList)
		list.Grow(1, api.JobRequest)
		err := wire.Decode(chunks[i], list)
		chunks[i] = nil
		return list, err
	})
}

// WriteJobElements adds jobs to the open list "jobs" of a document that is written chunk by chunk.
func WriteJobElements(w *Writer, list *api.JobList) {
	x := &format.Context{Now: list.Now, Unit: slurm.AutoExact, Cluster: list.Cluster}
	for i := range list.Jobs {
		w.Map("", func() { writeJob(w, x, &list.Jobs[i]) })
	}
}

// WriteJobsTrailer writes the keys that follow the list "jobs".
func WriteJobsTrailer(w *Writer, lastUpdate job.Time) {
	w.SetNumber("last_backfill", lastUpdate.Unix())
	w.SetNumber("last_update", lastUpdate.Unix())
}

// WriteJobStateElements is like WriteJobElements, and writes only IDs and states.
func WriteJobStateElements(w *Writer, list *api.JobList) {
	for i := range list.Jobs {
		r := &list.Jobs[i]
		w.Map("", func() {
			w.String("job_id", string(format.AppendJobID(nil, r)))
			w.Strings("state", w.knownFlags(jobStateNames(r)))
		})
	}
}

// WriteResourceLayout writes the cores, memory and GRES that a job holds on each node. shapes maps
// the names of the nodes to their hardware.
func WriteResourceLayout(w *Writer, shares []job.Share, shapes map[string]partition.Hardware) {
	w.List("nodes", func() {
		for i := range shares {
			share := &shares[i]
			w.Map("", func() {
				w.String("node", share.Name)
				w.Int("sockets_per_node", int64(shapes[share.Name].Sockets))
				w.Int("cores_per_socket", int64(shapes[share.Name].CoresPerSocket))
				w.Int("mem_alloc", int64(share.MemoryMB))
				w.String("core_bitmap", formatIndices(share.Cores))
				w.Number("channel", share.Channel != 0, false, int64(share.Channel))
				w.List("gres", func() {
					for _, d := range share.GRES {
						w.Map("", func() {
							w.String("name", d.Name)
							w.String("type", d.Type)
							w.Int("count", int64(d.Count))
							w.String("index", formatIndices(d.Index))
						})
					}
				})
			})
		}
	})
}

func formatIndices(set *bitset.Set) string {
	if set == nil {
		return ""
	}
	return slurm.FormatIndices(set)
}

// WriteJobList is like WriteJobs for a response that is already decoded.
func WriteJobList(w *Writer, list *api.JobList) {
	w.List("jobs", func() { WriteJobElements(w, list) })
	WriteJobsTrailer(w, list.Now)
}

// noThreadSpec is the thread_spec that Slurm shows for a job without specialized cores or threads.
const noThreadSpec = 0x7ffe

// writeJob writes one job, with the keys in Slurm's order.
func writeJob(w *Writer, x *format.Context, r *api.JobRecord) {
	q := r.Request
	if q == nil {
		q = new(job.Request)
	}
	s := &q.Size
	w.String("account", r.Account)
	w.SetNumber("accrue_time", r.Times.Accrue.Unix())
	w.String("admin_comment", q.AdminComment)
	w.String("allocating_node", q.Batch.SubmitHost)
	w.SetNumber("array_job_id", int64(r.Array.JobID))
	isTask := r.Array.JobID != 0 && r.Array.Pending == ""
	w.Number("array_task_id", isTask, false, int64(r.Array.Task))
	w.SetNumber("array_max_tasks", int64(r.Array.Limit))
	w.String("array_task_string", format.PendingTasks(r, true))
	w.Int("association_id", slurm.AssociationID(r.Account, r.Owner.User, ""))
	w.String("batch_features", "")
	w.Bool("batch_flag", !q.Interactive)
	w.String("batch_host", r.BatchHost)
	w.Strings("flags", w.knownFlags(jobFlags(r, q)))
	w.String("burst_buffer", "")
	w.String("burst_buffer_state", "")
	w.String("cluster", cmp.Or(q.Cluster, x.Cluster))
	w.String("cluster_features", "")
	w.String("command", q.Batch.Command)
	w.String("comment", q.Comment)
	w.String("container", q.Container.Source())
	w.String("container_id", "")
	if w.Version >= V45 {
		w.String("container_type", "")
	}
	w.Bool("contiguous", q.Placement.Contiguous)
	w.Int("core_spec", 0)
	w.Int("thread_spec", noThreadSpec)
	w.NonZeroNumber("cores_per_socket", int64(s.CoresPerSocket))
	w.Map("billable_tres", func() {
		allocated := r.State != job.Pending && r.Alloc != nil
		w.Bool("set", allocated)
		w.Bool("infinite", false)
		if !allocated {
			w.Float("number", 0)
			return
		}
		w.Float("number", int64(r.Used.Billing))
	})
	w.SetNumber("cpus_per_task", int64(max(s.CPUsPerTask, 1)))
	w.Number("cpu_frequency_minimum", false, false, 0)
	w.Number("cpu_frequency_maximum", false, false, 0)
	w.Number("cpu_frequency_governor", false, false, 0)
	w.String("cpus_per_tres", format.CPUsPerTRES(r))
	w.String("cron", q.Cron.Spec)
	w.SetNumber("deadline", q.Timing.Deadline.Unix())
	w.SetNumber("delay_boot", 0)
	w.String("dependency", r.Deps)
	end := r.End
	if end == nil {
		end = new(job.Result)
	}
	writeExitCode(w, "derived_exit_code", end.DerivedExitCode, end.DerivedSignal)
	w.SetNumber("eligible_time", r.Times.Eligible.Unix())
	w.SetNumber("end_time", format.EndTime(r).Unix())
	w.String("excluded_nodes", format.NodeNames(q.Placement.Exclude))
	code, signal := format.ShownExit(r)
	writeExitCode(w, "exit_code", code, signal)
	w.String("extra", q.Extra)
	w.String("failed_node", end.FailedNode)
	w.String("features", q.Placement.Constraint)
	w.String("federation_origin", "")
	w.String("federation_siblings_active", "")
	w.String("federation_siblings_viable", "")
	w.List("gres_detail", func() {
		if r.Alloc == nil {
			return
		}
		for i := range r.Alloc.Nodes {
			for _, d := range r.Alloc.Nodes[i].GRES {
				w.String("", formatDeviceShare(&d))
			}
		}
	})
	w.Int("group_id", int64(r.Owner.GID))
	w.String("group_name", r.Owner.Group)
	w.SetNumber("het_job_id", int64(r.Het.Leader))
	w.String("het_job_id_set", format.HetIDs(&r.Het))
	w.SetNumber("het_job_offset", int64(r.Het.Offset))
	w.Int("job_id", int64(r.ID))
	if r.Alloc != nil {
		w.Map("job_resources", func() { writeJobResources(w, r) })
	} else {
		w.Null("job_resources")
	}
	w.List("job_size_str", func() {})
	w.Strings("job_state", w.knownFlags(jobStateNames(r)))
	w.SetNumber("last_sched_evaluation", format.LastSchedEval(r, x.Now).Unix())
	w.String("licenses", q.Licenses)
	if w.Version >= V43 {
		w.String("licenses_allocated", format.Licenses(r.Used.Licenses))
	}
	w.Strings("mail_type", mailTypes(q.Mail.Types))
	w.String("mail_user", cmp.Or(q.Mail.User, r.Owner.User))
	w.SetNumber("max_cpus", 0)
	w.SetNumber("max_nodes", int64(q.Size.MaxNodes))
	w.String("mcs_label", "")
	w.String("memory_per_tres", format.MemoryPerTRES(r))
	if w.Version >= V45 {
		w.Int("memory_update_delay", 0)
		w.Int("memory_update_margin", 0)
	}
	w.String("name", r.Name)
	w.String("network", q.Placement.Network)
	w.String("nodes", r.Nodes)
	w.Int("nice", int64(q.Nice))
	w.Number("tasks_per_core", s.TasksPerCore != 0, s.TasksPerCore == 0, int64(s.TasksPerCore))
	w.SetNumber("tasks_per_tres", int64(s.TasksPerGPU))
	w.SetNumber("tasks_per_node", int64(s.TasksPerNode))
	w.Number("tasks_per_socket", s.TasksPerSocket != 0, s.TasksPerSocket == 0, int64(s.TasksPerSocket))
	w.SetNumber("tasks_per_board", 0)
	w.SetNumber("cpus", int64(r.Count.CPUs))
	w.SetNumber("node_count", int64(r.Count.Nodes))
	w.SetNumber("tasks", int64(r.Count.Tasks))
	w.String("partition", r.Partition)
	w.String("prefer", q.Placement.Prefer)
	perCPU := r.Memory.Per == job.MemoryPerCPU
	w.Number("memory_per_cpu", perCPU, false, valueIf(perCPU, r.Memory.MB))
	w.Number("memory_per_node", !perCPU, false, valueIf(!perCPU && r.Memory.Per != job.MemoryPerGPU, r.Memory.MB))
	w.SetNumber("minimum_cpus_per_node", int64(format.MinCPUs(q)))
	w.SetNumber("minimum_tmp_disk_per_node", int64(q.Placement.TmpDiskMB))
	if w.Version <= V44 {
		w.Map("power", func() { w.List("flags", func() {}) })
	}
	w.SetNumber("preempt_time", r.Preempted.Unix())
	w.SetNumber("preemptable_time", r.Preemptable.Unix())
	w.SetNumber("pre_sus_time", int64(r.Times.PreSuspend)/1000)
	w.Bool("hold", r.Held != job.NotHeld)
	w.SetNumber("priority", int64(r.Priority))
	w.List("priority_by_partition", func() {})
	profile := []string{"NOT_SET"}
	if q.Profile != 0 {
		profile = strings.Split(strings.ToUpper(q.Profile.String()), ",")
	}
	w.Strings("profile", profile)
	w.String("qos", r.QOS)
	w.Bool("reboot", q.Reboot)
	w.String("required_nodes", format.NodeNames(q.Placement.Nodes))
	w.Int("required_switches", int64(q.Placement.Switches))
	w.Bool("requeue", q.Requeue)
	w.SetNumber("resize_time", 0)
	w.Int("restart_cnt", int64(format.RestartCount(r)))
	w.String("resv_name", format.Reservations(r))
	w.String("scheduled_nodes", r.SchedNodes)
	if w.Version >= V43 {
		w.Int("segment_size", int64(q.Placement.Segment))
	}
	w.String("selinux_context", "")
	w.List("shared", func() {})
	if w.Version >= V44 {
		w.Map("step_id", func() {
			w.String("sluid", string(format.AppendSLUID(nil, r.SLUID)))
			w.SetNumber("job_id", int64(r.ID))
			w.Number("step_het_component", false, false, 0)
			w.String("step_id", "entire")
		})
	}
	w.Int("sockets_per_board", 0)
	w.NonZeroNumber("sockets_per_node", int64(q.Size.SocketsPerNode))
	w.SetNumber("start_time", format.StartTime(r).Unix())
	w.String("state_description", r.Detail)
	w.String("state_reason", r.Reason.String())
	expand := w.Version == V42 // which has no keys for the expanded names
	w.String("standard_input", format.StdinPath(r, expand))
	w.String("standard_output", format.StdoutPath(r, expand))
	w.String("standard_error", format.StderrPath(r, expand))
	if w.Version >= V43 {
		w.String("stdin_expanded", format.StdinPath(r, true))
		w.String("stdout_expanded", format.StdoutPath(r, true))
		w.String("stderr_expanded", format.StderrPath(r, true))
	}
	w.SetNumber("submit_time", r.Times.Submit.Unix())
	if w.Version >= V44 {
		w.String("submit_line", q.SubmitLine)
	}
	w.SetNumber("suspend_time", r.Times.Suspend.Unix())
	w.String("system_comment", format.SystemComment(r))
	writeTimeLimit(w, "time_limit", r.Times.Limit)
	w.SetNumber("time_minimum", int64(q.Timing.MinLimit))
	w.NonZeroNumber("threads_per_core", int64(q.Size.ThreadsPerCore))
	w.String("tres_bind", q.GRES.BindText())
	w.String("tres_freq", q.GRES.Freq)
	w.String("tres_per_job", job.FormatTRES(q.GRES.PerJob, ":"))
	w.String("tres_per_node", q.GRES.PerNodeText())
	w.String("tres_per_socket", job.FormatTRES(q.GRES.PerSocket, ":"))
	w.String("tres_per_task", q.PerTaskText())
	w.String("tres_req_str", string(slurm.AppendTRES(nil, &r.Requested, x.Unit)))
	w.String("tres_alloc_str", string(slurm.AppendTRES(nil, &r.Used, x.Unit)))
	w.Int("user_id", int64(r.Owner.UID))
	w.String("user_name", r.Owner.User)
	w.Int("maximum_switch_wait_time", format.SwitchWait(q))
	w.String("wckey", q.WCKey)
	w.String("current_working_directory", q.Batch.WorkDir)
}

// writeTimeLimit writes a time limit in minutes.
func writeTimeLimit(w *Writer, k string, m job.Minutes) {
	if m == job.Unlimited {
		w.Number(k, false, true, 0)
		return
	}
	w.Number(k, m != 0, false, int64(m))
}

// jobFlags returns the names of the flags that follow from a job's request and whether it has run.
func jobFlags(r *api.JobRecord, q *job.Request) []string {
	var out []string
	for _, f := range []struct {
		name string
		is   bool
	}{
		{"KILL_INVALID_DEPENDENCY", q.KillOnInvalidDep == job.Yes},
		{"SPREAD_JOB", q.Placement.Spread},
		{"PREFER_MINIMUM_NODE_COUNT", q.Placement.UseMinNodes},
		{"EXACT_TASK_COUNT_REQUESTED", q.Size.Tasks != 0},
		{"EXACT_CPU_COUNT_REQUESTED", q.Size.CPUsPerTask != 0},
		{"JOB_WAS_RUNNING", r.Times.Start != 0 && r.State != job.Pending},
		{"CRON_JOB", q.Cron.Spec != ""},
		{"EXACT_MEMORY_REQUESTED", q.Memory.Per != job.MemoryUnset},
		{"USING_DEFAULT_ACCOUNT", q.Account == ""},
		{"USING_DEFAULT_QOS", q.QOS == ""},
		{"USING_DEFAULT_WCKEY", q.WCKey == "" || q.WCKey[0] == '*'},
		{"DEPENDENT", r.Deps != ""},
		{"PARTITION_ASSIGNED", true},
		{"SPREAD_SEGMENTS", q.Placement.SpreadSegments},
		{"CONSOLIDATE_SEGMENTS", q.Placement.ConsolidateSegments},
		{"EXPEDITED_REQUEUE", q.Expedite},
	} {
		if f.is {
			out = append(out, f.name)
		}
	}
	return out
}

// writeExitCode writes the exit status of a job or step.
func writeExitCode(w *Writer, k string, code uint32, signal uint8) {
	status := "SUCCESS"
	switch {
	case signal != 0:
		status = "SIGNALED"
	case code != 0:
		status = "ERROR"
	}
	w.Map(k, func() {
		w.Strings("status", []string{status})
		w.SetNumber("return_code", int64(code))
		w.Map("signal", func() {
			w.NonZeroNumber("id", int64(signal))
			w.String("name", signalName(signal))
		})
	})
}

func signalName(n uint8) string {
	if n == 0 {
		return ""
	}
	return slurm.SignalName(n)
}

// mailTypes returns the names of the selected mail events, spelled and ordered as in Slurm's JSON.
func mailTypes(types uint32) []string {
	out := []string{}
	for _, m := range []struct {
		word string
		bit  uint32
	}{
		{"BEGIN", job.MailBegin}, {"END", job.MailEnd}, {"FAIL", job.MailFail}, {"REQUEUE", job.MailRequeue}, {"TIME=100%", job.MailTimeLimit}, {"TIME=90%", job.MailTimeLimit90},
		{"TIME=80%", job.MailTimeLimit80}, {"TIME=50%", job.MailTimeLimit50}, {"STAGE_OUT", job.MailStageOut}, {"ARRAY_TASKS", job.MailArrayTasks}, {"INVALID_DEPENDENCY", job.MailInvalidDepend},
	} {
		if types&m.bit != 0 {
			out = append(out, m.word)
		}
	}
	return out
}

func formatDeviceShare(d *job.GRESShare) string {
	s := d.Name
	if d.Type != "" {
		s += ":" + d.Type
	}
	s += ":" + decimal(d.Count)
	if d.Index != nil {
		s += "(IDX:" + slurm.FormatIndices(d.Index) + ")"
	}
	return s
}

// writeJobResources writes a job's allocation, node by node.
func writeJobResources(w *Writer, r *api.JobRecord) {
	a := r.Alloc
	if w.Version <= V44 {
		w.Strings("select_type", []string{"CORE", "MEMORY"})
	} else {
		w.Strings("select_type", []string{"CR_CORE_MEMORY"})
	}
	w.Map("nodes", func() {
		w.Int("count", int64(len(a.Nodes)))
		w.Strings("select_type", []string{"ONE_ROW"})
		w.String("list", r.Nodes)
		w.Bool("whole", len(a.Nodes) > 0 && a.Nodes[0].WholeNode)
		w.List("allocation", func() {
			for i := range a.Nodes {
				w.Map("", func() { writeNodeShare(w, i, &a.Nodes[i], r.State.IsActive()) })
			}
		})
	})
	w.Int("cpus", int64(a.CPUs))
	w.Number("threads_per_core", false, false, 0)
}

// writeNodeShare writes the part of an allocation on the job's node with index i.
func writeNodeShare(w *Writer, i int, n *job.Share, active bool) {
	used := int64(0)
	memory := int64(0)
	if active {
		used = int64(n.CPUs)
		memory = int64(n.MemoryMB)
	}
	w.Int("index", int64(i))
	w.String("name", n.Name)
	w.Map("cpus", func() {
		w.Int("count", int64(n.CPUs))
		w.Int("used", used)
	})
	w.Map("memory", func() {
		w.Int("used", memory)
		w.Int("allocated", int64(n.MemoryMB))
	})
	w.List("sockets", func() {
		if n.Cores == nil {
			return
		}
		w.Map("", func() {
			w.Int("index", 0)
			w.List("cores", func() {
				for c := range n.Cores.All {
					w.Map("", func() {
						w.Int("index", int64(c))
						w.Strings("status", []string{"ALLOCATED"})
					})
				}
			})
		})
	})
}

// valueIf returns n if b is true, and 0 otherwise.
func valueIf(b bool, n uint64) int64 {
	if !b {
		return 0
	}
	return int64(n)
}

// jobStateNames returns the job_state of a job, in which a requeuing job is already pending.
func jobStateNames(r *api.JobRecord) []string {
	shown := (&job.Job{State: r.State, Flags: r.Flags}).AsPending()
	names := job.StateNames(shown.State, shown.Flags)
	if r.PowersUp {
		names = append(names, "POWER_UP_NODE")
	}
	return names
}
