package requestfuzz

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"muster/api"
	"muster/gres"
	"muster/internal/wire"
	"muster/job"
	"muster/slurm"
)

// production generates realistic requests for one method.
type production struct {
	method   string
	weight   int
	generate func(*generator) wire.Message
}

// grammar has a production for every method that a user can send to a controller, including those
// that must be denied. A method without a realistic one gets an empty request, whose fields are left to
// mutation.
var grammar = func() []production {
	all := slices.Clone(realistic)
	for _, m := range allMethods() {
		if !slices.ContainsFunc(all, func(p production) bool { return p.method == m.Name }) {
			all = append(all, production{m.Name, 1, func(*generator) wire.Message { return m.NewRequest() }})
		}
	}
	return all
}()

var realistic = []production{
	{api.MethodSubmit.Name, 120, (*generator).submit},
	{api.MethodAllocate.Name, 15, (*generator).submit},
	{api.MethodSetCrontab.Name, 20, (*generator).crontab},
	{api.MethodChangeService.Name, 10, (*generator).changeService},
	{api.MethodUpdateJob.Name, 80, (*generator).updateJob},
	{api.MethodCancel.Name, 50, (*generator).cancel},
	{api.MethodControlJob.Name, 50, (*generator).control},
	{api.MethodStep.Name, 60, (*generator).step},
	{api.MethodStepEnd.Name, 10, func(g *generator) wire.Message {
		j := g.runningJob()
		return &api.StepEndRequest{Job: j.ID, Attempt: j.Attempt.Number, Step: g.stepID(j), ExitCode: g.Uint32N(2)}
	}},
	{api.MethodDiagnoseStep.Name, 3, func(g *generator) wire.Message {
		j := g.runningJob()
		return &api.DiagnoseStepRequest{Job: j.ID, Attempt: j.Attempt.Number, Step: g.stepID(j)}
	}},
	{api.MethodStepLimit.Name, 5, func(g *generator) wire.Message {
		j := g.runningJob()
		return &api.StepLimitRequest{Job: j.ID, Step: g.stepID(j), All: g.IntN(2) == 0, Limit: 1, Change: oneOf(g, "", "+", "-")}
	}},
	{api.MethodComplete.Name, 5, func(g *generator) wire.Message {
		return &api.CompleteRequest{Job: g.runningJob().ID, ExitCode: g.Uint32N(2)}
	}},
	{api.MethodRecordBroadcast.Name, 2, func(g *generator) wire.Message {
		return &api.RecordBroadcastRequest{Job: g.runningJob().ID, Sent: &job.Broadcast{Source: "/" + g.privateText(), Dest: "/" + g.privateText()}}
	}},
	{api.MethodPinImage.Name, 2, func(g *generator) wire.Message {
		digest := oneOf(g, "", "sha256:"+strings.Repeat("a", 64), "sha256:"+strings.Repeat("b", 64))
		return &api.PinImageRequest{Job: g.runningJob().ID, Pin: job.ImagePin{Reference: g.privateText(), Digest: digest}}
	}},
	{api.MethodWaitJob.Name, 3, func(g *generator) wire.Message {
		return &api.WaitRequest{Job: g.visibleJob().ID, Notices: g.IntN(2) == 0}
	}},
	{api.MethodReady.Name, 3, func(g *generator) wire.Message { return &api.ReadyRequest{Job: g.visibleJob().ID} }},

	{api.MethodJobs.Name, 15, func(g *generator) wire.Message { return g.jobQuery() }},
	{api.MethodAccounting.Name, 8, func(g *generator) wire.Message {
		return &api.AcctQuery{Filter: *g.jobQuery(), Duplicates: g.IntN(2) == 0}
	}},
	{api.MethodTestPlan.Name, 1, func(g *generator) wire.Message { return &api.TestPlanRequest{Nodes: "ALL"} }},
	{api.MethodTestSubmit.Name, 1, func(g *generator) wire.Message { return &api.TestSubmitRequest{Test: "disk", Nodes: g.nodeNames()} }},
	{api.MethodTestStatus.Name, 1, func(g *generator) wire.Message { return &api.TestStatusRequest{Jobs: []job.ID{g.visibleJob().ID}} }},
	{api.MethodWhy.Name, 8, func(g *generator) wire.Message { return &api.WhyRequest{Job: g.visibleJob()} }},
	{api.MethodScript.Name, 2, func(g *generator) wire.Message { return &api.ScriptRequest{Job: g.visibleJob()} }},
	{api.MethodCrontab.Name, 2, func(*generator) wire.Message { return &api.Empty{} }},
	{api.MethodAccountingList.Name, 5, func(g *generator) wire.Message {
		first, second := g.IntN(18), g.IntN(18)
		return &api.AccountingListQuery{Kinds: 1<<first | 1<<second, Deleted: g.IntN(2) == 0, OwnLimits: g.IntN(2) == 0}
	}},
	{api.MethodNodes.Name, 2, func(g *generator) wire.Message {
		return &api.NodeQuery{Names: g.nodeNames(), WithFrag: true}
	}},
	{api.MethodNodeSteps.Name, 1, func(g *generator) wire.Message { return &api.NodeStepsRequest{Node: g.nodeNames()[0]} }},
	{api.MethodCacheList.Name, 1, func(g *generator) wire.Message { return &api.CacheRequest{Nodes: g.nodeNames()} }},
	{api.MethodTop.Name, 1, func(g *generator) wire.Message {
		return &api.TopQuery{Nodes: g.nodeNames(), MaxReadingNodes: uint32(g.IntN(3))}
	}},
	{api.MethodUsage.Name, 1, func(g *generator) wire.Message {
		return &api.UsageQuery{From: g.snapshot().Now() - 86_400_000, To: g.futureTime(), Sizes: g.IntN(2) == 0}
	}},
	{api.MethodHealth.Name, 1, func(g *generator) wire.Message { return &api.HealthQuery{Nodes: g.nodeNames()[0], Limit: 10} }},
	{api.MethodClearHealth.Name, 1, func(g *generator) wire.Message { return &api.ClearHealthRequest{Nodes: g.nodeNames()[0], Check: "xid"} }},
	{api.MethodOverrideHealth.Name, 1, func(g *generator) wire.Message {
		return &api.OverrideHealthRequest{Nodes: "ALL", Cancel: g.IntN(2) == 0}
	}},
	{api.MethodResetBreaker.Name, 1, func(g *generator) wire.Message { return &api.BreakerRequest{Close: g.IntN(2) == 0, Apply: "ALL"} }},
	{api.MethodIncidents.Name, 1, func(*generator) wire.Message { return &api.IncidentQuery{} }},
	{api.MethodReliability.Name, 1, func(*generator) wire.Message { return &api.ReliabilityQuery{To: math.MaxInt64} }},

	{api.MethodUpdateNode.Name, 1, func(g *generator) wire.Message { return g.update(slurm.UpdateNode, "NodeName", "n[1-2]") }},
	{api.MethodUpdatePartition.Name, 1, func(g *generator) wire.Message { return g.update(slurm.UpdatePartition, "PartitionName", "main") }},
	{api.MethodUpdateReservation.Name, 2, func(g *generator) wire.Message { return g.update(slurm.UpdateReservation, "ReservationName", "resv") }},
	{api.MethodAccountingChange.Name, 4, (*generator).accountingChange},
}

func productionFor(method string) production {
	return grammar[slices.IndexFunc(grammar, func(p production) bool { return p.method == method })]
}

// production chooses a method by weight. Each sequence scales the weights differently.
func (g *generator) production() production {
	var chosen production
	total := 0
	for _, p := range grammar {
		weight := p.weight * []int{1, 2, 2, 6}[g.bias(p.method, 4)]
		total += weight
		if g.IntN(total) < weight {
			chosen = p
		}
	}
	return chosen
}

func (g *generator) submit() wire.Message {
	r := &api.SubmitRequest{
		Jobs:        []api.SubmitJob{g.job()},
		Script:      g.script(),
		Environment: []byte("TOKEN=" + g.privateText()),
		TestOnly:    g.chance("test only", 3),
	}
	g.tasks = taskRange{}
	switch {
	case g.chance("array", 25):
		r.Jobs[0].Array, g.tasks = g.arraySpec()
	case g.chance("heterogeneous", 8):
		for range min(g.count("components"), 127) {
			r.Jobs = append(r.Jobs, g.job())
		}
	}
	return r
}

func (g *generator) script() []byte { return []byte("#!/bin/sh\n" + g.privateText()) }

func (g *generator) job() api.SubmitJob {
	j := api.SubmitJob{Hold: g.chance("hold", 15)}
	r := &j.Request
	r.Name = g.privateText()
	r.Batch.WorkDir = "/" + g.privateText()
	if g.chance("dependency", 22) {
		j.Dependency = g.dependency()
		r.KillOnInvalidDep = favorite(g, "invalid dependency", job.Default, job.Yes)
	}
	if g.chance("texts", 15) {
		r.Comment = g.privateText()
		r.SubmitLine = "sbatch " + g.privateText()
		r.Batch.Stdout = g.privateText() + ".%j"
		r.Batch.Args = []string{g.privateText()}
	}
	if g.chance("size", 20) {
		r.Size = job.Size{MinNodes: g.Uint32N(4), Tasks: oneOf[uint32](g, 0, 4, 16), CPUsPerTask: uint16(g.IntN(3)), Overcommit: g.IntN(4) == 0}
		r.Size.MaxNodes = r.Size.MinNodes * g.Uint32N(3)
	}
	if g.chance("memory", 20) {
		r.Memory = g.memory()
	}
	if g.chance("gres", 10) {
		r.GRES = g.gres()
	}
	if g.chance("time", 15) {
		r.Timing = oneOf(g, job.Timing{Limit: 1}, job.Timing{Limit: 60, MinLimit: 2}, job.Timing{Begin: g.futureTime()}, job.Timing{Limit: 1, Deadline: g.futureTime()})
	}
	if g.chance("placement", 10) {
		r.Placement = oneOf(g, job.Placement{Constraint: g.constraint()}, job.Placement{Prefer: g.constraint()}, job.Placement{Nodes: g.nodeNames()},
			job.Placement{Exclude: g.nodeNames()}, job.Placement{Sharing: job.Exclusive}, job.Placement{Sharing: job.Oversubscribe}, job.Placement{Dist: g.distribution()})
	}
	if g.chance("partition", 15) {
		r.Partitions = oneOf(g, []string{"urgent"}, []string{"main", "urgent"})
	}
	if g.chance("qos", 8) {
		r.QOS = oneOf(g, "high", "short")
	}
	if g.chance("reservation", 3) {
		r.Reservation = "resv"
	}
	if g.chance("licenses", 5) {
		r.Licenses = "matlab:2"
	}
	if g.chance("mail", 8) {
		r.Mail = job.Mail{Types: g.Uint32N(1 << 12), User: g.privateText()}
	}
	if g.chance("site features", 4) {
		r.Options = []job.Option{{Name: "image", Value: g.privateText()}}
		r.Staging = job.Staging{In: []string{"/" + g.privateText()}, Out: []job.FileCopy{{From: "out", To: "/tmp"}}}
	}
	if g.chance("container", 5) {
		r.Container = &job.Container{Image: g.privateText(), Name: oneOf(g, "", "name", "../name")}
	}
	return j
}

func (g *generator) memory() job.Memory {
	return job.Memory{Per: oneOf(g, job.MemoryPerNode, job.MemoryPerCPU, job.MemoryPerGPU), MB: oneOf[uint64](g, 0, 1, 100, 900, 4000)}
}

func (g *generator) gres() job.GRESRequest {
	spec := gres.Spec{{Name: "gpu", Type: oneOf(g, "", "a100"), Count: g.Uint64N(3)}}
	return oneOf(g, job.GRESRequest{PerNode: spec}, job.GRESRequest{PerJob: spec, CPUsPerGPU: 2}, job.GRESRequest{PerTask: spec}, job.GRESRequest{PerSocket: spec})
}

func (g *generator) constraint() string {
	return oneOf(g, "fast", "fast&big", "fast|slow", "[fast|slow]", "[fast*1&slow*1]", "(fast|slow)&big")
}

func (g *generator) distribution() string {
	return oneOf(g, "block", "cyclic", "cyclic:block", "plane=2", "arbitrary", "*:cyclic,Pack")
}

func (g *generator) crontab() wire.Message {
	r := &api.CrontabRequest{}
	if g.IntN(8) == 0 {
		return r
	}
	r.Text = g.privateText()
	for i := range uint32(g.count("crontab entries")) {
		spec := favorite(g, "schedule", "* * * * *", "*/5 * * * *", "@hourly", "@yearly", "0 0 29 2 *")
		r.Entries = append(r.Entries, api.CrontabEntry{Cron: job.Cron{Spec: spec, FirstLine: i, LastLine: i}, Script: g.script(), Job: g.job()})
	}
	return r
}

func (g *generator) changeService() wire.Message {
	r := &api.ServiceRequest{Name: favorite(g, "service", "web", "llm"), Delete: g.chance("delete service", 10)}
	if !r.Delete {
		r.Create = g.chance("create service", 50)
		r.Submit = &api.SubmitRequest{Jobs: []api.SubmitJob{g.job()}, Script: g.script()}
	}
	return r
}

func (g *generator) updateJob() wire.Message {
	if g.chance("update by name", 4) {
		return g.update(slurm.UpdateJob, "JobName", g.privateText())
	}
	return g.update(slurm.UpdateJob, "JobId", strings.Join(g.jobSpecs(), ","))
}

// update returns an scontrol update of any of an entity's fields.
func (g *generator) update(entity slurm.Entity, key, target string) wire.Message {
	r := &api.UpdateRequest{Action: "update", Pairs: []api.Pair{{Name: key, Value: target}}}
	if entity != slurm.UpdateJob {
		r.Action = oneOf(g, "update", "create", "delete")
	}
	fields := slurm.UpdateFieldNames(entity)
	for i := range oneOf(g, 1, 1, 1, 2, 3) {
		field := favorite(g, fmt.Sprint("field", i, g.IntN(8)), fields...)
		canonical, _, _ := slurm.FindUpdateField(entity, field)
		pair := api.Pair{Name: field, Value: g.fieldValue(canonical)}
		if g.IntN(10) == 0 {
			pair.Op = oneOf(g, "+", "-")
		}
		r.Pairs = append(r.Pairs, pair)
	}
	return r
}

// fieldValue returns a value for a field of scontrol update. Fields that it does not know get
// numbers.
func (g *generator) fieldValue(field string) string {
	if g.IntN(8) == 0 {
		return oneOf(g, "", fmt.Sprint(g.boundaryNumber()))
	}
	switch field {
	case "Comment", "Extra", "JobName", "StdErr", "StdIn", "StdOut", "WorkDir", "MailUser":
		return "/" + g.privateText()
	case "Dependency":
		return g.dependency()
	case "StartTime", "EndTime", "Deadline":
		return fmt.Sprint(g.futureTime().Unix())
	case "Partition":
		return oneOf(g, "main", "urgent", "urgent,main")
	case "Account":
		return oneOf(g, "phys", "bio")
	case "QOS":
		return oneOf(g, "normal", "high", "short")
	case "ReservationName":
		return "resv"
	case "Licenses":
		return "matlab:1"
	case "Features", "Prefer":
		return g.constraint()
	case "ReqNodeList", "ExcNodeList":
		return strings.Join(g.nodeNames(), ",")
	case "TresPerJob", "TresPerNode", "TresPerSocket", "TresPerTask":
		return oneOf(g, "gres/gpu:1", "gres/gpu:0", "gpu:a100:2")
	case "MailType":
		return oneOf(g, "ALL", "ARRAY_TASKS,END", "NONE")
	case "NumNodes", "NumCPUs":
		return oneOf(g, "0", "1", "2", "1-3", "ALL")
	}
	return oneOf(g, "0", "0", "1", "2", "5", "100")
}

func (g *generator) cancel() wire.Message {
	r := &api.CancelRequest{List: g.chance("list", 10), Cron: g.chance("cancel cron", 20)}
	switch {
	case g.chance("cancel by user", 8):
		r.Users = []string{oneOf(g, users...).name}
	case g.chance("cancel by filter", 5):
		r.Partitions = []string{"main"}
		r.States = []job.State{oneOf(g, job.Pending, job.Running)}
	default:
		r.Jobs = g.jobSpecs()
	}
	if g.chance("signal", 10) {
		r.Signal = oneOf[uint8](g, 9, 10, 19)
	}
	return r
}

func (g *generator) control() wire.Message {
	r := &api.ControlRequest{Jobs: g.jobSpecs()}
	r.Verb = favorite(g, "verb", "hold", "uhold", "release", "release", "requeue", "requeuehold", "suspend", "resume", "top", "notify")
	if r.Verb == "notify" {
		r.Jobs = []string{g.runningJob().ID.String()}
		r.Text = g.privateText()
	}
	return r
}

func (g *generator) step() wire.Message {
	j := g.runningJob()
	r := &api.StepRequest{Job: j.ID, Name: g.privateText(), Relative: -1, Overlap: g.IntN(3) > 0, Exact: g.IntN(2) == 0}
	if g.chance("step size", 25) {
		r.Tasks = oneOf[uint32](g, 1, 2, 5, 500)
		r.MinNodes = g.Uint32N(3)
		r.Overcommit = g.IntN(2) == 0
	}
	if g.chance("step distribution", 40) {
		r.Dist = g.distribution()
	}
	if g.chance("step nodes", 10) && j.Alloc != nil {
		r.Nodes = []string{oneOf(g, j.Alloc.Nodes...).Name}
	}
	if g.chance("step memory", 10) {
		r.Memory = g.memory()
	}
	if g.chance("step gres", 5) {
		r.GRES = g.gres()
	}
	if g.chance("step extras", 10) {
		r.Limit = 1
		r.Ports = oneOf[int32](g, 0, 2, api.PortsByTasks)
		r.CommandLine = "srun " + g.privateText()
	}
	if g.chance("step of another kind", 5) {
		r.Step = g.stepID(j)
		*oneOf(g, &r.Attach, &r.Hidden, &r.HasStepID) = true
	}
	return r
}

func (g *generator) stepID(j *job.Job) job.StepID {
	if len(j.Attempt.Steps) == 0 {
		return oneOf(g, 0, job.BatchStep)
	}
	return oneOf(g, j.Attempt.Steps...).ID
}

// visibleJob returns a reference to a job of any user, as the target of a read.
func (g *generator) visibleJob() api.JobRef {
	if len(g.submitted) == 0 {
		return api.JobRef{ID: 1}
	}
	j := oneOf(g, g.submitted...)
	return api.JobRef{ID: j.id, Task: uint32(j.tasks.last), HasTask: j.tasks != taskRange{} && g.IntN(2) == 0}
}

func (g *generator) jobQuery() *api.JobQuery {
	q := &api.JobQuery{AnyState: true, Fields: oneOf(g, 0, api.JobAll, ^api.JobFields(0))}
	switch g.IntN(4) {
	case 0:
		for range g.count("queried jobs") {
			q.Jobs = append(q.Jobs, g.visibleJob())
		}
	case 1:
		q.Users = []string{oneOf(g, users...).name}
	case 2:
		q.Nodes = g.nodeNames()
	}
	return q
}

func (g *generator) accountingChange() wire.Message {
	r := &api.AccountingChange{Verb: oneOf(g, "modify", "modify", "add", "delete", "load"), Commit: true}
	r.Entity = oneOf(g, "user", "user", "account", "qos", "coordinator", "job")
	if r.Entity == "job" {
		r.Where = []api.Pair{{Name: "jobid", Value: g.visibleJob().ID.String()}}
		r.Set = []api.Pair{{Name: "comment", Value: g.privateText()}}
		return r
	}
	r.Names = []string{oneOf(g, users...).name}
	r.Set = []api.Pair{{Name: oneOf(g, "defaultaccount", "defaultwckey", "account", "maxjobs"), Value: oneOf(g, "bio", "phys", "1")}}
	return r
}
