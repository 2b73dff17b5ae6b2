package hardware

import (
	"strings"
	"testing"

	"muster/test/framework/machines"
)

// useGPU starts a process of root that holds memory of a GPU, and returns its PID.
func useGPU(h *machines.Host, bus string, mebibytes int, kind machines.ProcessType) string {
	return h.Root("sh -c '" + machines.UseGPU(bus, mebibytes, kind) + "; exec sleep 600' >/dev/null 2>&1 & echo $!")
}

func TestGPUUsedOutside_TakesNoJobsAndSparesTheRunningOne(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s())
	useGPU(h, secondBus, 900, machines.Graphics)
	useGPU(h, secondBus, 500, machines.Compute)
	finish := holdFirstGPU(t, h)
	pid := useGPU(h, firstBus, 20000, machines.Compute)
	by := "used outside Muster by process " + pid + ` ("sleep") of root`
	awaitOutput(t, h, "muster top", "gpu0 on lab is "+by)
	wantText(t, h.User("muster why 1"), "Its gpu0 on lab is also "+by)
	finish()

	awaitOutput(t, h, "muster top", "a100: 1 free of 2, 1 used outside Muster")
	wantOpens(t, h, "--gpus=1"+small, gpuFiles, "/dev/nvidia1")
	id := h.User("sbatch --parsable --gpus=2" + small + "--wrap 'echo ran >out'")
	awaitOutput(t, h, "muster why "+id, "It cannot have gpu0 on lab, which is "+by)
	wantText(t, h.User("muster why "+id), "whose GPUs are used outside Muster: lab")

	unlisted := useGPU(h, secondBus, 20000, machines.Unlisted)
	awaitOutput(t, h, "muster top lab", "used outside Muster by processes that the node cannot name")
	h.User("srun" + small + "true") // the node has no fault

	h.Root("echo 'private_data = [\"jobs\"]' | sed -i '/^\\[policy\\]/r /dev/stdin' " + machines.Dir + "/cluster.toml; muster conf apply " + machines.Dir + "/cluster.toml")
	for _, command := range []string{"muster top lab", "muster top --json lab", "muster why " + id} {
		if out := h.User(command); strings.Contains(out, "sleep") || !strings.Contains(out, "outside") {
			t.Errorf("with private jobs, %s prints:\n%s", command, out)
		}
	}
	h.Root("kill " + pid + " " + unlisted)
	awaitOutput(t, h, "cat out", "ran")
}

func TestGPUUsedOutside_IsNotMistakenForShortJobs(t *testing.T) {
	t.Parallel()
	h := initNode(t, twoA100s())
	h.User("sbatch --wait --array=1-12 --gpus=2" + small + "--wrap '" + machines.UseGPU(firstBus, 20000, machines.Compute) + "; sleep 1.2'")
	if log := h.Log(); strings.Contains(log, "used outside") {
		t.Errorf("a job was taken for an outsider:\n%s", log)
	}
}

func TestMIG_NoJobGetsAnInstanceThatHasGone(t *testing.T) {
	t.Parallel()
	for name, isBusy := range map[string]bool{"idle": false, "busy": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := initNode(t, twoA100s().SetMIG(secondBus, 1, "3g.40gb", "3g.40gb"))
			finish := func() {}
			if isBusy {
				finish = holdFirstGPU(t, h)
			}
			h.Add(machines.New().SetMIG(secondBus, 1, "1g.10gb", "1g.10gb", "1g.10gb"))
			h.Try("root", "sbatch --gpus=3g.40gb:1"+small+"--wrap 'touch stale'") // an idle node may have adopted the change
			if isBusy {
				awaitOutput(t, h, "muster health lab", "has been reconfigured")
			}
			finish()
			wantGRES(t, h, "gpu:a100:1,gpu:1g.10gb:3")
			wantText(t, h.User("srun --gpus=1g.10gb:1"+small+"printenv CUDA_VISIBLE_DEVICES; test ! -e stale"), "1g.10gb")

			h.Add(machines.New().SetMIG(secondBus, 1, "7g.80gb")) // no job asks for it
			wantGRES(t, h, "gpu:a100:1,gpu:7g.80gb:1")
		})
	}
}
