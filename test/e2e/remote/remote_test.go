package remote

import (
	"os"
	"slices"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

func TestReachJob(t *testing.T) {
	t.Parallel()
	owner := newShell(t, cluster.OrdinaryUser(t))
	id, port := owner.startServer("train", "-N2 --ntasks-per-node=2 --gpus-per-task=1")
	neighbor, neighborPort := owner.startServer("twin", "-w n1")

	t.Run("commands run inside the job", func(t *testing.T) {
		sh := owner.in(t)
		sh.expect(`muster ssh train 'echo $SLURM_JOB_ID $SLURM_JOB_NAME $SLURMD_NODENAME $CUDA_VISIBLE_DEVICES $SUBMITTED_WITH'`, id+" train n1 0,1 this")
		sh.expect(`muster ssh `+id+` -w n2 printenv -0 SLURMD_NODENAME | tr -d '\0'`, "n2")
		sh.expect(`muster ssh train srun printenv SLURMD_NODENAME </dev/null | sort | xargs`, "n1 n1 n2 n2")
		const jobCgroups = ` cat /proc/self/cgroup | sed 's,/step_.*,,'`
		sh.expect("muster ssh train"+jobCgroups, sh.run("srun --jobid="+id+" --overlap -N1 -n1 -w n1"+jobCgroups))
		sh.expect(`muster ssh -t train 'test -t 0 && echo terminal'`, "terminal")
		sh.expect(`head -c 3000000 peer >data; muster ssh train cat <data | cmp - data`, "")
		sh.expect(`muster ssh train 'sleep 600 & head -c 2150000 peer' | (sleep 3; wc -c)`, "2150000") // just over SSH's window
		sh.expectFailure(`muster ssh train 'echo oops >&2; exit 7'`, 7, "oops")
		sh.expectFailure(`muster ssh train 'kill -9 $$'`, 137, "")
	})
	t.Run("the job must be one running job", func(t *testing.T) {
		sh := owner.in(t)
		twin, _ := sh.startServer("twin", "")
		sh.expectFailure("muster ssh twin true", 255, "several of your jobs")
		sh.expect("muster port-forward twin 80 2>&1 | awk '/RUNNING/ {print $1}'", twin+"\n"+neighbor)
		sh.expectFailure("muster ssh nothing true", 255, "no running job")
		sh.expectFailure("muster ssh $(sbatch --parsable --hold --wrap true) true", 255, "is not running")
		sh.expectFailure("muster ssh -w n2 "+neighbor+" true", 255, "n2 is not allocated to the job")
		sh.expectFailure("muster ssh --container train true", 255, "runs no container")
	})
	t.Run("tasks and components have their own IDs", func(t *testing.T) {
		sh := owner.in(t)
		array := sh.run("sbatch --parsable --array=3-4 --wrap 'sleep 600'")
		het := sh.run("sbatch --parsable -J het --wrap 'sleep 600' -w n1 : -w n2")
		poll.Until(t, "the jobs to run", func() bool { return sh.run("squeue -h -t pending -j "+array+","+het) == "" })
		sh.expectFailure("muster ssh "+array+" true", 255, array+"_3")
		sh.expect("muster ssh "+array+"_4 printenv SLURM_ARRAY_TASK_ID", "4")
		sh.expect("muster ssh het printenv SLURMD_NODENAME; muster ssh "+het+"+1 printenv SLURMD_NODENAME", "n1\nn2")
		sh.run("scancel " + array + " " + het)
	})
	t.Run("one step carries all connections", func(t *testing.T) {
		sh := owner.in(t)
		countSteps := "sacct -n -P -o jobname -j " + neighbor + " | grep -c muster-ssh || true"
		p, local := sh.forward(neighbor, neighborPort)
		sh.expect("for i in 1 2 3 4 5; do echo $i | peer call "+local+"; done | xargs", "1 2 3 4 5")
		p.cmd.Process.Signal(os.Interrupt)
		p.expectStatus(0)
		sh.expect(countSteps, "1")
	})
	t.Run("the listener must belong to the job", func(t *testing.T) {
		sh := owner.in(t)
		p, local := sh.forward("train", neighborPort)
		sh.expect("echo secret | peer call "+local, "")
		p.await("a process outside the job listens")
	})
	t.Run("other users are refused", func(t *testing.T) {
		sh := owner.in(t)
		p, local := sh.forward("train", port)
		sh.as(cluster.SecondUser(t)).expect("echo intruder | peer call "+local, "")
		p.await("refused a connection of another user")
		sh.expect("echo owner | peer call "+local, "owner")
		for _, other := range []shell{sh.as(cluster.SecondUser(t)), sh.as("root")} {
			other.expectFailure("muster ssh "+id+" true", 255, "belongs to another user")
			other.expectFailure("muster ssh train true", 255, "no running job")
			other.expectFailure("muster ssh --stdio "+id, 1, "belongs to another user")
			other.expectFailure("muster port-forward "+id+" 0:"+port, 1, "belongs to another user")
		}
		sh.as(cluster.SecondUser(t)).expectFailure("srun --jobid="+id+" --overlap -n1 muster-ssh serve-ssh", 1, "denied")
	})
	t.Run("traffic does not hide a hang", func(t *testing.T) {
		sh := owner.in(t)
		hung, _ := sh.startServer("hung", "--no-requeue --hang-timeout=2s --startup-timeout=4s")
		sh.expectFailure("muster ssh "+hung+" 'trap \"\" TERM; while echo chatter; do sleep 0.2; done'", 255, "has ended")
	})
	t.Run("connections outlast a restart of the node daemon", func(t *testing.T) {
		sh := owner.in(t)
		_, local := sh.forward("train", port)
		sh.cluster.Kill("noded/n1")
		sh.cluster.Start("noded/n1")
		sh.expect("echo again | peer call "+local, "again")
	})
	t.Run("connections end with the job", func(t *testing.T) {
		sh := owner.in(t)
		forward, _ := sh.forward("train", port)
		session := sh.start(`muster ssh train 'echo started; sleep 600'`)
		session.await("started")
		sh.run("scancel " + id)
		forward.await("the connection to job " + id + " has ended")
		forward.expectStatus(1)
		// The job's SIGTERM reaches the command and the server at once.
		if session.cmd.Wait(); !slices.Contains([]int{143, 255}, session.cmd.ProcessState.ExitCode()) {
			t.Errorf("muster ssh ended with %s", session.cmd.ProcessState)
		}
	})
}
