package admit

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/handler/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/opt"
	"muster/state"
)

// field describes one job field that scontrol update JobId= can set.
type field struct {
	name     string
	running  bool // accepted while the job is running; job.Request.MayChangeWhileRunning has the last word
	operator bool // requires operator rights
	relative bool // accepts += and -=
	set      func(u *jobUpdate, p api.Pair) error
}

// lookupField returns the field with the given full name, or nil if it cannot be updated.
func lookupField(name string) *field {
	for i := range jobFields {
		if jobFields[i].name == name {
			return &jobFields[i]
		}
	}
	return nil
}

// jobFields lists the job fields that can be updated (scontrol(1), update).
var jobFields = []field{
	{name: "AdminComment", running: true, operator: true, set: stringSetter(func(req *job.Request) *string { return &req.AdminComment })},
	{name: "Comment", running: true, set: stringSetter(func(req *job.Request) *string { return &req.Comment })},
	{name: "Extra", running: true, set: stringSetter(func(req *job.Request) *string { return &req.Extra })},
	{name: "JobName", running: true, set: stringSetter(func(req *job.Request) *string { return &req.Name })},
	{name: "WCKey", set: stringSetter(func(req *job.Request) *string { return &req.WCKey })},
	{name: "MailUser", running: true, set: setMailUser},
	{name: "MailType", running: true, set: setMailType},
	{name: "Requeue", running: true, set: setRequeue},
	{name: "TimeLimit", running: true, relative: true, set: setTimeLimit},
	{name: "EndTime", running: true, set: setEndTime},
	{name: "TimeMin", running: true, set: setTimeMin},
	{name: "ArrayTaskThrottle", running: true, set: setThrottle},
	{name: "Priority", running: true, set: setPriority},
	{name: "Nice", running: true, set: setNice},
	{name: "Account", set: setAccount},
	{name: "QOS", running: true, set: setQOS},
	{name: "Dependency", set: setDependency},
	{name: "StartTime", set: setStartTime},
	{name: "Deadline", running: true, set: setDeadline},
	{name: "Partition", running: true, set: setPartition},
	{name: "ReservationName", running: true, set: setReservation},
	{name: "Licenses", running: true, set: setLicenses},
	{name: "Features", set: stringSetter(func(req *job.Request) *string { return &req.Placement.Constraint })},
	{name: "Prefer", set: stringSetter(func(req *job.Request) *string { return &req.Placement.Prefer })},
	{name: "ReqNodeList", running: true, set: setNodes},
	{name: "ExcNodeList", set: nodeListSetter(func(req *job.Request) *[]string { return &req.Placement.Exclude })},
	{name: "StdErr", set: stringSetter(func(req *job.Request) *string { return &req.Batch.Stderr })},
	{name: "StdIn", set: stringSetter(func(req *job.Request) *string { return &req.Batch.Stdin })},
	{name: "StdOut", set: stringSetter(func(req *job.Request) *string { return &req.Batch.Stdout })},
	{name: "WorkDir", set: stringSetter(func(req *job.Request) *string { return &req.Batch.WorkDir })},
	{name: "NumNodes", running: true, set: setNumNodes},
	{name: "NumTasks", set: uint32Setter(func(req *job.Request) *uint32 { return &req.Size.Tasks })},
	{name: "NumCPUs", set: setNumCPUs},
	{name: "CPUsPerTask", set: uint16Setter(func(req *job.Request) *uint16 { return &req.Size.CPUsPerTask })},
	{name: "TasksPerNode", operator: true, set: uint16Setter(func(req *job.Request) *uint16 { return &req.Size.TasksPerNode })},
	{name: "MinCPUsNode", set: uint16Setter(func(req *job.Request) *uint16 { return &req.Size.MinCPUsPerNode })},
	{name: "ReqSockets", set: uint16Setter(func(req *job.Request) *uint16 { return &req.Size.SocketsPerNode })},
	{name: "ReqCores", set: uint16Setter(func(req *job.Request) *uint16 { return &req.Size.CoresPerSocket })},
	{name: "ReqThreads", set: uint16Setter(func(req *job.Request) *uint16 { return &req.Size.ThreadsPerCore })},
	{name: "MinMemoryNode", running: true, set: memorySetter(job.MemoryPerNode)},
	{name: "MinMemoryCPU", running: true, set: memorySetter(job.MemoryPerCPU)},
	{name: "MinTmpDiskNode", set: setTmpDisk},
	{name: "TresPerNode", set: gresSetter(func(req *job.Request) *gres.Spec { return &req.GRES.PerNode })},
	{name: "TresPerJob", set: gresSetter(func(req *job.Request) *gres.Spec { return &req.GRES.PerJob })},
	{name: "TresPerSocket", set: gresSetter(func(req *job.Request) *gres.Spec { return &req.GRES.PerSocket })},
	{name: "TresPerTask", set: setTRESPerTask},
	{name: "TresBind", set: setTRESBind},
	{name: "TresFreq", set: setTRESFreq},
	{name: "OverSubscribe", operator: true, set: setSharing},
	{name: "Reboot", operator: true, set: setReboot},
	{name: "Contiguous", operator: true, set: setContiguous},
	{name: "Switches", running: true, set: setSwitches},
	{name: "wait-for-switch", set: setSwitchWait},
	{name: "ResetAccrueTime", relative: true, set: resetAccrueTime},
	{name: "SiteFactor", running: true, operator: true, set: setSiteFactor},
	{name: "CoreSpec", running: true, set: rejectDenied},
	{name: "ThreadSpec", running: true, set: rejectDenied},
	{name: "BurstBuffer", running: true, set: rejectUnsupported},
}

// delegatedFields lists what coordinators and operators may change in another user's job. It must have no field that
// can become part of a path, as JobName does through %x and $SLURM_JOB_NAME: whoever chooses a job's files can act as
// its owner.
var delegatedFields = []string{
	"AdminComment", "Comment", "Extra", "MailUser", "MailType",
	"Account", "QOS", "WCKey", "Partition", "ReservationName",
	"Priority", "Nice", "SiteFactor", "ResetAccrueTime", "ArrayTaskThrottle", "Dependency", "Requeue",
	"TimeLimit", "TimeMin", "StartTime", "EndTime", "Deadline",
	"Features", "Prefer", "ReqNodeList", "ExcNodeList", "OverSubscribe", "Reboot", "Contiguous", "Switches", "wait-for-switch",
	"NumNodes", "NumTasks", "NumCPUs", "CPUsPerTask", "TasksPerNode", "MinCPUsNode", "ReqSockets", "ReqCores", "ReqThreads",
	"MinMemoryNode", "MinMemoryCPU", "MinTmpDiskNode", "Licenses",
	"TresPerNode", "TresPerJob", "TresPerSocket", "TresPerTask", "TresBind", "TresFreq",
}

// stringSetter returns a setter for the string field that get selects.
func stringSetter(get func(*job.Request) *string) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		if len(p.Value) > maxRecordBytes/8 {
			return service.InvalidValueError(api.Pair{Name: p.Name, Value: "too long"})
		}
		*get(&u.request) = p.Value
		return nil
	}
}

// parseCount parses an integer in the range 1 to max.
func parseCount(p api.Pair, max uint64) (uint64, error) {
	n, err := strconv.ParseUint(p.Value, 10, 64)
	if err != nil || n < 1 || n > max {
		return 0, service.InvalidValueError(p)
	}
	return n, nil
}

func uint32Setter(get func(*job.Request) *uint32) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		n, err := parseCount(p, maxCount-1)
		if err != nil {
			return err
		}
		*get(&u.request) = uint32(n)
		return nil
	}
}

func uint16Setter(get func(*job.Request) *uint16) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		n, err := parseCount(p, math.MaxUint16-2)
		if err != nil {
			return err
		}
		*get(&u.request) = uint16(n)
		return nil
	}
}

func memorySetter(per job.MemoryUnit) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		switch u.old.State {
		case job.Running:
			return api.Reject(api.ErrState, api.CodeExternStep)
		case job.Suspended:
			return api.Reject(api.ErrState, api.CodeNotPending)
		}
		mb, err := slurm.ParseMegabytes(p.Value)
		if err != nil {
			return service.InvalidValueError(p)
		}
		u.request.Memory = job.Memory{Per: per, MB: mb}.Normalized()
		return nil
	}
}

func gresSetter(get func(*job.Request) *gres.Spec) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		// The original command-line text no longer applies.
		u.request.GRES.NodeText = ""
		if p.Value == "0" { // removes the request
			*get(&u.request) = nil
			return nil
		}
		spec, err := gres.ParseSpec(strings.ReplaceAll(p.Value, "=", ":"))
		if err != nil {
			return api.Reject(api.ErrInvalid, api.CodeGRES)
		}
		*get(&u.request) = slices.DeleteFunc(spec, func(item gres.Item) bool { return item.Count == 0 })
		return nil
	}
}

// setTRESPerTask replaces the per-task resources with a list in the syntax of --tres-per-task. The gres/
// before a GRES may be left out, and 0 removes the request.
func setTRESPerTask(u *jobUpdate, p api.Pair) error {
	var items []string
	for item := range strings.SplitSeq(p.Value, ",") {
		kind, _, _ := strings.Cut(strings.NewReplacer("/", ":", "=", ":").Replace(item), ":")
		switch kind {
		case "", "0":
		case "cpu", "gres", "license":
			items = append(items, item)
		default:
			items = append(items, "gres/"+item)
		}
	}
	if err := opt.Set(&u.request, "tres-per-task", strings.Join(items, ",")); err != nil || len(p.Value) > service.MaxTextLen {
		return api.Reject(api.ErrInvalid, api.CodeGRES)
	}
	u.request.GRES.PerTask = slices.DeleteFunc(u.request.GRES.PerTask, func(item gres.Item) bool { return item.Count == 0 })
	return nil
}

func nodeListSetter(get func(*job.Request) *[]string) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		var names []string
		if p.Value != "" {
			var err error
			if names, err = hostlist.Expand(p.Value); err != nil {
				return api.Reject(api.ErrInvalid, api.CodeNodeName).WithCause(err)
			}
		}
		*get(&u.request) = names
		return nil
	}
}

// resetAccrueTime handles ResetAccrueTime, which scontrol accepts only without a value.
func resetAccrueTime(u *jobUpdate, p api.Pair) error {
	if p.Op != "!" {
		return api.Invalid("Update of this parameter is not supported: " + p.Name + "=" + p.Value)
	}
	u.cmd.ResetAccrueTime = true
	return nil
}

// setTRESBind replaces the job's GPU binding. Other GRES cannot be bound.
func setTRESBind(u *jobUpdate, p api.Pair) error {
	bind, others, ok := gres.SplitTRESBind(p.Value)
	if !ok || len(others) > 0 || len(bind) > service.MaxTextLen {
		return api.Reject(api.ErrInvalid, api.CodeTRES).WithHint("use gres/gpu:TYPE, with a TYPE as for --gpu-bind")
	}
	u.request.GRES.Bind = bind
	return nil
}

// setTRESFreq replaces the recorded GPU frequency.
func setTRESFreq(u *jobUpdate, p api.Pair) error {
	frequency, isGPU := strings.CutPrefix(p.Value, "gpu:")
	if p.Value != "" && (!isGPU || !gres.ValidFrequency(frequency)) {
		return api.Reject(api.ErrInvalid, api.CodeTRES).WithHint("use gpu:SPEC, with a SPEC as for --gpu-freq")
	}
	u.request.GRES.Freq = p.Value
	return nil
}

func setMailUser(u *jobUpdate, p api.Pair) error {
	u.request.Mail.IsRedirected = u.r.Caller.UID != u.old.Owner.UID
	return stringSetter(func(req *job.Request) *string { return &req.Mail.User })(u, p)
}

func setMailType(u *jobUpdate, p api.Pair) error {
	types, err := slurm.ParseMailTypes(p.Value)
	if err != nil {
		return service.InvalidValueError(p)
	}
	u.request.Mail.Types = types
	return nil
}

func setRequeue(u *jobUpdate, p api.Pair) error {
	switch p.Value {
	case "0":
		u.request.Requeue = false
	case "1":
		u.request.Requeue = true
	default:
		return service.InvalidValueError(p)
	}
	return nil
}

func setThrottle(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseUint(p.Value, 10, 31)
	if err != nil {
		return service.InvalidValueError(p)
	}
	if !u.array {
		return scontrolError{"Update of ArrayTaskThrottle is only allowed on ArrayJobId", api.CodeNotSupported}
	}
	limit := uint32(n)
	u.cmd.Throttle = &limit
	return nil
}

// setPriority sets the job's priority. Users may only lower it, operators may set any value, and 0
// holds the job.
func setPriority(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseUint(p.Value, 10, 32)
	if err != nil || n >= math.MaxUint32-1 {
		return service.InvalidValueError(p)
	}
	if n == 0 {
		held := job.HeldByUser
		if u.callerIsOperator() {
			held = job.HeldByAdmin
		}
		u.cmd.Hold = &held
		return nil
	}
	switch {
	case u.old.State != job.Pending && !u.callerIsOperator():
		return api.Reject(api.ErrState, api.CodePriority)
	case u.old.State == job.Pending && u.old.Hold.IsHeld():
		return api.Reject(api.ErrState, api.CodeHeld)
	case !u.callerIsOperator() && uint32(n) >= u.old.Priority:
		return api.Reject(api.ErrDenied, api.CodeDenied)
	}
	priority := uint32(n)
	u.cmd.Priority = &priority
	return nil
}

func setNice(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseInt(p.Value, 10, 32)
	switch {
	case p.Value == "":
		n = 100
	case err != nil || n > maxNice || n < -maxNice:
		return service.InvalidValueError(p)
	case n < 0 && !u.callerIsOperator():
		return api.Reject(api.ErrDenied, api.CodeDenied)
	}
	u.request.Nice = int32(n)
	return nil
}

func setAccount(u *jobUpdate, p api.Pair) error {
	if p.Value == "" {
		return api.Reject(api.ErrInvalid, api.CodeAccount)
	}
	u.account = p.Value
	u.request.Account = p.Value
	return nil
}

func setQOS(u *jobUpdate, p api.Pair) error {
	if u.old.State != job.Pending {
		if p.Value != u.old.QOS {
			return api.Reject(api.ErrState, api.CodeNotPending)
		}
		return nil
	}
	u.qos = p.Value
	u.request.QOS = p.Value
	u.request.QOSByAdmin = u.callerIsOperator()
	return nil
}

// setDependency replaces all dependencies. An empty value removes them.
func setDependency(u *jobUpdate, p api.Pair) error {
	list, anyOf, err := u.resolveDependencies(u.ctx, p.Value)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list, func(d job.Dependency) bool { return d.On == u.old.ID }) {
		return api.Reject(api.ErrInvalid, api.CodeDependency)
	}
	if u.dependsOnItself(list) {
		return api.Reject(api.ErrInvalid, api.CodeCircularDependency)
	}
	u.cmd.Deps = &state.Dependencies{List: list, Any: anyOf}
	return nil
}

// maxCycleSearch limits how many dependencies are followed when checking for a cycle.
const maxCycleSearch = 50_000

// dependsOnItself reports whether the dependencies in list lead back to the job.
func (u *jobUpdate) dependsOnItself(list []job.Dependency) bool {
	seen := make(map[job.ID]bool)
	todo := slices.Clone(list)
	for followed := len(todo); len(todo) > 0 && followed < maxCycleSearch; {
		on := todo[len(todo)-1].On
		todo = todo[:len(todo)-1]
		if on == 0 || seen[on] {
			continue
		}
		seen[on] = true
		if on == u.old.ID || on == u.old.Array.JobID {
			return true
		}
		if j := u.snap.Job(on); j != nil {
			todo = append(todo, j.Deps...)
			followed += len(j.Deps)
		}
	}
	return false
}

// setPartition moves the job to other partitions. A time limit inherited from the old partition is
// kept.
func setPartition(u *jobUpdate, p api.Pair) error {
	if u.old.State != job.Pending {
		if p.Value != u.old.Alloc.Partition {
			return api.Reject(api.ErrState, api.CodeNotPending)
		}
		return nil
	}
	if u.request.Timing.Limit == 0 {
		u.request.Timing.Limit = u.currentLimit()
	}
	if len(p.Value) > service.MaxTextLen {
		return api.Reject(api.ErrInvalid, api.CodeTooLong)
	}
	names := strings.FieldsFunc(p.Value, func(r rune) bool { return r == ',' })
	u.setPartitions(&u.request, u.resolveAlternates(names))
	return nil
}

func setNumNodes(u *jobUpdate, p api.Pair) error {
	c, err := slurm.ParseNodeCount(p.Value)
	if err != nil || c.Min == 0 && c.Max == 0 {
		return api.Reject(api.ErrInvalid, api.CodeNodeCount)
	}
	if u.old.State != job.Pending {
		return u.shrink(c)
	}
	s := &u.request.Size
	s.MinNodes = c.Min
	s.MaxNodes = c.Max
	s.NodeCounts = c.Sizes
	return nil
}

func setNumCPUs(u *jobUpdate, p api.Pair) error {
	low, _, _ := strings.Cut(p.Value, "-")
	n, err := parseCount(api.Pair{Name: p.Name, Value: low}, maxCount-1)
	if err != nil {
		return err
	}
	u.numCPUs = uint32(n)
	u.request.Size.ByAdmin = u.callerIsOperator()
	return nil
}

func setTmpDisk(u *jobUpdate, p api.Pair) error {
	mb, err := slurm.ParseMegabytes(p.Value)
	if err != nil {
		return service.InvalidValueError(p)
	}
	u.request.Placement.TmpDiskMB = mb
	return nil
}

func setSharing(u *jobUpdate, p api.Pair) error {
	switch strings.ToUpper(p.Value) {
	case "YES", "1":
		u.request.Placement.Sharing = job.Oversubscribe
	case "NO", "0":
		u.request.Placement.Sharing = job.ShareDefault
	default:
		return service.InvalidValueError(p)
	}
	return nil
}

// setReboot accepts YES, NO or a number. Permission is checked later, by checkReboot.
func setReboot(u *jobUpdate, p api.Pair) error {
	u.request.Reboot = p.Value != "NO" && p.Value != "0"
	return nil
}

func setContiguous(u *jobUpdate, p api.Pair) error {
	switch strings.ToUpper(p.Value) {
	case "YES", "1":
		u.request.Placement.Contiguous = true
	case "NO", "0":
		u.request.Placement.Contiguous = false
	default:
		return service.InvalidValueError(p)
	}
	return nil
}

// setSwitches parses count[@time]. The time has the format of a time limit, so a bare number means
// minutes.
func setSwitches(u *jobUpdate, p api.Pair) error {
	count, wait, timed := strings.Cut(p.Value, "@")
	n, err := strconv.ParseUint(count, 10, 31)
	if err != nil {
		return service.InvalidValueError(p)
	}
	place := &u.request.Placement
	place.Switches = uint32(n)
	if !timed {
		return nil
	}
	seconds, err := slurm.ParseSeconds(wait)
	if err != nil || seconds > math.MaxInt32 {
		return service.InvalidValueError(p)
	}
	place.SwitchWait = max(1, uint32((seconds+59)/60*60)) // whole minutes; 0 stands for the default
	return nil
}

func setSwitchWait(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseUint(p.Value, 10, 31)
	if err != nil {
		return service.InvalidValueError(p)
	}
	u.request.Placement.SwitchWait = max(1, uint32(n)) // 0 stands for the default
	return nil
}

// rejectDenied is the setter for fields that nobody may change, as in Slurm without
// AllowSpecResourcesUsage.
func rejectDenied(*jobUpdate, api.Pair) error { return api.Reject(api.ErrDenied, api.CodeDenied) }

// rejectUnsupported is the setter for fields of features that Muster lacks.
func rejectUnsupported(*jobUpdate, api.Pair) error {
	return api.Reject(api.ErrInvalid, api.CodeNotSupported)
}

// setSiteFactor sets the amount that an administrator adds to the job's priority. It has the
// range of a nice value.
func setSiteFactor(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseInt(p.Value, 10, 32)
	if err != nil || n > maxNice || n < -maxNice {
		return service.InvalidValueError(p)
	}
	u.request.SitePriority = int32(n)
	return nil
}
