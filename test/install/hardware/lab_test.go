package hardware

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/machines"
)

// bootLab sets up two servers. The name of the one that joins sorts first, so it runs the scripts of jobs on both.
func bootLab(t *testing.T, options string) (first, second *machines.Host) {
	first = machines.Boot(t, "zeus", machines.Workstation(2))
	second = machines.Boot(t, "athena", machines.Workstation(1))
	first.Connect(second)
	out := first.Init(options)
	wantText(t, out, "muster health test zeus", "You are working as root")
	if n := strings.Count(out, "muster join --controllers"); options == "--lab" && n != 1 {
		t.Errorf("a lab gets %d join commands to choose from:\n%s", n, out)
	}
	wantText(t, second.Join(out), "muster health test athena")
	return first, second
}

func wantText(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("%q is missing from:\n%s", w, got)
		}
	}
}

func TestLab_UsersWorkOnAnyServer(t *testing.T) {
	t.Parallel()
	first, second := bootLab(t, "--lab")
	wantText(t, first.User("scontrol show node zeus"), "NodeAddr=10.77.0.1 ")
	for _, h := range []*machines.Host{first, second} {
		wantText(t, h.User("id=$(sbatch --parsable --wait -N2 --wrap 'srun hostname'); muster logs $id; muster why $id"), "zeus\n", "athena\n", "completed")
		wantText(t, h.User("srun -N2 --gpus-per-node=1 hostname; salloc -N2 srun true"), "zeus", "athena")
		wantText(t, h.User("id=$(sbatch --parsable --hold --wrap true); scancel $id; sacct -X -j $id"), "CANCELLED")
	}

	first.Root("scontrol create partitionname=old nodes=athena state=down")
	wantChecks(t, first, "ALL", 0, map[string]string{"network": "passed"})
}

func TestLab_NodeActsOnlyForOrdinaryUsers(t *testing.T) {
	t.Parallel()
	first, second := bootLab(t, "--lab")
	admin := cluster.OrdinaryUser(t)
	first.Root("sacctmgr -i add account lab; sacctmgr -i add user " + admin + " account=lab adminlevel=admin")
	first.Root("echo first:x:42001:42001::/:/bin/sh >>/etc/passwd")
	second.Root("echo second:x:42001:42001::/:/bin/sh >>/etc/passwd")
	for user, want := range map[string]string{"root": "may only drain", "daemon": "system account", admin: "AdminLevel", "second": "the same UID"} {
		wantText(t, second.Try("root", "setpriv --reuid "+user+" sbatch --wrap true").Stderr, want)
	}
}

// A job on the first server could use the controller's agent, and so administer the cluster.
func TestLab_NodeStaysInTheJobsOfAnAdministrator(t *testing.T) {
	t.Parallel()
	first, second := bootLab(t, "--lab")
	admin := cluster.OrdinaryUser(t)
	first.Root("sacctmgr -i add account lab; sacctmgr -i add user " + admin + " account=lab adminlevel=admin")
	wantText(t, first.User("muster logs $(sbatch --parsable --wait -N2 --wrap 'srun hostname')"), "zeus", "athena")
	wantText(t, first.User("srun -w zeus sbatch --hold --wrap true"), "Submitted")
	first.User("salloc --no-shell -w athena")
	elsewhere := first.User("salloc --no-shell -w zeus; squeue -h -t R -w zeus -o %i")
	for _, command := range []string{
		"sbatch -w zeus --wrap true", "srun -I -w zeus true", "srun --jobid " + elsewhere + " true",
		"scontrol update job $(squeue -h -t PD -o %i | head -1) StdOut=.profile", "echo '@daily true' | scrontab -",
	} {
		if out := second.Try(admin, command); out.Code == 0 || !strings.Contains(out.Stderr, "permission denied") {
			t.Errorf("%s: got %+v, want a refusal", command, out)
		}
	}
}

// A job of the controller's own account could read the CA key.
func TestLoginHost_RunsNoSystemAccountOnAController(t *testing.T) {
	t.Parallel()
	first := machines.Boot(t, "zeus", machines.New())
	login := machines.Boot(t, "hermes", machines.New())
	first.Connect(login)
	login.JoinAsLoginHost(first.Init(""))
	wantText(t, login.User("srun hostname"), "zeus")
	wantText(t, login.Try("daemon", "sinfo").Stdout, "zeus")
	if out := login.Try("daemon", "srun id"); !strings.Contains(out.Stderr, "system account") {
		t.Errorf("got %+v, want a refusal", out)
	}
}

func TestNode_RefusesUsersWithoutJobsOutsideALab(t *testing.T) {
	t.Parallel()
	_, second := bootLab(t, "")
	wantText(t, second.Try(cluster.OrdinaryUser(t), "sbatch --wrap true").Stderr, "submit_on_nodes")
}

func TestNewCluster_GivesAJobTheShareOfItsGPUs(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", machines.Workstation(2))
	h.Init("")
	var cpus, cores, memoryMB int
	if _, err := fmt.Sscan(h.User("sinfo -h -o '%c %m'; lscpu -p=socket,core | grep -v '#' | sort -u | wc -l"), &cpus, &memoryMB, &cores); err != nil {
		t.Fatal(err)
	}
	memoryMB -= memoryMB * 5 / 100 // for the system
	// For a small job, unless the machine has no more cores than GPUs.
	if kept := max(1, cores/32); cores > 2 {
		cpus -= kept * cpus / cores
		memoryMB -= memoryMB / max(16, cores/kept)
	}
	if got := h.User("srun --gpus=2 nproc"); got != strconv.Itoa(cpus) {
		t.Errorf("a job with all GPUs runs on %s CPUs, want %d", got, cpus)
	}
	out := h.User(`sbatch -Q --wait --gpus=1 -o out --wrap 'srun -c1 scontrol -d show job $SLURM_JOB_ID; srun -c1 dd if=/dev/zero of=/dev/null bs=1200M count=1'; cat out`)
	wantText(t, out, " Mem="+strconv.Itoa(memoryMB/2)+" ", "1+0 records out")
	if strings.Contains(out, "MinMemoryCPU") {
		t.Errorf("the job shows the default per CPU:\n%s", out)
	}
}
