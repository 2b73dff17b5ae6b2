package e2e

import (
	"fmt"
	"os"
	osuser "os/user"
	"path/filepath"
	"strings"
	"testing"

	"muster/test/cluster"
)

// sharing is one node of four cores, which jobs of some partitions have together.
const sharing = `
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

// administrator is the part of a cluster file that makes whoever runs the tests one.
func administrator(t *testing.T) string {
	t.Helper()
	me, err := osuser.Current()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("\n[policy]\nadministrators = [%q]\n", me.Username)
}

// TestSharedCores: jobs of a partition with OverSubscribe run on the same cores, and their
// memory counts for each.
func TestSharedCores(t *testing.T) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(conf, []byte(sharing+administrator(t)), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, dir: dir, Cluster: cluster.Up(t, "--conf", conf)}
	first := s.running("first", "-p", "forced", "-n4")
	second := s.running("second", "-p", "forced", "-n3", "--mem=900M")
	third := s.submit("-p", "forced", "-n1", "--mem=200M", "-o", "/dev/null", "--wrap", "true")
	plain := s.submit("-p", "main", "-n1", "-o", "/dev/null", "--wrap", "true")
	s.await("reasons of those that wait", func() bool {
		out := s.Good(s.dir, "squeue", "-h", "-t", "PD", "-o", "%i %r")
		return strings.Contains(out, third+" Resources") && (strings.Contains(out, plain+" Resources") || strings.Contains(out, plain+" Priority"))
	})
	if out := s.Good(s.dir, "squeue", "-h", "-t", "R", "-S", "i", "-o", "%i %C %h"); out != first+" 4 YES\n"+second+" 3 YES\n" {
		t.Errorf("squeue: %s", out)
	}
	if out := s.Good(s.dir, "sinfo", "-h", "-p", "forced", "-o", "%h %C %t"); out != "FORCE:2 4/0/0/4 alloc\n" {
		t.Errorf("sinfo: %s", out)
	}
	s.Good(s.dir, "scontrol", "update", "partition=main", "oversubscribe=yes:3")
	if out := s.Good(s.dir, "scontrol", "show", "partition", "main"); !strings.Contains(out, "OverSubscribe=YES:3") || !strings.Contains(out, "NodeSets=ALL") {
		t.Errorf("scontrol show partition: %s", out)
	}
	if out := s.Good(s.dir, "scontrol", "--json", "show", "partition", "main"); !strings.Contains(out, `"node_sets": "ALL"`) {
		t.Errorf("scontrol --json show partition: %s", out)
	}
	s.open("second")
	s.awaitRecord(third, "COMPLETED|0:0")
	s.open("first")
	s.awaitRecord(plain, "COMPLETED|0:0")
}

// TestShards: jobs with shards have a GPU together, which nobody has whole then.
func TestShards(t *testing.T) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(conf, []byte(sharing), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, dir: dir, Cluster: cluster.Up(t, "--conf", conf)}
	has := func(id, want string) {
		t.Helper()
		if out := s.Good(dir, "scontrol", "show", "job", "-d", id); !strings.Contains(out, want) {
			t.Errorf("job %s has not %s:\n%s", id, want, out)
		}
	}
	a := s.running("a", "-n1", "--gres=shard:3")
	has(a, "shard:3(IDX:0-2)")
	b := s.running("b", "-n1", "--gres=shard:1")
	has(b, "shard:1(IDX:3)")
	both := s.submit("-n1", "--gres=gpu:2", "-o", "/dev/null", "--wrap", "true")
	has(s.running("c", "-n1", "--gres=gpu:1", "-t1"), "gpu:1(IDX:1)")
	if out := s.Good(dir, "sinfo", "-hO", "GresUsed:60"); !strings.Contains(out, "gpu:1(IDX:1),shard:4(4/4,-/4)") {
		t.Errorf("GresUsed is %s", out)
	}
	more := s.submit("-n1", "--gres=shard:2", "-o", filepath.Join(dir, "more"), "--wrap", "echo $(SLURM_SHARDS_ON_NODE= srun printenv SLURM_SHARDS_ON_NODE | grep -x $SLURM_SHARDS_ON_NODE):$CUDA_VISIBLE_DEVICES")
	s.await("both wait", func() bool { return strings.Count(s.Good(dir, "squeue", "-h", "-t", "PD"), "\n") == 2 })
	s.open("a")
	s.open("b")
	s.awaitRecord(a, "FAILED|7:0")
	s.awaitRecord(b, "FAILED|7:0")
	s.open("c") // now, so that the first GPU is free before the other
	s.awaitRecord(both, "COMPLETED|0:0")
	s.awaitRecord(more, "COMPLETED|0:0")
	if got := s.read("more"); got != "2:0\n" {
		t.Errorf("the job sees %s", got)
	}
	s.awaitRecord(s.submit("--exclusive", "--gres=shard:2", "-o", "/dev/null", "--wrap", "true"), "COMPLETED|0:0")
	if out := s.Run(t.Context(), dir, "", "sbatch", "--gres=gpu:1,shard:2", "--wrap", "true"); !strings.Contains(out.Stderr, "whole GPUs or shards") {
		t.Errorf("a job of both kinds, which can never start: %+v", out)
	}
}

// suspending is a cluster in which jobs of one partition stand still for those of another.
const suspending = `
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

// TestSuspendedForAnother: a job stands still while one of a higher tier has its cores, and
// goes on afterwards, under another leader, too.
func TestSuspendedForAnother(t *testing.T) {
	dir := t.TempDir()
	conf := filepath.Join(dir, "cluster.toml")
	if err := os.WriteFile(conf, []byte(suspending), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &site{t: t, dir: dir, Cluster: cluster.Up(t, "--conf", conf)}
	low := s.running("low", "-p", "low", "-n4")
	high := s.running("high", "-p", "high", "-n2")
	state := func(id string) string { return strings.TrimSpace(s.Good(dir, "squeue", "-h", "-j", id, "-o", "%t")) }
	if state(low) != "S" || state(high) != "R" {
		t.Fatalf("job %s is %s, job %s is %s", low, state(low), high, state(high))
	}
	greedy := s.submit("-p", "high", "-n1", "--mem=995M", "-o", "/dev/null", "--wrap", "true")
	same := s.submit("-p", "low", "-n1", "-o", "/dev/null", "--wrap", "true")
	s.open("low") // it would end now if it ran
	s.Kill("ctld/leader")
	s.await("reasons under the next leader", func() bool {
		return strings.Count(s.Good(dir, "squeue", "-h", "-t", "PD", "-o", "%r"), "Resources") > 0
	})
	if state(low) != "S" || state(high) != "R" || state(greedy) != "PD" || state(same) != "PD" {
		t.Errorf("under the next leader:\n%s", s.Good(dir, "squeue"))
	}
	s.open("high")
	s.awaitRecord(high, "FAILED|7:0")
	s.awaitRecord(low, "FAILED|7:0")
	s.awaitRecord(greedy, "COMPLETED|0:0")
	s.awaitRecord(same, "COMPLETED|0:0")
}
