//go:build full

package failures

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"muster/test/framework/cluster"
)

func python(code string) string { return "cat > $SLURM_JOB_ID.py <<'END'\n" + code + "\nEND\n" }

const runPython = "python3 $SLURM_JOB_ID.py"

func TestPython(t *testing.T) {
	if _, err := os.Stat("/usr/bin/python3"); err != nil {
		t.Skip("needs the package python3, which make test-full installs as root")
	}
	const caught = "import sys, time, traceback\ntry:\n  raise RuntimeError('CUDA out of memory')\nexcept RuntimeError:\n  traceback.print_exc()\n"
	newSite(t, cluster.SharedDir(t), "").check(t, 8, []kind{
		{name: "exception", script: python("def f():\n  return {}['lr']\nf()") + runPython, cause: "python_exception", text: "KeyError: 'lr'"},
		{name: "exception in a step", options: "-n3", script: python("import os\n1 / (int(os.environ['SLURM_PROCID']) - 1)") + "srun " + runPython,
			cause: "python_exception", culprit: "task 1", text: "ZeroDivisionError"},
		{name: "missing module on all tasks", options: "-N2 -n4", script: `srun python3 -c 'import missing'`, cause: "missing_python_module", text: "All 4 tasks failed in the same way"},
		{name: "separate error file", options: "-e %j.err", script: `echo start; python3 -c 'import missing'`, cause: "missing_python_module"},
		{name: "syntax error", script: python("def f(:") + runPython, cause: "python_exception", text: "SyntaxError"},
		{name: "missing library", script: python("import ctypes\nctypes.CDLL('libcudnn.so.99')") + runPython, cause: "missing_library"},
		{name: "missing file", script: python("open('data.pt')") + runPython, cause: "missing_file"},
		{name: "full disk", script: python("open('/dev/full', 'wb', 0).write(b'x')") + runPython, cause: "disk_full"},
		{name: "quota", script: python("import errno, os\nraise OSError(errno.EDQUOT, os.strerror(errno.EDQUOT))") + runPython, cause: "disk_quota"},
		{name: "open files", script: "ulimit -n 50\n" + python("[open('/dev/null') for _ in range(99)]") + runPython, cause: "too_many_files"},
		{name: "port in use", script: python("import socket\na = socket.create_server(('127.0.0.1', 0))\nsocket.create_server(a.getsockname())") + runPython, cause: "port_in_use"},
		{name: "arguments", script: python("import argparse\nargparse.ArgumentParser().parse_args(['--lr'])") + runPython, cause: "program_error", text: "unrecognized arguments"},
		{name: "allocation", script: python("bytearray(1 << 60)") + runPython, cause: "allocation_failed"},
		{name: "segmentation fault", script: "ulimit -c 0\n" + python("import ctypes\nctypes.string_at(0)") + runPython, cause: "segmentation_fault"},
		{name: "memory limit of a step", options: "--mem=100M", script: `srun python3 -c "import time; x = bytearray(400 << 20); time.sleep(90)"`,
			cause: "out_of_memory", text: "100 MiB"},
		{name: "script comments on the failure", script: python("import missing") + runPython + ` || { echo "ERROR: training failed"; exit 1; }`, cause: "missing_python_module"},
		{name: "cleanup fails too", script: "trap 'rm nonexistent' EXIT\n" + python("1 / 0") + runPython, cause: "python_exception"},
		{name: "other exception after a caught one", script: python(caught+"raise ValueError('shape')") + runPython, cause: "python_exception", text: "ValueError"},
		{name: "exit after a caught exception", script: python(caught+"print('step 1')\nsys.exit(4)") + runPython, cause: "unknown"},
		{name: "step goes on after a caught exception", script: python(caught+"time.sleep(1)\nprint('step 1')\nsys.exit(4)") + "srun " + runPython, cause: "unknown"},
		{name: "error text in a source line", script: python("assert 1 == 2 or 'CUDA out of memory' == ''") + runPython, cause: "python_exception"},
		{name: "child of a launcher", script: python("import subprocess\nsubprocess.run(['python3', '-c', '1 / 0'], check=True)") + runPython,
			cause: "python_exception", culprit: "raised ZeroDivisionError"},
		{name: "process pool", script: python("import concurrent.futures as c\ndef f():\n  1 / 0\nif __name__ == '__main__':\n  c.ProcessPoolExecutor().submit(f).result()") + runPython,
			cause: "python_exception", culprit: ".py:3)"},
		{name: "manager", script: python("import multiprocessing.managers as m\nif __name__ == '__main__':\n  m.SyncManager('x' * 200).start()") + runPython,
			cause: "python_exception", culprit: "path too long"},
		{name: "success after a caught exception", script: python(caught+"print('done')") + runPython, cause: "completed", culprit: "completed."},
		{name: "time limit after a failure", options: "-n2 -t1", script: python("import os, time\n1 / int(os.environ['SLURM_PROCID'])\ntime.sleep(600)") + "srun " + runPython,
			cause: "time_limit", culprit: "task 0", text: "--kill-on-bad-exit"},
	})
}

func TestPyTorch(t *testing.T) {
	bin := filepath.Dir(cluster.FindPyTorch(t))
	s := newSite(t, cluster.SharedDir(t), "")
	if os.Getuid() == 0 {
		s.user = "root" // PyTorch may be in root's home directory
	}
	setup := "ulimit -c 0; export PATH=" + bin + ":$PATH OMP_NUM_THREADS=1 GLOO_SOCKET_IFNAME=lo STORE=$PWD/store.$SLURM_JOB_ID\n"
	srun := setup + "srun python train.py "
	torchrun := setup + "torchrun --standalone --local-addr=127.0.0.1 --nproc-per-node=3 train.py "
	const twoNodes = `port=$(python -c 'import socket; print(socket.create_server(("", 0)).getsockname()[1])')
srun bash -c "exec torchrun --nnodes=2 --node-rank=\$SLURM_NODEID --master-addr=127.0.0.1 --master-port=$port --nproc-per-node=2 train.py `
	s.check(t, 1, []kind{
		{name: "srun/exception", options: "-N2 -n3", script: srun + "2 shape", cause: "python_exception", culprit: "task 2", text: "2 other tasks then failed because of it"},
		{name: "srun/GPU memory", options: "-n2", script: srun + "1 oom", cause: "cuda_out_of_memory", culprit: "task 1"},
		{name: "srun/slow exit", options: "-n2", script: srun + "1 slow-exit", cause: "python_exception", culprit: "task 1"},
		{name: "srun/slow exit with -K", options: "-n2", script: setup + "srun -K python train.py 1 slow-exit", cause: "python_exception", culprit: "task 1"},
		{name: "srun/segmentation fault", options: "-n2", script: srun + "1 segv", cause: "segmentation_fault", culprit: "task 1"},
		{name: "srun/silent exit", options: "-n2", script: srun + "1 exit", cause: "unknown", culprit: "task 1"},
		{name: "srun/early success", options: "-n2", script: srun + "0 leave", cause: "peer_lost", culprit: "task 0"},
		{name: "srun/stalled rank", options: "-n2", script: setup + "srun -K python train.py 1 stall", cause: "collective_timeout", culprit: "task 1"},
		{name: "srun/no GPU", options: "-n2", script: srun + "1 cuda", cause: "cuda_mismatch", culprit: "task 1"},
		{name: "torchrun/exception", script: torchrun + "2 shape", cause: "python_exception", culprit: "rank 2 of torchrun", text: "cannot be multiplied"},
		{name: "torchrun/GPU memory", script: torchrun + "1 oom", cause: "cuda_out_of_memory", culprit: "rank 1 of torchrun"},
		{name: "torchrun/slow exit", script: torchrun + "1 slow-exit", cause: "python_exception", culprit: "rank 1 of torchrun"},
		{name: "torchrun/segmentation fault", script: torchrun + "2 segv", cause: "segmentation_fault", culprit: "rank 2 of torchrun"},
		{name: "torchrun/silent exit", script: torchrun + "1 exit", cause: "unknown", culprit: "rank 1 of torchrun"},
		{name: "torchrun/missing module", script: torchrun + "0 import", cause: "missing_python_module"},
		{name: "torchrun on two nodes", options: "-N2", script: setup + twoNodes + `3 oom"`, cause: "cuda_out_of_memory", culprit: "rank 3 of torchrun on n2"},
	})
}

func TestOpenMPI(t *testing.T) {
	if _, err := exec.LookPath("mpicc.openmpi"); err != nil {
		t.Skip("needs the packages openmpi-bin and libopenmpi-dev, which make test-full installs as root")
	}
	s := newSite(t, cluster.SharedDir(t), "")
	if out, err := exec.Command("mpicc.openmpi", "-o", filepath.Join(s.dir, "solver"), "testdata/solver.c").CombinedOutput(); err != nil {
		t.Fatalf("mpicc: %v\n%s", err, out)
	}
	const setup = "ulimit -c 0; export HOME=$PWD HWLOC_COMPONENTS=-gl OMPI_MCA_mpi_yield_when_idle=1 OMPI_MCA_pml=ob1 OMPI_MCA_btl=self,tcp OMPI_MCA_btl_tcp_if_include=lo\n"
	const mpirun, srun = setup + "mpirun.openmpi --bind-to none ", setup + "srun --mpi=pmix "
	s.check(t, 1, []kind{
		{name: "mpirun/abort", options: "-n3", script: mpirun + "./solver 2 abort", cause: "mpi_abort", culprit: "rank 2 of mpirun", text: "negative density"},
		{name: "mpirun/segmentation fault", options: "-N2 -n3", script: mpirun + "./solver 2 segv", cause: "segmentation_fault", culprit: "rank 2 of mpirun"},
		{name: "mpirun/assertion", options: "-n3", script: mpirun + "./solver 1 assert", cause: "aborted", culprit: "rank 1 of mpirun", text: "Assertion"},
		{name: "mpirun/silent exit", options: "-N2 -n3", script: mpirun + "./solver 2 exit", cause: "unknown", culprit: "rank 2 of mpirun"},
		{name: "mpirun/no finalize", options: "-n3", script: mpirun + "./solver 1 leave", cause: "mpi_early_exit", culprit: "rank 1 of mpirun"},
		{name: "mpirun/invalid call", options: "-n3", script: mpirun + "./solver 1 send", cause: "mpi_error", culprit: "rank 1 of mpirun"},
		{name: "mpirun/slots", script: mpirun + "-n 64 ./solver", cause: "mpi_slots"},
		{name: "mpirun/missing program", script: mpirun + "./missing", cause: "missing_command"},
		{name: "srun/abort", options: "-N2 -n3", script: srun + "./solver 2 abort", cause: "mpi_abort", culprit: "task 2"},
		{name: "srun/segmentation fault", options: "-N2 -n3", script: srun + "./solver 1 segv", cause: "segmentation_fault", culprit: "task 1"},
		{name: "srun/invalid call", options: "-n3", script: srun + "./solver 1 send", cause: "mpi_error", culprit: "task 1"},
	})
}
