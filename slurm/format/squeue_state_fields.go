package format

import (
	"strconv"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// jobTimeFields returns the squeue fields for timestamps and durations.
func jobTimeFields() []jobField {
	return []jobField{
		{Name: "AccrueTime", Header: "ACCRUE_TIME", Text: timeField(func(r *api.JobRecord) job.Time { return r.Times.Accrue })},
		{Name: "Deadline", Header: "DEADLINE", Needs: needRequest, Text: timeField(func(r *api.JobRecord) job.Time { return request(r).Timing.Deadline })},
		{Name: "EligibleTime", Header: "ELIGIBLE_TIME", Text: timeField(func(r *api.JobRecord) job.Time { return r.Times.Eligible })},
		{Name: "EndTime", Letter: 'e', Header: "END_TIME", Needs: needPlanned, Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			if end := EndTime(r); r.Times.Limit != job.Unlimited || end != 0 && end <= x.Now {
				return x.Times.Append(dst, end, "N/A")
			}
			return append(dst, "NONE"...)
		}},
		{Name: "PreemptTime", Header: "PREEMPT_TIME", Text: timeField(func(r *api.JobRecord) job.Time { return r.Preempted })},
		{Name: "MinTime", Header: "TIME_MIN", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte {
			return slurm.AppendShortDuration(dst, int64(q.Timing.MinLimit)*60)
		})},
		{Name: "PendingTime", Header: "PENDING_TIME", Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			until := x.Now
			if s := r.Times.Start; s != 0 && s < x.Now && r.State != job.Pending {
				until = s
			}
			return strconv.AppendInt(dst, until.Unix()-r.Times.Submit.Unix(), 10)
		}},
		{Name: "StartTime", Letter: 'S', Header: "START_TIME", Needs: needPlanned, Text: timeField(StartTime)},
		{Name: "SubmitTime", Letter: 'V', Header: "SUBMIT_TIME", Text: timeField(func(r *api.JobRecord) job.Time { return r.Times.Submit })},
		{Name: "TimeLeft", Letter: 'L', Header: "TIME_LEFT", Overflow: true, Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			if l := r.Times.Limit; l == job.Unlimited {
				return slurm.AppendShortLimit(dst, l)
			}
			return slurm.AppendShortDuration(dst, int64(r.Times.Limit)*60-r.Times.RunSeconds(r.State, x.Now))
		}},
		{Name: "TimeLimit", Letter: 'l', Header: "TIME_LIMIT", Overflow: true, Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte {
			if r.Times.Limit == 0 { // the limit was reduced to zero while the job ran
				return slurm.AppendShortDuration(dst, 0)
			}
			return slurm.AppendShortLimit(dst, r.Times.Limit)
		}},
		{Name: "TimeUsed", Letter: 'M', Header: "TIME", Overflow: true, Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			return slurm.AppendShortDuration(dst, r.Times.RunSeconds(r.State, x.Now))
		}},
		{Name: "LastSchedEval", Header: "LAST_SCHED_EVAL", Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			return x.Times.Append(dst, LastSchedEval(r, x.Now), "N/A")
		}},
	}
}

// jobStateFields returns the squeue fields for a job's state, priority and exit status.
func jobStateFields() []jobField {
	return []jobField{
		{Name: "DerivedEC", Header: "DERIVED_EC", Needs: needEnding, Text: resultField(func(dst []byte, e *job.Result) []byte { return AppendExit(dst, e.DerivedExitCode, e.DerivedSignal) })},
		{Name: "exit_code", Header: "EXIT_CODE", Needs: needEnding, Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte {
			code, signal := ShownExit(r)
			return AppendExit(dst, code, signal)
		}},
		{Name: "Exclusive", Header: "EXCLUSIVE", Needs: needRequest, Text: requestString(Exclusive)},
		{Name: "OverSubscribe", Letter: 'h', Header: "OVER_SUBSCRIBE", Needs: needRequest, Text: requestString(OverSubscribe)},
		{Name: "Shared", Header: "OVER_SUBSCRIBE", Hidden: true, Needs: needRequest, Text: requestString(OverSubscribe)},
		{Name: "Priority", Letter: 'p', Header: "PRIORITY", Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte { return appendPriority(dst, r.Priority) }},
		{Name: "PriorityLong", Letter: 'Q', Header: "PRIORITY", Text: uintField(func(r *api.JobRecord) uint32 { return r.Priority })},
		{Name: "Reason", Letter: 'r', Header: "REASON", Text: stringField(Reason)},
		{Name: "Profile", Header: "PROFILE", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return append(dst, q.Profile.String()...) })},
		{Name: "RestartCnt", Header: "RESTART_COUNT", Text: uintField(RestartCount)},
		{Name: "State", Letter: 'T', Header: "STATE", Text: stringField(func(r *api.JobRecord) string { return job.StateName(r.State, r.Flags, false) })},
		{Name: "StateCompact", Letter: 't', Header: "ST", Text: stringField(func(r *api.JobRecord) string { return job.StateName(r.State, r.Flags, true) })},
	}
}

// resultField returns a formatter that calls put with the job's result, or with an empty result if
// the job has not ended.
func resultField(put func([]byte, *job.Result) []byte) jobFormatter {
	return func(dst []byte, _ *Context, r *api.JobRecord) []byte {
		if r.End == nil {
			return put(dst, new(job.Result))
		}
		return put(dst, r.End)
	}
}

// jobNodeFields returns the squeue fields for nodes and topology.
func jobNodeFields() []jobField {
	return []jobField{
		{Name: "BatchHost", Letter: 'B', Header: "EXEC_HOST", Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte { return appendOr(dst, r.BatchHost, "n/a") }},
		{Name: "ExcNodes", Letter: 'x', Header: "EXC_NODES", Overflow: true, Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return append(dst, NodeNames(q.Placement.Exclude)...) })},
		{Name: "NodeList", Letter: 'N', Header: "NODELIST", Overflow: true, HeaderOverflow: true, Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte { return append(dst, r.Nodes...) }},
		{Name: "ReasonList", Letter: 'R', Header: "NODELIST(REASON)", Overflow: true, HeaderOverflow: true, ForceTruncate: showsReason, Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte {
			if showsReason(r) {
				return append(append(append(dst, '('), Reason(r)...), ')')
			}
			return append(dst, r.Nodes...)
		}},
		{Name: "ReqNodes", Letter: 'n', Header: "REQ_NODES", Overflow: true, Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return append(dst, NodeNames(q.Placement.Nodes)...) })},
		{Name: "ReqSwitch", Header: "REQ_SWITCH", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return appendUint(dst, q.Placement.Switches) })},
		{Name: "SchedNodes", Letter: 'Y', Header: "SCHEDNODES", Overflow: true, HeaderOverflow: true, Needs: needPlanned, Text: stringField(func(r *api.JobRecord) string { return r.SchedNodes })},
		{Name: "Wait4Switch", Header: "WAIT4SWITCH", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte {
			return slurm.AppendShortDuration(dst, SwitchWait(q))
		})},
	}
}

// jobConstantFields returns the squeue fields for features that Muster lacks. They print what
// Slurm prints when the feature is not configured.
func jobConstantFields() []jobField {
	texts := []struct{ name, head, text string }{
		{"AllocSID", "ALLOC_SID", "0"}, {"BoardsPerNode", "BOARDS_PER_NODE", "0"},
		{"BurstBuffer", "BURST_BUFFER", null}, {"BurstBufferState", "BURST_BUFFER_STATE", null},
		{"ClusterFeature", "CLUSTER_FEATURES", null},
		{"ContainerId", "CONTAINERID", null}, {"ContainerType", "CONTAINERTYPE", null},
		{"DelayBoot", "DELAY_BOOT", "0:00"}, {"MCSLabel", "MCSLABEL", null},
		{"NTPerBoard", "NTASKS_PER_BOARD", "0"}, {"Origin", "ORIGIN", "NA"},
		{"OriginRaw", "ORIGIN_RAW", "NA"},
		{"ResizeTime", "RESIZE_TIME", "N/A"}, {"SiblingsActive", "ACTIVE_SIBLINGS", "NA"},
		{"SiblingsActiveRaw", "ACTIVE_SIBLINGS_RAW", "NA"}, {"SiblingsViable", "VIABLE_SIBLINGS", "NA"},
		{"SiblingsViableRaw", "VIALBLE_SIBLINGS_RAW", "NA"}, {"SPerBoard", "SOCKETS_PER_BOARD", "0"},
		{"system_comment", "SYSTEM_COMMENT", null},
	}
	fields := make([]jobField, 0, len(texts))
	for _, t := range texts {
		fields = append(fields, jobField{Name: t.name, Header: t.head, Note: "always " + t.text + ": Muster does not have this feature", Text: constantField(t.text)})
	}
	return fields
}
