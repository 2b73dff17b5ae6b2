package property

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"muster/accounting"
	"muster/ctld/handler/admit"
	"muster/job"
	"muster/sched/feed"
	"muster/test/framework/handlertest"
)

const spellingsConfig = `
name = "spellings"
[[controller]]
name = "c1"
[[node]]
names = "n[1-4]"
cpus = 64
memory = 64000
gres = ["gpu:8"]
[[partition]]
name = "main"
tres_billing_weights = ["cpu=1", "mem=0.5G", "gres/gpu=10"]
[priority]
job_size = 100000
tres = ["cpu=30000", "mem=50000", "gres/gpu=70000"]
`

// shape is the resources of a job, which sbatch's options can spell in many ways.
type shape struct{ nodes, tasksPerNode, gpusPerTask, cpusPerGPU, memoryPerCPU int }

// spell returns random options that ask for s. It may state the GPUs several times.
func (s shape) spell(r *rand.Rand) string {
	oneOf := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	option := func(name string, value int) string { return fmt.Sprintf("%s=%d", name, value) }
	gpusPerNode := s.tasksPerNode * s.gpusPerTask
	words := []string{
		"time=5",
		option("ntasks-per-node", s.tasksPerNode),
		oneOf(option("nodes", s.nodes), option("nodes", s.nodes)+" "+option("ntasks", s.nodes*s.tasksPerNode), option("ntasks", s.nodes*s.tasksPerNode)),
		oneOf(option("cpus-per-gpu", s.cpusPerGPU), option("cpus-per-task", s.gpusPerTask*s.cpusPerGPU)),
		oneOf(option("mem-per-cpu", s.memoryPerCPU), option("mem-per-gpu", s.cpusPerGPU*s.memoryPerCPU), option("mem", gpusPerNode*s.cpusPerGPU*s.memoryPerCPU)),
	}
	gpuOptions := []string{
		option("gpus", s.nodes*gpusPerNode),
		oneOf(option("gpus-per-node", gpusPerNode), fmt.Sprintf("gres=gpu:%d", gpusPerNode)),
		option("gpus-per-task", s.gpusPerTask),
	}
	for _, i := range r.Perm(len(gpuOptions))[:1+r.IntN(len(gpuOptions))] {
		words = append(words, gpuOptions[i])
	}
	return strings.Join(words, " ")
}

// treatment is what a job's request must decide, however it is spelled.
type treatment struct {
	Priority uint32
	Limited  accounting.InUse       // counted against limits before the job starts
	Charged  accounting.TRESSeconds // for each second that it runs
}

func treatmentOf(t *testing.T, line string) treatment {
	tc := &testCluster{Core: handlertest.NewFromConfig(t, slurmDefaults+spellingsConfig, admit.Methods()), t: t, feed: feed.New(), submitted: map[string]options{}}
	id := tc.enqueue(line)
	if t.Failed() {
		t.FailNow()
	}
	snap := tc.Snapshot()
	result := treatment{
		Priority: snap.Job(id).Priority,
		Limited:  accounting.MinRequested(snap.Job(id).Request, snap.Partition("main"), &snap.Cluster().Policy),
	}
	tc.runCycle(false)
	j := tc.Snapshot().Job(id)
	if j.State != job.Running {
		t.Fatalf("%s: the job is %v on an idle cluster", line, j.State)
	}
	result.Charged = accounting.BillingRate(j.Alloc)
	return result
}

func TestEquivalentSpellings_GetSamePriorityLimitsAndCharge(t *testing.T) {
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 48))
		s := shape{nodes: 1 + r.IntN(4), tasksPerNode: 1 + r.IntN(4), gpusPerTask: 1 + r.IntN(2), cpusPerGPU: 1 + r.IntN(8), memoryPerCPU: 1 + r.IntN(1000)}
		first := s.spell(r)
		want := treatmentOf(t, first)
		for range 8 {
			line := s.spell(r)
			if diff := cmp.Diff(want, treatmentOf(t, line)); diff != "" {
				t.Errorf("-%s\n+%s\n%s", first, line, diff)
			}
		}
	}
}
