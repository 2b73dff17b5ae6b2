package opt

import (
	"fmt"
	"strings"
	"testing"
)

// Verifies: sbatch option on-node-fail spare-nodes spare-wait max-restarts
// Verifies: salloc option on-node-fail spare-nodes spare-wait max-restarts
// Verifies: srun option on-node-fail spare-nodes spare-wait max-restarts
func TestRecoveryOptions(t *testing.T) {
	const step = Srun | Salloc // stands for srun inside an allocation
	for _, tc := range []struct {
		program Program
		env     string
		line    string
		want    string // part of the error, or of "action=A spares=N wait=SECONDS max=N"
	}{
		{Sbatch, "", "--on-node-fail=restart-job --spare-nodes=2 --spare-wait=90s --max-restarts=3", "action=restart-job spares=2 wait=90 max=3"},
		{Salloc, "", "--on-node-fail=continue --no-kill --spare-nodes=1 --spare-wait=2 --max-restarts=0", "action=continue spares=1 wait=120 max=0"},
		{Srun, "", "--on-node-fail=restart-step --spare-nodes=1 --spare-wait=0 --max-restarts=1", "action=restart-step spares=1 wait=0 max=1"},
		{Sbatch, "SBATCH_ON_NODE_FAIL=fail", "", "action=fail"},
		{Salloc, "SALLOC_SPARE_NODES=2", "", "spares=2"},
		{Sbatch, "SBATCH_SPARE_NODES=2", "--spare-nodes=0", "spares=0"},
		{Sbatch, "", "--on-node-fail=restart-job --no-requeue", "action=restart-job"},
		{Sbatch, "", "--on-node-fail=retry", "invalid --on-node-fail"},
		{Sbatch, "", "--on-node-fail=", "invalid --on-node-fail"},
		{Sbatch, "", "--spare-nodes=-1", "invalid --spare-nodes"},
		{Sbatch, "", "--spare-nodes=1 --spare-wait=UNLIMITED", "invalid --spare-wait"},
		{Sbatch, "", "--max-restarts=many", "invalid --max-restarts"},

		{Sbatch, "", "--on-node-fail=requeue --no-requeue", "mutually exclusive"},
		{Sbatch, "", "--on-node-fail=fail --requeue=expedite", "mutually exclusive"},
		{Salloc, "", "--on-node-fail=restart-job", "requires a batch script"},
		{Srun, "", "--on-node-fail=requeue", "requires a batch script"},
		{Sbatch, "", "--on-node-fail=requeue --spare-nodes=1", "replaces no node"},
		{Sbatch, "", "--on-node-fail=fail --spare-wait=1", "--spare-wait requires"},
		{Sbatch, "", "--no-requeue --max-restarts=1", "never restarts"},
		{Sbatch, "", "--spare-nodes=1 --no-kill", "contradicts"},

		{Sbatch, "", "--spare-nodes=1 -n8 --ntasks-per-node=4", "spares=1"},
		{Sbatch, "", "--spare-nodes=1 -N2-4 --ntasks-per-node=4 --gpus-per-node=4", "spares=1"},
		{Sbatch, "", "--spare-nodes=1 -N4 --segment=4", "spares=1"},
		{Sbatch, "", "--spare-nodes=1 -n8", "add --nodes"},
		{Sbatch, "", "--spare-nodes=1 -N4 -n6", "6 tasks do not divide evenly"},
		{Sbatch, "", "--spare-nodes=1 -N4 --gpus=6", "gpu:6 does not divide evenly"},
		{Sbatch, "", "--spare-nodes=1 -N2-4 -n8", "range of nodes"},
		{Sbatch, "", "--spare-nodes=1 -N4 --segment=2", "spares=1"},
		{Sbatch, "", "--spare-nodes=1 -N4-6 --segment=2", "fixed number"},
		{Sbatch, "", "--spare-nodes=1 -N4 -C a*2", "only some nodes"},
		{Sbatch, "", "--spare-nodes=1 -m arbitrary -w n1,n1,n2", "arbitrary"},

		{step, "", "--on-node-fail=restart-step", "action=restart-step"},
		{step, "SLURM_ON_NODE_FAIL=continue", "", "action= "},
		{step, "SLURM_SPARE_NODES=1", "-n3", "action= "},
		{step, "", "--on-node-fail=restart-job", "applies to the whole job"},
		{step, "", "--spare-nodes=1", "applies to the whole job"},
	} {
		in := &Input{Program: tc.program, Now: testNow(t), Dir: "/"}
		if tc.program == step {
			in.Program = Srun
			in.InJob = true
		}
		o := NewOptions(in)
		given, _, err := Getopt(strings.Fields(tc.line), Flags(in.Program), true)
		if err == nil {
			err = o.ApplyEnvironment(func(name string) (string, bool) { return strings.CutPrefix(tc.env, name+"=") })
		}
		if err == nil {
			err = o.Apply(given, FromCommandLine)
		}
		if err == nil {
			err = o.Finish()
		}
		r := &o.Job.Recovery
		got := fmt.Sprintf("action=%s spares=%d", r.OnNodeFail, r.SpareNodes)
		if r.SpareWait != nil && r.MaxRestarts != nil {
			got += fmt.Sprintf(" wait=%d max=%d", *r.SpareWait, *r.MaxRestarts)
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s %s: got %q, want %q", tc.env, tc.line, got, tc.want)
		}
	}
}
