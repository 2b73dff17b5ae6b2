package e2e

import (
	"fmt"
	"os"
	osuser "os/user"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// sharingConfig is a cluster.toml with one four-core node, GPU shards and an oversubscribed
// partition.
const sharingConfig = `
name = "sharing"

[[controller]]
name = "c1"

[[node]]
names = "n1"
cores = 4
memory = "1000M"
gres = ["gpu:2", "shard:8"]

[[partition]]
name = "main"
default = true
def_mem_per_node = "10M"

[[partition]]
name = "forced"
oversubscribe = "FORCE:2"
def_mem_per_node = "10M"
`

// adminPolicy returns a [policy] table that makes the current user an administrator.
func adminPolicy(t testing.TB) string {
	t.Helper()
	me, err := osuser.Current()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("\n[policy]\nadministrators = [%q]\n", me.Username)
}

// Jobs in a partition with OverSubscribe share cores, but not memory.
func TestOverSubscribe_SharesCores(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(conf, []byte(sharingConfig+adminPolicy(t)), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &session{t: t, dir: dir, Cluster: cluster.Up(t, "--conf", conf)}
	first := s.startGatedJob("first", "-p", "forced", "-n4")
	second := s.startGatedJob("second", "-p", "forced", "-n3", "--mem=900M")
	third := s.submit("-p", "forced", "-n1", "--mem=200M", "-o", "/dev/null", "--wrap", "true")
	unshared := s.submit("-p", "main", "-n1", "-o", "/dev/null", "--wrap", "true")
	s.await("both jobs have a pending reason", func() bool {
		out := s.MustRun(s.dir, "squeue", "-h", "-t", "PD", "-o", "%i %r")
		return strings.Contains(out, third+" Resources") && (strings.Contains(out, unshared+" Resources") || strings.Contains(out, unshared+" Priority"))
	})
	if out := s.MustRun(s.dir, "squeue", "-h", "-t", "R", "-S", "i", "-o", "%i %C %h"); out != first+" 4 YES\n"+second+" 3 YES\n" {
		t.Errorf("squeue: %s", out)
	}
	if out := s.MustRun(s.dir, "sinfo", "-h", "-p", "forced", "-o", "%h %C %t"); out != "FORCE:2 4/0/0/4 alloc\n" {
		t.Errorf("sinfo: %s", out)
	}
	s.MustRun(s.dir, "scontrol", "update", "partition=main", "oversubscribe=yes:3")
	if out := s.MustRun(s.dir, "scontrol", "show", "partition", "main"); !strings.Contains(out, "OverSubscribe=YES:3") || !strings.Contains(out, "NodeSets=ALL") {
		t.Errorf("scontrol show partition: %s", out)
	}
	if out := s.MustRun(s.dir, "scontrol", "--json", "show", "partition", "main"); !strings.Contains(out, `"node_sets": "ALL"`) {
		t.Errorf("scontrol --json show partition: %s", out)
	}
	s.openGate("second")
	s.awaitRecord(third, "COMPLETED|0:0")
	s.openGate("first")
	s.awaitRecord(unshared, "COMPLETED|0:0")
}

// Jobs with shards share a GPU, which cannot be allocated whole meanwhile.
func TestGRES_Shards(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(conf, []byte(sharingConfig), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &session{t: t, dir: dir, Cluster: cluster.Up(t, "--conf", conf)}
	checkGRES := func(id, want string) {
		t.Helper()
		if out := s.MustRun(dir, "scontrol", "show", "job", "-d", id); !strings.Contains(out, want) {
			t.Errorf("job %s lacks %s:\n%s", id, want, out)
		}
	}
	a := s.startGatedJob("a", "-n1", "--gres=shard:3")
	checkGRES(a, "shard:3(IDX:0-2)")
	b := s.startGatedJob("b", "-n1", "--gres=shard:1")
	checkGRES(b, "shard:1(IDX:3)")
	both := s.submit("-n1", "--gres=gpu:2", "-o", "/dev/null", "--wrap", "true")
	checkGRES(s.startGatedJob("c", "-n1", "--gres=gpu:1", "-t1"), "gpu:1(IDX:1)")
	if out := s.MustRun(dir, "sinfo", "-hO", "GresUsed:60"); !strings.Contains(out, "gpu:1(IDX:1),shard:4(4/4,-/4)") {
		t.Errorf("GresUsed is %s", out)
	}
	more := s.submit("-n1", "--gres=shard:2", "-o", filepath.Join(dir, "more"), "--wrap", "echo $(SLURM_SHARDS_ON_NODE= srun printenv SLURM_SHARDS_ON_NODE | grep -x $SLURM_SHARDS_ON_NODE):$CUDA_VISIBLE_DEVICES")
	s.await("two jobs are pending", func() bool { return strings.Count(s.MustRun(dir, "squeue", "-h", "-t", "PD"), "\n") == 2 })
	s.openGate("a")
	s.openGate("b")
	s.awaitRecord(a, "FAILED|7:0")
	s.awaitRecord(b, "FAILED|7:0")
	s.openGate("c") // last, so that the first GPU is free before the second
	s.awaitRecord(both, "COMPLETED|0:0")
	s.awaitRecord(more, "COMPLETED|0:0")
	if got := s.read("more"); got != "2:0\n" {
		t.Errorf("got shard count and visible GPUs %s, want 2:0", got)
	}
	s.awaitRecord(s.submit("--exclusive", "--gres=shard:2", "-o", "/dev/null", "--wrap", "true"), "COMPLETED|0:0")
	if out := s.Run(t.Context(), dir, "", "sbatch", "--gres=gpu:1,shard:2", "--wrap", "true"); !strings.Contains(out.Stderr, "whole GPUs or shards") {
		t.Errorf("want a request for both GPUs and shards to be rejected, got %+v", out)
	}
}

// suspendConfig is a cluster.toml in which jobs of partition "high" preempt jobs of partition
// "low" by suspending them.
const suspendConfig = `
name = "suspending"

[[controller]]
name = "c1"

[[controller]]
name = "c2"

[[controller]]
name = "c3"

[[node]]
names = "n1"
cores = 4
memory = "1000M"

[[partition]]
name = "low"
default = true
def_mem_per_node = "10M"

[[partition]]
name = "high"
priority_tier = 10
def_mem_per_node = "10M"

[policy]
preempt = "partition_prio"
preempt_mode = "SUSPEND"
`

// A job stays suspended while a job of a higher tier uses its cores, also across a leader
// failover, and resumes afterwards.
func TestPreempt_SuspendSurvivesFailover(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(conf, []byte(suspendConfig), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &session{t: t, dir: dir, Cluster: cluster.Up(t, "--conf", conf)}
	low := s.startGatedJob("low", "-p", "low", "-n4")
	high := s.startGatedJob("high", "-p", "high", "-n2")
	state := func(id string) string { return strings.TrimSpace(s.MustRun(dir, "squeue", "-h", "-j", id, "-o", "%t")) }
	if state(low) != "S" || state(high) != "R" {
		t.Fatalf("job %s is %s, job %s is %s", low, state(low), high, state(high))
	}
	greedy := s.submit("-p", "high", "-n1", "--mem=945M", "-o", "/dev/null", "--wrap", "true")
	same := s.submit("-p", "low", "-n1", "-o", "/dev/null", "--wrap", "true")
	s.openGate("low") // the job would exit now if it were running
	s.Kill("ctld/leader")
	s.await("the new leader reports pending reasons", func() bool {
		return strings.Count(s.MustRun(dir, "squeue", "-h", "-t", "PD", "-o", "%r"), "Resources") > 0
	})
	if state(low) != "S" || state(high) != "R" || state(greedy) != "PD" || state(same) != "PD" {
		t.Errorf("unexpected job states after the failover:\n%s", s.MustRun(dir, "squeue"))
	}
	s.openGate("high")
	s.awaitRecord(high, "FAILED|7:0")
	s.awaitRecord(low, "FAILED|7:0")
	s.awaitRecord(greedy, "COMPLETED|0:0")
	s.awaitRecord(same, "COMPLETED|0:0")
}

func TestMPSJobsGetAShareOfOneGPU(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(conf, []byte(strings.Replace(sharingConfig, "shard:8", "mps:400", 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &session{t: t, dir: dir, Cluster: cluster.Up(t, "--conf", conf)}
	s.startGatedJob("most", "-n1", "--gres=mps:150")
	// The job gets the second GPU, which CUDA calls 0 where the first one is hidden from it.
	const show = "echo $CUDA_VISIBLE_DEVICES | tr 1 0; echo $CUDA_MPS_ACTIVE_THREAD_PERCENTAGE"
	script := show + "; for g in mps:20 none; do srun --gres=$g sh -c '" + show + "'; done"
	s.awaitRecord(s.submit("-n1", "--gres=mps:100", "-o", filepath.Join(dir, "half"), "--wrap", script), "COMPLETED|0:0")
	s.startGatedJob("other", "-n1", "--gres=mps:100")
	defer s.openGate("other")
	if out := s.MustRun(dir, "sinfo", "-hO", "GresUsed:60"); !strings.Contains(out, "mps:250(150/200,100/200)") {
		t.Errorf("GresUsed is %s", out)
	}
	if got, want := s.read("half"), "0\n50\n0\n10\n\n\n"; got != want {
		t.Errorf("GPUs and percentages of the script and its steps = %q, want %q", got, want)
	}
	if out := s.Run(t.Context(), dir, "", "sbatch", "--gres=gpu:1,mps:2", "--wrap", "true"); !strings.Contains(out.Stderr, "whole GPUs or shards") {
		t.Errorf("want a request for both GPUs and MPS to be rejected, got %+v", out)
	}
	s.openGate("most")
}
