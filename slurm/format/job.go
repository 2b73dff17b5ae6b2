package format

import (
	"cmp"
	"strconv"
	"strings"

	"muster/api"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/env"
)

// request returns a record's request, or an empty one if the query did not select it.
func request(r *api.JobRecord) *job.Request {
	if r.Request == nil {
		return new(job.Request)
	}
	return r.Request
}

// defaultTaskListLength is the default number of bytes shown of an array's index list.
const defaultTaskListLength = 64

// PendingTasks formats the indexes of an array's pending tasks, followed by its throttle. Unless
// whole is set, the list is truncated according to r.Array.Length.
func PendingTasks(r *api.JobRecord, whole bool) string {
	s := r.Array.Pending
	length := cmp.Or(r.Array.Length, defaultTaskListLength)
	whole = whole || length < 0
	if whole || length > defaultTaskListLength {
		s = AllPendingTasks(r)
	}
	if len(s) >= length && !whole {
		s = s[:max(length-4, 0)] + "..."
	}
	if r.Array.Limit != 0 {
		s += "%" + strconv.FormatUint(uint64(r.Array.Limit), 10)
	}
	return s
}

// AllPendingTasks returns the complete list of an array's pending tasks, without its throttle.
func AllPendingTasks(r *api.JobRecord) string {
	if r.Array.AllPending != nil {
		return slurm.FormatTasks(r.Array.AllPending)
	}
	return r.Array.Pending
}

// AppendJobID appends a job's ID as users see it: 12, 12_3, 12_[4-9%2] or 12+1.
func AppendJobID(dst []byte, r *api.JobRecord) []byte {
	switch {
	case r.Array.Pending != "":
		dst = append(appendUint(dst, r.Array.JobID), "_["...)
		return append(append(dst, PendingTasks(r, false)...), ']')
	case r.Array.JobID != 0:
		return appendUint(append(appendUint(dst, r.Array.JobID), '_'), r.Array.Task)
	case r.Het.Leader != 0:
		return appendUint(append(appendUint(dst, r.Het.Leader), '+'), r.Het.Offset)
	}
	return appendUint(dst, r.ID)
}

// hasNoExitStatus reports whether a job ended without reporting a status, because its node failed
// or its deadline passed before it started. Slurm gives such a job status 1, which scontrol and
// squeue show as a signal and sacct as an exit code.
func hasNoExitStatus(r *api.JobRecord) bool {
	return r.State == job.NodeFail || r.State == job.Deadline && r.Times.Start == 0
}

// ShownExit returns a job's exit status as scontrol and squeue show it.
func ShownExit(r *api.JobRecord) (code uint32, signal uint8) {
	switch {
	case hasNoExitStatus(r):
		return 0, 1
	case r.End == nil:
		return 0, 0
	}
	return r.End.ExitCode, r.End.Signal
}

// maxJobIDLength is the number of bytes that squeue shows of a job ID unless SLURM_BITSTR_LEN is
// set.
const maxJobIDLength = 31

func appendShownID(dst []byte, _ *Context, r *api.JobRecord) []byte {
	start := len(dst)
	dst = AppendJobID(dst, r)
	if r.Array.Length == 0 {
		dst = dst[:min(len(dst), start+maxJobIDLength)]
	}
	return dst
}

// Reason returns the text that explains why a job is pending or how it ended.
func Reason(r *api.JobRecord) string {
	if r.Detail != "" {
		return r.Detail
	}
	return r.Reason.String()
}

// AcctReason returns sacct's Reason field: for a job that has started, its last pending reason
// other than Priority and Resources (sacct(1), Reason).
func AcctReason(r *api.JobRecord) string {
	if r.State == job.Pending {
		return Reason(r)
	}
	return r.LastPendingReason.String()
}

// showsReason reports whether the NODELIST(REASON) column shows the reason rather than the nodes.
func showsReason(r *api.JobRecord) bool {
	if r.Flags&job.Completing != 0 {
		return false
	}
	switch r.State {
	case job.Pending, job.Timeout, job.OutOfMemory, job.Deadline, job.Failed:
		return true
	}
	return r.Flags&job.StageOut != 0
}

// StartTime returns a job's start time, or its expected start time if it is pending.
func StartTime(r *api.JobRecord) job.Time {
	if r.State == job.Pending {
		return max(r.Times.Planned, beginTime(r))
	}
	if r.Times.Start == 0 && r.State.HasEnded() {
		return r.Times.End // the job never ran
	}
	return r.Times.Start
}

// beginTime returns the --begin time that defers a pending job, or 0.
func beginTime(r *api.JobRecord) job.Time {
	if q := r.Request; q != nil && q.Timing.Begin > r.Times.Submit && r.Times.Eligible == q.Timing.Begin {
		return r.Times.Eligible
	}
	if r.Reason == job.ReasonBeginTime {
		return r.Times.Eligible
	}
	return 0
}

// EndTime returns when a job ended or, if it has not, when its time limit would expire. It returns
// 0 if that is unknown.
func EndTime(r *api.JobRecord) job.Time {
	switch {
	case r.State != job.Pending && r.Times.End != 0:
		return r.Times.End
	case r.State != job.Pending:
		return r.Times.LimitEnd
	}
	start := StartTime(r)
	if start == 0 || r.Times.Limit == job.Unlimited {
		return 0
	}
	return start.Add(r.Times.Limit.Duration())
}

// OverSubscribe returns the value of a job's OverSubscribe field: whether it may share cores.
func OverSubscribe(q *job.Request) string {
	if q.Placement.Sharing == job.Oversubscribe {
		return "YES"
	}
	return "NO"
}

// Exclusive returns the value of a job's Exclusive field: with whom it may share nodes.
func Exclusive(q *job.Request) string {
	switch q.Placement.Sharing {
	case job.Exclusive:
		return "NODE"
	case job.ExclusiveUser:
		return "USER"
	case job.ExclusiveMCS:
		return "MCS"
	case job.ExclusiveTopo:
		return "TOPO"
	}
	return "NO"
}

// MinCPUs returns the minimum number of CPUs that a request needs on each node.
func MinCPUs(q *job.Request) uint32 {
	s := &q.Size
	perNode := uint32(max(s.CPUsPerTask, 1))
	if !s.Overcommit {
		perNode *= uint32(max(s.TasksPerNode, 1))
	}
	return max(uint32(s.MinCPUsPerNode), perNode)
}

// NodeNames sorts node names numerically and formats them as a hostlist.
func NodeNames(names []string) string {
	if len(names) == 0 {
		return ""
	}
	sorted := append([]string(nil), names...)
	hostlist.Sort(sorted)
	return hostlist.Compress(sorted)
}

// JobName returns a job as the user named it: by its SLUID if that is not 0, and else by its ID.
func JobName(id job.ID, sluid uint64) string {
	if sluid != 0 {
		return string(AppendSLUID(nil, sluid))
	}
	return id.String()
}

// AppendSLUID appends a SLUID as "s" followed by 13 base-32 digits.
func AppendSLUID(dst []byte, id uint64) []byte {
	dst = append(dst, 's')
	for shift := 60; shift >= 0; shift -= 5 {
		dst = append(dst, slurm.SLUIDDigits[id>>shift&31])
	}
	return dst
}

// AppendExit appends an exit status as code:signal.
func AppendExit(dst []byte, code uint32, signal uint8) []byte {
	return appendUint(append(appendUint(dst, code), ':'), signal)
}

// appendPriority appends a priority as a fraction of 2^32-1, with 14 decimals.
func appendPriority(dst []byte, p uint32) []byte {
	return strconv.AppendFloat(dst, float64(p)/float64(1<<32-1), 'f', 14, 64)
}

// PatternValues returns the values for expanding the file name patterns of a job's batch script.
func PatternValues(r *api.JobRecord) *env.PatternValues {
	n := &env.PatternValues{
		Job: r.ID, ArrayTask: job.NoTask, Name: r.Name, User: r.Owner.User, Node: r.BatchHost,
		Restarts: r.Attempt, SLUID: string(AppendSLUID(nil, r.SLUID)), Step: "batch",
	}
	if r.Array.JobID != 0 {
		n.ArrayJob = r.Array.JobID
		if r.Array.Pending == "" {
			n.ArrayTask = r.Array.Task
		}
	}
	return n
}

// StdinPath returns the path of a batch script's standard input, or "" if the job has no script.
// If expand is set, patterns such as %j are expanded.
func StdinPath(r *api.JobRecord, expand bool) string {
	q := request(r)
	if q.Interactive {
		return ""
	}
	if q.Batch.Stdin == "" {
		return "/dev/null"
	}
	return resolvePath(r, q.Batch.Stdin, expand)
}

// StdoutPath is like StdinPath for standard output.
func StdoutPath(r *api.JobRecord, expand bool) string {
	q := request(r)
	switch {
	case q.Interactive:
		return ""
	case q.Batch.Stdout != "":
		return resolvePath(r, q.Batch.Stdout, expand)
	}
	name := "slurm-%j.out"
	if r.Array.JobID != 0 {
		name = "slurm-%A_%a.out"
	}
	if !expand {
		return name // Slurm stores the default name without a directory
	}
	return resolvePath(r, name, true)
}

// StderrPath is like StdinPath for standard error. It returns "" if errors go to standard output.
func StderrPath(r *api.JobRecord, expand bool) string {
	q := request(r)
	if q.Batch.Stderr == "" || q.Interactive {
		return ""
	}
	return resolvePath(r, q.Batch.Stderr, expand)
}

func resolvePath(r *api.JobRecord, name string, expand bool) string {
	if expand {
		name = env.ExpandPattern(name, PatternValues(r))
	}
	if !strings.HasPrefix(name, "/") {
		name = strings.TrimSuffix(request(r).Batch.WorkDir, "/") + "/" + name
	}
	return name
}

// RestartCount returns how many times a job has been requeued, including a requeue whose cleanup
// is still in progress.
func RestartCount(r *api.JobRecord) uint32 {
	if r.State.HasEnded() && r.Flags&job.RequeueFlags != 0 {
		return r.Attempt + 1
	}
	return r.Attempt
}

// Reservations returns the reservation that a job runs in or requests. As in Slurm, a job that
// requests several keeps showing all of them after it starts.
func Reservations(r *api.JobRecord) string {
	if r.Request != nil && strings.Contains(r.Request.Reservation, ",") {
		return r.Request.Reservation
	}
	return r.Reservation
}

// CPUsPerTRES returns a job's CPUs per GPU in Slurm's notation, or "" if it has none. Slurm omits
// the prefix "gres/" from a default.
func CPUsPerTRES(r *api.JobRecord) string {
	switch {
	case r.GPUDefaults.CPUs > 0:
		return "gpu:" + decimal(r.GPUDefaults.CPUs)
	case r.Request != nil && r.Request.GRES.CPUsPerGPU > 0:
		return "gres/gpu:" + decimal(r.Request.GRES.CPUsPerGPU)
	}
	return ""
}

// MemoryPerTRES is like CPUsPerTRES for a job's memory per GPU, in MB.
func MemoryPerTRES(r *api.JobRecord) string {
	switch {
	case r.GPUDefaults.MemoryMB > 0:
		return "gpu:" + decimal(r.GPUDefaults.MemoryMB)
	case r.Memory.Per == job.MemoryPerGPU:
		return "gres/gpu:" + decimal(r.Memory.MB)
	}
	return ""
}

// LastSchedEval returns when a job started, or else when it became eligible or was submitted.
func LastSchedEval(r *api.JobRecord, now job.Time) job.Time {
	if t := &r.Times; t.Eligible <= now {
		return max(t.Submit, t.Eligible, t.Start)
	}
	return r.Times.Submit
}
