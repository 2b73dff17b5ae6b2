package auditfields

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"muster/accounting"
	"muster/health"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
	"muster/slurm/field"
)

// FormatJobID returns the ID of a job as users see it: "123" for an ordinary job or an array meta
// record, and "123_4" for a single array task.
func FormatJobID(j *job.Job) string {
	switch {
	case j.Array.JobID == 0:
		return FormatUint(j.ID)
	case j.Array.Task == job.NoTask:
		return FormatUint(j.Array.JobID)
	}
	return FormatUint(j.Array.JobID) + "_" + FormatUint(j.Array.Task)
}

// FormatUint formats n in decimal.
func FormatUint[T ~uint8 | ~uint16 | ~uint32 | ~uint64](n T) string {
	return strconv.FormatUint(uint64(n), 10)
}

func formatBound(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return FormatUint(n)
	}
	return ""
}

func formatBool(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// FormatList joins names with commas.
func FormatList(names []string) string { return strings.Join(names, ",") }

// FormatTime formats t in UTC, so that the result does not depend on the replica's time zone. It
// returns "" for 0.
func FormatTime(t job.Time) string {
	if t == 0 {
		return ""
	}
	return t.Std().UTC().Format("2006-01-02T15:04:05Z")
}

func formatMinutes(m job.Minutes) string {
	if m == job.Unlimited {
		return "UNLIMITED"
	}
	return FormatUint(m)
}

func formatTRES(l accounting.TRESList) string {
	var out []string
	for _, a := range l {
		out = append(out, a.Name+"="+FormatUint(a.Count))
	}
	return FormatList(out)
}

func formatMemory(m job.Memory) string {
	per := [...]string{"", " MB per node", " MB per CPU", " MB per GPU"}[min(m.Per, job.MemoryPerGPU)]
	if per == "" {
		return ""
	}
	return FormatUint(m.MB) + per
}

// Node returns the audited fields of a node.
func Node(n *partition.Node) []Field {
	if n == nil {
		return nil
	}
	state := [...]string{"UNKNOWN", "UP", "DOWN", "FUTURE"}[min(n.State, partition.NodeFuture)]
	flags := []struct {
		flag partition.NodeFlag
		word string
	}{
		{partition.NodeDrain, "DRAIN"}, {partition.NodeFail, "FAIL"}, {partition.NodeMaint, "MAINT"},
		{partition.NodeRebootRequested, "REBOOT_REQUESTED"}, {partition.NodeRebootIssued, "REBOOT_ISSUED"}, {partition.NodeInvalidReg, "INVALID_REG"},
		{partition.NodePowerDown, "POWER_DOWN"}, {partition.NodePoweringDown, "POWERING_DOWN"}, {partition.NodePoweredDown, "POWERED_DOWN"},
		{partition.NodePowerUp, "POWER_UP"}, {partition.NodePoweringUp, "POWERING_UP"},
	}
	for _, f := range flags {
		if n.Flags&f.flag != 0 {
			state += "+" + f.word
		}
	}
	return []Field{
		{"State", state}, {"Reason", n.Reason}, {"Weight", FormatUint(n.Weight)}, {"AvailableFeatures", FormatList(n.Features)},
		{"ActiveFeatures", FormatList(n.Active)}, {"Comment", n.Comment}, {"Extra", n.Extra},
		{"Gres", n.GRES.Totals().String()}, {"CpuBind", n.CPUBind}, {"InstanceId", n.InstanceID}, {"InstanceType", n.InstanceType},
		{"NodeAddr", n.AddressOverride}, {"Conditions", formatConditions(n.Health)},
	}
}

// formatConditions lists the conditions that call for an action. status may be nil.
func formatConditions(status *health.Status) string {
	if status == nil {
		return ""
	}
	var list []string
	for _, c := range status.Conditions {
		text := strings.TrimSpace(string(c.Finding.Check) + " " + c.Finding.Device)
		if c.Withheld != 0 {
			text += " (" + c.Withheld.String() + ")"
		}
		if c.Action > health.ActionRecord {
			list = append(list, text)
		}
	}
	return FormatList(list)
}

// formatLimit returns "" for no limit.
func formatLimit(n *uint32) string {
	if n == nil {
		return ""
	}
	return strconv.FormatUint(uint64(*n), 10)
}

func formatPartitionTime(m job.Minutes, isZero bool) string {
	if isZero {
		return "0"
	}
	if m == 0 {
		return ""
	}
	return formatMinutes(m)
}

// Partition returns the audited fields of a partition.
func Partition(p *partition.Partition) []Field {
	if p == nil {
		return nil
	}
	state := p.State.String()
	fence := [...]string{"timeout", "proof", "lease", "none"}[min(p.Fence, partition.FenceNone)]
	var weights []string
	for _, w := range p.Billing {
		weights = append(weights, w.TRES+"="+FormatUint(w.Weight))
	}
	return []Field{
		{"Nodes", p.NodeList}, {"State", state}, {"Default", formatBool(p.Default)}, {"MaxTime", formatPartitionTime(p.MaxTime, p.ZeroMaxTime)},
		{"DefaultTime", formatPartitionTime(p.DefaultTime, p.RequiresTime)}, {"MaxNodes", formatLimit(p.MaxNodes)}, {"MinNodes", FormatUint(p.MinNodes)},
		{"PriorityTier", FormatUint(p.PriorityTier)}, {"PriorityJobFactor", FormatUint(p.JobFactor)}, {"DefMem", formatMemory(p.DefMemory)},
		{"MaxMem", formatMemory(p.MaxMemory)}, {"MaxCPUsPerNode", formatLimit(p.MaxCPUsPerNode)}, {"MaxCPUsPerSocket", formatLimit(p.MaxCPUsPerSocket)},
		{"OverSubscribe", p.OverSubscribe}, {"ExclusiveUser", formatBool(p.ExclusiveUser)},
		{"AllowAccounts", FormatList(p.AllowAccounts)}, {"DenyAccounts", FormatList(p.DenyAccounts)}, {"AllowGroups", FormatList(p.AllowGroups)},
		{"AllowQos", FormatList(p.AllowQOS)}, {"DenyQos", FormatList(p.DenyQOS)}, {"QoS", p.QOS}, {"Hidden", formatBool(p.Hidden)},
		{"RootOnly", formatBool(p.RootOnly)}, {"ReqResv", formatBool(p.ReqResv)}, {"DisableRootJobs", formatBool(p.DisableRoot)}, {"LLN", formatBool(p.LLN)},
		{"AllocNodes", p.AllocNodes}, {"PreemptMode", p.PreemptMode}, {"GraceTime", FormatUint(p.GraceTime)}, {"Fence", fence}, {"Alternate", p.Alternate},
		{"TRESBillingWeights", FormatList(weights)}, {"Topology", p.Topology}, {"JobDefaults", p.GPUDefaults.String()}, {"CpuBind", p.CPUBind},
		{"PowerDownOnIdle", formatBool(p.Power.DownOnIdle)},
	}
}

// Reservation returns the audited fields of a reservation. nodes holds the names of its nodes.
func Reservation(r *partition.Reservation, nodes []string) []Field {
	if r == nil {
		return nil
	}
	var licenses []string
	for _, l := range r.Licenses {
		licenses = append(licenses, l.Name+":"+FormatUint(l.Count))
	}
	delay := ""
	if r.MaxStartDelay > 0 {
		delay = FormatUint(r.MaxStartDelay) + "s"
	}
	return []Field{
		{"StartTime", FormatTime(r.Start)}, {"EndTime", FormatTime(r.End)}, {"Nodes", hostlist.Compress(nodes)}, {"Users", FormatList(r.Users)},
		{"Accounts", FormatList(r.Accounts)}, {"Groups", FormatList(r.Groups)}, {"QOS", FormatList(r.QOS)}, {"PartitionName", r.Partition},
		{"Flags", partition.FormatReservationFlags(r.Flags, r.PurgeSeconds)}, {"Features", r.Features}, {"CoreCnt", FormatUint(r.CoreCount)}, {"Licenses", FormatList(licenses)}, {"Comment", r.Comment},
		{"MaxStartDelay", delay}, {"AllowedPartitions", FormatList(r.AllowedPartitions)},
	}
}

// Job returns the audited fields of a job and its request.
func Job(j *job.Job) []Field {
	if j == nil {
		return nil
	}
	return append(jobStateFields(j), requestFields(j.Request)...)
}

// JobChange returns the audited fields of a job before and after a change. It omits those of the request that have
// kept their value, since formatting them all would be most of the cost of an update.
func JobChange(before, after *job.Job) (oldFields, newFields []Field) {
	if before == nil {
		return nil, Job(after)
	}
	oldFields, newFields = jobStateFields(before), jobStateFields(after)
	if before.Request == after.Request {
		return oldFields, newFields
	}
	for i := range field.All {
		f := &field.All[i]
		if !isAudited(f) {
			continue
		}
		if was, is := f.In(before.Request), f.In(after.Request); !isSameValue(was, is) {
			oldFields = append(oldFields, Field{f.Update, formatValue(was)})
			newFields = append(newFields, Field{f.Update, formatValue(is)})
		}
	}
	return oldFields, newFields
}

func isSameValue(a, b any) bool {
	if text, ok := a.(string); ok {
		return text == b
	}
	return reflect.DeepEqual(a, b)
}

// isAudited reports whether an update can change f, except for the account and QOS, which are audited as resolved.
func isAudited(f *field.Field) bool {
	return f.Value != nil && f.Update != "" && f.Update != "Account" && f.Update != "QOS"
}

func jobStateFields(j *job.Job) []Field {
	held := [...]string{"no", "by user", "by administrator"}[min(j.Hold, job.HeldByAdmin)]
	ending := ""
	if j.Attempt.Cancel != nil {
		ending = job.StateName(j.Attempt.Cancel.FinalState, j.Attempt.Ending.Flags(), false)
	}
	var deps strings.Builder
	for i := range j.Deps {
		d := &j.Deps[i]
		deps.WriteString(FormatUint(uint8(d.Kind)) + ":" + FormatUint(d.On) + ":" + FormatUint(d.Task) + " ")
	}
	return []Field{
		{"JobState", job.StateName(j.State, j.Flags, false)}, {"Ending", ending}, {"Held", held}, {"Priority", fixedPriority(j)},
		{"TimeLimit", formatMinutes(max(j.Times.Limit, j.Request.Timing.Limit))}, {"Account", j.Account}, {"QOS", j.QOS},
		{"ArrayTaskThrottle", FormatUint(j.Array.Throttle)}, {"Dependencies", strings.TrimSpace(deps.String())},
	}
}

// fixedPriority returns the job's priority if it was set explicitly, and "" otherwise. Computed
// priorities change constantly and are not audited.
func fixedPriority(j *job.Job) string {
	if j.FixedPriority {
		return FormatUint(j.Priority)
	}
	return ""
}

// requestFields returns the audited fields of r.
func requestFields(r *job.Request) (fields []Field) {
	for i := range field.All {
		if f := &field.All[i]; isAudited(f) {
			fields = append(fields, Field{f.Update, formatValue(f.In(r))})
		}
	}
	return fields
}

func formatValue(value any) string {
	switch v := value.(type) {
	case bool:
		return formatBool(v)
	case []string:
		return FormatList(v)
	case job.Time:
		return FormatTime(v)
	case job.Minutes:
		return formatMinutes(v)
	case job.Memory:
		return formatMemory(v)
	}
	return fmt.Sprint(value)
}

// Account returns the audited fields of an account.
func Account(a *accounting.Account) []Field {
	if a == nil {
		return nil
	}
	usersCoordinate := ""
	if a.UsersAreCoords {
		usersCoordinate = "yes"
	}
	return []Field{
		{"Name", a.Name}, {"Description", a.Description}, {"Organization", a.Organization},
		{"Coordinators", FormatList(a.Coordinators)}, {"UsersCoordinate", usersCoordinate},
	}
}

// User returns the audited fields of a user.
func User(u *accounting.User) []Field {
	if u == nil {
		return nil
	}
	return []Field{
		{"Name", u.Name}, {"DefaultAccount", u.DefaultAccount}, {"AdminLevel", u.Admin.String()},
		{"WCKeys", FormatList(u.WCKeys)}, {"DefaultWCKey", u.DefaultWCKey},
	}
}

// Association returns the audited fields of an association, including its limits.
func Association(a *accounting.Association) []Field {
	if a == nil {
		return nil
	}
	return append([]Field{
		{"Account", a.Account}, {"User", a.User}, {"Partition", a.Partition}, {"Parent", a.Parent}, {"Fairshare", FormatUint(a.Shares)},
		{"Priority", formatBound(a.Priority)}, {"QOS", FormatList(a.QOS)}, {"DefaultQOS", a.DefaultQOS}, {"Comment", a.Comment},
		{"GuaranteedTRES", formatTRES(a.GuaranteedTRES)}, {"Groups", FormatList(a.Groups)},
		{"BudgetHours", accounting.FormatBudget(a.Limits.Budget)}, {"BudgetPeriod", a.Limits.BudgetPeriod.String()},
	}, limitFields(&a.Limits)...)
}

func limitFields(l *accounting.Limits) []Field {
	return []Field{
		{"GrpJobs", formatBound(l.GrpJobs)}, {"GrpSubmit", formatBound(l.GrpSubmit)}, {"GrpTRES", formatTRES(l.GrpTRES)}, {"MaxJobs", formatBound(l.MaxJobs)},
		{"MaxSubmit", formatBound(l.MaxSubmit)}, {"MaxTRES", formatTRES(l.MaxTRES)}, {"MaxWall", formatBound(l.MaxWall)},
		{"GrpTRESMins", formatTRES(l.GrpTRESMins)}, {"GrpWall", formatBound(l.GrpWall)}, {"MaxTRESMins", formatTRES(l.MaxTRESMins)},
		{"GrpTRESRunMins", formatTRES(l.GrpTRESRunMins)}, {"MaxTRESPerNode", formatTRES(l.MaxTRESPerNode)},
		{"MinPrioThresh", formatBound(l.MinPrio)}, {"GrpJobsAccrue", formatBound(l.GrpJobsAccrue)}, {"MaxJobsAccrue", formatBound(l.MaxJobsAccrue)},
	}
}

func scopedLimitFields(scope string, p *accounting.MemberLimits) []Field {
	return []Field{
		{"MaxJobs" + scope, formatBound(p.Jobs)}, {"MaxSubmit" + scope, formatBound(p.Submit)}, {"MaxTRES" + scope, formatTRES(p.TRES)},
		{"MaxTRESRunMins" + scope, formatTRES(p.TRESRunMins)}, {"MaxJobsAccrue" + scope, formatBound(p.JobsAccrue)},
	}
}

// QOS returns the audited fields of a QOS, including its limits.
func QOS(q *accounting.QOS) []Field {
	if q == nil {
		return nil
	}
	out := []Field{
		{"Name", q.Name}, {"Description", q.Description}, {"Priority", FormatUint(q.Priority)}, {"Flags", q.Flags.String()},
		{"UsageFactor", formatBound(q.UsageFactor)}, {"LimitFactor", formatBound(q.LimitFactor)}, {"UsageThreshold", formatBound(q.UsageThreshold)}, {"MinTRES", formatTRES(q.MinTRES)},
		{"Preempt", FormatList(q.Preempt)}, {"PreemptMode", q.PreemptModeString()}, {"GraceTime", FormatUint(q.GraceTime)},
		{"PreemptExemptTime", formatBound(q.PreemptExemptTime)},
	}
	out = append(out, limitFields(&q.Limits)...)
	out = append(out, scopedLimitFields("PerUser", &q.PerUser)...)
	return append(out, scopedLimitFields("PerAccount", &q.PerAccount)...)
}

// Resource returns the audited fields of a resource.
func Resource(r *accounting.Resource) []Field {
	if r == nil {
		return nil
	}
	return []Field{
		{"Name", r.LicenseName()}, {"Description", r.Description}, {"ServerType", r.ServerType},
		{"Count", FormatUint(r.Count)}, {"Total", FormatUint(r.Total())}, {"LastConsumed", FormatUint(r.LastConsumed)},
	}
}
