package admit

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"muster/api"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/hostlist"
	"muster/job"
	"muster/slurm"
	"muster/slurm/field"
	"muster/slurm/opt"
	"muster/state"
)

// customSetters has the fields of scontrol update for which setDeclared is not enough.
var customSetters = map[string]func(*jobUpdate, api.Pair) error{
	"Account": setAccount, "QOS": setQOS, "Partition": setPartition, "ReservationName": setReservation, "Licenses": setLicenses,
	"Priority": setPriority, "Nice": setNice, "SiteFactor": setSiteFactor, "ResetAccrueTime": resetAccrueTime,
	"ArrayTaskThrottle": setThrottle, "Dependency": setDependency, "MailUser": setMailUser, "MailType": setMailType,
	"TimeLimit": setTimeLimit, "TimeMin": setTimeMin, "StartTime": setStartTime, "EndTime": setEndTime, "Deadline": setDeadline,
	"NumNodes": setNumNodes, "NumTasks": setNumTasks, "NumCPUs": setNumCPUs, "CPUsPerTask": setCPUsPerTask,
	"MinMemoryNode": memorySetter(job.MemoryPerNode), "MinMemoryCPU": memorySetter(job.MemoryPerCPU),
	"ReqNodeList": setNodes, "ExcNodeList": nodeListSetter(func(req *job.Request) *[]string { return &req.Placement.Exclude }),
	"OverSubscribe": setSharing, "Reboot": setReboot, "Switches": setSwitches, "wait-for-switch": setSwitchWait,
	"TresPerTask": setTRESPerTask, "TresBind": setTRESBind, "TresFreq": setTRESFreq, "Requeue": setRequeue,
	"TresPerNode":   gresSetter(func(req *job.Request) *gres.Spec { return &req.GRES.PerNode }),
	"TresPerJob":    gresSetter(func(req *job.Request) *gres.Spec { return &req.GRES.PerJob }),
	"TresPerSocket": gresSetter(func(req *job.Request) *gres.Spec { return &req.GRES.PerSocket }),
	"CoreSpec":      rejectDenied, "ThreadSpec": rejectDenied, "BurstBuffer": rejectUnsupported,
}

// setDeclared stores a value as the kind of its field prescribes.
func setDeclared(u *jobUpdate, p api.Pair) (err error) {
	if len(p.Value) > maxRecordBytes/8 {
		return service.InvalidValueError(api.Pair{Name: p.Name, Value: "too long"})
	}
	f := field.ForUpdate(p.Name)
	switch at := f.Value.(type) {
	case field.Text:
		*at(&u.request) = p.Value
	case field.Count:
		*at(&u.request), err = parseNumber[uint16](p, 1, field.MaxCount)
	case field.Megabytes:
		*at(&u.request), err = parseMegabytes(p)
	case field.Flag:
		*at(&u.request), err = parseFlag(p)
	case field.Number, field.Signal, field.Formatted:
		if err := slurm.SetField(&u.request, f, p.Value); err != nil {
			return api.Invalid(err.Error())
		}
	default:
		return rejectUnsupported(u, p)
	}
	return err
}

// parseNumber parses an integer in the range low to high. Only a range with negative numbers allows a sign.
func parseNumber[T uint16 | uint32 | int32](p api.Pair, low, high T) (T, error) {
	n, err := strconv.ParseInt(p.Value, 10, 64)
	if err != nil || n < int64(low) || n > int64(high) || low >= 0 && !slurm.AllDigits(p.Value) {
		return 0, service.InvalidValueError(p)
	}
	return T(n), nil
}

func parseMegabytes(p api.Pair) (uint64, error) {
	mb, err := slurm.ParseMegabytes(p.Value)
	if err != nil {
		return 0, service.InvalidValueError(p)
	}
	return mb, nil
}

func parseFlag(p api.Pair) (bool, error) {
	switch strings.ToUpper(p.Value) {
	case "YES", "TRUE", "1":
		return true, nil
	case "NO", "FALSE", "0":
		return false, nil
	}
	return false, service.InvalidValueError(p)
}

func setNumTasks(u *jobUpdate, p api.Pair) (err error) {
	u.request.Size.Tasks, err = parseNumber[uint32](p, 1, maxCount-1)
	return err
}

func setCPUsPerTask(u *jobUpdate, p api.Pair) error {
	cpus, err := parseNumber[uint16](p, 1, field.MaxCount)
	opt.ReplaceCPUsPerTask(&u.request, cpus)
	return err
}

func memorySetter(per job.MemoryUnit) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		switch u.old.State {
		case job.Running:
			return api.Reject(api.ErrState, api.CodeExternStep)
		case job.Suspended:
			return api.Reject(api.ErrState, api.CodeNotPending)
		}
		mb, err := parseMegabytes(p)
		u.request.Memory = job.Memory{Per: per, MB: mb}.Normalized()
		return err
	}
}

func gresSetter(get func(*job.Request) *gres.Spec) func(*jobUpdate, api.Pair) error {
	return func(u *jobUpdate, p api.Pair) error {
		// The original command-line text no longer applies.
		g := &u.request.GRES
		g.NodeText = ""
		g.Implied = g.Implied && get(&u.request) != &g.PerJob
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
	items := slices.DeleteFunc(opt.QualifyTRES(p.Value), func(item string) bool { return item == "" || item == "0" })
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

func setRequeue(u *jobUpdate, p api.Pair) error {
	u.request.IsRequeueExplicit = true
	return setDeclared(u, p)
}

func setMailUser(u *jobUpdate, p api.Pair) error {
	u.request.Mail.IsRedirected = !u.r.OwnsJob(u.old)
	return setDeclared(u, p)
}

func setMailType(u *jobUpdate, p api.Pair) error {
	types, err := slurm.ParseMailTypes(p.Value)
	if err != nil {
		return service.InvalidValueError(p)
	}
	u.request.Mail.Types = types
	return nil
}

func setThrottle(u *jobUpdate, p api.Pair) error {
	limit, err := parseNumber[uint32](p, 0, math.MaxInt32)
	if err == nil && !u.array {
		return scontrolError{"Update of ArrayTaskThrottle is only allowed on ArrayJobId", api.CodeNotSupported}
	}
	u.cmd.Throttle = &limit
	return err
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

func setNice(u *jobUpdate, p api.Pair) (err error) {
	p.Value = cmp.Or(p.Value, "100")
	u.request.Nice, err = parseNumber[int32](p, -maxNice, maxNice)
	if u.request.Nice < 0 && !u.callerIsOperator() {
		return api.Reject(api.ErrDenied, api.CodeDenied)
	}
	return err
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

func setNumCPUs(u *jobUpdate, p api.Pair) (err error) {
	p.Value, _, _ = strings.Cut(p.Value, "-")
	u.numCPUs, err = parseNumber[uint32](p, 1, maxCount-1)
	u.request.Size.ByAdmin = u.callerIsOperator()
	return err
}

func setSharing(u *jobUpdate, p api.Pair) error {
	isShared, err := parseFlag(p)
	u.request.Placement.Sharing = job.ShareDefault
	if isShared {
		u.request.Placement.Sharing = job.Oversubscribe
	}
	return err
}

// setReboot accepts YES, NO or a number. Permission is checked later, by checkReboot.
func setReboot(u *jobUpdate, p api.Pair) error {
	u.request.Reboot = p.Value != "NO" && p.Value != "0"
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
	seconds, err := parseNumber[uint32](p, 0, math.MaxInt32)
	u.request.Placement.SwitchWait = max(1, seconds) // 0 stands for the default
	return err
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
func setSiteFactor(u *jobUpdate, p api.Pair) (err error) {
	u.request.SitePriority, err = parseNumber[int32](p, -maxNice, maxNice)
	return err
}
