//go:build full

package outages

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// nodeTimeout is the default of [timers] node_timeout.
const nodeTimeout = 5 * time.Minute

// startWriter starts a lab with one controller, and job 1 on n1, which appends its attempt's number to a file every second.
func startWriter(t *testing.T, nodes int) *lab {
	t.Parallel()
	l := newLab(t, labOptions{controllers: 1, nodes: nodes})
	l.mustUser(`sbatch --wrap 'while :; do echo ${SLURM_RESTART_COUNT:-0} >>attempts; sleep 1; done'`)
	l.await(time.Minute, "test $(wc -l <attempts) -gt 20 && squeue -h -o %N", "n1")
	return l
}

func (l *lab) attempts() []string { return strings.Fields(l.read("attempts")) }

// wantWriting checks that the job still writes.
func (l *lab) wantWriting() {
	l.t.Helper()
	l.await(time.Minute, "before=$(wc -l <attempts); sleep 3; test $(wc -l <attempts) -gt $before && echo yes", "yes")
}

// loseUplink cuts n1 and n2 off from all other hosts. An administrator then sets them down, which ends the wait of a mass outage.
func (l *lab) loseUplink() {
	l.t.Helper()
	for _, node := range l.nodes[:2] {
		l.sever(node, slices.Concat(l.controllers, l.nodes[2:], []string{login})...)
	}
	l.await(time.Minute, "sinfo -h -n n1,n2 -o %t | grep -vc '[*]' || true", "0")
	l.root("c1", "scontrol update nodename=n1,n2 state=down reason=uplink")
}

func TestFence_TenMinutesWithoutControllersFreezeNoPlainJob(t *testing.T) {
	l := startWriter(t, 3)
	l.powerOff("c1")
	time.Sleep(3 * time.Minute)
	l.signal("n1", "noded", "KILL")
	l.awaitExit("n1", "noded")
	l.startDaemon("n1", "noded")
	time.Sleep(7 * time.Minute)
	l.wantWriting() // only a leader can thaw a job
	l.powerOn("c1")
	l.await(2*time.Minute, "squeue -h -O State:.7,RestartCnt:.2", "RUNNING 0")
}

func TestFence_RackWithoutUplinkFreezesItsJobsBeforeTheyAreRequeued(t *testing.T) {
	l := startWriter(t, 5)
	l.loseUplink()
	l.await(nodeTimeout+3*time.Minute, "test $(grep -c 1 attempts) -gt 10 && echo yes", "yes")
	l.mend()
	l.root("c1", "scontrol update nodename=n1,n2 state=resume")
	l.await(2*time.Minute, "sinfo -h -n n1 -o %t", "idle")
	if all := l.attempts(); !slices.IsSorted(all) {
		t.Errorf("the first attempt wrote after the second had started: %v", all)
	}
}

func TestFence_HalfOfTheNodesWithoutUplinkKeepTheirJobs(t *testing.T) {
	l := startWriter(t, 4)
	l.loseUplink()
	time.Sleep(nodeTimeout + time.Minute)
	l.wantWriting()
	if why := l.mustUser("muster why 1"); !strings.Contains(why, "It waits for proof") || slices.Contains(l.attempts(), "1") {
		t.Fatalf("the job has been requeued, or does not say why not:\n%s", why)
	}
	l.mend()
	l.await(5*time.Minute, "test $(grep -c 1 attempts) -gt 10 && echo yes", "yes")
	if all := l.attempts(); !slices.IsSorted(all) {
		t.Errorf("the first attempt wrote after the second had started: %v", all)
	}
}
