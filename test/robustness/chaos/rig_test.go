package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"muster/test/framework/cluster"
	"muster/test/framework/faultfs"
)

// jobScript appends one line to the proof file when the job starts and one when it ends, each with
// a single write.
const jobScript = `#!/bin/sh
say() { echo "$1 $SLURM_JOB_ID ${SLURM_RESTART_COUNT:-0}" >> "$PROOF"; }
say start
say end
`

// rig is a test cluster together with the jobs it has acknowledged. Its daemons may keep their
// data on faultfs disks.
type rig struct {
	t              *testing.T
	c              *cluster.Cluster
	ctx            context.Context
	disks          map[string]*faultfs.Disk // by controller or node name; may be empty
	rng            *rand.Rand
	dir, proofFile string
	voterCycles    int // voters demoted and promoted again
	configChanges  int // acknowledged configuration changes

	mu    sync.Mutex
	acked []string // IDs of acknowledged jobs
}

// envInt returns the integer value of an environment variable, or fallback if it is unset.
func envInt(t *testing.T, name string, fallback int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// dataDir returns a daemon's data directory, relative to the cluster directory.
func dataDir(name string) string {
	kind := "ctld"
	if name[0] == 'n' {
		kind = "noded"
	}
	return filepath.Join(kind, name, "data")
}

// newRig starts three controllers and two nodes, all on faultfs disks. The controllers write a
// Raft snapshot every 40 commands.
func newRig(t *testing.T, seed uint64) *rig {
	t.Helper()
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Getuid() != 0 {
		t.Skip("requires /dev/fuse and root")
	}
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Minute)
	t.Cleanup(cancel)
	r := &rig{t: t, ctx: ctx, disks: map[string]*faultfs.Disk{}, rng: rand.New(rand.NewPCG(seed, 1)),
		dir: dir, proofFile: filepath.Join(dir, "proof")}
	r.c = cluster.UpWithSetup(t, r.mountDisks, "--controllers", "3", "--nodes", "2", "--cpus", "8", "--ctld=--snapshot-commands=40")
	must(t, applySecondConfig(r.c))
	return r
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (r *rig) mountDisks(dir string) {
	r.t.Cleanup(r.unmountDisks) // also runs if the cluster fails to start
	for _, name := range []string{"c1", "c2", "c3", "n1", "n2"} {
		path := filepath.Join(dir, dataDir(name))
		must(r.t, os.MkdirAll(path, 0o755))
		d, err := faultfs.Mount(path)
		must(r.t, err)
		r.disks[name] = d
	}
}

// unmountDisks kills the daemons that use the disks, then unmounts them.
func (r *rig) unmountDisks() {
	for name, d := range r.disks {
		if r.c != nil { // the cluster has started
			r.kill(name) // may already be dead
		}
		if err := d.Close(); err != nil {
			r.t.Error(err)
		}
	}
}

func (r *rig) kill(name string) error {
	target := "ctld/" + name
	if name[0] == 'n' {
		target = "node/" + name
	}
	out, err := r.c.Muster("dev", "kill", "--dir", r.c.Dir, target)
	if err != nil {
		return fmt.Errorf("kill %s: %w: %s", target, err, out)
	}
	return nil
}

// powerCycle cuts the power to the named daemons at the same time, then restarts them. Each disk
// has an even chance of keeping some of its unsynced data.
func (r *rig) powerCycle(names []string) error {
	for _, name := range names {
		r.disks[name].Stop()
	}
	for _, name := range names {
		if err := r.kill(name); err != nil {
			return err
		}
	}
	for _, name := range names {
		rng := r.rng
		if r.rng.IntN(2) == 0 {
			rng = nil
		}
		if err := r.disks[name].PowerLoss(rng); err != nil {
			return err
		}
	}
	if out, err := r.c.Muster("dev", "start", "--dir", r.c.Dir); err != nil {
		return fmt.Errorf("restart after power loss of %v: %w: %s", names, err, out)
	}
	return nil
}

// run runs a client command and returns its trimmed standard output, or an error if it exits with
// a non-zero code.
func (r *rig) run(ctx context.Context, input, name string, args ...string) (string, error) {
	o := r.c.WithEnv("PROOF="+r.proofFile).Run(ctx, r.dir, input, name, args...)
	if o.Code != 0 {
		return "", fmt.Errorf("%s: exit code %d: %s", name, o.Code, o.Stderr)
	}
	return strings.TrimSpace(o.Stdout), nil
}

// submit submits a batch script that writes to the proof file, and records the job ID once it is
// acknowledged.
func (r *rig) submit(ctx context.Context, script string) error {
	id, err := r.run(ctx, script, "sbatch", "--parsable", "-o", "/dev/null", "--requeue", "--mem=50")
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.acked = append(r.acked, id)
	return nil
}

// recoveryTimeout is how long a cluster may take to respond after power is restored. Taking longer
// is a loss of availability and also fails the test.
const recoveryTimeout = 2 * time.Minute

// cycleVoters demotes and promotes each controller in turn until ctx is done. Failures are
// ignored, since a member may be dead or there may be no leader.
func (r *rig) cycleVoters(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		name := []string{"c1", "c2", "c3"}[i%3]
		if _, err := r.run(ctx, "", "muster", "controllers", "list"); err != nil {
			continue
		}
		_, err := r.run(r.ctx, "", "muster", "controllers", "demote", name)
		out, joinErr := r.c.JoinController(r.ctx, name, "--timeout", "10s")
		if err == nil && joinErr == nil && strings.Contains(out, "The voters are") {
			r.voterCycles++
		}
	}
}

// startLoad submits jobs from two clients and runs activity alongside them until stop is called. A
// rejected submission does not count as a lost job. stop waits for the submissions in flight,
// unless failed is true, in which case it cancels them.
func (r *rig) startLoad(activity func(context.Context)) (end func(failed bool)) {
	workCtx, stopWork := context.WithCancel(r.ctx)
	ctx, cancel := context.WithCancel(r.ctx)
	var clients sync.WaitGroup
	clients.Go(func() { activity(workCtx) })
	for range 2 {
		clients.Go(func() {
			for workCtx.Err() == nil {
				if err := r.submit(ctx, jobScript); err != nil {
					r.t.Logf("not acknowledged: %v", err)
				}
			}
		})
	}
	return func(failed bool) {
		stopWork()
		if failed {
			cancel()
		}
		limit := time.AfterFunc(recoveryTimeout, cancel)
		clients.Wait()
		limit.Stop()
		cancel()
	}
}

// checkAccounted checks that each acknowledged job has a unique ID and appears in accounting
// exactly once.
func (r *rig) checkAccounted() error {
	ctx, cancel := context.WithTimeout(r.ctx, recoveryTimeout)
	defer cancel()
	out, err := r.run(ctx, "", "sacct", "-X", "-n", "-P", "-a", "-S", "1970-01-01", "-o", "JobID,State")
	if err != nil {
		return err
	}
	count := map[string]int{}
	seen := map[string]bool{}
	for _, l := range strings.Split(out, "\n") {
		id, _, _ := strings.Cut(l, "|")
		count[id]++
	}
	var errs []error
	for _, id := range r.acked {
		if seen[id] {
			errs = append(errs, fmt.Errorf("job ID %s was assigned twice", id))
		}
		seen[id] = true
		if count[id] != 1 {
			errs = append(errs, fmt.Errorf("acknowledged job %s appears %d times in accounting, want once", id, count[id]))
		}
	}
	return errors.Join(errs...)
}

// waitForEmptyQueue waits until squeue shows no jobs.
func (r *rig) waitForEmptyQueue() error {
	ctx, cancel := context.WithTimeout(r.ctx, 5*recoveryTimeout)
	defer cancel()
	for {
		out, err := r.run(ctx, "", "squeue", "-h", "-o", "%i %t %r")
		if err == nil && out == "" {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("jobs are still queued: %s: %w", out, errors.Join(ctx.Err(), err))
		}
		time.Sleep(200 * time.Millisecond) // polling: squeue offers no event to wait for
	}
}

// checkRan checks in the proof file that each acknowledged job ran to completion and no attempt
// started twice, and that no node is marked down.
func (r *rig) checkRan() error {
	text, err := os.ReadFile(r.proofFile)
	if err != nil {
		return err
	}
	starts := map[string]int{}
	ended := map[string]bool{}
	for _, l := range strings.Split(strings.TrimSpace(string(text)), "\n") {
		mark, attempt, _ := strings.Cut(l, " ")
		id, _, _ := strings.Cut(attempt, " ")
		if mark == "end" {
			ended[id] = true
			continue
		}
		starts[attempt]++
	}
	var errs []error
	for attempt, n := range starts {
		if n > 1 {
			errs = append(errs, fmt.Errorf("attempt %q (job ID and restart count) ran %d times", attempt, n))
		}
	}
	for _, id := range r.acked {
		if !ended[id] {
			errs = append(errs, fmt.Errorf("acknowledged job %s never ran to completion", id))
		}
	}
	down, err := r.run(r.ctx, "", "sinfo", "-h", "-N", "-t", "down,drain,fail", "-o", "%N %T")
	if down != "" {
		errs = append(errs, fmt.Errorf("nodes were marked down: %s", down))
	}
	return errors.Join(append(errs, err)...)
}
