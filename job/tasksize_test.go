package job

import (
	"testing"

	"pgregory.net/rapid"

	"muster/internal/bitset"
)

func TestTaskSize_TasksOnIsTheInverseOfCores(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		draw := func(name string, low, high int) int { return rapid.IntRange(low, high).Draw(t, name) }
		size := TaskSize{CPUs: uint32(draw("CPUs", 0, 9)), ThreadsPerCore: uint16(draw("usable", 0, 4)), TasksPerCore: uint16(draw("per core", 0, 4))}
		threads, cores := draw("threads", 1, 4), draw("cores", 1, 20)
		tasks := size.TasksOn(cores*threads, threads)
		if size.Cores(tasks, 0, threads) > cores || size.Cores(tasks+1, 0, threads) <= cores {
			t.Errorf("%d tasks fit, but they need %d cores, and one more %d", tasks, size.Cores(tasks, 0, threads), size.Cores(tasks+1, 0, threads))
		}
	})
}

func TestTaskSize_Cores(t *testing.T) {
	for _, tt := range []struct {
		size        TaskSize
		tasks, want int // on cores with two threads
	}{
		{TaskSize{}, 3, 2},
		{TaskSize{CPUs: 7}, 2, 7},
		{TaskSize{CPUs: 7, TasksPerCore: 1}, 2, 8},
		{TaskSize{CPUs: 8, ThreadsPerCore: 1}, 1, 8},
		{TaskSize{TasksPerCore: 2}, 4, 2},
		{TaskSize{CPUs: 8, ThreadsPerCore: AllThreads}, 1, 4},
	} {
		if got := tt.size.Cores(tt.tasks, 0, 2); got != tt.want {
			t.Errorf("%d tasks of %+v: %d cores, want %d", tt.tasks, tt.size, got, tt.want)
		}
	}
}

func TestAllocation_Slots(t *testing.T) {
	share := &Share{CPUs: 8, Cores: bitset.Of(0, 1, 2, 3), Tasks: 1}
	for _, tt := range []struct {
		size        Size
		task        TaskSize
		cpus, slots uint32
	}{
		{Size{}, TaskSize{}, 8, 8},
		{Size{}, TaskSize{CPUs: 2, ThreadsPerCore: 1}, 4, 2},
		{Size{}, TaskSize{TasksPerCore: 1}, 8, 4},
		{Size{}, TaskSize{HasGPUCores: true}, 8, 1},
		{Size{Tasks: 1}, TaskSize{}, 8, 1},
	} {
		a := &Allocation{Task: tt.task}
		if cpus, slots := a.UsableCPUs(share), a.Slots(&Request{Size: tt.size}, share); cpus != tt.cpus || slots != tt.slots {
			t.Errorf("%+v: %d CPUs and %d slots, want %d and %d", tt.task, cpus, slots, tt.cpus, tt.slots)
		}
	}
}
