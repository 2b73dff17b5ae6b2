package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"muster/test/framework/cluster"
)

// gpuTopology returns the topology matrix of a node with eight GPUs in four NVLink pairs. Each of
// its two NUMA domains has two pairs and one RDMA NIC.
func gpuTopology() string {
	var b strings.Builder
	for i := range 8 {
		fmt.Fprintf(&b, "\tGPU%d", i)
	}
	b.WriteString("\tNIC0\tNIC1\tCPU Affinity\tNUMA Affinity\n")
	for i := range 8 {
		fmt.Fprintf(&b, "GPU%d", i)
		for k := range 8 {
			link := "SYS"
			switch {
			case i == k:
				link = "X"
			case i/2 == k/2:
				link = "NV4"
			case i/4 == k/4:
				link = "NODE"
			}
			b.WriteString("\t" + link)
		}
		for nic := range 2 {
			b.WriteString(map[bool]string{true: "\tPXB", false: "\tSYS"}[i/4 == nic])
		}
		fmt.Fprintf(&b, "\t%d-%d\t%d\n", 8*(i/4), 8*(i/4)+7, i/4)
	}
	return b.String() + "\nNIC Legend:\n\n  NIC0: mlx5_0\n  NIC1: mlx5_1\n"
}

// TestGRES_GPUs checks which GPUs jobs and steps are allocated, and which device files they can
// open.
func TestGRES_GPUs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	topology := filepath.Join(dir, "topology")
	if err := os.WriteFile(topology, []byte(gpuTopology()), 0o644); err != nil {
		t.Fatal(err)
	}
	s := &session{t: t, dir: dir, Cluster: cluster.Up(t, "--nodes", "2", "--cpus", "16", "--mem", "4000", "--gres", "gpu:a100:8", "--topology", topology)}
	for _, tc := range []struct {
		name string
		run  func(*session)
	}{
		{"topology-aware selection", testGPUTopology},
		{"per-node, per-job and per-task options", testGPUOptions},
		{"steps with a subset of the GPUs", testStepGPUs},
		{"task binding", testGPUBinding},
		{"invalid requests", testInvalidGPURequests},
	} {
		t.Run(tc.name, func(t *testing.T) {
			sub := *s
			sub.t = t
			tc.run(&sub)
		})
	}
}

// testGPUTopology occupies one GPU of a node and checks which GPUs later jobs get.
func testGPUTopology(s *session) {
	hold := func(gpus string) string {
		return s.submit("-w", "n1", "--gres=gpu:"+gpus, "-o", "/dev/null", "--wrap", "sleep 300")
	}
	first := hold("1") // GPU 0, with its share of two cores
	s.awaitRunning(first)
	// The first free NVLink pair is 2 and 3. The job also gets the cores and the NIC of their NUMA
	// domain.
	out := s.MustRun(s.dir, "srun", "-w", "n1", "-n1", "-c4", "--gres=gpu:2", "sh", "-c",
		`echo $SLURM_STEP_GPUS $MUSTER_JOB_NICS; scontrol show job -d $SLURM_JOB_ID | grep IDX`)
	if !strings.HasPrefix(out, "2,3 mlx5_0\n") || !strings.Contains(out, "IDX:2-3") || !strings.Contains(out, "CPU_IDs=2-5") {
		s.t.Errorf("with GPU 0 taken, want GPUs 2-3, NIC mlx5_0 and CPUs 2-5, got %s", out)
	}
	// A single GPU must not break up a free pair, so it is the partner of GPU 0.
	if out := s.allocatedGPUs("--gres=gpu:1"); out != "1" {
		s.t.Errorf("with GPU 0 taken, got GPU %s, want 1", out)
	}
	if out := s.allocatedGPUs("--gres=gpu:4", "-c8"); out != "4,5,6,7" {
		s.t.Errorf("got GPUs %s, want 4,5,6,7 from one NUMA domain", out)
	}
	s.MustRun(s.dir, "scancel", first)
}

// awaitRunning waits until the job is running.
func (s *session) awaitRunning(id string) {
	s.t.Helper()
	s.await("job "+id+" runs", func() bool { return strings.TrimSpace(s.MustRun(s.dir, "squeue", "-h", "-j", id, "-o", "%t")) == "R" })
}

// allocatedGPUs runs a batch job on n1 and returns its SLURM_JOB_GPUS.
func (s *session) allocatedGPUs(args ...string) string {
	s.t.Helper()
	return s.runBatch(append([]string{"-w", "n1"}, args...), "echo $SLURM_JOB_GPUS")[0]
}

// runBatch runs script as a batch job, waits for it and returns its output lines.
func (s *session) runBatch(args []string, script string) []string {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "out")
	s.MustRun(s.dir, "sbatch", append(append([]string{"-W", "-o", file}, args...), "--wrap", script)...)
	text, err := os.ReadFile(file)
	if err != nil {
		s.t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// testGPUOptions checks, for each way of requesting GPUs, the environment variables and which
// device files the job can open.
func testGPUOptions(s *session) {
	probe := fmt.Sprintf(`echo $SLURM_GPUS_ON_NODE $CUDA_VISIBLE_DEVICES; for i in 0 1 2 3 4 5 6 7; do (: < %s/dev/$SLURMD_NODENAME/gpu$i) 2>&1 | grep -q "No such device" && echo $i; done; true`, s.Dir)
	cases := []struct {
		args []string
		want string // SLURM_GPUS_ON_NODE and CUDA_VISIBLE_DEVICES
	}{
		{[]string{"-w", "n1", "--gres=gpu:2"}, "2 0,1"},
		{[]string{"-w", "n1", "--gres=gpu:a100"}, "1 0"},
		{[]string{"-w", "n1", "--gpus=3"}, "3 0,1,2"},
		{[]string{"--gpus-per-node=a100:2", "-N2"}, "2 0,1"},
		{[]string{"-w", "n1", "--gpus-per-task=2", "-n2"}, "4 0,1,2,3"},
		{[]string{"-w", "n1", "--tres-per-task=gres/gpu=1", "-n3"}, "3 0,1,2"},
		{[]string{"-w", "n1", "--ntasks-per-gpu=2", "-n4"}, "2 0,1"},
		{[]string{"-w", "n1", "--gpus-per-socket=2", "--sockets-per-node=1"}, "2 0,1"},
	}
	hold := s.submit("-w", "n1", "--gres=gpu:2", "-o", "/dev/null", "--wrap", "sleep 300") // Occupy two GPUs so that a job's indexes differ from the node's.
	s.awaitRunning(hold)
	for _, c := range cases {
		lines := s.runBatch(c.args, probe)
		if os.Getuid() != 0 {
			continue // without device files the indexes are the node's
		}
		if lines[0] != c.want {
			s.t.Errorf("%v: %q, want %q", c.args, lines[0], c.want)
		}
		if n := strings.Count(c.want, ",") + 1; len(lines) != n+1 {
			s.t.Errorf("%v: can open GPUs %v, want %d of them", c.args, lines[1:], n)
		}
	}
	s.MustRun(s.dir, "scancel", hold)
}

// testStepGPUs checks which of a job's three GPUs can be opened by two concurrent steps, a step
// without GPUs, a step with all of them, and the batch script.
func testStepGPUs(s *session) {
	if os.Getuid() != 0 {
		s.t.Skip("needs root: device cgroup rules")
	}
	s.script("look", fmt.Sprintf(`#!/bin/sh
open=$(for i in 0 1 2 3 4 5 6 7; do (: < %s/dev/$SLURMD_NODENAME/gpu$i) 2>&1 | grep -q "No such device" && printf $i; done)
echo "$1 has ${CUDA_VISIBLE_DEVICES-none}, opens ${#open}: $open"
touch looked.$1
[ $# = 1 ] || until [ -e looked.$2 ]; do sleep 0.02; done
`, s.Dir))
	lines := s.runBatch([]string{"-w", "n1", "-n2", "--gres=gpu:3", "-D", s.dir}, `srun -n1 --exact --gres=gpu:2 ./look a b & srun -n1 --exact --gres=gpu:1 ./look b a & wait
		srun -n1 --gres=none ./look none; srun -n1 ./look all; ./look job`)
	slices.Sort(lines[:2])
	want := []string{"a has 0,1, opens 2", "b has 0, opens 1", "none has none, opens 0", "all has 0,1,2, opens 3", "job has 0,1,2, opens 3"}
	seen := map[string]bool{}
	for i, line := range lines {
		summary, files, _ := strings.Cut(line, ": ")
		if i >= len(want) || summary != want[i] || i < 2 && seen[files] {
			s.t.Fatalf("got %q, want %q with different GPUs for the first two steps", lines, want)
		}
		seen[files] = true
	}
}

// testGPUBinding checks which GPUs each task of a step is given and, as root, which it can open.
func testGPUBinding(s *session) {
	cases := []struct {
		args []string
		want string // rank and GPUs of each task, as indexes into the step's GPUs
	}{
		{[]string{"-n2", "--gpus-per-task=2"}, "0 0,1;1 2,3"},
		{[]string{"-n2", "--gpus-per-task=1", "--gpu-bind=none"}, "0 0,1;1 0,1"},
		{[]string{"-n4", "--gres=gpu:4", "--gpu-bind=map_gpu:3,2*2,0"}, "0 3;1 2;2 2;3 0"},
		{[]string{"-n2", "--gres=gpu:4", "--gpu-bind=mask_gpu:0x5,a"}, "0 0,2;1 1,3"},
		{[]string{"-n3", "--gres=gpu:2", "--tres-bind=gres/gpu:single:2"}, "0 0;1 0;2 1"},
		{[]string{"-n2", "--gres=gpu:4", "--gpu-bind=per_task:2"}, "0 0,1;1 2,3"},
		{[]string{"--gpus=2", "--ntasks-per-gpu=2"}, "0 0;1 0;2 1;3 1"},
	}
	for _, c := range cases {
		byTask := func(flags, script string) string {
			// The node's indexes match the table only if the previous job has released the first GPUs.
			s.await("n2 is idle", func() bool {
				return strings.TrimSpace(s.MustRun(s.dir, "sinfo", "-h", "-n", "n2", "-o", "%t")) == "idle"
			})
			out := s.MustRun(s.dir, "srun", append(append([]string{"-N1", "-w", "n2", "--gres-flags=" + flags}, c.args...), "sh", "-c", script)...)
			lines := strings.Split(strings.TrimSpace(out), "\n")
			slices.Sort(lines)
			return strings.Join(lines, ";")
		}
		if got := byTask("allow-task-sharing", "echo $SLURM_PROCID $CUDA_VISIBLE_DEVICES"); got != c.want {
			s.t.Errorf("%v: %s, want %s", c.args, got, c.want)
		}
		if os.Getuid() != 0 {
			continue
		}
		opened := byTask("", fmt.Sprintf(`echo $SLURM_PROCID $(for i in 0 1 2 3 4 5 6 7; do (: < %s/dev/n2/gpu$i) 2>&1 | grep -q "No such device" && echo $i; done | paste -sd,)`, s.Dir))
		if opened != c.want {
			s.t.Errorf("%v: the tasks can open %s, want %s", c.args, opened, c.want)
		}
		// GPU libraries number the devices that they can open from 0.
		for task := range strings.SplitSeq(byTask("", "echo $SLURM_PROCID $CUDA_VISIBLE_DEVICES"), ";") {
			rank, numbers, _ := strings.Cut(task, " ")
			_, mine, _ := strings.Cut(";"+c.want, ";"+rank+" ")
			mine, _, _ = strings.Cut(mine, ";")
			if want := "0,1,2,3"[:len(mine)]; numbers != want {
				s.t.Errorf("%v: task %s has CUDA_VISIBLE_DEVICES=%s, want %s", c.args, rank, numbers, want)
			}
		}
	}
}

func testInvalidGPURequests(s *session) {
	for _, c := range []struct{ option, text string }{
		{"--gres=gpu:", "Invalid generic resource (gres) specification"},
		{"--gres=gpu:a100:x", "Invalid generic resource (gres) specification"},
		{"--gpu-bind=bogus", "Invalid --gpu-bind argument: bogus"},
		{"--gpu-bind=map_gpu:a", "Invalid --gpu-bind argument"},
		{"--tres-bind=nic:closest", "Invalid Trackable RESource (TRES) specification"},
		{"--gpus-per-task=1", "without either --gpus or -n/--ntasks"},
		{"--gres=gpu:h100:1", "Requested node configuration is not available"},
		{"--gres=gpu:9", "Requested node configuration is not available"},
	} {
		out := s.Run(s.t.Context(), s.dir, "", "sbatch", c.option, "--wrap", "true")
		if out.Code == 0 || !strings.Contains(out.Stderr, c.text) {
			s.t.Errorf("%s: %d %q, want %q", c.option, out.Code, out.Stderr, c.text)
		}
	}
}
