package noded

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"muster/api/pb"
	"muster/job"
	"muster/noded/host/inventory"
	"muster/slurm"
)

// needRoot skips the test unless it runs as root.
func needRoot(t *testing.T) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root for cgroups and device files")
	}
}

// The test creates device nodes without a driver (real major numbers are below 512), so opening an
// allowed one gives ENXIO and a denied one EPERM.
func TestDevices_UnallocatedAreDenied(t *testing.T) {
	t.Parallel()
	needRoot(t)
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	var files []string
	for i := range 2 {
		name := filepath.Join(dir, "gpu"+string(rune('0'+i)))
		if err := unix.Mknod(name, unix.S_IFCHR|0o666, int(unix.Mkdev(4000, uint32(i)))); err != nil {
			t.Skipf("needs permission to create device files: %v", err)
		}
		if err := os.Chmod(name, 0o666); err != nil {
			t.Fatal(err)
		}
		files = append(files, name)
	}
	declare := filepath.Join(dir, "declare.json")
	text := `{"sockets":1,"cores_per_socket":4,"threads":1,"memory_mb":1000,"tmp_disk":0,"hostname":"node-x",
		"gres":[{"name":"gpu","type":"a100","files":["` + strings.Join(files, `","`) + `"]}]}`
	if err := os.WriteFile(declare, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	s := newTestNode(t, func(c *Config) { c.InventoryFile = declare })
	if n := len(s.hello.Inventory.Devices); n != 2 || s.hello.Inventory.Cpus != 4 {
		t.Fatalf("found %v", s.hello.Inventory)
	}
	s.launch(1, "for f in "+strings.Join(files, " ")+"; do cat $f; done; echo $CUDA_VISIBLE_DEVICES $SLURM_JOB_GPUS; uname -n", stdout("o"),
		func(l *pb.Launch, _ *job.Request) {
			l.Resources.Devices = []*pb.AllocatedGres{{Name: "gpu", Type: "a100", Count: 1, Index: []uint32{1}}}
		})
	s.waitReleased(1)
	lines := strings.Split(strings.TrimSpace(s.output("o")), "\n")
	if len(lines) != 4 || !strings.Contains(lines[0], "Operation not permitted") || !strings.Contains(lines[1], "No such device") {
		t.Fatalf("output %q: want the first device denied and the second allowed", lines)
	}
	if lines[2] != "0 1" || lines[3] != "node-x" {
		t.Errorf("visible devices and host name are %q", lines[2:])
	}

	s.enableStaging()
	log := filepath.Join(dir, "copy.log")
	s.must(errors.Join(os.WriteFile(log, nil, 0o666), os.Chmod(log, 0o666)))
	s.launch(2, "touch $MUSTER_SCRATCH/x", withScratch(scratchBase(t, "")), func(l *pb.Launch, _ *job.Request) {
		l.Resources.Devices = []*pb.AllocatedGres{{Name: "gpu", Type: "a100", Count: 1, Index: []uint32{1}}}
		program := []string{"/bin/sh", "-c", "cat " + files[1] + " 2>" + log + "; true"}
		l.Scratch.Staging = &pb.Staging{Program: program, TimeoutS: 20, OverrunS: 20, Out: []*pb.Copy{{From: "x", To: "/x"}}}
	})
	s.waitReleased(2)
	if text, err := os.ReadFile(log); !strings.Contains(string(text), "Operation not permitted") {
		t.Errorf("the copy program got %q (%v), want the job's own device denied", text, err)
	}
}

func TestCPUs_LimitedToAllocation(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	if len(s.hello.Inventory.GetDevices()) != 0 || s.hello.Inventory.Cpus < 2 {
		t.Skip("needs at least two CPUs")
	}
	s.launch(1, "grep Cpus_allowed_list /proc/self/status", stdout("o"),
		func(l *pb.Launch, _ *job.Request) { l.Resources.Cores = []uint32{0} })
	s.waitReleased(1)
	v, err := inventory.Detect("", "")
	if err != nil {
		t.Fatal(err)
	}
	want, err := v.CPUList(&pb.NodeResources{Cores: []uint32{0}})
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Fields(s.output("o")); len(got) != 2 || got[1] != want {
		t.Errorf("the job may run on %q, want %s", got, want)
	}
}

func TestMaxPIDs_StopsForkBomb(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t, func(c *Config) { c.MaxPIDs = 40 })
	if !s.cfg.usesCgroups() {
		t.Skip("needs cgroups")
	}
	s.launch(1, "i=0; while [ $i -lt 200 ]; do sleep 300 & i=$((i+1)); done; echo all", stdout("o"))
	r := s.waitReleased(1)
	if out := s.output("o"); !strings.Contains(out, "fork") || strings.Contains(out, "all") || r.ExitCode == 0 {
		t.Errorf("reported %v, output %q", r, out)
	}
	s.launch(2, "sleep 0 & wait; echo fine", stdout("o2")) // other jobs can still fork
	s.waitReleased(2)
	if got := s.output("o2"); got != "fine\n" {
		t.Errorf("output of the next job = %q, want fine", got)
	}
}

// usesCgroups reports whether the daemon tracks job processes with cgroups.
func (cfg *Config) usesCgroups() bool {
	b, err := os.ReadFile(filepath.Join(cfg.DataDir, "cgroups"))
	return err == nil && len(b) > 0
}

func TestRlimit_ClampedToHardLimit(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "ulimit -Sn; ulimit -Hn", stdout("o"), func(_ *pb.Launch, r *job.Request) {
		r.Batch.Rlimits = []job.Rlimit{{Name: "NOFILE", Value: 1 << 40}}
	})
	s.waitReleased(1)
	if f := strings.Fields(s.output("o")); len(f) != 2 || f[0] != f[1] {
		t.Errorf("soft and hard limit are %q, want the same", f)
	}
}

func TestRlimit_Propagated(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "ulimit -Sn; ulimit -St; ulimit -Hn", stdout("o"), func(_ *pb.Launch, r *job.Request) {
		r.Batch.Rlimits = []job.Rlimit{{Name: "NOFILE", Value: 333}, {Name: "CPU", Value: 4444}}
	})
	s.waitReleased(1)
	got := strings.Fields(s.output("o"))
	if len(got) != 3 || got[0] != "333" || got[1] != "4444" || got[2] == "333" {
		t.Errorf("soft NOFILE, soft CPU and hard NOFILE are %q", got)
	}
	if n, ok := slurm.LimitNumber("NOFILE"); !ok || n != unix.RLIMIT_NOFILE {
		t.Errorf("NOFILE is limit %d here, %d in the kernel", n, unix.RLIMIT_NOFILE)
	}
}

func TestSuspend_FreezesJob(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "echo up; while [ ! -e go ]; do sleep 0.02; done; echo went", stdout("o"))
	s.waitForOutput("o", "up")
	s.waitUntilActive(1)
	a := &pb.Attempt{Job: 1}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: a, Suspended: true}}}})
	s.send(&pb.ToNode{Signal: &pb.Signal{Id: 1, Attempt: a, Number: 0}}) // answered only after the suspension
	s.waitFor("answer", func() bool { return len(s.signals) == 1 })
	if err := os.WriteFile(filepath.Join(s.work, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	s.launch(2, "sleep 0.2") // gives job 1 time to run if it wrongly could
	s.waitReleased(2)
	if strings.Contains(s.output("o"), "went") {
		t.Error("suspended job kept running")
	}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: a, Resumed: true}}}})
	if r := s.waitReleased(1); r.ExitCode != 0 || r.ExitSignal != 0 {
		t.Errorf("reported %v", r)
	}
}

// A job that is resumed while noded is down continues after the restart, although the new process
// does not know that it is frozen.
func TestResume_AfterDaemonRestart(t *testing.T) {
	t.Parallel()
	s := newTestNode(t)
	s.launch(1, "echo up; while [ ! -e go ]; do sleep 0.02; done", stdout("o"))
	s.waitForOutput("o", "up")
	s.waitUntilActive(1)
	a := &pb.Attempt{Job: 1}
	s.send(&pb.ToNode{Desired: &pb.DesiredState{Attempts: []*pb.DesiredAttempt{{Attempt: a, Suspended: true}}}})
	s.send(&pb.ToNode{Signal: &pb.Signal{Id: 1, Attempt: a, Number: 0}}) // answered only after the suspension
	s.waitFor("answer", func() bool { return len(s.signals) == 1 })
	s.stop()
	s.mu.Lock()
	s.full = &pb.DesiredState{Full: true, Attempts: []*pb.DesiredAttempt{{Attempt: a, Resumed: true}}}
	s.mu.Unlock()
	s.start()
	if err := os.WriteFile(filepath.Join(s.work, "go"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if r := s.waitReleased(1); r.ExitCode != 0 || r.ExitSignal != 0 {
		t.Errorf("reported %v", r)
	}
}

func TestLaunch_RejectsUnknownUser(t *testing.T) {
	t.Parallel()
	needRoot(t)
	s := newTestNode(t)
	s.launch(1, "true", func(l *pb.Launch, _ *job.Request) { l.Uid = 3_999_999_111 })
	if r := s.waitReleased(1); !r.Failed || !strings.Contains(r.Detail, "3999999111") {
		t.Errorf("reported %v", r)
	}
}
