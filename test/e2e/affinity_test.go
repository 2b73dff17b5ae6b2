package e2e

import (
	"fmt"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"muster/test/framework/cluster"
)

func TestAffinity_JobsDoNotInheritThatOfTheDaemons(t *testing.T) {
	t.Parallel()
	s := &session{t: t, dir: t.TempDir()}
	stage := s.script("copy", "#!/bin/sh\nnproc >\"$2/cpus\"\n")
	config := fmt.Sprintf("[scratch]\ncopy = [%q]\n[[node]]\nnames = \"n1\"\ncpus = %d\nmemory = 8000\n", stage, runtime.NumCPU())
	s.Cluster = cluster.Up(t, "--controllers=1", "--conf", s.script("cluster.toml", config+adminPolicy(t)))
	countCPUs := func() string {
		s.MustRun(s.dir, "sbatch", "--wait", "--exclusive", "-o", "out", "--stage-in="+stage,
			"--wrap", "(nproc; srun --cpu-bind=none nproc; cat $MUSTER_SCRATCH/cpus) >counts")
		return s.read("counts")
	}
	want := countCPUs()

	var allowed, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		t.Fatal(err)
	}
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	s.Kill("node/n1")
	runtime.LockOSThread() // the daemons inherit this thread's affinity
	defer runtime.UnlockOSThread()
	defer unix.SchedSetaffinity(0, &allowed)
	if err := unix.SchedSetaffinity(0, &one); err != nil {
		t.Fatal(err)
	}
	s.Start("node/n1")
	s.Run(t.Context(), s.dir, "", "scontrol", "update", "NodeName=n1", "State=RESUME") // fails if it has returned on its own
	if got := countCPUs(); got != want {
		t.Errorf("the script, the task and the copy have %q CPUs, want %q", got, want)
	}
}
