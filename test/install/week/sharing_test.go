//go:build full

package week

import (
	"fmt"
	"strings"
	"testing"

	"muster/test/framework/lab"
	"muster/test/framework/machines"
)

// heldJob runs until release names its job or array task.
const heldJob = `#!/bin/sh
until [ -e ~/released/$SLURM_JOB_ID ]; do sleep 0.5; done
`

// submit submits heldJob with the given options, and returns its ID.
func (w *week) submit(t *testing.T, user, options string) string {
	t.Helper()
	w.writeFile(t, user, "job.sh", heldJob)
	return w.gpu2.MustRun(t, user, "sbatch --parsable "+options+" job.sh")
}

// release lets one of a user's jobs on a node complete, and waits for its end.
func (w *week) release(t *testing.T, user, node string) {
	t.Helper()
	id := strings.Fields(w.gpu2.MustRun(t, user, "squeue --me -h -t R -o %A -w "+node+" | grep ."))[0]
	w.gpu2.MustRun(t, user, "mkdir -p released && touch released/"+id)
	w.gpu2.Await(t, user, `jobs=$(squeue --me -h -t R,CG -o %A) && ! echo "$jobs" | grep -x `+id)
}

// awaitRunning waits until exactly count jobs of a user run.
func (w *week) awaitRunning(t *testing.T, user string, count int) {
	t.Helper()
	w.gpu2.Await(t, user, fmt.Sprintf(`[ "$(squeue --me -h -t R | wc -l)" = %d ]`, count))
}

func (w *week) shareDuringSweep(t *testing.T) {
	w.submit(t, "alice", "--array=1-100 --gpus=1")
	w.awaitRunning(t, "alice", 2*gpusPerServer)
	wantText(t, w.gpu2.MustRun(t, "bob", "muster top"), "0 free of 8")
	wantText(t, w.gpu2.MustRun(t, "bob", "srun -c1 --mem=100 -t1 echo small"), "small")

	large := w.submit(t, "carol", fmt.Sprint("--gpus=", gpusPerServer))
	single := w.submit(t, "bob", "--gpus=1")
	// Whichever server is being emptied for carol, it takes at most one GPU of each to find the other.
	w.release(t, "alice", "gpu1")
	w.release(t, "alice", "gpu2")
	w.awaitRunning(t, "bob", 1)
	emptied := "gpu1"
	if w.gpu2.MustRun(t, "bob", "squeue -h -o %N -j "+single) == emptied {
		emptied = "gpu2"
	}
	for range gpusPerServer - 1 {
		w.release(t, "alice", emptied)
	}
	w.awaitRunning(t, "carol", 1)
	wantText(t, w.gpu2.MustRun(t, "carol", "squeue -h -o %N -j "+large), emptied)
	wantText(t, w.gpu2.MustRun(t, "alice", "squeue --me -h -t PD -o %i"), "_[9-100]")
	if ends := w.gpu2.MustRun(t, "alice", "sacct -nXP -o State | sort -u | xargs"); ends != "COMPLETED PENDING RUNNING" {
		t.Errorf("the sweep's tasks are %s", ends)
	}
}

func (w *week) useGPUsDuringCPUArray(t *testing.T) {
	array := w.submit(t, "alice", "--array=1-100 -c4")
	w.awaitRunning(t, "alice", 2*(coresPerServer-gpusPerServer)/4)
	wantText(t, w.gpu2.MustRun(t, "alice", "muster why "+array), "idle GPUs")
	w.submit(t, "bob", "--array=1-8 --gpus=1")
	w.awaitRunning(t, "bob", 2*gpusPerServer)

	w.emptyQueue(t)
	w.submit(t, "alice", "--mem=0")
	w.gpu2.Await(t, "bob", "muster top | grep '4 free of 8, 4 reserved'")
}

func (w *week) avoidForeignProcess(t *testing.T) {
	w.writeFile(t, "root", "/usr/local/bin/container", "#!/bin/sh\n"+lab.UseGPU(0, 20000, machines.Compute)+"\nexec sleep infinity\n")
	w.gpu1.MustRun(t, "root", "systemd-run --unit=foreign /usr/local/bin/container")
	w.gpu2.Await(t, "bob", "muster top | grep '7 free of 8, 1 used outside Muster'")
	wantText(t, w.gpu2.MustRun(t, "bob", "srun -w gpu1 --gpus=3 printenv SLURM_STEP_GPUS"), "1,2,3")
	id := w.submit(t, "bob", "-w gpu1 --gpus=4")
	w.gpu2.Await(t, "bob", "muster why "+id+` | grep '("sleep") of root'`)
	w.gpu1.MustRun(t, "root", "systemctl stop foreign")
	w.awaitRunning(t, "bob", 1)
}

func (w *week) rebootFirstServer(t *testing.T) {
	elsewhere := w.submit(t, "alice", "-w gpu2 --gpus=4")
	interrupted := w.submit(t, "bob", "--gpus=1")
	w.awaitRunning(t, "alice", 1)
	w.awaitRunning(t, "bob", 1)
	must(t, w.gpu1.Reboot())
	w.gpu2.Await(t, "bob", "scontrol show job "+interrupted+" | grep Restarts=1")
	w.gpu2.MustRun(t, "bob", "scontrol show job "+interrupted+" | grep -E 'JobState=(PENDING|RUNNING|COMPLETING)'")
	wantText(t, w.gpu2.MustRun(t, "carol", "srun -w gpu1 --gpus=1 hostname"), "gpu1")
	wantText(t, w.gpu2.MustRun(t, "alice", "scontrol show job "+elsewhere), "JobState=RUNNING", "Restarts=0")
}

// reportFromCron runs the guide's entry for today, and at the start of cron instead of at night.
func (w *week) reportFromCron(t *testing.T) {
	const entry = "PATH=/usr/local/bin:/usr/bin:/bin\n@reboot root muster report --period today --format csv -o /srv/reports/usage.csv usage\n"
	w.writeFile(t, "root", "/etc/cron.d/muster-reports", entry)
	w.gpu1.MustRun(t, "root", "mkdir /srv/reports && rm -f /run/crond.reboot && systemctl restart cron")
	w.gpu1.Await(t, "root", "test -s /srv/reports/usage.csv")
	wantText(t, w.gpu1.MustRun(t, "root", "cat /srv/reports/usage.csv"), "alice", "bob", "carol")
}
