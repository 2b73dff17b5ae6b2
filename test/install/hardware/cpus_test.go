package hardware

import (
	"fmt"
	"testing"

	"muster/test/framework/machines"
	"muster/test/framework/poll"
)

// importNode boots a machine with a single core of the given threads, and imports a node with the given parameters.
func importNode(t *testing.T, threads, parameters string) *machines.Host {
	m := machines.New()
	for _, file := range []string{"online", "cpu0/topology/thread_siblings_list", "cpu0/topology/core_siblings_list"} {
		m.Files["/sys/devices/system/cpu/"+file] = threads + "\n"
	}
	h := machines.Boot(t, "smt", m)
	h.Write("/run/cgroup.conf", "ConstrainCores=yes\n")
	h.Write("/run/slurm.conf", `ClusterName=lab
SlurmctldHost=smt
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
TaskPlugin=task/cgroup,task/affinity
DefMemPerCPU=100
NodeName=smt RealMemory=500 `+parameters+`
PartitionName=main Nodes=smt Default=YES
`)
	h.Init("--import /run/slurm.conf")
	return h
}

const showCPUs = "grep Cpus_allowed_list /proc/self/status"

func TestCPUsAlone_GivesEachJobAThread(t *testing.T) {
	t.Parallel()
	h := importNode(t, "0-1", "CPUs=2")
	wantText(t, h.User("srun -l -n2 --cpu-bind=threads "+showCPUs+" | sort")+"\n", "0: Cpus_allowed_list:\t0\n1: Cpus_allowed_list:\t1\n")
	wantText(t, h.User("srun --mem-bind=local head -n1 /proc/self/numa_maps"), " bind:0")

	h.User("for out in a b; do sbatch -o $out --wrap '" + showCPUs + "; sleep infinity'; done")
	poll.Until(t, "the output of both jobs", func() bool { return h.Try("root", "test -s a; test -s b").Code == 0 })
	if got := h.User("cut -f2 a b | sort"); got != "0\n1" {
		t.Errorf("the jobs run on %q, want CPU 0 and CPU 1", got)
	}
	h.User("scancel --me")
	poll.Until(t, "the end of both jobs", func() bool { return h.User("squeue -h") == "" })
}

// The machine has two cores, whose first threads are the host's CPUs 0 and 1. The kernel drops the second threads from a mask,
// unless the host has them too.
func TestOneThreadPerCore_BindsTasksToAllTheirCores(t *testing.T) {
	t.Parallel()
	m := machines.New()
	m.Files["/sys/devices/system/cpu/online"] = "0-3\n"
	for cpu, siblings := range []string{"0,2", "1,3", "0,2", "1,3"} {
		dir := fmt.Sprintf("/sys/devices/system/cpu/cpu%d/topology/", cpu)
		m.Files[dir+"thread_siblings_list"] = siblings + "\n"
		m.Files[dir+"core_siblings_list"] = "0-3\n"
	}
	h := machines.Boot(t, "smt", m)
	unmountCpusets(t, h) // they refuse CPUs that do not exist
	h.Write("/run/cgroup.conf", "ConstrainCores=no\n")
	h.Write("/run/slurm.conf", `ClusterName=lab
SlurmctldHost=smt
SelectTypeParameters=CR_Core_Memory
TaskPlugin=task/cgroup,task/affinity
DefMemPerCPU=100
NodeName=smt RealMemory=500 Sockets=1 CoresPerSocket=2 ThreadsPerCore=2
PartitionName=main Nodes=smt Default=YES
`)
	h.Init("--import /run/slurm.conf")
	for _, tt := range []struct{ job, step, want string }{
		{"-n1 -c2 --hint=nomultithread", "", "0-1"},
		{"-n2 -c1 --hint=nomultithread", "", "0 1"},
		{"-n2 -c1 --threads-per-core=1", "", "0 1"},
		{"-n2 -c1 --exclusive", "--hint=nomultithread", "0 1"},
		{"-n2 -c1 --ntasks-per-core=1", "--cpu-bind=threads", "0 1"},
		{"-n1 --exclusive --hint=nomultithread", "", "0-1"},
	} {
		got := h.User(fmt.Sprintf("sbatch -Q --wait -o out %s --wrap 'srun %s %s'; cut -f2 out | sort | xargs", tt.job, tt.step, showCPUs))
		if got != tt.want {
			t.Errorf("sbatch %s, srun %s: the tasks run on CPUs %q, want %q", tt.job, tt.step, got, tt.want)
		}
	}
}

func TestOneThreadPerCore_LeavesTheSiblingIdle(t *testing.T) {
	t.Parallel()
	h := importNode(t, "0-1", "Sockets=1 CoresPerSocket=1 ThreadsPerCore=2")
	for options, want := range map[string]string{"--hint=nomultithread": "0", "--ntasks-per-core=1": "0-1"} {
		if got := h.User("sbatch -Q --wait -o out -n1 " + options + " --wrap 'srun " + showCPUs + "'; cut -f2 out"); got != want {
			t.Errorf("%s: the task runs on CPUs %s, want %s", options, got, want)
		}
	}
}

func TestExclusiveJob_GetsOnlyDeclaredCPUs(t *testing.T) {
	t.Parallel()
	h := importNode(t, "0-1", "CPUs=1")
	if got := h.User("sbatch -Q --wait --exclusive -o out --wrap '" + showCPUs + "'; cut -f2 out"); got != "0" {
		t.Errorf("the job runs on CPUs %s, want 0", got)
	}
}

func TestAmbiguousCPUs_AreRefusedUntilCorrected(t *testing.T) {
	t.Parallel()
	h := importNode(t, "0-7", "Sockets=1 CoresPerSocket=2 ThreadsPerCore=2")
	const hasRemedy = "sinfo -h -o %E | grep 'declare sockets = 1, cores = 1, threads = 8'"
	poll.Until(t, "the remedy", func() bool { return h.Try("root", hasRemedy).Code == 0 })
	h.Root(`muster conf show | sed -E 's/^(cpus|threads) = .*/\1 = 8/; s/^cores = .*/cores = 1/' >new.toml; muster conf apply new.toml`)
	awaitIdle(t, h)
}

func TestNoCpusets_DoctorReportsIt(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", machines.New())
	unmountCpusets(t, h)
	h.Init("")
	wantText(t, h.Try("root", "muster doctor").Stdout, "controllers are not available: cpuset")
}

func unmountCpusets(t *testing.T, h *machines.Host) {
	if h.Try("root", "umount /sys/fs/cgroup/cpuset /run/real/sys/fs/cgroup/cpuset").Code != 0 {
		t.Skip("needs a v1 hierarchy")
	}
}
