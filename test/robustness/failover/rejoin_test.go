package failover

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"muster/test/framework/cluster"
	"muster/test/framework/poll"
)

// TestDivergedController_RejoinsWithTheCommandInItsError removes a submission from the log of only c3.
func TestDivergedController_RejoinsWithTheCommandInItsError(t *testing.T) {
	t.Parallel()
	c := cluster.Up(t, "--controllers", "3", "--nodes", "1")
	data := filepath.Join(c.Dir, "ctld/c3/data")
	expectRefusal := func(text string) {
		t.Helper()
		if o := c.Run(t.Context(), c.Dir, "", "muster", "controllers", "rejoin", "--data", data); o.Code == 0 || !strings.Contains(o.Stderr, text) {
			t.Fatalf("rejoin: got %+v, want a refusal with %q", o, text)
		}
	}
	finished := submit(t, c)
	poll.Until(t, "the job's record", func() bool { return isAccounted(c, finished) })
	c.MustRun(c.Dir, "sbatch", "-H", "-J", "disputed", "--wrap", "true")
	poll.Until(t, "all controllers to have the job", func() bool { return allAtSameIndex(t, c) })
	expectRefusal("has not diverged")

	c.Kill("ctld/c3")
	entries := runControllersCmd(t, c, "inspect-log", "--data", data)
	entry := regexp.MustCompile(`(?m)^ *(\d+).*name=disputed`).FindStringSubmatch(entries)
	if entry == nil {
		t.Fatalf("the log lacks the submission:\n%s", entries)
	}
	runControllersCmd(t, c, "skip-entry", "--data", data, "--all", entry[1])
	for _, text := range []string{"has diverged", "this data directory diverged"} {
		c.Muster("dev", "start", "--dir", c.Dir, "ctld/c3") // it may return before the daemon exits
		advice := regexp.MustCompile(text + ".*muster controllers rejoin --data " + regexp.QuoteMeta(data))
		poll.Until(t, "c3 to exit with "+advice.String(), func() bool {
			log, _ := os.ReadFile(filepath.Join(c.Dir, "log/c3.log"))
			_, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", c.PID("c3")))
			return err != nil && advice.Match(log)
		})
	}

	c.Kill("ctld/c2")
	expectRefusal("quorum")
	c.Start("ctld/c2")
	runControllersCmd(t, c, "rejoin", "--data", data)
	c.Start("ctld/c3")
	poll.Until(t, "c3 to lead", func() bool {
		c.Run(t.Context(), c.Dir, "", "muster", "controllers", "transfer", "c3") // refused until it has caught up
		return c.Leader() == "c3"
	})
	c.Kill("ctld/c1")
	if got := c.MustRun(c.Dir, "squeue", "-h", "-o", "%j"); got != "disputed\n" {
		t.Errorf("squeue: %q", got)
	}
	for _, pattern := range []string{"diverged-*/state.snapshot", "diverged-*/ledger/*.ledger", "ledger/*.ledger"} {
		poll.Until(t, "c3 to have "+pattern, func() bool {
			found, _ := filepath.Glob(filepath.Join(data, pattern))
			return len(found) > 0
		})
	}
}
