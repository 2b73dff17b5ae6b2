package auditfields

import (
	"strconv"
	"strings"

	"muster/accounting"
	"muster/internal/hostlist"
	"muster/job"
	"muster/partition"
)

// JobName is a job's id, or of a task of an array that has a record of its own, the
// array's and its index.
func JobName(j *job.Job) string {
	switch {
	case j.Array.JobID == 0:
		return Number(j.ID)
	case j.Array.Task == job.NoTask:
		return Number(j.Array.JobID)
	}
	return Number(j.Array.JobID) + "_" + Number(j.Array.Task)
}

// Number is a number in decimal digits.
func Number[T ~uint8 | ~uint16 | ~uint32 | ~uint64](n T) string {
	return strconv.FormatUint(uint64(n), 10)
}

func bound(b accounting.Bound) string {
	if n, ok := b.Get(); ok {
		return Number(n)
	}
	return ""
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// List is names with commas between them.
func List(names []string) string { return strings.Join(names, ",") }

// Time is a moment in UTC, whatever the zone of the replica.
func Time(t job.Time) string {
	if t == 0 {
		return ""
	}
	return t.Std().UTC().Format("2006-01-02T15:04:05Z")
}

func minutes(m job.Minutes) string {
	if m == job.Unlimited {
		return "UNLIMITED"
	}
	return Number(m)
}

func amounts(l accounting.Amounts) string {
	var out []string
	for _, a := range l {
		out = append(out, a.Name+"="+Number(a.Count))
	}
	return List(out)
}

func memory(m job.Memory) string {
	per := [...]string{"", " MB a node", " MB a CPU", " MB a GPU"}[min(m.Per, job.MemoryPerGPU)]
	if per == "" {
		return ""
	}
	return Number(m.MB) + per
}

// Node describes a node; nil: nothing. So do the others below.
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
	}
	for _, f := range flags {
		if n.Admin&f.flag != 0 {
			state += "+" + f.word
		}
	}
	return []Field{
		{"State", state}, {"Reason", n.Reason}, {"Weight", Number(n.Weight)}, {"AvailableFeatures", List(n.Features)},
		{"ActiveFeatures", List(n.Active)}, {"Comment", n.Comment}, {"Extra", n.Extra},
	}
}

// Partition describes a partition.
func Partition(p *partition.Partition) []Field {
	if p == nil {
		return nil
	}
	state := [...]string{"UP", "DOWN", "DRAIN", "INACTIVE"}[min(p.State, partition.PartitionInactive)]
	fence := [...]string{"timeout", "proof", "lease"}[min(p.Fence, partition.FenceLease)]
	var weights []string
	for _, w := range p.Billing {
		weights = append(weights, w.TRES+"="+Number(w.Weight))
	}
	return []Field{
		{"Nodes", p.NodeList}, {"State", state}, {"Default", yes(p.Default)}, {"MaxTime", minutes(p.MaxTime)},
		{"DefaultTime", minutes(p.DefaultTime)}, {"MaxNodes", Number(p.MaxNodes)}, {"MinNodes", Number(p.MinNodes)},
		{"PriorityTier", Number(p.PriorityTier)}, {"PriorityJobFactor", Number(p.JobFactor)}, {"DefMem", memory(p.DefMemory)},
		{"MaxMem", memory(p.MaxMemory)}, {"MaxCPUsPerNode", Number(p.MaxCPUsNode)}, {"OverSubscribe", p.OverSubscribe},
		{"AllowAccounts", List(p.AllowAccounts)}, {"DenyAccounts", List(p.DenyAccounts)}, {"AllowGroups", List(p.AllowGroups)},
		{"AllowQos", List(p.AllowQOS)}, {"DenyQos", List(p.DenyQOS)}, {"QoS", p.QOS}, {"Hidden", yes(p.Hidden)},
		{"RootOnly", yes(p.RootOnly)}, {"ReqResv", yes(p.ReqResv)}, {"DisableRootJobs", yes(p.DisableRoot)}, {"LLN", yes(p.LLN)},
		{"PreemptMode", p.PreemptMode}, {"GraceTime", Number(p.GraceTime)}, {"Fence", fence}, {"Alternate", p.Alternate},
		{"TRESBillingWeights", List(weights)}, {"Topology", p.Topology},
	}
}

// Reservation describes a reservation, with the names of its nodes.
func Reservation(v *partition.Reservation, nodes []string) []Field {
	if v == nil {
		return nil
	}
	var licenses []string
	for _, l := range v.Licenses {
		licenses = append(licenses, l.Name+":"+Number(l.Count))
	}
	delay := ""
	if v.MaxStartDelay > 0 {
		delay = Number(v.MaxStartDelay) + "s"
	}
	return []Field{
		{"StartTime", Time(v.Start)}, {"EndTime", Time(v.End)}, {"Nodes", hostlist.Compress(nodes)}, {"Users", List(v.Users)},
		{"Accounts", List(v.Accounts)}, {"Groups", List(v.Groups)}, {"QOS", List(v.QOS)}, {"PartitionName", v.Partition},
		{"Flags", List(v.Flags)}, {"Features", v.Features}, {"CoreCnt", Number(v.CoreCount)}, {"Licenses", List(licenses)}, {"Comment", v.Comment},
		{"MaxStartDelay", delay},
	}
}

// Job describes a job and what it asks for.
func Job(j *job.Job) []Field {
	if j == nil {
		return nil
	}
	return append(jobStateFields(j), requestFields(j.Request)...)
}

func jobStateFields(j *job.Job) []Field {
	held := [...]string{"no", "by user", "by administrator"}[min(j.Held, job.HeldByAdmin)]
	ending := ""
	if j.Cancel != nil {
		ending = job.Word(j.Cancel.To, j.Cancel.Flags, false)
	}
	deps := ""
	for i := range j.Deps {
		d := &j.Deps[i]
		deps += Number(uint8(d.Kind)) + ":" + Number(d.On) + ":" + Number(d.Task) + " "
	}
	return []Field{
		{"JobState", job.Word(j.State, j.Flags, false)}, {"Ending", ending}, {"Held", held}, {"Priority", setPriority(j)},
		{"TimeLimit", minutes(max(j.Times.Limit, j.Request.Timing.Limit))}, {"Account", j.Account}, {"QOS", j.QOS},
		{"ArrayTaskThrottle", Number(j.Array.Limit)}, {"Dependencies", strings.TrimSpace(deps)},
	}
}

// setPriority is a priority that somebody has set; others change all the time.
func setPriority(j *job.Job) string {
	if j.FixedPriority {
		return Number(j.Priority)
	}
	return ""
}

func requestFields(r *job.Request) []Field {
	begin := ""
	if r.Timing.Begin != 0 {
		begin = Time(r.Timing.Begin)
	}
	s := &r.Size
	p := &r.Place
	return []Field{
		{"JobName", r.Name}, {"Partition", List(r.Partitions)}, {"WCKey", r.WCKey}, {"Comment", r.Comment},
		{"AdminComment", r.AdminComment}, {"Extra", r.Extra}, {"ReservationName", r.Reservation}, {"Licenses", r.Licenses},
		{"Nice", strconv.FormatInt(int64(r.Nice), 10)}, {"SiteFactor", Number(r.SitePriority)}, {"Requeue", yes(r.Requeue)},
		{"NumNodes", Number(s.MinNodes) + "-" + Number(s.MaxNodes)}, {"NumTasks", Number(s.Tasks)}, {"CPUs/Task", Number(s.CPUsPerTask)},
		{"NtasksPerNode", Number(s.TasksPerNode)}, {"MinCPUsNode", Number(s.MinCPUsPerNode)}, {"CoreSpec", Number(s.CoreSpec)},
		{"ThreadSpec", Number(s.ThreadSpec)}, {"MinMemory", memory(r.Memory)}, {"MinTmpDisk", Number(p.TmpDiskMB)},
		{"TresPerNode", r.Gres.PerNode.String()}, {"TresPerJob", r.Gres.PerJob.String()}, {"TresPerTask", r.Gres.PerTask.String()},
		{"Features", p.Constraint}, {"Prefer", p.Prefer}, {"ReqNodeList", hostlist.Compress(p.Nodes)}, {"ExcNodeList", hostlist.Compress(p.Exclude)},
		{"OverSubscribe", Number(uint8(p.Sharing))}, {"Contiguous", yes(p.Contiguous)}, {"Switches", Number(p.Switches)},
		{"TimeMin", minutes(r.Timing.MinLimit)}, {"StartTime", begin}, {"Deadline", Time(r.Timing.Deadline)},
		{"StdIn", r.Batch.Stdin}, {"StdOut", r.Batch.Stdout}, {"StdErr", r.Batch.Stderr}, {"WorkDir", r.Batch.WorkDir},
		{"MailType", Number(r.Mail.Types)}, {"MailUser", r.Mail.User},
	}
}

// Account describes an account.
func Account(a *accounting.Account) []Field {
	if a == nil {
		return nil
	}
	return []Field{{"Name", a.Name}, {"Description", a.Description}, {"Organization", a.Organization}, {"Coordinators", List(a.Coordinators)}, {"UsersCoordinate", map[bool]string{true: "yes"}[a.UsersCoordinate]}}
}

// User describes a user.
func User(u *accounting.User) []Field {
	if u == nil {
		return nil
	}
	return []Field{{"Name", u.Name}, {"DefaultAccount", u.Default}, {"AdminLevel", u.Admin.String()}, {"WCKeys", List(u.WCKeys)}, {"DefaultWCKey", u.DefaultWCKey}}
}

// Association describes an association with its limits.
func Association(a *accounting.Association) []Field {
	if a == nil {
		return nil
	}
	return append([]Field{
		{"Account", a.Account}, {"User", a.User}, {"Partition", a.Partition}, {"Parent", a.Parent}, {"Fairshare", Number(a.Shares)},
		{"Priority", bound(a.Priority)}, {"QOS", List(a.QOS)}, {"DefaultQOS", a.Default},
	}, limitFields(&a.Limits)...)
}

func limitFields(l *accounting.Limits) []Field {
	return []Field{
		{"GrpJobs", bound(l.GrpJobs)}, {"GrpSubmit", bound(l.GrpSubmit)}, {"GrpTRES", amounts(l.GrpTRES)}, {"MaxJobs", bound(l.MaxJobs)},
		{"MaxSubmit", bound(l.MaxSubmit)}, {"MaxTRES", amounts(l.MaxTRES)}, {"MaxWall", bound(l.MaxWall)},
		{"GrpTRESMins", amounts(l.GrpTRESMins)}, {"GrpWall", bound(l.GrpWall)}, {"MaxTRESMins", amounts(l.MaxTRESMins)},
		{"GrpTRESRunMins", amounts(l.GrpTRESRunMins)}, {"MaxTRESPerNode", amounts(l.MaxTRESPerNode)},
		{"MinPrioThresh", bound(l.MinPrio)}, {"GrpJobsAccrue", bound(l.GrpJobsAccrue)}, {"MaxJobsAccrue", bound(l.MaxJobsAccrue)},
	}
}

func partFields(per string, p *accounting.Part) []Field {
	return []Field{
		{"MaxJobs" + per, bound(p.Jobs)}, {"MaxSubmit" + per, bound(p.Submit)}, {"MaxTRES" + per, amounts(p.TRES)},
		{"MaxTRESRunMins" + per, amounts(p.TRESRunMins)}, {"MaxJobsAccrue" + per, bound(p.JobsAccrue)},
	}
}

// QOS describes a quality of service with its limits.
func QOS(q *accounting.QOS) []Field {
	if q == nil {
		return nil
	}
	out := []Field{
		{"Name", q.Name}, {"Description", q.Description}, {"Priority", Number(q.Priority)}, {"Flags", q.Flags.String()},
		{"UsageFactor", bound(q.UsageFactor)}, {"LimitFactor", bound(q.LimitFactor)}, {"UsageThreshold", bound(q.UsageThreshold)}, {"MinTRES", amounts(q.MinTRES)},
		{"Preempt", List(q.Preempt)}, {"PreemptMode", q.PreemptText()}, {"GraceTime", Number(q.GraceTime)},
		{"PreemptExemptTime", bound(q.Exempt)},
	}
	out = append(out, limitFields(&q.Limits)...)
	return append(append(out, partFields("PerUser", &q.PerUser)...), partFields("PerAccount", &q.PerAccount)...)
}
