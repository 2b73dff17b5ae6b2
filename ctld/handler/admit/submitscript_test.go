package admit

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"

	"muster/api"
	"muster/conf/settings"
	"muster/ctld/service"
	"muster/gres"
	"muster/internal/luaproc"
	"muster/job"
	"muster/slurm/opt"
	"muster/state"
	"muster/test/framework/handlertest"
	"muster/test/framework/poll"
)

// newScriptCore returns a controller whose job submit script has the given function bodies.
func newScriptCore(t testing.TB, script settings.JobSubmitScript, submit, modify string) *handlertest.Core {
	t.Helper()
	if _, err := luaproc.Find(script.Interpreter); err != nil {
		t.Skip(err)
	}
	c := handlertest.New(t, Methods())
	t.Cleanup(c.SubmitFilter().Stop)
	script.Source = "function slurm_job_submit(j, parts, uid) " + submit + "\nend\nfunction slurm_job_modify(j, rec, parts, uid) " + modify + "\nend"
	if script.Timeout == 0 {
		script.Timeout = 60
	}
	cluster := *c.Snapshot().Cluster()
	cluster.JobSubmit = script
	c.MustApply(t, &state.Configure{Cluster: cluster})
	return c
}

func mustSubmit(t testing.TB, c *handlertest.Core, edit func(*api.SubmitJob)) *job.Job {
	t.Helper()
	id, err := c.Submit(t, 1000, edit)
	if err != nil {
		t.Fatal(err)
	}
	return c.Snapshot().Job(id)
}

func named(name string) func(*api.SubmitJob) {
	return func(j *api.SubmitJob) { j.Request.Name = name }
}

func TestSubmitScript_SeesAndChangesTheRequest(t *testing.T) {
	for _, interpreter := range []string{"lua5.1", "lua5.2", "lua5.3", "lua5.4"} {
		t.Run(interpreter, func(t *testing.T) {
			c := newScriptCore(t, settings.JobSubmitScript{Interpreter: interpreter}, `
				print("noise"); io.write("s5\n"); os.execute("echo n0; cat")
				assert(j.partition == nil and j.time_limit == slurm.NO_VAL and j.cpus_per_task == slurm.NO_VAL16)
				assert(j.pn_min_memory == slurm.NO_VAL64 and j.environment.A == "1" and j.user_id == uid)
				assert(parts.debug.flag_default == 1 and parts.debug.total_cpus == 16 and parts.rootonly == nil)
				assert(slurm.time_str2mins("1-0") == 1440 and slurm.from_json(slurm.to_json({a = {7}})).a[1] == 7)
				calls = (calls or 0) + 1
				local names = ""
				for _, other in pairs(slurm.jobs) do names = names .. other.name end
				j.comment = calls .. names
				j.partition = "one"; j.time_limit = "90"; j.gres = "gpu:2"; j.min_mem_per_cpu = 10
				assert(j.tres_per_node == "gres/gpu:2" and j.min_mem_per_node == nil)
				j.admin_comment = "seen"; j.priority = 7; j.site_factor = -3; j.nice = slurm.NICE_OFFSET - 5
				j.environment.B = "2"`, "")
			mustSubmit(t, c, named("first"))
			j := mustSubmit(t, c, nil)
			q := j.Request
			if q.Comment != "2first" || !slices.Equal(q.Partitions, []string{"one"}) || q.Timing.Limit != 90 || q.GRES.PerNode.Count("gpu") != 2 ||
				q.Memory != (job.Memory{Per: job.MemoryPerCPU, MB: 10}) || q.Batch.EnvironmentSize <= uint32(len("A=1\x00")) {
				t.Errorf("got request %+v", q)
			}
			if q.AdminComment != "seen" || j.Priority != 7 || q.SitePriority != -3 || q.Nice != -5 {
				t.Errorf("admin comment %q, priority %d, site factor %d, nice %d", q.AdminComment, j.Priority, q.SitePriority, q.Nice)
			}
		})
	}
}

func TestSubmitScript_ReportsToTheUser(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `
		if j.name == "refused" then slurm.log_user("no %s", "way"); return slurm.ESLURM_INVALID_ACCOUNT end
		if j.name == "invalid" then j.features = "slow" end
		if j.name == "malformed" then j.gres = "gpu:a:b:c" end
		slurm.user_msg("hello"); j.burst_buffer = "x"`, "")
	if _, err := c.Submit(t, 1000, named("refused")); api.CodeOf(err) != api.CodeAccount || err.Error() != "no way\n"+api.CodeAccount.Text() {
		t.Errorf("refused: %v", err)
	}
	for name, want := range map[string]api.Code{"invalid": api.CodeFeature, "malformed": api.CodeGRES} {
		if _, err := c.Submit(t, 1000, named(name)); api.CodeOf(err) != want {
			t.Errorf("%s: %v", name, err)
		}
	}
	var reply api.SubmitReply
	err := c.Call(t, 1000, api.MethodSubmit, handlertest.MinimalSubmit(), &reply)
	if m := reply.Messages; err != nil || len(m) != 2 || m[0] != "hello" || !strings.Contains(m[1], "burst_buffer") {
		t.Errorf("got %v and messages %q", err, m)
	}
}

func TestSubmitScript_ErrorKeepsItsLines(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `error("first\nsecond", 0)`, "")
	if _, err := c.Submit(t, 1000, nil); err == nil || !strings.HasPrefix(err.Error(), "first\nsecond\n") {
		t.Errorf("got %q", err)
	}
}

func TestSubmitScript_TreatsFieldsAsData(t *testing.T) {
	const hostile = "\"]]) os.exit() --\ns9\n\xff%s\\"
	c := newScriptCore(t, settings.JobSubmitScript{}, `j.extra = j.comment`, "")
	if got := mustSubmit(t, c, func(j *api.SubmitJob) { j.Request.Comment = hostile }).Request.Extra; got != hostile {
		t.Errorf("got %q", got)
	}
}

func TestSubmitScript_SeesEachComponentAndCrontabEntry(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `j.comment = string.format("%.0f %s", j.het_job_offset, tostring(j.cron_job))`, "")
	req := handlertest.MinimalSubmit()
	req.Jobs = append(req.Jobs, req.Jobs[0])
	var reply api.SubmitReply
	var cron api.CrontabResult
	entries := []api.CrontabEntry{{Job: req.Jobs[0], Script: req.Script, Cron: job.Cron{Spec: "@daily"}}}
	if err := errors.Join(c.Call(t, 1000, api.MethodSubmit, req, &reply),
		c.Call(t, 1000, api.MethodSetCrontab, &api.CrontabRequest{Text: "@daily true\n", Entries: entries}, &cron)); err != nil {
		t.Fatal(err)
	}
	var got []string
	for j := range c.Snapshot().Jobs() {
		got = append(got, j.Request.Comment)
	}
	if want := []string{"0 false", "1 false", "4294967294 true"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q (%s)", got, want, cron.Failure)
	}
}

func TestSubmitScript_FiltersUpdates(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, "", `
		assert(j.partition == nil and j.min_nodes == slurm.NO_VAL and rec.partition == "debug" and rec.job_state == 0)
		if j.comment == "urgent" then return slurm.ESLURM_ACCESS_DENIED end
		if j.time_limit ~= slurm.NO_VAL and j.time_limit > 600 then j.time_limit = 600; j.admin_comment = "capped " .. rec.name end`)
	id := mustSubmit(t, c, nil).ID
	if text := updateField(t, c, 0, id, "Comment", "urgent"); text != api.CodeDenied.Text() {
		t.Errorf("got failure %q", text)
	}
	text := updateField(t, c, 1000, id, "TimeLimit", "1-0")
	if q := c.Snapshot().Job(id).Request; text != "" || q.Timing.Limit != 600 || q.AdminComment != "capped j" {
		t.Errorf("got failure %q, limit %d, admin comment %q", text, q.Timing.Limit, q.AdminComment)
	}
	if text := updateField(t, c, 1000, id, "AdminComment", "mine"); text != api.CodeDenied.Text() {
		t.Errorf("a user's admin comment: got failure %q", text)
	}
}

func TestSubmitScript_SeesWhatTheJobWouldGet(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `slurm.log_user("%s", tostring(j[j.name]):gsub("%.0$", "")); return slurm.ERROR`, "")
	gpus := gres.Spec{{Name: gres.GPU, Count: 2}}
	for _, tc := range []struct {
		field string
		forge func(*job.Request)
		want  string
	}{
		{"tres_per_node", func(q *job.Request) { q.GRES = job.GRESRequest{PerNode: gpus, NodeText: "gres/gpu:1"} }, "gres/gpu:2"},
		{"tres_per_node", func(q *job.Request) { q.GRES = job.GRESRequest{PerNode: gpus, NodeText: "gres/gpu=2"} }, "gres/gpu=2"},
		{"tres_per_task", func(q *job.Request) { q.GRES = job.GRESRequest{PerTask: gpus, TaskText: "gres/gpu:1,license/foo"} }, "gres/gpu=2,license/foo"},
		{"tres_per_task", func(q *job.Request) {
			q.GRES = job.GRESRequest{PerTask: append(gpus, gres.Item{Name: "nic", Count: 1}), TaskText: "gres/nic:1"}
		}, "gres/gpu=2,gres/nic:1"},
		{"tres_per_task", func(q *job.Request) { q.Size.CPUsPerTask, q.GRES.TaskText = 8, "cpu=1" }, "cpu=8"},
		{"max_nodes", func(q *job.Request) { q.Size = job.Size{MinNodes: 1, MaxNodes: 1, NodeCounts: []uint32{2}} }, "2"},
	} {
		_, err := c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.Name = tc.field
			tc.forge(&j.Request)
		})
		if err == nil || !strings.HasPrefix(err.Error(), tc.want+"\n") {
			t.Errorf("%s: got %q, want %q", tc.field, err, tc.want)
		}
	}

	c = newScriptCore(t, settings.JobSubmitScript{}, `assert(j.tres_per_job == nil)`, "")
	hidden := mustSubmit(t, c, func(j *api.SubmitJob) { j.Request.GRES = job.GRESRequest{PerJob: gpus, Implied: true} })
	if hidden.Request.GRES.HasCounts() {
		t.Errorf("the job has GPUs that the script has not seen: %+v", hidden.Request.GRES)
	}
}

func TestSubmitScript_SeesEverySpellingOfAnUpdate(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, "j.time_limit = 10", `
		if j.extra == "rewrite" then j.tres_per_node = "gres:gpu:1"; return end
		slurm.log_user("%s", tostring(j[j.extra]):gsub("%.0$", ""))`)
	id := mustSubmit(t, c, nil).ID
	update := func(pairs ...api.Pair) (reply api.ChangeReply) {
		t.Helper()
		pairs = append(pairs, api.Pair{Name: "JobId", Value: id.String()})
		if err := c.Call(t, 1000, api.MethodUpdateJob, &api.UpdateRequest{Action: "update", Pairs: pairs}, &reply); err != nil {
			t.Fatal(err)
		}
		return reply
	}
	for _, tc := range []struct {
		pairs       []api.Pair
		field, want string
	}{
		{[]api.Pair{{Name: "NumCPUs", Value: "4-8"}}, "min_cpus", "4"},
		{[]api.Pair{{Name: "Switches", Value: "2@10"}}, "req_switch", "2"},
		{[]api.Pair{{Name: "MinTmpDiskNode", Value: "1G"}}, "pn_min_tmp_disk", "1024"},
		{[]api.Pair{{Name: "TresPerNode", Value: "gpu:2"}}, "tres_per_node", "gres/gpu:2"},
		{[]api.Pair{{Name: "MinMemoryCPU", Value: "1"}, {Name: "MinMemoryNode", Value: "500"}}, "pn_min_memory", "500"},
		{[]api.Pair{{Name: "TimeLimit", Value: "50"}, {Name: "TimeLimit", Op: "+", Value: "1"}}, "time_limit", "11"},
	} {
		if got := update(append(tc.pairs, api.Pair{Name: "Extra", Value: tc.field})...).Messages; len(got) == 0 || got[0] != tc.want {
			t.Errorf("%v: the script saw %s = %q, want %q", tc.pairs, tc.field, got, tc.want)
		}
	}
	failures := update(api.Pair{Name: "Extra", Value: "rewrite"}).Failures
	if q := c.Snapshot().Job(id).Request; q.Timing.Limit != 11 || q.GRES.PerNode.Count(gres.GPU) != 1 {
		t.Errorf("got limit %d, GRES %v and failures %v", q.Timing.Limit, q.GRES.PerNode, failures)
	}
}

func TestSubmitScript_DetachedChildrenAreKilled(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `
		child = io.popen("setsid sh -c 'echo $$; exec sleep 600'")
		j.comment = child:read("*l")`, "")
	stat := "/proc/" + mustSubmit(t, c, nil).Request.Comment + "/stat"
	isRunning := func() bool {
		text, err := os.ReadFile(stat)
		return err == nil && !strings.Contains(string(text), ") Z ")
	}
	if !isRunning() {
		t.Fatal("the child has not started")
	}
	c.SubmitFilter().Stop()
	poll.Until(t, "the child is killed", func() bool { return !isRunning() })
}

func TestSubmitScript_RecoversFromFailures(t *testing.T) {
	t.Parallel()
	const body = `
		j.comment = "changed"
		if j.name == "error" then j.qos = nil end
		if j.name == "exit" then os.exit(3) end
		if j.name == "memory" then local s = string.rep("x", 2^30 + 2^20) end
		if j.name == "loop" then while true do end end`
	for _, failOpen := range []bool{false, true} {
		c := newScriptCore(t, settings.JobSubmitScript{Timeout: 2, FailOpen: failOpen}, body, "")
		for _, name := range []string{"error", "exit", "memory", "loop"} {
			id, err := c.Submit(t, 1000, named(name))
			if failOpen && (err != nil || c.Snapshot().Job(id).Request.Comment != "") || !failOpen && (err == nil || !strings.Contains(err.Error(), "execution failed")) {
				t.Errorf("%s with FailOpen=%t: got %v", name, failOpen, err)
			}
			if got := mustSubmit(t, c, nil).Request.Comment; got != "changed" {
				t.Errorf("after %s: got comment %q", name, got)
			}
		}
	}
}

func TestSubmitScript_HungProgramIsKilledAndOthersRetry(t *testing.T) {
	t.Parallel()
	c := newScriptCore(t, settings.JobSubmitScript{Timeout: 3}, `
		if j.name == "hang" then os.execute("exec sleep 600") end
		j.comment = io.open("/proc/self/stat"):read("*n")`, "")
	session := mustSubmit(t, c, nil).Request.Comment
	runsSleep := func() bool {
		stats, _ := exec.Command("sh", "-c", "cat /proc/[0-9]*/stat").Output() // processes may exit meanwhile
		return slices.ContainsFunc(strings.Split(string(stats), "\n"), func(line string) bool {
			f := strings.Fields(line)
			return len(f) > 5 && f[1] == "(sleep)" && f[2] != "Z" && f[5] == session
		})
	}
	var hung sync.WaitGroup
	hung.Go(func() {
		if _, err := c.Submit(t, 1000, named("hang")); err == nil {
			t.Error("the job of the hung call was accepted")
		}
	})
	poll.Until(t, "the program runs", runsSleep)
	_, err := c.Submit(t, 1001, nil)
	if e, _ := errors.AsType[*api.Error](err); e == nil || e.Kind != api.ErrBusy {
		t.Errorf("got %v, want a request to retry", err)
	}
	hung.Wait()
	poll.Until(t, "the program is killed", func() bool { return !runsSleep() })
}

// Verifies: sbatch option tres-per-task
func TestLicensesPerTask_FollowTheTaskCount(t *testing.T) {
	c := newCore(t)
	submit := func(list string, tasks uint32) (job.ID, error) {
		return c.Submit(t, 1000, func(j *api.SubmitJob) {
			j.Request.Size.Tasks = tasks
			if err := opt.Set(&j.Request, "tres-per-task", list); err != nil {
				t.Fatalf("%s: %v", list, err)
			}
		})
	}
	for list, want := range map[string]string{"license/foo:2": "foo:4", "cpu=2,license/foo=1": "foo:2", "license:foo,gres:gpu:1": "foo:2", "license/foo=0": ""} {
		if id, err := submit(list, 2); err != nil || c.Snapshot().Job(id).Request.Licenses != want {
			t.Errorf("%s: got %v, or licenses other than %q", list, err, want)
		}
	}
	for _, list := range []string{"license/foo=3", "license/bar=1"} {
		if _, err := submit(list, 2); api.CodeOf(err) != api.CodeLicense {
			t.Errorf("%s: got %v", list, err)
		}
	}
	id, _ := submit("license/foo=1", 1)
	for _, step := range [][3]string{
		{"NumTasks", "3", "foo:3"}, {"Licenses", "foo:1", "foo:1,foo:3"}, {"Comment", "x", "foo:1,foo:3"}, {"TresPerTask", "0", "foo:1"},
	} {
		text := updateField(t, c, 1000, id, step[0], step[1])
		if got := c.Snapshot().Job(id).Request.Licenses; text != "" || got != step[2] {
			t.Errorf("%s=%s: got failure %q and licenses %q, want %q", step[0], step[1], text, got, step[2])
		}
	}
}

// BenchmarkSubmitScript measures whole submissions with a simple policy. BenchmarkSubmit has none.
func BenchmarkSubmitScript(b *testing.B) {
	c := newScriptCore(b, settings.JobSubmitScript{}, `
		if j.gres and j.cpus_per_task ~= slurm.NO_VAL16 and j.cpus_per_task > 4 then return slurm.ERROR end
		if j.time_limit == slurm.NO_VAL then j.time_limit = 60 end
		if j.partition == nil and parts.one.max_time >= j.time_limit then j.partition = "one" end
		j.comment = j.account or j.user_name
		return slurm.SUCCESS`, "")
	mustSubmit(b, c, nil)
	for b.Loop() {
		mustSubmit(b, c, nil)
	}
}

func TestSubmitScript_SeesEachReplicaAsSubmitted(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `j.name = j.name .. "+" return slurm.SUCCESS`, "return slurm.SUCCESS")
	r := &service.Request{Caller: api.Caller{Authority: api.AuthorityLogin, UID: 1000, User: "alice"}}
	req := handlertest.MinimalSubmit()
	template, _, _, err := Template(t.Context(), c, r, req)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		n, _, err := newSubmission(c, r).admitReplica(t.Context(), template, req.Script, req.Environment)
		if err != nil || n.Request.Name != "j+" {
			t.Fatalf("got %+v, %v", n, err)
		}
	}
}

func TestSubmitScript_ReadsUnsetCountsAsSlurm(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `
		assert(j.segment_size == 0 and j.boards_per_node == 0 and j.sockets_per_board == 0 and j.ntasks_per_board == 0)
		assert(j.num_tasks == (j.cpus_per_task == 2 and 4 or slurm.NO_VAL))
		j.segment_size = slurm.NO_VAL16`, "")
	for _, cpus := range []uint16{0, 2} {
		j := mustSubmit(t, c, func(j *api.SubmitJob) {
			j.Request.Size = job.Size{MinNodes: 2, MaxNodes: 2, TasksPerNode: 2, CPUsPerTask: cpus}
		})
		if size := j.Request.Placement.Segment; size != 0 {
			t.Errorf("got segments of %d nodes, want none", size)
		}
	}
}

func TestSubmitScript_MemoryPerGPUYieldsToOtherMemory(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `
		j.gres = "gpu:1"; j.mem_per_tres = "gres/gpu:64"
		if j.name == "cleared" then j.pn_min_memory = slurm.NO_VAL64 end`, "")
	all := job.Memory{Per: job.MemoryPerNode}
	for name, want := range map[string]job.Memory{"kept": all, "cleared": {Per: job.MemoryPerGPU, MB: 64}} {
		j := mustSubmit(t, c, func(j *api.SubmitJob) { j.Request.Name, j.Request.Memory = name, all })
		if j.Request.Memory != want {
			t.Errorf("%s: got %+v, want %+v", name, j.Request.Memory, want)
		}
	}
}
