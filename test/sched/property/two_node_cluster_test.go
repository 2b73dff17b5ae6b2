package property

import (
	"fmt"
	"strings"
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/job"
	"muster/sched/explain"
	"muster/sched/feed"
	"muster/sched/probe"
	"muster/test/framework/handlertest"
)

// twoNodeConfig is a cluster.toml with two identical nodes. It ends in [policy], so that tests can
// append lines.
const twoNodeConfig = `
[[node]]
names = "n[1-2]"
sockets = 2
cores = 4
memory = 8000
gres = ["gpu:4"]
[[partition]]
name = "main"
[[partition]]
name = "short"
nodes = "n1"
max_time = 30
[[license]]
name = "a"
total = 2
[[license]]
name = "b"
total = 2
[policy]
def_mem_per_cpu = 100
`

// newTwoNodeCluster returns the cluster for hand-written cases, with extraConfig appended to
// twoNodeConfig.
func newTwoNodeCluster(t *testing.T, extraConfig string) *testCluster {
	core := handlertest.NewFromConfig(t, slurmDefaults+twoNodeConfig+extraConfig, admit.Methods(), reservations.Methods(), accounts.Methods())
	return &testCluster{Core: core, t: t, feed: feed.New(), submitted: map[string]options{}, allowOvertaking: true}
}

// splitOptions splits a line of long options written without their dashes.
func splitOptions(line string) options {
	o := options{}
	for word := range strings.FieldsSeq(line) {
		o[word] = 0
	}
	return o
}

// enqueue submits a job with the options in line and returns its ID, without running the
// scheduler.
func (tc *testCluster) enqueue(line string) job.ID {
	tc.submit(splitOptions(line))
	id := job.ID(len(tc.submitted))
	if tc.Snapshot().Job(id) == nil {
		tc.t.Fatalf("submitting %q created no job", line)
	}
	return id
}

// sbatch submits a job, runs a full scheduling cycle and returns the job's record.
func (tc *testCluster) sbatch(line string) *job.Job {
	id := tc.enqueue(line)
	tc.runCycle(false)
	return tc.Snapshot().Job(id)
}

// reserve creates a 30-minute reservation that starts now and admits every user but root.
func (tc *testCluster) reserve(name, fields string) {
	tc.t.Helper()
	fields += " Users=-root " + tc.nextHalfHour()
	if _, err := tc.Reserve(tc.t, "create", name, strings.Fields(fields)...); err != nil {
		tc.t.Fatal(err)
	}
}

// nextHalfHour returns the reservation fields for 30 minutes starting now.
func (tc *testCluster) nextHalfHour() string {
	return fmt.Sprint("Duration=30 StartTime=", tc.Time/1000)
}

// explain submits a job that is expected to stay pending and returns the scheduler's explanation.
func (tc *testCluster) explain(line string) *explain.Explanation {
	tc.t.Helper()
	id := tc.sbatch(line).ID
	x, isPending := probe.Explain(tc.feed.Update(tc.Snapshot()), tc.Time, tc.budget, id)
	if !isPending {
		tc.t.Fatalf("job is not pending: %s", line)
	}
	return x
}

func TestMemPerCPU_CountsOnlyUsableThreads(t *testing.T) {
	for line, want := range map[string]uint64{
		"ntasks=2 threads-per-core=1": 2000, "ntasks=4 hint=nomultithread": 4000, "ntasks=1": 2000,
	} {
		tc := newTwoNodeCluster(t, "[[node]]\nnames = \"smt\"\ncores = 4\nthreads = 2\nmemory = 4000")
		if got := tc.sbatch("nodes=1 nodelist=smt mem-per-cpu=1000 " + line).Alloc.MemoryMB; got != want {
			t.Errorf("%s: %d MB, want %d", line, got, want)
		}
	}
}
