package dataparser

import (
	"cmp"

	"muster/api"
	"muster/gres"
	"muster/job"
	"muster/slurm"
	"muster/slurm/format"
)

// WriteAccountingElements adds jobs in the format of sacct --json to the open list "jobs".
func WriteAccountingElements(w *Writer, list *api.JobList) {
	for i := range list.Jobs {
		WriteAccountingElement(w, list, &list.Jobs[i], format.Steps(&list.Jobs[i]), "")
	}
}

// WriteAccountingElement adds a job of list, with the given steps and script, to the open list "jobs".
func WriteAccountingElement(w *Writer, list *api.JobList, r *api.JobRecord, steps []job.Step, script string) {
	w.Map("", func() { writeAcctJob(w, list, r, steps, script) })
}

// writeAcctJob writes one job, with the keys in Slurm's order.
func writeAcctJob(w *Writer, list *api.JobList, r *api.JobRecord, steps []job.Step, script string) {
	p, q := r.Period, r.Request
	if q == nil {
		q = new(job.Request)
	}
	end := r.End
	if end == nil {
		end = new(job.Result)
	}
	writeAcctIdentity(w, list, r, q)
	writeExitCode(w, "derived_exit_code", end.DerivedExitCode, end.DerivedSignal)
	writeAcctTimes(w, p, r.Times.Limit)
	if w.Version >= V45 {
		w.String("exclusive", format.Exclusive(q))
	}
	writeExitCode(w, "exit_code", p.ExitCode, p.Signal)
	w.String("extra", q.Extra)
	w.String("failed_node", end.FailedNode)
	w.List("flags", func() {
		if p.Start != 0 {
			w.String("", "STARTED_ON_SCHEDULE")
			w.String("", "START_RECEIVED")
		}
	})
	w.String("group", r.Owner.Group)
	w.Map("het", func() {
		w.Int("job_id", int64(r.Het.Leader))
		w.Number("job_offset", r.Het.Leader != 0, false, int64(r.Het.Offset))
	})
	w.Int("job_id", int64(r.ID))
	w.String("name", r.Name)
	w.String("licenses", q.Licenses)
	w.Map("mcs", func() { w.String("label", "") })
	w.String("nodes", cmp.Or(p.Nodes, "None assigned"))
	if w.Version >= V45 {
		w.String("oversubscribe", format.OverSubscribe(q))
	}
	w.String("partition", r.Partition)
	w.Bool("hold", r.Held != job.NotHeld)
	w.SetNumber("priority", int64(r.Priority))
	w.String("qos", r.QOS)
	w.String("qosreq", q.QOS)
	writeAcctRequired(w, r)
	w.String("kill_request_user", killRequestUser(w, end.CancelledBy, end.UserCancelled && p.Status.Is(job.Cancelled)))
	w.Int("restart_cnt", int64(r.Attempt))
	w.Map("reservation", func() {
		w.Int("id", 0)
		w.String("name", r.Reservation)
		if w.Version >= V43 {
			w.String("requested", q.Reservation)
		}
	})
	w.String("script", script)
	if w.Version >= V43 {
		w.Int("segment_size", int64(q.Placement.Segment))
	}
	if w.Version >= V45 {
		w.String("original_sluid", string(format.AppendSLUID(nil, r.SLUID)))
	}
	writeAcctFiles(w, r)
	w.Map("state", func() {
		w.Strings("current", w.knownFlags(job.StateNames(p.Status.Split())))
		w.String("reason", format.AcctReason(r))
	})
	w.List("steps", func() {
		for _, s := range steps {
			w.Map("", func() { writeAcctStep(w, list, r, &s) })
		}
	})
	w.String("submit_line", q.SubmitLine)
	w.Map("tres", func() {
		writeResources(w, "allocated", &p.Allocated, true)
		writeResources(w, "requested", &p.Terms.Requested, false)
	})
	w.String("used_gres", "")
	w.String("user", r.Owner.User)
	w.Map("wckey", func() {
		w.String("wckey", q.WCKey)
		w.List("flags", func() {})
	})
	w.String("working_directory", q.Batch.WorkDir)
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
	w.String("account", r.Account)
	w.Map("comment", func() {
		w.String("administrator", q.AdminComment)
		w.String("job", q.Comment)
		w.String("system", format.SystemComment(r))
	})
	w.Int("allocation_nodes", int64(r.Period.NodeCount))
	w.Map("array", func() {
		w.Int("job_id", int64(r.Array.JobID))
		w.Map("limits", func() {
			w.Map("max", func() { w.Map("running", func() { w.Int("tasks", int64(r.Array.Limit)) }) })
		})
		w.Number("task_id", r.Array.JobID != 0 && r.Array.Pending == "", false, int64(r.Array.Task))
		w.String("task", format.AllPendingTasks(r))
	})
	w.Map("association", func() {
		w.String("account", r.Account)
		w.String("cluster", list.Cluster)
		w.String("partition", "")
		w.String("user", r.Owner.User)
		w.Int("id", slurm.AssociationID(r.Account, r.Owner.User, ""))
	})
	w.String("block", "")
	w.String("cluster", list.Cluster)
	w.String("constraints", q.Placement.Constraint)
	w.String("container", q.Container.Source())
	if w.Version >= V45 {
		w.String("sluid", string(format.AppendSLUID(nil, r.RecordSLUID())))
	}
}

// writeCPUTime writes us microseconds of CPU time as seconds and microseconds.
func writeCPUTime(w *Writer, k string, us uint64) {
	w.Map(k, func() {
		w.Int("seconds", int64(us/1e6))
		w.Int("microseconds", int64(us%1e6))
	})
}

func writeAcctTimes(w *Writer, p *job.Period, limit job.Minutes) {
	w.Map("time", func() {
		w.Int("elapsed", p.Elapsed)
		w.Int("eligible", p.Eligible.Unix())
		w.Int("end", p.End.Unix())
		w.SetNumber("planned", p.Waited)
		w.Int("start", p.Start.Unix())
		w.Int("submission", p.Submit.Unix())
		w.Int("suspended", p.Suspended)
		writeCPUTime(w, "system", p.Used.SystemUS)
		writeTimeLimit(w, "limit", limit)
		writeCPUTime(w, "total", p.Used.CPUTime())
		writeCPUTime(w, "user", p.Used.UserUS)
	})
}

func writeAcctRequired(w *Writer, r *api.JobRecord) {
	perCPU := r.Memory.Per == job.MemoryPerCPU
	w.Map("required", func() {
		w.Int("CPUs", int64(r.Period.Terms.Requested.CPUs))
		w.Number("memory_per_cpu", perCPU, false, valueIf(perCPU, r.Memory.MB))
		w.Number("memory_per_node", !perCPU, false, valueIf(!perCPU, r.Memory.MB))
	})
}

func writeAcctFiles(w *Writer, r *api.JobRecord) {
	w.String("stdin_expanded", format.StdinPath(r, true))
	w.String("stdout_expanded", format.StdoutPath(r, true))
	w.String("stderr_expanded", format.StderrPath(r, true))
	w.String("stdout", format.StdoutPath(r, false))
	w.String("stderr", format.StderrPath(r, false))
	w.String("stdin", format.StdinPath(r, false))
}

// writeResources writes a list of TRES, with Slurm's TRES IDs. withEnergy includes the energy,
// which is 0 if none was measured.
func writeResources(w *Writer, k string, r *job.Resources, withEnergy bool) {
	writeItem := func(kind, name string, id, n int64) {
		w.Map("", func() {
			w.String("type", kind)
			w.String("name", name)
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
		if withEnergy {
			writeItem("energy", "", 3, int64(r.Joules))
		}
		writeItem("node", "", 4, int64(r.Nodes))
		if r.Billing != 0 {
			writeItem("billing", "", 5, int64(r.Billing))
		}
		counts := slurm.GRESCounts(r.GRES)
		for i, g := range counts {
			writeItem("gres", g.Name, int64(1001+i), int64(g.Count))
		}
		for i, l := range r.Licenses {
			writeItem("license", l.Name, int64(1001+len(counts)+i), int64(l.Count))
		}
	})
}

// writeAcctStep writes one step in the format of sacct --json.
func writeAcctStep(w *Writer, list *api.JobList, r *api.JobRecord, s *job.Step) {
	w.Map("time", func() {
		w.Int("elapsed", format.StepSeconds(r, s, list.Now))
		w.SetNumber("end", s.End.Unix())
		w.SetNumber("start", s.Start.Unix())
		w.Int("suspended", 0)
		writeCPUTime(w, "system", s.Usage.SystemUS)
		if w.Version >= V43 {
			writeTimeLimit(w, "limit", format.StepLimit(s))
		}
		writeCPUTime(w, "total", s.Usage.SystemUS+s.Usage.UserUS)
		writeCPUTime(w, "user", s.Usage.UserUS)
	})
	writeExitCode(w, "exit_code", s.ExitCode, s.Signal)
	names := format.StepNodes(r, s)
	w.Map("nodes", func() {
		w.Int("count", int64(len(names)))
		w.String("range", format.NodeNames(names))
		w.Strings("list", names)
	})
	w.Map("tasks", func() { w.Int("count", int64(s.Tasks)) })
	if w.Version <= V44 {
		w.String("pid", "")
	}
	isSpecial := s.ID >= job.InteractiveStep // Slurm stores zeros for these, and unset values for other steps
	w.Map("CPU", func() {
		w.Map("requested_frequency", func() {
			w.Number("min", isSpecial, false, 0)
			w.Number("max", isSpecial, false, 0)
		})
		if isSpecial {
			w.String("governor", "0")
		} else {
			w.String("governor", "Unknown")
		}
	})
	w.String("kill_request_user", killRequestUser(w, s.CancelledBy, s.UserCancelled && s.State == job.Cancelled))
	w.Strings("state", job.StateNames(s.State, 0))
	w.Map("statistics", func() {
		w.Map("CPU", func() { w.Int("actual_frequency", 0) })
		w.Map("energy", func() { w.SetNumber("consumed", 0) })
	})
	w.Map("step", func() {
		w.String("id", string(format.AppendJobID(nil, r))+"."+slurm.StepName(s.ID))
		w.String("name", s.Name)
		writeStepFiles(w, r, s)
	})
	if w.Version >= V45 {
		w.String("submit_line", s.CommandLine)
	}
	w.Map("task", func() { w.String("distribution", format.StepLayout(s)) })
	allocated := stepAllocation(s)
	w.Map("tres", func() {
		writeStepUsage(w, r, s)
		writeResources(w, "allocated", &allocated, false)
	})
}

// stepAllocation returns the resources allocated to a step.
func stepAllocation(s *job.Step) job.Resources {
	allocated := job.Resources{CPUs: s.CPUs, MemoryMB: s.MemoryMB, Nodes: uint32(len(s.Nodes))}
	for _, d := range s.GRES {
		allocated.GRES = append(allocated.GRES, gres.Item{Name: d.Name, Type: d.Type, Count: d.Count})
	}
	return allocated
}

// writeStepUsage writes the maximum, minimum, average and total usage of a step's tasks. Slurm
// calls the input metrics "requested" and the output metrics "consumed".
func writeStepUsage(w *Writer, r *api.JobRecord, s *job.Step) {
	usage := format.RecordedStepUsage(r, s)
	freeID := int64(1001 + len(slurm.GRESCounts(r.Period.Allocated.GRES)) + len(r.Period.Allocated.Licenses)) // follows the IDs of writeResources
	w.Map("requested", func() {
		writeUsageStats(w, &usage, []tresMetric{
			{"cpu", "", 1, job.MetricCPU},
			{"mem", "", 2, job.MetricRSS},
			{"fs", "disk", 6, job.MetricRead},
			{"vmem", "", 7, job.MetricVMSize},
			{"pages", "", 8, job.MetricPages},
			{"gres", "gpumem", freeID, job.MetricGPUMemory},
			{"gres", "gpuutil", freeID + 1, job.MetricGPUUtilization},
		})
	})
	w.Map("consumed", func() { writeUsageStats(w, &usage, []tresMetric{{"fs", "disk", 6, job.MetricWritten}}) })
}

// tresMetric maps a usage metric to its TRES type, name and ID.
type tresMetric struct {
	kind, name string
	id         int64
	metric     int
}

func writeUsageStats(w *Writer, usage *format.StepUsage, metrics []tresMetric) {
	for _, stat := range []string{"max", "min", "average", "total"} {
		w.List(stat, func() {
			for _, f := range metrics {
				if !usage.IsMeasured(f.metric) {
					continue
				}
				r := &usage.Ranges[f.metric]
				if r.Max == 0 && r.MeasuredTasks == 0 { // only the GPU metrics distinguish 0 from unmeasured
					continue
				}
				w.Map("", func() {
					w.String("type", f.kind)
					w.String("name", f.name)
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
	w.String("node", node)
}

// toAccountingUnits converts a metric to the units of Slurm's accounting: milliseconds, bytes,
// page faults or percent.
func toAccountingUnits(metric int, n uint64) int64 {
	switch metric {
	case job.MetricCPU:
		return int64(n / 1000)
	case job.MetricPages, job.MetricGPUUtilization:
		return int64(n)
	}
	return int64(n << 10)
}
