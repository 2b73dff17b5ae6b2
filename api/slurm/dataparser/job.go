package dataparser

import (
	"cmp"

	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/job"
)

// WriteJobs writes jobs in the format of squeue --json and scontrol show job --json. The response
// consists of parts chunks, each decoded by calling part with its index. Several chunks are
// processed concurrently and none is retained. It returns the first error from part.
func Jobs(w *Writer, parts int, part func(int) (*api.JobList, error)) error {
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
			x := &format.Context{Now: list.Now, Unit: slurm.Exact, Cluster: list.Cluster}
			for i := range list.Jobs {
				w.Map("", func() { writeJob(w, x, &list.Jobs[i]) })
			}
			return nil
		})
	})
	w.Set("last_backfill", now.Unix())
	w.Set("last_update", now.Unix())
	return err
}

// WriteJobList is like WriteJobs for a response that is already decoded.
func JobsOf(w *Writer, list *api.JobList) {
	Jobs(w, 1, func(int) (*api.JobList, error) { return list, nil })
}

// writeJob writes one job, with the keys in Slurm's order.
func writeJob(w *Writer, x *format.Context, r *api.JobRecord) {
	q := r.Request
	if q == nil {
		q = new(job.Request)
	}
	s := &q.Size
	w.Text("account", r.Account)
	w.Set("accrue_time", r.Times.Accrue.Unix())
	w.Text("admin_comment", q.AdminComment)
	w.Text("allocating_node", q.Batch.SubmitHost)
	w.Set("array_job_id", int64(r.Array.JobID))
	isTask := r.Array.JobID != 0 && r.Array.Waiting == ""
	w.Number("array_task_id", isTask, false, int64(r.Array.Task))
	w.Set("array_max_tasks", int64(r.Array.Limit))
	w.Text("array_task_string", format.WaitingList(r, true))
	w.Int("association_id", slurm.AssociationNumber(r.Account, r.Owner.User, ""))
	w.Text("batch_features", "")
	w.Bool("batch_flag", !q.Interactive)
	w.Text("batch_host", r.BatchHost)
	w.Texts("flags", jobFlags(r, q))
	w.Text("burst_buffer", "")
	w.Text("burst_buffer_state", "")
	w.Text("cluster", cmp.Or(q.Cluster, x.Cluster))
	w.Text("cluster_features", "")
	w.Text("command", q.Batch.Command)
	w.Text("comment", q.Comment)
	w.Text("container", "")
	w.Text("container_id", "")
	w.Text("container_type", "")
	w.Bool("contiguous", q.Place.Contiguous)
	w.Int("core_spec", int64(s.CoreSpec))
	w.Int("thread_spec", int64(s.ThreadSpec))
	w.SetIf("cores_per_socket", int64(s.CoresPerSocket))
	w.Map("billable_tres", func() {
		allocated := r.State != job.Pending && r.Alloc != nil
		w.Bool("set", allocated)
		w.Bool("infinite", false)
		if !allocated {
			w.Float("number", 0)
			return
		}
		w.Float("number", int64(r.Asked.Billing))
	})
	w.Set("cpus_per_task", int64(max(s.CPUsPerTask, 1)))
	w.Number("cpu_frequency_minimum", false, false, 0)
	w.Number("cpu_frequency_maximum", false, false, 0)
	w.Number("cpu_frequency_governor", false, false, 0)
	w.Text("cpus_per_tres", perGPU("gres/gpu:", uint64(q.Gres.CPUsPerGPU)))
	w.Text("cron", q.Cron.Spec)
	w.Set("deadline", q.Timing.Deadline.Unix())
	w.Set("delay_boot", 0)
	w.Text("dependency", r.Deps)
	end := r.End
	if end == nil {
		end = new(job.Result)
	}
	writeExitCode(w, "derived_exit_code", end.Derived, end.DerivedSig)
	w.Set("eligible_time", r.Times.Eligible.Unix())
	w.Set("end_time", format.EndTime(r).Unix())
	w.Text("excluded_nodes", format.NodeNames(q.Place.Exclude))
	code, signal := format.ShownExit(r)
	writeExitCode(w, "exit_code", code, signal)
	w.Text("extra", q.Extra)
	w.Text("failed_node", end.FailedNode)
	w.Text("features", q.Place.Constraint)
	w.Text("federation_origin", "")
	w.Text("federation_siblings_active", "")
	w.Text("federation_siblings_viable", "")
	w.List("gres_detail", func() {
		if r.Alloc == nil {
			return
		}
		for i := range r.Alloc.Nodes {
			for _, d := range r.Alloc.Nodes[i].Devices {
				w.Text("", formatDeviceShare(&d))
			}
		}
	})
	w.Int("group_id", int64(r.Owner.GID))
	w.Text("group_name", r.Owner.Group)
	w.Set("het_job_id", int64(r.Het.Leader))
	w.Text("het_job_id_set", format.HetIDs(&r.Het))
	w.Set("het_job_offset", int64(r.Het.Offset))
	w.Int("job_id", int64(r.ID))
	if r.Alloc != nil {
		w.Map("job_resources", func() { writeJobResources(w, r) })
	} else {
		w.Null("job_resources")
	}
	w.List("job_size_str", func() {})
	w.Texts("job_state", job.Words(r.State, r.Flags))
	w.Set("last_sched_evaluation", max(r.Times.Start, r.Times.Submit).Unix())
	w.Text("licenses", q.Licenses)
	w.Text("licenses_allocated", format.Licenses(r.Used.Licenses))
	w.Texts("mail_type", mailTypes(q.Mail.Types))
	w.Text("mail_user", orDefault(q.Mail.User, r.Owner.User))
	w.Set("max_cpus", 0)
	w.Set("max_nodes", int64(q.Size.MaxNodes))
	w.Text("mcs_label", "")
	w.Text("memory_per_tres", memoryPerGPU(r))
	w.Int("memory_update_delay", 0)
	w.Int("memory_update_margin", 0)
	w.Text("name", r.Name)
	w.Text("network", "")
	w.Text("nodes", r.Nodes)
	w.Int("nice", int64(q.Nice))
	w.Number("tasks_per_core", s.TasksPerCore != 0, s.TasksPerCore == 0, int64(s.TasksPerCore))
	w.Set("tasks_per_tres", int64(s.TasksPerGPU))
	w.Set("tasks_per_node", int64(s.TasksPerNode))
	w.Number("tasks_per_socket", s.TasksPerSocket != 0, s.TasksPerSocket == 0, int64(s.TasksPerSocket))
	w.Set("tasks_per_board", 0)
	w.Set("cpus", int64(r.Count.CPUs))
	w.Set("node_count", int64(r.Count.Nodes))
	w.Set("tasks", int64(r.Count.Tasks))
	w.Text("partition", r.Partition)
	w.Text("prefer", q.Place.Prefer)
	perCPU := r.Memory.Per == job.MemoryPerCPU
	w.Number("memory_per_cpu", perCPU, false, valueIf(perCPU, r.Memory.MB))
	w.Number("memory_per_node", !perCPU, false, valueIf(!perCPU && r.Memory.Per != job.MemoryPerGPU, r.Memory.MB))
	w.Set("minimum_cpus_per_node", int64(format.MinCPUs(q)))
	w.Set("minimum_tmp_disk_per_node", int64(q.Place.TmpDiskMB))
	w.Set("preempt_time", r.Preempted.Unix())
	w.Set("preemptable_time", r.Preemptable.Unix())
	w.Set("pre_sus_time", int64(r.Times.PreSusp)/1000)
	w.Bool("hold", r.Held != job.NotHeld)
	w.Set("priority", int64(r.Priority))
	w.List("priority_by_partition", func() {})
	w.Texts("profile", []string{"NOT_SET"})
	w.Text("qos", r.QOS)
	w.Bool("reboot", q.Reboot)
	w.Text("required_nodes", format.NodeNames(q.Place.Nodes))
	w.Int("required_switches", int64(q.Place.Switches))
	w.Bool("requeue", q.Requeue)
	w.Set("resize_time", 0)
	w.Int("restart_cnt", int64(r.Attempt))
	w.Text("resv_name", r.Reservation)
	w.Text("scheduled_nodes", r.SchedNodes)
	w.Int("segment_size", int64(q.Place.Segment))
	w.Text("selinux_context", "")
	w.List("shared", func() {})
	w.Map("step_id", func() {
		w.Text("sluid", string(format.AppendSLUID(nil, r.SLUID)))
		w.Set("job_id", int64(r.ID))
		w.Number("step_het_component", false, false, 0)
		w.Text("step_id", "entire")
	})
	w.Int("sockets_per_board", 0)
	w.SetIf("sockets_per_node", int64(q.Size.SocketsPerNode))
	w.Set("start_time", format.StartTime(r).Unix())
	w.Text("state_description", r.Detail)
	w.Text("state_reason", r.Reason.String())
	w.Text("standard_input", format.StdinPath(r, false))
	w.Text("standard_output", format.StdoutPath(r, false))
	w.Text("standard_error", format.StderrPath(r, false))
	w.Text("stdin_expanded", format.StdinPath(r, true))
	w.Text("stdout_expanded", format.StdoutPath(r, true))
	w.Text("stderr_expanded", format.StderrPath(r, true))
	w.Set("submit_time", r.Times.Submit.Unix())
	w.Text("submit_line", q.SubmitLine)
	w.Set("suspend_time", r.Times.Suspend.Unix())
	w.Text("system_comment", format.SystemComment(r))
	writeTimeLimit(w, "time_limit", r.Times.Limit)
	w.Set("time_minimum", int64(q.Timing.MinLimit))
	w.SetIf("threads_per_core", int64(q.Size.ThreadsPerCore))
	w.Text("tres_bind", format.Bind(q))
	w.Text("tres_freq", q.Gres.Freq)
	w.Text("tres_per_job", job.TRES(q.Gres.PerJob, ":"))
	w.Text("tres_per_node", q.Gres.PerNodeText())
	w.Text("tres_per_socket", job.TRES(q.Gres.PerSocket, ":"))
	w.Text("tres_per_task", q.PerTaskText())
	w.Text("tres_req_str", string(slurm.AppendTRES(nil, &r.Asked, x.Unit)))
	w.Text("tres_alloc_str", string(slurm.AppendTRES(nil, &r.Used, x.Unit)))
	w.Int("user_id", int64(r.Owner.UID))
	w.Text("user_name", r.Owner.User)
	w.Int("maximum_switch_wait_time", int64(q.Place.SwitchWait))
	w.Text("wckey", q.WCKey)
	w.Text("current_working_directory", q.Batch.WorkDir)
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
		{"KILL_INVALID_DEPENDENCY", q.KillOnDep == job.Yes},
		{"SPREAD_JOB", q.Place.Spread},
		{"PREFER_MINIMUM_NODE_COUNT", q.Place.MinimalN},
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
	} {
		if f.is {
			out = append(out, f.name)
		}
	}
	return out
}

// perGPU formats a per-GPU amount after prefix, or returns "" if n is 0.
func perGPU(prefix string, n uint64) string {
	if n == 0 {
		return ""
	}
	return prefix + decimal(n)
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
		w.Texts("status", []string{status})
		w.Set("return_code", int64(code))
		w.Map("signal", func() {
			w.SetIf("id", int64(signal))
			w.Text("name", signalName(signal))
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

// orDefault returns s, or fallback if s is empty.
func orDefault(s, fallback string) string {
	if s == "" {
		return fallback
	}
	return s
}

func formatDeviceShare(d *job.DeviceShare) string {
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
	w.Texts("select_type", []string{"CR_CORE_MEMORY"})
	w.Map("nodes", func() {
		w.Int("count", int64(len(a.Nodes)))
		w.Texts("select_type", []string{"ONE_ROW"})
		w.Text("list", r.Nodes)
		w.Bool("whole", len(a.Nodes) > 0 && a.Nodes[0].Whole)
		w.List("allocation", func() {
			for i := range a.Nodes {
				w.Map("", func() { writeNodeShare(w, i, &a.Nodes[i], r.State.Active()) })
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
	w.Text("name", n.Name)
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
						w.Texts("status", []string{"ALLOCATED"})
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

func memoryPerGPU(r *api.JobRecord) string {
	if r.Memory.Per != job.MemoryPerGPU {
		return ""
	}
	return perGPU("gres/gpu:", r.Memory.MB)
}
