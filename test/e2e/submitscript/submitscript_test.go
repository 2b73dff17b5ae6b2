// Package submitscript tests job_submit.lua, and the GRES options that policies rewrite, with real daemons.
package submitscript

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"muster/internal/luaproc"
	"muster/test/framework/cluster"
)

func TestScriptIsUnprivileged(t *testing.T) {
	t.Parallel()
	if _, err := luaproc.Find(""); err != nil {
		t.Skip(err)
	}
	daemonUser := cluster.SecondUser(t)
	dir := cluster.SharedDir(t)
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const modify = "\nfunction slurm_job_modify() slurm.log_user('no updates') return slurm.ERROR end"
	write("job_submit.lua", `function slurm_job_submit(j) slurm.user_msg(io.popen(j.comment):read("*a")) return slurm.ESLURM_INVALID_GRES end`+modify)
	c := cluster.Up(t, "--controllers", "1", "--conf", write("cluster.toml", fmt.Sprintf(`user = %q
[[node]]
names = "n1"
cpus = 2
memory = 1000
[submit]
script = "job_submit.lua"
`, daemonUser)))
	want := func(text, name string, args ...string) {
		t.Helper()
		if out := c.Run(t.Context(), dir, "", name, args...); !strings.Contains(out.Stdout+out.Stderr, text) {
			t.Errorf("%s %q: got %+v, want %q", name, args, out, text)
		}
	}
	keys := fmt.Sprintf("find %s -name '*.key' -readable 2>/dev/null | wc -l", c.Dir)
	want("error: 0\n", "sbatch", "--comment", keys, "--wrap", "true")
	want("Unable to allocate resources: Invalid generic resource", "srun", "--comment", "true", "true")
	drain := fmt.Sprintf("MUSTER_SOCKET=%s %s/scontrol update NodeName=n1 State=DRAIN Reason=x 2>&1", c.Socket(), c.Bin)
	want("Invalid user id", "sbatch", "--comment", drain, "--wrap", "true")

	active := write("active.toml", c.MustRun(dir, "muster", "conf", "history", "1")+"\n")
	write("job_submit.lua", "function slurm_job_submit(")
	want("job_submit.lua:1:", "muster", "conf", "apply", active)
	write("job_submit.lua", "function slurm_job_submit(j) j.comment = 'a' .. (j.comment or '') end"+modify)
	want("Applied as configuration 2", "muster", "conf", "apply", active)
	want("Submitted batch job 1", "sbatch", "--wrap", "sleep 600")
	c.MustRun(dir, "scontrol", "wait_job", "1")
	want("scontrol: error: no updates\nUnspecified error for job 1", "scontrol", "update", "JobId=1", "Comment=x")
	want("Submitted batch job 2", "sbatch", "--hold", "--wrap", "true")
	want("no updates", "scontrol", "release", "2")
	want("1 jobs: 0 unchanged, 1 changed", "muster", "conf", "test", "job_submit.lua")
}

func TestClientsFollowTheScript(t *testing.T) {
	t.Parallel()
	if _, err := luaproc.Find(""); err != nil {
		t.Skip(err)
	}
	config := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(config, []byte(`[[node]]
names = "n1"
cpus = 4
memory = 1000
[submit]
program = """
function slurm_job_submit(j) j.cpus_per_task = 2; slurm.log_user("two CPUs") end
function slurm_job_modify() slurm.log_user("no updates"); return slurm.ERROR end"""
`), 0o644); err != nil {
		t.Fatal(err)
	}
	c := cluster.Up(t, "--controllers", "1", "--conf", config)

	t.Run("srun runs with fewer CPUs and shows the message", func(t *testing.T) {
		out := c.Run(t.Context(), "/", "", "srun", "--immediate", "-c4", "printenv", "SLURM_CPUS_PER_TASK")
		if out.Stdout != "2\n" || !strings.Contains(out.Stderr, "two CPUs") {
			t.Errorf("got %+v", out)
		}
	})
	t.Run("REST shows the messages", func(t *testing.T) {
		token := c.Token(t, cluster.OrdinaryUser(t))
		post := func(path, body string) string { return callREST(t, c, token, http.MethodPost, path, body) }
		got := post("/slurm/v0.0.44/job/submit", `{"job": {"script": "#!/bin/sh\ntrue", "hold": true, "environment": ["A=1"], "current_working_directory": "/"}}`)
		if !strings.Contains(got, "two CPUs") {
			t.Fatalf("submission: got %s", got)
		}
		id := strings.TrimSpace(c.MustRun("/", "squeue", "-h", "-tPD", "-o%i"))
		for path, body := range map[string]string{"/slurm/v0.0.44/job/" + id: `{"comment": "x"}`, "/api/v1/jobs/" + id + "/release": ""} {
			if got := post(path, body); !strings.Contains(got, "no updates") {
				t.Errorf("%s: got %s", path, got)
			}
		}
	})
}

// callREST returns the body of the response, whatever its status.
func callREST(t *testing.T, c *cluster.Cluster, token, method, path, body string) string {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, c.URL()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Verifies: scontrol jobfield NumSpares
func TestScriptLimitsSpareNodes(t *testing.T) {
	t.Parallel()
	if _, err := luaproc.Find(""); err != nil {
		t.Skip(err)
	}
	config := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(config, []byte(`[[node]]
names = "n[1-3]"
cpus = 1
memory = 1000
[submit]
program = """
function slurm_job_modify(j)
	if (j.spare_nodes or 0) > 1 then slurm.log_user("one spare at most"); return slurm.ERROR end
	return slurm.SUCCESS
end
function slurm_job_submit(j)
	j.hang_timeout = j.hang_timeout or 600
	j.stage_out, j.startup_timeout = slurm.NO_VAL, ""
	return slurm_job_modify(j)
end"""
`), 0o644); err != nil {
		t.Fatal(err)
	}
	c := cluster.Up(t, "--controllers", "1", "--conf", config)
	token := c.Token(t, cluster.OrdinaryUser(t))
	want := func(text, got string) {
		t.Helper()
		if !strings.Contains(got, text) {
			t.Errorf("got %s, want %s", got, text)
		}
	}
	const refusal = "one spare at most"
	want(refusal, c.Run(t.Context(), "/", "", "sbatch", "-N1", "--spare-nodes=2", "--wrap=true").Stderr)
	callREST(t, c, token, http.MethodPost, "/slurm/v0.0.44/job/submit",
		`{"job": {"script": "#!/bin/sh\ntrue", "hold": true, "nodes": 1, "spare_nodes": 1, "environment": ["A=1"], "current_working_directory": "/"}}`)
	want(refusal, c.Run(t.Context(), "/", "", "scontrol", "update", "JobId=1", "NumSpares=2").Stderr)
	want(refusal, callREST(t, c, token, http.MethodPost, "/slurm/v0.0.44/job/1", `{"spare_nodes": 2}`))
	callREST(t, c, token, http.MethodPost, "/slurm/v0.0.44/job/1", `{"spare_wait": 90, "stage_in": "/data"}`)
	want(`"options":{"hang_timeout":"600s","on_node_fail":"restart-job","spare_nodes":"1","spare_wait":"90s","stage_in":"/data"}`,
		callREST(t, c, token, http.MethodGet, "/api/v1/jobs/1", ""))
}

// Verifies: srun option gpus-per-node
func TestStepGetsTheGPUsThatItCounts(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "1", "--nodes", "1", "--cpus", "2", "--gres", "gpu:2", "--gres", "nic:1")
	for _, options := range []string{"--gpus-per-task=1 --gpus-per-node=0", "--gres=nic:1 --gpus-per-node=1", "--gpus-per-node=1 --gres=nic:1"} {
		args := "-Q -N1 -n2 --gpus-per-node=2 --gres=nic:1 " + filepath.Join(c.Bin, "srun") + " --exact -n1 " + options + " printenv CUDA_VISIBLE_DEVICES"
		if got := c.MustRun("/", "salloc", strings.Fields(args)...); got != "0\n" {
			t.Errorf("%s: got devices %q, want 0", options, got)
		}
	}
}

// Verifies: srun option tres-per-task
func TestLicensesPerTaskAreAllocated(t *testing.T) {
	t.Parallel()
	config := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(config, []byte("[[node]]\nnames = 'n1'\ncpus = 2\nmemory = 1000\n[[license]]\nname = 'foo'\ntotal = 5\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	c := cluster.Up(t, "--controllers", "1", "--conf", config)
	got := c.MustRun("/", "salloc", "-Q", "-n2", "--tres-per-task=license/foo:2", filepath.Join(c.Bin, "srun"), filepath.Join(c.Bin, "scontrol"), "show", "licenses")
	if strings.Count(got, "Used=4") != 2 {
		t.Errorf("each task should see 4 licenses in use, got:\n%s", got)
	}
}

// An agent tries again after five seconds of silence, which would run the script twice.
func TestSlowScriptRunsOnce(t *testing.T) {
	t.Parallel()
	if _, err := luaproc.Find(""); err != nil {
		t.Skip(err)
	}
	config := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(config, []byte(`[[node]]
names = "n1"
cpus = 2
memory = 1000
[submit]
timeout = "30s"
program = """
function slurm_job_submit(j)
	calls = (calls or 0) + 1
	os.execute("sleep " .. j.comment)
	slurm.log_user("call %d", calls)
end
slurm_job_modify = slurm_job_submit"""
`), 0o644); err != nil {
		t.Fatal(err)
	}
	c := cluster.Up(t, "--controllers", "1", "--conf", config)
	for i, line := range []string{"sbatch --hold --comment=6 --wrap=true", "scontrol update JobId=1 Comment=0.3", "srun --comment=0.3 true"} {
		words := strings.Fields(line)
		out := c.Run(t.Context(), "/", "", words[0], words[1:]...)
		if want := fmt.Sprintf("call %d\n", i+1); out.Code != 0 || !strings.Contains(out.Stdout+out.Stderr, want) {
			t.Errorf("%s: got %+v, want %q", line, out, want)
		}
	}
}
