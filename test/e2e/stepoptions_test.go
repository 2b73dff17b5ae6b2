package e2e

import "testing"

// TestStepEndings: when a step ends, and with which exit code.
func TestStepEndings(t *testing.T) {
	runShellCases(t, []shellCase{
		{"exit code above 128", `id=$(srun sh -c 'echo $SLURM_JOB_ID; exit 200'); sacct -XnP -j $id -o exitcode`, "200:0\n"},
		{"signal", `id=$(srun sh -c 'echo $SLURM_JOB_ID; kill -9 $$'); sacct -XnP -j $id -o exitcode`, "0:9\n"},
		{"-K across components", `mkfifo up; srun -K -n1 sh -c 'cat up; exit 3' : -n1 sh -c ': >up; exec sleep 100'; echo $?`, "143\n"},
		{"-W across components", `srun -W1 -n1 true : -n1 sleep 100; echo $?`, "137\n"},
	})
}
