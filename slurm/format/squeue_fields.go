package format

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/job"
	"muster/slurm"
	"muster/slurm/field"
)

// Shorthands for the optional record parts that a field needs.
const (
	needRequest   = uint32(api.JobRequest)
	needResources = uint32(api.JobResources)
	needPlanned   = uint32(api.JobPlanned)
	needEnding    = uint32(api.JobEnding)
)

// jobField is an output field of squeue.
type jobField = Field[api.JobRecord]

// jobFormatter appends the value of one squeue field.
type jobFormatter = func(dst []byte, x *Context, r *api.JobRecord) []byte

// constantField returns a formatter that always prints s, for features that Muster lacks.
func constantField(s string) jobFormatter {
	return func(dst []byte, _ *Context, _ *api.JobRecord) []byte { return append(dst, s...) }
}

// stringField returns a formatter for a string, printing (null) if it is empty.
func stringField(get func(*api.JobRecord) string) jobFormatter {
	return func(dst []byte, _ *Context, r *api.JobRecord) []byte { return appendOr(dst, get(r), null) }
}

// pathField returns a formatter for the path of an I/O file, printing (null) if there is none.
func pathField(path func(r *api.JobRecord, expand bool) string) jobFormatter {
	return func(dst []byte, x *Context, r *api.JobRecord) []byte { return appendOr(dst, path(r, x.Expand), null) }
}

// timeField returns a formatter for a timestamp, printing N/A if it is unset.
func timeField(get func(*api.JobRecord) job.Time) jobFormatter {
	return func(dst []byte, x *Context, r *api.JobRecord) []byte { return x.Times.Append(dst, get(r), "N/A") }
}

// uintField returns a formatter for a number.
func uintField(get func(*api.JobRecord) uint32) jobFormatter {
	return func(dst []byte, _ *Context, r *api.JobRecord) []byte { return appendUint(dst, get(r)) }
}

// requestField returns a formatter that calls put with the job's request.
func requestField(put func(dst []byte, q *job.Request) []byte) jobFormatter {
	return func(dst []byte, _ *Context, r *api.JobRecord) []byte { return put(dst, request(r)) }
}

// requestString returns a formatter for a string in the request, printing (null) if it is empty.
func requestString(get func(*job.Request) string) jobFormatter {
	return requestField(func(dst []byte, q *job.Request) []byte { return appendOr(dst, get(q), null) })
}

// JobFields returns all output fields of squeue for jobs.
func JobFields() []Field[api.JobRecord] {
	declared := make([]jobField, 0, 32)
	for i := range field.All {
		if c := &field.All[i].Column; c.Name != "" {
			declared = append(declared, jobField{Name: c.Name, Letter: c.Letter, Header: c.Header, Needs: needRequest, Text: declaredField(&field.All[i])})
		}
	}
	return slices.Concat(declared, jobIdentityFields(), jobRequestFields(), jobSizeFields(), jobTimeFields(), jobStateFields(),
		jobNodeFields(), jobConstantFields(), jobRecoveryFields())
}

// declaredField returns the formatter of a field's column.
func declaredField(f *field.Field) jobFormatter {
	return func(dst []byte, x *Context, r *api.JobRecord) []byte {
		q := request(r)
		switch at := f.Value.(type) {
		case field.Text:
			return appendOr(dst, *at(q), cmp.Or(f.Column.Unset, null))
		case field.Flag:
			return append(dst, boolDigit(*at(q))...)
		case field.Megabytes:
			return slurm.AppendSize(dst, *at(q), slurm.Mega, x.Unit)
		case field.Count:
			if n := *at(q); n > 0 {
				return appendUint(dst, n)
			}
		}
		return append(dst, cmp.Or(f.Column.Unset, "0")...)
	}
}

// jobIdentityFields returns the squeue fields that identify a job and its owner.
func jobIdentityFields() []jobField {
	return []jobField{
		{Name: "Account", Letter: 'a', Header: "ACCOUNT", Text: stringField(func(r *api.JobRecord) string { return r.Account })},
		{Name: "AssocId", Header: "ASSOC_ID", Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte {
			return strconv.AppendInt(dst, associationID(r), 10)
		}},
		{Name: "ArrayJobId", Letter: 'F', Header: "ARRAY_JOB_ID", Text: uintField(func(r *api.JobRecord) uint32 {
			if r.Array.JobID != 0 {
				return uint32(r.Array.JobID)
			}
			return uint32(r.ID)
		})},
		{Name: "ArrayTaskId", Letter: 'K', Header: "ARRAY_TASK_ID", Text: appendArrayTaskID},
		{Name: "BatchFlag", Header: "BATCH_FLAG", Needs: needRequest, Text: requestString(func(q *job.Request) string { return boolDigit(!q.Interactive) })},
		{Name: "Cluster", Header: "CLUSTER", Text: func(dst []byte, x *Context, _ *api.JobRecord) []byte { return appendOr(dst, x.Cluster, null) }},
		{Name: "CronJob", Header: "CRON_JOB", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte {
			if q.Cron.Spec != "" {
				return append(dst, "Yes"...)
			}
			return append(dst, "No"...)
		})},
		{Name: "GroupId", Letter: 'G', Header: "GROUP", Text: uintField(func(r *api.JobRecord) uint32 { return r.Owner.GID })},
		{Name: "GroupName", Letter: 'g', Header: "GROUP", Text: stringField(func(r *api.JobRecord) string { return r.Owner.Group })},
		{Name: "HetJobId", Header: "HET_JOB_ID", Text: hetField(func(dst []byte, h *api.JobHet) []byte { return appendUint(dst, h.Leader) })},
		{Name: "HetJobIdSet", Header: "HET_JOB_ID_SET", Text: hetField(func(dst []byte, h *api.JobHet) []byte { return append(dst, HetIDs(h)...) })},
		{Name: "HetJobOffset", Header: "HET_JOB_OFFSET", Text: hetField(func(dst []byte, h *api.JobHet) []byte { return appendUint(dst, h.Offset) })},
		{Name: "JobArrayId", Letter: 'i', Header: "JOBID", Text: appendShownID},
		{Name: "JobId", Letter: 'A', Header: "JOBID", Text: uintField(func(r *api.JobRecord) uint32 { return uint32(r.ID) })},
		{Name: "Name", Letter: 'j', Header: "NAME", Text: stringField(func(r *api.JobRecord) string { return r.Name })},
		{Name: "Partition", Letter: 'P', Header: "PARTITION", Text: stringField(func(r *api.JobRecord) string { return r.Partition })},
		{Name: "QOS", Letter: 'q', Header: "QOS", Text: stringField(func(r *api.JobRecord) string { return r.QOS })},
		{Name: "Reservation", Letter: 'v', Header: "RESERVATION", Needs: needRequest, Text: stringField(Reservations)},
		{Name: "SLUID", Letter: 's', Header: "SLUID", Text: func(dst []byte, _ *Context, r *api.JobRecord) []byte { return AppendSLUID(dst, r.SLUID) }},
		{Name: "UserId", Letter: 'U', Header: "UID", Text: uintField(func(r *api.JobRecord) uint32 { return r.Owner.UID })},
		{Name: "UserName", Letter: 'u', Header: "USER", Text: stringField(func(r *api.JobRecord) string { return r.Owner.User })},
	}
}

// appendArrayTaskID appends an array task's index, or the indexes of the pending tasks.
func appendArrayTaskID(dst []byte, _ *Context, r *api.JobRecord) []byte {
	switch {
	case r.Array.Pending != "":
		return append(dst, PendingTasks(r, false)...)
	case r.Array.JobID != 0:
		return appendUint(dst, r.Array.Task)
	}
	return append(dst, "N/A"...)
}

// hetField returns a formatter for a property of a heterogeneous job, printing N/A for other jobs.
func hetField(put func([]byte, *api.JobHet) []byte) jobFormatter {
	return func(dst []byte, _ *Context, r *api.JobRecord) []byte {
		if r.Het.Leader == 0 {
			return append(dst, "N/A"...)
		}
		return put(dst, &r.Het)
	}
}

// HetIDs formats the job IDs of a heterogeneous job's components as ranges, such as 32-33.
func HetIDs(h *api.JobHet) string {
	var dst []byte
	for i := 0; i < len(h.IDs); {
		k := i
		for k+1 < len(h.IDs) && h.IDs[k+1] == h.IDs[k]+1 {
			k++
		}
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendUint(dst, h.IDs[i])
		if k > i {
			dst = appendUint(append(dst, '-'), h.IDs[k])
		}
		i = k + 1
	}
	return string(dst)
}

// jobRequestFields returns the squeue fields for the textual parts of a request.
func jobRequestFields() []jobField {
	return []jobField{
		{Name: "Container", Header: "CONTAINER", Needs: needRequest, Text: requestString(func(q *job.Request) string { return q.Container.Source() })},
		{Name: "Dependency", Letter: 'E', Header: "DEPENDENCY", Needs: needRequest, Text: stringField(func(r *api.JobRecord) string { return r.Deps })},
		{Name: "LicensesAlloc", Header: "LICENSES_ALLOC", Needs: needResources, Text: stringField(func(r *api.JobRecord) string { return allocatedLicenses(r) })},
		{Name: "StdErr", Header: "STDERR", Needs: needRequest, Text: pathField(StderrPath)},
		{Name: "StdIn", Header: "STDIN", Needs: needRequest, Text: pathField(StdinPath)},
		{Name: "StdOut", Header: "STDOUT", Needs: needRequest, Text: pathField(StdoutPath)},
	}
}

// Licenses formats license counts, such as foo:2,bar:1.
func Licenses(list []job.License) string {
	var dst []byte
	for i, l := range list {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = appendUint(append(append(dst, l.Name...), ':'), l.Count)
	}
	return string(dst)
}

// allocatedLicenses formats the licenses that a job holds, separated by semicolons as in Slurm.
func allocatedLicenses(r *api.JobRecord) string {
	return strings.ReplaceAll(Licenses(r.Used.Licenses), ",", ";")
}

// jobSizeFields returns the squeue fields for counts and sizes.
func jobSizeFields() []jobField {
	return []jobField{
		{Name: "CoreSpec", Letter: 'X', Header: "CORE_SPEC", Text: stringField(func(*api.JobRecord) string { return "N/A" })},
		{Name: "cpus-per-task", Header: "CPUS_PER_TASK", Needs: needRequest, Text: declaredField(field.ForUpdate("CPUsPerTask"))},
		{Name: "cpus-per-tres", Header: "CPUS_PER_TRES", Needs: needRequest, Text: stringField(func(r *api.JobRecord) string { return cmp.Or(CPUsPerTRES(r), "N/A") })},
		{Name: "MaxCPUs", Header: "MAX_CPUS", Text: uintField(func(r *api.JobRecord) uint32 { return r.Count.CPUs })},
		{Name: "MaxNodes", Header: "MAX_NODES", Text: uintField(func(r *api.JobRecord) uint32 { return max(r.Count.MaxNodes, min(r.Count.Nodes, 1)) })},
		{Name: "mem-per-tres", Header: "MEM_PER_TRES", Text: stringField(func(r *api.JobRecord) string { return cmp.Or(MemoryPerTRES(r), "N/A") })},
		{Name: "MinCPUs", Letter: 'c', Header: "MIN_CPUS", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return appendUint(dst, MinCPUs(q)) })},
		{Name: "MinMemory", Letter: 'm', Header: "MIN_MEMORY", Text: func(dst []byte, x *Context, r *api.JobRecord) []byte {
			return slurm.AppendSize(dst, r.Memory.MB, slurm.Mega, x.Unit)
		}},
		{Name: "Nice", Letter: 'y', Header: "NICE", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return strconv.AppendInt(dst, int64(q.Nice), 10) })},
		{Name: "NumCPUs", Letter: 'C', Header: "CPUS", Text: uintField(func(r *api.JobRecord) uint32 { return r.Count.CPUs })},
		{Name: "NumNodes", Letter: 'D', Header: "NODES", Text: uintField(func(r *api.JobRecord) uint32 { return r.Count.Nodes })},
		{Name: "NumTasks", Header: "TASKS", Text: uintField(func(r *api.JobRecord) uint32 { return r.Count.Tasks })},
		{Name: "SCT", Letter: 'z', Header: "S:C:T", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte {
			dst = append(AppendCountOrStar(dst, q.Size.SocketsPerNode), ':')
			dst = append(AppendCountOrStar(dst, q.Size.CoresPerSocket), ':')
			return AppendCountOrStar(dst, q.Size.ThreadsPerCore)
		})},
		{Name: "SegmentSize", Header: "SEGMENT_SIZE", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return appendCountOrNA(dst, uint16(q.Placement.Segment)) })},
		{Name: "Tres", Header: "TRES_ALLOC", Hidden: true, Needs: needResources, Text: appendJobTRES},
		{Name: "tres-alloc", Header: "TRES_ALLOC", Needs: needResources, Text: appendJobTRES},
		{Name: "tres-bind", Header: "TRES_BIND", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return appendOr(dst, q.GRES.BindText(), "N/A") })},
		{Name: "tres-per-job", Header: "TRES_PER_JOB", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte {
			return appendOr(dst, job.FormatTRES(q.GRES.PerJob, ":"), "N/A")
		})},
		{Name: "tres-per-node", Letter: 'b', Header: "TRES_PER_NODE", Hidden: true, Needs: needRequest, Text: requestField(appendPerNode)},
		{Name: "Gres", Header: "TRES_PER_NODE", Hidden: true, Needs: needRequest, Text: requestField(appendPerNode)},
		{Name: "tres-per-socket", Header: "TRES_PER_SOCKET", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte {
			return appendOr(dst, job.FormatTRES(q.GRES.PerSocket, ":"), "N/A")
		})},
		{Name: "tres-per-task", Header: "TRES_PER_TASK", Needs: needRequest, Text: requestField(func(dst []byte, q *job.Request) []byte { return appendOr(dst, q.PerTaskText(), "N/A") })},
	}
}

func appendPerNode(dst []byte, q *job.Request) []byte {
	return appendOr(dst, q.GRES.PerNodeText(), "N/A")
}

// appendJobTRES appends a job's allocated TRES or, if it has none yet, its requested TRES.
func appendJobTRES(dst []byte, x *Context, r *api.JobRecord) []byte {
	start := len(dst)
	allocated := &r.Used
	if allocated.CPUs == 0 {
		allocated = &r.Requested
	}
	dst = slurm.AppendTRES(dst, allocated, x.Unit)
	if len(dst) == start {
		return append(dst, "N/A"...)
	}
	return dst
}
