package cgroup

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func TestMemory_CountsSharedMemoryButNotCache(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"memory.current": "102400\n",
		"memory.peak":    "20480000\n",
		"memory.stat":    "anon 10240\nfile 81920\nshmem 51200\ninactive_file 20480\nactive_file 10240\nslab_reclaimable 5120\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	g := &Group{unified: true, v2: dir}
	if got, want := g.Memory(), (Memory{UsedKB: 65, CacheKB: 35, MaxChargeKB: 20000}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestMemoryPeak(t *testing.T) {
	for _, tt := range []struct {
		name            string
		sample, last    Memory
		processKB, want uint64
	}{
		{"peak between readings", Memory{10, 5, 15}, Memory{0, 5, 205}, 50, 200},
		{"cache fills the limit", Memory{100, 900, 1000}, Memory{0, 950, 1000}, 50, 100},
		{"cache was dropped", Memory{100, 900, 1000}, Memory{0, 0, 1000}, 50, 100},
		{"cache hides the peak", Memory{}, Memory{0, 990, 1000}, 300, 300},
		{"pages are charged to another task", Memory{}, Memory{0, 0, 10}, 300, 10},
		{"no peak from the kernel", Memory{UsedKB: 20}, Memory{}, 300, 100},
	} {
		var peak MemoryPeak
		peak.Observe(tt.sample)
		if got := peak.ObserveExit(tt.last, tt.processKB, 3); got != tt.want {
			t.Errorf("%s: got %d KB, want %d", tt.name, got, tt.want)
		}
	}
}

func TestTaskGroup_HasOwnPeakAndReportsKillsToStep(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector takes more memory than the limit of this test leaves")
	}
	step, err := createJob(t, openTree(t), Limits{MemoryMB: 500}).CreateStepGroup("0", 80, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		task, workload string
		signal         syscall.Signal
		minMB, maxMB   uint64
	}{
		{"0", "memory 200", syscall.SIGKILL, 70, 81},
		{"1", "memory 30", 0, 29, 40},
	} {
		task, err := step.CreateTaskGroup(tt.task, nil)
		if err != nil {
			t.Fatal(err)
		}
		signal := joinAt(t, task.V1Dirs(), task.V2Dir(), tt.workload).wait()
		if mb := new(MemoryPeak).Observe(task.Memory()) >> 10; signal != tt.signal || mb < tt.minMB || mb > tt.maxMB {
			t.Errorf("got signal %d and a peak of %d MB, want %+v", signal, mb, tt)
		}
	}
	if step.OOMKills() == 0 {
		t.Error("the step lacks the kill of its task")
	}
}
