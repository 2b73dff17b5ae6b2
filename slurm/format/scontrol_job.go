package format

import (
	"cmp"
	"strconv"
	"strings"

	"muster/api"
	"muster/internal/bitset"
	"muster/job"
	"muster/slurm"
	"muster/slurm/field"
)

// AppendJob appends one job in the format of scontrol show job (scontrol(1)). details adds the
// allocation on each node.
func AppendJob(dst []byte, x *Context, r *api.JobRecord, oneLine, details bool) []byte {
	w := newRecordWriter(dst, oneLine)
	q := request(r)
	writeJobIdentity(w, r)
	if details {
		w.newLine("SLUID", string(AppendSLUID(nil, r.SLUID)))
	}
	w.newLine("UserId", r.Owner.User+"("+decimal(r.Owner.UID)+")").add("GroupId", r.Owner.Group+"("+decimal(r.Owner.GID)+")").add("MCS_label", "N/A")
	w.newLine("Priority", decimal(r.Priority)).add("Nice", strconv.Itoa(int(q.Nice))).add("Account", orNull(r.Account)).add("QOS", orNull(r.QOS))
	if q.WCKey != "" {
		w.add("WCKey", q.WCKey)
	}
	w.newLine("JobState", job.StateName(r.State, r.Flags, false)).add("Reason", strings.ReplaceAll(Reason(r), " ", "_")).add("Dependency", orNull(r.Deps))
	end := r.End
	if end == nil {
		end = new(job.Result)
	}
	code, sig := ShownExit(r)
	w.newLine("Requeue", boolDigit(q.Requeue)).add("Restarts", decimal(RestartCount(r))).add("BatchFlag", boolDigit(!q.Interactive)).
		add("Reboot", boolDigit(q.Reboot)).add("ExitCode", string(AppendExit(nil, code, sig)))
	if details {
		w.newLine("DerivedExitCode", string(AppendExit(nil, end.DerivedExitCode, end.DerivedSignal)))
	}
	writeJobTimes(w, x, r, q)
	writeJobNodes(w, r, q)
	writeJobResources(w, x, r, q, details)
	writeJobRecovery(w, x, r.Recovery)
	writeJobScript(w, r, q)
	return w.end()
}

// writeJobIdentity writes a job's IDs and name.
func writeJobIdentity(w *recordWriter, r *api.JobRecord) {
	w.pair("JobId", decimal(r.ID))
	switch {
	case r.Array.JobID != 0:
		w.add("ArrayJobId", decimal(r.Array.JobID))
		if r.Array.Pending != "" {
			w.add("ArrayTaskId", PendingTasks(r, false))
		} else {
			w.add("ArrayTaskId", decimal(r.Array.Task))
		}
		if r.Array.Limit != 0 {
			w.add("ArrayTaskThrottle", decimal(r.Array.Limit))
		}
	case r.Het.Leader != 0:
		w.add("HetJobId", decimal(r.Het.Leader)).add("HetJobOffset", decimal(r.Het.Offset))
	}
	w.add("JobName", r.Name)
	if r.Het.Leader != 0 {
		w.newLine("HetJobIdSet", HetIDs(&r.Het))
	}
}

// writeJobTimes writes a job's timestamps and durations.
func writeJobTimes(w *recordWriter, x *Context, r *api.JobRecord, q *job.Request) {
	t := &r.Times
	timeMin := "N/A"
	if q.Timing.MinLimit != 0 {
		timeMin = string(slurm.AppendLimit(nil, q.Timing.MinLimit))
	}
	w.newLine("RunTime", string(slurm.AppendDuration(nil, r.Times.RunSeconds(r.State, x.Now)))).add("TimeLimit", string(slurm.AppendLimit(nil, t.Limit))).add("TimeMin", timeMin)
	eligible := t.Eligible
	if r.Held.IsHeld() && r.State.IsActive() {
		eligible = 0 // a held job would not be eligible if it were requeued
	}
	w.newLine("SubmitTime", formatTime(x, t.Submit, "Unknown")).add("EligibleTime", formatTime(x, eligible, "Unknown"))
	w.newLine("AccrueTime", formatTime(x, t.Accrue, "Unknown"))
	w.newLine("StartTime", formatTime(x, StartTime(r), "Unknown")).add("EndTime", formatTime(x, EndTime(r), "Unknown")).add("Deadline", formatTime(x, q.Timing.Deadline, "N/A"))
	if q.Cron.Spec != "" {
		w.newLine("CronJob", "Yes").add("CrontabSpec", `"`+q.Cron.Spec+`"`)
	}
	if r.Preemptable != 0 {
		w.newLine("PreemptEligibleTime", formatTime(x, r.Preemptable, "None")).add("PreemptTime", formatTime(x, r.Preempted, "None"))
	}
	if p := r.Preemption; p != nil {
		w.newLine("PreemptedBy", decimal(uint32(p.By))).add("LastPreemptTime", formatTime(x, p.At, "None"))
	}
	if s := r.Standing; s != nil {
		w.newLine("Guarantee", s.Cover.String()).add("ReclaimableAt", formatTime(x, s.ReclaimableAt(), "None"))
	}
	if e := r.Endpoint; e != nil {
		if e.Service != "" {
			w.newLine("Service", e.Service).add("ServiceRevision", decimal(e.Revision))
		}
		if e.URL != "" {
			w.newLine("URL", e.URL)
		}
		w.newLine("Readiness", e.Status)
	}
	w.newLine("SuspendTime", formatTime(x, t.Suspend, "None")).add("SecsPreSuspend", strconv.FormatInt(int64(t.PreSuspend)/1000, 10)).
		add("LastSchedEval", formatTime(x, LastSchedEval(r, x.Now), "Unknown")).add("Scheduler", "Main")
}

// writeJobNodes writes a job's partition and node lists.
func writeJobNodes(w *recordWriter, r *api.JobRecord, q *job.Request) {
	w.newLine("Partition", r.Partition).add("AllocNode:Sid", q.Batch.SubmitHost+":0")
	w.newLine("ReqNodeList", orNull(NodeNames(q.Placement.Nodes))).add("ExcNodeList", orNull(NodeNames(q.Placement.Exclude)))
	w.newLine("NodeList", r.Nodes)
	if r.SchedNodes != "" {
		w.add("SchedNodeList", r.SchedNodes)
	}
	if r.BatchHost != "" {
		w.newLine("BatchHost", r.BatchHost)
	}
}

// requestedNodes formats a pending job's node count: a number, a range, or a list of allowed
// sizes.
func requestedNodes(r *api.JobRecord, q *job.Request) string {
	minNodes, maxNodes := r.Count.Nodes, r.Count.MaxNodes
	switch {
	case len(q.Size.NodeCounts) > 0:
		sizes := new(bitset.Set)
		for _, n := range q.Size.NodeCounts {
			sizes.Add(int(n))
		}
		return slurm.FormatIndices(sizes)
	case maxNodes == 0:
		return decimal(minNodes)
	}
	return decimal(min(minNodes, maxNodes)) + "-" + decimal(maxNodes)
}

// writeJobResources writes a job's counts and resources.
func writeJobResources(w *recordWriter, x *Context, r *api.JobRecord, q *job.Request, details bool) {
	nodes := decimal(r.Count.Nodes)
	if r.State == job.Pending {
		nodes = requestedNodes(r, q)
	}
	s := &q.Size
	w.newLine("NumNodes", nodes).add("NumCPUs", decimal(r.Count.CPUs)).add("NumTasks", decimal(r.Count.Tasks)).add("CPUs/Task", decimal(max(s.CPUsPerTask, 1))).
		add("ReqB:S:C:T", "0:0:"+countOrStar(s.CoresPerSocket)+":"+countOrStar(s.ThreadsPerCore))
	w.newLine("ReqTRES", orNull(string(slurm.AppendTRES(nil, &r.Requested, x.Unit))))
	w.newLine("AllocTRES", orNull(string(slurm.AppendTRES(nil, &r.Used, x.Unit))))
	w.newLine("Socks/Node", countOrStar(s.SocketsPerNode)).add("NtasksPerN:B:S:C", decimal(s.TasksPerNode)+":0:"+countOrStar(s.TasksPerSocket)+":"+countOrStar(s.TasksPerCore)).add("CoreSpec", "*")
	if details && r.Alloc != nil {
		writeNodeAllocations(w, r.Alloc)
	}
	memory := string(slurm.AppendSize(nil, r.Memory.MB, slurm.Mega, x.Unit))
	key := "MinMemoryNode"
	switch r.Memory.Per {
	case job.MemoryPerCPU:
		key = "MinMemoryCPU"
	case job.MemoryPerGPU:
		key = "MinMemoryTRES"
	}
	w.newLine("MinCPUsNode", decimal(MinCPUs(q))).add(key, memory).add("MinTmpDiskNode", string(slurm.AppendSize(nil, q.Placement.TmpDiskMB, slurm.Mega, x.Unit)))
	w.newLine("Features", orNull(q.Placement.Constraint)).add("DelayBoot", "00:00:00")
	if q.Placement.Prefer != "" {
		w.newLine("Prefer", q.Placement.Prefer)
	}
	if names := Reservations(r); names != "" {
		w.newLine("Reservation", names)
	}
	w.newLine("OverSubscribe", OverSubscribe(q)).add("Exclusive", Exclusive(q)).add("Contiguous", boolDigit(q.Placement.Contiguous)).
		add("Licenses", orNull(q.Licenses)).add("LicensesAlloc", orNull(allocatedLicenses(r))).add("Network", orNull(q.Placement.Network))
}

// writeNodeAllocations writes the resources that a job holds on each node.
func writeNodeAllocations(w *recordWriter, a *job.Allocation) {
	var total []string
	counts := map[string]uint64{}
	for i := range a.Nodes {
		for _, d := range a.Nodes[i].GRES {
			name := deviceName(&d)
			if _, seen := counts[name]; !seen {
				total = append(total, name)
			}
			counts[name] += d.Count
		}
	}
	for i, name := range total {
		total[i] = name + ":" + decimal(counts[name])
	}
	w.newLine("JOB_GRES", orNull(strings.Join(total, ",")))
	for i := range a.Nodes {
		n := &a.Nodes[i]
		var devices []string
		for k := range n.GRES {
			d := &n.GRES[k]
			text := deviceName(d) + ":" + decimal(d.Count)
			switch {
			case d.Count == 0: // not consumable
				text = deviceName(d) + "(CNT:0)"
			case d.Index != nil:
				text += "(IDX:" + slurm.FormatIndices(d.Index) + ")"
			}
			devices = append(devices, text)
		}
		w.dst = append(w.dst, w.separator...)
		if w.separator != " " {
			w.dst = append(w.dst, ' ', ' ')
		}
		w.pair("Nodes", n.Name).add("CPU_IDs", cpuIDs(n)).add("Mem", decimal(n.MemoryMB)).add("GRES", strings.Join(devices, ","))
	}
}

func deviceName(d *job.GRESShare) string {
	if d.Type == "" {
		return d.Name
	}
	return d.Name + ":" + d.Type
}

// cpuIDs formats the IDs of the CPUs in a job's share of a node.
func cpuIDs(n *job.Share) string {
	if n.Cores == nil || n.Cores.Empty() {
		return ""
	}
	threads := int(n.CPUs) / n.Cores.Len()
	if threads <= 1 {
		return slurm.FormatIndices(n.Cores)
	}
	all := new(bitset.Set)
	for c := range n.Cores.All {
		all.AddRange(c*threads, (c+1)*threads)
	}
	return slurm.FormatIndices(all)
}

// SystemComment returns the system's notes on a job, such as why its last attempt failed to launch,
// for which job it was preempted, or which faults its nodes had.
func SystemComment(r *api.JobRecord) string {
	var note string
	switch {
	case r.End != nil && r.End.SystemComment != "":
		note = r.End.SystemComment
	case r.Preemption != nil && r.Preemption.Attempt == r.Attempt:
		note = r.Preemption.String()
	}
	if note == "" || r.Faults == "" {
		return note + r.Faults
	}
	return note + "; " + r.Faults
}

// writeJobScript writes a job's command, its I/O files and its remaining options.
func writeJobScript(w *recordWriter, r *api.JobRecord, q *job.Request) {
	if o := &q.Recovery; o.HangTimeout != 0 {
		w.newLine("HangTimeout", string(slurm.AppendDuration(nil, int64(o.HangTimeout)))).
			add("StartupTimeout", string(slurm.AppendDuration(nil, int64(o.StartupSeconds())))).add("Progress", o.ProgressString())
	}
	for _, name := range []string{"NodeChangeSignal", "StageIn", "StageInCached", "StageOut"} {
		if text := slurm.FormatField(q, field.ForUpdate(name)); text != "" {
			w.newLine(name, text)
		}
	}
	w.newLine("Command", orNull(q.Batch.Command))
	w.newLine("SubmitLine", orNull(q.SubmitLine))
	w.newLine("WorkDir", q.Batch.WorkDir)
	if s := q.Batch.Snapshot; s != nil {
		w.newLine("Snapshot", s.ShortID())
		w.add("Commit", orNull(s.Commit))
		w.add("CommitEdited", boolDigit(s.HasEdits))
		w.newLine("SnapshotDir", s.Root)
	}
	for _, p := range [][2]string{{"AdminComment", q.AdminComment}, {"SystemComment", SystemComment(r)}, {"Comment", q.Comment}, {"Extra", q.Extra}} {
		if p[1] != "" {
			w.newLine(p[0], p[1])
		}
	}
	if !q.Interactive {
		w.newLine("StdErr", StderrPath(r, true))
		w.newLine("StdIn", StdinPath(r, true))
		w.newLine("StdOut", StdoutPath(r, true))
	}
	if q.Placement.Segment != 0 {
		w.newLine("SegmentSize", decimal(q.Placement.Segment))
		if q.Placement.SpreadSegments {
			w.add("SpreadSegments", "Yes")
		}
		if q.Placement.ConsolidateSegments {
			w.add("ConsolidateSegments", "Yes")
		}
	}
	if n := q.Placement.Switches; n != 0 {
		w.newLine("Switches", decimal(n)+"@"+string(slurm.AppendDuration(nil, SwitchWait(q))))
	}
	writeJobFlags(w, q)
	if q.OOMKillStep != job.Default {
		w.newLine("OOMKillStep", boolDigit(q.OOMKillStep == job.Yes))
	}
	for _, p := range [][2]string{
		{"CpusPerTres", CPUsPerTRES(r)}, {"MemPerTres", MemoryPerTRES(r)},
		{"TresBind", q.GRES.BindText()}, {"TresFreq", q.GRES.Freq},
		{"TresPerJob", job.FormatTRES(q.GRES.PerJob, ":")}, {"TresPerNode", q.GRES.PerNodeText()},
		{"TresPerSocket", job.FormatTRES(q.GRES.PerSocket, ":")}, {"TresPerTask", q.PerTaskText()},
	} {
		if p[1] != "" {
			w.newLine(p[0], p[1])
		}
	}
	if q.Mail.Types != 0 {
		w.newLine("MailUser", cmp.Or(q.Mail.User, r.Owner.User)).add("MailType", slurm.FormatMailTypes(q.Mail.Types))
	}
	if q.Size.TasksPerGPU != 0 {
		w.newLine("NtasksPerTRES", decimal(q.Size.TasksPerGPU))
	}
	writeContainer(w, q.Container.Source())
	for _, pin := range r.ImagePins {
		w.newLine("ContainerImage", pin.Reference+"@"+pin.Digest)
	}
}

// writeContainer writes the image or bundle of a job or step, unless source is "".
func writeContainer(w *recordWriter, source string) {
	if source != "" {
		w.newLine("ContainerType", null).add("Container", source).add("ContainerID", null)
	}
}

// defaultSwitchWait is how long a job waits for its --switches by default in Slurm, in seconds
// (slurm.conf(5), max_switch_wait).
const defaultSwitchWait = 300

// SwitchWait returns how many seconds a job waits for its --switches.
func SwitchWait(q *job.Request) int64 {
	if q.Placement.Switches == 0 {
		return int64(q.Placement.SwitchWait)
	}
	return int64(cmp.Or(q.Placement.SwitchWait, defaultSwitchWait))
}

// writeJobFlags writes, on one line, the options that appear only if they were set.
func writeJobFlags(w *recordWriter, q *job.Request) {
	var words []string
	for _, f := range strings.Split(strings.ToLower(q.GRES.Flags), ",") {
		switch f {
		case "allow-task-sharing":
			words = append(words, "GresAllowTaskSharing=Yes")
		case "disable-binding":
			words = append(words, "GresEnforceBind=No")
		case "enforce-binding":
			words = append(words, "GresEnforceBind=Yes")
		case "multiple-tasks-per-sharing":
			words = append(words, "GresOneTaskPerSharing=No")
		}
	}
	switch q.KillOnInvalidDep {
	case job.Yes:
		words = append(words, "KillOnInvalidDependent=Yes")
	case job.No:
		words = append(words, "KillOnInvalidDependent=No")
	}
	if q.Placement.Spread {
		words = append(words, "SpreadJob=Yes")
	}
	if q.Expedite {
		words = append(words, "ExpeditedRequeue=Yes")
	}
	if q.WantsCheckpointWarnings() {
		words = append(words, "CheckpointSignal="+slurm.FormatCheckpointSignal(q.Recovery.CheckpointSignal))
	}
	for i, word := range words {
		key, value, _ := strings.Cut(word, "=")
		if i == 0 {
			w.newLine(key, value)
		} else {
			w.add(key, value)
		}
	}
}
