package failover

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// testBed is a cluster of three controllers and four nodes, together with the jobs submitted to
// it.
type testBed struct {
	t              *testing.T
	c              *cluster.Cluster
	ctx            context.Context
	dir, proofFile string   // working directory, and the proof file in it
	ids            []string // IDs of acknowledged jobs
}

func newTestBed(t *testing.T, args ...string) *testBed {
	c := cluster.Up(t, append([]string{"--controllers", "3", "--nodes", "4", "--cpus", "8"}, args...)...)
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	t.Cleanup(cancel)
	return &testBed{t: t, c: c, ctx: ctx, dir: dir, proofFile: filepath.Join(dir, "proof")}
}

// submit submits jobScript and returns the job ID. If gate is not empty, the job waits between its
// start and end lines until openGate is called with that name.
func (b *testBed) submit(gate string, args ...string) string {
	b.t.Helper()
	text := jobScript
	if gate != "" {
		wait := fmt.Sprintf("while [ ! -e %s ]; do sleep 0.05; done\n", filepath.Join(b.dir, gate))
		text = strings.Replace(jobScript, "say end", wait+"say end", 1)
	}
	args = append([]string{"--parsable", "-o", "/dev/null", "--mem=10"}, args...)
	o := b.c.WithEnv("PROOF="+b.proofFile).Run(b.ctx, b.dir, text, "sbatch", args...)
	if o.Code != 0 {
		b.t.Fatalf("sbatch: exit code %d: %s", o.Code, o.Stderr)
	}
	id := strings.TrimSpace(o.Stdout)
	b.ids = append(b.ids, id)
	return id
}

func (b *testBed) openGate(gate string) {
	b.t.Helper()
	if err := os.WriteFile(filepath.Join(b.dir, gate), nil, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// drainAndVerify waits for the queue to empty, then checks that all acknowledged jobs ran.
func (b *testBed) drainAndVerify() {
	b.t.Helper()
	waitForEmptyQueue(b.t, b.ctx, b.c, b.dir)
	verifyJobs(b.t, b.c, b.dir, b.proofFile, b.ids)
}

// TestPausedLeaderIsReplaced checks that a leader under SIGSTOP is replaced, and that after
// resuming it neither dispatches jobs nor responds as the leader.
func TestPausedLeaderIsReplaced(t *testing.T) {
	t.Parallel()
	b := newTestBed(t)
	for round := range 3 {
		for range 10 {
			b.submit("")
		}
		old := b.c.Leader()
		pid := b.c.PID(old)
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			b.submit("")
		}
		if now := b.c.Leader(); now == old {
			t.Errorf("round %d: %s is still the leader, although jobs were accepted while it was stopped", round, old)
		}
		if err := syscall.Kill(pid, syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			b.submit("")
		}
		// On a busy host, it may have won a later election by now.
		poll.Until(t, old+" to have the same log as the others", func() bool { return allAtSameIndex(t, b.c) })
	}
	b.drainAndVerify()
	checkFirstAttemptsOnly(t, b)
}

// checkFirstAttemptsOnly fails the test if any job ran in an attempt other than its first.
func checkFirstAttemptsOnly(t *testing.T, b *testBed) {
	t.Helper()
	for id, list := range readAttempts(t, b.proofFile) {
		if len(list) != 1 || list["0"] == nil {
			t.Errorf("job %s ran in %d attempts, want only the first since its node stayed healthy", id, len(list))
		}
	}
}

// TestJobsFinishWhileNodedIsDown checks that jobs that finish while noded is down are accounted
// with their true outcome once it restarts.
func TestJobsFinishWhileNodedIsDown(t *testing.T) {
	t.Parallel()
	b := newTestBed(t)
	for range 24 {
		b.submit("gate")
	}
	waitForLines(t, b.proofFile, 24)
	for i := range 4 {
		b.c.Kill(fmt.Sprintf("noded/n%d", i+1))
	}
	b.openGate("gate")
	waitForLines(t, b.proofFile, 48)
	for i := range 4 {
		b.c.Start(fmt.Sprintf("noded/n%d", i+1))
	}
	b.drainAndVerify()
	checkFirstAttemptsOnly(t, b)
}

// TestAllControllersDown takes all controllers down while some jobs finish and others keep
// running. No job may be lost or restarted. FAILOVER_AWAY sets the outage in seconds, and can make
// it longer than the heartbeat timeout.
func TestAllControllersDown(t *testing.T) {
	t.Parallel()
	outage := 5 * time.Second
	if text := os.Getenv("FAILOVER_AWAY"); text != "" {
		seconds, err := strconv.Atoi(text)
		if err != nil {
			t.Fatalf("FAILOVER_AWAY: %v", err)
		}
		outage = time.Duration(seconds) * time.Second
	}
	b := newTestBed(t)
	ctx, cancel := context.WithTimeout(context.Background(), outage+5*time.Minute)
	defer cancel()
	b.ctx = ctx
	for range 8 {
		b.submit("first")
		b.submit("last")
	}
	waitForLines(t, b.proofFile, 16)
	for i := range 3 {
		b.c.Kill(fmt.Sprintf("ctld/%d", i+1))
	}
	b.openGate("first")
	waitForLines(t, b.proofFile, 24)
	time.Sleep(outage) // duration of the outage
	b.c.Start("")
	b.submit("")
	b.openGate("last")
	b.drainAndVerify()
	checkFirstAttemptsOnly(t, b)
}

// TestShepherdKilled checks that when a shepherd dies, losing its jobs' exit statuses, those jobs
// end as NODE_FAIL, none of their processes survives, and the node accepts jobs again.
func TestShepherdKilled(t *testing.T) {
	t.Parallel()
	b := newTestBed(t)
	for range 4 {
		b.submit("never", "-w", "n1", "--no-requeue")
	}
	waitForLines(t, b.proofFile, 4)
	text, err := os.ReadFile(filepath.Join(b.c.Dir, "noded", "n1", "data", "shepherd.pid"))
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	waitForEmptyQueue(t, b.ctx, b.c, b.dir)
	states := accountedStates(b.c, b.dir)
	for _, id := range b.ids {
		if s := states[id]; len(s) != 1 || s[0] != "NODE_FAIL" {
			t.Errorf("accounting has job %s as %q, want NODE_FAIL", id, s)
		}
	}
	for _, l := range readLines(t, b.proofFile) {
		// A zombie waiting to be reaped by init has no exe link.
		pid := strings.Fields(l)[3]
		if exe, err := os.Readlink("/proc/" + pid + "/exe"); err == nil {
			t.Errorf("process %s of job %s is still running: %s", pid, strings.Fields(l)[1], exe)
		}
	}
	b.ids = []string{b.submit("", "-w", "n1")}
	b.drainAndVerify()
}

// TestNodeReboot checks that when a node returns with a new boot ID, each of its jobs is ended
// exactly once and the requeueable ones run again.
func TestNodeReboot(t *testing.T) {
	t.Parallel()
	b := newTestBed(t)
	noRequeue := []string{b.submit("gate", "-w", "n3", "--no-requeue"), b.submit("gate", "-w", "n3", "--no-requeue")}
	b.ids = nil
	for range 3 {
		b.submit("gate", "-w", "n3", "--requeue")
	}
	waitForLines(t, b.proofFile, 5)
	b.c.Kill("node/n3")
	b.c.Start("node/n3")
	waitForLines(t, b.proofFile, 8)
	b.openGate("gate")
	b.drainAndVerify()
	states := accountedStates(b.c, b.dir, "-D")
	for _, id := range noRequeue {
		if s := states[id]; len(s) != 1 || s[0] != "NODE_FAIL" {
			t.Errorf("accounting has job %s as %q, want NODE_FAIL once", id, s)
		}
	}
	boots := map[string]bool{}
	for _, l := range readLines(t, b.proofFile) {
		if f := strings.Fields(l); f[0] == "start" {
			boots[f[4]+" "+f[2]] = true
		}
	}
	if len(boots) != 2 {
		t.Errorf("boot IDs and attempts of job starts = %v, want first attempts in one boot and second attempts in another", boots)
	}
}

// TestControllerDiskLoss checks that a controller that lost its disk catches up from its peers and
// can then be part of a bare quorum.
func TestControllerDiskLoss(t *testing.T) {
	t.Parallel()
	b := newTestBed(t, "--ctld=--snapshot-commands=200")
	for round := range 2 {
		for range 40 {
			b.submit("")
		}
		victim := "c1"
		if b.c.Leader() == victim {
			victim = "c2"
		}
		b.c.Kill("ctld/" + victim)
		data := filepath.Join(b.c.Dir, "ctld", victim, "data")
		if err := os.RemoveAll(data); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			b.submit("")
		}
		b.c.Start("ctld/" + victim)
		waitCaughtUp(t, b, victim)
		b.c.Kill("ctld/leader")
		for range 20 {
			b.submit("")
		}
		b.c.Start("")
		t.Logf("round %d: wiped the disk of %s", round, victim)
	}
	b.drainAndVerify()
}

// waitCaughtUp waits until a controller has all committed entries.
func waitCaughtUp(t *testing.T, b *testBed, name string) {
	t.Helper()
	for {
		_, err := os.Stat(filepath.Join(b.c.Dir, "ctld", name, "data", "newcomer"))
		_, logErr := os.Stat(filepath.Join(b.c.Dir, "ctld", name, "data", "raft.db"))
		if os.IsNotExist(err) && logErr == nil {
			return
		}
		if b.ctx.Err() != nil {
			t.Fatalf("controller %s did not catch up", name)
		}
		time.Sleep(20 * time.Millisecond) // polling: no event signals the file's removal
	}
}

// TestControllersKilledDuringSnapshots kills the controllers in turn while they write Raft
// snapshots continuously.
func TestControllersKilledDuringSnapshots(t *testing.T) {
	// Not parallel: its load would starve other clusters.
	b := newTestBed(t, "--ctld=--snapshot-commands=20")
	for round := range 6 {
		for range 20 {
			b.submit("")
		}
		b.c.Kill(fmt.Sprintf("ctld/%d", round%3+1))
		for range 5 {
			b.submit("")
		}
		b.c.Start("")
	}
	found, err := filepath.Glob(filepath.Join(b.c.Dir, "ctld", "c*", "data", "snapshots", "*"))
	if err != nil || len(found) < 3 {
		t.Fatalf("found %d Raft snapshots (error: %v), want at least 3 for the test to be meaningful", len(found), err)
	}
	b.drainAndVerify()
}
