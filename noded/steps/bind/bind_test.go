package bind

import (
	"fmt"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"muster/job"
	"muster/noded/host/processors"
	"muster/slurm"
)

// machine returns the CPUs of a machine, numbered as in Linux: the first thread of every core,
// then the second.
func machine(sockets, cores, threads int) []processors.CPU {
	var out []processors.CPU
	for c := range sockets * cores {
		for t := range threads {
			out = append(out, processors.CPU{ID: c + t*sockets*cores, Core: c, Socket: c / cores, NUMA: c / cores})
		}
	}
	return out
}

func formatChoice(cpus []processors.CPU, r Request) string {
	sets, warnings := Choose(cpus, r)
	var out []string
	for _, s := range sets {
		if s == nil {
			out = append(out, "-")
		} else {
			out = append(out, Mask(s))
		}
	}
	if len(warnings) > 0 {
		out = append(out, fmt.Sprintf("%d notes", len(warnings)))
	}
	return strings.Join(out, " ")
}

func TestChoose(t *testing.T) {
	for _, x := range []struct {
		name       string
		cpus       []processors.CPU
		bind, dist string
		tasks, cpt int
		one        bool
		want       string
	}{
		{"none", machine(1, 4, 1), "none", "", 4, 1, false, "- - - -"},
		{"as many tasks as cores", machine(1, 4, 1), "", "", 4, 1, false, "0x1 0x2 0x4 0x8"},
		{"as many CPUs as cores", machine(1, 4, 1), "", "", 2, 2, false, "0x3 0xc"},
		{"no automatic match leaves tasks unbound", machine(1, 4, 1), "", "", 3, 1, false, "- - -"},
		{"a task on each core has its threads", machine(1, 2, 2), "", "", 2, 1, false, "0x5 0xa"},
		{"one thread of each", machine(1, 2, 2), "", "", 2, 1, true, "0x1 0x2"},
		{"threads", machine(1, 2, 2), "threads", "", 4, 1, false, "0x1 0x4 0x2 0x8"},
		{"threads, cores cyclic", machine(1, 2, 2), "threads", "*:*:cyclic", 4, 1, false, "0x1 0x2 0x4 0x8"},
		{"cores, more tasks than cores", machine(1, 2, 1), "cores", "", 3, 1, false, "0x1 0x2 0x1"},
		{"sockets cyclic", machine(2, 2, 1), "cores", "", 4, 1, false, "0x1 0x4 0x2 0x8"},
		{"sockets block", machine(2, 2, 1), "cores", "block:block", 4, 1, false, "0x1 0x2 0x4 0x8"},
		{"sockets fcyclic", machine(2, 2, 1), "cores", "block:fcyclic", 2, 2, false, "0x5 0xa"},
		{"a task stays in its socket", machine(2, 2, 1), "cores", "block:cyclic", 2, 2, false, "0x3 0xc"},
		{"sockets", machine(2, 2, 1), "sockets", "", 2, 1, false, "0x3 0xc"},
		{"ldoms by rank", machine(2, 2, 1), "rank_ldom", "", 3, 1, false, "0x3 0xc 0x3"},
		{"map", machine(1, 4, 1), "map_cpu:3,0x1", "", 3, 1, false, "0x8 0x2 0x8"},
		{"map with repetition", machine(1, 4, 1), "map_cpu:0*2,3", "", 3, 1, false, "0x1 0x1 0x8"},
		{"map with unallocated CPUs", machine(1, 2, 1), "map_cpu:0,7", "", 2, 1, false, "0x1 - 1 notes"},
		{"mask", machine(1, 4, 1), "mask_cpu:0x3,c", "", 2, 1, false, "0x3 0xc"},
		{"mask beyond the allocation", machine(1, 2, 1), "mask_cpu:f", "", 1, 1, false, "0x3"},
		{"ldom map and mask", machine(2, 2, 1), "map_ldom:1,0", "", 2, 1, false, "0xc 0x3"},
		{"ldom mask", machine(2, 2, 1), "mask_ldom:3", "", 1, 1, false, "0xf"},
	} {
		b, err := slurm.ParseCPUBind(x.bind)
		if err != nil {
			t.Fatal(err)
		}
		r := Request{Bind: b, Tasks: x.tasks, Task: job.TaskSize{CPUs: uint32(x.cpt)}, Dist: x.dist}
		if x.one {
			r.Task.ThreadsPerCore = 1
		}
		if got := formatChoice(x.cpus, r); got != x.want {
			t.Errorf("%s: %s, want %s", x.name, got, x.want)
		}
	}
}

func TestChoose_FollowsTheSizeOfTasks(t *testing.T) {
	for _, x := range []struct {
		name  string
		cpus  []processors.CPU
		bind  string
		tasks int
		task  job.TaskSize
		want  string
	}{
		{"a thread on each of its cores", machine(1, 4, 2), "", 2, job.TaskSize{CPUs: 2, ThreadsPerCore: 1}, "0x3 0xc"},
		{"two of four threads", machine(1, 2, 4), "", 2, job.TaskSize{CPUs: 2, ThreadsPerCore: 2}, "0x5 0xa"},
		{"a core of its own", machine(1, 2, 2), "", 2, job.TaskSize{TasksPerCore: 1}, "0x5 0xa"},
		{"odd CPUs on cores of its own", machine(1, 4, 2), "", 2, job.TaskSize{CPUs: 3, TasksPerCore: 1}, "0x33 0xcc"},
		{"a thread of a core of its own", machine(1, 2, 2), "threads", 2, job.TaskSize{TasksPerCore: 1}, "0x1 0x2"},
		{"two tasks on a core", machine(1, 2, 2), "", 4, job.TaskSize{TasksPerCore: 2}, "0x1 0x4 0x2 0x8"},
		{"the CPUs of its GPUs", machine(1, 4, 1), "", 2, job.TaskSize{CPUsPerGPU: 2}, "0x3 0xc"},
		{"fewer tasks than cores", machine(1, 4, 2), "", 2, job.TaskSize{TasksPerCore: 1}, "- -"},
	} {
		b, err := slurm.ParseCPUBind(x.bind)
		if err != nil {
			t.Fatal(err)
		}
		if got := formatChoice(x.cpus, Request{Bind: b, Tasks: x.tasks, Task: x.task}); got != x.want {
			t.Errorf("%s: %s, want %s", x.name, got, x.want)
		}
	}
}

// If there are enough CPUs, tasks bound to threads get disjoint sets of the requested size within
// the step's allocation.
func TestNoCPUTwice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cpus := machine(rapid.IntRange(1, 3).Draw(t, "sockets"), rapid.IntRange(1, 4).Draw(t, "cores"), rapid.IntRange(1, 2).Draw(t, "threads"))
		cpt := rapid.IntRange(1, len(cpus)).Draw(t, "CPUs a task")
		word := rapid.SampledFrom([]string{"block", "cyclic", "fcyclic", "*"})
		r := Request{Tasks: len(cpus) / cpt, Task: job.TaskSize{CPUs: uint32(cpt)}, Dist: "block:" + word.Draw(t, "sockets by") + ":" + word.Draw(t, "cores by")}
		r.Bind.Kind = "threads"
		sets, _ := Choose(cpus, r)
		seen := map[int]bool{}
		for i, s := range sets {
			if s.Len() != cpt {
				t.Fatalf("task %d has %d CPUs, want %d", i, s.Len(), cpt)
			}
			for cpu := range s.All {
				if seen[cpu] || cpu >= len(cpus) {
					t.Fatalf("CPU %d of task %d is assigned twice or outside the allocation", cpu, i)
				}
				seen[cpu] = true
			}
		}
	})
}
