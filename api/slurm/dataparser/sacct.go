package dataparser

import (
	"muster/api"
	"muster/api/slurm"
	"muster/api/slurm/format"
	"muster/gres"
	"muster/job"
)

// WriteAccounting writes jobs in the format of sacct --json.
func Accounting(w *Writer, list *api.JobList) {
	w.List("jobs", func() {
		for i := range list.Jobs {
			w.Map("", func() { writeAcctJob(w, list, &list.Jobs[i]) })
		}
	})
}

// writeAcctJob writes one job, with the keys in Slurm's order.
func writeAcctJob(w *Writer, list *api.JobList, r *api.JobRecord) {
	q := r.Request
	if q == nil {
		q = new(job.Request)
	}
	end := r.End
	if end == nil {
		end = new(job.Result)
	}
	writeAcctIdentity(w, list, r, q)
	writeExitCode(w, "derived_exit_code", end.Derived, end.DerivedSig)
	writeAcctTimes(w, list, r)
	w.Text("exclusive", format.Exclusive(q))
	code, signal := format.AcctExit(r)
	writeExitCode(w, "exit_code", code, signal)
	w.Text("extra", q.Extra)
	w.Text("failed_node", end.FailedNode)
	w.List("flags", func() {
		if r.Times.Start != 0 && r.State != job.Pending {
			w.Text("", "START_RECEIVED")
		}
	})
	w.Text("group", r.Owner.Group)
	w.Map("het", func() {
		w.Int("job_id", int64(r.Het.Leader))
		w.Number("job_offset", r.Het.Leader != 0, false, int64(r.Het.Offset))
	})
	w.Int("job_id", int64(r.ID))
	w.Text("name", r.Name)
	w.Text("licenses", q.Licenses)
	w.Map("mcs", func() { w.Text("label", "") })
	w.Text("nodes", orDefault(r.Nodes, "None assigned"))
	w.Text("oversubscribe", format.OverSubscribe(q))
	w.Text("partition", r.Partition)
	w.Bool("hold", r.Held != job.NotHeld)
	w.Set("priority", int64(r.Priority))
	w.Text("qos", r.QOS)
	w.Text("qosreq", q.QOS)
	writeAcctRequired(w, r)
	w.Text("kill_request_user", killRequestUser(w, end.By, end.ByUser))
	w.Int("restart_cnt", int64(max(1, r.Attempt)-1))
	w.Map("reservation", func() {
		w.Int("id", 0)
		w.Text("name", r.Reservation)
		w.Text("requested", q.Reservation)
	})
	w.Text("script", "")
	w.Int("segment_size", int64(q.Place.Segment))
	w.Text("original_sluid", string(format.AppendSLUID(nil, r.SLUID)))
	writeAcctFiles(w, r)
	w.Map("state", func() {
		w.Texts("current", job.Words(r.State, r.Flags))
		w.Text("reason", format.AcctReason(r))
	})
	w.List("steps", func() {
		for _, s := range format.Steps(r) {
			w.Map("", func() { writeAcctStep(w, list, r, &s) })
		}
	})
	w.Text("submit_line", q.SubmitLine)
	w.Map("tres", func() {
		writeResources(w, "allocated", &r.Used)
		writeResources(w, "requested", &r.Asked)
	})
	w.Text("used_gres", "")
	w.Text("user", r.Owner.User)
	w.Map("wckey", func() {
		w.Text("wckey", q.WCKey)
		w.List("flags", func() {})
	})
	w.Text("working_directory", q.Batch.WorkDir)
}

// killRequestUser returns the name of the user who canceled a job or step, or "" if known is
// false.
func killRequestUser(w *Writer, uid uint32, known bool) string {
	if !known {
		return ""
	}
	if w.UserName != nil {
		return w.UserName(uid)
	}
	return decimal(uid)
}

// writeAcctIdentity writes a job's account, array, association and other identifying keys.
func writeAcctIdentity(w *Writer, list *api.JobList, r *api.JobRecord, q *job.Request) {
	w.Text("account", r.Account)
	w.Map("comment", func() {
		w.Text("administrator", q.AdminComment)
		w.Text("job", q.Comment)
		w.Text("system", "")
	})
	nodes := int64(0)
	if r.Alloc != nil {
		nodes = int64(len(r.Alloc.Nodes))
	}
	w.Int("allocation_nodes", nodes)
	w.Map("array", func() {
		w.Int("job_id", int64(r.Array.JobID))
		w.Map("limits", func() {
			w.Map("max", func() { w.Map("running", func() { w.Int("tasks", int64(r.Array.Limit)) }) })
		})
		w.Number("task_id", r.Array.JobID != 0 && r.Array.Waiting == "", false, int64(r.Array.Task))
		w.Text("task", r.Array.Waiting)
	})
	w.Map("association", func() {
		w.Text("account", r.Account)
		w.Text("cluster", list.Cluster)
		w.Text("partition", "")
		w.Text("user", r.Owner.User)
		w.Int("id", slurm.AssociationNumber(r.Account, r.Owner.User, ""))
	})
	w.Text("block", "")
	w.Text("cluster", list.Cluster)
	w.Text("constraints", q.Place.Constraint)
	w.Text("container", "")
	w.Text("sluid", string(format.AppendSLUID(nil, r.SLUID)))
}

// writeCPUTime writes us microseconds of CPU time as seconds and microseconds.
func writeCPUTime(w *Writer, k string, us uint64) {
	w.Map(k, func() {
		w.Int("seconds", int64(us/1e6))
		w.Int("microseconds", int64(us%1e6))
	})
}

func writeAcctTimes(w *Writer, list *api.JobList, r *api.JobRecord) {
	var u job.Usage
	for _, s := range format.Steps(r) {
		u.UserUS += s.Usage.UserUS
		u.SystemUS += s.Usage.SystemUS
	}
	t := &r.Times
	start, end := t.Start, t.End
	if r.State == job.Pending {
		start = 0
	}
	if !r.State.Ended() {
		end = 0
	}
	w.Map("time", func() {
		w.Int("elapsed", format.RunSeconds(r, list.Now))
		w.Int("eligible", t.Eligible.Unix())
		w.Int("end", end.Unix())
		w.SetIf("planned", max(0, start.Unix()-t.Eligible.Unix()))
		w.Int("start", start.Unix())
		w.Int("submission", t.Submit.Unix())
		w.Int("suspended", 0)
		writeCPUTime(w, "system", u.SystemUS)
		writeTimeLimit(w, "limit", t.Limit)
		writeCPUTime(w, "total", u.UserUS+u.SystemUS)
		writeCPUTime(w, "user", u.UserUS)
	})
}

func writeAcctRequired(w *Writer, r *api.JobRecord) {
	perCPU := r.Memory.Per == job.MemoryPerCPU
	w.Map("required", func() {
		w.Int("CPUs", int64(r.Asked.CPUs))
		w.Number("memory_per_cpu", perCPU, false, valueIf(perCPU, r.Memory.MB))
		w.Number("memory_per_node", !perCPU, false, valueIf(!perCPU, r.Memory.MB))
	})
}

func writeAcctFiles(w *Writer, r *api.JobRecord) {
	w.Text("stdin_expanded", format.StdinPath(r, true))
	w.Text("stdout_expanded", format.StdoutPath(r, true))
	w.Text("stderr_expanded", format.StderrPath(r, true))
	w.Text("stdout", format.StdoutPath(r, false))
	w.Text("stderr", format.StderrPath(r, false))
	w.Text("stdin", format.StdinPath(r, false))
}

// writeResources writes a list of TRES, with Slurm's TRES IDs.
func writeResources(w *Writer, k string, r *api.Resources) {
	writeItem := func(kind, name string, id, n int64) {
		w.Map("", func() {
			w.Text("type", kind)
			w.Text("name", name)
			w.Int("id", id)
			w.Int("count", n)
		})
	}
	w.List(k, func() {
		if r.CPUs == 0 {
			return
		}
		writeItem("cpu", "", 1, int64(r.CPUs))
		writeItem("mem", "", 2, int64(r.MemoryMB))
		if r.Joules != 0 {
			writeItem("energy", "", 3, int64(r.Joules))
		}
		writeItem("node", "", 4, int64(r.Nodes))
		if r.Billing != 0 {
			writeItem("billing", "", 5, int64(r.Billing))
		}
		for i, g := range r.Gres {
			writeItem("gres", g.Name, int64(1001+i), int64(g.Count))
		}
	})
}

// writeAcctStep writes one step in the format of sacct --json.
func writeAcctStep(w *Writer, list *api.JobList, r *api.JobRecord, s *job.Step) {
	w.Map("time", func() {
		w.Int("elapsed", format.StepSeconds(r, s, list.Now))
		w.Set("end", s.End.Unix())
		w.Set("start", s.Start.Unix())
		w.Int("suspended", 0)
		writeCPUTime(w, "system", s.Usage.SystemUS)
		w.Number("limit", false, true, 0)
		writeCPUTime(w, "total", s.Usage.SystemUS+s.Usage.UserUS)
		writeCPUTime(w, "user", s.Usage.UserUS)
	})
	writeExitCode(w, "exit_code", s.ExitCode, s.Signal)
	names := format.StepNodes(r, s)
	w.Map("nodes", func() {
		w.Int("count", int64(len(names)))
		w.Text("range", format.NodeNames(names))
		w.Texts("list", names)
	})
	w.Map("tasks", func() { w.Int("count", int64(s.Tasks)) })
	w.Map("CPU", func() {
		w.Map("requested_frequency", func() {
			w.Set("min", 0)
			w.Set("max", 0)
		})
		w.Text("governor", "0")
	})
	w.Text("kill_request_user", killRequestUser(w, s.By, s.ByUser && s.State == job.Cancelled))
	w.Texts("state", job.Words(s.State, 0))
	w.Map("statistics", func() {
		w.Map("CPU", func() { w.Int("actual_frequency", 0) })
		w.Map("energy", func() { w.Set("consumed", 0) })
	})
	w.Map("step", func() {
		w.Text("id", string(format.AppendJobID(nil, r))+"."+slurm.StepName(s.ID))
		w.Text("name", s.Name)
		writeStepFiles(w, r, s)
	})
	w.Text("submit_line", s.Line)
	w.Map("task", func() { w.Text("distribution", "Unknown") })
	allocated := stepAllocation(s)
	w.Map("tres", func() {
		writeStepUsage(w, r, s)
		writeResources(w, "allocated", &allocated)
	})
}

// stepAllocation returns the resources allocated to a step.
func stepAllocation(s *job.Step) api.Resources {
	allocated := api.Resources{CPUs: s.CPUs, MemoryMB: s.MemoryMB, Nodes: uint32(len(s.Nodes))}
	for _, d := range s.Devices {
		allocated.Gres = append(allocated.Gres, gres.Item{Name: d.Name, Count: d.Count})
	}
	return allocated
}

// writeStepUsage writes the maximum, minimum, average and total usage of a step's tasks. Slurm
// calls the input metrics "requested" and the output metrics "consumed".
func writeStepUsage(w *Writer, r *api.JobRecord, s *job.Step) {
	usage := format.UseOfStep(r, s)
	w.Map("requested", func() {
		writeUsageStats(w, &usage, []tresMetric{
			{"cpu", "", 1, job.UseCPU},
			{"mem", "", 2, job.UseMemory},
			{"fs", "disk", 6, job.UseRead},
			{"vmem", "", 7, job.UseVirtual},
			{"pages", "", 8, job.UsePages},
		})
	})
	w.Map("consumed", func() { writeUsageStats(w, &usage, []tresMetric{{"fs", "disk", 6, job.UseWritten}}) })
}

// tresMetric maps a usage metric to its TRES type, name and ID.
type tresMetric struct {
	kind, name string
	id         int64
	metric     int
}

func writeUsageStats(w *Writer, usage *format.StepUse, metrics []tresMetric) {
	for _, stat := range []string{"max", "min", "average", "total"} {
		w.List(stat, func() {
			for _, f := range metrics {
				if usage.Ranges == nil || usage.Ranges[f.metric].Max == 0 {
					continue
				}
				r := &usage.Ranges[f.metric]
				w.Map("", func() {
					w.Text("type", f.kind)
					w.Text("name", f.name)
					w.Int("id", f.id)
					switch stat {
					case "max":
						writeExtreme(w, f.metric, r.Max, r.MaxTask, usage.Node(r.MaxNode))
					case "min":
						writeExtreme(w, f.metric, r.Min, r.MinTask, usage.Node(r.MinNode))
					case "average":
						w.Int("count", toAccountingUnits(f.metric, usage.Mean(f.metric)))
					default:
						w.Int("count", toAccountingUnits(f.metric, r.Total))
					}
				})
			}
		})
	}
}

// writeExtreme writes a minimum or maximum with the task and node that reached it.
func writeExtreme(w *Writer, metric int, n uint64, task uint32, node string) {
	w.Int("count", toAccountingUnits(metric, n))
	w.Int("task", int64(task))
	w.Text("node", node)
}

// toAccountingUnits converts a metric to the units of Slurm's accounting: milliseconds, bytes or
// page faults.
func toAccountingUnits(metric int, n uint64) int64 {
	switch metric {
	case job.UseCPU:
		return int64(n / 1000)
	case job.UsePages:
		return int64(n)
	}
	return int64(n << 10)
}
