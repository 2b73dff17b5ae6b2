package e2e

import (
	"os"
	"testing"
)

// TestStep_ExitCodes checks when a step ends and with which exit code.
//
// Verifies: srun option wait-for-children
func TestStep_ExitCodes(t *testing.T) {
	t.Parallel()
	runShellCases(t, []shellCase{
		{"exit code above 128", `id=$(srun sh -c 'echo $SLURM_JOB_ID; exit 200'); sacct -XnP -j $id -o exitcode`, "200:0\n"},
		{"signal", `id=$(srun sh -c 'echo $SLURM_JOB_ID; kill -9 $$'); sacct -XnP -j $id -o exitcode`, "0:9\n"},
		{"-K across components", `mkfifo up; srun -K -n1 sh -c 'cat up; exit 3' : -n1 sh -c ': >up; exec sleep 100'; echo $?`, "143\n"},
		{"wait for children", `srun --wait-for-children sh -c 'setsid sh -c "while kill -0 $$; do :; done; echo child" & exit 3'; echo $?`, "child\n3\n"},
		{"wait for children with -K", `srun -K --wait-for-children sh -c 'sleep 100 & exit 3'; echo $?`, "3\n"},
		{"wait for children of a killed task", `srun --wait-for-children sh -c 'kill -SEGV $SLURM_TASK_PID' 2>&1 | grep -c 'Segmentation fault'`, "1\n"},
		{"salloc receives SIGHUP", `mkfifo end; salloc sh -c 'trap "" HUP; kill -HUP $PPID; cat end'; echo left >end`, "left\n"},
		{"-W across components", `srun -W1 -n1 true : -n1 sleep 100; echo $?`, "137\n"},
	})
}

// With --oom-kill-step on srun or on the job, an OOM kill also terminates the tasks on other
// nodes.
//
// Verifies: srun option oom-kill-step
// Verifies: salloc option oom-kill-step
// Verifies: sbatch option oom-kill-step
func TestStep_OOMKillStep(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("memory limits need root")
	}
	const tasks = `echo '[ $SLURM_PROCID = 0 ] && exec tail /dev/zero; exec sleep 100' >task; `
	runShellCases(t, []shellCase{
		{"srun", tasks + `srun -N2 --mem=50 --oom-kill-step sh task; echo $?`, "1\n"},
		{"a task survives its child", `srun -N2 --mem=50 --oom-kill-step sh -c '[ $SLURM_PROCID = 0 ] && tail /dev/zero; sleep 100'; echo $?`, "1\n"},
		{"salloc", tasks + `salloc -N2 --mem=50 --oom-kill-step=1 srun sh task; echo $?`, "1\n"},
		{"sbatch", `sbatch -Q -W -o out --oom-kill-step --wrap 'for o in -n1 --oom-kill-step=0; do srun $o printenv SLURM_OOM_KILL_STEP; done'; cat out`, "1\n0\n"},
	})
}

// TestStep_LaunchOptions covers options that control what a step runs, where and when.
//
// Verifies: srun option multi-prog relative immediate
func TestStep_LaunchOptions(t *testing.T) {
	t.Parallel()
	runShellCases(t, []shellCase{
		{"multi-prog sets the task count", `echo '0-2 echo %t' >conf; srun --multi-prog conf | sort | xargs`, "0 1 2\n"},
		{"multi-prog with tasks per node", `echo '* echo %t' >conf; srun -N2 --ntasks-per-node=2 --multi-prog conf | sort | xargs`, "0 1 2 3\n"},
		{"relative 0 after another step", `salloc -N2 sh -c 'srun -N1 -n1 true; srun -r0 -N1 -n1 printenv SLURMD_NODENAME'`, "n1\n"},
		{"salloc with a dot in PATH", `printf '#!/bin/sh\necho ran' >mine; chmod +x mine; PATH=$PATH:. salloc mine`, "ran\n"},
		{"a suspended job is busy", `salloc sh -c 'scontrol suspend $SLURM_JOB_ID; srun -I true 2>&1 | grep -c "busy\|suspended"
srun echo ran & scontrol resume $SLURM_JOB_ID; wait'`, "2\nran\n"},
		{"no ports to reserve", `srun --resv-ports true 2>&1 | grep -c "no port range is configured"`, "1\n"},
		{"immediate waits", `salloc -n1 sh -c 'srun sh -c "echo; sleep 1" | (read up; srun -I30 echo ran)'`, "ran\n"},
		{"immediate gives up", `mkfifo end; salloc -n1 sh -c 'srun sh -c "echo; cat end" | (read up; srun -I2 true; echo $? >end; cat); srun echo next'`, "1\nnext\n"},
	})
}

// TestSbcast_TargetNodes checks which nodes receive a file. The nodes share a directory, so the
// destination is a missing one, and each node names itself in the error.
//
// Verifies: sbcast option jobid
func TestSbcast_TargetNodes(t *testing.T) {
	t.Parallel()
	const nodes = ` 2>&1 | grep -o 'BCAST(n.)' | sort | cut -c7-8`
	runShellCases(t, []shellCase{
		// Components are served in turn, so n2 finds the file that n1 has written.
		{"all components", `salloc -w n1 : -w n2 sbcast /etc/passwd copy` + nodes + `; cmp copy /etc/passwd`, "n2\n"},
		{"one component", `salloc -w n1 : -w n2 sh -c 'sbcast -j $SLURM_JOB_ID+0 /etc/passwd missing/copy'` + nodes, "n1\n"},
		{"a step", `mkfifo end; salloc -N2 sh -c 'srun -N1 -n1 -w n2 sh -c "echo; cat end" |
(read up; sbcast -j $SLURM_JOB_ID.0 /etc/passwd missing/copy; : >end)'` + nodes, "n2\n"},
		{"runs no program of the user", `printf '#!/bin/sh\n: >ran; echo .' >dirname; chmod +x dirname
PATH=$PWD:$PATH salloc sbcast dirname copy && test -e copy && ! test -e ran`, ""},
		{"read error", `! salloc sbcast /proc/self/mem copy && ! test -e copy`, ""},
	})
}

// srun accepts the environment variables set by its job's options.
//
// Verifies: salloc option distribution
func TestStep_InheritsJobOptions(t *testing.T) {
	t.Parallel()
	const nodes = ` -l printenv SLURMD_NODENAME | sort | cut -c4- | xargs`
	runShellCases(t, []shellCase{
		{"CPUs per GPU", `salloc --gres=gpu:2 --cpus-per-gpu=2 srun printenv SLURM_CPUS_ON_NODE`, "4\n"},
		{"one task on a whole node of a component", `sbatch -Q -W -o out --exclusive : -n1 --wrap 'srun echo a : echo b'; sort out`, "a\nb\n"},
		{"memory per GPU", `salloc --gres=gpu:2 --mem-per-gpu=100 srun printenv SLURM_GPUS_ON_NODE`, "2\n"},
		{"CPUs per GPU on a whole node", `salloc --exclusive --gres=gpu:1 --cpus-per-gpu=2 srun printenv SLURM_CPUS_ON_NODE`, "2\n"},
		{"job-wide GPU count in a one-node step", `salloc -N2 --gpus=4 sh -c 'srun -N1 printenv SLURM_GPUS_ON_NODE; ! srun -N1 --gpus=4 true'`, "2\n"},
		{"each component inherits its own options", `for o in --gpus --gpus-per-node --gpus-per-task; do
sbatch -Q -W -o out -n1 $o=2 --mem=900 : -n1 $o=1 --mem=90 --wrap 'srun --het-group=0,1 printenv SLURM_GPUS_ON_NODE'; sort out; done | xargs`, "1 2 1 2 1 2\n"},
		{"plane", `salloc -N2 --ntasks-per-node=3 -m plane=2 srun` + nodes, "n1 n1 n2 n2 n1 n2\n"},
		{"arbitrary", `salloc -n3 -m arbitrary -w n2,n1,n2 srun` + nodes, "n2 n1 n2\n"},
		{"arbitrary, fewer tasks", `salloc -n3 -m arbitrary -w n2,n1,n2 srun -n1` + nodes, "n2\n"},
		{"arbitrary, one node", `salloc -n3 -m arbitrary -w n2,n1,n2 srun -N1 -n1 true`, ""},
	})
}
