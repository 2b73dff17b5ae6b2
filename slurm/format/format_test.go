package format

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/api"
	"muster/gres"
	"muster/internal/taskset"
	"muster/job"
	"muster/partition"
	"muster/slurm"
)

var testNow = time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)

func testContext(t *testing.T) *Context {
	t.Helper()
	times, err := slurm.NewTimeFormat("", testNow)
	if err != nil {
		t.Fatal(err)
	}
	return &Context{Now: job.NewTime(testNow), Times: times, Unit: slurm.AutoExact, Cluster: "test"}
}

func minutesFromNow(minutes int) job.Time {
	return job.NewTime(testNow.Add(time.Duration(minutes) * time.Minute))
}

// heldJob returns a pending job held by its user.
func heldJob() *api.JobRecord {
	return &api.JobRecord{
		ID: 61, State: job.Pending, Name: "longjobname", Owner: api.JobOwner{User: "alice", Group: "users", UID: 1001, GID: 100},
		Partition: "debug", Account: "phys", QOS: "normal", Reason: job.ReasonJobHeldUser, Held: job.HeldByUser,
		Count: api.JobCount{Nodes: 1, MaxNodes: 2, CPUs: 6, Tasks: 2}, Memory: job.Memory{Per: job.MemoryPerCPU, MB: 100},
		Times:     job.Times{Submit: minutesFromNow(-10), Limit: 9},
		Request:   &job.Request{Comment: "URL", Size: job.Size{CPUsPerTask: 3, Tasks: 2}, Requeue: true, Batch: job.Batch{WorkDir: "/home/alice", Command: "/home/alice/a.sh", SubmitHost: "login"}, SubmitLine: "sbatch a.sh"},
		Requested: job.Resources{CPUs: 6, MemoryMB: 600, Nodes: 1, Billing: 6},
	}
}

// runningJob returns an array task running on two nodes.
func runningJob() *api.JobRecord {
	return &api.JobRecord{
		ID: 9, Array: api.JobArray{JobID: 7, Task: 3, Limit: 2}, State: job.Running, Name: "env", Priority: 10152,
		Owner: api.JobOwner{User: "bob", Group: "users", UID: 1002, GID: 100}, Partition: "gpu", Account: "bio", QOS: "normal", Nodes: "n[03-04]", BatchHost: "n03",
		Count: api.JobCount{Nodes: 2, MaxNodes: 2, CPUs: 4, Tasks: 4}, Memory: job.Memory{Per: job.MemoryPerNode, MB: 1024},
		Times: job.Times{Submit: minutesFromNow(-70), Eligible: minutesFromNow(-70), Start: minutesFromNow(-65), End: minutesFromNow(55), Limit: 120},
		Request: &job.Request{Size: job.Size{Tasks: 4}, GRES: job.GRESRequest{PerNode: gres.Spec{{Name: "gpu", Count: 2}}},
			Batch: job.Batch{WorkDir: "/home/bob", Stdout: "out.%A_%a"}},
		Requested: job.Resources{CPUs: 4, MemoryMB: 2048, Nodes: 2, Billing: 4, GRES: []gres.Item{{Name: "gpu", Count: 4}}},
		Used:      job.Resources{CPUs: 4, MemoryMB: 2048, Nodes: 2, Billing: 4, GRES: []gres.Item{{Name: "gpu", Count: 4}}},
		Alloc:     &job.Allocation{CPUs: 4, Nodes: []job.Share{{Node: 3, Name: "n03", CPUs: 2, MemoryMB: 1024}, {Node: 4, Name: "n04", CPUs: 2, MemoryMB: 1024}}},
		End:       &job.Result{Usage: job.Usage{UserUS: 14_000, SystemUS: 2_000, MaxRSSKB: 2876}},
	}
}

func formatRows(t *testing.T, table Table[api.JobRecord], jobs ...*api.JobRecord) string {
	t.Helper()
	out := table.AppendHeader(nil)
	for _, r := range jobs {
		out = table.AppendRow(out, testContext(t), r)
	}
	return string(out)
}

// The expected output is that of Slurm's squeue for the same values.
func TestSqueueLetters(t *testing.T) {
	fields := JobFields()
	for _, c := range []struct{ format, want string }{
		{"%.18i %.9P %.8j %.8u %.2t %.10M %.6D %R",
			"             JOBID PARTITION     NAME     USER ST       TIME  NODES NODELIST(REASON)\n" +
				"                61     debug longjobn    alice PD       0:00      1 (JobHeldUser)\n" +
				"               7_3       gpu      env      bob  R    1:05:00      2 n[03-04]\n"},
		{"k=%k,%A;", "k=COMMENT,JOBID;\nk=URL,61;\nk=(null),9;\n"},
		{"[%14j][%.14j][%4j][%.4j]", "[NAME          ][          NAME][NAME][NAME]\n[longjobname   ][   longjobname][long][long]\n[env           ][           env][env ][ env]\n"},
		{"%i|%l|%C|%r|%a|%m|%c|%Q|%v|%L|%h", "JOBID|TIME_LIMIT|CPUS|REASON|ACCOUNT|MIN_MEMORY|MIN_CPUS|PRIORITY|RESERVATION|TIME_LEFT|OVER_SUBSCRIBE\n" +
			"61|9:00|6|JobHeldUser|phys|100M|3|0|(null)|9:00|NO\n7_3|2:00:00|4|None|bio|1G|1|10152|(null)|55:00|NO\n"},
		{"%F %K %p %S %e %b", "ARRAY_JOB_ID ARRAY_TASK_ID PRIORITY START_TIME END_TIME TRES_PER_NODE\n61 N/A 0.00000000000000 N/A N/A N/A\n" +
			"7 3 0.00000236369669 2026-12-01T10:55:00 2026-12-01T12:55:00 gres/gpu:2\n"},
		{"%(", "%(\n%(\n%(\n"},
	} {
		if got := formatRows(t, ParseLetterFormat(c.format, fields), heldJob(), runningJob()); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.format, got, c.want)
		}
	}
	if bad := ParseLetterFormat("%i %( %7?", fields).Unknown; strings.Join(bad, "") != "(?" {
		t.Errorf("unknown letters are %q", bad)
	}
}

func TestSqueueNames(t *testing.T) {
	fields := JobFields()
	for _, c := range []struct{ format, want string }{
		{"Name:6,State:.10,USERNAME:7,NumCPUs:3", "NAME       STATEUSER   CPU\nlongjo   PENDINGalice  6  \nenv      RUNNINGbob    4  \n"},
		{"JobID,Name", "JOBID               NAME                \n61                  longjobname         \n9                   env                 \n"},
		{"jobid:|,state:<>,nodelist:.9;", "JOBID|STATE<> NODELIST;\n61|PENDING<>         ;\n9|RUNNING<> n[03-04];\n"},
		{"tres-alloc:60", "TRES_ALLOC                                                  \ncpu=6,mem=600M,node=1,billing=6                             \ncpu=4,mem=2G,node=2,billing=4,gres/gpu=4                    \n"},
	} {
		if got := formatRows(t, ParseNameFormat(c.format, fields), heldJob(), runningJob()); got != c.want {
			t.Errorf("%s:\n%s\nwant\n%s", c.format, got, c.want)
		}
	}
	if bad := ParseNameFormat("jobid,nosuchfield:5", fields).Unknown; len(bad) != 1 || bad[0] != "nosuchfield" {
		t.Errorf("unknown names are %q", bad)
	}
	if n := ParseLetterFormat("%.18i %.9P %j %u %t %M %D %R", fields); n.Needs() != 0 {
		t.Errorf("default format needs optional record parts %b, want none", n.Needs())
	}
}

func TestOrderAndArrays(t *testing.T) {
	rest := &api.JobRecord{ID: 7, Array: api.JobArray{JobID: 7, Pending: "1-2,5", Limit: 2}, State: job.Pending, Name: "env", Partition: "gpu", Reason: job.ReasonJobArrayTaskLimit}
	single := *rest
	single.ID = 10
	single.Array = api.JobArray{JobID: 7, Task: 4, Limit: 2}
	single.Reason = job.ReasonJobHeldUser
	ids := func(jobs []*api.JobRecord) string {
		var s []string
		for _, r := range jobs {
			s = append(s, string(AppendJobID(nil, r)))
		}
		return strings.Join(s, " ")
	}
	if got := ids(splitArrays([]*api.JobRecord{runningJob(), rest})); got != "7_3 7_1 7_2 7_5" {
		t.Errorf("split: %s", got)
	}
	joined := JoinArrays([]*api.JobRecord{runningJob(), rest, &single})
	if got := ids(joined); got != "7_3 7_[1-2,4-5%2]" {
		t.Errorf("joined: %s", got)
	}
	if got := Reason(joined[1]); got != "JobArrayTaskLimit,JobHeldUser" {
		t.Errorf("joined reason: %s", got)
	}
	for order, want := range map[string]string{"": "61 7_3", "i": "7_3 61", "-i": "61 7_3", "l,i": "61 7_3", "-l": "7_3 61", "u": "61 7_3", "-p": "7_3 61", "M,-i": "61 7_3"} {
		o, err := ParseJobOrder(order)
		if err != nil {
			t.Fatal(err)
		}
		jobs := []*api.JobRecord{runningJob(), heldJob()}
		sortJobs(o, jobs, testContext(t))
		if got := ids(jobs); got != want {
			t.Errorf("-S %s: %s, want %s", order, got, want)
		}
	}
	later := heldJob()
	later.ID++
	jobs := []*api.JobRecord{heldJob(), later}
	if o, _ := ParseJobOrder(""); o != nil {
		sortJobs(o, jobs, testContext(t))
	}
	if got := ids(jobs); got != "62 61" {
		t.Errorf("equal held jobs: got %s, want 62 61", got)
	}
	if _, err := ParseJobOrder("i,?"); err == nil || err.Error() != "Invalid sort specification: ?" {
		t.Errorf("got error %v, want an invalid sort specification", err)
	}
}

// Missing values are printed as (null), which programs that split at blanks rely on.
func TestShowJobWithoutAccount(t *testing.T) {
	r := runningJob()
	r.Account = ""
	r.QOS = ""
	if got := string(AppendJob(nil, testContext(t), r, true, false)); !strings.Contains(got, " Account=(null) QOS=(null) ") {
		t.Errorf("got %s", got)
	}
}

func TestPendingTasks_Truncates(t *testing.T) {
	r := &api.JobRecord{Array: api.JobArray{JobID: 1, Pending: strings.Repeat("10,", 40) + "10"}}
	got := PendingTasks(r, false)
	if len(got) > 64 || !strings.HasSuffix(got, ",...") {
		t.Errorf("got %q", got)
	}
	if whole := PendingTasks(r, true); whole != r.Array.Pending {
		t.Errorf("whole list is %q", whole)
	}
}

func TestShowJob(t *testing.T) {
	x := testContext(t)
	got := string(AppendJob(nil, x, runningJob(), false, true))
	for _, line := range []string{
		"JobId=9 ArrayJobId=7 ArrayTaskId=3 ArrayTaskThrottle=2 JobName=env\n",
		"\n   UserId=bob(1002) GroupId=users(100) MCS_label=N/A\n   Priority=10152 Nice=0 Account=bio QOS=normal\n   JobState=RUNNING Reason=None Dependency=(null)\n",
		"\n   RunTime=01:05:00 TimeLimit=02:00:00 TimeMin=N/A\n",
		"\n   NodeList=n[03-04]\n   BatchHost=n03\n   NumNodes=2 NumCPUs=4 NumTasks=4 CPUs/Task=1 ReqB:S:C:T=0:0:*:*\n   ReqTRES=cpu=4,mem=2G,node=2,billing=4,gres/gpu=4\n   AllocTRES=cpu=4,mem=2G,node=2,billing=4,gres/gpu=4\n",
		"\n   MinCPUsNode=1 MinMemoryNode=1G MinTmpDiskNode=0\n   Features=(null) DelayBoot=00:00:00\n",
		"\n     Nodes=n03 CPU_IDs= Mem=1024 GRES=\n",
		"\n   StdErr=\n   StdIn=/dev/null\n   StdOut=/home/bob/out.7_3\n   TresPerNode=gres/gpu:2\n\n",
	} {
		if !strings.Contains(got, line) {
			t.Errorf("missing %q in\n%s", line, got)
		}
	}
	one := string(AppendJob(nil, x, heldJob(), true, false))
	if strings.Count(one, "\n") != 1 || !strings.Contains(one, " NumNodes=1-2 NumCPUs=6 NumTasks=2 CPUs/Task=3 ") || !strings.Contains(one, " MinCPUsNode=3 MinMemoryCPU=100M ") || !strings.Contains(one, " TresPerTask=cpu=3\n") {
		t.Errorf("one line: %s", one)
	}
}

func TestSacctTable(t *testing.T) {
	columns, err := ParseAcctColumns("jobid,jobname,partition,account,alloccpus,state,exitcode")
	if err != nil {
		t.Fatal(err)
	}
	table := &AcctTable{Columns: columns, Delimiter: "|"}
	r := runningJob()
	r.Array = api.JobArray{}
	r.Name = "interactive"
	r.State = job.Cancelled
	r.Times.End = minutesFromNow(-5)
	r.End.CancelledBy = 1001
	r.End.UserCancelled = true
	r.End.Signal = 15
	print := func() string {
		out := table.AppendHeader(nil)
		out = table.AppendRow(out, testContext(t), &AcctRow{Job: withPeriod(*r, testContext(t).Now)})
		for _, s := range Steps(r) {
			out = table.AppendRow(out, testContext(t), &AcctRow{Job: withPeriod(*r, testContext(t).Now), Step: &s})
		}
		return string(out)
	}
	want := "JobID           JobName  Partition    Account  AllocCPUS      State ExitCode \n" +
		"------------ ---------- ---------- ---------- ---------- ---------- -------- \n" +
		"9            interacti+        gpu        bio          4 CANCELLED+      0:0 \n" +
		"9.batch           batch                   bio          2  CANCELLED     0:15 \n"
	if got := print(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	table.Columns, _ = ParseAcctColumns("jobid%3,exitcode%5")
	if string(table.AppendHeader(nil)) != "Job ExitC \n--- ----- \n" {
		t.Errorf("truncated headers: got %q", table.AppendHeader(nil))
	}
	table.Columns, _ = ParseAcctColumns("JobID,State%30,TotalCPU,MaxRSS,Elapsed,ReqMem,AllocTRES,NodeList")
	table.Parsable = DelimiterBetween
	want = "JobID|State|TotalCPU|MaxRSS|Elapsed|ReqMem|AllocTRES|NodeList\n" +
		"9|CANCELLED by 1001|00:00.016||01:00:00|2G|billing=4,cpu=4,gres/gpu=4,mem=2G,node=2|n[03-04]\n" +
		"9.batch|CANCELLED|00:00.016|2876K|01:00:00||cpu=2,mem=1G,node=1|n03\n"
	if got := print(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if _, err := ParseAcctColumns("jobid,nosuchfield"); err == nil || err.Error() != `Invalid field requested: "nosuchfield"` {
		t.Errorf("got error %v, want an invalid field", err)
	}
	names := map[string]bool{}
	for _, f := range AcctFields() {
		if names[f.Name] {
			t.Errorf("%s is defined twice", f.Name)
		}
		names[f.Name] = true
	}
	if len(names) != 123 {
		t.Errorf("got %d fields, want 123", len(names))
	}
}

// sinfo lists partitions in configuration order and groups nodes by state.
func TestSinfo(t *testing.T) {
	shape := partition.Hardware{Boards: 1, Sockets: 1, CoresPerSocket: 8, ThreadsPerCore: 1, CPUs: 8, MemoryMB: 4000}
	nodes := []api.NodeRecord{
		{Name: "n1", Base: api.NodeIdle, Shape: shape, Features: []string{"fast"}}, {Name: "n2", Base: api.NodeMixed, Shape: shape, Used: job.Resources{CPUs: 3}, Features: []string{"fast"}},
		{Name: "n3", Base: api.NodeIdle, Flags: api.NodeDrain, Shape: shape, Reason: "bad disk", ReasonBy: "root", ReasonAt: minutesFromNow(-1)},
		{Name: "n4", Base: api.NodeIdle, Shape: shape},
	}
	debug := &api.PartitionRecord{Name: "debug", Default: true, State: "UP", MaxTime: 1440, NodeNames: []string{"n1", "n2", "n3", "n4"}}
	down := &api.PartitionRecord{Name: "down", State: "DOWN", NodeNames: []string{"n4"}}
	print := func(format string, g Grouping, byNode bool, keep func(*api.NodeRecord) bool) string {
		table := ParseLetterFormat(format, NodeFields())
		for _, c := range table.Columns {
			if c.Field != nil {
				g.Fields = append(g.Fields, c.Field)
			}
		}
		lines := g.Groups([]*api.PartitionRecord{debug, down}, nodes, keep)
		if bad, ok := SortGroups(lines, "", byNode); !ok {
			t.Fatalf("%c is not a sort letter", bad)
		}
		var out []byte
		for _, l := range lines {
			out = table.AppendRow(out, testContext(t), l)
		}
		return string(out)
	}
	all := func(*api.NodeRecord) bool { return true }
	for _, c := range []struct {
		format string
		g      Grouping
		byNode bool
		keep   func(*api.NodeRecord) bool
		want   string
	}{
		{"%9P %.5a %.10l %.6D %.6t %N", Grouping{}, false, all, "debug*       up 1-00:00:00      1  drain n3\ndebug*       up 1-00:00:00      1    mix n2\ndebug*       up 1-00:00:00      2   idle n[1,4]\ndown       down   infinite      1   idle n4\n"},
		{"%P|%C|%A|%F|%c|%z|%s", Grouping{}, false, all, "debug*|3/21/8/32|1/2|1/2/1/4|8|1:8:1|1-infinite\ndown|0/8/0/8|0/1|0/1/0/1|8|1:8:1|1-infinite\n"},
		{"%E|%u|%N", Grouping{NoPartition: true}, false, func(n *api.NodeRecord) bool { return n.Reason != "" }, "bad disk|root|n3\n"},
		{"%N %P %t", Grouping{ByNode: true, NoPartition: true}, true, func(n *api.NodeRecord) bool { return n.Name == "n4" }, "n4 debug* idle\n"},
		{"%N %P %T", Grouping{ByNode: true}, true, all, "n1 debug* idle\nn2 debug* mixed\nn3 debug* drained\nn4 debug* idle\nn4 down idle\n"},
		{"%P %D %t", Grouping{}, false, func(n *api.NodeRecord) bool { return n.Name == "n1" }, "debug* 1 idle\ndown 0 n/a\n"},
	} {
		if got := print(c.format, c.g, c.byNode, c.keep); got != c.want {
			t.Errorf("%s: got\n%swant\n%s", c.format, got, c.want)
		}
	}
}

func TestNodeStates(t *testing.T) {
	for _, c := range []struct {
		base          api.NodeBase
		flags         api.NodeFlag
		long, compact string
	}{
		{api.NodeIdle, 0, "idle", "idle"}, {api.NodeIdle, api.NodeNoResponse, "idle*", "idle*"}, {api.NodeAllocated, 0, "allocated", "alloc"},
		{api.NodeMixed, api.NodePlanned, "mixed-", "mix-"}, {api.NodeIdle, api.NodePlanned, "planned", "plnd"}, {api.NodeMixed, api.NodeDrain, "draining", "drng"},
		{api.NodeIdle, api.NodeDrain | api.NodeNoResponse, "drained*", "drain*"}, {api.NodeDown, api.NodeNoResponse, "down*", "down*"},
		{api.NodeIdle, api.NodeCompleting, "completing", "comp"}, {api.NodeAllocated, api.NodeCompleting, "allocated+", "alloc+"},
		{api.NodeIdle, api.NodeMaint, "maint", "maint"}, {api.NodeMixed, api.NodeMaint, "mixed$", "mix$"}, {api.NodeIdle, api.NodeReserved, "reserved", "resv"},
		{api.NodeUnknown, api.NodeNoResponse, "unknown*", "unk*"}, {api.NodeIdle, api.NodeInvalid, "inval", "inval"}, {api.NodeAllocated, api.NodeFail, "failing", "failg"},
	} {
		if got := NodeState(c.base, c.flags, false); got != c.long {
			t.Errorf("%d %x: %s, want %s", c.base, c.flags, got, c.long)
		}
		if got := NodeState(c.base, c.flags, true); got != c.compact {
			t.Errorf("%d %x: %s, want %s", c.base, c.flags, got, c.compact)
		}
	}
	var s NodeStateSet
	if !s.Add("drained") || !s.Add("ALLOC") || s.Add("BOGUS") {
		t.Error("Add accepted or rejected the wrong state names")
	}
	if !s.Has(api.NodeIdle, api.NodeDrain) || !s.Has(api.NodeMixed, api.NodeDrain) || !s.Has(api.NodeAllocated, 0) || s.Has(api.NodeIdle, 0) {
		t.Error("filter drained,alloc matches the wrong nodes")
	}
	var idle NodeStateSet
	idle.Add("idle")
	if !idle.Has(api.NodeIdle, api.NodeDrain) || !idle.Has(api.NodeIdle, 0) || idle.Has(api.NodeMixed, 0) || idle.Has(api.NodeDown, 0) {
		t.Error("filter idle matches the wrong nodes; it must include drained nodes, as in sinfo 26.05")
	}
}

// The expected values are those that Slurm 26.05.3 shows for jobs that end in these ways.
func TestSacct_ExitStatus(t *testing.T) {
	columns, err := ParseAcctColumns("State,ExitCode")
	if err != nil {
		t.Fatal(err)
	}
	table := &AcctTable{Columns: columns, Delimiter: "|", Parsable: DelimiterBetween}
	for _, c := range []struct {
		name                   string
		state                  job.State
		code                   uint32
		signal                 uint8
		whole, batch, scontrol string
	}{
		{"limit", job.Timeout, 0, 15, "TIMEOUT|0:0\n", "CANCELLED|0:15\n", "ExitCode=0:15"},
		{"limit, trapped", job.Timeout, 7, 0, "TIMEOUT|0:0\n", "FAILED|7:0\n", "ExitCode=7:0"},
		{"scancel", job.Cancelled, 0, 15, "CANCELLED by 0|0:0\n", "CANCELLED|0:15\n", "ExitCode=0:15"},
		{"limit, exit 0", job.Timeout, 0, 0, "TIMEOUT|0:0\n", "COMPLETED|0:0\n", "ExitCode=0:0"},
		{"exit code", job.Failed, 7, 0, "FAILED|7:0\n", "FAILED|7:0\n", "ExitCode=7:0"},
		{"signal", job.Failed, 0, 11, "FAILED|0:11\n", "CANCELLED|0:11\n", "ExitCode=0:11"},
		{"memory", job.OutOfMemory, 0, 125, "OUT_OF_MEMORY|0:125\n", "OUT_OF_MEMORY|0:125\n", "ExitCode=0:125"},
	} {
		r := runningJob()
		r.State = c.state
		r.Times.End = minutesFromNow(-5)
		r.End.ExitCode = c.code
		r.End.Signal = c.signal
		r.End.UserCancelled = c.state == job.Cancelled
		step := Steps(r)[0]
		whole := string(table.AppendRow(nil, testContext(t), &AcctRow{Job: withPeriod(*r, testContext(t).Now)}))
		batch := string(table.AppendRow(nil, testContext(t), &AcctRow{Job: withPeriod(*r, testContext(t).Now), Step: &step}))
		if whole != c.whole || batch != c.batch {
			t.Errorf("%s: sacct shows %q and %q, want %q and %q", c.name, whole, batch, c.whole, c.batch)
		}
		if got := string(AppendJob(nil, testContext(t), r, true, true)); !strings.Contains(got, " "+c.scontrol+" ") {
			t.Errorf("%s: scontrol shows %s, want %s", c.name, got, c.scontrol)
		}
	}
	r := runningJob()
	r.State = job.Cancelled
	r.Flags = job.Requeued
	r.End.UserCancelled = true
	if got := string(table.AppendRow(nil, testContext(t), &AcctRow{Job: withPeriod(*r, testContext(t).Now)})); got != "REQUEUED|0:0\n" {
		t.Errorf("requeued attempt: got %q, want REQUEUED", got)
	}
	r.State = job.Preempted
	if got := string(table.AppendRow(nil, testContext(t), &AcctRow{Job: withPeriod(*r, testContext(t).Now)})); got != "PREEMPTED|0:0\n" {
		t.Errorf("preempted and requeued attempt: got %q, want PREEMPTED", got)
	}
}

func TestAppendFrag(t *testing.T) {
	node := func(frag, free uint64) *api.NodeRecord { return &api.NodeRecord{FragGPU: frag, FreeGPU: free} }
	cases := []struct {
		nodes []*api.NodeRecord
		want  string
	}{
		{nil, "n/a"},
		{[]*api.NodeRecord{node(0, 0)}, "n/a"},
		{[]*api.NodeRecord{node(0, 4000)}, "0%"},
		{[]*api.NodeRecord{node(1000, 2000), node(0, 4000), node(0, 0)}, "17%"},
	}
	for _, c := range cases {
		if got := string(appendFrag(nil, nil, &NodeGroup{Nodes: c.nodes})); got != c.want {
			t.Errorf("%d nodes: %s, want %s", len(c.nodes), got, c.want)
		}
	}
}

// A long index list travels as a set, and every output that shows all of it rebuilds it.
func TestPendingTasks_LongList(t *testing.T) {
	tasks := taskset.Union(taskset.Stride(0, 10_000, 2), taskset.Stride(1, 10_000, 4))
	r := &api.JobRecord{State: job.Pending, Array: api.JobArray{JobID: 7}}
	slurm.SetPendingTasks(&r.Array, tasks)
	if len(r.Array.Pending) > 2048 {
		t.Errorf("the record holds %d bytes of text", len(r.Array.Pending))
	}
	want := slurm.FormatTasks(tasks)
	if got := PendingTasks(r, true); got != want {
		t.Errorf("whole list: got %d bytes, want %d", len(got), len(want))
	}
	if got := PendingTasks(r, false); got != want[:60]+"..." {
		t.Errorf("default length: got %q", got)
	}
	held := &api.JobRecord{State: job.Pending, Array: api.JobArray{JobID: 7, Task: 3}}
	if got := len(splitArrays(JoinArrays([]*api.JobRecord{r, held}))); got != tasks.Len()+1 {
		t.Errorf("joined and split: got %d tasks, want %d", got, tasks.Len()+1)
	}
}

// sortJobs sorts jobs by their keys in place, and keeps the order of equal ones.
func sortJobs(o *Order, jobs []*api.JobRecord, x *Context) {
	keys := make(map[*api.JobRecord][]byte, len(jobs))
	for _, r := range jobs {
		keys[r] = o.AppendKey(nil, x, r)
	}
	slices.SortStableFunc(jobs, func(a, b *api.JobRecord) int { return bytes.Compare(keys[a], keys[b]) })
}

// splitArrays returns the results of PendingTaskRecords for all jobs.
func splitArrays(jobs []*api.JobRecord) (out []*api.JobRecord) {
	for _, r := range jobs {
		for task := range PendingTaskRecords(r) {
			out = append(out, new(*task))
		}
	}
	return out
}
