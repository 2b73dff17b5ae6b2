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
	"muster/test/handlertest"
)

// wideFile has nodes for many small jobs. It takes lines of the partition, and the order.
const wideFile = `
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

// stream is a large job that waits in a cluster full of small ones, with ever more of these behind it.
type stream struct {
	large, small string // options; a colon between spaces begins another component
	partition    string // lines of it
	reserve      string // fields of a reservation r that has begun
	limit        string // what sacctmgr modifies, see limitBy
}

func streams() []stream {
	const racks = `topology = "racks"`
	return []stream{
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
		{large: "ntasks=180", partition: `lln = true`},
		{large: "ntasks=180 reservation=r", small: "reservation=r", reserve: "Nodes=n[1-6]"},
		{large: "ntasks=180 reservation=r", reserve: "Nodes=n[1-6] Flags=MAGNETIC"},
		{large: "ntasks=90 reservation=r", small: "reservation=r", reserve: "Nodes=n[1-6] CoreCnt=96"},
		{large: "licenses=foo:180 reservation=r", small: "licenses=foo reservation=r", reserve: "Nodes=n[1-6] Licenses=foo:192"},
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

// The large job starts at the latest when those that ran before it came have ended, whether their limits are
// hours or months, or they have none.
func TestSmallJobsStarveNoLargeOne(t *testing.T) {
	for _, c := range streams() {
		t.Run(strings.TrimSpace(fmt.Sprint(c.large, " ", c.small, " ", c.partition, c.limit)), func(t *testing.T) {
			for i, unit := range []int{1, 1, 1000, 1000, 0, 0} {
				order := []string{"slurm", "balanced"}[i%3/2]
				core := handlertest.NewFromConfig(t, fmt.Sprintf(wideFile, c.partition, order), admit.Methods(), reservations.Methods(), accounts.Methods())
				s := &site{Core: core, t: t, feed: feed.New(), asked: map[string]options{}, overtaking: true}
				s.budget.GridNodes = i % 2
				if c.starves(s, unit) {
					t.Errorf("it starves: limits in units of %d minutes, order %s, grid %t", unit, order, i%2 == 1)
				}
			}
		})
	}
}

// starves plays the stream. The first jobs run for 100 to 291 units of minutes; with 0 they do so in minutes
// and no job has a limit.
func (c stream) starves(s *site, unit int) bool {
	const first, shortest = 192, 100
	timed := func(line string, units int) string {
		if unit == 0 {
			return line
		}
		return fmt.Sprint(line, " time=", units*unit)
	}
	if c.reserve != "" {
		fields := fmt.Sprint(c.reserve, " Users=-root Duration=2000000 StartTime=", s.Time/1000)
		if _, err := s.Reserve(s.t, "create", "r", strings.Fields(fields)...); err != nil {
			s.t.Fatal(err)
		}
	}
	if c.limit != "" {
		s.limitBy(c.limit)
	}
	runs := func(id job.ID) int { return shortest + int(id)*37%first } // the last ones to end are on all nodes
	for id := range job.ID(first) {
		s.enqueue(timed(c.small, runs(id+1)))
	}
	s.plan(false)
	for _, j := range slices.Collect(s.Snapshot().PendingJobs()) {
		s.commit(&state.Terminate{Targets: []state.Target{{Job: j.ID}}, FinalState: job.Cancelled})
	}
	var components []options
	for line := range strings.SplitSeq(c.large, " : ") {
		components = append(components, optionsIn(timed(line, 500)))
	}
	s.submit(components...)
	s.enqueue(timed(c.small+" array=1-1000", 500))
	for begin, at := s.Time, shortest; at <= shortest+first; at += 16 {
		s.Time = begin + job.Time(at*max(1, unit))*60_000
		for _, j := range slices.Collect(s.Snapshot().AllocatedJobs()) {
			if j.ID <= first && runs(j.ID) <= at {
				s.commit(&state.AttemptReport{Job: j.ID, Node: j.Alloc.Nodes[0].Name, Ended: true, Released: true, At: s.Time})
			}
		}
		s.plan(true)
		s.plan(false)
		if s.Snapshot().Job(first+1).State == job.Running || s.Snapshot().ArrayCounts(first+1).Active > 0 {
			return false
		}
	}
	return true
}

func TestALongQueueStarvesNobodyInAnotherPartition(t *testing.T) {
	s := newPair(t, "[[partition]]\nname = \"other\"\nnodes = \"n2\"")
	s.enqueue("partition=short time=30 array=1-1000")
	s.enqueue("partition=other time=10")
	s.enqueue("partition=other time=10 exclusive")
	if j := s.sbatch("partition=other time=20"); j.State != job.Pending {
		t.Errorf("a job that delays the first of its partition is %v", j.State)
	}
}

// A job that waits for one without a limit holds up only what could keep it waiting for ever.
func TestWhoPassesAJobWithoutAPlannedStart(t *testing.T) {
	for line, want := range map[string]job.State{
		"nodelist=n1 gres=gpu:1":         job.Pending,
		"nodelist=n1 gres=gpu:1 time=60": job.Running,
		"nodelist=n1":                    job.Running,
		"gres=gpu:1":                     job.Running,
	} {
		s := newPair(t, "")
		s.enqueue("nodelist=n1 gres=gpu:1")
		s.enqueue("nodelist=n1 gres=gpu:4")
		if j := s.sbatch(line); j.State != want {
			t.Errorf("%s: %v, want %v", line, j.State, want)
		}
	}
}
