//go:build full

package chaos

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"muster/accounting/ledger"
	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

func controllerLog(c *cluster.Cluster, name string) string {
	log, _ := os.ReadFile(filepath.Join(c.Dir, "log", name+".log"))
	return string(log)
}

// ledgerDamages returns ways to damage the contents of a ledger file.
func ledgerDamages() []func([]byte) []byte {
	return []func([]byte) []byte{
		func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("victim"), []byte("viktim")) },
		func(b []byte) []byte {
			clear(b[4*4096 : min(len(b), 34*4096)])
			return b
		},
		func(b []byte) []byte { return b[:40_000] },
	}
}

// TestDamagedLedger damages the ledger of a stopped controller. With peers it must be repaired
// without a loss. Without, jobs must still run, and queries must fail until the loss is accepted.
func TestDamagedLedger(t *testing.T) {
	for _, size := range []int{3, 1} {
		t.Run(fmt.Sprint(size, " controllers"), func(t *testing.T) {
			t.Parallel()
			c := cluster.Up(t, "--controllers", fmt.Sprint(size), "--nodes", "1", "--cpus", "16")
			dir := filepath.Join(c.Dir, dataDir("c1"), "ledger")
			var ids []string
			sacct := func() cluster.Output {
				return c.Run(t.Context(), c.Dir, "", "sacct", "-nXP", "-o", "JobID,JobName,State", "-j", strings.Join(ids, ","))
			}
			for i, damage := range ledgerDamages() {
				id, path := fillLedger(t, c, dir)
				ids = append(ids, id)
				want := sacct().Stdout
				if n := strings.Count(want, "victim"); n != 200*len(ids) {
					t.Fatalf("sacct lists %d jobs before damage %d", n, i)
				}
				must(t, os.RemoveAll(filepath.Join(dir, "damaged")))
				backup := filepath.Join(t.TempDir(), "backup")
				c.MustRun(c.Dir, "muster", "backup", "--certs", filepath.Join(c.Dir, "ctld", "c1", "certs"), backup)
				c.Kill("ctld/c1")
				intact, err := os.ReadFile(path)
				must(t, err)
				must(t, os.WriteFile(path, damage(intact), 0o600))
				logged := len(controllerLog(c, "c1"))
				c.Muster("dev", "start", "--dir", c.Dir, "ctld/c1") // does not become ready without its ledger
				poll.UntilWithin(t, 2*time.Minute, "the damaged file is named", func() bool { return strings.Contains(controllerLog(c, "c1")[logged:], path) })
				// A lone controller recovers by itself if the damage hit no record.
				if o := sacct(); o.Stdout != want {
					if size > 1 || o.Code == 0 || !strings.Contains(o.Stderr, filepath.Base(path)) || !strings.Contains(o.Stderr, "accept-loss") {
						t.Fatalf("damage %d: sacct: %+v", i, o)
					}
					t.Log(o.Stderr)
					c.MustRun(c.Dir, "srun", "true")
					if i == 2 {
						must(t, os.WriteFile(filepath.Join(dir, "accept-loss"), nil, 0o600))
						want = ""
					} else {
						supplyBackup(t, c, backup, filepath.Join(dir, "damaged", filepath.Base(path)))
					}
				}
				poll.UntilWithin(t, 2*time.Minute, "c1 has its records", func() bool { return strings.Contains(controllerLog(c, "c1")[logged:], "ledger has caught up") })
				if o := sacct(); o.Code != 0 || !strings.HasPrefix(o.Stdout, want) || strings.Contains(o.Stdout, "viktim") {
					t.Fatalf("damage %d: sacct after the repair: %+v", i, o)
				}
			}
			if size == 3 { // only the repaired ledger is left to copy from
				want := sacct().Stdout
				poll.UntilWithin(t, 2*time.Minute, "c1 has replayed its log and written all records", func() bool { return hasAllRecords(t, dir, uint64(200*len(ids))) })
				for _, name := range []string{"c2", "c3"} {
					c.Kill("ctld/" + name)
					must(t, os.RemoveAll(filepath.Join(c.Dir, dataDir(name), "ledger")))
				}
				c.Start("")
				poll.UntilWithin(t, 2*time.Minute, "sacct is complete", func() bool { return sacct().Stdout == want })
			}
		})
	}
}

// hasAllRecords reports whether a running controller's ledger directory holds at least n records.
// It opens a copy, because the controller locks the files.
func hasAllRecords(t *testing.T, dir string, n uint64) bool {
	copied := filepath.Join(t.TempDir(), "ledger")
	if os.CopyFS(copied, os.DirFS(dir)) != nil {
		return false // a file was replaced meanwhile
	}
	l, err := ledger.Open(copied)
	if err != nil {
		return false
	}
	defer l.Close()
	return l.Last() >= n
}

// supplyBackup restores a backup and moves the ledger file with the name of target there.
func supplyBackup(t *testing.T, c *cluster.Cluster, backup, target string) {
	scratch := filepath.Join(t.TempDir(), "scratch")
	c.MustRun(c.Dir, "muster", "restore", "--dir", scratch, "--name", "c1", backup)
	must(t, os.Rename(filepath.Join(scratch, "data", "ledger", filepath.Base(target)), target))
}

// fillLedger runs an array of 200 jobs and waits until only the ledgers have their records. It
// returns the array's ID and the path of the newest segment in dir.
func fillLedger(t *testing.T, c *cluster.Cluster, dir string) (id, path string) {
	id = strings.TrimSpace(c.MustRun(c.Dir, "sbatch", "--parsable", "-W", "-J", "victim", "-a", "1-200", "--mem=10", "-o", "/dev/null", "--wrap", "true"))
	time.Sleep(6 * time.Second) // no command shows the outbox; it is written and trimmed within 3 s
	paths, _ := filepath.Glob(filepath.Join(dir, "*.ledger"))
	if len(paths) == 0 {
		t.Fatal("the ledger has no segment")
	}
	return id, paths[len(paths)-1]
}

// TestPoisonEntry follows the documented procedure for an entry that crashes every controller.
func TestPoisonEntry(t *testing.T) {
	t.Setenv("MUSTER_BIN", buildFaultyBinaries(t))
	t.Setenv("FAULTS", "poison-entry")
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1")
	c.MustRun(c.Dir, "sbatch", "-H", "-J", "before", "--wrap", "true")
	leader := c.Leader()
	poisoned := make(chan cluster.Output, 1)
	go func() {
		poisoned <- c.Run(t.Context(), c.Dir, "", "sbatch", "-H", "-J", "poison-panic", "--wrap", "true")
	}()
	poll.UntilWithin(t, 2*time.Minute, "the leader stops", func() bool { return strings.Contains(controllerLog(c, leader), "controller shutting down") })
	for _, want := range []string{"kinds=Submit", "injectCrash", "skip-entry"} {
		if !strings.Contains(controllerLog(c, leader), want) {
			t.Errorf("the leader's log lacks %q", want)
		}
	}
	for _, name := range controllers {
		c.Muster("dev", "kill", "--dir", c.Dir, "ctld/"+name) // fails if it has stopped already
	}
	out, err := c.Muster("controllers", "inspect-log", "--replay", "--data", filepath.Join(c.Dir, dataDir(leader)))
	advice := regexp.MustCompile(`skip-entry --data DIR --command (\d+) (\d+)`).FindStringSubmatch(out)
	if err == nil || advice == nil || !strings.Contains(out, "name=poison-panic") {
		t.Fatalf("inspect-log: %v\n%s", err, out)
	}
	t.Log(out)
	for _, name := range controllers {
		out, err := c.Muster("controllers", "skip-entry", "--data", filepath.Join(c.Dir, dataDir(name)), "--command", advice[1], advice[2])
		if err != nil {
			t.Fatalf("skip-entry on %s: %v\n%s", name, err, out)
		}
	}
	c.Start("")
	if o := <-poisoned; o.Code == 0 {
		t.Errorf("the skipped submission succeeded: %+v", o)
	}
	c.MustRun(c.Dir, "sbatch", "-H", "-J", "after", "--wrap", "true")
	if got := c.MustRun(c.Dir, "squeue", "-h", "-S", "i", "-o", "%i %j"); got != "1 before\n3 after\n" {
		t.Errorf("squeue: %q", got)
	}
	for _, name := range controllers {
		must(t, waitForVoter(c, name))
	}
}
