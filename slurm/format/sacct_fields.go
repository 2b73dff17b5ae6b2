package format

import (
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
)

// AcctField is one output field of sacct.
type AcctField struct {
	Name     string
	Width    int  // negative for left-aligned
	Truncate bool // truncate an overlong value and end it with +
	Text     func(dst []byte, x *Context, a *AcctRow) []byte
}

// acctFormatter appends the value of one sacct field.
type acctFormatter = func(dst []byte, x *Context, a *AcctRow) []byte

// acctPath returns a formatter for the path of an I/O file, taken from the job or the step.
func acctPath(jobPath func(r *api.JobRecord, expand bool) string, stepPath func(a *AcctRow, expand bool) string) acctFormatter {
	return func(dst []byte, x *Context, a *AcctRow) []byte {
		if a.Step != nil {
			return append(dst, stepPath(a, x.Expand)...)
		}
		return append(dst, jobPath(a.Job, x.Expand)...)
	}
}

// jobOnly returns a formatter for a job's value that is blank in step rows.
func jobOnly(get func(*api.JobRecord) string) acctFormatter {
	return func(dst []byte, _ *Context, a *AcctRow) []byte {
		if a.Step != nil {
			return dst
		}
		return append(dst, get(a.Job)...)
	}
}

// jobAndSteps returns a formatter for a job's value that is repeated in step rows.
func jobAndSteps(get func(*api.JobRecord) string) acctFormatter {
	return func(dst []byte, _ *Context, a *AcctRow) []byte { return append(dst, get(a.Job)...) }
}

// requestOnly returns a formatter for a value of the job's request that is blank in step rows.
func requestOnly(get func(*job.Request) string) acctFormatter {
	return jobOnly(func(r *api.JobRecord) string { return get(request(r)) })
}

// Container returns the image or bundle of the row's job or step, or "".
func (a *AcctRow) Container() string {
	if a.Step == nil || a.Step.ID == job.BatchStep {
		return request(a.Job).Container.Source()
	}
	return a.Step.Container
}

// stepOnly returns a formatter for a step's value that is blank in job rows.
func stepOnly(put func(dst []byte, x *Context, s *job.Step) []byte) acctFormatter {
	return func(dst []byte, x *Context, a *AcctRow) []byte {
		if a.Step == nil {
			return dst
		}
		return put(dst, x, a.Step)
	}
}

// AcctFields returns all fields of sacct.
func AcctFields() []AcctField {
	return slices.Concat(
		acctIdentityFields(),
		acctTimeFields(),
		acctResourceFields(),
		acctCPUFields(),
		acctTaskFields(),
		acctTRESUsageFields(),
		acctConstantFields(),
		acctEmptyFields(),
	)
}

// acctIdentityFields returns the sacct fields for a job's identity, owner and state.
func acctIdentityFields() []AcctField {
	return []AcctField{
		{"Account", 10, true, jobAndSteps(func(r *api.JobRecord) string { return r.Account })},
		{"AdminComment", 15, true, requestOnly(func(q *job.Request) string { return q.AdminComment })},
		{"AssocID", 7, false, jobAndSteps(func(r *api.JobRecord) string { return strconv.FormatInt(associationID(r), 10) })},
		{"Cluster", 10, true, func(dst []byte, x *Context, _ *AcctRow) []byte { return append(dst, x.Cluster...) }},
		{"Comment", 14, true, requestOnly(func(q *job.Request) string { return q.Comment })},
		{"Constraints", 19, true, requestOnly(func(q *job.Request) string { return q.Placement.Constraint })},
		{"Container", 19, true, func(dst []byte, _ *Context, a *AcctRow) []byte { return append(dst, a.Container()...) }},
		{"DBIndex", -21, false, jobAndSteps(func(r *api.JobRecord) string { return decimal(r.RecordSLUID()) })},
		{"DerivedExitCode", 15, true, jobOnly(func(r *api.JobRecord) string {
			if r.End == nil {
				return "0:0"
			}
			return string(AppendExit(nil, r.End.DerivedExitCode, r.End.DerivedSignal))
		})},
		{"Exclusive", 14, true, requestOnly(Exclusive)},
		{"ExitCode", 8, true, appendAcctExit},
		{"Extra", 14, true, requestOnly(func(q *job.Request) string { return q.Extra })},
		{"FailedNode", 8, true, jobOnly(func(r *api.JobRecord) string {
			if r.End == nil {
				return ""
			}
			return r.End.FailedNode
		})},
		{"GID", 6, false, jobOnly(func(r *api.JobRecord) string { return decimal(r.Owner.GID) })},
		{"Group", 9, true, jobOnly(func(r *api.JobRecord) string { return r.Owner.Group })},
		{"JobID", -12, true, func(dst []byte, _ *Context, a *AcctRow) []byte { return a.appendID(dst, false) }},
		{"JobIDRaw", -12, true, func(dst []byte, _ *Context, a *AcctRow) []byte { return a.appendID(dst, true) }},
		{"JobName", 10, true, func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return append(dst, a.Step.Name...)
			}
			return append(dst, a.Job.Name...)
		}},
		{"SystemComment", 15, true, jobOnly(SystemComment)},
		{"OriginalSLUID", 14, true, jobAndSteps(func(r *api.JobRecord) string { return string(AppendSLUID(nil, r.SLUID)) })},
		{"OverSubscribe", 14, true, requestOnly(OverSubscribe)},
		{"Partition", 10, true, jobOnly(func(r *api.JobRecord) string { return r.Partition })},
		{"Priority", 10, false, jobOnly(func(r *api.JobRecord) string { return decimal(r.Priority) })},
		{"QOS", 10, true, jobOnly(func(r *api.JobRecord) string { return r.QOS })},
		{"QOSRAW", 6, false, jobOnly(func(r *api.JobRecord) string { return strconv.FormatInt(slurm.QOSID(r.QOS), 10) })},
		{"QOSREQ", 10, true, requestOnly(func(q *job.Request) string { return q.QOS })},
		{"Reason", 22, true, jobOnly(AcctReason)},
		{"Reservation", 20, true, jobOnly(func(r *api.JobRecord) string {
			if r.State == job.Pending {
				return ""
			}
			return r.Reservation
		})},
		{"ReqReservation", 20, true, requestOnly(func(q *job.Request) string { return q.Reservation })},
		{"Restarts", 8, false, jobOnly(func(r *api.JobRecord) string { return decimal(r.Attempt) })},
		{"SLUID", 14, true, jobAndSteps(func(r *api.JobRecord) string { return string(AppendSLUID(nil, r.RecordSLUID())) })},
		{"State", 10, true, func(dst []byte, _ *Context, a *AcctRow) []byte { return append(dst, a.state()...) }},
		{"StdErr", 20, true, acctPath(StderrPath, (*AcctRow).stderr)},
		{"StdIn", 20, true, acctPath(StdinPath, (*AcctRow).stdin)},
		{"StdOut", 20, true, acctPath(StdoutPath, (*AcctRow).stdout)},
		{"SubmitLine", 20, true, func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return append(dst, a.Step.CommandLine...)
			}
			return append(dst, request(a.Job).SubmitLine...)
		}},
		{"UID", 6, false, jobOnly(func(r *api.JobRecord) string { return decimal(r.Owner.UID) })},
		{"User", 9, true, jobOnly(func(r *api.JobRecord) string { return r.Owner.User })},
		{"WCKey", 10, true, requestOnly(func(q *job.Request) string { return q.WCKey })},
		{"WorkDir", 20, true, requestOnly(func(q *job.Request) string { return q.Batch.WorkDir })},
	}
}

// associationID returns the ID of the association that a job is charged to.
func associationID(r *api.JobRecord) int64 {
	return slurm.AssociationID(r.Account, r.Owner.User, "")
}

func appendAcctExit(dst []byte, _ *Context, a *AcctRow) []byte {
	switch {
	case a.Step != nil && a.Step.ID == job.BatchStep && a.Job.State == job.NodeFail:
		return dst // the failed node never reported an exit status
	case a.Step != nil:
		return AppendExit(dst, a.Step.ExitCode, a.Step.Signal)
	}
	return AppendExit(dst, a.Job.Period.ExitCode, a.Job.Period.Signal)
}

// acctTimeFields returns the sacct fields for timestamps and durations.
func acctTimeFields() []AcctField {
	timestamp := func(get func(*AcctRow) job.Time) acctFormatter {
		return func(dst []byte, x *Context, a *AcctRow) []byte { return x.Times.Append(dst, get(a), "Unknown") }
	}
	stepOrJobTime := func(step func(*job.Step) job.Time, ofJob func(*api.JobRecord) job.Time) acctFormatter {
		return timestamp(func(a *AcctRow) job.Time {
			if a.Step != nil {
				return step(a.Step)
			}
			return ofJob(a.Job)
		})
	}
	stepStart := func(s *job.Step) job.Time { return s.Start }
	started := stepOrJobTime(stepStart, func(r *api.JobRecord) job.Time { return r.Period.Start })
	return []AcctField{
		{"CPUTime", 10, false, func(dst []byte, x *Context, a *AcctRow) []byte {
			return slurm.AppendDuration(dst, a.elapsed(x.Now)*int64(a.cpus()))
		}},
		{"CPUTimeRAW", 10, false, func(dst []byte, x *Context, a *AcctRow) []byte {
			return strconv.AppendInt(dst, a.elapsed(x.Now)*int64(a.cpus()), 10)
		}},
		{"Elapsed", 10, false, func(dst []byte, x *Context, a *AcctRow) []byte { return slurm.AppendDuration(dst, a.elapsed(x.Now)) }},
		{"ElapsedRaw", 10, false, func(dst []byte, x *Context, a *AcctRow) []byte { return strconv.AppendInt(dst, a.elapsed(x.Now), 10) }},
		{"Eligible", 19, false, stepOrJobTime(stepStart, func(r *api.JobRecord) job.Time { return r.Period.Eligible })},
		{"End", 19, false, timestamp((*AcctRow).end)},
		{"Planned", 10, false, plannedFormatter(1)},
		{"PlannedCPU", 10, false, func(dst []byte, x *Context, a *AcctRow) []byte {
			return plannedFormatter(int64(a.Job.Period.Terms.Requested.CPUs))(dst, x, a)
		}},
		{"PlannedCPURAW", 13, false, func(dst []byte, x *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return dst
			}
			return strconv.AppendInt(dst, a.Job.Period.Waited*int64(a.Job.Period.Terms.Requested.CPUs), 10)
		}},
		{"Start", 19, false, func(dst []byte, x *Context, a *AcctRow) []byte {
			if a.Step == nil && a.Job.Period.Start == 0 && !a.Job.Period.Status.Is(job.Pending) {
				return append(dst, "None"...) // the job never started
			}
			return started(dst, x, a)
		}},
		{"Submit", 19, false, stepOrJobTime(stepStart, func(r *api.JobRecord) job.Time { return r.Period.Submit })},
		{"Suspended", 10, false, func(dst []byte, x *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return slurm.AppendDuration(dst, 0)
			}
			return slurm.AppendDuration(dst, a.Job.Period.Suspended)
		}},
		{"Timelimit", 10, true, func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Step != nil || a.Job.Times.Limit == 0 {
				return dst
			}
			return slurm.AppendLimit(dst, a.Job.Times.Limit)
		}},
		{"TimelimitRaw", 10, true, func(dst []byte, _ *Context, a *AcctRow) []byte {
			switch {
			case a.Step != nil:
				return dst
			case a.Job.Times.Limit == job.Unlimited:
				return append(dst, "UNLIMITED"...)
			}
			return appendUint(dst, a.Job.Times.Limit)
		}},
	}
}

// plannedFormatter returns a formatter for a job's wait multiplied by factor.
func plannedFormatter(factor int64) acctFormatter {
	return func(dst []byte, x *Context, a *AcctRow) []byte {
		if a.Step != nil {
			return dst
		}
		return slurm.AppendDuration(dst, a.Job.Period.Waited*factor)
	}
}

// acctResourceFields returns the sacct fields for requested and allocated resources.
func acctResourceFields() []AcctField {
	cpus := func(dst []byte, _ *Context, a *AcctRow) []byte { return appendUint(dst, a.cpus()) }
	return []AcctField{
		{"AllocCPUS", 10, false, cpus},
		{"AllocNodes", 10, true, func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Step == nil && a.Job.Period.NodeCount == 0 {
				return append(dst, '0')
			}
			return appendUint(dst, a.nodeCount())
		}},
		{"AllocTRES", 10, true, func(dst []byte, x *Context, a *AcctRow) []byte {
			allocated := a.allocated()
			return slurm.AppendSortedTRES(dst, &allocated, x.Unit)
		}},
		{"ConsumedEnergy", 14, true, func(dst []byte, x *Context, a *AcctRow) []byte { return appendEnergy(dst, a, x.Unit) }},
		{"ConsumedEnergyRaw", 17, true, func(dst []byte, _ *Context, a *AcctRow) []byte { return appendEnergy(dst, a, slurm.KeepUnit) }},
		{"Layout", 9, true, stepOnly(func(dst []byte, _ *Context, s *job.Step) []byte {
			return append(dst, StepLayout(s)...)
		})},
		{"Licenses", 10, true, requestOnly(func(q *job.Request) string { return q.Licenses })},
		{"NCPUS", 10, false, cpus},
		{"NNodes", 8, false, func(dst []byte, _ *Context, a *AcctRow) []byte { return appendUint(dst, a.nodeCount()) }},
		{"NodeList", 15, true, func(dst []byte, _ *Context, a *AcctRow) []byte { return append(dst, a.nodes()...) }},
		{"NTasks", 8, false, stepOnly(func(dst []byte, _ *Context, s *job.Step) []byte { return appendUint(dst, s.Tasks) })},
		{"ReqCPUS", 8, false, func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return appendUint(dst, a.Step.CPUs)
			}
			return appendUint(dst, a.Job.Period.Terms.Requested.CPUs)
		}},
		{"ReqMem", 10, true, func(dst []byte, x *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return dst
			}
			return slurm.AppendSize(dst, a.Job.Period.Terms.Requested.MemoryMB, slurm.Mega, x.Unit)
		}},
		{"ReqNodes", 8, true, func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return appendUint(dst, a.nodeCount())
			}
			return appendUint(dst, a.Job.Period.Terms.Requested.Nodes)
		}},
		{"ReqTRES", 10, true, func(dst []byte, x *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return dst
			}
			return slurm.AppendSortedTRES(dst, &a.Job.Period.Terms.Requested, x.Unit)
		}},
		{"SegmentSize", 11, false, requestOnly(func(q *job.Request) string {
			if q.Placement.Segment == 0 {
				return ""
			}
			return decimal(q.Placement.Segment)
		})},
	}
}

// acctCPUFields returns the sacct fields for consumed CPU time.
func acctCPUFields() []AcctField {
	cpu := func(get func(*job.Usage) uint64) acctFormatter {
		return func(dst []byte, _ *Context, a *AcctRow) []byte {
			u := a.usage()
			return slurm.AppendCPUTime(dst, get(&u))
		}
	}
	return []AcctField{
		{"SystemCPU", 10, true, cpu(func(u *job.Usage) uint64 { return u.SystemUS })},
		{"TotalCPU", 10, true, cpu(func(u *job.Usage) uint64 { return u.UserUS + u.SystemUS })},
		{"UserCPU", 10, true, cpu(func(u *job.Usage) uint64 { return u.UserUS })},
	}
}

// AcctFlags returns the value of sacct's Flags field. It is the same for all started jobs, because
// Muster has a single scheduler.
func AcctFlags(r *api.JobRecord) string {
	if r.Period.Start == 0 {
		return ""
	}
	return "SchedMain,StartReceived"
}

// acctConstantFields returns the sacct fields whose value never varies.
func acctConstantFields() []AcctField {
	always := func(jobValue, stepValue string) acctFormatter {
		return func(dst []byte, _ *Context, a *AcctRow) []byte {
			if a.Step != nil {
				return append(dst, stepValue...)
			}
			return append(dst, jobValue...)
		}
	}
	freq := always("Unknown", "0")
	return []AcctField{
		{"AveCPUFreq", 10, true, always("", "0")},
		{"Flags", 19, true, jobOnly(AcctFlags)},
		{"ReqCPUFreq", 10, true, freq}, {"ReqCPUFreqGov", 13, true, freq}, {"ReqCPUFreqMax", 13, true, freq}, {"ReqCPUFreqMin", 13, true, freq},
		{"WCKeyID", 10, true, always("0", "")},
	}
}

// acctEmptyFields returns the sacct fields for features that Muster lacks. They are empty, as in
// Slurm without the corresponding plugin.
func acctEmptyFields() []AcctField {
	empty := func(dst []byte, _ *Context, _ *AcctRow) []byte { return dst }
	return []AcctField{
		{"BlockID", 16, true, empty},
		{"McsLabel", 12, true, empty},
		{"ReservationId", 8, true, empty},
	}
}

// AcctNote returns how the named sacct field differs from Slurm's, or "" if it does not.
func AcctNote(name string) string {
	named := func(f AcctField) bool { return f.Name == name }
	switch {
	case strings.HasPrefix(name, "ConsumedEnergy"):
		return "the energy that the job's nodes consumed during the job, from their CPU energy counters; 0 for steps"
	case slices.ContainsFunc(acctEmptyFields(), named):
		return "always empty: Muster does not measure or does not have this"
	case slices.ContainsFunc(acctConstantFields(), named):
		return "always the value that Slurm shows without plugins: Muster does not measure this"
	}
	return ""
}
