package admit

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/api/slurm"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/state"
)

// field is one field of scontrol update JobId=.
type field struct {
	name    string
	running bool // may be changed while the job runs, too
	root    bool // by operators alone
	adds    bool // takes += and -=
	placing bool // changes where the job may run
	set     func(u *jobUpdate, p api.Pair) error
}

// jobField finds a field by its full name; nil if it can't be changed here.
func jobField(name string) *field {
	for i := range jobFields {
		if jobFields[i].name == name {
			return &jobFields[i]
		}
	}
	return nil
}

// jobFields are the fields of a job that can be changed (scontrol(1), update).
var jobFields = []field{
	{name: "AdminComment", running: true, root: true, set: text(func(q *job.Request) *string { return &q.AdminComment })},
	{name: "Comment", running: true, set: text(func(q *job.Request) *string { return &q.Comment })},
	{name: "Extra", running: true, set: text(func(q *job.Request) *string { return &q.Extra })},
	{name: "JobName", running: true, set: text(func(q *job.Request) *string { return &q.Name })},
	{name: "WCKey", set: text(func(q *job.Request) *string { return &q.WCKey })},
	{name: "MailUser", running: true, set: setMailUser},
	{name: "MailType", running: true, set: setMailType},
	{name: "Requeue", running: true, set: setRequeue},
	{name: "TimeLimit", running: true, adds: true, placing: true, set: setTimeLimit},
	{name: "EndTime", running: true, set: setEndTime},
	{name: "TimeMin", running: true, placing: true, set: setTimeMin},
	{name: "ArrayTaskThrottle", running: true, set: setThrottle},
	{name: "Priority", running: true, set: setPriority},
	{name: "Nice", running: true, set: setNice},
	{name: "Account", set: setAccount},
	{name: "QOS", running: true, set: setQOS},
	{name: "Dependency", set: setDependency},
	{name: "StartTime", set: setStartTime},
	{name: "Deadline", running: true, set: setDeadline},
	{name: "Partition", placing: true, set: setPartition},
	{name: "ReservationName", running: true, placing: true, set: setReservation},
	{name: "Licenses", running: true, placing: true, set: setLicenses},
	{name: "Features", placing: true, set: text(func(q *job.Request) *string { return &q.Place.Constraint })},
	{name: "Prefer", placing: true, set: text(func(q *job.Request) *string { return &q.Place.Prefer })},
	{name: "ReqNodeList", running: true, placing: true, set: setNodes},
	{name: "ExcNodeList", placing: true, set: nodeList(func(q *job.Request) *[]string { return &q.Place.Exclude })},
	{name: "StdErr", set: text(func(q *job.Request) *string { return &q.Batch.Stderr })},
	{name: "StdIn", set: text(func(q *job.Request) *string { return &q.Batch.Stdin })},
	{name: "StdOut", set: text(func(q *job.Request) *string { return &q.Batch.Stdout })},
	{name: "WorkDir", set: text(func(q *job.Request) *string { return &q.Batch.WorkDir })},
	{name: "NumNodes", running: true, placing: true, set: setNumNodes},
	{name: "NumTasks", placing: true, set: u32(func(q *job.Request) *uint32 { return &q.Size.Tasks })},
	{name: "NumCPUs", placing: true, set: setNumCPUs},
	{name: "CPUsPerTask", placing: true, set: u16(func(q *job.Request) *uint16 { return &q.Size.CPUsPerTask })},
	{name: "TasksPerNode", placing: true, root: true, set: u16(func(q *job.Request) *uint16 { return &q.Size.TasksPerNode })},
	{name: "MinCPUsNode", placing: true, set: u16(func(q *job.Request) *uint16 { return &q.Size.MinCPUsPerNode })},
	{name: "ReqSockets", placing: true, set: u16(func(q *job.Request) *uint16 { return &q.Size.SocketsPerNode })},
	{name: "ReqCores", placing: true, set: u16(func(q *job.Request) *uint16 { return &q.Size.CoresPerSocket })},
	{name: "ReqThreads", placing: true, set: u16(func(q *job.Request) *uint16 { return &q.Size.ThreadsPerCore })},
	{name: "MinMemoryNode", running: true, placing: true, set: memory(job.MemoryPerNode)},
	{name: "MinMemoryCPU", running: true, placing: true, set: memory(job.MemoryPerCPU)},
	{name: "MinTmpDiskNode", placing: true, set: setTmpDisk},
	{name: "TresPerNode", placing: true, set: devices(func(q *job.Request) *gres.Spec { return &q.Gres.PerNode })},
	{name: "TresPerJob", placing: true, set: devices(func(q *job.Request) *gres.Spec { return &q.Gres.PerJob })},
	{name: "TresPerSocket", placing: true, set: devices(func(q *job.Request) *gres.Spec { return &q.Gres.PerSocket })},
	{name: "TresPerTask", placing: true, set: devices(func(q *job.Request) *gres.Spec { return &q.Gres.PerTask })},
	{name: "OverSubscribe", placing: true, root: true, set: setSharing},
	{name: "Reboot", placing: true, root: true, set: setReboot},
	{name: "Contiguous", placing: true, root: true, set: setContiguous},
	{name: "Switches", running: true, placing: true, set: setSwitches},
	{name: "wait-for-switch", placing: true, set: setSwitchWait},
	{name: "ResetAccrueTime", adds: true, set: setAgeAnew},
	{name: "SiteFactor", root: true, set: setSiteFactor},
	{name: "CoreSpec", running: true, set: refused},
	{name: "ThreadSpec", running: true, set: refused},
	{name: "BurstBuffer", running: true, set: unsupported},
}

func text(get func(*job.Request) *string) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		if len(p.Value) > maxRecordBytes/8 {
			return service.BadValue(api.Pair{Name: p.Name, Value: "too long"})
		}
		*get(&u.request) = p.Value
		u.changed = true
		return nil
	}
}

// number reads a count from 1 to max.
func number(p api.Pair, max uint64) (uint64, error) {
	n, err := strconv.ParseUint(p.Value, 10, 64)
	if err != nil || n < 1 || n > max {
		return 0, service.BadValue(p)
	}
	return n, nil
}

func u32(get func(*job.Request) *uint32) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		n, err := number(p, maxCount-1)
		if err != nil {
			return err
		}
		*get(&u.request), u.changed = uint32(n), true
		return nil
	}
}

func u16(get func(*job.Request) *uint16) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		n, err := number(p, math.MaxUint16-2)
		if err != nil {
			return err
		}
		*get(&u.request), u.changed = uint16(n), true
		return nil
	}
}

func memory(per job.MemoryUnit) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		if u.job.State != job.Pending {
			return &api.Error{Kind: api.ErrState, Text: slurm.TextExternStep}
		}
		mb, err := slurm.ParseMegabytes(p.Value)
		if err != nil {
			return service.BadValue(p)
		}
		u.request.Memory = job.Memory{Per: per, MB: mb}
		u.changed = true
		return nil
	}
}

func devices(get func(*job.Request) *gres.Spec) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		// what was typed holds no longer
		u.request.Gres.NodeText = ""
		u.request.Gres.TaskText = ""
		if p.Value == "0" { // none any more
			*get(&u.request), u.changed = nil, true
			return nil
		}
		spec, err := gres.ParseSpec(strings.ReplaceAll(p.Value, "=", ":"))
		if err != nil {
			return api.Invalid(gres.ErrorText)
		}
		*get(&u.request), u.changed = spec, true
		return nil
	}
}

func nodeList(get func(*job.Request) *[]string) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		var names []string
		if p.Value != "" {
			var err error
			if names, err = hostlist.Expand(p.Value); err != nil {
				return api.InvalidFor(slurm.TextNodeName, err)
			}
		}
		*get(&u.request), u.changed = names, true
		return nil
	}
}

// setAgeAnew takes the word alone, without a value, as scontrol does.
func setAgeAnew(u *jobUpdate, p api.Pair) error {
	if p.Op != "!" {
		return api.Invalid("Update of this parameter is not supported: " + p.Name + "=" + p.Value)
	}
	u.cmd.AgeAnew = true
	return nil
}

func setMailUser(u *jobUpdate, p api.Pair) error {
	if !slurm.ValidMailUser(p.Value) {
		return service.BadValue(p)
	}
	u.request.Mail.User = p.Value
	u.changed = true
	return nil
}

func setMailType(u *jobUpdate, p api.Pair) error {
	types, err := slurm.ParseMailTypes(p.Value)
	if err != nil {
		return service.BadValue(p)
	}
	u.request.Mail.Types = types
	u.changed = true
	return nil
}

func setRequeue(u *jobUpdate, p api.Pair) error {
	switch p.Value {
	case "0":
		u.request.Requeue = false
	case "1":
		u.request.Requeue = true
	default:
		return service.BadValue(p)
	}
	u.changed = true
	return nil
}

func setThrottle(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseUint(p.Value, 10, 31)
	if err != nil {
		return service.BadValue(p)
	}
	if !u.array {
		return ownError{"Update of ArrayTaskThrottle is only allowed on ArrayJobId", slurm.TextNotSupported}
	}
	limit := uint32(n)
	u.cmd.Throttle = &limit
	return nil
}

// setPriority: users may lower the priority, operators may set any. 0 holds the job.
func setPriority(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseUint(p.Value, 10, 32)
	if err != nil || n >= math.MaxUint32-1 {
		return service.BadValue(p)
	}
	if n == 0 {
		held := job.HeldByUser
		if u.byOperator() || u.job.Held == job.HeldByAdmin {
			held = job.HeldByAdmin
		}
		u.cmd.Held = &held
		return nil
	}
	switch {
	case u.job.State != job.Pending && !u.byOperator():
		return &api.Error{Kind: api.ErrState, Text: slurm.TextPriority}
	case u.job.State == job.Pending && u.job.Held.Is():
		return &api.Error{Kind: api.ErrState, Text: slurm.TextHeld}
	case !u.byOperator() && uint32(n) >= u.job.Priority:
		return api.Denied(slurm.TextDenied)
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
	case err != nil || n > math.MaxInt32-3 || n < 3-math.MaxInt32:
		return service.BadValue(p)
	case n < 0 && !u.byOperator():
		return api.Denied(slurm.TextDenied)
	}
	u.request.Nice = int32(n)
	u.changed = true
	return nil
}

func setAccount(u *jobUpdate, p api.Pair) error {
	if p.Value == "" {
		return api.Invalid(slurm.TextAccount)
	}
	u.cmd.Account = &p.Value
	u.request.Account = p.Value
	u.changed = true
	return nil
}

func setQOS(u *jobUpdate, p api.Pair) error {
	if u.job.State != job.Pending && p.Value != u.job.QOS {
		return &api.Error{Kind: api.ErrState, Text: slurm.TextNotPending}
	}
	u.cmd.QOS = &p.Value
	u.request.QOS, u.request.QOSByAdmin, u.changed = p.Value, u.byOperator(), true
	return nil
}

// textCircular is Slurm's answer to jobs that would wait for each other.
const textCircular = "Circular job dependency"

// setDependency replaces all conditions; an empty value removes them.
func setDependency(u *jobUpdate, p api.Pair) error {
	list, anyOf, err := u.dependencies(u.ctx, p.Value)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list, func(d job.Dependency) bool { return d.On == u.job.ID }) {
		return api.Invalid(slurm.ErrDependency.Error())
	}
	if u.dependsOnItself(list) {
		return api.Invalid(textCircular)
	}
	u.cmd.Deps = &state.Dependencies{List: list, Any: anyOf}
	return nil
}

// maxChain bounds how many jobs are followed to find a circle.
const maxChain = 10000

// dependsOnItself tells whether the conditions lead back to the job.
func (u *jobUpdate) dependsOnItself(list []job.Dependency) bool {
	seen := make(map[job.ID]bool)
	todo := slices.Clone(list)
	for len(todo) > 0 && len(seen) < maxChain {
		on := todo[len(todo)-1].On
		todo = todo[:len(todo)-1]
		if on == 0 || seen[on] {
			continue
		}
		seen[on] = true
		if on == u.job.ID || on == u.job.Array.JobID {
			return true
		}
		if j := u.snap.Job(on); j != nil {
			todo = append(todo, j.Deps...)
		}
	}
	return false
}

// setPartition moves a job. A limit that it got from its partition goes with it.
func setPartition(u *jobUpdate, p api.Pair) error {
	if u.request.Timing.Limit == 0 {
		u.request.Timing.Limit = u.limit()
	}
	u.request.Partitions = strings.FieldsFunc(p.Value, func(r rune) bool { return r == ',' })
	u.changed = true
	return nil
}

func setNumNodes(u *jobUpdate, p api.Pair) error {
	c, err := slurm.ParseNodeCount(p.Value)
	if err != nil || c.Min == 0 && c.Max == 0 {
		return api.Invalid(slurm.TextNodeCount)
	}
	if u.job.State != job.Pending {
		return u.shrink(c)
	}
	s := &u.request.Size
	s.MinNodes = c.Min
	s.MaxNodes = c.Max
	s.NodeCounts = c.Sizes
	u.changed = true
	return nil
}

func setNumCPUs(u *jobUpdate, p api.Pair) error {
	low, _, _ := strings.Cut(p.Value, "-")
	n, err := number(api.Pair{Name: p.Name, Value: low}, maxCount-1)
	if err != nil {
		return err
	}
	u.numCPUs, u.request.Size.ByAdmin, u.changed = uint32(n), u.byOperator(), true
	return nil
}

func setTmpDisk(u *jobUpdate, p api.Pair) error {
	mb, err := slurm.ParseMegabytes(p.Value)
	if err != nil {
		return service.BadValue(p)
	}
	u.request.Place.TmpDiskMB = mb
	u.changed = true
	return nil
}

func setSharing(u *jobUpdate, p api.Pair) error {
	switch strings.ToUpper(p.Value) {
	case "YES", "1":
		u.request.Place.Sharing = job.Oversubscribe
	case "NO", "0":
		u.request.Place.Sharing = job.ShareDefault
	default:
		return service.BadValue(p)
	}
	u.changed = true
	return nil
}

// setReboot takes YES, NO or a number; what comes of it is checked with the request.
func setReboot(u *jobUpdate, p api.Pair) error {
	u.request.Reboot = p.Value != "NO" && p.Value != "0"
	u.changed = true
	return nil
}

func setContiguous(u *jobUpdate, p api.Pair) error {
	switch strings.ToUpper(p.Value) {
	case "YES", "1":
		u.request.Place.Contiguous = true
	case "NO", "0":
		u.request.Place.Contiguous = false
	default:
		return service.BadValue(p)
	}
	u.changed = true
	return nil
}

// setSwitches reads count[@time], the time as a limit: a bare number is minutes.
func setSwitches(u *jobUpdate, p api.Pair) error {
	count, wait, timed := strings.Cut(p.Value, "@")
	n, err := strconv.ParseUint(count, 10, 31)
	if err != nil {
		return service.BadValue(p)
	}
	place := &u.request.Place
	place.Switches = uint32(n)
	u.changed = true
	if !timed {
		return nil
	}
	m, err := slurm.ParseTimeLimit(wait)
	if err != nil || m >= job.Unlimited {
		return service.BadValue(p)
	}
	place.SwitchWait = uint32(m) * 60
	return nil
}

func setSwitchWait(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseUint(p.Value, 10, 31)
	if err != nil {
		return service.BadValue(p)
	}
	u.request.Place.SwitchWait = uint32(n)
	u.changed = true
	return nil
}

// refused is a field that nobody may change here, as in a Slurm without
// AllowSpecResourcesUsage.
func refused(*jobUpdate, api.Pair) error { return api.Denied(slurm.TextDenied) }

// unsupported is a field for what this cluster does not have.
func unsupported(*jobUpdate, api.Pair) error { return api.Invalid(slurm.TextNotSupported) }

// setSiteFactor takes what an admin adds to the job's priority.
func setSiteFactor(u *jobUpdate, p api.Pair) error {
	n, err := strconv.ParseUint(p.Value, 10, 31)
	if err != nil {
		return service.BadValue(p)
	}
	u.request.SitePriority = uint32(n)
	u.changed = true
	return nil
}
