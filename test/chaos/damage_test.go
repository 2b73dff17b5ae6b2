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

	"muster/test/cluster"
)

// damage is something that becomes of a dead controller's log.
type damage struct {
	name string
	do   func(data string, chance *rand.Rand) error
}

func damages() []damage {
	return []damage{
		{"cut short", func(data string, chance *rand.Rand) error {
			return os.Truncate(filepath.Join(data, "tail-"+string('0'+byte(chance.IntN(2)))), chance.Int64N(4<<20))
		}},
		{"gone", func(data string, chance *rand.Rand) error {
			return os.Remove(filepath.Join(data, "tail-"+string('0'+byte(chance.IntN(2)))))
		}},
		{"overwritten", func(data string, _ *rand.Rand) error {
			return errors.Join(scribble(filepath.Join(data, "tail-0"), 0), scribble(filepath.Join(data, "tail-1"), 0))
		}},
		{"older log cut short", func(data string, chance *rand.Rand) error {
			path := filepath.Join(data, "raft.db")
			db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true})
			if err != nil {
				return err
			}
			used := int64(0) // behind that nothing is missed
			err = db.View(func(tx *bbolt.Tx) error {
				used = tx.Size()
				return nil
			})
			return errors.Join(err, db.Close(), os.Truncate(path, chance.Int64N(used)))
		}},
	}
}

// scribble writes over a part of a file.
func scribble(path string, at int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(strings.Repeat("damage", 100)), at)
	return errors.Join(err, f.Close())
}

// says waits until a controller has logged a text, and stopped.
func says(c *cluster.Cluster, name, text string) error {
	path := filepath.Join(c.Dir, "log", name+".log")
	before, err := os.Stat(path)
	if err != nil {
		return err
	}
	c.Muster("dev", "start", "--dir", c.Dir, "ctld/"+name) // fails, since it stops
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
	return fmt.Errorf("controller %s does not say %q:\n%s", name, text, log)
}

// votes waits until a controller follows or leads.
func votes(c *cluster.Cluster, name string) error {
	var list string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		list = c.Run(context.Background(), c.Dir, "", "muster", "controllers", "list").Stdout
		for line := range strings.Lines(list) {
			if f := strings.Fields(line); len(f) > 2 && f[0] == name && (f[2] == "follower" || f[2] == "leader") {
				return nil
			}
		}
	}
	return fmt.Errorf("controller %s has no vote after a minute:\n%s", name, list)
}

// spoil kills a controller, damages its log, and brings it back as it says.
func (r *rig) spoil(d damage, name string) error {
	if err := r.kill(name); err != nil {
		return err
	}
	data := filepath.Join(r.c.Dir, where(name))
	if err := d.do(data, r.chance); err != nil {
		return err
	}
	if err := says(r.c, name, "muster controllers replace"); err != nil {
		return err
	}
	if err := os.RemoveAll(data); err != nil {
		return err
	}
	r.c.Start("ctld/" + name)
	if _, err := r.run(r.ctx, "", "muster", "controllers", "replace", name); err != nil {
		return err
	}
	return votes(r.c, name)
}

// A controller whose log is damaged does not start, says how it comes back, and comes back
// so, while the others take jobs; nothing is lost. CHAOS_ROUNDS and CHAOS_SEED say how many
// times and which.
func TestDamagedLogs(t *testing.T) {
	c := cluster.Up(t, "--controllers", "3", "--nodes", "2", "--cpus", "8", "--ctld=--snapshot-commands=40")
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o777))
	r := &rig{t: t, c: c, ctx: t.Context(), dir: dir, proof: filepath.Join(dir, "proof"),
		chance: rand.New(rand.NewPCG(uint64(number(t, "CHAOS_SEED", 1)), 5))}
	count := map[string]int{}
	for i := range number(t, "CHAOS_ROUNDS", len(damages())) {
		d := damages()[i%len(damages())]
		name := controllers[r.chance.IntN(len(controllers))]
		end := r.load(func(context.Context) {})
		err := r.spoil(d, name)
		end(err != nil)
		if err = errors.Join(err, r.present()); err != nil {
			t.Fatalf("round %d, log of %s %s: %v", i+1, name, d.name, err)
		}
		count[d.name]++
	}
	if err := errors.Join(r.drained(), r.present(), r.ran()); err != nil {
		t.Error(err)
	}
	t.Logf("logs %v, %d jobs acknowledged", count, len(r.acked))
	if !slices.ContainsFunc(controllers, func(name string) bool { return c.Leader() == name }) {
		t.Error("nobody leads")
	}
}
