package admit

import (
	"slices"
	"strings"
	"testing"

	"muster/api"
	"muster/conf/settings"
	"muster/job"
	"muster/slurm"
	"muster/slurm/field"
	"muster/state/auditfields"
	"muster/test/framework/handlertest"
)

// updateAsRoot makes an update that must succeed, and returns its warnings.
func updateAsRoot(t *testing.T, c *handlertest.Core, id job.ID, fields ...string) string {
	t.Helper()
	var reply api.ChangeReply
	if err := c.Call(t, 0, api.MethodUpdateJob, newUpdateRequest(id.String(), fields...), &reply); err != nil || len(reply.Failures) > 0 {
		t.Fatalf("%q: %v, %+v", fields, err, reply.Failures)
	}
	return strings.Join(reply.Messages, "\n")
}

func mustSubmitLine(t *testing.T, c *handlertest.Core, line string) job.ID {
	t.Helper()
	id, err := submitOptions(t, c, strings.Fields(line)...)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	return id
}

func wantUpdateRefused(t *testing.T, c *handlertest.Core, id, assignment, want string) {
	t.Helper()
	if got := updateAsOwner(t, c, id, assignment); !strings.Contains(got, want) {
		t.Errorf("%s: got %q, want %q", assignment, got, want)
	}
}

func TestUpdate_DerivesImpliedValuesAgain(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Policy.Requeueing.Requeue = false
	c.Configure(t, cluster)
	for _, tc := range []struct{ before, update, after string }{
		{"", "SpareNodes=1", "--spare-nodes=1"},
		{"--no-requeue", "SpareNodes=1", "--no-requeue --spare-nodes=1"},
		{"", "SpareNodes=1 Requeue=0", "--no-requeue --spare-nodes=1"},
		{"--spare-nodes=1", "SpareNodes=0", ""},
		{"--spare-nodes=1", "OnNodeFail=restart-job SpareNodes=0", "--on-node-fail=restart-job"},
		{"--spare-nodes=1 --on-node-fail=continue", "OnNodeFail=default", "--spare-nodes=1"},
		{"", "CheckpointSignal=USR1", "--checkpoint-signal=USR1"},
		{"--nodes=1-2", "Elastic=yes", "--nodes=1-2 --elastic"},
		{"--nodes=1-2 --elastic --time=60", "TimeLimit=1", "--nodes=1-2 --elastic --time=1"},
		{"--nodes=1-2", "Elastic=true", "--nodes=1-2 --elastic"},
		{"--nodes=1-2 --elastic", "Elastic=false", "--nodes=1-2"},
		{"--nodes=1-2 --elastic", "Elastic=no", "--nodes=1-2"},
		{"--nodes=1-2 --elastic --checkpoint-signal=none", "Elastic=no", "--nodes=1-2 --checkpoint-signal=none"},
		{"--hang-timeout=5 --progress=notify", "HangTimeout=0 Progress=", ""},
	} {
		updated := mustSubmitLine(t, c, "--nodes=1 "+tc.before)
		mustSucceed(t, updateAsOwner(t, c, updated.String(), strings.Fields(tc.update)...))
		submitted := mustSubmitLine(t, c, "--nodes=1 "+tc.after)
		if diff := diffJobs(c.Snapshot().Job(submitted), c.Snapshot().Job(updated)); diff != "" {
			t.Errorf("%+v: -submitted +updated:\n%s", tc, diff)
		}
	}
}

func TestUpdate_AuditsOwnOptions(t *testing.T) {
	c := newCore(t)
	id := mustSubmitLine(t, c, "--nodes=1")
	for _, tc := range [][3]string{
		{"SpareNodes", "1", "1"}, {"SpareWait", "0", "0s"}, {"HangTimeout", "2", "120s"}, {"CheckpointSignal", "B:USR1@90", "B:10@90"},
		{"StageIn", "data", c.Snapshot().Job(id).Request.Batch.WorkDir + "/data"},
	} {
		before := c.Snapshot().Job(id)
		mustSucceed(t, updateAsOwner(t, c, id.String(), tc[0]+"="+tc[1]))
		want := auditfields.Field{Name: tc[0], Value: tc[2]}
		if old, after := auditfields.JobChange(before, c.Snapshot().Job(id)); slices.Contains(old, want) || !slices.Contains(after, want) {
			t.Errorf("%v is not a change from %v to %v", want, old, after)
		}
	}
}

func TestUpdate_RefusesOwnOptionsThatTheJobCannotHave(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Gateway.URL = "https://gateway.example.org"
	cluster.Recovery.MaxRestartsLimit = 10
	c.Configure(t, cluster)
	wantUpdateRefused(t, c, c.RunJob(t, "n1").String(), "HangTimeout=5", api.CodeNotPending.Text())

	var het, interactive api.SubmitReply
	req := handlertest.MinimalSubmit()
	if err := c.Call(t, 1000, api.MethodAllocate, req, &interactive); err != nil {
		t.Fatal(err)
	}
	req.Jobs = append(req.Jobs, req.Jobs[0])
	if err := c.Call(t, 1000, api.MethodSubmit, req, &het); err != nil {
		t.Fatal(err)
	}
	wantUpdateRefused(t, c, interactive.Jobs[0].String(), "StageIn=/a", "requires a batch script")
	for _, assignment := range []string{"HangTimeout=5", "Expose=yes", "CheckpointSignal=USR1", "OnNodeFail=continue"} {
		wantUpdateRefused(t, c, het.Jobs[0].String()+"+1", assignment, "heterogeneous")
	}

	id := mustSubmitLine(t, c, "--on-node-fail=requeue --max-restarts=10").String()
	cluster.Recovery.MaxRestartsLimit = 5
	c.Configure(t, cluster)
	wantUpdateRefused(t, c, id, "MaxRestarts=99", "exceeds the cluster's limit")
	wantUpdateRefused(t, c, id, "MaxRestarts=many", "invalid --max-restarts")
	mustSucceed(t, updateAsOwner(t, c, id, "Comment=c"))
}

func TestUpdate_ChecksOptionsOfRunningJob(t *testing.T) {
	for _, tc := range []struct{ option, assignment, equivalent string }{
		{"--checkpoint-signal=USR1@300", "Requeue=0", "--no-requeue"},
		{"--checkpoint-signal=USR1@300", "TimeLimit=2", "--time=2"},
		{"--hang-timeout=5", "TimeLimit=5", "--time=5"},
		{"--on-node-fail=requeue", "Requeue=0", "--no-requeue"},
	} {
		c := newCore(t)
		id := mustSubmitLine(t, c, "--time=60 "+tc.option)
		startJobs(t, c)
		_, want := submitOptions(t, c, tc.option, tc.equivalent)
		mustSucceed(t, updateAsOwner(t, c, id.String(), "TimeLimit=6"))
		wantUpdateRefused(t, c, id.String(), tc.assignment, want.Error())
		if got := updateAsRoot(t, c, id, tc.assignment); !strings.HasPrefix(got, "warning: ") || !strings.HasSuffix(got, want.Error()) {
			t.Errorf("%+v: an operator got %q", tc, got)
		}
		mustSucceed(t, updateAsOwner(t, c, id.String(), "Comment=c"))
		mustSucceed(t, updateAsOwner(t, c, id.String(), "TimeLimit=0"))
	}
}

func TestUpdate_OldConflictHidesNoNewOne(t *testing.T) {
	for first, second := range map[string]string{"Requeue=0": "TimeLimit=2", "TimeLimit=2": "Requeue=0"} {
		c := newCore(t)
		id := mustSubmitLine(t, c, "--time=60 --checkpoint-signal=USR1@300")
		startJobs(t, c)
		updateAsRoot(t, c, id, first)
		wantUpdateRefused(t, c, id.String(), second, "--checkpoint-signal")
	}
}

func TestSubmitScript_SeesAndSetsOwnOptions(t *testing.T) {
	c := newScriptCore(t, settings.JobSubmitScript{}, `
		if j.name == "negative" then j.spare_nodes = -1; return slurm.SUCCESS end
		assert(j.spare_nodes == nil and j.on_node_fail == nil and j.elastic == 0 and j.max_restarts == 0)
		assert(j.hang_timeout == 300 and j.checkpoint_signal == "B:USR1@60" and j.stage_in_cached == "/a@2x@,/b@v1")
		j.spare_nodes = 1; j.spare_wait = 0; j.max_restarts = slurm.NO_VAL; j.checkpoint_signal = ""; j.stage_in = "in"`, `
		assert(rec.spare_nodes == 1 and rec.on_node_fail == "restart-job" and j.spare_nodes == nil)
		assert(j.hang_timeout == 1200 and j.checkpoint_signal == "USR1@60" and j.spare_wait == slurm.NO_VAL and j.stage_in == "")
		j.hang_timeout = 90; j.restart_on_failure = 1`)
	id := mustSubmitLine(t, c, "--nodes=1 --max-restarts=0 --hang-timeout=5 --checkpoint-signal=B:USR1 --stage-in-cached=/a@2x@,/b@v1")
	check := func(values map[string]string) {
		t.Helper()
		for name, want := range values {
			if got := slurm.FormatField(c.Snapshot().Job(id).Request, field.ForUpdate(name)); got != want {
				t.Errorf("%s = %q, want %q", name, got, want)
			}
		}
	}
	check(map[string]string{"OnNodeFail": "restart-job", "SpareWait": "0s", "MaxRestarts": "", "CheckpointSignal": "",
		"StageIn": c.Snapshot().Job(id).Request.Batch.WorkDir + "/in"})
	mustSucceed(t, updateAsOwner(t, c, id.String(), "HangTimeout=20", "CheckpointSignal=10", "SpareWait=", "StageIn="))
	check(map[string]string{"HangTimeout": "90s", "RestartOnFailure": "true", "SpareWait": "", "StageIn": ""})
	if _, err := c.Submit(t, 1000, named("negative")); err == nil {
		t.Error("a negative count was accepted")
	}
}

// Verifies: scontrol jobfield Expose StageInCached StageOut
func TestUpdate_SetsAndRemovesPaths(t *testing.T) {
	c := newCore(t)
	cluster := *c.Snapshot().Cluster()
	cluster.Gateway.URL = "https://gateway.example.org"
	c.Configure(t, cluster)
	id := mustSubmitLine(t, c, "")
	for name, value := range map[string]string{"Expose": "/ready", "StageInCached": "/a@v1", "StageOut": "a:/b/,c:s3://d"} {
		for _, want := range []string{value, ""} {
			mustSucceed(t, updateAsOwner(t, c, id.String(), name+"="+want))
			if got := slurm.FormatField(c.Snapshot().Job(id).Request, field.ForUpdate(name)); got != want {
				t.Errorf("%s = %q, want %q", name, got, want)
			}
		}
	}
	wantUpdateRefused(t, c, id.String(), "StageOut=a/../../b", "inside the job's scratch directory")
}

func TestUpdate_SparesCountTowardLimitsAndRules(t *testing.T) {
	c := newAccountingCore(t)
	id := mustSubmitLine(t, c, "--nodes=1").String()
	if _, err := c.Sacctmgr(t, 0, "modify user alice set maxtres=node=1"); err != nil {
		t.Fatal(err)
	}
	wantUpdateRefused(t, c, id, "SpareNodes=1", api.CodePolicy.Text())
	cluster := *c.Snapshot().Cluster()
	cluster.Rules = []settings.SubmitRule{{Name: "small", NodesOver: 1, Reject: "one node at most"}}
	c.Configure(t, cluster)
	wantUpdateRefused(t, c, id, "SpareNodes=1", "one node at most")
}
