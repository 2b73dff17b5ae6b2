package format

import (
	"strconv"

	"muster/api"
	"muster/api/slurm"
	"muster/job"
)

// jobTimeFields returns the squeue fields for timestamps and durations.
func jobTimeFields() []jobField {
	return []jobField{
		{Name: "AccrueTime", Head: "ACCRUE_TIME", Text: timeField(func(r *api.JobRecord) job.Time { return r.Times.Accrue })},
		{Name: "Deadline", Head: "DEADLINE", Needs: needRequest, Text: timeField(func(r *api.JobRecord) job.Time { return request(r).Timing.Deadline })},
		{Name: "EligibleTime", Head: "ELIGIBLE_TIME", Text: timeField(func(r *api.JobRecord) job.Time { return r.Times.Eligible })},
		{Name: "EndTime", Letter: 'e', Head: "END_TIME", Needs: needPlanned, Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			if end := EndTime(r); r.Times.Limit != job.Unlimited || end != 0 && end <= x.Now {
				return x.Times.Append(dst, end, "N/A")
			}
			return append(dst, "NONE"...)
		}},
		{Name: "PreemptTime", Head: "PREEMPT_TIME", Text: timeField(func(r *api.JobRecord) job.Time { return r.Preempted })},
		{Name: "MinTime", Head: "TIME_MIN", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte {
			return slurm.AppendShortSpan(dst, int64(q.Timing.MinLimit)*60)
		})},
		{Name: "PendingTime", Head: "PENDING_TIME", Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			until := x.Now
			if s := r.Times.Start; s != 0 && s < x.Now && r.State != job.Pending {
				until = s
			}
			return strconv.AppendInt(dst, until.Unix()-r.Times.Submit.Unix(), 10)
		}},
		{Name: "StartTime", Letter: 'S', Head: "START_TIME", Needs: needPlanned, Text: timeField(StartTime)},
		{Name: "SubmitTime", Letter: 'V', Head: "SUBMIT_TIME", Text: timeField(func(r *api.JobRecord) job.Time { return r.Times.Submit })},
		{Name: "TimeLeft", Letter: 'L', Head: "TIME_LEFT", Over: true, Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			if l := r.Times.Limit; l == job.Unlimited {
				return slurm.AppendShortLimit(dst, l)
			}
			return slurm.AppendShortSpan(dst, int64(r.Times.Limit)*60-RunSeconds(r, x.Now))
		}},
		{Name: "TimeLimit", Letter: 'l', Head: "TIME_LIMIT", Over: true, Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte {
			if r.Times.Limit == 0 { // the limit was reduced to zero while the job ran
				return slurm.AppendShortSpan(dst, 0)
			}
			return slurm.AppendShortLimit(dst, r.Times.Limit)
		}},
		{Name: "TimeUsed", Letter: 'M', Head: "TIME", Over: true, Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			return slurm.AppendShortSpan(dst, RunSeconds(r, x.Now))
		}},
		{Name: "LastSchedEval", Head: "LAST_SCHED_EVAL", Text: timeField(func(r *api.JobRecord) job.Time {
			if r.State != job.Pending {
				return r.Times.Start
			}
			return max(r.Times.Submit, r.Times.Eligible)
		})},
	}
}

// jobStateFields returns the squeue fields for a job's state, priority and exit status.
func jobStateFields() []jobField {
	return []jobField{
		{Name: "DerivedEC", Head: "DERIVED_EC", Needs: needEnding, Text: resultField(func(dst []byte, e *job.Result) []byte { return AppendExit(dst, e.Derived, e.DerivedSig) })},
		{Name: "exit_code", Head: "EXIT_CODE", Needs: needEnding, Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte {
			code, signal := ShownExit(r)
			return AppendExit(dst, code, signal)
		}},
		{Name: "Exclusive", Head: "EXCLUSIVE", Needs: needRequest, Text: requestString(Exclusive)},
		{Name: "OverSubscribe", Letter: 'h', Head: "OVER_SUBSCRIBE", Needs: needRequest, Text: requestString(OverSubscribe)},
		{Name: "Shared", Head: "OVER_SUBSCRIBE", Hidden: true, Needs: needRequest, Text: requestString(OverSubscribe)},
		{Name: "Priority", Letter: 'p', Head: "PRIORITY", Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte { return appendPriority(dst, r.Priority) }},
		{Name: "PriorityLong", Letter: 'Q', Head: "PRIORITY", Text: uintField(func(r *api.JobRecord) uint32 { return r.Priority })},
		{Name: "Reason", Letter: 'r', Head: "REASON", Text: stringField(Reason)},
		{Name: "Requeue", Head: "REQUEUE", Needs: needRequest, Text: requestBool(func(q *job.Request) bool { return q.Requeue })},
		{Name: "RestartCnt", Head: "RESTART_COUNT", Text: uintField(func(r *api.JobRecord) uint32 { return r.Attempt })},
		{Name: "State", Letter: 'T', Head: "STATE", Text: stringField(func(r *api.JobRecord) string { return job.Word(r.State, r.Flags, false) })},
		{Name: "StateCompact", Letter: 't', Head: "ST", Text: stringField(func(r *api.JobRecord) string { return job.Word(r.State, r.Flags, true) })},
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
		{Name: "BatchHost", Letter: 'B', Head: "EXEC_HOST", Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte { return appendOr(dst, r.BatchHost, "n/a") }},
		{Name: "ExcNodes", Letter: 'x', Head: "EXC_NODES", Over: true, Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return append(dst, NodeNames(q.Place.Exclude)...) })},
		{Name: "NodeList", Letter: 'N', Head: "NODELIST", Over: true, Heavy: true, Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte { return append(dst, r.Nodes...) }},
		{Name: "ReasonList", Letter: 'R', Head: "NODELIST(REASON)", Over: true, Heavy: true, Cut: showsReason, Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte {
			if showsReason(r) {
				return append(append(append(dst, '('), Reason(r)...), ')')
			}
			return append(dst, r.Nodes...)
		}},
		{Name: "Reboot", Head: "REBOOT", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return append(dst, boolDigit(q.Reboot)...) })},
		{Name: "ReqNodes", Letter: 'n', Head: "REQ_NODES", Over: true, Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return append(dst, NodeNames(q.Place.Nodes)...) })},
		{Name: "ReqSwitch", Head: "REQ_SWITCH", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return appendUint(dst, q.Place.Switches) })},
		{Name: "SchedNodes", Letter: 'Y', Head: "SCHEDNODES", Over: true, Heavy: true, Needs: needPlanned, Text: stringField(func(r *api.JobRecord) string { return r.SchedNodes })},
		{Name: "Wait4Switch", Head: "WAIT4SWITCH", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return slurm.AppendShortSpan(dst, int64(q.Place.SwitchWait)) })},
	}
}

// jobConstantFields returns the squeue fields for features that Muster lacks. They print what
// Slurm prints when the feature is not configured.
func jobConstantFields() []jobField {
	texts := []struct{ name, head, text string }{
		{"AllocSID", "ALLOC_SID", "0"}, {"BoardsPerNode", "BOARDS_PER_NODE", "0"},
		{"BurstBuffer", "BURST_BUFFER", null}, {"BurstBufferState", "BURST_BUFFER_STATE", null},
		{"ClusterFeature", "CLUSTER_FEATURES", null}, {"Container", "CONTAINER", null},
		{"ContainerId", "CONTAINERID", null}, {"ContainerType", "CONTAINERTYPE", null},
		{"DelayBoot", "DELAY_BOOT", "0:00"}, {"MCSLabel", "MCSLABEL", null},
		{"Network", "NETWORK", null}, {"NTPerBoard", "NTASKS_PER_BOARD", "0"}, {"Origin", "ORIGIN", "NA"},
		{"OriginRaw", "ORIGIN_RAW", "NA"}, {"Profile", "PROFILE", "NotSet"},
		{"ResizeTime", "RESIZE_TIME", "N/A"}, {"SiblingsActive", "ACTIVE_SIBLINGS", "NA"},
		{"SiblingsActiveRaw", "ACTIVE_SIBLINGS_RAW", "NA"}, {"SiblingsViable", "VIABLE_SIBLINGS", "NA"},
		{"SiblingsViableRaw", "VIALBLE_SIBLINGS_RAW", "NA"}, {"SPerBoard", "SOCKETS_PER_BOARD", "0"},
		{"system_comment", "SYSTEM_COMMENT", null},
	}
	fields := make([]jobField, 0, len(texts))
	for _, t := range texts {
		fields = append(fields, jobField{Name: t.name, Head: t.head, Note: "always " + t.text + ": Muster does not have this feature", Text: constantField(t.text)})
	}
	return fields
}
