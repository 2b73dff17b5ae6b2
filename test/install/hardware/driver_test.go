package hardware

import (
	"strings"
	"testing"

	"muster/test/framework/machines"
	"muster/test/framework/poll"
)

// Commands that change the version of the kernel module, as the libraries see it.
const (
	upgradePackages = "echo 550.54.14 >" + machines.NVIDIAVersionFile
	reloadDriver    = "echo 570.86.15 >" + machines.NVIDIAVersionFile
)

const (
	firstBus  = "0000:01:00.0"
	secondBus = "0000:02:00.0"
	small     = " -c1 --mem=100 "
)

func twoA100s() *machines.Machine {
	return machines.WithNVIDIA("NVIDIA A100 80GB PCIe", "NVIDIA A100 80GB PCIe").SetCPUs([]string{"0", "1"})
}

func initNode(t *testing.T, m *machines.Machine) *machines.Host {
	t.Helper()
	h := machines.Boot(t, "lab", m)
	h.Init("")
	return h
}

// awaitOutput waits until what a command of root prints contains text.
func awaitOutput(t *testing.T, h *machines.Host, command, text string) {
	t.Helper()
	var out string
	if !poll.Happens(poll.Timeout, func() bool { out = h.Try("root", command).Stdout; return strings.Contains(out, text) }) {
		t.Fatalf("%s does not print %q:\n%s", command, text, out)
	}
}

// holdFirstGPU starts a job that would move if it were asked to. finish ends it, and checks that it was not interrupted.
func holdFirstGPU(t *testing.T, h *machines.Host) (finish func()) {
	t.Helper()
	id := h.User("mkfifo end; sbatch --parsable --gpus=1 --checkpoint-signal=USR1" + small + "--wrap 'echo $SLURM_JOB_GPUS >>starts; cat end'")
	awaitOutput(t, h, "cat starts", "0")
	return func() {
		t.Helper()
		wantText(t, h.Root("scontrol show job "+id), "JobState=RUNNING", "Restarts=0")
		h.User(": >end")
		awaitOutput(t, h, "scontrol show job "+id, "JobState=COMPLETED")
	}
}

func restartNode(t *testing.T, h *machines.Host) {
	t.Helper()
	const configured = "applied new configuration"
	before := strings.Count(h.Log(), configured)
	h.RestartNode()
	poll.Until(t, "the registration", func() bool { return strings.Count(h.Log(), configured) > before })
}

func TestBrokenDriver_RequeuesJobsAndSparesRunningOnes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ fault, repair, cause string }{
		"upgraded packages":   {upgradePackages, reloadDriver, "version mismatch; reboot"},
		"dead fabric manager": {"echo 802 >" + machines.CUDAFile, "rm " + machines.CUDAFile, "nvidia-fabricmanager"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := initNode(t, twoA100s())
			finish := holdFirstGPU(t, h)
			h.Root(c.fault)
			h.User("sbatch --array=1-40 --gpus=1" + small + "--wrap 'muster-nvml probe && echo >>done'")
			awaitOutput(t, h, "muster health lab", c.cause)
			awaitOutput(t, h, "squeue -hr -t pending | wc -l", "40")
			if doctor := h.Try("root", "muster doctor"); !strings.Contains(doctor.Stdout, "new programs cannot") {
				t.Errorf("doctor does not name the cause:\n%s", doctor.Stdout)
			}
			finish()
			h.Root(c.repair)
			awaitOutput(t, h, "wc -l done", "40")
		})
	}
}

func TestBrokenDriver_KeepsTheTypeAcrossARestart(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s())
	h.Root(upgradePackages)
	restartNode(t, h)
	wantGRES(t, h, "gpu:a100:2")
	h.User("sbatch --gpus=a100:1 --wrap 'muster-nvml probe >out'")
	h.Root(reloadDriver)
	awaitOutput(t, h, "cat out", "A100")
}

func TestBusyDriver_IsNotBlamedForAFailedJob(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s())
	finish := holdFirstGPU(t, h)
	const exclusiveMode, fullMemory, slow = "46", "2", "0 600"
	for _, cuda := range []string{exclusiveMode, fullMemory, slow} {
		h.Write(machines.CUDAFile, cuda)
		id := h.User("sbatch --parsable --gpus=1" + small + "--wrap false")
		awaitOutput(t, h, "scontrol show job "+id, "JobState=FAILED")
		wantOpens(t, h, "--gpus=1"+small, gpuFiles, "/dev/nvidia1")
	}
	finish()
	wantNoConditions(t, h)
}

func TestStart_CreatesTheFileThatContainersCannot(t *testing.T) {
	t.Parallel()
	wantOpens(t, initNode(t, twoA100s()), "--gpus=1", "/dev/nvidia-uvm", "/dev/nvidia-uvm")
}

func TestMIG_GPUIsOutOfServiceUntilItHasInstances(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s().SetMIG(firstBus, 0))
	wantText(t, h.Root("muster health lab"), "has no instances")
	wantOpens(t, h, "--gpus=1", gpuFiles, "/dev/nvidia1")
	h.Add(machines.New().SetMIG(firstBus, 0, "3g.40gb", "3g.40gb"))
	wantGRES(t, h, "gpu:3g.40gb:2,gpu:a100:1")
	awaitOutput(t, h, "muster health", "1 healthy")
	wantOpens(t, h, "--gpus=3g.40gb:1", gpuFiles, "/dev/nvidia0", "/dev/nvidia-caps/nvidia-cap12")

	h.Add(machines.New().SetMIG(firstBus, 0))
	restartNode(t, h)
	awaitOutput(t, h, "sinfo -h -o %E", "has no instances")
	h.User("sbatch --gpus=3g.40gb:1 --wrap true")
	wantOpens(t, h, "--gpus=1", "/dev/nvidia?", "/dev/nvidia1")
}

func TestMIG_ChangeWaitsForRunningJobs(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s())
	finish := holdFirstGPU(t, h)
	h.Add(machines.New().SetMIG(secondBus, 1, "7g.80gb"))
	restartNode(t, h)
	awaitOutput(t, h, "muster health lab", "has been reconfigured")
	wantGRES(t, h, "gpu:a100:2")
	finish()
	wantGRES(t, h, "gpu:a100:1,gpu:7g.80gb:1")
}

func TestMIG_ChangeNextToAJobIsNoBrokenLink(t *testing.T) {
	t.Parallel()
	m := twoA100s()
	for _, bus := range []string{firstBus, secondBus} {
		m.Files["/proc/driver/nvidia/gpus/"+bus+"/nvlinks"] = "12"
	}
	h := initNode(t, m)
	finish := holdFirstGPU(t, h)
	h.Add(machines.New().SetMIG(secondBus, 1, "7g.80gb"))
	awaitOutput(t, h, "muster health lab", "has been reconfigured")
	finish()
	wantGRES(t, h, "gpu:a100:1,gpu:7g.80gb:1")
	awaitOutput(t, h, "muster health", "1 healthy")
	h.Root("! muster health lab | grep NVLink")
}

func TestDrainedNode_ReleasesTheDriver(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s().SetMIG(firstBus, 0, "1g.10gb", "1g.10gb", "1g.10gb"))
	canUnload := func() bool { return h.Try("root", machines.UnloadNVIDIA).Code == 0 }
	if canUnload() {
		t.Fatal("nothing monitors the GPUs")
	}
	h.Root("scontrol update nodename=lab state=drain reason=driver")
	poll.Until(t, "the release of the driver", canUnload)
	wantNoConditions(t, h)

	// A test sees the present state, and releases the driver again.
	h.Root(upgradePackages)
	wantChecks(t, h, "--test health lab", 2, map[string]string{"health": "failed: .*version mismatch"})
	h.Root(reloadDriver)
	wantChecks(t, h, "--test health --test driver lab", 0, map[string]string{"health": "passed", "driver": "passed"})
	poll.Until(t, "the release of the driver", canUnload)

	// So does a resume.
	h.Root(upgradePackages + "; ! scontrol update nodename=lab state=resume")
	h.Root(reloadDriver + "; scontrol update nodename=lab state=resume; scontrol update nodename=lab state=drain reason=MIG")
	poll.Until(t, "the release of the driver", canUnload)

	// The leader starts this job before it knows that its GPU has another number.
	h.User("sbatch --gpus=a100:1 --wrap 'muster-nvml probe >out'")
	h.Add(machines.New().SetMIG(firstBus, 0, "7g.80gb"))
	h.Root("scontrol update nodename=lab state=undrain")
	wantGRES(t, h, "gpu:7g.80gb:1,gpu:a100:1")
	awaitOutput(t, h, "cat out", "/dev/nvidia1")
	if canUnload() {
		t.Error("nothing monitors the GPUs after the resume")
	}
}

func TestLostGPU_IsNotForgotten(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s())
	h.Root("rm -r /dev/nvidia0 /sys/bus/pci/devices/" + firstBus + " /proc/driver/nvidia/gpus/" + firstBus)
	restartNode(t, h)
	awaitOutput(t, h, "muster health lab", "GPU is lost")
	wantGRES(t, h, "gpu:a100:2")
	wantOpens(t, h, "--gpus=1", gpuFiles, "/dev/nvidia1")
}

func TestPartitions_AreNotOfferedAsDeclaredGPUs(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", machines.MI300X(2))
	h.Write("/run/slurm.conf", "ClusterName=lab\nSlurmctldHost=lab\nGresTypes=gpu\nNodeName=lab RealMemory=500 Gres=gpu:mi300x:8\nPartitionName=main Nodes=lab Default=YES\n")
	h.Init("--import /run/slurm.conf")
	awaitRefusal(t, h, "use the type mi300x_dpx")
}

func TestPartitions_AreAdoptedWhenTheNodeReturns(t *testing.T) {
	t.Parallel()
	h := initNode(t, machines.MI300X(2))
	h.Root("scontrol update nodename=lab state=drain reason=mode; rm -r /sys/class/kfd")
	h.Add(machines.MI300X(1))
	h.User(`sbatch --gpus=2 --wrap 'head -c0 /dev/dri/* 2>&1 | grep "No such" | grep -Eo "(card|renderD)[0-9]+" | xargs >out'`)
	h.Root("scontrol update nodename=lab state=undrain")
	awaitOutput(t, h, "cat out", "card1 card9 renderD128 renderD136\n")
}

func TestLateDeviceFiles_StayClosedToRunningJobs(t *testing.T) {
	t.Parallel()
	m := twoA100s().SetMIG(firstBus, 0, "3g.40gb")
	delete(m.Devices, "/dev/nvidia1")
	h := initNode(t, m)
	h.User("mkfifo next; sbatch -o out --gpus=3g.40gb:1 --wrap 'echo started; cat next; head -c0 /dev/nvidia1 /dev/nvidia-caps/nvidia-cap21'")
	awaitOutput(t, h, "cat out", "started")
	h.Add(twoA100s().SetMIG(firstBus, 0, "3g.40gb", "3g.40gb"))
	h.User(": >next")
	awaitOutput(t, h, "grep -c 'not permitted' out", "2")
}

func TestUnloadedDriver_StartsNoJobUnconfined(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s())
	h.Root("scontrol update nodename=lab state=drain reason=driver")
	poll.Until(t, "the release of the driver", func() bool { return h.Try("root", machines.UnloadNVIDIA).Code == 0 })
	h.Root("rm -r /dev/nvidia* /proc/driver/nvidia")
	h.User("mkfifo next; sbatch -o out --wrap 'cat next; head -c0 /dev/nvidia?'")
	h.Root("scontrol update nodename=lab state=undrain")
	awaitRefusal(t, h, "no such device file")
	h.Add(twoA100s())
	h.User(": >next")
	awaitOutput(t, h, "grep -c 'not permitted' out", "2")
}
