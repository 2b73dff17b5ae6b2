//go:build full

package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"muster/test/framework/cluster"
)

// corruption is a way of damaging the Raft log in a dead controller's data directory.
type corruption struct {
	name  string
	apply func(data string, rng *rand.Rand) error
}

func corruptions() []corruption {
	return []corruption{
		{"truncated", func(data string, rng *rand.Rand) error {
			return os.Truncate(filepath.Join(data, "tail-"+string('0'+byte(rng.IntN(2)))), rng.Int64N(4<<20))
		}},
		{"deleted", func(data string, rng *rand.Rand) error {
			return os.Remove(filepath.Join(data, "tail-"+string('0'+byte(rng.IntN(2)))))
		}},
		{"overwritten", func(data string, _ *rand.Rand) error {
			return errors.Join(overwrite(filepath.Join(data, "tail-0"), 0), overwrite(filepath.Join(data, "tail-1"), 0))
		}},
		{"raft.db truncated", func(data string, rng *rand.Rand) error {
			path := filepath.Join(data, "raft.db")
			db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
			if err != nil {
				return err
			}
			used := int64(0) // truncating beyond this size would lose nothing
			err = db.View(func(tx *bbolt.Tx) error {
				used = tx.Size()
				return nil
			})
			return errors.Join(err, db.Close(), os.Truncate(path, rng.Int64N(used)))
		}},
	}
}

// overwrite writes 600 bytes of garbage into a file at the given offset.
func overwrite(path string, offset int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(strings.Repeat("damage", 100)), offset)
	return errors.Join(err, f.Close())
}

// startAndExpectLog starts a controller that is expected to exit, and waits up to a minute for
// text to appear in its log.
func startAndExpectLog(c *cluster.Cluster, name, text string) error {
	path := filepath.Join(c.Dir, "log", name+".log")
	before, err := os.Stat(path)
	if err != nil {
		return err
	}
	c.Muster("dev", "start", "--dir", c.Dir, "ctld/"+name) // fails because the controller exits
	var log []byte
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if log, err = os.ReadFile(path); err != nil {
			return err
		}
		log = log[before.Size():]
		if strings.Contains(string(log), text) {
			return nil
		}
	}
	return fmt.Errorf("controller %s did not log %q:\n%s", name, text, log)
}

// waitForVoter waits up to a minute for a controller to be listed as follower or leader.
func waitForVoter(c *cluster.Cluster, name string) error {
	var list string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		list = c.Run(context.Background(), c.Dir, "", "muster", "controllers", "list").Stdout
		for line := range strings.Lines(list) {
			if f := strings.Fields(line); len(f) > 2 && f[0] == name && (f[2] == "follower" || f[2] == "leader") {
				return nil
			}
		}
	}
	return fmt.Errorf("controller %s is not a voter after a minute:\n%s", name, list)
}

// corruptAndReplace kills a controller, corrupts its log, and restores it by the procedure that
// its error message recommends.
func (r *rig) corruptAndReplace(d corruption, name string) error {
	if err := r.kill(name); err != nil {
		return err
	}
	data := filepath.Join(r.c.Dir, dataDir(name))
	if err := d.apply(data, r.rng); err != nil {
		return err
	}
	if err := startAndExpectLog(r.c, name, "muster join"); err != nil {
		return err
	}
	if err := os.RemoveAll(data); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.ctx, recoveryTimeout)
	defer cancel()
	if _, err := r.c.AddController(ctx, name); err != nil {
		return err
	}
	return waitForVoter(r.c, name)
}

// TestCorruptLogs checks that a controller with a corrupt log refuses to start, logs how to
// recover, and recovers that way, while the others keep accepting jobs and none is lost.
// CHAOS_ROUNDS sets the number of rounds and CHAOS_SEED the random seed.
func TestCorruptLogs(t *testing.T) {
	c := cluster.Up(t, "--controllers", "3", "--nodes", "2", "--cpus", "8", "--ctld=--snapshot-commands=40")
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	r := &rig{t: t, c: c, ctx: t.Context(), dir: dir, proofFile: filepath.Join(dir, "proof"),
		rng: rand.New(rand.NewPCG(uint64(envInt(t, "CHAOS_SEED", 1)), 5))}
	count := map[string]int{}
	for i := range envInt(t, "CHAOS_ROUNDS", len(corruptions())) {
		d := corruptions()[i%len(corruptions())]
		name := controllers[r.rng.IntN(len(controllers))]
		stopLoad := r.startLoad(func(context.Context) {})
		err := r.corruptAndReplace(d, name)
		stopLoad(err != nil)
		if err = errors.Join(err, r.checkAccounted()); err != nil {
			t.Fatalf("round %d, controller %s, corruption %q: %v", i+1, name, d.name, err)
		}
		count[d.name]++
	}
	if err := errors.Join(r.waitForEmptyQueue(), r.checkAccounted(), r.checkRan()); err != nil {
		t.Error(err)
	}
	t.Logf("corruptions %v, %d jobs acknowledged", count, len(r.acked))
	if !slices.ContainsFunc(controllers, func(name string) bool { return c.Leader() == name }) {
		t.Error("no controller is the leader")
	}
}
