package views

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"muster/accounting"
	"muster/api"
	"muster/api/convert"
	"muster/api/pb"
	v1 "muster/api/v1"
	"muster/api/viewrpc"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/jobs"
	"muster/ctld/service"
	"muster/internal/wire"
	"muster/job"
	"muster/sched"
	"muster/sched/explain"
	"muster/state"
	"muster/test/framework/handlertest"
)

// jobPageCore is a controller whose nodes record the requests for output.
type jobPageCore struct {
	*handlertest.Core
	downNode   string
	reads      []string // "node uid path"
	diagnosis  sched.Diagnosis
	explainErr error
}

func (c *jobPageCore) Diagnosis(id job.ID) (sched.Diagnosis, bool) {
	return c.diagnosis, c.diagnosis.Job == id
}
func (*jobPageCore) Live(string) (api.NodeLive, bool) { return api.NodeLive{}, false }
func (*jobPageCore) Usage(job.ID) (job.Usage, bool)   { return job.Usage{}, false }

func (c *jobPageCore) Explain(context.Context, uint32, job.ID) (*explain.Explanation, bool, error) {
	if c.explainErr != nil {
		return nil, false, c.explainErr
	}
	return &explain.Explanation{Ahead: 7}, true, nil
}

func (c *jobPageCore) SendCommand(_ context.Context, node string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	if cmd.GetActivity() != nil {
		activity := &api.NodeActivity{Activity: api.ActivityRunning, Usage: api.RecentUsage{Seconds: 60, CPUHundredths: 150}}
		return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Activity{Activity: wire.Encode(nil, activity)}}, nil
	}
	request := cmd.GetReadOutput()
	if request == nil {
		history := &pb.UsageHistory{Points: []*pb.UsagePoint{{Cpus: 1}}}
		return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_UsageHistory{UsageHistory: history}}, nil
	}
	if node == c.downNode {
		return nil, api.Errorf(api.ErrState, "node %s is not connected", node)
	}
	c.reads = append(c.reads, fmt.Sprintf("%s %d %s", node, request.Uid, request.Path))
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Output{Output: &pb.OutputChunk{}}}, nil
}

func newJobPageCore(t testing.TB, privateData ...string) *jobPageCore {
	c := &jobPageCore{Core: handlertest.New(t, admit.Methods(), jobs.Methods())}
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Permissions.PrivateData = privateData
	c.Configure(t, cluster)
	return c
}

func jobPageRequest(uid uint32) *service.Request {
	return &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: uid, User: map[uint32]string{0: "root", 1000: "alice", 1001: "bob"}[uid]}}
}

func TestJobPage_HiddenJobLooksMissing(t *testing.T) {
	c := newJobPageCore(t, "jobs")
	id := c.RunJob(t, "n1").String()
	callAll := func(uid uint32, id string) []error {
		q := viewrpc.JobQuery{ID: id}
		errs := make([]error, 6)
		_, errs[0] = describeJobPage(t.Context(), c, jobPageRequest(uid), &q)
		_, errs[1] = explainJob(t.Context(), c, jobPageRequest(uid), &viewrpc.JobWhyQuery{JobQuery: q})
		_, errs[2] = newTelemetryReader().read(t.Context(), c, jobPageRequest(uid), &viewrpc.JobTelemetryQuery{JobQuery: q})
		_, errs[3] = readJobOutput(t.Context(), c, jobPageRequest(uid), &viewrpc.JobOutputQuery{JobOutputFileQuery: viewrpc.JobOutputFileQuery{JobQuery: q, File: "stdout"}, Limit: 100})
		_, errs[4] = listJobOutput(t.Context(), c, jobPageRequest(uid), &viewrpc.JobOutputFilesQuery{JobQuery: q})
		_, errs[5] = searchJobOutput(t.Context(), c, jobPageRequest(uid), &viewrpc.JobOutputSearch{JobOutputFileQuery: viewrpc.JobOutputFileQuery{JobQuery: q, File: "stdout"}, Text: "x"})
		return errs
	}
	if err := errors.Join(callAll(1000, id)...); err != nil {
		t.Errorf("owner: %v", err)
	}
	if hidden, missing := callAll(1001, id), callAll(1001, "999"); missing[0] == nil || !reflect.DeepEqual(hidden, missing) {
		t.Errorf("a hidden job gives %v, and a missing job %v", hidden, missing)
	}
}

func TestJobWhy_HidesPrivateUsageAndNeedsTheLeader(t *testing.T) {
	c := newJobPageCore(t, "usage")
	q := &viewrpc.JobQuery{ID: c.RunJob(t, "n1").String()}
	for uid, seesUsage := range map[uint32]bool{0: true, 1000: true, 1001: false} {
		got, err := explainJob(t.Context(), c, jobPageRequest(uid), &viewrpc.JobWhyQuery{JobQuery: *q})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(got.Text, "1.5 of 1 CPU busy") != seesUsage {
			t.Errorf("uid %d sees:\n%s", uid, got.Text)
		}
	}
	r := jobPageRequest(1000)
	r.OnFollower = true
	if _, err := explainJob(t.Context(), c, r, &viewrpc.JobWhyQuery{JobQuery: *q}); !errors.Is(err, service.ErrNeedsLeader) {
		t.Errorf("on a follower: got %v", err)
	}
}

func TestJobTelemetry_PrivateData(t *testing.T) {
	for _, category := range []string{"events", "usage", "nodes"} {
		c := newJobPageCore(t, category)
		q := &viewrpc.JobTelemetryQuery{JobQuery: viewrpc.JobQuery{ID: c.RunJob(t, "n1").String()}}
		got, err := newTelemetryReader().read(t.Context(), c, jobPageRequest(1001), q)
		if err != nil {
			t.Fatal(err)
		}
		if (len(got.Points) == 0) != (category == "usage") || (got.Node.Topology == nil) != (category == "nodes") {
			t.Errorf("private %s: got points %v and topology %v", category, got.Points, got.Node.Topology)
		}
	}
}

func TestJobOutput_Identity(t *testing.T) {
	for _, test := range []struct {
		name          string
		owner, caller uint32
		bobIsOperator bool
		downNode      string
		want          []string // nil if the request is denied
	}{
		{name: "owner", owner: 1000, caller: 1000, want: []string{"n1 1000 /tmp/slurm-1.out"}},
		{name: "other user", owner: 1000, caller: 1001},
		{name: "operator", owner: 1000, caller: 1001, bobIsOperator: true, want: []string{"n1 1001 /tmp/slurm-1.out"}},
		{name: "root", owner: 1000, caller: 0, want: []string{"n1 1000 /tmp/slurm-1.out"}},
		{name: "job of root", owner: 0, caller: 0, want: []string{"n1 0 /tmp/slurm-1.out"}},
		{name: "node is down", owner: 1000, caller: 1000, downNode: "n1", want: []string{"n2 1000 /tmp/slurm-1.out"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newJobPageCore(t)
			c.downNode = test.downNode
			id, err := c.Submit(t, test.owner, nil)
			if err != nil {
				t.Fatal(err)
			}
			c.StartOn(t, id, "n1")
			if test.bobIsOperator {
				c.SetAdminLevel(t, "bob", accounting.Operator)
			}
			q := &viewrpc.JobOutputQuery{JobOutputFileQuery: viewrpc.JobOutputFileQuery{JobQuery: viewrpc.JobQuery{ID: id.String()}, File: "stderr"}, Limit: 100}
			_, err = readJobOutput(t.Context(), c, jobPageRequest(test.caller), q)
			if !reflect.DeepEqual(c.reads, test.want) || (err == nil) != (test.want != nil) {
				t.Errorf("got reads %q and error %v, want %q", c.reads, err, test.want)
			}
		})
	}
}

func TestIsAfterEnd(t *testing.T) {
	const killWait = 30
	for _, test := range []struct {
		state   job.State
		seconds job.Time // after the end
		want    bool
	}{
		{job.Completed, 5, false}, {job.Completed, 20, true}, {job.Timeout, 20, false}, {job.Timeout, 50, true}, {job.Running, 50, false},
	} {
		j := &job.Job{State: test.state, Times: job.Times{End: 1000}}
		if got := isAfterEnd(j, j.Times.End+test.seconds*1000, killWait); got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

func TestFillOutput(t *testing.T) {
	for _, test := range []struct {
		name       string
		requested  int64
		data       string // at offset 10, up to the end of the file
		isFinished bool
		want       v1.JobOutput
	}{
		{"tail begins in a character", -1, "\x82\xacok", false, v1.JobOutput{Offset: 12, NextOffset: 14, Text: "ok"}},
		{"incomplete character", 10, "ok\xe2\x82", false, v1.JobOutput{Offset: 10, NextOffset: 12, Text: "ok"}},
		{"never completed", 10, "ok\xe2\x82", true, v1.JobOutput{Offset: 10, NextOffset: 14, Text: "ok\ufffd", Complete: true}},
		{"invalid", 10, "a\xffb\xff", false, v1.JobOutput{Offset: 10, NextOffset: 14, Text: "a\ufffdb\ufffd"}},
		{"after the checked bytes", 12, "text", false, v1.JobOutput{Offset: 12, NextOffset: 14, Text: "xt"}},
	} {
		got := v1.JobOutput{Complete: test.isFinished}
		fillOutput(&got, &pb.OutputChunk{Offset: 10, Size: 14, Data: []byte(test.data)}, test.requested, &viewrpc.JobOutputQuery{Limit: 100})
		got.Check = ""
		test.want.Exists = true
		test.want.Size = 14
		if !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: got %+v, want %+v", test.name, got, test.want)
		}
	}
}

func TestJobWhy_AnswersFromThePlanIfTheAnalysisIsLate(t *testing.T) {
	c := newJobPageCore(t)
	id, err := c.Submit(t, 1000, nil)
	if err != nil {
		t.Fatal(err)
	}
	c.explainErr = service.ErrUnfinished
	c.diagnosis = sched.Diagnosis{Job: id, Planned: c.Now().Add(time.Hour), Reasons: []job.PendingReason{{Reason: job.ReasonResources, Detail: "no free GPUs"}}}
	got, err := explainJob(t.Context(), c, jobPageRequest(1000), &viewrpc.JobWhyQuery{JobQuery: viewrpc.JobQuery{ID: id.String()}})
	if err != nil {
		t.Fatal(err)
	}
	if !got.Partial || got.Cause != "resources" || convert.StateTime(got.LatestStartTime) != c.diagnosis.Planned {
		t.Errorf("got %+v, want a partial answer with the plan's reason and start", got)
	}
	if !strings.Contains(got.Text, "no free GPUs") || !strings.Contains(got.Text, "muster why --wait") || strings.Contains(got.Text, "Jobs ahead") {
		t.Errorf("the text must give the reason, say that it is partial, and invent no position:\n%s", got.Text)
	}
}

func TestMergeHistories(t *testing.T) {
	point := func(ageMS int64, percent float32) *pb.UsagePoint {
		return &pb.UsagePoint{AgeMs: ageMS, HasGpus: true, GpuPercent: percent}
	}
	restarted := &pb.UsageHistory{Points: []*pb.UsagePoint{point(29_000, 20), point(0, 40)}}
	complete := &pb.UsageHistory{Points: []*pb.UsagePoint{point(60_000, 100), point(30_000, 100), point(1000, 100)}}
	var got []string
	for _, p := range mergeHistories([]*pb.UsageHistory{restarted, nil, complete}, 100_000) {
		got = append(got, fmt.Sprint(p.Time.UnixMilli(), *p.GPUPercent, *p.LowestGPUPercent))
	}
	if want := []string{"40000 100 100", "70000 60 20", "99000 70 40"}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// archivedCore is a controller whose ledger holds the given records.
type archivedCore struct {
	*jobPageCore
	ledger archivedJobs
}

func (c archivedCore) Ledger() service.Ledger { return c.ledger }

type archivedJobs struct {
	service.Ledger
	records []*job.Job
}

func (l archivedJobs) Jobs(_ context.Context, _ accounting.Lookup, f func(*job.Job) bool) error {
	for _, j := range l.records {
		f(j)
	}
	return nil
}

// newArchivedArray returns a controller on which array 100 has finished and left the snapshot.
func newArchivedArray(t testing.TB, tasks int) archivedCore {
	c := archivedCore{jobPageCore: newJobPageCore(t)}
	id := c.RunJob(t, "n1")
	template := c.Snapshot().Job(id)
	for i := range tasks {
		task := *template
		task.ID = job.ID(100 + i)
		task.Array = job.Array{JobID: 100, Task: uint32(i)}
		task.State = job.Completed
		task.Times.End = task.Times.Start + 1000
		c.ledger.records = append(c.ledger.records, &task)
	}
	return c
}

func TestJobPage_FromLedger(t *testing.T) {
	c := newArchivedArray(t, 60)
	array, err := describeJobPage(t.Context(), c, jobPageRequest(1000), &viewrpc.JobQuery{ID: "100"})
	if err != nil || fmt.Sprint(array.Array.States) != "[{COMPLETED 60}]" || len(array.Array.Tasks) != maxPageTasks {
		t.Errorf("array: got %+v, %v", array, err)
	}
	for id, want := range map[string]string{"100_0": "100_0", "100_7": "100_7", "107": "100_7"} {
		task, err := describeJobPage(t.Context(), c, jobPageRequest(1000), &viewrpc.JobQuery{ID: id})
		if err != nil || task.ID != want || task.Array != nil || len(task.Attempts) != 1 {
			t.Errorf("%s: got %+v, %v; want task %s", id, task, err, want)
		}
	}
}

func mustDescribeJob(t *testing.T, core service.Core, id string) *v1.Job {
	t.Helper()
	j, err := describeJobPage(t.Context(), core, jobPageRequest(1000), &viewrpc.JobQuery{ID: id})
	if err != nil {
		t.Fatal(err)
	}
	return j
}

func TestJob_ArrayHasTheStateThatNeedsMostAttention(t *testing.T) {
	states := []job.State{job.Completed, job.Cancelled, job.Timeout, job.Suspended, job.Running, job.Pending}
	c := newArchivedArray(t, len(states))
	for i, want := range states {
		c.ledger.records[i].State = want
		c.ledger.records[i].Times.End -= job.Time(i) // a completed task is the last to end
		if got := mustDescribeJob(t, c, "100"); got.ID != "100" || got.State != want.String() {
			t.Errorf("with tasks in %v: got job %s in %s", states[:i+1], got.ID, got.State)
		}
	}
}

func TestJob_Finished(t *testing.T) {
	c := newArchivedArray(t, 2)
	check := func(what, id string, want bool) {
		t.Helper()
		if got := mustDescribeJob(t, c, id); got.Finished != want {
			t.Errorf("%s: job %s in %s has finished=%t", what, id, got.State, got.Finished)
		}
	}
	cancel := func(id string) {
		t.Helper()
		if err := c.Call(t, 1000, api.MethodCancel, &api.CancelRequest{Jobs: []string{id}}, &api.CancelReply{}); err != nil {
			t.Fatal(err)
		}
	}
	check("array in the ledger", "100", true)
	check("task in the ledger", "100_0", true)
	c.ledger.records[1].Flags = job.Requeued
	check("history that ends with a requeue", "100_1", true)

	check("running", "1", false)
	cancel("1")
	check("cleaning up", "1", false)

	requeued, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Request.Requeue = true })
	if err != nil {
		t.Fatal(err)
	}
	c.StartOn(t, requeued, "n2")
	c.MustApply(t, &state.Requeue{Targets: []state.Target{{Job: requeued}}})
	check("requeued", requeued.String(), false)

	array, err := c.Submit(t, 1000, func(j *api.SubmitJob) { j.Array = "0-3" })
	if err != nil {
		t.Fatal(err)
	}
	cancel(array.String() + "_[0-1]")
	for _, j := range c.Snapshot().OutboxJobs(0) {
		c.ledger.records = append(c.ledger.records, j)
	}
	check("canceled task", array.String()+"_1", true)
	check("pending task", array.String()+"_2", false)
	check("partly canceled array", array.String(), false)
	cancel(array.String())
	check("canceled array", array.String(), true)

	leader := c.ledger.records[0]
	leader.Array = job.Array{}
	leader.Het = job.Het{Leader: 100, IDs: []job.ID{100, 1}}
	check("another component is cleaning up", "100", false)
}

func TestUsagePoint_HasBytes(t *testing.T) {
	got := averagePoints(1, []*pb.UsagePoint{{MemoryMb: 3, ReadKbPerS: 1, WrittenKbPerS: 2, NetworkKbPerS: 4, HasGpus: true, GpuMemoryMb: 1024}, {}})
	sizes := []v1.Bytes{got.Memory, *got.GPUMemory, got.ReadPerSecond, got.WrittenPerSecond, got.NetworkPerSecond}
	if want := []v1.Bytes{1536 * v1.KiB, v1.GiB, 512, 1024, 2048}; !slices.Equal(sizes, want) {
		t.Errorf("got %v, want %v", sizes, want)
	}
}

// searchingCore has a file of 30 bytes. Each search reads 10, and finds a match at their start.
type searchingCore struct{ *jobPageCore }

func (searchingCore) SendCommand(_ context.Context, _ string, cmd *pb.NodeCommand) (*pb.NodeCommandResult, error) {
	offset := cmd.GetReadOutput().Offset
	chunk := &pb.OutputChunk{Offset: offset + 10, Size: 30, Matches: []*pb.OutputMatch{{Offset: offset}}}
	return &pb.NodeCommandResult{Result: &pb.NodeCommandResult_Output{Output: chunk}}, nil
}

func TestSearchJobOutput_PagesFromTheOffsetToTheEnd(t *testing.T) {
	c := searchingCore{newJobPageCore(t)}
	file := viewrpc.JobOutputFileQuery{JobQuery: viewrpc.JobQuery{ID: c.RunJob(t, "n1").String()}, File: "stdout"}
	got := readPages(t, func(m v1.JobOutputMatch) string { return fmt.Sprint(m.Offset) }, func(cursor string) (*v1.List[v1.JobOutputMatch], error) {
		list, err := searchJobOutput(t.Context(), c, jobPageRequest(1000), &viewrpc.JobOutputSearch{JobOutputFileQuery: file, Text: "x", Offset: 10, Cursor: cursor})
		if err != nil {
			return nil, err
		}
		return &list.List, nil
	})
	if want := "[[10] [20]]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestListJobOutput_Pages(t *testing.T) {
	c := newArchivedArray(t, 1)
	j := c.ledger.records[0]
	j.Attempt.Steps = []job.Step{{Tasks: 2*maxListedFiles - 1, Nodes: []job.NodeID{j.Alloc.BatchNode}, Stdout: "/out-%t"}}
	got := readPages(t, func(f v1.JobOutputFile) string { return f.Name }, func(cursor string) (*v1.List[v1.JobOutputFile], error) {
		list, err := listJobOutput(t.Context(), c, jobPageRequest(1000), &viewrpc.JobOutputFilesQuery{JobQuery: viewrpc.JobQuery{ID: "100_0"}, Cursor: cursor})
		if err != nil {
			return nil, err
		}
		return &list.List, nil
	})
	want := []string{"stdout"}
	for task := range j.Attempt.Steps[0].Tasks {
		want = append(want, fmt.Sprint("0.stdout.", task))
	}
	if len(got) != 2 || !slices.Equal(slices.Concat(got...), want) {
		t.Errorf("got %v, want two pages of %v", got, want)
	}
}

// BenchmarkJobPage_Array leaves out the time to read the records from disk.
func BenchmarkJobPage_Array(b *testing.B) {
	c := newArchivedArray(b, 10_000)
	for b.Loop() {
		if _, err := describeJobPage(b.Context(), c, jobPageRequest(1000), &viewrpc.JobQuery{ID: "100"}); err != nil {
			b.Fatal(err)
		}
	}
}
