//go:build full

package outages

import (
	"strings"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// newSmallLab starts one controller and two nodes.
func newSmallLab(t *testing.T, freezable ...string) *lab {
	t.Parallel()
	l := newLab(t, labOptions{controllers: 1, nodes: 2, freezable: freezable})
	l.writeScripts()
	return l
}

// await runs a script until it prints want.
func (l *lab) await(limit time.Duration, script, want string) {
	l.t.Helper()
	var got cluster.Output
	if !poll.Happens(limit, func() bool {
		got = l.user(login, script+"; sleep 0.5")
		return got.Code == 0 && strings.TrimSpace(got.Stdout) == want
	}) {
		l.t.Fatalf("%s: got %+v for %v, want %q\n%s", script, got, limit, want, l.user(login, "squeue; sinfo -R; tail *.out").Stdout)
	}
}

// awaitCompleted waits until a number of jobs, which are all that there are, have completed at their first attempts.
func (l *lab) awaitCompleted(count int) {
	l.t.Helper()
	l.await(poll.Timeout, "sacct -nXPD -o state,restarts", strings.TrimSpace(strings.Repeat("COMPLETED|0\n", count)))
}

// TestFaultsThatSlurmSurvives runs five jobs through each of four faults. Slurm 26.05 leaves 18 of the 20 unharmed.
func TestFaultsThatSlurmSurvives(t *testing.T) {
	t.Parallel()
	for name, inject := range map[string]func(*lab) (heal func()){
		"controller reboots": func(l *lab) func() {
			l.powerOff("c1")
			return func() { l.powerOn("c1") }
		},
		"switch reboots": func(l *lab) func() { return l.unplug(l.nodes...) },
		"first name server down": func(l *lab) func() {
			l.nameServers[0].isDown.Store(true)
			return func() { l.nameServers[0].isDown.Store(false) }
		},
		"node cloned": func(l *lab) func() { return l.clone("n2") },
	} {
		t.Run(name, func(t *testing.T) {
			l := newSmallLab(t)
			l.mustUser("sbatch -o long.out -N2 --wrap 'srun ./till stop'")
			l.mustUser("sbatch -o next.out -w n2 --wrap './till go; srun true'")
			commands := []string{"sbatch -W -J gate -o /dev/null till stop", "srun -w n1 ./till stop", "srun -d afterany:3 true"}
			results := make(chan cluster.Output, len(commands))
			for i, script := range commands {
				go func() { results <- l.user(login, script) }()
				l.await(poll.Timeout, "squeue -h -o %t | sort | xargs", []string{"R R R", "R R R R", "PD R R R R"}[i])
			}
			l.await(poll.Timeout, "squeue -hs -o %i | grep -c '\\.0$' || :", "2")

			heal := inject(l)
			l.write("go", "")
			time.Sleep(100 * time.Second)
			heal()
			time.Sleep(25 * time.Second)
			l.write("stop", "")
			for range commands {
				if out := <-results; out.Code != 0 || strings.Count(out.Stderr, "waiting for") > 2 {
					t.Errorf("a command has failed, or repeats itself: %+v", out)
				}
			}
			l.awaitCompleted(5)
		})
	}
}

func TestBriefSilence_DoesNotRerunScriptThatHandledAFailure(t *testing.T) {
	l := newSmallLab(t)
	l.mustUser(`sbatch -N2 -o earlier.out --wrap 'srun -N1 -n1 -w n1 false || echo handled; ./till go'
sbatch -N2 -o during.out --wrap 'srun bash -c "[ \$SLURM_NODEID = 1 ] || { echo running; ./till go; exit 3; }" || echo handled'`)
	l.await(poll.Timeout, "cat earlier.out during.out | grep -cx 'handled\\|running'", "2")
	l.sever("n2", "c1")
	l.await(poll.Timeout, "sinfo -h -n n2 -o %t", "mix*")
	l.write("go", "")
	time.Sleep(6 * time.Second) // the rest of the silence
	l.mend()
	l.awaitCompleted(2)
}

func TestPowerCut_StartsNoJobOnNodeThatIsStillOff(t *testing.T) {
	l := newSmallLab(t)
	l.mustUser("for i in 1 2 3; do sbatch --no-requeue --begin=now+15 --wrap true; done")
	l.powerOff("c1", "n1", "n2")
	time.Sleep(20 * time.Second)
	l.powerOn("c1")
	time.Sleep(15 * time.Second)
	l.await(poll.Timeout, "squeue -h -o %t | xargs", "PD PD PD")
	l.powerOn("n1", "n2")
	l.awaitCompleted(3)
}

func TestHungDiskOfNode_SendsJobsElsewhereUntilItWrites(t *testing.T) {
	l := newSmallLab(t, "n1")
	thaw := l.freeze("n1")
	l.mustUser("for i in 1 2 3; do sbatch --no-requeue --wrap true; done")
	l.await(poll.Timeout, "sinfo -hR -o %N", "n1")
	if got := l.mustUser("srun hostname"); got != "n2" {
		t.Errorf("a job has run on %s, want n2", got)
	}
	thaw()
	l.awaitIdleNodes()
	if got := l.mustUser("srun -w n1 hostname; sacct -nXP -o state | sort -u"); got != "n1\nCOMPLETED" {
		t.Errorf("after the thaw: got %q, want a job on n1, and all jobs completed", got)
	}
}

func TestHungDiskOfSecondNode_HarmsNoJobWhoseScriptRuns(t *testing.T) {
	l := newSmallLab(t, "n2")
	thaw := l.freeze("n2")
	l.mustUser("sbatch -N2 --no-requeue --wrap './till go; srun true'")
	l.await(poll.Timeout, "sinfo -hR -o %N", "n2")
	thaw()
	l.write("go", "")
	l.awaitCompleted(1)
}

func TestNodeDaemon_RestartsWithoutNameServers(t *testing.T) {
	l := newSmallLab(t)
	l.nameServers[0].isDown.Store(true)
	l.nameServers[1].isDown.Store(true)
	l.signal("n1", "noded", "TERM")
	l.awaitExit("n1", "noded")
	l.startDaemon("n1", "noded")
	l.await(poll.Timeout, "timeout 20 srun -w n1 hostname", "n1")
}

func TestSwitchReboot_KeepsReplicasWhoseNodesReturnLast(t *testing.T) {
	t.Parallel()
	l := newLab(t, labOptions{controllers: 1, nodes: 3})
	l.writeScripts()
	const replicas = "squeue -h -o '%i %t %N' | sort | xargs"
	l.mustUser("muster service create web --replicas=2 serve")
	l.await(poll.Timeout, "muster service show web | grep -o '. of 2 ready'", "2 of 2 ready")
	l.await(poll.Timeout, replicas, "1 R n1 2 R n2")
	plugLast, plugFirst := l.unplug("n1", "n2"), l.unplug("n3")
	time.Sleep(40 * time.Second)
	plugFirst()
	l.await(poll.Timeout, "sinfo -h -n n3 -o %t | grep -vc '[*]' || :", "1")
	time.Sleep(4 * time.Second)
	plugLast()
	l.await(poll.Timeout, replicas, "1 R n1 2 R n2")
}
