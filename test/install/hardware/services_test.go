package hardware

import (
	"testing"

	"muster/test/framework/machines"
)

// All hosts share the processes in /proc. So that only one sees a fabric manager, the script mounts made-up files over those of a process there.
const startFabricManager = `sleep 600 >/dev/null 2>&1 &
mkdir manager
echo "$! (nv-fabricmanage) S 1 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0 $!" >manager/stat
printf 'Name:\tnv-fabricmanage\nUid:\t0\t0\n' >manager/status
mount --bind manager/stat /proc/$!/stat
mount --bind manager/status /proc/$!/status
echo $!`

func TestFabricManager_ItsDeathIsNamedAndNotBlamedOnTheJob(t *testing.T) {
	t.Parallel()
	h := machines.Boot(t, "lab", machines.DGXA100())
	manager := h.Root(startFabricManager)
	h.Init("")
	id := h.User("mkfifo end; sbatch --parsable --gpus=1" + small + "--wrap 'echo >started; cat end; false'")
	awaitOutput(t, h, "ls", "started")
	awaitOutput(t, h, "cat $(find "+machines.Dir+" -name health.json)", "fabric-manager-seen")
	h.Root("umount /proc/" + manager + "/stat")
	h.User(": >end")
	awaitOutput(t, h, "muster health lab", "the fabric manager is not running")
	awaitOutput(t, h, "muster why "+id, "fabric manager")
	h.Root("scancel " + id + "; rm -r manager\n" + startFabricManager)
	wantOpens(t, h, "--gpus=8"+small, "/dev/nvidia0", "/dev/nvidia0")
}

func TestAscend_TasksWithPrivateDirectoriesSelectTheirChipsByPosition(t *testing.T) {
	t.Parallel()
	h := initNode(t, machines.Ascend910B())
	const tasks = "srun -n2 --overcommit --gpus-per-task=1 --mem=100 "
	wantText(t, h.User(tasks+"printenv ASCEND_RT_VISIBLE_DEVICES | sort | xargs"), "0 1")
	wantText(t, h.Root("muster health test lab"), "passed")
}
