package property

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"muster/ctld/handler/accounts"
	"muster/ctld/handler/admit"
	"muster/ctld/handler/reservations"
	"muster/job"
	"muster/sched/feed"
	"muster/state"
	"muster/test/framework/handlertest"
)

// wideConfig is a cluster.toml format string with room for many small jobs. Its arguments are
// extra partition lines and the queue order.
const wideConfig = `
[[node]]
names = "n[1-2]"
sockets = 2
cores = 16
memory = 32000
gres = ["gpu:8", "shard:32"]
features = ["fast"]
[[node]]
names = "n[3-6]"
sockets = 2
cores = 16
memory = 32000
gres = ["gpu:8", "shard:32"]
[[block]]
name = "b1"
topology = "racks"
nodes = "n[1-3]"
[[block]]
name = "b2"
topology = "racks"
nodes = "n[4-6]"
[[license]]
name = "foo"
total = 192
[[partition]]
name = "main"
%s
[policy]
def_mem_per_cpu = 100
order = %q
`

// starvationCase describes a large job pending in a cluster full of small jobs, with an endless
// supply of small jobs behind it.
type starvationCase struct {
	large, small string // job options; " : " separates components
	partition    string // extra partition lines
	reservation  string // fields of an active reservation named r
	limit        string // see enforceLimit
}

func starvationCases() []starvationCase {
	const racks = `topology = "racks"`
	return []starvationCase{
		{large: "nodes=6 exclusive"},
		{large: "ntasks=180"},
		{large: "nodes=6 ntasks=180"},
		{large: "nodes=2-6 ntasks=45 cpus-per-task=4"},
		{large: "ntasks=180 time-min=5"},
		{large: "ntasks=180 array=1-2"},
		{large: "ntasks=60 nodelist=n[5-6]"},
		{large: "ntasks=150 contiguous"},
		{large: "ntasks=150 constraint=[fast*2]"},
		{large: "ntasks=18 mem-per-cpu=10000", small: "mem=1000"},
		{large: "licenses=foo:180", small: "licenses=foo"},
		{large: "gpus=46", small: "gres=shard:1"},
		{large: "gpus=46 cpus-per-gpu=4"},
		{large: "ntasks=46 gpus-per-task=1 cpus-per-task=4"},
		{large: "gres=shard:4", small: "gres=shard:1"},
		{large: "gres=gpu:1 cpus-per-task=16 gres-flags=enforce-binding"},
		{large: "ntasks=90 : ntasks=90"},
		{large: "ntasks=180", small: "exclusive=user"},
		{large: "ntasks=180 exclusive=user"},
		{large: "ntasks=90 switches=1", partition: racks},
		{large: "nodes=3 segment=3 ntasks=90", partition: racks},
		{large: "nodes=2 exclusive=topo", partition: racks},
		{large: "ntasks=180", partition: `oversubscribe = "FORCE:2"`},
		{large: "ntasks=180", small: "oversubscribe", partition: `oversubscribe = "YES:2"`},
		{large: "ntasks=90", partition: `max_cpus_per_node = 16`},
		{large: "ntasks=90", partition: `max_cpus_per_socket = 8`},
		{large: "ntasks=180", partition: `lln = true`},
		{large: "ntasks=180 reservation=r", small: "reservation=r", reservation: "Nodes=n[1-6]"},
		{large: "ntasks=180 reservation=r", reservation: "Nodes=n[1-6] Flags=MAGNETIC"},
		{large: "ntasks=90 reservation=r", small: "reservation=r", reservation: "Nodes=n[1-6] CoreCnt=96"},
		{large: "licenses=foo:180 reservation=r", small: "licenses=foo reservation=r", reservation: "Nodes=n[1-6] Licenses=foo:192"},
		{large: "ntasks=40", limit: "account science set grptres=cpu=48"},
		{large: "ntasks=40", limit: "qos normal set grptres=cpu=48"},
		{large: "ntasks=40", limit: "qos normal set maxtresperaccount=cpu=48"},
		{large: "ntasks=40 array=1-2", limit: "qos normal set maxtresperuser=cpu=48"},
		{large: "mem=4000", limit: "user alice set grptres=mem=4800"},
		{large: "gpus-per-task=1 ntasks=20", small: "gpus=1", limit: "account phys set grptres=gres/gpu=24"},
		{large: "nodes=1-6 exclusive", limit: "account phys set grptres=cpu=40"},
		{large: "ntasks=20 : ntasks=20", limit: "account phys set grptres=cpu=48"},
	}
}

// The large job must start by the time the jobs that were running at its submission have ended,
// whether their time limits are hours, months or unlimited.
func TestStarvation_SmallJobsDoNotStarveLargeJob(t *testing.T) {
	for _, c := range starvationCases() {
		t.Run(strings.TrimSpace(fmt.Sprint(c.large, " ", c.small, " ", c.partition, c.limit)), func(t *testing.T) {
			for i, unit := range []int{1, 1, 1000, 1000, 0, 0} {
				order := []string{"slurm", "balanced"}[i%3/2]
				core := handlertest.NewFromConfig(t, slurmDefaults+fmt.Sprintf(wideConfig, c.partition, order), admit.Methods(), reservations.Methods(), accounts.Methods())
				tc := &testCluster{Core: core, t: t, feed: feed.New(), submitted: map[string]options{}, allowOvertaking: true}
				tc.budget.GridNodes = i % 2
				if c.starves(tc, unit) {
					t.Errorf("the large job starves: limits in units of %d minutes, order %s, grid %t", unit, order, i%2 == 1)
				}
			}
		})
	}
}

// starves simulates the case and reports whether the large job failed to start. The initial jobs
// run for 100 to 291 times unit minutes. If unit is 0, they run for 100 to 291 minutes and no job
// has a time limit.
func (c starvationCase) starves(tc *testCluster, unit int) bool {
	const first, shortest = 192, 100
	timed := func(line string, units int) string {
		if unit == 0 {
			return line
		}
		return fmt.Sprint(line, " time=", units*unit)
	}
	if c.reservation != "" {
		fields := fmt.Sprint(c.reservation, " Users=-root Duration=2000000 StartTime=", tc.Time/1000)
		if _, err := tc.Reserve(tc.t, "create", "r", strings.Fields(fields)...); err != nil {
			tc.t.Fatal(err)
		}
	}
	if c.limit != "" {
		tc.enforceLimit(c.limit)
	}
	runTime := func(id job.ID) int { return shortest + int(id)*37%first } // spread the last jobs to end over all nodes
	for id := range job.ID(first) {
		tc.enqueue(timed(c.small, runTime(id+1)))
	}
	tc.runCycle(false)
	for _, j := range slices.Collect(tc.Snapshot().PendingJobs()) {
		tc.commit(&state.Terminate{Targets: []state.Target{{Job: j.ID}}, FinalState: job.Cancelled})
	}
	var components []options
	for line := range strings.SplitSeq(c.large, " : ") {
		components = append(components, splitOptions(timed(line, 500)))
	}
	tc.submit(components...)
	tc.enqueue(timed(c.small+" array=1-1000", 500))
	for begin, at := tc.Time, shortest; at <= shortest+first; at += 16 {
		tc.Time = begin + job.Time(at*max(1, unit))*60_000
		for _, j := range slices.Collect(tc.Snapshot().AllocatedJobs()) {
			if j.ID <= first && runTime(j.ID) <= at {
				tc.commit(&state.AttemptReport{Job: j.ID, Node: j.Alloc.Nodes[0].Name, Ended: true, Released: true, At: tc.Time})
			}
		}
		tc.runCycle(true)
		tc.runCycle(false)
		if tc.Snapshot().Job(first+1).State == job.Running || tc.Snapshot().ArrayCounts(first+1).Active > 0 {
			return false
		}
	}
	return true
}

func TestStarvation_BacklogInOtherPartition(t *testing.T) {
	tc := newTwoNodeCluster(t, "[[partition]]\nname = \"other\"\nnodes = \"n2\"")
	tc.enqueue("partition=short time=30 array=1-1000")
	tc.enqueue("partition=other time=10")
	tc.enqueue("partition=other time=10 exclusive")
	if j := tc.sbatch("partition=other time=20"); j.State != job.Pending {
		t.Errorf("a job that would delay the head of its partition's queue is %v, want it pending", j.State)
	}
}

// A job that waits for a job without a time limit blocks only jobs that could delay it forever.
func TestStarvation_BackfillAroundJobWithoutPromise(t *testing.T) {
	for line, want := range map[string]job.State{
		"nodelist=n1 gres=gpu:1":         job.Pending,
		"nodelist=n1 gres=gpu:1 time=60": job.Running,
		"nodelist=n1":                    job.Running,
		"gres=gpu:1":                     job.Running,
	} {
		tc := newTwoNodeCluster(t, "")
		tc.enqueue("nodelist=n1 gres=gpu:1")
		tc.enqueue("nodelist=n1 gres=gpu:4")
		if j := tc.sbatch(line); j.State != want {
			t.Errorf("%s: %v, want %v", line, j.State, want)
		}
	}
}
