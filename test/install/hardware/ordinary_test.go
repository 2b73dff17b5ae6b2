//go:build full

package hardware

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/machines"
)

// Each machine goes through its ordinary states once, and then has real faults. The tests of noded/health/checks repeat
// those states for a day of virtual time.

const eccError = "uncorrectable ECC error"

// startJob starts a job that runs a script and then waits.
func startJob(t *testing.T, h *machines.Host, options, script string) string {
	t.Helper()
	id := h.User("sbatch --parsable " + options + small + "--wrap '" + script + " && touch began-$SLURM_JOB_ID && sleep 600'")
	awaitOutput(t, h, "ls", "began-"+id)
	return id
}

// wantExplained causes a fault under a job, and checks that it is named and that the job is not blamed. It cancels the job.
func wantExplained(t *testing.T, h *machines.Host, id, fault, name string) {
	t.Helper()
	h.Root(fault)
	awaitOutput(t, h, "muster health lab", name)
	awaitOutput(t, h, "sacct -nXP --duplicates -o State -j "+id, "NODE_FAIL")
	wantText(t, h.Root("muster why "+id), name)
	h.Root("scancel " + id)
}

// wantResets checks which GPUs have been reset, by their indexes.
func wantResets(t *testing.T, h *machines.Host, want string) {
	t.Helper()
	if got := h.Root("sort " + machines.ResetsFile + " | xargs"); got != want {
		t.Errorf("the GPUs %q were reset, want %q", got, want)
	}
}

func TestDesktop_PowerStatesAndAScreenTakeNoGPUOut(t *testing.T) {
	t.Parallel()
	const screen, light, faulty = firstBus, secondBus, "0000:03:00.0"
	h := machines.Boot(t, "lab", machines.Workstation(3).WithResets().WithScreen(screen))
	for _, bus := range []string{screen, light, faulty} {
		h.Root(machines.SetPower(bus, machines.Power{State: 8, Generation: 1, Width: 16}))
	}
	useGPU(h, screen, 900, machines.Graphics)
	h.Init("")
	h.Root(`muster conf show | sed '$a [health]\ngrace_period = "5s"' >new.toml; muster conf apply new.toml`)
	wantText(t, h.Try("root", "muster doctor").Stdout, "one drives a screen")

	// The faulty link is the last to be loaded, so the others have been judged once it is found.
	id := startJob(t, h, "--gpus=3", "true")
	h.Root(machines.SetPower(screen, machines.Power{State: 0, Utilization: 90, Generation: 2, Width: 16}))
	h.Root(machines.SetPower(light, machines.Power{State: 5, Utilization: 60, Generation: 2, Width: 16}))
	h.Root(machines.SetPower(faulty, machines.Power{State: 2, Utilization: 99, Generation: 1, Width: 16}))
	awaitOutput(t, h, "muster health lab | grep gpu2", "PCIe link runs at generation 1")
	if report := h.Root("muster health lab"); regexp.MustCompile(`gpu0 +\S+ +(degraded|broken)|gpu1`).MatchString(report) {
		t.Errorf("a healthy GPU is out of service:\n%s", report)
	}
	wantText(t, h.Root("scontrol show job "+id), "JobState=RUNNING", "Restarts=0")
	h.Root("scancel " + id)
	awaitOutput(t, h, "muster health lab", "nvidia_drm, which drives a screen on another GPU")
	wantOpens(t, h, "--gpus=2"+small, gpuFiles, "/dev/nvidia0", "/dev/nvidia1")

	wantExplained(t, h, startJob(t, h, "--gpus=2", "true"), "rm /sys/bus/pci/devices/"+light, "GPU is lost")
	wantResets(t, h, "")
}

func TestHGX_IsResetOnlyAfterFaultsAlthoughDRMHoldsIt(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", machines.HGXH100().WithFabric().WithResets())
	manager := h.Root(startFabricManager)
	h.Init("")
	wantText(t, h.Try("root", "muster doctor").Stdout, "nvidia_drm holds the GPUs")
	awaitOutput(t, h, "cat $(find "+machines.Dir+" -name health.json)", "fabric-manager-joined/gpu7")
	wantText(t, h.User("srun --gpus=8"+small+"muster-nvml probe"), "H100")
	awaitOutput(t, h, "scontrol show job "+h.User("sbatch --parsable --gpus=8"+small+"--wrap false"), "JobState=FAILED")
	restartNode(t, h)
	wantNoConditions(t, h)
	wantResets(t, h, "")

	wantExplained(t, h, startJob(t, h, "--gpus=8", "true"), machines.CorruptMemory("0000:40:00.0"), eccError)
	awaitOutput(t, h, "muster health", "1 healthy")
	wantResets(t, h, "3")
	wantText(t, h.Root("cat "+machines.ModesetFile), "Y")

	// NCCL would fail in this job, since the GPUs have registered with another fabric manager.
	id := h.User("mkfifo end; sbatch --parsable --gpus=8" + small + "--wrap 'echo >started; cat end; false'")
	awaitOutput(t, h, "ls", "started")
	h.Root("umount /proc/" + manager + "/stat; rm -r manager\n" + startFabricManager)
	h.User(": >end")
	awaitOutput(t, h, "muster health lab", "the fabric manager was restarted")
	awaitOutput(t, h, "sacct -nXP --duplicates -o State -j "+id, "NODE_FAIL")
	wantText(t, h.Root("muster why "+id), "fabric manager")
}

func TestGrace_PagesOfTheKernelAreNoOutsideUse(t *testing.T) {
	t.Parallel()
	const bus = "0009:01:00.0"
	h := initNode(t, machines.GraceHopper().WithResets())
	useGPU(h, bus, 20000, machines.Unlisted)
	h.User("srun" + small + "sleep 20") // twice as long as outside use must last
	wantNoConditions(t, h)
	wantResets(t, h, "")

	wantExplained(t, h, startJob(t, h, "--gpus=1", "true"), machines.CorruptMemory(bus), eccError)
	awaitOutput(t, h, "muster health", "1 healthy")
	wantResets(t, h, "0")

	pid := useGPU(h, bus, 2000, machines.Compute)
	awaitOutput(t, h, "muster health lab", "process "+pid)
	awaitOutput(t, h, "muster why "+h.User("sbatch --parsable --gpus=1"+small+"--wrap true"), "used outside Muster by process "+pid)
}

func TestMPS_NodeIsNoClientAndTheServerNoOutsider(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", twoA100s().WithResets())
	uid := h.Root("id -u " + cluster.OrdinaryUser(t))
	h.Root(fmt.Sprintf(`echo %s >%s; chmod 666 %[2]s; cp /bin/sleep %s/nvidia-cuda-mps-server
		echo 'int cuInit(int); int main(void) { return cuInit(0); }' | cc -o %[3]s/train -x c - -x none /usr/local/lib/libcuda.so.1`,
		uid, machines.MPSFile, machines.Tools))
	h.Init("")
	id := startJob(t, h, "--gpus=1", "train")
	server := h.Root("sh -c '" + machines.UseGPU(firstBus, 9000, machines.Compute) + "; exec nvidia-cuda-mps-server 600' >/dev/null 2>&1 & echo $!")
	failed := h.User("sbatch --parsable --gpus=1" + small + "--wrap 'sleep 20; false'") // twice as long as outside use must last
	awaitOutput(t, h, "scontrol show job "+failed, "JobState=FAILED")
	if got := strings.Fields(h.Root("cat " + machines.MPSFile)); len(got) != 2 || got[1] != uid {
		t.Errorf("the server and its clients have the UIDs %v, want only the job as a client", got)
	}
	wantNoConditions(t, h)
	wantResets(t, h, "")

	wantExplained(t, h, id, machines.CorruptMemory(firstBus), eccError)
	awaitOutput(t, h, "muster health lab", "process "+server) // it now serves no job
}
