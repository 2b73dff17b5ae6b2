package failover

import (
	"bufio"
	"context"
	"math/rand"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/test/framework/cluster"
)

// jobScript appends one line to the proof file when the job starts and one when it ends, each with
// a single O_APPEND write: `mark job attempt pid boot-id nanoseconds`.
const jobScript = `#!/bin/sh
say() { echo "$1 $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0} $$ $MUSTER_BOOT_ID $(date +%s%N)" >> "$PROOF"; }
say start
say end
`

// jobCount returns the number of jobs to run: FAILOVER_JOBS, which is 10,000 in `make test-full`,
// or 400 by default.
func jobCount(t *testing.T) int {
	if s := os.Getenv("FAILOVER_JOBS"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil {
			t.Fatalf("FAILOVER_JOBS: %v", err)
		}
		return n
	}
	return 400
}

func TestNoJobLostWhenDaemonsKilled(t *testing.T) {
	// Not parallel: its load would starve other clusters.
	n := jobCount(t)
	c := cluster.Up(t, "--controllers", "3", "--nodes", "4", "--cpus", "8")
	dir := t.TempDir()
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	proofFile := filepath.Join(dir, "proof")

	// Each phase has a limit of its own, because the duration of the whole depends on the host and its load.
	acked := make(chan string, n)
	var clients sync.WaitGroup
	for k := range 8 {
		clients.Go(func() {
			for i := k; i < n; i += 8 {
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
				o := c.WithEnv("PROOF="+proofFile).Run(ctx, dir, jobScript, "sbatch", "--parsable", "-o", "/dev/null", "--requeue", "--mem=10")
				cancel()
				if o.Code != 0 {
					t.Errorf("sbatch: exit code %d: %s", o.Code, o.Stderr)
					return
				}
				acked <- strings.TrimSpace(o.Stdout)
			}
		})
	}
	killAndRestart(t, c, proofFile, n)
	clients.Wait()
	close(acked)
	var ids []string
	for id := range acked {
		ids = append(ids, id)
	}
	c.Start("") // restart anything that is still down
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	waitForEmptyQueue(t, ctx, c, dir)
	verifyJobs(t, c, dir, proofFile, ids)
	checkLedgersMatch(t, ctx, c, ids, "c1", "c2", "c3")
	addControllers(t, c, "c4", "c5")
	checkLedgersMatch(t, ctx, c, ids, "c1", "c2", "c3", "c4", "c5")
}

// killAndRestart kills and restarts parts of the cluster in random order. The kills are spread
// over the progress of the n jobs, so the queue is never empty during one.
func killAndRestart(t *testing.T, c *cluster.Cluster, proofFile string, n int) {
	kills := []struct {
		name          string
		kill, restart []string
	}{
		{"the leader", []string{"ctld/leader"}, []string{""}},
		{"a node daemon", []string{"noded/n2"}, []string{"noded/n2"}},
		{"a follower", []string{"ctld/2"}, []string{"ctld/2"}},
		{"a whole node", []string{"node/n3"}, []string{"node/n3"}},
		{"all controllers", []string{"ctld/1", "ctld/2", "ctld/3"}, []string{""}},
		{"the leader again", []string{"ctld/leader"}, []string{""}},
	}
	rand.Shuffle(len(kills), func(i, j int) { kills[i], kills[j] = kills[j], kills[i] })
	for i, k := range kills {
		waitForLines(t, proofFile, n*2*(i+1)/(len(kills)+2))
		t.Logf("kill %s", k.name)
		for _, w := range k.kill {
			c.Kill(w)
		}
		for _, b := range k.restart {
			c.Start(b)
		}
	}
}

// waitForLines waits up to five minutes for a file to have at least n lines.
func waitForLines(t *testing.T, path string, n int) {
	t.Helper()
	for deadline := time.Now().Add(5 * time.Minute); ; {
		if len(readLines(t, path)) >= n {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s has %d lines after five minutes, want %d", path, len(readLines(t, path)), n)
		}
		// Poll, since not every file system signals that a file has grown.
		time.Sleep(20*time.Millisecond + time.Duration(rand.Intn(20))*time.Millisecond)
	}
}

func readLines(t *testing.T, path string) []string {
	t.Helper()
	f, err := os.Open(path)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var out []string
	for s := bufio.NewScanner(f); s.Scan(); {
		out = append(out, s.Text())
	}
	return out
}

// waitForEmptyQueue waits until squeue shows no jobs.
func waitForEmptyQueue(t *testing.T, ctx context.Context, c *cluster.Cluster, dir string) {
	t.Helper()
	for {
		o := c.Run(ctx, dir, "", "squeue", "-h", "-o", "%i %t %r")
		if o.Code == 0 && strings.TrimSpace(o.Stdout) == "" {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("jobs are still queued: %s%s", o.Stdout, o.Stderr)
		}
		time.Sleep(200 * time.Millisecond) // polling: squeue offers no event to wait for
	}
}

// attempt holds the start and end of one run of a job, in Unix nanoseconds, from the proof file.
// end is 0 if the run did not finish.
type attempt struct{ start, end int64 }

// verifyJobs checks each acknowledged job against the proof file and the accounting records, and
// checks that no node is marked down.
func verifyJobs(t *testing.T, c *cluster.Cluster, dir, proofFile string, ids []string) {
	t.Helper()
	seen := readAttempts(t, proofFile)
	unique := map[string]bool{}
	for _, id := range ids {
		if unique[id] {
			t.Errorf("job ID %s was acknowledged twice", id)
		}
		unique[id] = true
		if !anyFinished(seen[id]) {
			t.Errorf("acknowledged job %s never ran to completion", id)
		}
		checkNoOverlap(t, id, seen[id])
	}
	states := accountedStates(c, dir)
	for _, id := range ids {
		if len(states[id]) != 1 || states[id][0] != "COMPLETED" {
			t.Errorf("accounting has job %s as %q, want COMPLETED once", id, states[id])
		}
	}
	checkNodesHealthy(t, c, dir)
	t.Logf("%d jobs acknowledged, %d jobs and %d lines in the proof file", len(ids), len(seen), len(readLines(t, proofFile)))
}

// checkNodesHealthy fails the test if any node is down, drained or failed.
func checkNodesHealthy(t *testing.T, c *cluster.Cluster, dir string) {
	t.Helper()
	if down := strings.TrimSpace(c.MustRun(dir, "sinfo", "-h", "-N", "-t", "down,drain,fail", "-o", "%N %T")); down != "" {
		t.Errorf("nodes were marked down: %s", down)
	}
}

// accountedStates returns the states of each job's sacct records, by job ID.
func accountedStates(c *cluster.Cluster, dir string, extraArgs ...string) map[string][]string {
	states := map[string][]string{}
	args := append([]string{"-X", "-n", "-P", "-a", "-S", "1970-01-01", "-o", "JobID,State"}, extraArgs...)
	for _, l := range strings.Split(c.MustRun(dir, "sacct", args...), "\n") {
		if id, state, ok := strings.Cut(l, "|"); ok {
			states[id] = append(states[id], state)
		}
	}
	return states
}

// readAttempts parses the proof file into attempts, by job ID and attempt number.
func readAttempts(t *testing.T, proofFile string) map[string]map[string]*attempt {
	t.Helper()
	seen := map[string]map[string]*attempt{}
	for _, l := range readLines(t, proofFile) {
		f := strings.Fields(l)
		if len(f) != 6 {
			t.Fatalf("torn line in proof file: %q", l)
		}
		mark := f[0]
		id := f[1]
		number := f[2]
		ns, err := strconv.ParseInt(f[5], 10, 64)
		if err != nil {
			t.Fatalf("line %q: %v", l, err)
		}
		if seen[id] == nil {
			seen[id] = map[string]*attempt{}
		}
		a := seen[id][number]
		switch {
		case mark == "start" && a != nil:
			t.Errorf("job %s attempt %s was started twice", id, number)
		case mark == "start":
			seen[id][number] = &attempt{start: ns}
		case a == nil:
			t.Errorf("job %s attempt %s ended without a start", id, number)
		default:
			a.end = ns
		}
	}
	return seen
}

func anyFinished(attempts map[string]*attempt) bool {
	for _, a := range attempts {
		if a.end != 0 {
			return true
		}
	}
	return false
}

// checkNoOverlap fails the test if two attempts of a job ran at the same time.
func checkNoOverlap(t *testing.T, id string, attempts map[string]*attempt) {
	for k, a := range attempts {
		for l, b := range attempts {
			if k < l && a.end != 0 && b.end != 0 && a.start < b.end && b.start < a.end {
				t.Errorf("attempts %s and %s of job %s ran at the same time", k, l, id)
			}
		}
	}
}
